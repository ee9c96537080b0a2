//! Fuzzes framing, the guard and the codec for every API and version.

use bytes::Bytes;
use kafka_protocol::messages::{self, ProduceRequest};
use kafka_protocol::protocol::{Decodable, Message, Request};
use oncelog_broker::api::service::IncomingRequest;
use oncelog_wire::Malformed;
use oncelog_wire::frame::{self, FrameKind, FrameLimits};
use oncelog_wire::skim::ProduceSkim;
use oncelog_wire::transactions::{AddPartitions, EndTxn, InitProducerId};
use oncelog_wire::{Api, guard, header};

use super::Seeds;
pub(crate) use generated::sample;

pub(crate) fn check(input: &[u8]) {
    let limits = FrameLimits::default();
    if let Some(Ok(length)) = input.first_chunk().map(|first| frame::length(*first, &limits)) {
        assert!((10..=1 << 30).contains(&length));
    }
    if let [0, 0, 0, version @ 3..=9, ..] = input {
        check_skim(i16::from(*version), input);
    }
    let Some(IncomingRequest { api, version, body, .. }) = request(input) else { return };
    let passed = guard::check(api, version, &body).unwrap();
    assert!(passed.decoded_bytes <= guard::MAX_DECODED_BYTES);
    // If the guard lets a false count pass, this exceeds the memory limit of the run.
    match (codec(api).request)(version, body.clone()) {
        Ok(consumed) => assert_eq!(consumed, passed.consumed, "{api} {version}: guard and codec disagree"),
        Err(_) if version > codec(api).highest => {}
        Err(why) => {
            assert!(why.contains("utf-8") || why.contains("is not valid for version"), "{api} {version}: {why}")
        }
    }
    if let Some(read) = read_in_place(api, version, &body) {
        assert!(matches!(read, Ok(()) | Err(Malformed::NotUtf8)), "{api} {version}: {read:?}");
        let decoded = (codec(api).request)(version, body.clone());
        let agrees = read.is_ok() == decoded.is_ok() || version > codec(api).highest;
        assert!(agrees, "{api} {version}: {read:?}, but the codec has {decoded:?}");
    }
    if let Some(shorter) = passed.consumed.checked_sub(1) {
        assert!(guard::check(api, version, &body[..shorter]).is_err(), "{api} {version}: a truncated body passes");
    }
}

fn read_in_place(api: Api, version: i16, body: &Bytes) -> Option<Result<(), Malformed>> {
    match (api, version) {
        (Api::Produce, _) => Some(oncelog_wire::produce::ProduceRequest::read(version, body).map(drop)),
        (Api::AddPartitionsToTxn, ..=3) => Some(AddPartitions::read(version, body).map(drop)),
        (Api::InitProducerId, _) => Some(InitProducerId::read(version, body).map(drop)),
        (Api::EndTxn, _) => Some(EndTxn::read(version, body).map(drop)),
        _ => None,
    }
}

/// Parses a frame without its length prefix. Returns `None` if a connection would reject it.
pub(crate) fn request(frame: &[u8]) -> Option<IncomingRequest> {
    let opening = frame::classify(*frame.first_chunk()?, frame.len(), &FrameLimits::default());
    let Ok(FrameKind::Request(api, version)) = opening else { return None };
    let mut body = Bytes::copy_from_slice(frame);
    let header = header::take_request(api, version, &mut body, None).ok()?;
    guard::check(api, version, &body).ok()?;
    Some(IncomingRequest { api, version, correlation_id: header.correlation_id, client_id: header.client_id, body })
}

/// Skimming removes the records and nothing else, however the frame is split into reads.
fn check_skim(version: i16, frame: &[u8]) {
    let skimmed = |piece| {
        let mut skim = ProduceSkim::new(version, usize::MAX);
        frame.chunks(piece).try_for_each(|bytes| skim.take(bytes)).map(|()| skim.end())
    };
    let whole = skimmed(frame.len());
    assert_eq!(whole, skimmed(frame.len() / 7 + 1));
    let decoded = |frame: &[u8]| request(frame).and_then(|mut own| ProduceRequest::decode(&mut own.body, version).ok());
    let Some(mut expected) = decoded(frame) else { return };
    for partition in expected.topic_data.iter_mut().flat_map(|topic| &mut topic.partition_data) {
        partition.records.take_if(|records| !records.is_empty());
    }
    assert_eq!(decoded(&whole.unwrap()), Some(expected));
}

/// Decodes a body of the given version and returns the number of bytes consumed.
type Decode = fn(i16, Bytes) -> Result<usize, String>;

pub(crate) struct Codec {
    /// The broker reads later versions of the request itself.
    highest: i16,
    request: Decode,
    pub(crate) response: Decode,
}

fn decode<M: Decodable>(version: i16, mut body: Bytes) -> Result<usize, String> {
    let length = body.len();
    M::decode(&mut body, version).map(|_| length - body.len()).map_err(|error| error.to_string())
}

pub(crate) fn codec(api: Api) -> Codec {
    macro_rules! table {
        ($($api:ident $message:ident,)+) => {
            match api {
                $(Api::$api => Codec {
                    highest: <messages::$message as Message>::VERSIONS.max,
                    request: decode::<messages::$message>,
                    response: decode::<<messages::$message as Request>::Response>,
                },)+
            }
        };
    }
    table! {
        Produce ProduceRequest, Fetch FetchRequest, ListOffsets ListOffsetsRequest, Metadata MetadataRequest,
        OffsetCommit OffsetCommitRequest, OffsetFetch OffsetFetchRequest, FindCoordinator FindCoordinatorRequest,
        JoinGroup JoinGroupRequest, Heartbeat HeartbeatRequest, LeaveGroup LeaveGroupRequest,
        SyncGroup SyncGroupRequest, DescribeGroups DescribeGroupsRequest, ListGroups ListGroupsRequest,
        SaslHandshake SaslHandshakeRequest, ApiVersions ApiVersionsRequest, CreateTopics CreateTopicsRequest,
        DeleteTopics DeleteTopicsRequest, DeleteRecords DeleteRecordsRequest, InitProducerId InitProducerIdRequest,
        OffsetForLeaderEpoch OffsetForLeaderEpochRequest, AddPartitionsToTxn AddPartitionsToTxnRequest,
        AddOffsetsToTxn AddOffsetsToTxnRequest, EndTxn EndTxnRequest, WriteTxnMarkers WriteTxnMarkersRequest,
        TxnOffsetCommit TxnOffsetCommitRequest, DescribeAcls DescribeAclsRequest, CreateAcls CreateAclsRequest,
        DeleteAcls DeleteAclsRequest, DescribeConfigs DescribeConfigsRequest, AlterConfigs AlterConfigsRequest,
        AlterReplicaLogDirs AlterReplicaLogDirsRequest, DescribeLogDirs DescribeLogDirsRequest,
        SaslAuthenticate SaslAuthenticateRequest, CreatePartitions CreatePartitionsRequest,
        CreateDelegationToken CreateDelegationTokenRequest, RenewDelegationToken RenewDelegationTokenRequest,
        ExpireDelegationToken ExpireDelegationTokenRequest, DescribeDelegationToken DescribeDelegationTokenRequest,
        DeleteGroups DeleteGroupsRequest, ElectLeaders ElectLeadersRequest,
        IncrementalAlterConfigs IncrementalAlterConfigsRequest,
        AlterPartitionReassignments AlterPartitionReassignmentsRequest,
        ListPartitionReassignments ListPartitionReassignmentsRequest, OffsetDelete OffsetDeleteRequest,
        DescribeClientQuotas DescribeClientQuotasRequest, AlterClientQuotas AlterClientQuotasRequest,
        GetTelemetrySubscriptions GetTelemetrySubscriptionsRequest, PushTelemetry PushTelemetryRequest,
        DescribeUserScramCredentials DescribeUserScramCredentialsRequest,
        AlterUserScramCredentials AlterUserScramCredentialsRequest, DescribeQuorum DescribeQuorumRequest,
        UpdateFeatures UpdateFeaturesRequest, DescribeCluster DescribeClusterRequest,
        DescribeProducers DescribeProducersRequest, UnregisterBroker UnregisterBrokerRequest,
        DescribeTransactions DescribeTransactionsRequest, ListTransactions ListTransactionsRequest,
        ConsumerGroupHeartbeat ConsumerGroupHeartbeatRequest, ConsumerGroupDescribe ConsumerGroupDescribeRequest,
        ListConfigResources ListConfigResourcesRequest, DescribeTopicPartitions DescribeTopicPartitionsRequest,
        ShareGroupHeartbeat ShareGroupHeartbeatRequest, ShareGroupDescribe ShareGroupDescribeRequest,
        ShareFetch ShareFetchRequest, ShareAcknowledge ShareAcknowledgeRequest,
        StreamsGroupHeartbeat StreamsGroupHeartbeatRequest, StreamsGroupDescribe StreamsGroupDescribeRequest,
        DescribeShareGroupOffsets DescribeShareGroupOffsetsRequest,
        AlterShareGroupOffsets AlterShareGroupOffsetsRequest, DeleteShareGroupOffsets DeleteShareGroupOffsetsRequest,
    }
}

pub(crate) fn seeds() -> Seeds {
    let both = |(api, version)| [sample(api, version, 1, 0), sample(api, version, 2, 1)];
    versions().flat_map(both).collect()
}

pub(crate) fn versions() -> impl Iterator<Item = (Api, i16)> {
    Api::ALL.iter().flat_map(|&api| (api.versions().lowest..=api.versions().highest).map(move |version| (api, version)))
}

/// The header of a request.
pub(crate) fn head(api: Api, version: i16) -> Vec<u8> {
    let tags: &[u8] = if api.is_flexible(version) { &[0] } else { &[] };
    [&api.key().to_be_bytes()[..], &version.to_be_bytes(), b"\0\0\0\x07\0\x01c", tags].concat()
}

mod generated {
    use bytes::BufMut;
    use oncelog_wire::guard::shapes::{self, FieldKind, Shape};

    use super::{Api, head, request};

    /// A frame in which every array has `elements` elements, every number is `number`, and every name is `t`.
    pub(crate) fn sample(api: Api, version: i16, elements: usize, number: u8) -> Vec<u8> {
        let mut writer = Writer { bytes: head(api, version), api, version, elements, number };
        writer.shape(shapes::of(api));
        assert!(request(&writer.bytes).is_some(), "the seed for {api} {version} is refused");
        writer.bytes
    }

    struct Writer {
        bytes: Vec<u8>,
        api: Api,
        version: i16,
        elements: usize,
        number: u8,
    }

    impl Writer {
        fn shape(&mut self, shape: &Shape) {
            shape.fields_in(self.version).for_each(|field| self.value(field.kind));
            self.bytes.extend(self.api.is_flexible(self.version).then_some(0));
        }

        fn value(&mut self, kind: FieldKind) {
            match kind {
                FieldKind::Fixed(width) => {
                    self.bytes.put_bytes(0, width - 1);
                    self.bytes.push(self.number);
                }
                FieldKind::Text => self.counted(b"t", 2),
                FieldKind::Blob if self.api == Api::Produce => self.counted(&crate::broker::batches::sample(0, 1), 4),
                FieldKind::Blob => self.counted(b"\0\0\0\0\0\x01\0\x01t\0\0\0\0", 4),
                FieldKind::FixedList(width) => self.list(|writer| writer.value(FieldKind::Fixed(width))),
                FieldKind::TextList => self.list(|writer| writer.value(FieldKind::Text)),
                FieldKind::List(shape) => self.list(|writer| writer.shape(shape)),
                FieldKind::Struct(shape) => self.shape(shape),
                FieldKind::Maybe(shape) => {
                    self.bytes.push(1);
                    self.shape(shape);
                }
            }
        }

        fn list(&mut self, element: impl Fn(&mut Self)) {
            self.length(self.elements, 4);
            (0..self.elements).for_each(|_| element(self));
        }

        fn counted(&mut self, bytes: &[u8], width: usize) {
            self.length(bytes.len(), width);
            self.bytes.extend(bytes);
        }

        fn length(&mut self, length: usize, width: usize) {
            if self.api.is_flexible(self.version) {
                self.bytes.put_i8(i8::try_from(length + 1).unwrap());
            } else {
                self.bytes.put_uint(length as u64, width);
            }
        }
    }
}
