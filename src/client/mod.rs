//! A small Kafka client for the `oncelog` commands. It sends one request at a time, with a timeout and a limit on the
//! response size. It relies only on the protocol, so it works with any broker.
//!
//! [`connection`] handles one socket, [`cluster`] routes requests, and the other modules build them.

mod access;
mod admin;
pub mod cluster;
pub mod connection;
mod copying;
pub mod dial;
mod error;
mod groups;
mod membership;
mod partitioner;
mod producer;
mod reader;
mod records;
mod security;
mod share_groups;
mod topics;

pub use cluster::{Bootstrap, Cluster, PartitionName, Recipient};
pub use copying::TransactionDetails;
pub use error::ClientError;
pub use groups::{GroupDetails, GroupOverview, MemberDetails};
pub use membership::{Membership, SESSION_TIMEOUT, must_rejoin};
pub use partitioner::partition_for;
pub use producer::Producer;
pub use reader::{Isolation, OffsetSpec, PartitionRead, ReadSessions};
pub use records::Record;
pub use security::{Login, Security};
pub use topics::{Partition, Setting, SettingOrigin, Topic};

/// The resource type of a topic in DescribeConfigs and IncrementalAlterConfigs.
const TOPIC: i8 = 2;
const GROUP: i8 = 32;
