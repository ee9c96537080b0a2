//! Executes requests in the right order: decide, store, then reply.
//!
//! Each piece of mutable state has one owner, either [`coordinator::Coordinator`] or a [`partition::PartitionOwner`].
//! An owner is a plain value that takes [`messages`] and returns the messages to send. Threads only deliver and wait.
//! This crate must know neither Kafka's wire format nor SQL.
//!
//! Requests enter through [`broker::Broker`]. `coordinator/end_txn.rs` follows a commit from request to reply.

pub mod aborts;
pub mod access;
pub mod administration;
pub mod audit;
pub mod backup;
pub mod broker;
pub mod cluster;
pub mod codec_pool;
pub mod compaction;
mod consumer_groups;
pub mod coordinator;
pub mod courier;
pub mod damage;
pub mod declared;
pub mod denials;
pub mod disk_space;
pub mod disk_use;
pub mod events;
pub mod faults;
pub mod fencing;
pub mod fetch_sessions;
pub mod flush_queue;
pub mod futures;
pub mod group_commit;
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
mod inspect;
pub mod log_ends;
pub mod log_reads;
pub mod messages;
pub mod partition;
pub mod partitions;
pub mod pending_replies;
pub mod quotas;
pub mod readable;
pub mod readiness;
pub mod recovery;
pub mod response_memory;
pub mod restored;
pub mod retention;
pub mod rounds;
pub mod router;
pub mod scrubber;
pub mod share_groups;
pub mod sleeper;
pub mod warnings;
pub mod work_queue;
