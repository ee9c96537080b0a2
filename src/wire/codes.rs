//! Refusal to Kafka's error code.

use kafka_protocol::ResponseError;

use super::apis::Api;
use crate::engine::refusal::Refusal;

/// No error.
pub const NONE: i16 = 0;

/// UNKNOWN_SERVER_ERROR: ours, not the client's (V-107).
pub const UNKNOWN_SERVER_ERROR: i16 = -1;

/// DUPLICATE_SEQUENCE_NUMBER: producers take it as a success, for the batch is stored already.
pub const DUPLICATE_SEQUENCE_NUMBER: i16 = 46;

#[cfg(not(feature = "mutant"))]
const INVALID_TXN_STATE: i16 = 48;

/// Wrong, to show that it would be noticed.
#[cfg(feature = "mutant")]
const INVALID_TXN_STATE: i16 = 49;

#[cfg(all(feature = "mutant", not(debug_assertions)))]
compile_error!("the feature `mutant` is for tests of the tests and is not shipped");

/// Kafka's number of each refusal, whoever asks.
#[must_use]
#[expect(clippy::too_many_lines, reason = "a table: one line for each refusal")]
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
        Refusal::CoordinatorLoadInProgress => 14,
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
        Refusal::InvalidTxnState => INVALID_TXN_STATE,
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
        Refusal::ProducerFenced => 90,
        Refusal::ResourceNotFound => 91,
        Refusal::DuplicateResource => 92,
        Refusal::UnacceptableCredential => 93,
        Refusal::InvalidUpdateVersion => 95,
        Refusal::UnknownTopicId => 100,
        Refusal::BrokerIdNotRegistered => 102,
        Refusal::TransactionalIdNotFound => 105,
        Refusal::MismatchedEndpointType => 114,
        Refusal::UnsupportedEndpointType => 115,
    }
}

/// Kafka's name of each refusal, as its documentation has it: `CONCURRENT_TRANSACTIONS`.
#[must_use]
pub fn name(refusal: Refusal) -> String {
    name_of(code(refusal)).unwrap_or_else(|| snake(&format!("{refusal:?}")))
}

/// Kafka's name of an error code; `None` for a number that it has not given.
#[must_use]
pub fn name_of(code: i16) -> Option<String> {
    let known = ResponseError::try_from_code(code).filter(|error| !matches!(error, ResponseError::Unknown(_)))?;
    Some(snake(&format!("{known:?}")))
}

/// The error code that Kafka calls so, or has given this number: `NOT_COORDINATOR`, `16`. That nothing is wrong is no error.
#[must_use]
pub fn from_name(said: &str) -> Option<i16> {
    if let Ok(code) = said.parse::<i16>() {
        return name_of(code).map(|_| code);
    }
    (UNKNOWN_SERVER_ERROR..=LAST_CODE).find(|code| name_of(*code).is_some_and(|name| name.eq_ignore_ascii_case(said)))
}

/// Whether clients send a request again that was answered with this code, because it may succeed then.
#[must_use]
pub fn is_retriable(code: i16) -> bool {
    ResponseError::try_from_code(code).is_some_and(|error| error.is_retriable())
}

/// No code of Kafka's is higher, for a while.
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

/// What a fenced producer is told: PRODUCER_FENCED where the version of its request knows it, else
/// INVALID_PRODUCER_EPOCH ([`Api::knows_producer_fenced`]).
#[must_use]
pub const fn fenced(version_knows_90: bool) -> i16 {
    if version_knows_90 { code(Refusal::ProducerFenced) } else { code(Refusal::InvalidProducerEpoch) }
}

/// The number that a request of this API and version is answered with: [`code`], but for what old clients do not know
/// and what the transaction coordinator's answers become on their way through Produce (T-373), TxnOffsetCommit (T-243)
/// and WriteTxnMarkers (T-409, T-840).
#[must_use]
pub fn code_for(api: Api, version: i16, refusal: Refusal) -> i16 {
    let said = match (api, refusal) {
        (_, Refusal::ProducerFenced) => return fenced(api.knows_producer_fenced(version)),
        (
            Api::Produce,
            Refusal::ConcurrentTransactions
            | Refusal::CoordinatorLoadInProgress
            | Refusal::CoordinatorNotAvailable
            | Refusal::NotCoordinator,
        ) => Refusal::NotEnoughReplicas,
        // A tool asks again for this one alone.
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
        (_, other) => other,
    };
    code(said)
}

#[cfg(test)]
mod tests;
