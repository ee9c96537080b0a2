//! What the broker tells an application about its own mistakes (T-624 to T-626).

use oncelog_test_support::error_codes::{
    GROUP_AUTHORIZATION_FAILED, ILLEGAL_GENERATION, PRODUCER_FENCED, UNKNOWN_MEMBER_ID,
};
use serde_json::{Value, json};

use crate::broker::TestBroker;
use crate::commands::topic_and_group::{ask, told, told_json};
use crate::console::{fields, open};
use crate::groups::diagnoses::assignment;
use crate::process::child::{eventually, until};
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation::{ReadCommitted, ReadUncommitted};
use crate::raw::groups::reads;
use crate::raw::http::request;
use crate::raw::txn::{Member, txn_offset_commit_request};
use crate::transactions::faults::{by_hand, cause};
use crate::transactions::operators::series;
use Step::{
    Abort, Commit, Crowd, DeleteGroup, Fault, Fetch, Input, Instance, Lookup, Operator, Plain, Refused, Rejoin, Sent,
    Stranger, Tick, Write,
};

#[derive(Debug, Clone, Copy)]
enum Step {
    /// A TxnOffsetCommit with these partitions and offsets succeeds.
    Sent(&'static [(i32, i64)]),
    /// The probe refuses it, and the application aborts.
    Refused(&'static [(i32, i64)]),
    /// It comes from an unknown member.
    Stranger,
    Commit,
    Abort,
    /// The member commits this offset of partition 0.
    Plain(i64),
    /// The member leaves, and an operator commits it.
    Operator(i64),
    Rejoin,
    DeleteGroup,
    Fetch(i32, i64),
    Fault(&'static str),
    /// The application goes on with a new producer of this transactional id.
    Instance(&'static str),
    /// It writes this many records in the transaction.
    Write(u8),
    /// It writes a record to another topic.
    Tick,
    /// It asks ListOffsets for this timestamp in partition 0.
    Lookup(i64),
    /// Partition 0 gets ten more records.
    Input,
    /// A member of another group commits many partitions. Its long name makes each take much room.
    Crowd,
}

/// The only member of group `g`, with the transactional id `app`. Its input `in` has 30 records in each of two partitions.
struct Application<'a> {
    broker: &'a TestBroker,
    client: Client,
    member: Member,
    id: &'static str,
    owner: Pid,
    sequence: i32,
}

impl<'a> Application<'a> {
    fn start(broker: &'a TestBroker) -> Self {
        let mut client = broker.connect();
        assert_eq!([client.create_topic("in", 2), client.create_topic("t", 1)], [0, 0]);
        for part in 0..2 {
            assert_eq!(client.produce("in", part, None, &Batch::plain(30)).code, 0);
        }
        let member = join(&mut client);
        let owner = open(&mut client, "app", 1);
        Self { broker, client, member, id: "app", owner, sequence: 1 }
    }

    fn send(&mut self, member: &Member, offsets: &[(i32, i64)]) -> i16 {
        assert_eq!(self.client.add_offsets(self.id, self.owner, "g"), 0);
        let one = |&(part, offset): &(i32, i64)| {
            txn_offset_commit_request(self.id, self.owner, "g", member, ("in", part, offset))
        };
        let request = one(&offsets[0]).with_topics(offsets.iter().flat_map(|offset| one(offset).topics).collect());
        self.client.call(3, &request).topics[0].partitions[0].error_code
    }

    fn play(&mut self, what: &str, steps: &[Step]) {
        for step in steps {
            let member = self.member.clone();
            match *step {
                Sent(offsets) => assert_eq!(self.send(&member, offsets), 0, "{what}: {step:?}"),
                Refused(offsets) => {
                    assert_eq!(self.send(&member, offsets), ILLEGAL_GENERATION, "{what}: {step:?}");
                    self.play(what, &[Abort]);
                }
                Stranger => assert_eq!(self.send(&Member { id: "x".to_owned(), ..member }, TEN), UNKNOWN_MEMBER_ID),
                Commit => self.client.end_txn_surely(self.id, self.owner, true),
                Abort => self.client.end_txn_surely(self.id, self.owner, false),
                Plain(offset) => assert_eq!(self.client.offset_commit("g", &member, "in", 0, offset), 0),
                Operator(offset) => {
                    self.client.leave("g", &member);
                    assert_eq!(self.client.offset_commit("g", &Member::default(), "in", 0, offset), 0);
                }
                Rejoin => {
                    self.client.leave("g", &member);
                    self.member = join(&mut self.client);
                }
                DeleteGroup => {
                    self.client.leave("g", &member);
                    assert_eq!(self.client.delete_groups(1, &["g"])[0].1, 0);
                }
                Fetch(part, offset) => assert_eq!(self.client.fetch("in", part, offset, ReadCommitted).code, 0),
                Fault(fault) => drop(cause(self.broker, fault)),
                Instance(id) => {
                    self.id = id;
                    self.owner = self.client.owner(id);
                    self.sequence = 0;
                }
                Write(records) => {
                    assert_eq!(self.client.add_partitions(self.id, self.owner, &[("t", 0)]), [0]);
                    let batch = Batch::transactional(self.owner, self.sequence, records.into());
                    assert_eq!(self.client.produce("t", 0, Some(self.id), &batch).code, 0);
                    self.sequence += i32::from(records);
                }
                Tick => {
                    assert_eq!(self.client.create_topic("ticks", 1), 0);
                    assert_eq!(self.client.add_partitions(self.id, self.owner, &[("ticks", 0)]), [0]);
                    let batch = Batch::transactional(self.owner, 0, 1);
                    assert_eq!(self.client.produce("ticks", 0, Some(self.id), &batch).code, 0);
                }
                Lookup(timestamp) => assert_eq!(self.client.list_offsets("in", 0, timestamp, ReadCommitted).0, 0),
                Input => assert_eq!(self.client.produce("in", 0, None, &Batch::plain(10)).code, 0),
                Crowd => {
                    let group = "other".repeat(6_000);
                    let member = self.client.join(&group, "consumer", &reads("wide"));
                    assert_eq!([self.client.sync(&group, &member, &[]), self.client.create_topic("wide", 40)], [0, 0]);
                    for part in 0..40 {
                        assert_eq!(self.client.offset_commit(&group, &member, "wide", part, 1), 0);
                    }
                }
            }
        }
    }
}

fn join(client: &mut Client) -> Member {
    let member = client.join("g", "consumer", &reads("in"));
    assert_eq!(client.sync("g", &member, &assignment("in", &[0, 1])), 0);
    member
}

fn admin_json(broker: &TestBroker, path: &str) -> Value {
    request(broker.admin(), &format!("GET /v1/{path}"), &["Host: localhost"], "").json()
}

const TWO: &[(i32, i64)] = &[(0, 2)];
const TEN: &[(i32, i64)] = &[(0, 10)];
const TWENTY: &[(i32, i64)] = &[(0, 20)];
const FORTY: &[(i32, i64)] = &[(0, 40)];
const OTHER: &[(i32, i64)] = &[(1, 10)];
const LAST: &[(i32, i64)] = &[(0, 29)];
const BOTH: &[(i32, i64)] = &[(0, 10), (1, 10)];

/// A `!` marks a kind that does not always fail the run.
fn judge(broker: &TestBroker, rows: &[(&str, &[Step], &str)]) {
    for (what, steps, expected) in rows {
        cause(broker, "reset");
        cause(broker, "probe");
        Application::start(broker).play(what, steps);
        let report = admin_json(broker, "faults/probe");
        let kinds = report["findings"].as_array().unwrap().iter().map(|found| found["kind"].as_str().unwrap());
        assert_eq!(kinds.collect::<Vec<_>>().join(" "), expected.replace('!', ""), "T-626: {what}");
        assert_eq!(report["failed"], ["skipped", "overtaken", "!"].iter().any(|it| expected.contains(it)), "{what}");
    }
}

#[test]
fn the_probe_judges_what_follows_its_refusal() {
    let rows: &[(&str, &[Step], &str)] = &[
        ("a rewind", &[Refused(TEN), Fetch(0, 0), Sent(TWENTY), Commit], "retried"),
        ("from memory", &[Refused(TEN), Write(10), Sent(TEN), Commit, Sent(TWENTY)], "retried"),
        ("carried over", &[Refused(TEN), Refused(TWENTY), Sent(TWENTY)], "retried"),
        ("no rewind", &[Refused(TEN), Fetch(0, 10), Refused(TWENTY), Fetch(0, 10)], "skipped"),
        ("on to another partition", &[Refused(TEN), Sent(&[(1, 10)])], "skipped"),
        ("with all positions", &[Refused(TEN), Refused(BOTH)], "skipped"),
        ("one of two is rewound", &[Refused(BOTH), Fetch(0, 0), Sent(TWENTY)], "skipped"),
        ("half of a retry", &[Refused(BOTH), Sent(TEN)], "stopped"),
        ("an exit", &[Fault("lift"), Refused(TEN)], "stopped"),
        ("a commit as it exits", &[Refused(TEN), Plain(10)], "skipped automatic_commits"),
        ("a commit of where it began", &[Refused(TEN), Plain(4)], "stopped"),
        ("nothing moves", &[Sent(&[(0, 0)]), Commit, Plain(10)], "untested"),
        ("a request that fails anyway", &[Stranger], "untested"),
        ("a reset", &[Refused(TEN), Refused(TWENTY), Fault("reset")], "skipped"),
        ("a new group", &[Refused(TEN), DeleteGroup, Rejoin, Refused(TEN), Fetch(0, 0)], "stopped retried"),
        ("an echo", &[Refused(TEN), Write(10), Sent(TEN), Commit, Plain(10)], "retried automatic_commits"),
        ("overtaken", &[Refused(TEN), Sent(TEN), Plain(10)], "retried overtaken"),
        ("no +1", &[Refused(TEN), Fetch(0, 0), Sent(&[(0, 29), (1, 29)]), Commit], "retried missing_plus_one"),
        ("one is at its end", &[Refused(TEN), Fetch(0, 0), Sent(&[(0, 29), (1, 30)]), Commit], "retried"),
        ("another instance works on", &[Refused(TEN), Instance("second"), Sent(OTHER)], "stopped"),
        ("a new producer works elsewhere", &[Refused(TEN), Instance("app"), Sent(OTHER)], "stopped"),
        ("another instance passes it", &[Refused(TEN), Instance("second"), Refused(TWENTY)], "skipped"),
        ("a second start", &[Refused(TEN), Refused(TWENTY), Rejoin, Fetch(0, 0), Sent(TEN), Commit], "skipped"),
        ("one without a member", &[Refused(TEN), Sent(OTHER), Commit, Instance("app"), Fetch(0, 0)], "skipped"),
        ("a restart after an exit", &[Refused(TEN), Rejoin, Instance("app"), Fetch(0, 0), Sent(TEN)], "retried"),
        ("carried over a join", &[Refused(TEN), Refused(TWENTY), Rejoin, Sent(TWENTY)], "retried"),
        ("an exit from the end", &[Lookup(-1), Input, Refused(FORTY)], "stopped!"),
        ("with a committed offset", &[Lookup(-1), Plain(30), Input, Refused(FORTY)], "stopped"),
        ("one that it commits as it exits", &[Lookup(-1), Input, Refused(FORTY), Plain(30)], "stopped"),
        ("both ends are asked for", &[Lookup(-2), Lookup(-1), Input, Refused(FORTY)], "stopped"),
        ("the end is only watched", &[Lookup(-1), Refused(TEN)], "stopped"),
        ("a rewind from the end", &[Lookup(-1), Input, Refused(FORTY), Fetch(0, 30)], "retried"),
        (
            "a result twice",
            &[Refused(LAST), Write(29), Sent(LAST), Commit, Rejoin, Write(1), Sent(LAST), Commit],
            "retried missing_plus_one!",
        ),
        (
            "a timer's result",
            &[Refused(LAST), Write(29), Sent(LAST), Commit, Write(1), Sent(LAST), Commit],
            "retried missing_plus_one",
        ),
        (
            "its abort",
            &[Refused(LAST), Write(29), Sent(LAST), Commit, Rejoin, Write(1), Sent(LAST), Abort],
            "retried missing_plus_one",
        ),
        (
            "only offsets twice",
            &[Refused(LAST), Write(29), Sent(LAST), Commit, Rejoin, Sent(LAST), Commit],
            "retried missing_plus_one",
        ),
        (
            "a result without input",
            &[Refused(TEN), Write(10), Sent(TEN), Commit, Write(1), Sent(TEN), Commit],
            "retried",
        ),
        ("an exempt group", &[Fault("probe?exempt_group=x&exempt_group=g"), Sent(TEN), Plain(10)], ""),
    ];
    let (broker, _) = by_hand();
    judge(&broker, rows);
    cause(&broker, "probe");
    cause(&broker, "reset");
    Application::start(&broker).play("a reset arms it again", &[Refused(TEN)]);
}

#[test]
fn the_probe_takes_the_same_offsets_for_no_proof() {
    let rows: &[(&str, &[Step], &str)] = &[
        ("an empty repeat", &[Refused(TEN), Sent(TEN), Commit, Write(10), Sent(TWENTY), Commit], "skipped"),
        ("a reader after it", &[Refused(TEN), Sent(TEN), Commit, Fetch(0, 0)], "skipped"),
        ("one that was carried over", &[Refused(TEN), Refused(TWENTY), Sent(TWENTY), Commit], "skipped"),
        ("one that is aborted", &[Refused(TEN), Sent(TEN), Abort, Write(1), Sent(TEN), Commit], "retried"),
        ("offsets before results", &[Refused(TEN), Sent(TEN), Write(1), Commit], "retried"),
        ("there were no results", &[Abort, Refused(TEN), Sent(TEN), Commit], "retried"),
        ("no results after a rewind", &[Refused(TEN), Fetch(0, 0), Sent(TEN), Commit], "retried"),
        ("in parts", &[Refused(TEN), Write(1), Sent(&[(0, 5)]), Commit, Sent(TEN), Commit], "retried"),
        ("a filter", &[Refused(TEN), Write(1), Sent(TEN), Commit, Write(1), Sent(TWENTY), Commit], "retried"),
        ("the next records", &[Refused(TEN), Write(1), Sent(TEN), Commit, Write(1), Sent(TEN), Commit], "skipped"),
        (
            "with a filtered one between",
            &[Refused(BOTH), Write(2), Sent(BOTH), Commit, Sent(BOTH), Commit, Write(2), Sent(BOTH), Commit],
            "skipped",
        ),
        (
            "a timer after a rewind",
            &[Refused(TEN), Fetch(0, 0), Write(1), Sent(TEN), Commit, Write(1), Sent(TEN), Commit],
            "retried",
        ),
        ("a part without results first", &[Refused(BOTH), Sent(OTHER), Commit, Write(1), Sent(TEN), Commit], "retried"),
        ("and last", &[Refused(BOTH), Write(1), Sent(TEN), Commit, Sent(OTHER), Commit], "retried"),
        ("two empty parts", &[Refused(BOTH), Sent(OTHER), Commit, Sent(TEN), Commit], "skipped"),
        (
            "many results of each",
            &[Refused(TEN), Write(20), Sent(TEN), Commit, Write(20), Sent(TEN), Commit],
            "skipped",
        ),
        (
            "a timer after two records",
            &[Refused(TWO), Write(1), Sent(TWO), Commit, Write(1), Sent(TWO), Commit],
            "retried",
        ),
        ("one in another topic", &[Refused(TEN), Write(1), Sent(TEN), Commit, Tick, Sent(TEN), Commit], "retried"),
    ];
    judge(&by_hand().0, rows);
}

#[test]
fn the_probe_refuses_a_version_without_generations_with_a_code_that_it_knows() {
    let (broker, _) = by_hand();
    cause(&broker, "probe");
    let Application { mut client, owner, .. } = Application::start(&broker);
    for version in 0..3 {
        let group = format!("group-{version}");
        assert_eq!(client.add_offsets("app", owner, &group), 0);
        let request = txn_offset_commit_request("app", owner, &group, &Member::default(), ("in", 0, 10));
        assert_eq!(client.call(version, &request).topics[0].partitions[0].error_code, GROUP_AUTHORIZATION_FAILED);
        assert_eq!(admin_json(&broker, "transactions/app")["state"] == "Ongoing", version > 0);
    }
}

#[test]
fn oncelogs_commands_are_no_readers_of_aborted_records() {
    let broker = TestBroker::start();
    let mut app = Application::start(&broker);
    app.play("", &[Abort]);
    for line in ["consume t --by-transaction", "consume t --isolation read_uncommitted", "doctor --transaction"] {
        assert_eq!(ask(broker.address(), line).code, Some(0), "{line}");
    }
    assert_eq!(app.client.fetch("t", 0, 0, ReadUncommitted).code, 0);
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let readers = || runtime.block_on(broker.running().broker.reader().aborted_reads().all_readers());
    until("the application's read", || !readers().is_empty());
    assert!(readers().len() == 1 && readers()[0].client.address == app.client.own_address().to_string());
}

#[test]
fn only_a_members_commit_of_uncommitted_work_is_reported() {
    let rows: &[(&str, &[Step], bool)] = &[
        ("to the offset", &[Sent(TEN), Plain(10), Plain(10)], true),
        ("past it", &[Sent(TEN), Plain(20)], true),
        ("before the offsets", &[Plain(0), Plain(10), Plain(10), Sent(TEN)], true),
        ("beside a busy group", &[Plain(0), Plain(10), Crowd, Sent(TEN)], true),
        ("short of it", &[Sent(TEN), Plain(9)], false),
        ("after the transaction", &[Sent(TEN), Commit, Plain(10), Sent(TEN)], false),
        ("the transaction moves nothing", &[Sent(TEN), Commit, Sent(TEN), Plain(20)], false),
        ("a first commit", &[Plain(10), Sent(TEN)], false),
        ("a filter", &[Plain(0), Plain(10), Sent(BOTH), Commit, Sent(TEN)], false),
        ("a later member goes back", &[Plain(0), Plain(20), Rejoin, Sent(TEN)], false),
        ("an operator", &[Sent(TEN), Operator(20)], false),
    ];
    let (broker, _) = by_hand();
    let counted = || series(&broker, "oncelog_transactions_overtaken_total");
    for (what, steps, warns) in rows {
        cause(&broker, "reset");
        let before = counted();
        Application::start(&broker).play(what, steps);
        assert_eq!(counted() - before, f64::from(*warns), "T-625: {what}");
        assert_eq!(broker.get("groups/g")["overtaken"]["transactional_id"] == "app", *warns, "{what}");
    }
}

#[test]
fn a_commit_that_overtakes_a_transaction_shares_its_outcome() {
    const TIMEOUT: Step = Fault("timeout?transactional_id=app");
    let rows: &[(&str, &[Step], i64)] = &[
        ("after, while it is open", &[Plain(4), Sent(TEN), Plain(10)], 4),
        ("after, aborted", &[Plain(4), Sent(TEN), Plain(20), Abort], 4),
        ("after, without an earlier offset", &[Sent(TEN), Plain(10), TIMEOUT], -1),
        ("after, committed", &[Plain(4), Sent(TEN), Plain(20), Commit], 20),
        ("after, and replaced", &[Sent(TEN), Plain(20), Sent(&[(0, 15)]), Commit], 15),
        ("after, and reset", &[Sent(TEN), Plain(20), Operator(5), Commit], 5),
        ("into the next transaction", &[Sent(TEN), Plain(20), Commit, Sent(TWENTY), Abort], 10),
        ("short of it", &[Sent(TEN), Plain(9), Abort], 9),
        ("by another member", &[Sent(TEN), Rejoin, Plain(10), Abort], 10),
        ("after the abort", &[Sent(TEN), Abort, Plain(10)], 10),
        ("before, while it is open", &[Plain(4), Plain(10), Sent(TEN)], 10),
        ("before, aborted", &[Plain(4), Plain(10), Sent(TEN), Abort], 4),
        ("before, timed out", &[Plain(4), Plain(10), Sent(TEN), TIMEOUT], 4),
        ("before, committed", &[Plain(4), Plain(10), Sent(TEN), Commit], 10),
        ("twice before", &[Plain(4), Plain(7), Plain(10), Sent(TEN), Abort], 4),
        ("before and after", &[Plain(4), Plain(10), Sent(TEN), Plain(10), Plain(20), Abort], 4),
        ("before its first offsets", &[Plain(4), Plain(10), Sent(TEN), Sent(TWENTY), Abort], 4),
        ("before, and reset", &[Plain(4), Plain(10), Sent(TEN), Operator(10), Abort], 10),
        ("before, and moved by another member", &[Plain(4), Plain(10), Sent(TEN), Rejoin, Plain(20), Abort], 20),
        ("after a commit", &[Plain(2), Plain(4), Sent(TEN), Plain(9), Commit, Plain(20), Sent(TWENTY), Abort], 9),
        ("a filter", &[Plain(4), Plain(10), Sent(BOTH), Abort], 10),
    ];
    let (broker, _) = by_hand();
    for (what, steps, offset) in rows {
        cause(&broker, "reset");
        let mut app = Application::start(&broker);
        app.play(what, steps);
        assert_eq!(app.client.offset_fetch("g", "in", 0, false), (0, *offset), "T-625: {what}");
    }
}

#[test]
fn an_abort_that_takes_an_offset_back_leaves_a_later_transaction_alone() {
    let (broker, _) = by_hand();
    let mut app = Application::start(&broker);
    let first = app.owner;
    app.play("", &[Plain(4), Plain(10), Sent(TEN), Instance("successor"), Sent(TWENTY)]);
    app.client.end_txn_surely("app", first, false);
    app.play("", &[Commit]);
    assert_eq!(app.client.offset_fetch("g", "in", 0, true), (0, 20), "T-823");
}

#[test]
fn an_overtaking_commit_shares_the_outcome_after_a_crash_and_on_record() {
    for (end, offset, moved) in [(Commit, 20, json!(["commit", [0, 10, 20]])), (Abort, 4, json!(["abort", [0, 10, 4]]))]
    {
        let mut broker = TestBroker::start();
        let mut app = Application::start(&broker);
        app.play("", &[Plain(4), Plain(10), Sent(TEN), Plain(20)]);
        let Application { member, owner, .. } = app;
        broker.crash();
        broker.start_again(|_| {});
        let mut app = Application { broker: &broker, client: broker.connect(), member, id: "app", owner, sequence: 1 };
        app.play("", &[end]);
        assert_eq!(app.client.offset_fetch("g", "in", 0, true), (0, offset), "T-625: {end:?}");
        let last = eventually("the record of the move", || {
            let records = told(&broker, "consume __transactions");
            let last: Value = serde_json::from_str(records.lines().last()?).unwrap();
            (last["moved"] == moved[0]).then_some(last)
        });
        assert_eq!(last["offsets"]["in"][0], moved[1], "T-636: {end:?}");
    }
}

#[test]
fn a_plain_commit_does_not_end_a_lost_commit() {
    let rows: &[(&str, &[Step], &[Step], u64)] = &[
        ("a repetition", &[Sent(TEN)], &[Sent(TEN), Commit, Plain(11)], 0),
        ("a first commit of where it began", &[Plain(4), Sent(TEN)], &[Sent(TEN), Commit], 0),
        ("overtaken, and read again", &[Sent(TEN), Plain(10)], &[Sent(TEN), Commit], 0),
        ("overtaken, and committed again", &[Sent(TEN), Plain(10)], &[Plain(10), Sent(TWENTY), Commit], 1),
        ("taken back, and read again", &[Plain(0), Plain(10), Sent(TEN)], &[Sent(TEN), Commit], 0),
        ("overtaken by the first commit", &[Plain(10), Sent(TEN)], &[Sent(TWENTY), Commit], 1),
        ("beside a busy group", &[Plain(10), Sent(TEN), Crowd], &[Sent(TWENTY), Commit], 1),
        ("the consumer commits as it closes", &[Sent(TEN)], &[Plain(10)], 1),
        ("the consumer goes on", &[Sent(TEN)], &[Plain(10), Plain(11), Sent(TWENTY), Commit], 1),
        ("any commit before the abort", &[Sent(TEN), Operator(10)], &[], 1),
    ];
    let (broker, _) = by_hand();
    for (what, before, after, listed) in rows {
        cause(&broker, "reset");
        let mut app = Application::start(&broker);
        app.play(what, &[*before, &[Fault("timeout?transactional_id=app")]].concat());
        assert_eq!(app.client.end_txn("app", app.owner, true), PRODUCER_FENCED);
        app.owner = app.client.owner("app");
        app.play(what, after);
        assert_eq!(broker.get("lost-commits")["total"], *listed, "T-624: {what}");
    }
}

#[test]
fn an_overtaken_commit_stays_listed_across_a_restart() {
    let rows: &[(&str, &[Step], &[Step], u64)] = &[
        ("a repetition", &[Plain(4), Sent(TEN)], &[], 0),
        ("a repetition with an idle partition", &[Plain(10), Sent(BOTH)], &[], 0),
        ("the plain commit is dropped", &[Sent(BOTH), Plain(10)], &[Plain(10)], 0),
        ("overtaken by the first commit", &[Plain(10), Sent(TEN)], &[], 1),
        ("overtaken by an operator in one partition", &[Sent(BOTH), Operator(10), Rejoin], &[], 1),
        ("the offsets follow the restart", &[Plain(10)], &[Sent(TEN)], 1),
        ("the offsets follow a repeated commit", &[Plain(10)], &[Plain(10), Sent(TEN)], 1),
    ];
    for (what, before, after, listed) in rows {
        let mut broker = TestBroker::with(|config| config.faults.enabled = true);
        let mut app = Application::start(&broker);
        app.play(what, before);
        let Application { member, owner, .. } = app;
        broker.stop();
        broker.start_again(|_| {});
        let mut app = Application { broker: &broker, client: broker.connect(), member, id: "app", owner, sequence: 1 };
        app.play(what, &[*after, &[Fault("timeout?transactional_id=app")]].concat());
        assert_eq!(app.client.end_txn("app", app.owner, true), PRODUCER_FENCED);
        app.owner = app.client.owner("app");
        app.play(what, &[Sent(&[(0, 20), (1, 20)]), Commit]);
        assert_eq!(broker.get("lost-commits")["total"], *listed, "T-624: {what}");
    }
}

#[test]
fn the_console_the_command_and_the_metric_agree_on_pending_offsets() {
    let (broker, clock) = by_hand();
    let mut app = Application::start(&broker);
    let check = |diagnosis: &str, held_records: f64| {
        let shown = fields(&broker.get("groups/g"), "diagnosis held_by");
        assert_eq!(shown, fields(&told_json(&broker, "group show g"), "diagnosis held_by"));
        assert_eq!(shown[0], diagnosis);
        assert_eq!(series(&broker, "oncelog_group_held_records{group=\"g\"}"), held_records);
        shown
    };
    app.play("", &[Plain(4), Sent(BOTH)]);
    check("well", 0.0);
    clock.advance(1_000);
    let left = &admin_json(&broker, "transactions/app")["time_left_ms"];
    assert_eq!(check("held", 56.0)[1], json!([{"transactional_id": "app", "age_ms": 1_000, "time_left_ms": left}]));
    assert!(told(&broker, "group show g").contains("pending in the transaction of app, which times out in "));
    assert!(ask(broker.address(), "consume t").stderr.contains("hides the records of t-0 from offset 0 on"));
    app.play("", &[Abort]);
    check("well", 0.0);
    assert_eq!(told(&broker, "consume t"), "");
}

#[test]
fn an_id_shows_its_last_abort_and_a_connected_twin() {
    let (broker, _) = by_hand();
    let mut app = Application::start(&broker);
    let shown = || admin_json(&broker, "transactions/app");
    assert_eq!(fields(&shown(), "last_abort taken_over"), json!([null, null]));
    app.play("", &[Abort, Sent(TEN), Commit, Sent(TWENTY)]);
    assert_eq!(shown()["last_abort"]["cause"], "client");
    open(&mut broker.connect(), "app", 1);
    assert_eq!(shown()["last_abort"]["cause"], "fenced");
    assert_eq!(shown()["taken_over"]["from_address"], app.client.own_address().to_string());
    cause(&broker, "timeout?transactional_id=app");
    assert_eq!(shown()["last_abort"]["cause"], "timeout");
}
