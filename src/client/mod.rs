//! A small Kafka client for our own commands. It asks one thing at a time, and waits a bounded time for an answer of
//! bounded size. It speaks to any broker, so it knows only what the protocol says.
//!
//! [`connection`] is one socket, [`cluster`] finds who has to be asked, and the others say what is asked.

mod access;
mod admin;
pub mod cluster;
pub mod connection;
pub mod dial;
mod failure;
mod group;
mod groups;
mod partitioner;
mod producer;
mod reader;
mod records;
mod security;
mod sizes;
mod topics;

pub use cluster::{Bootstrap, Cluster, PartitionName, Recipient};
pub use failure::ClientError;
pub use group::{Membership, must_rejoin};
pub use groups::{GroupDetails, GroupOverview, MemberDetails};
pub use partitioner::partition_for;
pub use producer::Producer;
pub use reader::{Isolation, OffsetSpec, PartitionRead, ReadSessions};
pub use records::Record;
pub use security::{Login, Security};
pub use topics::{Partition, Setting, SettingOrigin, Topic};

/// What DescribeConfigs and its kind call a topic.
const TOPIC: i8 = 2;
