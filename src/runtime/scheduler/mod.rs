//! Decides which thread runs which turn, and when a reply may leave.
//!
//! [`router`] puts a message into the coordinator's [`inbox`] or a mailbox of the [`partitions`]. A light turn then runs in
//! one of the [`rounds`], and any other on the coordinator's thread or in a pool. The [`journal_writer`] releases what has
//! waited for the disk, and [`pending_replies`] wakes the request.

pub mod gathering;
pub mod inbox;
pub mod journal_writer;
pub mod partitions;
pub mod pending_replies;
pub mod rounds;
pub mod router;
pub mod stalls;
pub mod uploads;
