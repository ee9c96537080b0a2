//! V-134: a member that closes its connection right after its last request still leaves its group.

use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{
    ApiVersionsRequest, ConsumerGroupHeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, OffsetCommitRequest,
    ShareGroupHeartbeatRequest,
};
use oncelog_clock::Clock;

use crate::broker::TestBroker;
use crate::process::child::eventually;
use crate::raw::batch::Batch;
use crate::raw::data::{Isolation, LATEST, fetch_request};
use crate::raw::groups::reads;
use crate::raw::{Client, streams, text};

#[derive(Debug, Clone, Copy)]
pub(crate) enum Close {
    SendingSide,
    Whole,
    /// The client's system resets the connection.
    WithUnreadResponse,
}

pub(crate) const CLOSES: [Close; 3] = [Close::SendingSide, Close::Whole, Close::WithUnreadResponse];

/// Sends the frames after a Fetch that waits, runs `meanwhile`, closes the connection, and then ends the wait.
pub(crate) fn send_and_close(
    control: &mut Client,
    mut client: Client,
    frames: &[u8],
    close: Close,
    meanwhile: impl FnOnce(&mut Client),
) {
    control.create_topic("gate", 1);
    let end = control.list_offsets("gate", 0, LATEST, Isolation::ReadUncommitted).1;
    let fetch = fetch_request("gate", 0, end, Isolation::ReadUncommitted).with_min_bytes(1).with_max_wait_ms(600_000);
    let versions = client.framed(0, &ApiVersionsRequest::default());
    let front = versions.repeat(if matches!(close, Close::WithUnreadResponse) { 2 } else { 1 });
    let all = [&front, &client.framed(12, &fetch), frames].concat();
    client.send_bytes(&all);
    client.receive_frame();
    meanwhile(&mut client);
    match close {
        Close::SendingSide => client.shut(),
        Close::Whole | Close::WithUnreadResponse => drop(client),
    }
    assert_eq!(control.produce("gate", 0, None, &Batch::plain(1)).code, 0);
}

/// Its clock stands still, so no member leaves by a timeout.
fn broker() -> (TestBroker, Client) {
    let broker = TestBroker::on(|_| {}, |parts| parts.clock = Clock::manual(Batch::plain(1).timestamp));
    let mut control = broker.connect();
    assert_eq!(control.create_topic("t", 1), 0);
    (broker, control)
}

fn await_state(control: &mut Client, group: &str, state: &str) {
    eventually(&format!("{group} is {state}"), || {
        control.list_groups(5, &[state], &[]).iter().any(|listed| listed[0] == group).then_some(())
    });
}

fn leave(client: &mut Client, group: &str, member: &str) -> Vec<u8> {
    client.framed(2, &LeaveGroupRequest::default().with_group_id(text(group).into()).with_member_id(text(member)))
}

/// Joins the group, and returns the frame that leaves it.
type Join = fn(&mut Client, &str) -> Vec<u8>;

const KINDS: [(&str, Join); 4] = [
    ("classic", |client, group| {
        let member = client.join(group, "consumer", &reads("t"));
        leave(client, group, &member.id)
    }),
    ("consumer", |client, group| {
        let beat = ConsumerGroupHeartbeatRequest::default().with_group_id(text(group).into()).with_member_id(text("m"));
        let join = beat.clone().with_rebalance_timeout_ms(60_000).with_topic_partitions(Some(Vec::new()));
        assert_eq!(client.call(1, &join.with_subscribed_topic_names(Some(vec![text("t").into()]))).error_code, 0);
        client.framed(1, &beat.with_member_epoch(-1))
    }),
    ("streams", |client, group| {
        let mut beat = streams::join(group, "m", vec![streams::reading("0", "t")]);
        assert_eq!(client.call(1, &beat).error_code, 0);
        beat.member_epoch = -1;
        beat.topology = None;
        client.framed(1, &beat)
    }),
    ("share", |client, group| {
        let beat = ShareGroupHeartbeatRequest::default().with_group_id(text(group).into()).with_member_id(text("m"));
        let join = beat.clone().with_subscribed_topic_names(Some(vec![text("t").into()]));
        assert_eq!(client.call(1, &join).error_code, 0);
        client.framed(1, &beat.with_member_epoch(-1))
    }),
];

#[test]
fn a_member_of_each_kind_of_group_leaves_however_it_closes() {
    let (broker, mut control) = broker();
    for (kind, join) in KINDS {
        for close in CLOSES {
            let group = format!("{kind}-{close:?}");
            let mut client = broker.connect();
            let leave = join(&mut client, &group);
            send_and_close(&mut control, client, &leave, close, |_| {});
            await_state(&mut control, &group, "Empty");
        }
    }
}

#[test]
fn a_member_leaves_although_its_join_was_waiting_at_the_close() {
    let (broker, mut control) = broker();
    let first = control.join("g", "consumer", &reads("t"));
    assert_eq!(control.sync("g", &first, &[]), 0);
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(reads("t").into());
    let join = JoinGroupRequest::default()
        .with_group_id(text("g").into())
        .with_session_timeout_ms(30_000)
        .with_rebalance_timeout_ms(30_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    let mut client = broker.connect();
    let second = client.call(5, &join).member_id;
    client.send(5, &join.with_member_id(second.clone()));
    await_state(&mut control, "g", "PreparingRebalance");
    let leave = leave(&mut client, "g", &second);
    client.send_bytes(&leave);
    drop(client);
    assert_eq!(control.leave("g", &first), 0);
    await_state(&mut control, "g", "Empty");
}

#[test]
fn a_commit_that_waited_with_the_leave_overwrites_no_newer_offset() {
    let (broker, mut control) = broker();
    // The long commit fills the read-ahead buffer, so the broker cannot see the close while it waits.
    for entries in [1, 1_000] {
        for close in CLOSES {
            let group = format!("{entries}-{close:?}");
            let mut client = broker.connect();
            let member = client.join(&group, "consumer", &reads("t"));
            assert_eq!(client.sync(&group, &member, &[]), 0);
            let offsets = vec![OffsetCommitRequestPartition::default().with_committed_offset(5); entries];
            let topic = OffsetCommitRequestTopic::default().with_name(text("t").into()).with_partitions(offsets);
            let commit = OffsetCommitRequest::default()
                .with_group_id(text(&group).into())
                .with_generation_id_or_member_epoch(member.generation)
                .with_member_id(text(&member.id))
                .with_topics(vec![topic]);
            let frames = [client.framed(8, &commit), leave(&mut client, &group, &member.id)].concat();
            send_and_close(&mut control, client, &frames, close, |client| {
                assert_eq!(broker.connect().offset_commit(&group, &member, "t", 0, 9), 0);
                // A process that another test is starting holds a copy of the socket, which would delay a mere close.
                client.shut();
            });
            await_state(&mut control, &group, "Empty");
            assert_eq!(control.offset_fetch(&group, "t", 0, false), (0, 9), "{group}");
        }
    }
}
