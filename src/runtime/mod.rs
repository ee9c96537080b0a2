//! Acts: one owner per state, one mailbox per owner. Gather, decide, store once, answer, then do what is owed.
//!
//! Owners are plain values (`coordinator::Coordinator`, `partition::PartitionOwner`) that take messages and give outgoing messages;
//! threads only carry and wait. Nothing here knows Kafka's messages or SQL.

pub mod access;
pub mod administration;
pub mod backup;
pub mod broker;
pub mod codec_pool;
pub mod coordinator;
pub mod denials;
pub mod disk_space;
pub mod disk_use;
pub mod events;
pub mod faults;
pub mod fencing;
pub mod fetch_sessions;
pub mod figures;
pub mod group_commit;
#[cfg(any(test, simulator))]
#[cfg_attr(not(simulator), allow(dead_code, reason = "the simulator alone uses a part of it"))]
#[allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    clippy::arithmetic_side_effects,
    reason = "tests and the simulator alone have it: what cannot be ends them"
)]
pub mod harness;
pub mod history;
mod inspect;
pub mod log_ends;
pub mod messages;
pub mod partition;
pub mod partitions;
pub mod pending_replies;
pub mod readable;
pub mod reading;
pub mod recovery;
pub mod retention;
pub mod router;
mod settings;
mod tools;
pub mod tracks;
mod transactions;
pub mod warnings;
pub mod work_queue;
