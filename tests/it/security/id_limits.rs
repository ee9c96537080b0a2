//! At the limits on groups, transactional ids and producer ids, the broker refuses new ones and keeps existing ones.

use kafka_protocol::messages::JoinGroupRequest;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use oncelog_clock::Clock;
use oncelog_test_support::error_codes::{POLICY_VIOLATION, PRODUCER_FENCED};

use crate::broker::TestBroker;
use crate::process::child::eventually;
use crate::process::serve;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::{Isolation, produce_request};
use crate::raw::txn::Member;
use crate::raw::{Client, text};

fn commit(client: &mut Client, group: &str) -> i16 {
    client.offset_commit(group, &Member::default(), "t", 0, 7)
}

/// The error code and the offset of a producer's first batch, or of its retry.
fn first_batch(client: &mut Client, producer: Pid) -> (i16, i64) {
    let appended = client.produce("t", 0, None, &Batch::idempotent(producer, 0, 1));
    (appended.code, appended.base_offset)
}

#[test]
fn every_way_to_exceed_a_limit_is_refused_and_the_log_names_the_setting_once() {
    let server = serve(&["groups.max_groups=1", "transactions.max_ids=1", "producers.max_ids=1"]);
    let client = &mut server.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let owner = client.owner("a");
    assert_eq!(["b", "c"].map(|id| client.init_producer(Some(id), 60_000).0), [POLICY_VIOLATION; 2]);

    assert_eq!(["g", "h", "g"].map(|group| commit(client, group)), [0, POLICY_VIOLATION, 0]);
    let join = JoinGroupRequest::default()
        .with_group_id(text("h").into())
        .with_session_timeout_ms(30_000)
        .with_rebalance_timeout_ms(30_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(text("range"))]);
    assert_eq!([3, 7].map(|version| client.call(version, &join).error_code), [POLICY_VIOLATION; 2]);
    assert_eq!(client.add_offsets("a", owner, "h"), 0);
    let stage = |client: &mut Client| client.txn_offset_commit("a", owner, "h", &Member::default(), ("t", 0, 1));
    assert_eq!(stage(client), POLICY_VIOLATION);
    assert_eq!(client.delete_groups(1, &["g"])[0].1, 0);
    assert_eq!(stage(client), 0);

    let [known, new] = [(); 2].map(|()| client.init_producer(None, 0).1);
    assert_eq!(first_batch(client, known), (0, 0));
    let answer = client.call(9, &produce_request("t", 0, None, Batch::idempotent(new, 0, 1).bytes()));
    let refused = &answer.responses[0].partition_responses[0];
    assert_eq!(refused.error_code, POLICY_VIOLATION);
    assert!(refused.error_message.as_ref().unwrap().contains("producers.max_ids"));
    assert_eq!(client.produce("t", 1, None, &Batch::idempotent(new, 0, 1)).code, 0, "each partition counts its own");
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).base_offset, 1);
    assert_eq!(client.add_partitions("a", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("a"), &Batch::transactional(owner, 0, 1)).code, 0);

    let log = eventually("the last line", || Some(server.log()).filter(|log| log.contains("producers.max_ids or")));
    for setting in ["groups.max_groups", "transactions.max_ids"] {
        assert_eq!(log.matches(&format!("{setting} is reached")).count(), 1, "{log}");
    }
}

#[test]
fn a_directory_above_the_limits_keeps_its_offsets_deduplication_and_fencing() {
    let mut broker = TestBroker::start();
    let client = &mut broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let producers = [(); 3].map(|()| client.init_producer(None, 0).1);
    assert_eq!(producers.map(|producer| first_batch(client, producer)), [(0, 0), (0, 1), (0, 2)]);
    let owners = ["a", "b", "c"].map(|id| (id, client.owner(id)));
    for (id, owner) in owners {
        assert_eq!(commit(client, id), 0);
        assert_eq!(client.add_partitions(id, owner, &[("t", 0)]), [0]);
        assert_eq!(client.produce("t", 0, Some(id), &Batch::transactional(owner, 0, 1)).code, 0);
    }
    broker.crash();
    broker.reconfigure(|config| {
        (config.groups.max_groups, config.transactions.max_ids, config.producers.max_ids) = (1, 1, 1)
    });
    broker.start_again(|_| {});

    let client = &mut broker.connect();
    let new = client.init_producer(None, 0).1;
    let codes = [commit(client, "d"), client.init_producer(Some("d"), 60_000).0, first_batch(client, new).0];
    assert_eq!(codes, [POLICY_VIOLATION; 3]);
    assert_eq!(producers.map(|producer| first_batch(client, producer)), [(0, 0), (0, 1), (0, 2)]);
    for (id, owner) in owners {
        assert_eq!((client.offset_fetch(id, "t", 0, true), commit(client, id)), ((0, 7), 0));
        client.end_txn_surely(id, owner, true);
        assert_eq!(client.owner(id).id, owner.id);
        assert_eq!(client.add_partitions(id, owner, &[("t", 0)]), [PRODUCER_FENCED]);
    }
    assert_eq!(client.read_all("t", 0, Isolation::ReadCommitted).len(), 6);
}

#[test]
fn a_producer_makes_room_when_it_expires_and_no_sooner() {
    let clock = Clock::manual(Clock::system().now().wall_ms);
    let broker = TestBroker::on(
        |config| (config.producers.max_ids, config.producers.id_expiration_ms) = (1, 30_000),
        |parts| parts.clock = clock.clone(),
    );
    let client = &mut broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let [old, new] = [(); 2].map(|()| client.init_producer(None, 0).1);
    assert_eq!(first_batch(client, old), (0, 0));
    clock.advance(20_000);
    assert_eq!(first_batch(client, new).0, POLICY_VIOLATION);
    clock.advance(10_000);
    assert_eq!(first_batch(client, new), (0, 1));
}
