//! Tests of streams groups through the coordinator's state, with a map in place of `meta.db`.

#![allow(clippy::arithmetic_side_effects, reason = "a test that overflows has failed")]

use std::sync::Arc;

use super::*;
use crate::catalog::ConfigChange;
use crate::coordinator::CoordinatorLimits;
use crate::coordinator::rows::{RowKey, RowValue};
use crate::dice::{Dice, seeds};
use crate::group::consumer::MemberRow;
use crate::group::consumer::tests::{Bench, CONFIG, SESSION_MS, claim, group};
use crate::group::epochs::HeartbeatSender;

/// Reads a topology such as `t>r; r3+c`. In a subtopology, `t` and `u` are sources, other characters are repartition
/// topics with an optional count, `>` begins the sinks, `+` a changelog, and `=` joins all its inputs.
fn stated(text: &str) -> StatedTopology {
    let internal = |word: &str| InternalTopic {
        name: word[..1].into(),
        partitions: word[1..].parse().unwrap_or(0),
        replication_factor: -1,
        configs: Vec::new(),
    };
    let subtopology = |(id, text): (usize, &str)| {
        let mut built = Subtopology { id: id.to_string(), ..Subtopology::default() };
        for word in text.replace('>', " >").replace('+', " +").split_whitespace() {
            match &word[..1] {
                ">" => built.repartition_sinks.push(word[1..].into()),
                "+" => built.changelogs.push(internal(&word[1..])),
                "t" | "u" | "_" => built.sources.push(word.into()),
                "=" => built.copartitioned.push(CopartitionedTopics {
                    sources: (0..).take(built.sources.len()).collect(),
                    repartition_sources: (0..).take(built.repartition_sources.len()).collect(),
                }),
                _ => built.repartition_sources.push(internal(word)),
            }
        }
        built
    };
    StatedTopology { epoch: 0, subtopologies: text.split(';').enumerate().map(subtopology).collect() }
}

/// A heartbeat that changes nothing. The first character of the member's name is its process.
fn beat(member: &str, epoch: i32) -> StreamsRequest {
    StreamsRequest {
        sender: HeartbeatSender {
            member: member.into(),
            epoch,
            instance: None,
            rack: None,
            client_id: "client".to_owned(),
            client_host: "/host".to_owned(),
            rebalance_timeout_ms: Some(20_000),
        },
        topology: None,
        owned: None,
        process: Some(member[..1].into()),
        endpoint: None,
        tags: None,
        offsets: None,
        end_offsets: None,
        endpoint_epoch: 0,
        shuts_down: false,
        creation: TopicCreation::NotTried,
    }
}

fn joining(member: &str, topology: &str) -> StreamsRequest {
    let topology = Some(Arc::new(Topology::checked(stated(topology)).unwrap()));
    StreamsRequest { topology, ..owning(member, 0, "") }
}

/// Tasks are written as `0_1`, and standbys as `(0_1)`.
fn owning(member: &str, epoch: i32, tasks: &str) -> StreamsRequest {
    let mut owned = OwnedTasks::default();
    for word in tasks.split_whitespace() {
        let (subtopology, partition) = word.trim_matches(['(', ')']).split_once('_').unwrap();
        let list = if word.starts_with('(') { &mut owned.standby } else { &mut owned.active };
        list.push(TaskIds { subtopology: subtopology.to_owned(), partitions: vec![partition.parse().unwrap()] });
    }
    StreamsRequest { owned: Some(owned), ..beat(member, epoch) }
}

fn words(lists: &TaskLists) -> String {
    let names = |all: &[TaskIds]| -> Vec<String> {
        all.iter().flat_map(|ids| ids.partitions.iter().map(|at| format!("{}_{at}", ids.subtopology))).collect()
    };
    let standbys = names(&lists.standby).into_iter().map(|name| format!("({name})"));
    names(&lists.active).into_iter().chain(standbys).collect::<Vec<_>>().join(" ")
}

impl Bench {
    /// Creates the internal topics, as the broker does.
    fn reply_to(&mut self, request: StreamsRequest) -> Result<StreamsReply, Refusal> {
        let (outcome, effects) = self.state.streams_heartbeat(&group(), &request, &CONFIG, self.now());
        self.store(effects);
        assert!(
            self.written == 0 || matches!(outcome, StreamsOutcome::Answered(_)),
            "only an answer changes the group"
        );
        match outcome {
            StreamsOutcome::Answered(reply) => Ok(reply),
            StreamsOutcome::Refused(error) => Err(error.refusal),
            StreamsOutcome::NeedsTopics(topics) => {
                topics.iter().for_each(|topic| self.create(&topic.name, topic.partitions.unwrap()));
                self.reply_to(StreamsRequest { creation: TopicCreation::Tried(None), ..request })
            }
        }
    }

    /// Returns the response as "epoch: tasks [statuses]", or the error.
    fn tells(&mut self, request: StreamsRequest) -> String {
        self.reply_to(request).map_or_else(
            |refusal| format!("{refusal:?}"),
            |reply| {
                let tasks = reply.tasks.map(|lists| format!(": {}", words(&lists))).unwrap_or_default();
                let codes: Vec<i8> = reply.statuses.iter().map(|status| status.code).collect();
                format!(
                    "{}{tasks}{}",
                    reply.epoch,
                    if codes.is_empty() { String::new() } else { format!(" {codes:?}") }
                )
            },
        )
    }

    fn set(&mut self, key: &str, value: &str) {
        let change = ConfigChange::Keys(vec![(key.to_owned(), 0, Some(value.to_owned()))]);
        self.state.alter_group_configs(&group(), &change, &CONFIG, false).unwrap();
        self.store(Default::default());
    }

    fn streams(&self) -> StreamsGroup {
        self.state.describe_streams_group(&group()).unwrap()
    }

    fn commits(&self, member: &str, epoch: i32, parts: &str) -> bool {
        self.may_stage(&claim(member, epoch), &self.parts(parts)).is_ok()
    }
}

#[test]
fn a_revoking_member_commits_for_other_tasks_only_outside_transactions() {
    let mut bench = Bench::new(2);
    bench.create("u", 1);
    assert_eq!(bench.tells(joining("a", "t")), "2: 0_0 0_1");
    bench.tells(joining("b", "t"));
    assert_eq!(bench.tells(beat("a", 2)), "2: 0_0");
    assert!(!bench.commits("a", 2, "t0 u0"), "G-807");
    assert_eq!(bench.commit(&claim("a", 2), &bench.parts("t0 u0")), Ok(()), "G-807");
}

#[test]
fn invalid_topologies_are_refused() {
    for (text, why) in [
        ("__consumer_offsets", "may not use"),
        ("t+c3", "its tasks decide"),
        ("t; r", "No source leads to the repartition topic r"),
        ("t; r>s; s>r", "No source leads to"),
        ("t; t", "read twice"),
        ("t; >r", "reads no topic"),
    ] {
        let error = Topology::checked(stated(text)).unwrap_err();
        assert!(error.contains(why), "G-803 {text}: {error}");
    }
    let mut long = stated("t");
    long.subtopologies[0].id = "0".repeat(17);
    assert!(Topology::checked(long).unwrap_err().contains("16 bytes"));
    let mut beyond = stated("t =");
    beyond.subtopologies[0].copartitioned[0].sources.push(1);
    assert!(Topology::checked(beyond).unwrap_err().contains("co-partition"));
}

#[test]
fn partitions_and_tasks_follow_from_the_sources() {
    // `t` has three partitions, and `u` two.
    for (text, expected) in [
        ("t u+c", "3 tasks, c3"),
        ("s+c; r>s; u>r", "6 tasks, c2 r2 s2"),
        ("t>r; u>r; r", "8 tasks, r3"),
        ("u>r; t>r; r", "7 tasks, r2"),
        ("t r>s =; u s>r =", "5 tasks, r3 s2"),
        ("u r>r+c", "2 tasks, c2 r2"),
        ("u r>s; s>q; t q>r", "8 tasks, q2 r3 s2"),
        ("t>r>q; r =; q2", "7 tasks, q2 r2"),
        ("t>r; r5+c", "8 tasks, c5 r5"),
        ("t>r; u r =", "5 tasks, r2"),
        ("t>r; u>s; r s =", "8 tasks, r3 s3"),
        ("t>r; u>s; r s1 =", "6 tasks, r1 s1"),
        ("t+t", "3 tasks, "),
        ("t u =", "A join needs the topics t and u to agree, but they have 3 and 2 partitions."),
        ("t>r; u r5 =", "A join needs the topics u and r to agree, but they have 2 and 5 partitions."),
        ("t>r>q; r1 =; q2", "A join needs the topics r and q to agree, but they have 1 and 2 partitions."),
        ("t u+u", "The topic u is the changelog of 3 tasks, but has 2 partitions."),
        ("t+u", "The internal topic u has 2 partitions instead of 3. Reset the application."),
        ("t two three", "Source topics are missing: three, two."),
    ] {
        let mut bench = Bench::new(3);
        bench.create("u", 2);
        bench.reply_to(joining("a", text)).unwrap();
        let created = bench.state.catalog().iter().filter(|topic| !["t", "u"].contains(&topic.name.as_str()));
        let created: Vec<String> = created.map(|topic| format!("{}{}", topic.name, topic.partition_count())).collect();
        let ready = format!("{} tasks, {}", bench.streams().counts().active, created.join(" "));
        assert_eq!(bench.streams().not_ready().map_or(ready, ToString::to_string), expected, "G-804 {text}");
    }
}

#[test]
fn repartition_topics_of_the_old_rule_stay_in_use() {
    // `t` has three partitions, and `u` two. The middle column has the topics that exist.
    for (text, topics, expected) in [
        ("u>r; t>r; r", "r3", Some(8)),
        ("u r>s; t>r; s+c", "r3 s3 c3", Some(9)),
        ("u r>s; t>r; s+c", "s3", Some(9)),
        ("t>r>q; r =; q2", "r3 q2", Some(8)),
        ("t>r>q; r1 =; q2", "r1 q2", Some(6)),
        ("u>r; t>r; r", "r4", None),
    ] {
        let mut bench = Bench::new(3);
        bench.create("u", 2);
        topics.split(' ').for_each(|word| bench.create(&word[..1], word[1..].parse().unwrap()));
        bench.reply_to(joining("a", text)).unwrap();
        let group = bench.streams();
        assert_eq!(group.not_ready().is_none().then_some(group.counts().active), expected, "G-804 {text}: {topics}");
    }
}

#[test]
fn a_loop_survives_a_restart_also_in_rows_with_a_second_protocol() {
    let mut bench = Bench::new(1);
    for text in ["t r>r", "t r1>r", "t r>s; s>r", "t>r; r"] {
        let epoch = bench.reply_to(joining("a", text)).unwrap().epoch;
        let before = bench.streams();
        bench.restart();
        assert_eq!(bench.streams().topology(), before.topology(), "G-811 {text}");
        for (key, value) in &bench.stored {
            let (RowKey::Member(_, id), RowValue::Member(body)) = (key, value) else { continue };
            // As 0.6.0 stores a loop: the count of protocols is 2, and an empty protocol precedes the empty fields.
            let longer = [&body[..2], &2_u32.to_be_bytes(), &body[6..], &[0; 8]].concat();
            let decode = |row| crate::group::consumer::MemberRow::decode(id.clone(), row).unwrap();
            assert_eq!(decode(&longer), decode(body), "{text}");
        }
        assert_eq!(bench.tells(beat("a", epoch)), epoch.to_string());
        bench.tells(beat("a", -1));
    }
}

#[test]
fn after_a_failed_creation_a_heartbeat_asks_for_one_topic() {
    let wanted =
        |bench: &mut Bench, request| match bench.state.streams_heartbeat(&group(), &request, &CONFIG, bench.now()).0 {
            StreamsOutcome::NeedsTopics(topics) => topics,
            other @ (StreamsOutcome::Answered(_) | StreamsOutcome::Refused(_)) => panic!("{other:?}"),
        };
    for (count, failing) in [(3_000, "c0"), (3_000, "c999"), (2, "c1")] {
        let mut topology = stated("t+c");
        let changelog = topology.subtopologies[0].changelogs[0].clone();
        let named = |number| InternalTopic { name: format!("c{number}").into(), ..changelog.clone() };
        topology.subtopologies[0].changelogs = (0..count).map(named).collect();
        let topology = Some(Arc::new(Topology::checked(topology).unwrap()));
        let failed = |request| {
            let failure = CreationFailure { topic: failing.to_owned(), why: "No.".to_owned() };
            StreamsRequest { creation: TopicCreation::Tried(Some(failure)), ..request }
        };
        let mut bench = Bench::new(1);
        assert_eq!(bench.tells(failed(StreamsRequest { topology, ..joining("a", "t") })), "2:  [3]");
        for unrelated in ["u", "v"] {
            bench.create(unrelated, 1);
            let topics = wanted(&mut bench, beat("a", 2));
            assert_eq!((topics.len(), topics[0].name.as_str()), (1, failing), "G-804");
            assert_eq!(bench.tells(failed(beat("a", 2))), "2 [3]");
        }
        bench.grow("t");
        assert!(wanted(&mut bench, beat("a", 2)).iter().all(|topic| topic.partitions == Some(2)));
        bench.create(failing, 2);
        assert_eq!(wanted(&mut bench, beat("a", 2)).len(), count - 1);
    }
}

#[test]
fn tasks_follow_their_topics() {
    let mut bench = Bench::new(1);
    assert_eq!(bench.tells(joining("a", "t u")), "2:  [1]");
    assert_eq!(bench.reply_to(beat("a", 2)).unwrap().settings.unwrap().heartbeat_interval_ms, 5_000, "G-809");
    bench.create("u", 1);
    assert_eq!(bench.tells(beat("a", 2)), "3: 0_0");
    bench.grow("u");
    assert_eq!(bench.tells(owning("a", 3, "0_0")), "4: 0_0 0_1");
    bench.delete("t");
    assert_eq!(bench.tells(owning("a", 4, "0_0 0_1")), "4:  [1]");
    assert_eq!(bench.tells(owning("a", 4, "")), "5 [1]");
}

#[test]
fn a_task_changes_its_role_in_one_answer_and_its_offsets_are_fenced() {
    for restarts in [false, true] {
        let mut bench = Bench::new(2);
        bench.set("streams.num.standby.replicas", "1");
        for (request, expected, may_commit) in [
            (joining("a", "t+c"), "2: 0_0 0_1", "a2 t0 t1"),
            (joining("b", "t+c"), "3: (0_0)", "a2 t0 t1"),
            (beat("a", 2), "2: 0_0 (0_1)", "a2 t0 t1"),
            (owning("b", 3, "(0_0)"), "3", "a2 t0 t1"),
            (owning("a", 2, "0_0 0_1"), "2: 0_0 (0_1)", "a2 t0 t1"),
            (owning("a", 2, "0_0 (0_1)"), "3", "a2 t0"),
            (beat("b", 3), "3: 0_1 (0_0)", "b3 t0 t1"),
            (owning("b", 3, "(0_0)"), "3: 0_1 (0_0)", "b2"),
            (beat("a", -1), "-1", "a3"),
            (owning("b", 3, "0_1 (0_0)"), "4: 0_0 0_1", "b3 t1"),
            (owning("b", 3, "0_1 (0_0)"), "4: 0_0 0_1", "b3 t1"),
        ] {
            assert_eq!(bench.tells(request), expected, "G-806");
            if restarts {
                let before = bench.streams().members().cloned().collect::<Vec<_>>();
                bench.restart();
                assert_eq!(bench.streams().members().cloned().collect::<Vec<_>>(), before, "G-811");
            }
            let (member, epoch) = (&may_commit[..1], may_commit[1..2].parse().unwrap());
            let allowed: Vec<&str> =
                ["t0", "t1"].into_iter().filter(|part| bench.commits(member, epoch, part)).collect();
            assert_eq!(allowed.join(" "), may_commit[2..].trim(), "G-807 after {expected}");
        }
    }
}

#[test]
fn only_an_empty_group_takes_another_topology_or_type() {
    let mut bench = Bench::new(1);
    bench.create("u", 1);
    assert_eq!(bench.tells(joining("a", "t u")), "2: 0_0");
    assert_eq!(bench.tells(joining("b", "t")), "InvalidRequest", "G-803");
    assert_eq!(bench.tells(joining("b", "u t")), "3: ");
    assert_eq!(bench.tells(owning("b", 3, "7_0")), "InvalidRequest", "G-802");
    assert_eq!(bench.tells(StreamsRequest { shuts_down: true, ..beat("a", -1) }), "-1");
    bench.restart();
    assert_eq!(bench.tells(beat("b", 3)), "4: 0_0 [4]");
    bench.wait(SESSION_MS);
    assert_eq!(bench.tells(beat("b", 4)), "UnknownMemberId");
    assert_eq!(bench.tells(joining("b", "t; u")), "6: 0_0 1_0", "G-803");
    assert_eq!(bench.says(crate::group::consumer::tests::joining("h", "t")), "GroupIdNotFound", "G-808");
    bench.tells(beat("b", -1));
    assert_eq!(bench.says(crate::group::consumer::tests::joining("h", "t")), "8: t0", "G-808");
    bench.restart();
    assert_eq!(bench.tells(joining("a", "t")), "GroupIdNotFound", "G-808");
    bench.wait(SESSION_MS);
    assert_eq!(bench.tells(joining("a", "t")), "10: 0_0", "G-808");
    assert_eq!(bench.stored.keys().filter(|key| matches!(key, RowKey::Member(..))).count(), 3);
}

#[test]
fn a_static_member_keeps_its_tasks_and_endpoints_are_sent_when_they_change() {
    let of_instance = |mut request: StreamsRequest| {
        request.sender.instance = Some("i".into());
        StreamsRequest { endpoint: Some(QueryEndpoint { host: "h".to_owned(), port: 1 }), ..request }
    };
    let mut bench = Bench::new(1);
    assert_eq!(bench.tells(of_instance(joining("a1", "t"))), "2: 0_0");
    assert_eq!(bench.tells(of_instance(joining("a2", "t"))), "UnreleasedInstanceId");
    let joined = bench.reply_to(joining("b", "t")).unwrap();
    let served = joined.endpoints_of.as_ref().unwrap().endpoints().into_values().next().unwrap();
    assert_eq!(served.active, [("t".into(), [0].into())].into(), "G-809");
    let knowing = || StreamsRequest { endpoint_epoch: joined.endpoint_epoch, ..beat("b", 3) };
    assert_eq!(bench.tells(of_instance(beat("a1", -2))), "-2");
    assert_eq!(bench.tells(of_instance(joining("a2", "t"))), "3: 0_0");
    assert_eq!(bench.reply_to(knowing()).unwrap().endpoints_of, None);
    bench.restart();
    assert!(bench.reply_to(knowing()).unwrap().endpoints_of.is_some(), "after a restart");
}

#[test]
fn heartbeats_are_quick_while_the_first_delay_runs_or_tasks_move() {
    let mut bench = Bench::new(2);
    bench.set("streams.initial.rebalance.delay.ms", "3000");
    let interval_ms =
        |bench: &mut Bench, request| bench.reply_to(request).unwrap().settings.unwrap().heartbeat_interval_ms;
    assert_eq!([bench.tells(joining("a", "t")), bench.tells(joining("b", "t"))], ["2:  [5]", "3:  [5]"]);
    bench.wait(3_000);
    assert_eq!(bench.tells(beat("a", 2)), "4: 0_0");
    bench.wait(5_000);
    assert_eq!(interval_ms(&mut bench, beat("a", 4)), 250);
    assert_eq!(interval_ms(&mut bench, beat("b", 3)), 5_000);
    assert_eq!((interval_ms(&mut bench, beat("a", 4)), bench.written), (5_000, 0));
}

#[test]
fn a_cut_row_is_damaged() {
    let mut bench = Bench::new(1);
    bench.tells(joining("a", "t>r; r =+c"));
    for (key, value) in bench.stored {
        let (RowKey::Member(_, id), RowValue::Member(body)) = (key, value) else { continue };
        assert!(MemberRow::decode(id.clone(), &body).is_some_and(|row| row.streams().is_some()));
        assert!((0..body.len()).all(|length| MemberRow::decode(id.clone(), &body[..length]).is_none()));
    }
}

/// Members come and go in random processes.
#[test]
fn assignments_are_complete_even_and_sticky() {
    for seed in seeds(300) {
        let mut dice = Dice::new(seed);
        let count = i32::try_from(1 + dice.index(12)).unwrap();
        let tasks: SortedSet<StreamsTask> = (0..2)
            .flat_map(|subtopology| (0..count).map(move |partition| StreamsTask { subtopology, partition }))
            .collect();
        let stateful: Vec<StreamsTask> = tasks.iter().copied().filter(|task| task.subtopology == 1).collect();
        let standbys = dice.index(3);
        let mut members: Vec<StreamsMember> = Vec::new();
        for _ in 0..12 {
            if members.len() > 1 && dice.index(3) == 0 {
                members.remove(dice.index(members.len()));
            } else {
                let own = StreamThread { process: dice.index(4).to_string().into(), ..StreamThread::default() };
                members.push(StreamsMember { own, ..StreamsMember::new("m".into()) });
            }
            let targets = assignor::assign(&members.iter().collect::<Vec<_>>(), &tasks, &stateful, standbys);
            let active = |target: &SortedSet<AssignedTask>| -> SortedSet<AssignedTask> {
                target.iter().filter(|duty| duty.role == TaskRole::Active).copied().collect()
            };
            for (member, target) in members.iter_mut().zip(targets) {
                let (before, after) = (active(&member.target), active(&target));
                assert!(before.is_subset(&after) || after.is_subset(&before), "G-805, seed {seed}: a needless move");
                member.target = target;
            }
            let loads: SortedSet<usize> = members.iter().map(|member| active(&member.target).len()).collect();
            assert!(loads.last().unwrap() - loads.first().unwrap() <= 1, "G-805, seed {seed}: {loads:?}");
            let processes: SortedSet<&str> = members.iter().map(|member| &*member.own.process).collect();
            for task in &tasks {
                let holders = |role| members.iter().filter(move |member| member.target.contains(&task.in_role(role)));
                let copies = if task.subtopology == 1 { standbys.min(processes.len() - 1) } else { 0 };
                let all = holders(TaskRole::Active).chain(holders(TaskRole::Standby));
                let apart: SortedSet<&str> = all.map(|member| &*member.own.process).collect();
                let found = (holders(TaskRole::Active).count(), holders(TaskRole::Standby).count(), apart.len());
                assert_eq!(found, (1, copies, 1 + copies), "G-805, seed {seed}");
            }
        }
    }
}

#[test]
fn threads_that_start_together_are_one_rebalance() {
    for (pause_ms, keeps_rebalancing) in [(1_000, false), (5_000, true)] {
        let mut bench = Bench::new(3);
        for member in ["a", "b", "c"] {
            bench.reply_to(joining(member, "t")).unwrap();
            bench.wait(pause_ms);
        }
        assert_eq!(bench.streams().keeps_rebalancing(bench.now()), keeps_rebalancing);
    }
}

#[test]
fn a_group_with_members_takes_no_other_topology_at_any_epoch() {
    let mut bench = Bench::new(1);
    bench.create("u", 1);
    bench.reply_to(joining("a", "t u")).unwrap();
    for (epoch, text, is_taken) in [(-1, "t", false), (0, "t u =", false), (1, "t u", false), (-1, "u t", true)] {
        let topology = Topology::checked(StatedTopology { epoch, ..stated(text) }).unwrap();
        let join = StreamsRequest { topology: Some(Arc::new(topology)), ..joining("b", text) };
        assert_eq!(bench.reply_to(join).is_ok(), is_taken, "G-803: {text} at epoch {epoch}");
    }
}

#[test]
fn heartbeats_stay_quick_for_one_interval_after_the_last_epoch() {
    let mut bench = Bench::new(1);
    bench.reply_to(joining("a", "t")).unwrap();
    bench.wait(4_000);
    let epoch = bench.reply_to(joining("b", "t")).unwrap().epoch;
    for interval_ms in [250, 5_000] {
        bench.wait(3_000);
        let settings = bench.reply_to(beat("b", epoch)).unwrap().settings.unwrap();
        assert_eq!(settings.heartbeat_interval_ms, interval_ms, "G-809");
    }
}

/// Members whose names have the same second character are one static member.
fn as_static(mut request: StreamsRequest) -> StreamsRequest {
    request.sender.instance = Some(format!("i{}", &request.sender.member.as_str()[1..]).into());
    request
}

#[test]
fn static_threads_that_return_in_another_process_share_no_task() {
    let mut bench = Bench::new(2);
    bench.set("streams.num.standby.replicas", "1");
    let first = bench.reply_to(as_static(joining("a1", "t+c"))).unwrap().epoch;
    let second = bench.reply_to(as_static(joining("a2", "t+c"))).unwrap().epoch;
    bench.reply_to(as_static(beat("a1", first))).unwrap();
    bench.reply_to(as_static(owning("a1", first, "0_0"))).unwrap();
    assert!(bench.tells(as_static(beat("a2", second))).ends_with(": 0_1"));
    for member in ["a1", "a2"] {
        bench.reply_to(as_static(beat(member, -2))).unwrap();
    }
    assert!(bench.tells(as_static(joining("b1", "t+c"))).ends_with(": 0_0 (0_1)"));
    assert!(bench.tells(as_static(joining("b2", "t+c"))).ends_with(": "), "G-806");
}

#[test]
fn a_shutdown_ends_when_all_static_members_have_left() {
    let mut bench = Bench::new(1);
    for member in ["a1", "a2"] {
        bench.reply_to(as_static(joining(member, "t"))).unwrap();
    }
    bench.reply_to(as_static(StreamsRequest { shuts_down: true, ..beat("a1", -2) })).unwrap();
    assert!(bench.tells(as_static(joining("b1", "t"))).ends_with("[4]"), "G-809");
    for member in ["a2", "b1"] {
        bench.reply_to(as_static(beat(member, -2))).unwrap();
    }
    assert!(!bench.tells(as_static(joining("c1", "t"))).ends_with("[4]"));
}

#[test]
fn a_member_without_room_for_its_positions_goes_on() {
    let mut bench = Bench::new(100);
    let epoch = bench.reply_to(joining("a", "t+c")).unwrap().epoch;
    bench.state =
        std::mem::take(&mut bench.state).with_limits(CoordinatorLimits { state_bytes: 1, ..Default::default() });
    let position = |partition| TaskOffset { subtopology: "0".to_owned(), partition, offset: 7 };
    assert!(
        bench.reply_to(StreamsRequest { offsets: Some((0..100).map(position).collect()), ..beat("a", epoch) }).is_ok()
    );
    assert!(bench.streams().members().all(|member| member.own.offsets.is_empty()));
}
