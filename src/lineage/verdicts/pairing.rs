//! Pairs the inputs of one commit with its results, and learns from all commits how far such a pair can be trusted.

use oncelog_engine::{SortedMap, SortedSet};

use crate::marks::{Mark, Output, Seen};

/// So many results must differ before one that equals an aborted result is taken for its repetition.
const SAMPLE: std::ops::Range<usize> = 20..1_000;

/// How the results of its own commit answer an input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    None,
    /// Its mark has fewer results than inputs. The latest inputs get this answer, and the others none.
    Short,
    /// Its mark has enough results only in all topics together, as with a dead letter.
    Summed,
    /// Several inputs have its mark, and one topic has as many results with it.
    Repeated,
    Single,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Input {
    pub(super) seen: Seen,
    pub(super) answer: Answer,
    pub(super) is_traced: bool,
    /// The topic with most of its results.
    pub(super) topic: Option<Mark>,
}

/// By how many the results with a mark exceed the inputs with it.
pub(super) struct Imbalance {
    pub(super) mark: Mark,
    pub(super) surplus: i64,
    pub(super) topic: Option<Mark>,
}

#[derive(Default)]
pub(super) struct Pairing {
    /// The results in the topic that has most, less the inputs.
    pub(super) surplus: i64,
    pub(super) imbalances: Vec<Imbalance>,
}

/// What the group's program has been seen to do.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is seen by itself")]
pub(super) struct Habits {
    /// A mark had more results in one topic than it had inputs.
    pub(super) doubles: bool,
    /// A mark had more results in all topics than it had inputs.
    spreads: bool,
    /// A commit had more results in one topic than it had inputs.
    pub(super) exceeds: bool,
    pub(super) carries_traces: bool,
    /// A commit had two results with one topic and key, which a cache would have joined.
    pub(super) repeats_keys: bool,
    /// An input that no abort can have lost had no result.
    pub(super) omits: bool,
    /// The topics in which a result had a key that no input had. A key there that equals an input's says nothing.
    pub(super) rekeyed: SortedSet<Mark>,
    /// The commits with as many results as inputs.
    pub(super) even_commits: u64,
    /// The trace ids, the keys and the contents of its first results, and how many results those were.
    samples: [SortedSet<Mark>; 3],
    pub(super) sampled: usize,
}

#[derive(Default)]
struct Tally {
    inputs: i64,
    by_topic: Vec<(Mark, i64)>,
    /// The inputs that have got their answer.
    answered: i64,
}

impl Tally {
    fn add_result(&mut self, topic: Mark) {
        match self.by_topic.iter_mut().find(|(known, _)| *known == topic) {
            Some((_, count)) => *count += 1,
            None => self.by_topic.push((topic, 1)),
        }
    }

    fn fullest(&self) -> Option<&(Mark, i64)> {
        self.by_topic.iter().max_by_key(|(_, count)| *count)
    }

    fn most(&self) -> i64 {
        self.fullest().map_or(0, |(_, count)| *count)
    }

    fn sum(&self) -> i64 {
        self.by_topic.iter().map(|(_, count)| count).sum()
    }
}

impl Input {
    pub(super) fn of(seen: Seen) -> Self {
        Self { seen, answer: Answer::None, is_traced: false, topic: None }
    }

    fn mark(&self) -> Option<Mark> {
        if self.is_traced { self.seen.trace } else { self.seen.key.or(self.seen.trace) }
    }
}

impl Habits {
    /// Gives each input its answer. Nothing is learned from a commit unless `has_all_inputs`.
    pub(super) fn pair(&mut self, inputs: &mut [Input], outputs: &[Output], has_all_inputs: bool) -> Pairing {
        let written_traces = sorted(outputs.iter().filter_map(|output| output.seen.trace));
        for input in &mut *inputs {
            input.is_traced = has(&written_traces, input.seen.trace);
        }
        let traced = || inputs.iter().filter(|input| input.is_traced);
        let traces = sorted(traced().filter_map(|input| input.seen.trace));
        let keys_of_traced = sorted(traced().filter_map(|input| input.seen.key));
        self.carries_traces |= !traces.is_empty();
        for Output { topic, seen } in outputs.iter().take(SAMPLE.end - self.sampled) {
            for (sample, mark) in self.samples.iter_mut().zip([seen.trace, seen.key, Some(seen.content)]) {
                sample.extend(mark.map(|mark| Mark::of((topic, mark))));
            }
            self.sampled += 1;
        }
        if !self.repeats_keys && outputs.len() > 1 {
            self.repeats_keys = !sorted(outputs.iter().map(Output::entity)).is_sorted_by(|one, next| one < next);
        }
        if has_all_inputs {
            let keys = sorted(inputs.iter().filter_map(|input| input.seen.key));
            let foreign = outputs.iter().filter(|output| output.seen.key.is_some() && !has(&keys, output.seen.key));
            self.rekeyed.extend(foreign.map(|output| output.topic));
        }
        let mut tallies: SortedMap<Mark, Tally> = SortedMap::new();
        let mut all = Tally { inputs: inputs.len() as i64, ..Tally::default() };
        for mark in inputs.iter().filter_map(Input::mark) {
            tallies.entry(mark).or_default().inputs += 1;
        }
        for Output { topic, seen } in outputs {
            all.add_result(*topic);
            let mark = if seen.key.is_none() || has(&traces, seen.trace) {
                seen.trace
            } else {
                seen.key.filter(|_| !self.rekeyed.contains(topic) && !has(&keys_of_traced, seen.key))
            };
            if let Some(mark) = mark {
                tallies.entry(mark).or_default().add_result(*topic);
            }
        }
        if has_all_inputs {
            self.learn(&all, &tallies);
        }
        for input in inputs.iter_mut().rev() {
            if let Some(tally) = input.mark().and_then(|mark| tallies.get_mut(&mark)) {
                input.topic = tally.fullest().map(|(topic, _)| *topic);
                input.answer = self.answer(tally);
                tally.answered += 1;
            }
        }
        let imbalances = tallies.iter().map(|(mark, tally)| Imbalance {
            mark: *mark,
            surplus: self.results_of(tally) - tally.inputs,
            topic: tally.fullest().map(|(topic, _)| *topic),
        });
        Pairing { surplus: all.most() - all.inputs, imbalances: imbalances.filter(|it| it.surplus != 0).collect() }
    }

    fn learn(&mut self, all: &Tally, tallies: &SortedMap<Mark, Tally>) {
        self.exceeds |= all.most() > all.inputs;
        self.even_commits += u64::from(all.inputs > 0 && all.most() == all.inputs);
        for tally in tallies.values().filter(|tally| tally.inputs > 0) {
            self.doubles |= tally.most() > tally.inputs;
            self.spreads |= tally.sum() > tally.inputs;
        }
    }

    fn results_of(&self, tally: &Tally) -> i64 {
        if self.spreads { tally.most() } else { tally.most().max(tally.sum().min(tally.inputs)) }
    }

    fn answer(&self, tally: &Tally) -> Answer {
        let results = self.results_of(tally);
        if tally.answered >= results {
            Answer::None
        } else if results < tally.inputs {
            Answer::Short
        } else if tally.inputs == 1 {
            Answer::Single
        } else if tally.most() >= tally.inputs {
            Answer::Repeated
        } else {
            Answer::Summed
        }
    }

    /// Returns whether the results differ in their trace ids, in their keys, and in their contents.
    pub(super) fn distinct(&self) -> [bool; 3] {
        self.samples.each_ref().map(|sample| self.sampled >= SAMPLE.start && sample.len() == self.sampled)
    }

    /// Whether the input surely has a result. Two results of one input must not pass for those of two.
    pub(super) fn has_result(&self, input: &Input) -> bool {
        let is_counted = match input.answer {
            Answer::None | Answer::Short => false,
            Answer::Summed => !self.spreads,
            Answer::Repeated => !self.doubles,
            Answer::Single => true,
        };
        is_counted && (input.is_traced || input.topic.is_some_and(|topic| !self.rekeyed.contains(&topic)))
    }
}

fn sorted(marks: impl Iterator<Item = Mark>) -> Vec<Mark> {
    let mut marks: Vec<Mark> = marks.collect();
    marks.sort_unstable();
    marks
}

fn has(sorted: &[Mark], mark: Option<Mark>) -> bool {
    mark.is_some_and(|mark| sorted.binary_search(&mark).is_ok())
}
