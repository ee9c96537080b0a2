//! Maps each `Refusal` to Kafka's error code.

use kafka_protocol::ResponseError;

use oncelog_engine::refusal::Refusal;

use super::apis::Api;

pub const NONE: i16 = 0;

/// The code for a failure of the broker that the client did not cause (V-107).
pub const UNKNOWN_SERVER_ERROR: i16 = -1;

/// Producers treat this code as success, because the batch is already stored.
pub const DUPLICATE_SEQUENCE_NUMBER: i16 = 46;

/// Returns Kafka's code for a refusal. Responses use [`code_for`], which adapts it to the API and version.
pub const fn code(refusal: Refusal) -> i16 {
    match refusal {
        Refusal::OffsetOutOfRange => 1,
        Refusal::CorruptMessage => 2,
        Refusal::UnknownTopicOrPartition => 3,
        Refusal::LeaderNotAvailable => 5,
        Refusal::NotLeaderOrFollower => 6,
        Refusal::RequestTimedOut => 7,
        Refusal::MessageTooLarge => 10,
        Refusal::OffsetMetadataTooLarge => 12,
        Refusal::CoordinatorLoadInProgress | Refusal::MayBeLate => 14,
        Refusal::CoordinatorNotAvailable => 15,
        Refusal::NotCoordinator => 16,
        Refusal::InvalidTopic => 17,
        Refusal::RecordListTooLarge => 18,
        Refusal::NotEnoughReplicas => 19,
        Refusal::InvalidRequiredAcks => 21,
        Refusal::IllegalGeneration => 22,
        Refusal::InconsistentGroupProtocol => 23,
        Refusal::InvalidGroupId => 24,
        Refusal::UnknownMemberId => 25,
        Refusal::InvalidSessionTimeout => 26,
        Refusal::RebalanceInProgress => 27,
        Refusal::TopicAuthorizationFailed => 29,
        Refusal::GroupAuthorizationFailed => 30,
        Refusal::ClusterAuthorizationFailed => 31,
        Refusal::InvalidTimestamp => 32,
        Refusal::UnsupportedSaslMechanism => 33,
        Refusal::IllegalSaslState => 34,
        Refusal::UnsupportedVersion => 35,
        Refusal::TopicAlreadyExists => 36,
        Refusal::InvalidPartitions => 37,
        Refusal::InvalidReplicationFactor => 38,
        Refusal::InvalidReplicaAssignment => 39,
        Refusal::InvalidConfig => 40,
        Refusal::InvalidRequest => 42,
        Refusal::PolicyViolation => 44,
        Refusal::OutOfOrderSequence => 45,
        Refusal::InvalidProducerEpoch => 47,
        Refusal::InvalidTxnState => 48,
        Refusal::InvalidProducerIdMapping => 49,
        Refusal::InvalidTransactionTimeout => 50,
        Refusal::ConcurrentTransactions => 51,
        Refusal::TransactionCoordinatorFenced => 52,
        Refusal::TransactionalIdAuthorizationFailed => 53,
        Refusal::SecurityDisabled => 54,
        Refusal::OperationNotAttempted => 55,
        Refusal::KafkaStorageError => 56,
        Refusal::LogDirNotFound => 57,
        Refusal::SaslAuthenticationFailed => 58,
        Refusal::UnknownProducerId => 59,
        Refusal::DelegationTokenAuthDisabled => 61,
        Refusal::DelegationTokenRequestNotAllowed => 64,
        Refusal::NonEmptyGroup => 68,
        Refusal::GroupIdNotFound => 69,
        Refusal::FetchSessionIdNotFound => 70,
        Refusal::InvalidFetchSessionEpoch => 71,
        Refusal::TopicDeletionDisabled => 73,
        Refusal::FencedLeaderEpoch => 74,
        Refusal::UnknownLeaderEpoch => 75,
        Refusal::UnsupportedCompressionType => 76,
        Refusal::MemberIdRequired => 79,
        Refusal::GroupMaxSizeReached => 81,
        Refusal::FencedInstanceId => 82,
        Refusal::ElectionNotNeeded => 84,
        Refusal::NoReassignmentInProgress => 85,
        Refusal::GroupSubscribedToTopic => 86,
        Refusal::InvalidRecord => 87,
        Refusal::UnstableOffsetCommit => 88,
        Refusal::ThrottlingQuotaExceeded => 89,
        Refusal::ProducerFenced => 90,
        Refusal::ResourceNotFound => 91,
        Refusal::DuplicateResource => 92,
        Refusal::UnacceptableCredential => 93,
        Refusal::InvalidUpdateVersion => 95,
        Refusal::UnknownTopicId => 100,
        Refusal::BrokerIdNotRegistered => 102,
        Refusal::TransactionalIdNotFound => 105,
        Refusal::FetchSessionTopicIdError => 106,
        Refusal::FencedMemberEpoch => 110,
        Refusal::UnreleasedInstanceId => 111,
        Refusal::UnsupportedAssignor => 112,
        Refusal::StaleMemberEpoch => 113,
        Refusal::MismatchedEndpointType => 114,
        Refusal::UnsupportedEndpointType => 115,
        Refusal::UnknownSubscriptionId => 117,
        Refusal::TelemetryTooLarge => 118,
        Refusal::TransactionAbortable => 120,
        Refusal::InvalidRecordState => 121,
        Refusal::ShareSessionNotFound => 122,
        Refusal::InvalidShareSessionEpoch => 123,
        Refusal::InvalidRegularExpression => 128,
        Refusal::StreamsInvalidTopology => 130,
        Refusal::ShareSessionLimitReached => 133,
    }
}

/// Returns Kafka's name for a refusal, such as `CONCURRENT_TRANSACTIONS`.
pub fn name(refusal: Refusal) -> String {
    name_of(code(refusal)).unwrap_or_else(|| snake(&format!("{refusal:?}")))
}

/// Returns Kafka's name for an error code, or `None` if Kafka does not define such an error.
pub fn name_of(code: i16) -> Option<String> {
    let known = ResponseError::try_from_code(code).filter(|error| !matches!(error, ResponseError::Unknown(_)))?;
    Some(snake(&format!("{known:?}")))
}

/// Parses an error's name or number, such as `NOT_COORDINATOR` or `16`. `NONE` and 0 are not accepted.
pub fn from_name(text: &str) -> Option<i16> {
    if let Ok(code) = text.parse::<i16>() {
        return name_of(code).map(|_| code);
    }
    (UNKNOWN_SERVER_ERROR..=LAST_CODE).find(|code| name_of(*code).is_some_and(|name| name.eq_ignore_ascii_case(text)))
}

/// Whether clients retry a request that fails with this code.
pub fn is_retriable(code: i16) -> bool {
    ResponseError::try_from_code(code).is_some_and(|error| error.is_retriable())
}

/// An upper bound for Kafka's error codes, with a margin for new ones.
const LAST_CODE: i16 = 255;

fn snake(camel: &str) -> String {
    let mut name = String::with_capacity(camel.len().saturating_add(6));
    for character in camel.chars() {
        if character.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(character.to_ascii_uppercase());
    }
    name
}

/// Returns the code for a fenced producer. See [`Api::knows_producer_fenced`].
pub const fn fenced(version_knows_90: bool) -> i16 {
    if version_knows_90 { code(Refusal::ProducerFenced) } else { code(Refusal::InvalidProducerEpoch) }
}

/// Returns the code to send in this API and version. It differs from [`code`] where old clients do not know a code, and
/// where Produce (T-373), TxnOffsetCommit (T-243) or WriteTxnMarkers (T-409, T-840) translate an error.
pub fn code_for(api: Api, version: i16, refusal: Refusal) -> i16 {
    let translated = match (api, refusal) {
        (_, Refusal::MayBeLate) => return code_for(api, version, Refusal::CoordinatorLoadInProgress),
        (_, Refusal::ProducerFenced) => return fenced(api.knows_producer_fenced(version)),
        (Api::Produce, Refusal::ConcurrentTransactions) if version >= 12 => refusal,
        (Api::TxnOffsetCommit, Refusal::InvalidTxnState) if version >= 4 => Refusal::TransactionAbortable,
        (
            Api::Produce,
            Refusal::ConcurrentTransactions
            | Refusal::CoordinatorLoadInProgress
            | Refusal::CoordinatorNotAvailable
            | Refusal::NotCoordinator,
        ) => Refusal::NotEnoughReplicas,
        // Admin tools retry only on NOT_LEADER_OR_FOLLOWER.
        (
            Api::WriteTxnMarkers,
            Refusal::ConcurrentTransactions
            | Refusal::CoordinatorLoadInProgress
            | Refusal::CoordinatorNotAvailable
            | Refusal::NotCoordinator,
        ) => Refusal::NotLeaderOrFollower,
        (Api::TxnOffsetCommit, Refusal::CoordinatorLoadInProgress) if version < 2 => Refusal::CoordinatorNotAvailable,
        (Api::TxnOffsetCommit, Refusal::NotEnoughReplicas | Refusal::RequestTimedOut) => {
            Refusal::CoordinatorNotAvailable
        }
        (Api::TxnOffsetCommit, Refusal::NotLeaderOrFollower | Refusal::KafkaStorageError) => Refusal::NotCoordinator,
        // These versions have no generation, so only the probe refuses them. aiokafka aborts after no other code (T-626).
        (Api::TxnOffsetCommit, Refusal::IllegalGeneration) if version < 3 => Refusal::GroupAuthorizationFailed,
        (Api::TxnOffsetCommit, Refusal::StaleMemberEpoch) if version < 6 => Refusal::IllegalGeneration,
        (_, other) => other,
    };
    code(translated)
}

#[cfg(test)]
mod tests;
