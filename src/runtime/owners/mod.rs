//! The owners, and the state that they share with their readers and with each other.
//!
//! Each is a plain value that takes messages and returns the messages to send. None knows a thread or a mailbox.

pub mod backup;
pub mod coordinator;
pub mod damage;
pub mod faults;
pub mod group_commit;
pub mod partition;
