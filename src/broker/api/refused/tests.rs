use std::fmt::Debug;

use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Request};

use oncelog_engine::SortedSet;
use oncelog_wire::Api;
use oncelog_wire::guard::samples::sample;

use super::{can_be_refused, refused};
use crate::api::CloseConnection;
use crate::api::data_tests::Bench;

/// A value that occurs nowhere else in a response.
const CODE: i16 = 77;

/// Checks in each version that the response carries the code, for a request with one element in every array.
fn check<R: Request>(bench: &Bench, checked: &mut SortedSet<Api>)
where
    R::Response: Debug + Decodable,
{
    let api = Api::from_key(R::KEY).unwrap();
    checked.insert(api);
    for version in api.versions().lowest..=api.versions().highest {
        let call = bench.call(api, version, sample(api, version));
        let reply = refused(&bench.ctx(), &call, CODE);
        let Ok(Some(reply)) = reply else { panic!("{api} {version}: {reply:?}") };
        let mut body = reply.to_body().unwrap();
        let response = R::Response::decode(&mut body, version).unwrap();
        assert!(body.is_empty(), "{api} {version}: {} bytes too many", body.len());
        let actual = format!("{response:?}");
        assert!(actual.contains(&format!("error_code: {CODE}")), "{api} {version}: {actual}");
    }
}

macro_rules! check_all {
    ($bench:ident: $($request:ident)+) => {{
        let mut checked = SortedSet::new();
        $(check::<$request>(&$bench, &mut checked);)+
        checked
    }};
}

#[tokio::test]
async fn every_api_carries_the_code_in_every_version() {
    let bench = Bench::new().await;
    let checked = check_all!(bench:
        ProduceRequest FetchRequest ListOffsetsRequest MetadataRequest OffsetCommitRequest OffsetFetchRequest
        FindCoordinatorRequest JoinGroupRequest HeartbeatRequest LeaveGroupRequest SyncGroupRequest
        DescribeGroupsRequest ListGroupsRequest ApiVersionsRequest CreateTopicsRequest DeleteTopicsRequest
        DeleteRecordsRequest InitProducerIdRequest OffsetForLeaderEpochRequest AddPartitionsToTxnRequest
        AddOffsetsToTxnRequest EndTxnRequest WriteTxnMarkersRequest TxnOffsetCommitRequest DescribeConfigsRequest
        AlterConfigsRequest DescribeLogDirsRequest CreatePartitionsRequest DeleteGroupsRequest
        IncrementalAlterConfigsRequest OffsetDeleteRequest DescribeClusterRequest DescribeProducersRequest
        DescribeTransactionsRequest ListTransactionsRequest ConsumerGroupHeartbeatRequest ConsumerGroupDescribeRequest
        ShareGroupHeartbeatRequest ShareFetchRequest ShareAcknowledgeRequest AlterShareGroupOffsetsRequest
        DeleteShareGroupOffsetsRequest StreamsGroupHeartbeatRequest StreamsGroupDescribeRequest);
    let refused: SortedSet<Api> = Api::ALL.iter().copied().filter(|api| can_be_refused(*api)).collect();
    assert_eq!(checked, refused, "all that can be refused, and no others");
}

/// A request with acks=0 has no response, and an empty request has no entry that could carry a code.
#[tokio::test]
async fn acks_0_and_empty_requests_carry_no_code() {
    let bench = Bench::new().await;
    let unacknowledged = bench.encoded(Api::Produce, 9, &ProduceRequest::default().with_acks(0));
    assert!(matches!(refused(&bench.ctx(), &unacknowledged, CODE), Err(CloseConnection(_))));
    let nothing = bench.encoded(Api::Produce, 9, &ProduceRequest::default().with_acks(-1));
    assert!(matches!(refused(&bench.ctx(), &nothing, CODE), Ok(None)));
    let whole = bench.encoded(Api::Fetch, 12, &FetchRequest::default());
    assert!(matches!(refused(&bench.ctx(), &whole, CODE), Ok(Some(_))), "a session's request names nothing");
}
