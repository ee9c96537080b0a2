//! The cluster's feature levels, for ApiVersions and UpdateFeatures.

/// A feature with its supported range and its finalized level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Feature {
    pub(super) name: &'static str,
    pub(super) lowest: i16,
    pub(super) highest: i16,
    pub(super) level: i16,
}

/// The features that apply to this broker. Multi-node features
/// (`kraft.version`, `eligible.leader.replicas.version`) are omitted.
pub(super) fn features(transaction_version: i16) -> [Feature; 5] {
    [
        // Level 1 stands for the consumer protocol of KIP-848.
        Feature { name: "group.version", lowest: 0, highest: 1, level: 1 },
        // Tools infer the Kafka release from this level, and hide functions that it lacks. Level 30 is Kafka 4.3.
        Feature { name: "metadata.version", lowest: 7, highest: 30, level: 30 },
        // Level 1 stands for the share groups of KIP-932.
        Feature { name: "share.version", lowest: 0, highest: 1, level: 1 },
        // Level 1 stands for the streams groups of KIP-1071.
        Feature { name: "streams.version", lowest: 0, highest: 1, level: 1 },
        // At level 2, clients that know KIP-890 use it.
        Feature { name: "transaction.version", lowest: 0, highest: transaction_version, level: transaction_version },
    ]
}
