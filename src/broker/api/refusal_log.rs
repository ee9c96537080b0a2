//! Logs the refusals that can end a client or cost it records. Many clients show only the error's name, or nothing.
//!
//! Denials, fenced producers, late requests, failed logins and closed connections have lines of their own, and errors
//! that only make a client try again have none.

use oncelog_engine::Refusal;
use oncelog_engine::quirks::FRANZ_GO;
use oncelog_runtime::reading::FetchReader;
use oncelog_wire::{Api, codes};

use super::ctx::Call;

/// How much of a text that the client may have chosen is logged.
const TEXT_CHARS: usize = 255;

/// The refusals that end a client or cost it records, each with its cause where the handler has no better one.
const WARNINGS: &[(Refusal, &str)] = &[
    (Refusal::CorruptMessage, "the batch is damaged"),
    (Refusal::InvalidRecord, "the batch is invalid"),
    (Refusal::InvalidTimestamp, "a timestamp is too far from the broker's clock"),
    (Refusal::MessageTooLarge, "the batch is larger than max.message.bytes"),
    (Refusal::RecordListTooLarge, "the batch is larger than a segment"),
    (Refusal::UnsupportedCompressionType, "the client's version of the request does not know the batch's compression"),
    (Refusal::InvalidRequiredAcks, "acks must be 0, 1 or all"),
    (Refusal::InvalidTopic, "the topic is internal, or its name is invalid or collides with another"),
    (Refusal::InvalidPartitions, "the number of partitions is invalid"),
    (Refusal::InvalidReplicationFactor, "the replication factor is invalid"),
    (Refusal::InvalidReplicaAssignment, "the assignment of replicas is invalid"),
    (Refusal::InvalidConfig, "a config is invalid"),
    (Refusal::InvalidRequest, "the request is invalid"),
    (Refusal::UnsupportedVersion, "the broker does not offer what the request needs"),
    (Refusal::PolicyViolation, "a limit of the broker is reached"),
    (Refusal::KafkaStorageError, "the disk is full, or the partition is damaged or cannot be read now"),
    (Refusal::InvalidTxnState, "the transaction is not open, or the partition or group was not added to it"),
    (Refusal::TransactionAbortable, "the partition or group was not added to the transaction"),
    (
        Refusal::UnknownProducerId,
        "the batch's sequence number does not follow the stored ones, so the transaction must abort",
    ),
    (Refusal::InvalidProducerIdMapping, "the transactional id has expired, or belongs to another producer"),
    (Refusal::InvalidTransactionTimeout, "transaction.timeout.ms is not within the broker's limits"),
    (Refusal::InvalidGroupId, "the group id is empty"),
    (Refusal::GroupIdNotFound, "the group does not exist, or is of another type"),
    (Refusal::InconsistentGroupProtocol, "the member has no assignor or protocol in common with the group"),
    (Refusal::UnsupportedAssignor, "the assignor is not in groups.consumer_assignors"),
    (Refusal::InvalidSessionTimeout, "session.timeout.ms is not within groups.min_session_timeout_ms and its maximum"),
    (Refusal::GroupMaxSizeReached, "the group has its maximum number of members"),
    (Refusal::FencedInstanceId, "another consumer has joined with the same group.instance.id"),
    (Refusal::UnreleasedInstanceId, "another member still has this group.instance.id"),
    (Refusal::InvalidRegularExpression, "the subscription's pattern is invalid"),
    (Refusal::StreamsInvalidTopology, "the topology is invalid"),
    (Refusal::OffsetMetadataTooLarge, "an offset's metadata is larger than groups.offset_metadata_max_bytes"),
];

/// The refusals from which clients usually recover, at the price of some work or records.
const NOTICES: &[(Refusal, &str)] = &[
    (Refusal::UnknownTopicOrPartition, "the topic or the partition does not exist"),
    (Refusal::UnknownTopicId, "the topic was deleted"),
    (Refusal::OffsetOutOfRange, "the offset is not in the log, so the consumer goes on where auto.offset.reset says"),
    (Refusal::OutOfOrderSequence, "an earlier batch of the producer is missing"),
    (Refusal::InvalidProducerEpoch, "the producer is fenced, or its transaction has timed out"),
    (Refusal::UnknownMemberId, "the client is not a member, or no longer one"),
    (Refusal::IllegalGeneration, "the member has missed a rebalance"),
    (Refusal::StaleMemberEpoch, "the member has committed with an earlier epoch"),
    (
        Refusal::InvalidRecordState,
        "the member no longer holds the acknowledged records, so they may be delivered again",
    ),
    (Refusal::FencedMemberEpoch, "the member's epoch is outdated, so it loses its partitions"),
];

/// Other clients go on with the new id of a topic that was created again.
const STOPS_FRANZ_GO: &str = "the topic was deleted, and franz-go reads no new topic of that name until it is restarted or \
                              the application calls PurgeTopicsFromClient and AddConsumeTopics";

/// What a refused request was about.
#[derive(Clone, Copy, Default)]
pub(super) struct Subject<'a> {
    pub(super) group: Option<&'a str>,
    pub(super) instance_id: Option<&'a str>,
    pub(super) transactional_id: Option<&'a str>,
    pub(super) topic: Option<&'a str>,
    pub(super) partition: Option<i32>,
}

impl Subject<'_> {
    #[cold]
    pub(super) fn log(self, reader: &FetchReader, call: &Call, refusal: Refusal, cause: Option<&str>) {
        let find =
            |causes: &[(Refusal, &'static str)]| causes.iter().find(|(listed, _)| *listed == refusal).map(|it| it.1);
        let is_franz_go = call.peer.state.software.get().is_some_and(|(name, _)| name == FRANZ_GO);
        let stops =
            is_franz_go && refusal == Refusal::UnknownTopicId && matches!(call.api, Api::Fetch | Api::ShareFetch);
        let warning = if stops { Some(STOPS_FRANZ_GO) } else { find(WARNINGS) };
        let Some(usual_cause) = warning.or(find(NOTICES)) else { return };
        let Self { group, instance_id, transactional_id, topic, partition } = self;
        let is_named = group.or(transactional_id).or(topic).is_some();
        // The probe's refusals have another cause, and their own line.
        let may_be_probe =
            call.api == Api::TxnOffsetCommit && refusal == Refusal::IllegalGeneration && reader.is_probing();
        if !is_named && warning.is_none() || may_be_probe {
            return;
        }
        let names = [call.client_id.as_deref(), group, transactional_id, topic].map(|name| name.map(cut));
        let line = names.clone().map(Option::unwrap_or_default);
        let Some(silenced) = reader.refusals.admit(&refusal, line, reader.clock().now().mono_ms) else { return };
        let [client_id, group, transactional_id, topic] = names;
        let instance_id = instance_id.map(cut);
        let cause = cut(cause.unwrap_or(usual_cause));
        let error = codes::name_of(call.code(refusal));
        macro_rules! line {
            ($level:ident) => {
                tracing::$level!(
                    api = call.api.name(), error, client_id, address = %call.peer.address, group, instance_id,
                    transactional_id, topic, partition, cause, silenced, "request refused"
                )
            };
        }
        if warning.is_some() { line!(warn) } else { line!(info) }
    }
}

/// Logs a request that has got [`Refusal::MayBeLate`].
pub(super) fn log_late(reader: &FetchReader, call: &Call, transactional_id: &str) {
    let api = call.api.name();
    let client_id = cut(call.client_id.as_deref().unwrap_or_default());
    let transactional_id = cut(transactional_id);
    let line = [client_id.clone(), transactional_id.clone(), api.to_owned(), call.peer.address.to_string()];
    let Some(silenced) = reader.refusals.admit(&Refusal::MayBeLate, line, reader.clock().now().mono_ms) else { return };
    tracing::info!(
        api, transactional_id, client_id, address = %call.peer.address, silenced,
        "a request may be late, and is executed only if its client repeats it"
    );
}

fn cut(text: &str) -> String {
    text.chars().take(TEXT_CHARS).collect()
}
