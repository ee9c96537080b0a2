//! Executes requests in the right order: decide, store, then reply.
//!
//! This crate must know neither Kafka's wire format nor SQL. Each folder uses only those above it in this table:
//!
//! | Folder | Job |
//! |---|---|
//! | [`waiting`], [`audit`], [`policy`], [`clients`] | Small tools, the audit log, the policy of ACLs, and the list of clients |
//! | [`messages`] | What owners receive and send |
//! | [`events`] | What the log, metrics, traces and the console are told |
//! | [`owners`] | The coordinator and the partitions. `coordinator/end_txn.rs` follows a commit from request to reply. |
//! | [`scheduler`] | Which thread runs which turn |
//! | [`recovery`], [`background`] | Opening the partitions at startup; retention, compaction and the scrub |
//! | [`cluster`] | When the steps of a follower and a leader are due |
//! | [`reading`] | Fetch, on a leader and on a follower, and the searches of logs |
//! | [`broker`] | The entry point of all requests |
//! | [`dead_letters`], [`history`], [`replay`] | Writing the dead letters of share groups, the history of transactions, and the records of a lost commit |

pub mod audit;
pub mod background;
pub mod broker;
pub mod clients;
pub mod cluster;
pub mod dead_letters;
pub mod events;
#[cfg(any(test, feature = "testing"))]
#[allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    clippy::arithmetic_side_effects,
    reason = "this is test code, where a panic is the right way to fail"
)]
pub mod harness;
pub mod history;
pub mod messages;
pub mod owners;
pub mod policy;
pub mod reading;
pub mod recovery;
pub mod replay;
pub mod scheduler;
pub mod waiting;
