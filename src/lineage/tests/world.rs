//! A topic, a service and the history that a broker would write of them.

use std::fmt;
use std::ops::Range;

use serde_json::{Value, json};

use crate::marks::{self, Lack, Mark, Matching, Output, Records, Seen};
use crate::verdicts::{Audit, Bounds, Extent, Report, Scope, Source, Step};
use oncelog_engine::SortedMap;
use oncelog_engine::dice::Dice;
use oncelog_engine::history::HistoryRecord;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Results {
    One,
    Rekeyed,
    Two,
    Filtered,
    /// One for each key in a transaction, with the count of that key so far.
    Totals,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keys {
    Unique,
    Few,
    None,
}

#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each is drawn by itself")]
pub(crate) struct Program {
    pub(crate) results: Results,
    pub(crate) keys: Keys,
    pub(crate) has_traces: bool,
    pub(crate) has_fresh_values: bool,
}

#[derive(Debug, Clone, Copy)]
struct Message {
    id: u64,
    key: Option<u64>,
    value: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Log {
    /// Each record with how often it was processed. `None` is a marker.
    offsets: Vec<Option<(Message, u32)>>,
    start: usize,
    position: usize,
    committed: Option<usize>,
}

#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct World {
    pub(crate) program: Program,
    pub(crate) logs: Vec<Log>,
    history: Vec<(Value, Vec<Message>)>,
    totals: SortedMap<Option<u64>, u64>,
    counter: u64,
    instance: u32,
    pub(crate) was_reset: bool,
    pub(crate) has_forgotten: bool,
    /// Whether input before a partition's first commit may be lost with no aborted result to name it.
    pub(crate) has_unknown_loss: bool,
}

fn signed(offset: usize) -> i64 {
    offset.try_into().unwrap()
}

impl World {
    pub(crate) fn new(program: Program, partitions: usize) -> Self {
        Self {
            program,
            logs: (0..partitions).map(|_| Log::default()).collect(),
            history: Vec::new(),
            totals: SortedMap::new(),
            counter: 100,
            instance: 0,
            was_reset: false,
            has_forgotten: false,
            has_unknown_loss: false,
        }
    }

    /// Iterates over the partition and offset of each record, and how often it was processed.
    pub(crate) fn records(&self) -> impl Iterator<Item = (usize, usize, u32)> {
        self.logs.iter().enumerate().flat_map(|(partition, log)| {
            log.offsets.iter().enumerate().filter_map(move |(offset, it)| Some((partition, offset, it.as_ref()?.1)))
        })
    }

    fn add_entry(&mut self, id: &str, outcome: &str, mut entry: Value, results: Vec<Message>) {
        let time = self.history.len() * 10;
        let common = json!({
            "id": id, "producer": [1, 0], "outcome": outcome, "began_unix_ms": time, "ended_unix_ms": time + 1,
            "topic_ids": { "in": "in-id", "out": "out-id" },
        });
        entry.as_object_mut().unwrap().extend(common.as_object().unwrap().clone());
        self.history.push((entry, results));
    }

    pub(crate) fn feed(&mut self, partition: usize, count: usize, dice: &mut Dice) {
        let first = self.logs[partition].offsets.len();
        for _ in 0..count {
            self.counter += 1;
            let key = match self.program.keys {
                Keys::Unique => Some(self.counter),
                Keys::Few => Some(dice.roll(3)),
                Keys::None => None,
            };
            self.logs[partition].offsets.push(Some((Message { id: self.counter, key, value: dice.roll(2) }, 0)));
        }
        if dice.once_in(2) {
            self.logs[partition].offsets.push(None);
            let entry = json!({ "read": {}, "wrote": { "in": [[partition, first, first + count]] } });
            self.add_entry("feeder", "committed", entry, Vec::new());
        }
    }

    /// Takes up to `most` records from each partition. Returns their results, and the entry without its outcome.
    fn work(&mut self, most: usize, commits: bool) -> Option<(Value, Vec<Message>)> {
        let mut inputs = Vec::new();
        let mut read = Vec::new();
        let mut expired = Vec::new();
        for (partition, log) in self.logs.iter_mut().enumerate() {
            let unread = log.offsets.iter_mut().enumerate().skip(log.position.max(log.start));
            let before = inputs.len();
            for (offset, (message, times)) in unread.filter_map(|(at, it)| Some((at, it.as_mut()?))).take(most) {
                inputs.push(*message);
                *times += u32::from(commits);
                log.position = offset + 1;
            }
            if inputs.len() > before {
                read.push(json!([partition, log.committed, log.position]));
                expired.extend(log.committed.filter(|at| *at < log.start).map(|at| json!([partition, at, log.start])));
                log.committed = Some(log.position).filter(|_| commits).or(log.committed);
            }
        }
        let results = self.process(&inputs, commits);
        let entry = json!({
            "read": { "service": { "in": read } }, "expired": { "service": { "in": expired } }, "wrote": { "out": [[0, 0, 1]] },
        });
        (!inputs.is_empty()).then_some((entry, results))
    }

    fn process(&mut self, inputs: &[Message], commits: bool) -> Vec<Message> {
        let mut totals = self.totals.clone();
        let mut results = Vec::new();
        for &input in inputs {
            self.counter += 1;
            let result =
                Message { value: if self.program.has_fresh_values { self.counter } else { input.value }, ..input };
            match self.program.results {
                Results::One => results.push(result),
                Results::Rekeyed => results.push(Message { key: Some(input.id % 5 + 10), ..result }),
                Results::Two => results.extend([result, result]),
                Results::Filtered => results.extend((input.value == 1).then_some(result)),
                Results::Totals => {
                    *totals.entry(input.key).or_default() += 1;
                    results.retain(|other| other.key != input.key);
                    results.push(Message { value: totals[&input.key], ..input });
                }
            }
        }
        if commits {
            self.totals = totals;
        }
        results
    }

    pub(crate) fn commit(&mut self, most: usize) {
        if let Some((entry, results)) = self.work(most, true) {
            self.add_entry(&format!("service-{}", self.instance), "committed", entry, results);
        }
    }

    /// Only some of the results may have reached the broker, and the offsets may not have.
    pub(crate) fn abort(&mut self, most: usize, dice: &mut Dice) {
        let Some((mut entry, mut results)) = self.work(most, false) else { return };
        if dice.once_in(3) {
            results.retain(|_| dice.once_in(2));
            self.has_unknown_loss |= self.logs.iter().any(|log| log.committed.is_none());
        }
        if dice.once_in(2) {
            entry["read"] = json!({});
        }
        self.add_entry(&format!("service-{}", self.instance), "aborted", entry, results);
    }

    pub(crate) fn restart(&mut self) {
        for log in &mut self.logs {
            log.position = log.committed.unwrap_or(0);
        }
    }

    pub(crate) fn restart_with_new_id(&mut self) {
        self.instance += 1;
        self.restart();
    }

    pub(crate) fn reset(&mut self, partition: usize, dice: &mut Dice) {
        let log = &mut self.logs[partition];
        let Some(from) = log.committed else { return };
        let to = log.start + dice.index(log.offsets.len() - log.start + 1);
        log.committed = Some(to);
        let moved = json!({
            "moved": "reset", "group": "service", "at_unix_ms": 0, "offsets": { "in": [[partition, from, to]] },
            "topic_ids": { "in": "in-id" },
        });
        self.history.push((moved, Vec::new()));
        self.was_reset = true;
        self.restart();
    }

    /// Nobody can know whether a group had begun when records before its first commit were deleted.
    pub(crate) fn delete(&mut self, partition: usize, spares_unread: bool, dice: &mut Dice) {
        let log = &mut self.logs[partition];
        let Some(committed) = log.committed else { return };
        let markers = log.offsets.iter().skip(committed).take_while(|it| it.is_none()).count();
        let most = if spares_unread { committed + markers } else { log.offsets.len() };
        log.start = log.start.max(most.saturating_sub(dice.index(3)));
    }

    fn seen(&self, offset: usize, Message { id, key, value }: Message, is_declared: bool) -> Seen {
        Seen {
            offset: signed(offset),
            trace: self.program.has_traces.then(|| Mark::of(("trace", id))),
            key: key.filter(|_| !is_declared).map(Mark::of),
            content: Mark::of((key, value)),
        }
    }

    fn read(&self, partition: i32, offsets: Range<i64>, is_declared: bool) -> Records {
        let log = &self.logs[usize::try_from(partition).unwrap()];
        let kept = log.offsets.iter().enumerate().skip(log.start).filter(|(at, _)| offsets.contains(&signed(*at)));
        let deleted = offsets.start..offsets.end.min(signed(log.start));
        Records {
            seen: kept.filter_map(|(at, it)| Some(self.seen(at, it.as_ref()?.0, is_declared))).collect(),
            lack: (!deleted.is_empty()).then_some((deleted, Lack::Deleted)),
        }
    }

    fn fill(&self, mut step: Step, is_declared: bool) -> Step {
        for read in step.reads.iter_mut().filter(|read| read.extent != Extent::Nothing) {
            read.found = self.read(read.source.partition, read.offsets.clone(), is_declared);
        }
        if step.wants_results {
            let (_, written) = &self.history[usize::try_from(step.number).unwrap()];
            let output = |it: &Message| Output { topic: Mark::of("out"), seen: self.seen(0, *it, is_declared) };
            step.results = marks::Results { outputs: written.iter().map(output).collect(), lack: None };
        }
        step
    }

    pub(crate) fn audit(&self, declared: Option<Matching>, window: usize) -> Report {
        let is_declared = declared.is_some();
        let scope = Scope { group: "service".to_owned(), declared, is_whole: true, since: None, reads_from: 0, window };
        let mut audit = Audit::new(scope);
        let records = || self.history.iter().map(|(json, _)| HistoryRecord::read(json.to_string().as_bytes()));
        for (number, record) in (0..).zip(records()) {
            for step in audit.steps(number, record) {
                audit.apply(self.fill(step, is_declared));
            }
        }
        let bounds = |(partition, log): (i32, &Log)| Bounds {
            source: Source { topic: "in".to_owned(), topic_id: "in-id".to_owned(), partition },
            log: signed(log.start)..signed(log.offsets.len()),
            committed: log.committed.map(signed),
        };
        let last = audit.last_steps(&(0..).zip(&self.logs).map(bounds).collect::<Vec<_>>(), true);
        audit.apply(self.fill(last, is_declared));
        if audit.needs_recall() {
            for record in records() {
                if let HistoryRecord::Entry(entry) = record {
                    audit.recall(&entry);
                }
            }
        }
        audit.report(Vec::new())
    }
}

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:?}", self.program)?;
        self.logs.iter().try_for_each(|log| writeln!(f, "{log:?}"))?;
        self.history.iter().enumerate().try_for_each(|(number, (json, results))| {
            writeln!(f, "{number} {} {} {}{} {results:?}", json["id"], json["outcome"], json["read"], json["offsets"])
        })
    }
}
