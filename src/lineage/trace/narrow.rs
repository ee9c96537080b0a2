//! Relates the results of one transaction to its inputs by a trace id or a key that only one of the inputs has.

use oncelog_engine::SortedMap;

use super::RecordFacts;
use crate::counted;

/// What a result has in common with exactly one input, in the order of preference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SharedMark {
    Trace,
    Key,
    Both,
}

type Marks = (Option<u64>, Option<u64>);

/// The input that has each mark, or `None` if several have it.
pub(super) struct InputMarks<'a>(SortedMap<Marks, Option<&'a RecordFacts>>);

fn marks(&RecordFacts { trace, key_hash, .. }: &RecordFacts) -> impl Iterator<Item = (SharedMark, Marks)> {
    let all = [
        trace.map(|_| (SharedMark::Trace, (trace, None))),
        key_hash.map(|_| (SharedMark::Key, (None, key_hash))),
        trace.and(key_hash).map(|_| (SharedMark::Both, (trace, key_hash))),
    ];
    all.into_iter().flatten()
}

impl<'a> InputMarks<'a> {
    pub(super) fn of(inputs: &'a [RecordFacts]) -> Self {
        let mut all = SortedMap::new();
        for input in inputs {
            for (_, mark) in marks(input) {
                all.insert(mark, Some(input).filter(|_| !all.contains_key(&mark)));
            }
        }
        Self(all)
    }

    pub(super) fn input_of(&self, result: &RecordFacts) -> Option<(SharedMark, &'a RecordFacts)> {
        marks(result).find_map(|(kind, mark)| Some((kind, (*self.0.get(&mark)?)?)))
    }

    pub(super) fn shared(&self, input: &RecordFacts, result: &RecordFacts) -> Option<SharedMark> {
        self.input_of(result).filter(|(_, found)| found.is(input)).map(|(mark, _)| mark)
    }
}

impl SharedMark {
    pub(super) fn words(self) -> &'static str {
        match self {
            Self::Trace => "has the same trace id",
            Self::Key => "has the same key",
            Self::Both => "has the same trace id and key",
        }
    }
}

pub(super) fn left_out(count: usize, noun: &str) -> String {
    if count == 0 { String::new() } else { format!("; left out: {} of the transaction", counted(count as u64, noun)) }
}
