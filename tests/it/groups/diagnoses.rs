//! Each reason why a group does not get on has its own diagnosis, in the console and in `group show` alike.

use kafka_protocol::messages::ConsumerGroupHeartbeatRequest;
use oncelog_clock::Clock;

use crate::broker::TestBroker;
use crate::commands::topic_and_group::{ask, refused, told, told_json};
use crate::console::fields;
use crate::groups::consumer_groups::{beat, joining};
use crate::process::child::{page, until};
use crate::raw::batch::Batch;
use crate::raw::data::{Isolation, fetch_request};
use crate::raw::groups::reads;
use crate::raw::txn::Member;
use crate::raw::{Client, text};
use crate::transactions::operators::series;

/// Gives a member these partitions.
pub(crate) fn assignment(topic: &str, partitions: &[u8]) -> Vec<u8> {
    let mut bytes = reads(topic);
    bytes.splice(bytes.len() - 4.., [0, 0, 0, u8::try_from(partitions.len()).unwrap()]);
    bytes.extend(partitions.iter().flat_map(|index| [0, 0, 0, *index]));
    [bytes, vec![0xff; 4]].concat()
}

/// A broker whose topic `t` has ten records in each of two partitions. They are two minutes old.
struct Scene {
    broker: TestBroker,
    clock: Clock,
    client: Client,
}

impl Scene {
    fn new() -> Self {
        let clock = Clock::manual(Batch::plain(1).timestamp + 120_000);
        let broker = TestBroker::on(|_| {}, |parts| parts.clock = clock.clone());
        let mut client = broker.connect().named(Some("billing"));
        assert_eq!([client.create_topic("t", 2), client.create_topic("out", 1)], [0, 0]);
        for part in 0..2 {
            assert_eq!(client.produce("t", part, None, &Batch::plain(10)).code, 0);
        }
        Self { broker, clock, client }
    }

    fn join(&mut self, partitions: &[u8]) -> Member {
        let member = self.client.join("g", "consumer", &reads("t"));
        assert_eq!(self.client.sync("g", &member, &assignment("t", partitions)), 0);
        member
    }

    fn commit(&mut self, member: &Member, offsets: &[(i32, i64)]) {
        for (part, offset) in offsets {
            assert_eq!(self.client.offset_commit("g", member, "t", *part, *offset), 0);
        }
    }

    fn leave(&mut self, member: &Member) {
        assert_eq!(self.client.leave("g", member), 0);
    }

    /// Lets time pass while the member sends heartbeats.
    fn pass(&mut self, member: &Member, seconds: i64) {
        for _ in 0..seconds {
            self.clock.advance(1_000);
            self.client.heartbeat("g", member);
        }
    }

    fn heartbeat(&mut self, request: &ConsumerGroupHeartbeatRequest) {
        assert_eq!(self.client.call(1, request).error_code, 0);
    }

    fn stalled_s(&self) -> f64 {
        series(&self.broker, "oncelog_group_stalled_seconds{group=\"g\"}")
    }

    fn check(&self, diagnosis: &str, words: &[&str]) {
        let shown = fields(&self.broker.get("groups/g"), "diagnosis causes");
        assert_eq!(shown[0], diagnosis, "{shown}");
        assert_eq!(shown, fields(&told_json(&self.broker, "group show g"), "diagnosis causes"));
        assert_eq!(self.broker.get("groups")["items"][0]["diagnosis"], diagnosis);
        assert_eq!(told_json(&self.broker, "group list")[0]["diagnosis"], diagnosis);
        let metrics = page(&self.broker.admin().to_string(), "/metrics").unwrap();
        let exported = format!("oncelog_group_diagnosis{{diagnosis=\"{diagnosis}\",group=\"g\"}} 1");
        // A group that reads no topic has no series.
        assert_eq!(metrics.contains(&exported), self.broker.get("groups/g")["topics"] != serde_json::json!([]));
        let text = told(&self.broker, "group show g");
        assert!(words.iter().all(|words| text.contains(words)), "{words:?}: {text}");
        assert_eq!(text.contains("falling behind"), diagnosis == "slow", "{text}");
    }
}

/// Runs a transaction that writes a result, and may send an offset of `t-0`.
fn transact(client: &mut Client, id: &str, member: &Member, offset: Option<i64>, commits: bool) {
    let owner = client.owner(id);
    assert_eq!(client.add_partitions(id, owner, &[("out", 0)]), [0]);
    if let Some(offset) = offset {
        assert_eq!(client.add_offsets(id, owner, "g"), 0);
        assert_eq!(client.txn_offset_commit(id, owner, "g", member, ("t", 0, offset)), 0);
    }
    client.end_txn_surely(id, owner, commits);
}

#[test]
fn falling_behind_needs_progress_in_every_late_partition() {
    let mut scene = Scene::new();
    let member = scene.join(&[0, 1]);
    scene.check("unknown", &["The cause is unknown", "the start of t-0"]);
    scene.commit(&member, &[(0, 1), (1, 1), (0, 2)]);
    scene.check("unknown", &["stands at offset 1 of t-1, with"]);
    scene.commit(&member, &[(1, 2)]);
    scene.check("slow", &[]);
    scene.pass(&member, 60);
    scene.commit(&member, &[(0, 3), (1, 2)]);
    scene.check("unknown", &["stands at offset 2 of t-1, with"]);
    scene.commit(&member, &[(1, 10)]);
    scene.check("slow", &[]);
}

#[test]
fn consumers_without_membership_are_not_called_stopped_while_they_commit() {
    let mut scene = Scene::new();
    scene.commit(&Member::default(), &[(0, 1)]);
    scene.check("stopped", &[]);
    scene.commit(&Member::default(), &[(0, 2)]);
    scene.check("unknown", &["assign their partitions themselves"]);
    scene.clock.advance(60_000);
    scene.check("stopped", &[]);
}

#[test]
fn a_group_without_offsets_outlasts_its_last_member_by_some_minutes() {
    let mut scene = Scene::new();
    let member = scene.join(&[0, 1]);
    scene.leave(&member);
    // A group that never had a member or an offset shows when a sweep has passed.
    let sweep = |scene: &mut Scene, after_ms| {
        assert_eq!(scene.client.offset_commit("z", &Member::default(), "out", 0, 0), 0);
        assert_eq!(scene.client.delete_topic("out"), 0);
        scene.clock.advance(after_ms);
        until("the sweep", || !told(&scene.broker, "group list").contains("\nz "));
        assert_eq!(scene.client.create_topic("out", 1), 0);
        told(&scene.broker, "group list").contains("\ng ")
    };
    assert_eq!([sweep(&mut scene, 300_000), sweep(&mut scene, 120_000)], [true, false]);
}

#[test]
fn a_program_that_keeps_restarting_stands_still_even_before_its_first_commit() {
    let mut scene = Scene::new();
    for diagnosis in ["idle", "idle", "restarting"] {
        let member = scene.join(&[0, 1]);
        scene.leave(&member);
        scene.check(diagnosis, &[]);
    }
    scene.clock.advance(100_000);
    scene.check("restarting", &["lost its last member 3 times in a row", "the start of t-0"]);
    assert_eq!(scene.stalled_s(), 100.0);
    let member = scene.join(&[0, 1]);
    scene.commit(&member, &[(0, 10), (1, 9)]);
    scene.leave(&member);
    scene.check("stopped", &[]);
}

#[test]
fn only_an_unbroken_run_counts_as_long_and_a_batch_job_is_never_stuck() {
    let mut scene = Scene::new();
    let run_s = |scene: &Scene| series(&scene.broker, "oncelog_group_longest_run_seconds{group=\"g\"}");
    for (offset, seconds, longest_s) in [(1, 20, 20.0), (2, 5, 20.0), (3, 30, 30.0)] {
        let member = scene.join(&[0, 1]);
        scene.commit(&member, &[(0, offset)]);
        run_s(&scene);
        scene.pass(&member, seconds);
        run_s(&scene);
        scene.leave(&member);
        assert_eq!(run_s(&scene), longest_s);
    }
    scene.check("stopped", &[]);
    told(&scene.broker, "group set g batch.job=true");
    scene.check("idle", &[]);
    let member = scene.join(&[0, 1]);
    scene.stalled_s();
    scene.pass(&member, 70);
    assert_eq!([scene.stalled_s(), series(&scene.broker, "oncelog_group_active{group=\"g\"}")], [0.0; 2]);
}

#[test]
fn input_that_is_about_to_be_lost_is_named() {
    let mut scene = Scene::new();
    scene.commit(&Member::default(), &[(0, 8_000)]);
    scene.check("ahead", &["at offset 8000 of t-0", "ends at 10."]);
    let member = scene.join(&[0, 1]);
    scene.commit(&member, &[(0, 10), (1, 4)]);
    for (retention_ms, diagnosis) in [("160000", "unknown"), ("140000", "expiring")] {
        assert_eq!(scene.client.set_topic("t", &[("retention.ms", retention_ms)]), 0);
        scene.check(diagnosis, &["offset 4 of t-1"]);
    }
}

#[test]
fn a_members_own_open_transaction_is_named() {
    for (producer_name, is_named) in [("billing", true), ("other", false)] {
        let mut scene = Scene::new();
        let member = scene.join(&[0, 1]);
        let mut producer = scene.broker.connect().named(Some(producer_name));
        let owner = producer.patient_owner("worker");
        assert_eq!(producer.add_partitions("worker", owner, &[("out", 0)]), [0]);
        scene.pass(&member, 12);
        scene.check("unknown", &[]);
        assert_eq!(told(&scene.broker, "group show g").contains("\"worker\" has been open for 12 s"), is_named);
    }
}

#[test]
fn aborts_with_the_groups_offsets_name_their_id_and_the_input() {
    let mut scene = Scene::new();
    let member = scene.join(&[0, 1]);
    scene.commit(&member, &[(0, 4), (1, 10)]);
    for (id, diagnosis) in [("run-1", "unknown"), ("run-2", "unknown"), ("run-3", "aborting")] {
        transact(&mut scene.client, id, &member, Some(5), false);
        scene.check(diagnosis, &[]);
    }
    scene.client.leave("g", &member);
    scene.check("aborting", &["3 transactions have aborted in a row", "\"run-3\"", "offset 4 of t-0."]);
    let member = scene.join(&[0, 1]);
    transact(&mut scene.client, "run-4", &member, Some(5), true);
    scene.check("slow", &[]);
}

#[test]
fn aborts_without_offsets_need_a_sign_that_links_them_to_the_group() {
    for (member_name, producer_name, has_committed, diagnosis, words) in [
        ("billing", "other", true, "aborting", "the last to commit the group's offsets"),
        ("billing", "billing", false, "aborting", "the client id and the host of a member"),
        ("billing", "other", false, "unknown", "The cause is unknown"),
        ("rdkafka", "rdkafka", false, "unknown", "The cause is unknown"),
    ] {
        let mut scene = Scene::new();
        scene.client = scene.broker.connect().named(Some(member_name));
        let member = scene.join(&[0, 1]);
        let mut producer = scene.broker.connect().named(Some(producer_name));
        if has_committed {
            transact(&mut producer, "worker", &member, Some(4), true);
        }
        for _ in 0..3 {
            transact(&mut producer, "worker", &member, None, false);
        }
        scene.check(diagnosis, &[words]);
        transact(&mut producer, "worker", &member, None, true);
        scene.check("unknown", &[]);
    }
}

#[test]
fn a_member_that_keeps_going_back_names_the_record() {
    for (reader_name, diagnosis, words) in
        [("billing", "retrying", "gone back 3 times to offset 4 of t-0,"), ("other", "unknown", "The cause is unknown")]
    {
        let mut scene = Scene::new();
        let member = scene.join(&[0, 1]);
        scene.commit(&member, &[(0, 4), (1, 10)]);
        let mut reader = scene.broker.connect().named(Some(reader_name));
        for _ in 0..4 {
            scene.check("unknown", &[]);
            reader.call(11, &fetch_request("t", 0, 4, Isolation::ReadCommitted));
        }
        scene.check(diagnosis, &[words]);
        scene.commit(&member, &[(0, 5)]);
        scene.check("slow", &[]);
    }
}

#[test]
fn a_static_member_that_is_away_is_named_and_can_be_removed() {
    for by_console in [false, true] {
        let mut scene = Scene::new();
        let instance = Some(text("pod-0"));
        scene.heartbeat(&joining("a", &["t"]).with_instance_id(instance.clone()));
        scene.heartbeat(&beat("a", -2).with_instance_id(instance));
        scene.clock.advance(5_000);
        scene.check("away", &["static member \"pod-0\" (client \"billing\"", "for another 40 s", "remove-member"]);
        for line in ["group reset g --topic t --to-earliest", "group delete g"] {
            assert!(ask(scene.broker.address(), line).stderr.contains("\"pod-0\""), "{line}");
        }
        if by_console {
            scene.broker.call("POST /v1/groups/g/remove-member", r#"{"instance_id": "pod-1"}"#, 404);
            scene.broker.call("POST /v1/groups/g/remove-member", r#"{"instance_id": "pod-0"}"#, 200);
        } else {
            refused(&scene.broker, "group remove-member g pod-1", &["no static member \"pod-1\""]);
            told(&scene.broker, "group remove-member g pod-0");
        }
        told(&scene.broker, "group reset g --topic t --to-earliest --execute");
        scene.check("stopped", &[]);
    }
}

#[test]
fn a_classic_member_is_away_once_its_heartbeats_have_stopped() {
    let mut scene = Scene::new();
    let member = scene.client.join_alone("g", Some("pod-0"));
    scene.client.sync_alone("g", &member);
    scene.clock.advance(14_000);
    scene.check("well", &["(static: pod-0)"]);
    scene.clock.advance(2_000);
    scene.check("away", &["\"pod-0\"", "no heartbeat for 16 s", "another 14 s"]);
    told(&scene.broker, "group remove-member g pod-0");
    scene.check("idle", &[]);
}

#[test]
fn a_rebalance_names_the_member_that_it_waits_for() {
    let mut scene = Scene::new();
    let member = scene.join(&[0, 1]);
    let mut newcomer = scene.broker.connect().named(Some("newcomer"));
    newcomer.send(3, &Client::join_request("g", &Member::default()));
    until("the rebalance", || scene.client.heartbeat("g", &member) != 0);
    scene.pass(&member, 4);
    scene.check(
        "waiting",
        &["waited 4 s for the member with client \"billing\" at 127.0.0.1 to join again, and waits another 26 s"],
    );

    let mut scene = Scene::new();
    scene.heartbeat(&joining("a", &["t"]));
    assert_eq!(scene.broker.connect().call(1, &joining("b", &["t"])).error_code, 0);
    scene.heartbeat(&beat("a", 2));
    scene.clock.advance(4_000);
    scene.check("waiting", &["client \"billing\" at 127.0.0.1 to give up partitions, and waits another 56 s"]);
}

#[test]
fn partitions_that_nobody_holds_are_named() {
    let mut scene = Scene::new();
    let member = scene.join(&[0]);
    scene.commit(&member, &[(0, 10)]);
    scene.check("unassigned", &["No member is assigned t-1."]);
}

#[test]
fn a_former_topic_a_reset_and_the_aborts_for_another_group_are_no_causes() {
    let mut scene = Scene::new();
    scene.commit(&Member::default(), &[(0, 1), (1, 1)]);
    let member = scene.client.join("g", "consumer", &reads("out"));
    assert_eq!(scene.client.sync("g", &member, &assignment("out", &[0])), 0);
    scene.check("well", &["t-0, t-1, to which no member subscribes any more"]);
    scene.client.leave("g", &member);

    told(&scene.broker, "group reset g --topic t --to-offset 2 --execute");
    let member = scene.join(&[0, 1]);
    scene.check("unknown", &[]);
    scene.commit(&member, &[(0, 2), (1, 2)]);
    scene.check("unknown", &[]);

    scene.commit(&member, &[(1, 10)]);
    transact(&mut scene.client, "worker", &member, Some(4), true);
    for _ in 0..3 {
        let owner = scene.client.owner("worker");
        assert_eq!(scene.client.add_offsets("worker", owner, "other"), 0);
        assert_eq!(scene.client.txn_offset_commit("worker", owner, "other", &Member::default(), ("t", 0, 5)), 0);
        scene.client.end_txn_surely("worker", owner, false);
    }
    scene.check("slow", &[]);
}

#[test]
fn deleted_input_is_reported_unless_it_was_only_a_marker() {
    let mut scene = Scene::new();
    let member = scene.join(&[0, 1]);
    scene.commit(&member, &[(0, 4), (1, 10)]);
    assert_eq!(scene.client.delete_records(2, "t", 0, 10).0, 0);
    scene.check("missed", &["6 of t-0"]);
    scene.commit(&member, &[(0, 10)]);
    let owner = crate::console::open(&mut scene.client, "source", 1);
    scene.client.end_txn_surely("source", owner, true);
    scene.commit(&member, &[(0, 11)]);
    scene.check("well", &[]);
    assert_eq!(scene.client.delete_records(2, "t", 0, 12).0, 0);
    assert!(!told(&scene.broker, "group show g").contains("deleted"));
    scene.broker.stop();
    scene.broker.start_again(|parts| parts.clock = scene.clock.clone());
    scene.check("well", &["1 of t-0. The broker cannot tell whether"]);
}

#[test]
fn a_stall_lasts_while_a_running_group_leaves_an_offset_where_records_wait() {
    let mut scene = Scene::new();
    assert_eq!(scene.client.produce("t", 0, None, &Batch::plain(200)).code, 0);
    let mut member = scene.join(&[0, 1]);
    for (what, offsets, expected) in [
        ("it may have begun at the end", &[][..], 0.0),
        ("it stands still", &[(0, 1), (1, 1)], 10.0),
        ("it commits the same offsets", &[(0, 1), (1, 1)], 20.0),
        ("one partition waits for the replay of the other", &[(0, 2)], 0.0),
        ("the other keeps up with old timestamps", &[(0, 209)], 30.0),
        ("the other has caught up", &[(0, 210)], 40.0),
    ] {
        scene.commit(&member, offsets);
        scene.stalled_s();
        scene.pass(&member, 10);
        assert_eq!(scene.stalled_s(), expected, "{what}");
    }
    scene.client.leave("g", &member);
    assert_eq!(scene.stalled_s(), 0.0, "it is stopped");
    scene.clock.advance(3_600_000);
    member = scene.join(&[0, 1]);
    assert_eq!(scene.stalled_s(), 40.0, "it goes on where it was");
    scene.commit(&member, &[(1, 10)]);
    scene.stalled_s();
    scene.pass(&member, 10);
    assert_eq!(scene.stalled_s(), 0.0, "no record waits");
}

#[test]
fn the_age_of_the_lag_is_that_of_the_next_committed_record() {
    let mut scene = Scene::new();
    let ages = |scene: &Scene| {
        let metric = series(&scene.broker, "oncelog_group_lag_seconds{group=\"g\",topic=\"t\"}");
        (metric, told_json(&scene.broker, "group list")[0]["lag_age_ms"].as_i64().unwrap())
    };
    scene.commit(&Member::default(), &[(0, 10), (1, 9)]);
    assert_eq!(ages(&scene), (119.991, 119_991), "the last record of its batch is 9 ms younger than the first");
    scene.clock.advance(5_000);
    assert_eq!(ages(&scene), (124.991, 124_991));
    scene.commit(&Member::default(), &[(1, 10)]);
    for _ in 0..40 {
        let owner = crate::console::open(&mut scene.client, "source", 30);
        scene.client.end_txn_surely("source", owner, false);
    }
    assert_eq!(ages(&scene), (0.0, 0), "aborted records are no lag");
    let young = Batch { timestamp: scene.clock.wall_ms() - 7_000, ..Batch::plain(1) };
    assert_eq!(scene.client.produce("t", 0, None, &young).code, 0);
    assert_eq!(ages(&scene), (7.0, 7_000));
    scene.broker.stop();
    scene.broker.start_again(|parts| parts.clock = scene.clock.clone());
    assert_eq!(ages(&scene), (7.0, 7_000));
}

#[test]
fn transactions_count_for_the_group_for_which_their_id_last_sent_offsets() {
    let mut scene = Scene::new();
    let member = scene.join(&[0, 1]);
    for (id, offset, commits) in [
        ("worker", None, false),
        ("worker", Some(1), true),
        ("worker", None, false),
        ("worker", Some(2), false),
        ("other", None, true),
    ] {
        transact(&mut scene.client, id, &member, offset, commits);
    }
    let count = |outcome| {
        series(&scene.broker, &format!("oncelog_group_transactions_total{{group=\"g\",outcome=\"{outcome}\"}}"))
    };
    assert_eq!(["commit", "abort"].map(count), [1.0, 2.0]);
    assert_eq!(series(&scene.broker, "oncelog_group_transaction_duration_seconds_count{group=\"g\"}"), 3.0);
    scene.client.leave("g", &member);
    told(&scene.broker, "group delete g");
    assert!(!page(&scene.broker.admin().to_string(), "/metrics").unwrap().contains("group=\"g\""));
}
