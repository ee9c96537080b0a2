//! Decides which thread runs which turn, and when a reply may leave.
//!
//! [`router`] puts a message into the coordinator's [`inbox`] or a mailbox of the [`partitions`]. The [`journal_writer`] releases
//! what has waited for the disk, and [`pending_replies`] wakes the request. Light work runs in [`rounds`]:
//!
//! | Work | Runs in a round if | Otherwise on | Decided by |
//! |---|---|---|---|
//! | Reading a connection's requests | They are small Produce, transaction, OffsetCommit or Heartbeat requests, and the rounds are not offloaded | The connection's own task | `is_light` in `broker/net/requests.rs`, `RoundQueue::offer_connection` |
//! | A coordinator turn | All messages are light, no timer is due, the commit waits for no disk, and the rounds are neither offloaded nor stalled | `coordinator` | `CoordinatorInbox::request_turn`, `CoordinatorInbox::turn_in_round` |
//! | A turn of a loaded partition | Its messages are light, and the rounds are not stalled | The pool `partitions` | `PartitionTable::send`, `PartitionTable::turn_in_round` |
//! | Opening or deleting a partition, and the markers of a wide transaction | Never | The pool `files` | `PartitionTable::queue_turn`, `PartitionTable::send_background` |
//! | Opening a partition that must download first | Never | The pool `cold-logs` | `PartitionTable::run` |
//! | A turn that starts a new segment, on a single node | Never | The pool `rolls` | `PartitionTable::run` |
//! | Flushing a large append in its own file | Never | The pool that ran the turn, or `partitions` after a round | `PartitionTable::sync` |
//! | Writing and flushing the journal | Never | `journal` | [`journal_writer::run`] |
//!
//! A round runs on the thread `rounds`. After a flush it runs on `journal` instead, if both threads are otherwise idle. The rounds
//! are [*offloaded*](rounds::offload) while their thread limits a machine with more cores, and *stalled* for a while after a slow
//! round. What does not fit into a round runs as in the third column. `server/threads.rs` starts the threads.

pub mod gathering;
pub mod inbox;
pub mod journal_writer;
pub mod partitions;
pub mod pending_replies;
pub mod rounds;
pub mod router;
pub mod stalls;
pub mod uploads;
