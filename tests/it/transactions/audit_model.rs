//! Compares `group audit` and the broker's own check with a plain model that remembers everything, over random services on a real broker.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tempfile::TempDir;

use oncelog_clock::Clock;
use oncelog_engine::dice::{self, Dice};

use crate::broker::TestBroker;
use crate::commands::topic_and_group::ask;
use crate::process::child::{side_by_side, until};
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation;
use crate::raw::txn::Member;
use crate::storage::backup::{text, well};

const RESULT_PARTITIONS: i32 = 2;

#[derive(Debug, Clone)]
struct Input {
    offset: i64,
    id: String,
    written_ms: i64,
    /// The service was meant to start after it.
    is_before_start: bool,
}

/// What a service and its surroundings may do.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "they are drawn independently")]
struct Traits {
    is_transactional: bool,
    is_faulty: bool,
    repeats_ids: bool,
    starts_late: bool,
}

#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
struct Service {
    seed: u64,
    traits: Traits,
    /// The committed records of each partition, also those that are deleted, and the group's offset there.
    inputs: Vec<(Vec<Input>, Option<i64>)>,
    results: Vec<String>,
    /// When something went wrong for an id, and when its input was written.
    faults: Vec<(String, i64, i64)>,
    has_lost_records: bool,
    has_deleted_unread: bool,
}

fn now_ms() -> i64 {
    Clock::system().now().wall_ms
}

/// Returns a time that is later than all that has happened, and earlier than all that follows.
fn mark() -> i64 {
    let before = now_ms();
    until("the clock goes on", || now_ms() > before + 1);
    before + 1
}

/// Writes the ids as keys and values, and returns their first offset.
fn write(client: &mut Client, (topic, part): (&str, i32), ids: &[String], txn: Option<(&str, Pid)>) -> i64 {
    let records = ids.iter().map(|id| (Some(id.clone().into_bytes()), Some(id.clone().into_bytes()))).collect();
    let empty = txn.map_or_else(|| Batch::plain(0), |(_, owner)| Batch::transactional(owner, 0, 0));
    if let Some((id, owner)) = txn {
        assert_eq!(client.add_partitions(id, owner, &[(topic, part)]), [0]);
    }
    // The timestamps of a batch count up, and none may lie in the future.
    let timestamp = now_ms();
    until("the clock goes on", || now_ms() >= timestamp + ids.len() as i64);
    let appended = client.produce(topic, part, txn.map(|(id, _)| id), &Batch { records, timestamp, ..empty });
    assert_eq!(appended.code, 0);
    appended.base_offset
}

impl Service {
    fn new(client: &mut Client, seed: u64, dice: &mut Dice) -> Self {
        let traits = Traits {
            is_transactional: !dice.once_in(4),
            is_faulty: dice.once_in(2),
            repeats_ids: dice.once_in(3),
            starts_late: dice.once_in(5),
        };
        let inputs = vec![(Vec::new(), None); 1 + dice.index(2)];
        let (results, faults) = (Vec::new(), Vec::new());
        let mut service =
            Self { seed, traits, inputs, results, faults, has_lost_records: false, has_deleted_unread: false };
        assert_eq!(client.create_topic(&service.name("in"), i32::try_from(service.inputs.len()).unwrap()), 0);
        assert_eq!(client.create_topic(&service.name("out"), RESULT_PARTITIONS), 0);
        let [inputs, results] = ["in", "out"].map(|what| service.name(what));
        let rule = format!("--match key --inputs {inputs} --results {results} --within 0");
        assert_eq!(client.alter_keys((32, &service.name("group")), &[("audit.rule.default", 0, Some(&rule))]), 0);
        if traits.starts_late {
            service.feed(client, dice);
            service.inputs.iter_mut().flat_map(|(all, _)| all).for_each(|input| input.is_before_start = true);
        }
        service
    }

    fn name(&self, what: &str) -> String {
        format!("{what}-{}", self.seed)
    }

    fn act(&mut self, client: &mut Client, dice: &mut Dice) {
        for _ in 0..4 {
            match dice.roll(20) {
                0 if self.inputs.len() < 3 => {
                    self.inputs.push((Vec::new(), None));
                    let count = i32::try_from(self.inputs.len()).unwrap();
                    assert_eq!(client.create_partitions(3, &[(&self.name("in"), count)], false)[0].1, 0);
                }
                1 | 2 if self.traits.is_faulty => self.reset(client, dice),
                0..=7 => self.feed(client, dice),
                _ => self.process(client, dice),
            }
        }
    }

    fn feed(&mut self, client: &mut Client, dice: &mut Dice) {
        let part = dice.index(self.inputs.len());
        let count = 1 + dice.roll(4);
        let ids: Vec<String> =
            (0..count).map(|_| if self.traits.repeats_ids { dice.roll(6) } else { dice.draw() }.to_string()).collect();
        let (shop, written_ms) = (self.name("shop"), now_ms());
        let txn = dice.once_in(2).then(|| (shop.as_str(), client.patient_owner(&shop)));
        let first = write(client, (&self.name("in"), i32::try_from(part).unwrap()), &ids, txn);
        let commits = txn.is_none() || !dice.once_in(4);
        txn.into_iter().for_each(|(id, owner)| client.end_txn_surely(id, owner, commits));
        let new = (first..).zip(ids).map(|(offset, id)| Input { offset, id, written_ms, is_before_start: false });
        self.inputs[part].0.extend(new.filter(|_| commits));
    }

    fn process(&mut self, client: &mut Client, dice: &mut Dice) {
        let part = dice.index(self.inputs.len());
        let (all, committed) = &self.inputs[part];
        let waiting = all.iter().filter(|input| Some(input.offset) >= *committed && !input.is_before_start);
        let batch: Vec<Input> = waiting.take(1 + dice.index(3)).cloned().collect();
        let Some(end) = batch.last().map(|input| input.offset + 1) else { return };
        let mut ids: Vec<String> = batch.iter().map(|input| input.id.clone()).collect();
        let hit = &batch[dice.index(batch.len())];
        let fault = match dice.roll(if self.traits.is_faulty { 12 } else { 1 }) {
            1 => Some(ids.remove(ids.iter().position(|id| *id == hit.id).unwrap())),
            2 => Some(hit.id.clone()).inspect(|id| ids.push(id.clone())),
            3 => Some(format!("no input {}", dice.draw())).inspect(|id| ids.push(id.clone())),
            _ => None,
        };
        let (group, began_ms) = (self.name("group"), now_ms());
        let txn = self.traits.is_transactional.then(|| (group.as_str(), client.patient_owner(&group)));
        if !ids.is_empty() {
            write(client, (&self.name("out"), dice.pick(&[0, 1])), &ids, txn);
        }
        let (topic, index) = (self.name("in"), i32::try_from(part).unwrap());
        if let Some((id, owner)) = txn {
            assert_eq!(client.add_offsets(id, owner, &group), 0);
            assert_eq!(client.txn_offset_commit(id, owner, &group, &Member::default(), (&topic, index, end)), 0);
            let commits = !dice.once_in(5);
            client.end_txn_surely(id, owner, commits);
            if !commits {
                return;
            }
        } else {
            assert_eq!(client.offset_commit(&group, &Member::default(), &topic, index, end), 0);
        }
        self.faults.extend(fault.map(|id| (id, began_ms, hit.written_ms)));
        self.results.extend(ids);
        self.inputs[part].1 = Some(end);
    }

    fn reset(&mut self, client: &mut Client, dice: &mut Dice) {
        let part = dice.index(self.inputs.len());
        let (all, Some(from)) = &self.inputs[part] else { return };
        let to = all[dice.index(all.len())].offset + 1;
        let crossed = all.iter().filter(|input| (to.min(*from)..to.max(*from)).contains(&input.offset));
        self.faults.extend(crossed.map(|input| (input.id.clone(), now_ms(), input.written_ms)));
        let index = i32::try_from(part).unwrap();
        assert_eq!(client.offset_commit(&self.name("group"), &Member::default(), &self.name("in"), index, to), 0);
        self.inputs[part].1 = Some(to);
        self.inputs[part].0.iter_mut().for_each(|input| input.is_before_start &= input.offset < to);
    }

    /// Retention or compaction takes records of one side.
    fn lose_records(&mut self, client: &mut Client, dice: &mut Dice) {
        let is_input = dice.once_in(2);
        let topic = self.name(if is_input { "in" } else { "out" });
        let parts = if is_input { i32::try_from(self.inputs.len()).unwrap() } else { RESULT_PARTITIONS };
        self.has_lost_records = true;
        if self.traits.repeats_ids && dice.once_in(2) {
            assert_eq!(client.set_topic(&topic, &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")]), 0);
            let is_compacted = |all: Vec<String>| BTreeSet::from_iter(&all).len() == all.len();
            return until("compaction", || {
                (0..parts).all(|part| is_compacted(client.read_all(&topic, part, Isolation::ReadCommitted)))
            });
        }
        let part = dice.pick(&Vec::from_iter(0..parts));
        let offsets: Vec<i64> =
            client.read_from((&topic, part), 0, Isolation::ReadCommitted).iter().map(|(offset, _)| *offset).collect();
        // Retention takes the oldest records, so a low offset is likelier.
        let Some(last) = offsets.get(dice.index(offsets.len() + 1).min(dice.index(offsets.len() + 1))) else { return };
        assert_eq!(client.delete_records(2, &topic, part, last + 1).0, 0);
        self.has_deleted_unread = is_input && self.inputs[usize::try_from(part).unwrap()].1 <= Some(*last);
    }

    /// Returns the ids whose counts are wrong, each with its results less the inputs that it must or may have.
    fn wrong_ids(&self) -> BTreeMap<String, i64> {
        let mut counts: BTreeMap<&String, [i64; 3]> = BTreeMap::new();
        for (all, committed) in &self.inputs {
            for input in all {
                let [owed, inputs, _] = counts.entry(&input.id).or_default();
                *owed += i64::from(Some(input.offset) < *committed && !input.is_before_start);
                *inputs += 1;
            }
        }
        self.results.iter().for_each(|id| counts.entry(id).or_default()[2] += 1);
        let off =
            |(id, [owed, inputs, results]): (&String, [i64; 3])| (id.clone(), results - results.clamp(owed, inputs));
        counts.into_iter().map(off).filter(|(_, off)| *off != 0).collect()
    }

    /// Waits until the broker's own check has found what the model has. It may call a skipped start missing or unverified.
    fn check_stored(&self, broker: &TestBroker) {
        let wrong = self.wrong_ids();
        let [missing, extra] = [-1, 1].map(|sign| wrong.values().map(|off| (off * sign).max(0)).sum::<i64>());
        let (mut status, began_ms) = (Value::Null, now_ms());
        let is_right = |status: &Value| {
            let count = |name: &str| status[name].as_i64().unwrap_or(0);
            let lacking = count("missing") + count("unverified");
            // An extra result stays a finding if another input with its id comes later.
            let is_exact = !self.traits.starts_late && !self.traits.repeats_ids && count("unverified") == 0;
            count("checked_unix_ms") > 0
                && (self.traits.is_faulty || self.traits.starts_late || lacking + count("extra") == 0)
                && (!is_exact || [count("missing"), count("extra")] == [missing, extra])
        };
        while !is_right(&status) {
            assert!(now_ms() < began_ms + 60_000, "seed {}: {status}, and not {wrong:?}\n{self:?}", self.seed);
            status = super::stored_audits::status(broker, &self.name("group"));
        }
    }

    /// Returns the exit code.
    fn check(&self, broker: &TestBroker, since_ms: Option<i64>) -> i32 {
        let since = since_ms.map(|ms| format!(" --since {ms}")).unwrap_or_default();
        let [group, inputs, results] = ["group", "in", "out"].map(|what| self.name(what));
        let said = ask(
            broker.address(),
            &format!("group audit {group} --match key --inputs {inputs} --results {results} --within 0 --json{since}"),
        );
        let context = format!("seed {}{since}: {}{}\n{self:?}", self.seed, said.stdout, said.stderr);
        let report: Value = serde_json::from_str(&said.stdout).expect(&context);
        let (code, wrong) = (said.code.unwrap(), self.wrong_ids());
        let findings = report["findings"].as_array().unwrap();
        for finding in findings {
            let off = finding["id"].as_str().and_then(|id| wrong.get(id)).copied().unwrap_or(0);
            let count = finding["count"].as_i64().unwrap();
            let is_true = match finding["verdict"].as_str().unwrap() {
                "missing" => count <= -off,
                "extra" => count <= off,
                "skipped" => self.has_deleted_unread,
                verdict => verdict == "unverified",
            };
            assert!(is_true, "a false finding: {finding}; {context}");
        }
        assert!(code != 1 || !wrong.is_empty() || self.has_deleted_unread, "a right run is accused: {context}");

        // An audit speaks only of its window. Without the history, that has the inputs that were written in it.
        let from_ms = report["since_unix_ms"].as_i64().unwrap_or(0);
        let is_by_commits = self.traits.is_transactional && !self.has_lost_records && self.faults.len() == 1;
        let is_within = |(_, at_ms, written_ms): &(String, i64, i64)| {
            *at_ms >= from_ms && (is_by_commits || *written_ms >= from_ms)
        };
        let is_hidden = |id: &String| self.faults.iter().filter(|fault| fault.0 == *id).any(|fault| !is_within(fault));
        assert!(code != 0 || wrong.keys().all(is_hidden), "a wrong run passes: {context}");

        let has_passed = self.inputs.iter().any(|(_, committed)| committed.is_some());
        if !self.has_lost_records && !self.traits.starts_late && since_ms.is_none() && has_passed {
            let listed: BTreeSet<&str> = findings.iter().filter_map(|finding| finding["id"].as_str()).collect();
            let pairs_nothing = report["doubts"].to_string().contains("No result has the id of any input");
            assert!(
                pairs_nothing || listed.into_iter().eq(wrong.keys()),
                "other findings than the model's {wrong:?}: {context}"
            );
            assert_eq!(code == 0, wrong.is_empty(), "{context}");
        }
        code
    }
}

fn start(change: impl FnOnce(&mut oncelog_config::Config)) -> TestBroker {
    TestBroker::with(|config| {
        config.topics.compaction_check_interval_ms = 20;
        config.groups.audit_interval_ms = 500;
        config.durability = oncelog_config::Durability::Relaxed;
        change(config);
    })
}

/// Returns how often each exit code came.
fn play(seeds: &[u64], restores: bool) -> [usize; 4] {
    let place = TempDir::new().unwrap();
    let mut broker = start(|_| {});
    let mut client = broker.connect();
    let mut all: Vec<(Dice, Service)> = Vec::new();
    for seed in seeds {
        let mut dice = Dice::new(*seed);
        let service = Service::new(&mut client, *seed, &mut dice);
        all.push((dice, service));
    }
    let act = |client: &mut Client, all: &mut Vec<(Dice, Service)>| {
        all.iter_mut().for_each(|(dice, service)| service.act(client, dice))
    };
    (0..2).for_each(|_| act(&mut client, &mut all));
    let since_ms = mark();
    act(&mut client, &mut all);
    if restores {
        let [backup, data] = ["backup", "data"].map(|name| place.path().join(name));
        well(&["backup", text(&backup), "--admin", &broker.admin().to_string()]);
        all.iter_mut().for_each(|(dice, service)| service.clone().act(&mut client, dice));
        well(&["restore", text(&backup), text(&data)]);
        broker = start(|config| config.data_dir = data);
        client = broker.connect();
    }
    (0..2).for_each(|_| act(&mut client, &mut all));
    let mut codes = [0; 4];
    for (dice, service) in &mut all {
        let mut check =
            |service: &Service, since_ms| codes[usize::try_from(service.check(&broker, since_ms)).unwrap()] += 1;
        check(service, None);
        service.check_stored(&broker);
        if dice.once_in(2) {
            check(service, Some(since_ms));
        } else {
            service.lose_records(&mut client, dice);
            check(service, dice.once_in(3).then_some(since_ms));
        }
    }
    codes
}

#[test]
fn no_wrong_run_passes_and_no_right_run_is_accused() {
    let seeds: Vec<u64> = dice::seeds(48).collect();
    side_by_side(seeds.chunks(24).enumerate(), |(index, seeds)| {
        // A cluster has another kind of restore.
        let codes = play(seeds, index % 2 == 1 && !crate::cluster::is_mode_of_this_test());
        println!("exit codes 0 to 3: {codes:?}");
        assert!([0, 1, 3].iter().all(|code| codes[*code] > 0), "the runs do not have every outcome: {codes:?}");
    });
}
