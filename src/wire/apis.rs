//! The version table, which is the only list of the supported APIs and their versions.

use std::fmt;

use oncelog_engine::partition::TxnProtocol;

/// Whether a request can be pipelined with others on its connection (V-131, V-133).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestOrder {
    /// The request may start while earlier ones of its kind are in flight, so a producer's batches can share a flush.
    Pipelined,
    /// The request waits for all earlier responses, and blocks later requests.
    Exclusive,
}

/// One row of the version table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApiVersionRange {
    /// The lowest version that ApiVersions lists.
    pub listed: i16,
    /// The lowest version that is served. A lower one closes the connection (V-104). Only Produce lists more versions
    /// than it serves (T-001, V-124).
    pub lowest: i16,
    /// The highest version that is served. See [`Api::highest_listed`].
    pub highest: i16,
    /// The first version with compact lengths and tagged fields (KIP-482). It exceeds `highest` if none has them.
    pub flexible: i16,
    pub order: RequestOrder,
}

/// What ApiVersions offers to one client. Versions that it leaves out are served nevertheless, as in Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OfferedVersions {
    pub transactions: TxnProtocol,
    /// Whether requests for records and offsets may name topics by id.
    pub topic_ids: bool,
}

macro_rules! apis {
    ($($name:ident = $key:literal: listed $listed:literal, served $lowest:literal ..= $highest:literal,
       flexible $flexible:literal, $order:ident;)+) => {
        /// A supported API. The discriminant is its key on the wire.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum Api {
            $(#[doc = concat!("Key ", stringify!($key), ".")] $name = $key,)+
        }

        impl Api {
            /// Every API, in the order of the keys.
            pub const ALL: &[Self] = &[$(Self::$name,)+];

            pub const fn from_key(key: i16) -> Option<Self> {
                match key {
                    $($key => Some(Self::$name),)+
                    _ => None,
                }
            }

            pub const fn key(self) -> i16 {
                match self {
                    $(Self::$name => $key,)+
                }
            }

            /// Returns Kafka's name of the API, which metrics and logs use.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)+
                }
            }

            #[inline]
            pub const fn versions(self) -> ApiVersionRange {
                match self {
                    $(Self::$name => ApiVersionRange {
                        listed: $listed,
                        lowest: $lowest,
                        highest: $highest,
                        flexible: $flexible,
                        order: RequestOrder::$order,
                    },)+
                }
            }
        }
    };
}

// Every API reaches at least the versions used by clients that are configured with a Kafka version instead of
// negotiating one.
apis! {
    Produce = 0: listed 0, served 3..=13, flexible 9, Pipelined;
    Fetch = 1: listed 4, served 4..=18, flexible 12, Exclusive;
    ListOffsets = 2: listed 1, served 1..=10, flexible 6, Exclusive;
    Metadata = 3: listed 0, served 0..=13, flexible 9, Exclusive;
    OffsetCommit = 8: listed 2, served 2..=10, flexible 8, Exclusive;
    OffsetFetch = 9: listed 1, served 1..=10, flexible 6, Exclusive;
    FindCoordinator = 10: listed 0, served 0..=6, flexible 3, Exclusive;
    JoinGroup = 11: listed 0, served 0..=9, flexible 6, Exclusive;
    Heartbeat = 12: listed 0, served 0..=4, flexible 4, Exclusive;
    LeaveGroup = 13: listed 0, served 0..=5, flexible 4, Exclusive;
    SyncGroup = 14: listed 0, served 0..=5, flexible 4, Exclusive;
    DescribeGroups = 15: listed 0, served 0..=6, flexible 5, Exclusive;
    ListGroups = 16: listed 0, served 0..=5, flexible 3, Exclusive;
    SaslHandshake = 17: listed 0, served 0..=1, flexible 2, Exclusive;
    ApiVersions = 18: listed 0, served 0..=4, flexible 3, Exclusive;
    CreateTopics = 19: listed 2, served 2..=7, flexible 5, Exclusive;
    DeleteTopics = 20: listed 1, served 1..=6, flexible 4, Exclusive;
    DeleteRecords = 21: listed 0, served 0..=2, flexible 2, Exclusive;
    InitProducerId = 22: listed 0, served 0..=6, flexible 2, Exclusive;
    OffsetForLeaderEpoch = 23: listed 2, served 2..=4, flexible 4, Exclusive;
    AddPartitionsToTxn = 24: listed 0, served 0..=5, flexible 3, Exclusive;
    AddOffsetsToTxn = 25: listed 0, served 0..=4, flexible 3, Exclusive;
    EndTxn = 26: listed 0, served 0..=5, flexible 3, Exclusive;
    WriteTxnMarkers = 27: listed 1, served 1..=1, flexible 1, Exclusive;
    TxnOffsetCommit = 28: listed 0, served 0..=6, flexible 3, Exclusive;
    DescribeAcls = 29: listed 1, served 1..=3, flexible 2, Exclusive;
    CreateAcls = 30: listed 1, served 1..=3, flexible 2, Exclusive;
    DeleteAcls = 31: listed 1, served 1..=3, flexible 2, Exclusive;
    DescribeConfigs = 32: listed 1, served 1..=4, flexible 4, Exclusive;
    AlterConfigs = 33: listed 0, served 0..=2, flexible 2, Exclusive;
    AlterReplicaLogDirs = 34: listed 1, served 1..=2, flexible 2, Exclusive;
    DescribeLogDirs = 35: listed 1, served 1..=4, flexible 2, Exclusive;
    SaslAuthenticate = 36: listed 0, served 0..=2, flexible 2, Exclusive;
    CreatePartitions = 37: listed 0, served 0..=3, flexible 2, Exclusive;
    CreateDelegationToken = 38: listed 1, served 1..=3, flexible 2, Exclusive;
    RenewDelegationToken = 39: listed 1, served 1..=2, flexible 2, Exclusive;
    ExpireDelegationToken = 40: listed 1, served 1..=2, flexible 2, Exclusive;
    DescribeDelegationToken = 41: listed 1, served 1..=3, flexible 2, Exclusive;
    DeleteGroups = 42: listed 0, served 0..=2, flexible 2, Exclusive;
    ElectLeaders = 43: listed 0, served 0..=2, flexible 2, Exclusive;
    IncrementalAlterConfigs = 44: listed 0, served 0..=1, flexible 1, Exclusive;
    AlterPartitionReassignments = 45: listed 0, served 0..=1, flexible 0, Exclusive;
    ListPartitionReassignments = 46: listed 0, served 0..=0, flexible 0, Exclusive;
    OffsetDelete = 47: listed 0, served 0..=0, flexible 1, Exclusive;
    DescribeClientQuotas = 48: listed 0, served 0..=1, flexible 1, Exclusive;
    AlterClientQuotas = 49: listed 0, served 0..=1, flexible 1, Exclusive;
    DescribeUserScramCredentials = 50: listed 0, served 0..=0, flexible 0, Exclusive;
    AlterUserScramCredentials = 51: listed 0, served 0..=0, flexible 0, Exclusive;
    DescribeQuorum = 55: listed 0, served 0..=2, flexible 0, Exclusive;
    UpdateFeatures = 57: listed 0, served 0..=2, flexible 0, Exclusive;
    DescribeCluster = 60: listed 0, served 0..=2, flexible 0, Exclusive;
    DescribeProducers = 61: listed 0, served 0..=0, flexible 0, Exclusive;
    UnregisterBroker = 64: listed 0, served 0..=0, flexible 0, Exclusive;
    DescribeTransactions = 65: listed 0, served 0..=0, flexible 0, Exclusive;
    ListTransactions = 66: listed 0, served 0..=2, flexible 0, Exclusive;
    ConsumerGroupHeartbeat = 68: listed 0, served 0..=1, flexible 0, Exclusive;
    ConsumerGroupDescribe = 69: listed 0, served 0..=1, flexible 0, Exclusive;
    GetTelemetrySubscriptions = 71: listed 0, served 0..=0, flexible 0, Exclusive;
    PushTelemetry = 72: listed 0, served 0..=0, flexible 0, Exclusive;
    ListConfigResources = 74: listed 0, served 0..=1, flexible 0, Exclusive;
    DescribeTopicPartitions = 75: listed 0, served 0..=0, flexible 0, Exclusive;
    ShareGroupHeartbeat = 76: listed 1, served 1..=1, flexible 0, Exclusive;
    ShareGroupDescribe = 77: listed 1, served 1..=1, flexible 0, Exclusive;
    ShareFetch = 78: listed 1, served 1..=2, flexible 0, Exclusive;
    ShareAcknowledge = 79: listed 1, served 1..=2, flexible 0, Exclusive;
    StreamsGroupHeartbeat = 88: listed 0, served 0..=1, flexible 0, Exclusive;
    StreamsGroupDescribe = 89: listed 0, served 0..=1, flexible 0, Exclusive;
    DescribeShareGroupOffsets = 90: listed 0, served 0..=1, flexible 0, Exclusive;
    AlterShareGroupOffsets = 91: listed 0, served 0..=0, flexible 0, Exclusive;
    DeleteShareGroupOffsets = 92: listed 0, served 0..=0, flexible 0, Exclusive;
}

impl Api {
    pub const fn serves(self, version: i16) -> bool {
        let versions = self.versions();
        versions.lowest <= version && version <= versions.highest
    }

    /// Returns the highest version that ApiVersions lists. Some clients choose their transaction protocol by these
    /// versions and not by the feature level, so the classic offer has none of KIP-890.
    pub fn highest_listed(self, offer: OfferedVersions) -> i16 {
        const CLASSIC: [(Api, i16); 6] = [
            (Api::Produce, 9),
            (Api::InitProducerId, 4),
            (Api::AddPartitionsToTxn, 3),
            (Api::AddOffsetsToTxn, 3),
            (Api::EndTxn, 3),
            (Api::TxnOffsetCommit, 3),
        ];
        let classic = CLASSIC.iter().find(|(api, _)| *api == self && offer.transactions == TxnProtocol::Classic);
        let highest = classic.map_or(self.versions().highest, |(_, highest)| *highest);
        let without_ids = (0..=highest).rev().find(|version| !self.names_topics_by_id(*version));
        without_ids.filter(|_| !offer.topic_ids).unwrap_or(highest)
    }

    /// Whether this is a version of a request for records or offsets that has topic ids instead of names (KIP-516).
    pub const fn names_topics_by_id(self, version: i16) -> bool {
        matches!(
            (self, version),
            (Self::Produce | Self::Fetch, 13..)
                | (Self::OffsetCommit | Self::OffsetFetch, 10..)
                | (Self::TxnOffsetCommit, 6..)
        )
    }

    /// Whether ApiVersions lists the API only while a subscription to client metrics exists (V-124).
    pub const fn is_telemetry(self) -> bool {
        matches!(self, Self::GetTelemetrySubscriptions | Self::PushTelemetry)
    }

    /// Returns the transaction protocol that a request of this version follows (T-242, T-252, T-371).
    pub const fn txn_protocol(self, version: i16) -> TxnProtocol {
        if matches!((self, version), (Self::Produce, 12..) | (Self::EndTxn | Self::TxnOffsetCommit, 5..)) {
            TxnProtocol::EpochPerTransaction
        } else {
            TxnProtocol::Classic
        }
    }

    /// Whether this version has compact lengths and tagged fields, and so uses request header version 2 (V-102).
    pub const fn is_flexible(self, version: i16) -> bool {
        version >= self.versions().flexible
    }

    /// Whether the response header ends with tagged fields. The header of ApiVersions never does (V-103).
    pub const fn has_response_tags(self, version: i16) -> bool {
        self.is_flexible(version) && !matches!(self, Self::ApiVersions)
    }

    /// Whether this version supports PRODUCER_FENCED (KIP-588). Older versions, and all versions of Produce and
    /// TxnOffsetCommit, get INVALID_PRODUCER_EPOCH instead (T-116, T-243, T-251, T-361).
    pub(crate) const fn knows_producer_fenced(self, version: i16) -> bool {
        matches!(
            (self, version),
            (Self::InitProducerId, 4..) | (Self::AddPartitionsToTxn | Self::AddOffsetsToTxn | Self::EndTxn, 2..)
        )
    }
}

impl fmt::Display for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests;
