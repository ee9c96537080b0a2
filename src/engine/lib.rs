//! The broker's rules, as pure code.
//!
//! Nothing here waits, reads a clock, touches a file, draws a random number or logs. Time, randomness and bytes are
//! passed in. A *step* computes the next state and its effects. The old state stays in force until its owner in
//! `runtime` has stored the new one.
//!
//! | Question | File |
//! |---|---|
//! | May this transaction commit? | `txn/end.rs` |
//! | Why is this Produce refused (INVALID_TXN_STATE, epoch, sequence)? | `partition/produce.rs` |
//! | Which producer does InitProducerId fence? | `txn/init.rs` |
//! | What becomes of a commit that arrives after the timeout? | `txn/lost.rs` |
//! | What does a transaction store, and when? | `coordinator/transactions.rs` |
//! | What is done only for one client library? | `quirks.rs` |
//! | What does the history say about a transaction? | `history.rs` |
//! | What do a grant, a seal and a marker do to a partition? | `partition/markers.rs` |
//! | Which time counts against a session or a transaction? | `pauses.rs` |
//! | Does this application repeat the work of an aborted transaction? | `probe.rs` |
//! | Which offsets may a consumer read? | `fetch.rs` |
//! | Why does this group rebalance? | `group/` |
//! | Is this batch well-formed, this topic valid, this operation allowed? | `batch/`, `catalog/`, `access/` |
//! | Which quota applies to this client, and how long must it pause? | `quota/` |
//! | Which metrics should this client push, and how long are they kept? | `client_metrics/` |
//! | How is a log divided into segments, indexed and scanned? | `log/` |
//! | When is a log compacted, and which records stay? | `compaction/` |

#![deny(clippy::arithmetic_side_effects)]

pub mod access;
pub mod activity;
pub mod batch;
pub mod catalog;
pub mod client_metrics;
pub mod compaction;
pub mod coordinator;
mod counts;
#[cfg(any(test, feature = "testing"))]
pub mod dice;
pub mod fetch;
pub mod fields;
pub mod group;
pub mod history;
pub mod ids;
pub mod known_bugs;
mod layered;
pub mod log;
pub mod partition;
pub mod pauses;
pub mod probe;
pub mod quirks;
pub mod quota;
mod record_location;
pub mod refusal;
mod shared_map;
pub mod sorted;
pub mod txn;

pub use ids::{
    Epoch, GroupId, InstanceId, MemberClaim, MemberId, Now, Offset, Outcome, PartitionId, Producer, ReplyTo, TopicId,
    TopicKey, TopicName, TransactionalId,
};
pub use record_location::RecordLocation;
pub use refusal::Refusal;
pub use sorted::{SortedMap, SortedSet};
