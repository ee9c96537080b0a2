//! A small Kafka client for the `oncelog` commands. It sends one request at a time, with a timeout and a limit on the
//! response size. It relies only on the protocol, so it works with any broker.
//!
//! This crate must not know the broker's state, nor how it is stored.
//!
//! [`connection`] handles one socket, [`cluster`] routes requests, and the other modules build them.

mod access;
mod admin;
pub mod cluster;
pub mod codes;
pub mod connection;
mod copying;
pub mod dead_letters;
pub mod dial;
mod error;
mod groups;
pub mod history;
mod membership;
mod partitioner;
mod producer;
mod reader;
mod records;
pub mod redrive;
mod retrying;
mod security;
mod share_groups;
mod stable;
mod streams_groups;
mod topics;

pub use cluster::{BootstrapOptions, ClusterClient, PartitionName, RequestRecipient};
pub use copying::{ListedTopic, TopicListing, TransactionDetails};
pub use error::ClientError;
pub use groups::{GroupDetails, GroupOverview, MemberDetails};
pub use membership::{GroupMembership, SESSION_TIMEOUT, must_rejoin};
pub use partitioner::partition_for;
pub use producer::KafkaProducer;
pub use reader::{ClientFetchSessions, Isolation, OffsetSpec, PartitionRead, decompress};
pub use retrying::retrying;
pub use security::{ClientSecurity, SaslLogin};
pub use share_groups::ShareStart;
pub use stable::StableEnd;
pub use streams_groups::{HeldTask, StreamsDetails};
pub use topics::{PartitionMetadata, SettingOrigin, TopicMetadata, TopicSetting};

pub use oncelog_engine::batch::build::UnencodedRecord;

/// What has settings. The number is its resource type in DescribeConfigs and IncrementalAlterConfigs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigResource {
    Topic = 2,
    Group = 32,
}
