//! What clients meet while the database is away, and while the leader changes.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use kafka_protocol::messages::{HeartbeatRequest, MetadataRequest, OffsetFetchRequest, ProduceRequest};
use oncelog_clock::Clock;
use oncelog_cluster::backend::{FrameRow, MEMBER_MS};
use oncelog_config::Config;
use oncelog_server::BackEnds;
use oncelog_test_support::child::{page, until};
use oncelog_test_support::error_codes::{COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR, SASL_AUTHENTICATION_FAILED};
use parking_lot::Mutex;

use super::{LONG_LEASE_MS, follower, follower_on, leader, log_in, metric, secure, set_password, spawn_follower};
use crate::broker::TestBroker;
use crate::cluster::{MemBackEnds, enable};
use crate::raw::batch::Batch;
use crate::raw::data::{Appended, produce_request};
use crate::raw::txn::{Member, end_txn_request};
use crate::raw::{Client, text};
use crate::transactions::pauses::short_session;

fn short_lease(config: &mut Config) {
    config.cluster.lease_ms = 4_000;
}

fn await_silence(leader: &TestBroker, ms: i64) {
    until("an outage", || leader.running().broker.leadership().unwrap().writer.silent_ms() > ms);
}

fn with_database(leader: &TestBroker) -> BackEnds {
    BackEnds { connect: leader.back_ends.journal.unaffected(), ..leader.back_ends.connect() }
}

/// Returns back ends whose database is there while the flag is set.
fn switched(back_ends: &MemBackEnds) -> (BackEnds, Arc<AtomicBool>) {
    let has_database = Arc::new(AtomicBool::new(false));
    (
        BackEnds { connect: back_ends.journal.unaffected_while(Arc::clone(&has_database)), ..back_ends.connect() },
        has_database,
    )
}

/// Returns a channel that tells when each append begins.
fn slow_appends(leader: &TestBroker, ms: u64) -> Receiver<()> {
    let (slow, is_slow) = channel();
    leader.back_ends.journal.before_append(Some(Arc::new(move |_: &FrameRow| {
        _ = slow.send(());
        std::thread::sleep(Duration::from_millis(ms));
    })));
    is_slow
}

fn lose_database_until_all_rows_expire(leader: &TestBroker) {
    leader.back_ends.journal.set_away(true);
    await_silence(leader, MEMBER_MS);
    leader.back_ends.journal.set_time(MEMBER_MS);
}

#[test]
fn requests_wait_while_no_member_has_the_database() {
    for nodes in [&[][..], &[2, 3]] {
        let leader = leader(short_lease);
        let followers: Vec<_> = nodes.iter().map(|node| follower(&leader, *node)).collect();
        let [mut ender, mut writer, mut consumer, mut quitter] = [(); 4].map(|()| leader.connect());
        let mut of_followers: Vec<Client> = followers.iter().map(|it| Client::connect(it.kafka)).collect();
        assert_eq!(ender.create_topic("t", 1), 0);
        let producer = ender.init_producer(Some("a"), 6_000).1;
        let member = short_session(&mut consumer);
        assert_eq!(ender.add_partitions("a", producer, &[("t", 0)]), [0]);

        leader.back_ends.journal.set_away(true);
        await_silence(&leader, 5_000);
        let plain = |records| produce_request("t", 0, None, Batch::plain(records).bytes());
        quitter.send(9, &plain(100));
        drop(quitter);
        let written = [1, 2, 3].map(|records| writer.send(9, &plain(records)));
        let beat = HeartbeatRequest::default().with_group_id(text("g").into()).with_member_id(text(&member.id));
        let beaten = consumer.send(4, &beat.with_generation_id(member.generation));
        of_followers.push(leader.connect());
        let asked: Vec<_> = (of_followers.iter_mut())
            .map(|client| (client.api_versions().error_code, client.send(9, &MetadataRequest::default())))
            .collect();
        await_silence(&leader, 8_000);
        leader.back_ends.journal.set_away(false);

        let offsets = written.map(|sent| Appended::of(&writer.receive::<ProduceRequest>(sent)).base_offset);
        assert_eq!(offsets, [0, 1, 3], "in order, and without the request of the client that has left");
        assert_eq!(consumer.receive::<HeartbeatRequest>(beaten).error_code, 0);
        assert_eq!(ender.end_txn("a", producer, true), 0);
        for (mut client, (code, sent)) in of_followers.into_iter().zip(asked) {
            assert_eq!((code, client.receive::<MetadataRequest>(sent).controller_id.0), (0, 1));
        }
        until("a count", || metric(leader.admin(), r#"oncelog_pauses_total{cause="database"}"#) > 0.0);
    }
}

#[test]
fn requests_wait_while_an_append_takes_longer_than_the_lease() {
    // The roster can be read during a slow flush, unless a trim waits for that flush too.
    for (has_roster, appends_ms) in [(true, vec![6_000]), (false, vec![3_500, 6_000])] {
        let leader = leader(short_lease);
        let _with_database =
            follower_on(&leader, 2, with_database(&leader), |config| config.cluster.lease_ms = LONG_LEASE_MS);
        let mut client = leader.connect();
        let (journal, left_ms) = (leader.back_ends.journal.clone(), Mutex::new(appends_ms.into_iter()));
        let (quick, is_quick) = channel();
        leader.back_ends.journal.before_append(Some(Arc::new(move |_: &FrameRow| {
            let Some(ms) = left_ms.lock().next() else {
                _ = quick.send(());
                return;
            };
            journal.set_away(!has_roster);
            std::thread::sleep(Duration::from_millis(ms));
            journal.set_away(false);
        })));
        is_quick.recv().unwrap();
        leader.back_ends.journal.before_append(None);
        assert!(client.try_call(9, &MetadataRequest::default()).is_ok(), "has_roster: {has_roster}");
    }
}

#[test]
fn a_leader_whose_append_hangs_sends_its_clients_away_once_another_broker_leads_or_the_bucket_cannot_tell() {
    for (lease_ms, has_bucket) in [(4_000, true), (LONG_LEASE_MS, false)] {
        let leader = leader(short_lease);
        let _follower = follower_on(&leader, 2, with_database(&leader), |config| config.cluster.lease_ms = lease_ms);
        let client = leader.connect();
        let own = leader.running().broker.leadership().unwrap().writer.replicated_state().writer_id();
        let (release, released) = channel::<()>();
        let released = Mutex::new(released);
        leader.back_ends.journal.before_append(Some(Arc::new(move |row: &FrameRow| {
            if row.at.writer == own {
                _ = released.lock().recv();
            }
        })));
        leader.back_ends.objects.set_away(!has_bucket);
        assert!(client.ended().received.is_empty());
        leader.back_ends.objects.set_away(false);
        drop(release);
    }
}

#[test]
fn a_dead_producer_times_out_while_each_append_takes_over_a_second() {
    let leader = leader(|_| {});
    let mut client = leader.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let producer = client.init_producer(Some("dead"), 3_000).1;
    assert_eq!(client.add_partitions("dead", producer, &[("t", 0)]), [0]);
    slow_appends(&leader, 1_100).iter().take(8).for_each(drop);
    leader.back_ends.journal.before_append(None);
    assert_ne!(client.state_of("dead").unwrap(), "Ongoing");
}

#[test]
fn a_follower_that_has_the_database_before_its_leader_keeps_its_clients() {
    let leader = leader(short_lease);
    let (back_ends, has_database) = switched(&leader.back_ends);
    let follower = follower_on(&leader, 2, back_ends, |_| {});
    let mut client = Client::connect(follower.kafka);
    let forwarded = OffsetFetchRequest::default().with_group_id(text("g").into());
    assert_eq!(client.call(7, &forwarded).error_code, 0);
    lose_database_until_all_rows_expire(&leader);
    let sent = client.send(7, &forwarded);
    has_database.store(true, Ordering::Relaxed);
    until("a lease", || page(&follower.admin.to_string(), "/readyz").is_some());
    assert_eq!(Client::connect(follower.kafka).api_versions().error_code, 0);
    await_silence(&leader, MEMBER_MS + 2_000);
    leader.back_ends.journal.set_away(false);
    assert_eq!(client.receive::<OffsetFetchRequest>(sent).error_code, 0);
}

#[test]
fn the_word_of_a_member_whose_row_has_expired_in_the_last_outage_is_needed_and_counts() {
    let shared = MemBackEnds::default();
    let (back_ends, has_database) = switched(&shared);
    let mut leader =
        TestBroker::on(|config| (enable(config), short_lease(config)).0, |it| it.back_ends = Some(back_ends));
    leader.back_ends = shared;
    let follower = follower(&leader, 2);
    let leadership = leader.running().broker.leadership().unwrap();
    lose_database_until_all_rows_expire(&leader);
    has_database.store(true, Ordering::Relaxed);
    until("a roster without the follower", || leadership.membership.view().members.len() == 1);
    until("an append", || !leadership.is_cut_off());
    has_database.store(false, Ordering::Relaxed);

    let client = leader.connect();
    await_silence(&leader, 6_000);
    assert!(leadership.holds_requests());
    follower.started.abort();
    assert!(client.ended().received.is_empty());
}

#[test]
fn a_leader_sends_its_clients_away_unless_every_member_says_that_it_lacks_the_database() {
    for is_gone in [false, true] {
        let leader = leader(short_lease);
        let lacking = follower(&leader, 2);
        let silent = follower_on(&leader, 3, with_database(&leader), |config| config.cluster.lease_ms = LONG_LEASE_MS);
        let mut clients = [leader.connect(), Client::connect(lacking.kafka)];
        clients.iter_mut().for_each(|client| drop(client.metadata(None, false)));
        leader.back_ends.journal.set_away(true);
        if is_gone {
            silent.started.abort();
        }
        for client in clients {
            assert!(client.ended().received.is_empty());
        }
        // franz-go would give up after the end of the stream.
        let mut late = Client::connect(lacking.kafka);
        assert_eq!(late.api_versions().error_code, 0);
        assert_eq!(late.try_call(9, &MetadataRequest::default()).unwrap_err().kind(), ErrorKind::ConnectionReset);
        let mut late = Client::connect(lacking.kafka);
        assert_eq!(late.offset_fetch("g", "t", 0, true).0, COORDINATOR_LOAD_IN_PROGRESS);
    }
}

#[test]
fn a_lone_leader_sends_its_clients_away_once_a_broker_that_it_never_saw_leads() {
    for node in [1, 2] {
        let leader = leader(short_lease);
        let client = leader.connect();
        leader.back_ends.journal.set_away(true);
        let _stranger = spawn_follower(&leader, node, (with_database(&leader), Clock::system()), |_| {});
        assert!(client.ended().received.is_empty(), "node {node}");
    }
}

#[test]
fn a_login_on_a_follower_waits_for_the_database() {
    let leader = leader(|config| (secure(config), short_lease(config)).0);
    let follower = follower(&leader, 2);
    set_password(&leader, &follower.runtime, "right");
    leader.back_ends.journal.set_away(true);
    await_silence(&leader, 5_000);
    assert_eq!(Client::connect(follower.kafka).api_versions().error_code, 0);
    let logins = ["right", "wrong"].map(|password| {
        let mut client = Client::connect(follower.kafka);
        std::thread::spawn(move || log_in(&mut client, password))
    });
    await_silence(&leader, 7_000);
    assert!(!logins.iter().any(|login| login.is_finished()), "its credentials may be out of date");
    leader.back_ends.journal.set_away(false);
    assert_eq!(logins.map(|login| login.join().unwrap()), [Some(0), Some(SASL_AUTHENTICATION_FAILED)]);
}

#[test]
fn a_follower_forwards_offset_fetch() {
    let leader = leader(|_| {});
    let follower = follower(&leader, 2);
    let mut client = leader.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let producer = client.owner("a");
    assert_eq!(client.add_offsets("a", producer, "g"), 0);
    assert_eq!(client.txn_offset_commit("a", producer, "g", &Member::default(), ("t", 0, 7)), 0);
    assert_eq!(client.end_txn("a", producer, true), 0);
    assert_eq!(Client::connect(follower.kafka).offset_fetch("g", "t", 0, true), (0, 7));
}

#[test]
fn requests_that_meet_a_slow_handover_are_answered_by_the_successor() {
    let mut leader = leader(|_| {});
    let _successor = follower(&leader, 2);
    let [mut ender, mut member] = [(); 2].map(|()| leader.connect());
    let ending = ender.owner("ends");
    assert_eq!(ender.add_offsets("ends", ending, "g"), 0);

    // The successor's claim passes, and its recovery takes longer than a former leader's ports stay open otherwise.
    let leadership = leader.running().broker.leadership().unwrap();
    let (own, seen) = (leadership.writer.replicated_state().writer_id(), Mutex::new(0));
    let (slow, is_slow) = channel();
    leader.back_ends.journal.before_append(Some(Arc::new(move |row: &FrameRow| {
        let mut seen = seen.lock();
        *seen += usize::from(row.at.writer != own);
        if *seen == 2 {
            slow.send(()).unwrap();
            std::thread::sleep(Duration::from_secs(3));
        }
    })));
    let asked = std::thread::spawn(move || {
        is_slow.recv().unwrap();
        assert_eq!(member.heartbeat("g", &Member::default()), NOT_COORDINATOR);
        // The successor could not tell whether a forwarded commit is late.
        assert_eq!(ender.call(1, &end_txn_request("ends", ending, true)).error_code, NOT_COORDINATOR);
        member.metadata(None, false).controller_id.0
    });
    leader.stop();
    assert_eq!(asked.join().unwrap(), 2);
}
