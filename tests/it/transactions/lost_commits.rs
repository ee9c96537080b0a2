//! Commits that arrive after a timeout or an operator's abort, their replays (T-620 to T-624), and longer timeouts for a prefix of ids.

use std::ops::Range;

use oncelog_clock::Clock;
use oncelog_config::{Config, IdPrefixTimeout};
use oncelog_engine::{Offset, PartitionId, Refusal};
use oncelog_runtime::broker::{self, Broker};
use oncelog_runtime::messages::{Command, Reply};
use oncelog_runtime::reading::log_reads::ReadBatches;
use oncelog_runtime::replay::{CommitReplay, ReplayCalls, ReplayError};
use oncelog_test_support::error_codes::{INVALID_REQUEST, INVALID_TRANSACTION_TIMEOUT, PRODUCER_FENCED};
use serde_json::{Value, json};

use crate::broker::TestBroker;
use crate::console::fields;
use crate::process::child::{eventually, until};
use crate::process::serve;
use crate::raw::Client;
use crate::raw::batch::{Batch, Codec, Pid};
use crate::raw::data::Isolation::{ReadCommitted, ReadUncommitted};
use crate::raw::http::request;
use crate::raw::txn::{Member, end_txn_request};
use crate::transactions::operators::{series, txn};

pub(crate) const TIMEOUT_MS: u32 = 10_000;

/// A broker with the topic `t` of two partitions, whose clock moves only by hand.
pub(crate) fn with_clock(change: impl FnOnce(&mut Config)) -> (TestBroker, Client, Clock) {
    let clock = Clock::manual(Batch::plain(1).timestamp);
    let broker = TestBroker::on(change, |parts| parts.clock = clock.clone());
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    (broker, client, clock)
}

fn batch(owner: Pid, sequence: i32, value: &str) -> Batch {
    Batch::transactional(owner, sequence, 2).values(value, 2).headed("trace", value).compressed(Codec::Gzip)
}

/// Writes two batches to `t-0` with another producer's between them, and one to `t-1`.
pub(crate) fn begin(client: &mut Client, id: &str, value: &str) -> Pid {
    let (_, owner) = client.init_producer(Some(id), TIMEOUT_MS.cast_signed());
    assert_eq!(client.add_partitions(id, owner, &[("t", 0), ("t", 1)]), [0, 0]);
    assert_eq!(client.produce("t", 0, Some(id), &batch(owner, 0, value)).code, 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1).values("other", 1)).code, 0);
    assert_eq!(client.produce("t", 0, Some(id), &batch(owner, 2, value)).code, 0);
    assert_eq!(client.produce("t", 1, Some(id), &batch(owner, 0, value)).code, 0);
    owner
}

pub(crate) fn time_out(client: &mut Client, clock: &Clock, id: &str) {
    clock.advance(TIMEOUT_MS + 1);
    eventually("the abort", || client.state_of(id).ok().filter(|state| state == "CompleteAbort"));
}

pub(crate) fn lose(client: &mut Client, clock: &Clock, id: &str, value: &str) {
    let owner = begin(client, id, value);
    time_out(client, clock, id);
    assert_eq!(client.end_txn(id, owner, true), PRODUCER_FENCED);
}

fn send_offset(client: &mut Client, id: &str, owner: Pid, offset: i64) {
    assert_eq!(client.add_offsets(id, owner, "g"), 0);
    assert_eq!(client.txn_offset_commit(id, owner, "g", &Member::default(), ("t", 0, offset)), 0);
}

fn committed(client: &mut Client, value: &str) -> [usize; 2] {
    [0, 1].map(|part| client.read_all("t", part, ReadCommitted).iter().filter(|it| it.starts_with(value)).count())
}

#[track_caller]
fn says(broker: &TestBroker, line: &str, is_done: bool, words: &str) {
    let (done, said) = txn(broker.admin(), &line.split(' ').collect::<Vec<_>>());
    assert!(done == is_done && said.contains(words), "{line}: {said}");
}

#[test]
fn lost_commits_of_one_id_are_reported_and_replayed_once_through_crashes() {
    let (mut broker, mut client, clock) = with_clock(|_| {});
    lose(&mut client, &clock, "sink", "first");
    lose(&mut client, &clock, "sink", "second");
    assert_eq!(series(&broker, "oncelog_late_commits_total"), 2.0);
    broker.crash();
    broker.start_again(|parts| parts.clock = clock.clone());
    assert_eq!(series(&broker, "oncelog_lost_commits"), 2.0);
    says(&broker, "lost --prefix si", true, "t-0 t-1");
    says(&broker, "lost --prefix ink", true, "no commit is lost");
    says(&broker, "replay sink", true, "would duplicate them");
    assert_eq!(committed(&mut broker.connect(), "first"), [0, 0]);
    says(&broker, "replay sink --yes", true, "is replayed");
    broker.crash();
    broker.start_again(|parts| parts.clock = clock.clone());
    says(&broker, "replay sink --yes", true, "nothing is left to do");
    let mut client = broker.connect();
    assert_eq!([committed(&mut client, "first"), committed(&mut client, "second")], [[4, 2]; 2]);
    assert_eq!(client.read_all("t", 1, ReadCommitted)[..2], client.read_all("t", 1, ReadUncommitted)[..2]);
    assert_eq!(series(&broker, "oncelog_lost_commits"), 0.0);
}

#[test]
fn a_commit_after_an_operators_abort_is_lost_and_one_after_a_takeover_is_not() {
    let (mut broker, mut client, clock) = with_clock(|_| {});
    let owners = ["aborted", "fenced", "marked", "taken"].map(|id| (id, begin(&mut client, id, id)));
    for line in [["abort", "aborted"], ["fence", "fenced"]] {
        assert!(txn(broker.admin(), &line).0, "{line:?}");
    }
    assert_eq!(client.write_markers(owners[2].1, false, &[("t", 0)]), [0]);
    client.patient_owner("taken");
    broker.crash();
    broker.start_again(|parts| parts.clock = clock.clone());
    let mut client = broker.connect();
    assert_eq!(broker.get("lost-commits?transactional_id=aborted")["items"][0]["state"], "aborted");
    says(&broker, "replay aborted --yes", false, "has not tried to commit it");
    for (id, owner) in owners {
        assert_eq!(client.end_txn(id, owner, true), PRODUCER_FENCED, "{id}");
        let is_lost = id != "taken";
        says(&broker, &format!("replay {id} --yes"), is_lost, if is_lost { "is replayed" } else { "no lost commit" });
        assert_eq!(committed(&mut client, id), if is_lost { [4, 2] } else { [0, 0] }, "T-621: {id}");
    }
}

#[test]
fn a_replay_keeps_keys_headers_and_times_even_where_the_broker_sets_them() {
    let (broker, mut client, clock) = with_clock(|_| {});
    lose(&mut client, &clock, "sink", "v");
    assert_eq!(client.set_topic("t", &[("message.timestamp.type", "LogAppendTime")]), 0);
    let number = broker.get("lost-commits")["items"][0]["number"].clone();
    let replayed = broker.call(&format!("POST /v1/lost-commits/{number}/replay"), "{}", 200);
    assert_eq!(fields(&replayed["partitions"][0], "partition records"), json!([0, 4]));
    broker.call(&format!("POST /v1/lost-commits/{number}/replay"), "{}", 409);
    let stored = client.fetch("t", 1, 0, ReadUncommitted).records;
    let batches: Vec<&[u8]> = oncelog_engine::batch::walk(&stored).map(|(_, place)| &stored[place]).collect();
    // From the attributes to the times, and from the count on. The producer lies between them.
    let kept = |batch: &[u8]| [batch[21..43].to_vec(), batch[57..].to_vec()];
    assert_eq!((batches.len(), kept(batches[2])), (4, kept(batches[0])));
}

#[test]
fn only_a_commit_after_a_timeout_is_lost() {
    let (broker, mut client, clock) = with_clock(|_| {});
    let replaced = begin(&mut client, "replaced", "v");
    client.owner("replaced");
    assert_eq!(client.end_txn("replaced", replaced, true), PRODUCER_FENCED);
    let late = begin(&mut client, "late", "v");
    time_out(&mut client, &clock, "late");
    assert_eq!(client.end_txn("late", late, false), PRODUCER_FENCED);
    assert_eq!(series(&broker, "oncelog_late_commits_total"), 0.0);
    says(&broker, "replay replaced --yes", false, "has no lost commit");
    says(&broker, "replay late --yes", false, "has not tried to commit it");

    client.owner("late");
    assert_eq!([(); 2].map(|()| client.end_txn("late", late, true)), [PRODUCER_FENCED; 2]);
    assert_eq!(series(&broker, "oncelog_late_commits_total"), 1.0, "after a new producer has come, and only once");
    says(&broker, "dismiss late", true, "Nothing is dismissed without --yes");
    says(&broker, "dismiss late --yes", true, "is dismissed");
    says(&broker, "lost", true, "no commit is lost");
    assert_eq!(committed(&mut client, "v"), [0, 0]);
}

#[test]
fn a_commit_of_version_2_is_lost_and_replayed_too() {
    let (broker, mut client, clock) = with_clock(|config| config.transactions.version = 2);
    let (_, owner) = client.init_producer(Some("sink"), TIMEOUT_MS.cast_signed());
    assert_eq!(client.produce_in(12, ("t", 0), Some("sink"), &batch(owner, 0, "v")).code, 0);
    time_out(&mut client, &clock, "sink");
    assert_ne!(client.call(5, &end_txn_request("sink", owner, true)).error_code, 0);
    says(&broker, "replay sink --yes", true, "is replayed");
    assert_eq!(committed(&mut client, "v"), [2, 0]);
}

#[test]
fn a_transaction_with_offsets_needs_force_and_commits_none() {
    let (broker, mut client, clock) = with_clock(|_| {});
    let owner = begin(&mut client, "app", "v");
    send_offset(&mut client, "app", owner, 1);
    time_out(&mut client, &clock, "app");
    assert_eq!(client.end_txn("app", owner, true), PRODUCER_FENCED);
    says(&broker, "replay app --yes", false, "--force");
    let number = broker.get("lost-commits")["items"][0]["number"].clone();
    broker.call(&format!("POST /v1/lost-commits/{number}/replay"), "{}", 409);
    assert_eq!(committed(&mut client, "v"), [0, 0]);
    says(&broker, "replay app --yes --force", true, "is replayed");
    assert_eq!((committed(&mut client, "v"), client.offset_fetch("g", "t", 0, true)), ([4, 2], (0, -1)));
}

#[test]
fn a_replay_writes_nothing_if_a_part_is_gone() {
    let (broker, mut client, clock) = with_clock(|_| {});
    lose(&mut client, &clock, "sink", "v");
    assert_eq!(client.delete_records(2, "t", 1, 1), (0, 1));
    let before = client.read_all("t", 0, ReadUncommitted);
    for line in ["replay sink", "replay sink --yes --force"] {
        says(&broker, line, false, "records in t-1 are deleted");
    }
    assert_eq!(client.read_all("t", 0, ReadUncommitted), before);
    assert_eq!(client.delete_topic("t"), 0);
    assert_eq!(client.create_topic("t", 2), 0);
    says(&broker, "replay sink --yes", false, "one of its topics is deleted");
}

#[test]
fn concurrent_replays_write_it_once_and_no_client_can_take_their_id() {
    let (broker, mut client, clock) = with_clock(|_| {});
    lose(&mut client, &clock, "sink", "v");
    let number: Value = broker.get("lost-commits")["items"][0]["number"].clone();
    assert_eq!(client.init_producer(Some(&format!("__replay-{number}")), 1_000).0, INVALID_REQUEST);
    let admin = broker.admin();
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(move || txn(admin, &["replay", "sink", "--yes"]));
        }
    });
    assert_eq!(committed(&mut client, "v"), [4, 2]);
}

#[test]
fn a_prefix_allows_a_longer_timeout_whose_use_is_shown() {
    const HOUR_MS: i32 = 3_600_000;
    let longer = vec![IdPrefixTimeout { prefix: "flink-".to_owned(), max_ms: HOUR_MS }];
    let (broker, mut client, clock) = with_clock(|config| config.transactions.max_timeout_ms_by_prefix = longer);
    assert_eq!(client.init_producer(Some("other"), HOUR_MS).0, INVALID_TRANSACTION_TIMEOUT);
    assert_eq!(client.init_producer(Some("flink-0"), HOUR_MS + 1).0, INVALID_TRANSACTION_TIMEOUT);
    let (code, owner) = client.init_producer(Some("flink-0"), HOUR_MS);
    assert_eq!((code, client.add_partitions("flink-0", owner, &[("t", 0)])), (0, vec![0]));
    assert_eq!(client.produce("t", 0, Some("flink-0"), &batch(owner, 0, "v")).code, 0);
    clock.advance(2_700_000);
    assert_eq!(series(&broker, "oncelog_transaction_long_timeout_used_ratio"), 0.75);
    assert_eq!(series(&broker, "oncelog_partitions_with_late_transactions"), 0.0);
    client.end_txn_surely("flink-0", owner, true);
    assert_eq!(series(&broker, "oncelog_transaction_long_timeout_used_ratio"), 0.0);
}

#[test]
fn the_log_names_the_setting_and_the_command() {
    let server = serve(&[]);
    let mut client = server.connect();
    assert_eq!(client.init_producer(Some("flink-0"), 3_600_000).0, INVALID_TRANSACTION_TIMEOUT);
    eventually("the refusal's line", || server.log().find("transactions.max_timeout_ms_by_prefix"));
    assert_eq!(client.create_topic("t", 1), 0);
    // On a slow machine the timeout can come before the record.
    let owner = eventually("a record within the timeout", || {
        let (_, owner) = client.init_producer(Some("sink"), 500);
        client.add_partitions("sink", owner, &[("t", 0)]);
        (client.produce("t", 0, Some("sink"), &batch(owner, 0, "v")).code == 0).then_some(owner)
    });
    eventually("the abort", || client.state_of("sink").ok().filter(|state| state == "CompleteAbort"));
    assert_eq!(client.end_txn("sink", owner, true), PRODUCER_FENCED);
    eventually("the warning", || server.log().find("`oncelog txn replay` can write them"));
}

#[test]
fn a_commit_with_offsets_raises_no_alarm_and_is_listed_until_its_work_is_repeated() {
    let (mut broker, mut client, clock) = with_clock(|_| {});
    let owner = begin(&mut client, "app", "v");
    send_offset(&mut client, "app", owner, 3);
    time_out(&mut client, &clock, "app");
    assert_eq!(client.end_txn("app", owner, true), PRODUCER_FENCED);
    assert_eq!(series(&broker, "oncelog_lost_commits"), 0.0);
    assert_eq!(series(&broker, "oncelog_lost_commit_newest_timestamp_seconds"), 0.0);
    broker.crash();
    broker.start_again(|parts| parts.clock = clock.clone());
    let mut client = broker.connect();
    for (offset, commits, listed) in [(3, false, 1), (2, true, 1), (3, true, 0)] {
        let successor = begin(&mut client, "successor", "v");
        send_offset(&mut client, "successor", successor, offset);
        client.end_txn_surely("successor", successor, commits);
        assert_eq!(broker.get("lost-commits")["total"], listed, "T-624: offset {offset}, committed: {commits}");
    }
    await_forgetting(&broker, &clock, 600_000);
}

fn await_forgetting(broker: &TestBroker, clock: &Clock, step_ms: u32) {
    until("the transaction is forgotten", || {
        clock.advance(step_ms);
        series(broker, "oncelog_timed_out_transactions_bytes") == 0.0
    });
}

#[test]
fn a_compacted_transaction_is_forgotten_at_each_stage_also_in_logs_that_are_not_open() {
    for stage in ["timed_out", "lost", "replayed"] {
        let (mut broker, mut client, clock) = with_clock(|_| {});
        let owner = begin(&mut client, "sink", "v");
        time_out(&mut client, &clock, "sink");
        if stage != "timed_out" {
            assert_eq!(client.end_txn("sink", owner, true), PRODUCER_FENCED);
        }
        if stage == "replayed" {
            says(&broker, "replay sink --yes", true, "is replayed");
        }
        assert_eq!(client.set_topic("t", &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")]), 0);
        until("the aborted records are gone", || {
            clock.advance(15_000);
            (0..2).all(|part| client.read_all("t", part, ReadUncommitted) == client.read_all("t", part, ReadCommitted))
        });
        broker.stop();
        broker.start_again(|parts| parts.clock = clock.clone());
        assert!(series(&broker, "oncelog_timed_out_transactions_bytes") > 0.0, "{stage}: its id has not expired");
        if stage == "lost" {
            until("a sweep after the id has expired", || {
                clock.advance(86_400_000);
                broker.connect().state_of("sink").is_err()
            });
            assert_eq!(series(&broker, "oncelog_lost_commits"), 1.0);
            says(&broker, "dismiss sink --yes", true, "dismissed");
        }
        await_forgetting(&broker, &clock, 86_400_000);
    }
}

#[test]
fn an_eviction_is_counted() {
    let (broker, mut client, clock) = with_clock(|config| config.memory.state_bytes = 1 << 20);
    let evictions = || series(&broker, "oncelog_timed_out_transactions_evicted_total");
    let id = "a".repeat(20_000);
    for is_evicted in [false, true] {
        begin(&mut client, &id, "v");
        time_out(&mut client, &clock, &id);
        assert_eq!(evictions() > 0.0, is_evicted);
    }
}

#[test]
fn a_replay_that_is_aborted_says_so_and_can_be_repeated() {
    const WIDTH: i32 = 40;
    let (broker, mut client, clock) = with_clock(|config| config.faults.enabled = true);
    assert_eq!(client.create_topic("wide", WIDTH), 0);
    let admin = broker.admin();
    for route in ["transactions/ID/abort", "transactions/ID/fence", "faults/timeout?transactional_id=ID"] {
        let said = eventually("an abort that comes before the replay's commit", || {
            let (_, owner) = client.init_producer(Some("sink"), TIMEOUT_MS.cast_signed());
            for part in 0..WIDTH {
                assert_eq!(client.add_partitions("sink", owner, &[("wide", part)]), [0]);
                assert_eq!(client.produce("wide", part, Some("sink"), &batch(owner, 0, "v")).code, 0);
            }
            time_out(&mut client, &clock, "sink");
            assert_eq!(client.end_txn("sink", owner, true), PRODUCER_FENCED);
            let id = format!("__replay-{}", broker.get("lost-commits")["items"][0]["number"]);
            let line = format!("POST /v1/{}", route.replace("ID", &id));
            let replay = std::thread::spawn(move || txn(admin, &["replay", "sink", "--yes"]));
            while !replay.is_finished() {
                if client.state_of(&id).is_ok_and(|state| state == "Ongoing") {
                    request(admin, &line, &["X-Oncelog-Operator: ann", "Host: localhost"], "");
                }
            }
            let (is_done, said) = replay.join().unwrap();
            (!is_done).then_some(said)
        });
        assert!(said.contains("was aborted, so the commit is still lost"), "{route}: {said}");
        says(&broker, "replay sink --yes", true, "is replayed");
    }
}

/// A broker on which each read takes this long.
struct SlowReads<'a> {
    broker: &'a Broker,
    read_ms: u32,
}

impl ReplayCalls for SlowReads<'_> {
    async fn request(&self, command: Command) -> Result<Reply, Refusal> {
        ReplayCalls::request(self.broker, command).await
    }

    async fn read(&self, part: PartitionId, offsets: Range<Offset>) -> Result<ReadBatches, Refusal> {
        self.broker.clock().advance(self.read_ms);
        // The coordinator's turn notices a timeout that is due.
        self.broker.unfinished_txns().await?;
        ReplayCalls::read(self.broker, part, offsets).await
    }

    async fn append(&self, part: PartitionId, batches: Vec<broker::ValidatedBatch>) -> Result<(), Refusal> {
        ReplayCalls::append(self.broker, part, batches).await
    }

    async fn pause(&self) {
        ReplayCalls::pause(self.broker).await;
    }
}

#[test]
fn a_replay_times_out_only_if_one_step_takes_a_quarter_of_an_hour() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for (read_ms, expected, shown) in
        [(450_001, Ok(()), [4, 2]), (899_999, Ok(()), [4, 2]), (900_001, Err(ReplayError::Overtaken), [0, 0])]
    {
        let (broker, mut client, clock) = with_clock(|_| {});
        lose(&mut client, &clock, "sink", "v");
        let slow = SlowReads { broker: &broker.running().broker, read_ms };
        let lost = runtime.block_on(slow.broker.unfinished_txns()).unwrap().remove(0);
        assert_eq!(runtime.block_on(CommitReplay::new(&slow, &lost).run(false)).map(drop), expected, "{read_ms} ms");
        assert_eq!(committed(&mut broker.connect(), "v"), shown, "{read_ms} ms");
    }
}
