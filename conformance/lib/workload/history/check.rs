//! The checks that run when all clients are paused and everything has been read.

use std::collections::{BTreeMap, BTreeSet};

use super::{Ack, AnomalyKind, Attempt, History, Kind, KnownOutcome, Part, Topic, Value, View};

/// The broker's state while all clients are paused.
#[derive(Debug, Clone, Default)]
pub struct Rest {
    /// The last stable offset and high watermark of each partition.
    pub ends: Vec<(Part, i64, i64)>,
    /// The transactional ids with an unfinished transaction, and their states.
    pub open: Vec<String>,
    /// The processors' group and its committed offset in each partition.
    pub processors: (String, BTreeMap<i32, i64>),
    /// The committed offset of each client that has its own group.
    pub own: BTreeMap<String, i64>,
}

impl History {
    /// Checks all attempts since the last check. [`History::read`] must have covered each partition in both views, and
    /// the consumers must have had time to catch up.
    pub fn check(&mut self, rest: &Rest) {
        for (part, stable, high_watermark) in &rest.ends {
            if stable != high_watermark {
                self.wrong(
                    AnomalyKind::Stuck,
                    None,
                    format!("{part}: last stable offset {stable}, high watermark {high_watermark}"),
                );
            }
        }
        for open in &rest.open {
            self.wrong(AnomalyKind::Stuck, None, format!("not at rest: {open}"));
        }
        for number in self.checked..self.attempts.len() {
            self.check_attempt(number);
        }
        self.check_marks(&rest.own);
        self.check_processed(&rest.processors.1);
        self.check_consumers();
        self.checked = self.attempts.len();
    }

    /// Compares the lines of `consume --whole-transactions` with what was read. Each must be exactly one attempt, and each
    /// attempt that is shown as committed must have one line.
    pub fn check_recorded(&mut self, lines: &[Vec<(Part, i64)>]) {
        let mut committed: BTreeMap<usize, BTreeSet<(Part, i64)>> = BTreeMap::new();
        for place in &self.shown {
            let attempt = self.log[place].attempt;
            if self.attempts[attempt].kind == Kind::Transaction {
                committed.entry(attempt).or_default().insert(*place);
            }
        }
        for line in lines {
            let value = line.first().and_then(|place| self.log.get(place)).copied();
            let places = value.and_then(|value| committed.remove(&value.attempt));
            if places.is_none_or(|places| places.len() != line.len() || !line.iter().all(|it| places.contains(it))) {
                self.wrong(AnomalyKind::Misrecorded, value, format!("no further committed transaction is {line:?}"));
            }
        }
        for attempt in committed.into_keys() {
            self.wrong(AnomalyKind::Misrecorded, Some(Value { attempt, n: 0 }), format!("{attempt} has no entry"));
        }
    }

    fn check_attempt(&mut self, number: usize) {
        let attempt = self.attempts[number].clone();
        let mut shown = 0;
        for (n, write) in attempt.writes.iter().enumerate() {
            let value = Value { attempt: number, n };
            let place = self.places.get(&value).copied();
            let committed = place.is_some_and(|place| self.shown.contains(&place));
            shown += usize::from(committed);
            match (write.ack, place) {
                (Ack::At(_), None) => self.wrong(AnomalyKind::LostWrite, Some(value), format!("{value} is nowhere")),
                (Ack::At(Some(reported)), Some((_, at))) if reported != at => {
                    self.wrong(AnomalyKind::Divergent, Some(value), format!("{value} is at {at}, not at {reported}"));
                }
                (Ack::At(_), Some(_)) if attempt.kind == Kind::Plain && !committed => {
                    self.wrong(AnomalyKind::LostWrite, Some(value), format!("{value} is not shown as committed"));
                }
                (Ack::None | Ack::At(_), Some(_)) if attempt.kind == Kind::Fenced => {
                    self.wrong(AnomalyKind::FencedWrite, Some(value), format!("{value} is stored"));
                }
                (Ack::None, None | Some(_)) | (Ack::At(_), Some(_)) => {}
            }
        }
        if attempt.kind == Kind::Transaction {
            self.check_whole(number, &attempt, shown);
        }
    }

    fn check_whole(&mut self, number: usize, attempt: &Attempt, shown: usize) {
        let all = attempt.writes.len();
        let first = Some(Value { attempt: number, n: 0 });
        match attempt.reported {
            KnownOutcome::Committed if shown == 0 && all > 0 => {
                self.wrong(AnomalyKind::LostWrite, first, format!("{number} is committed and nowhere shown"));
            }
            KnownOutcome::Aborted if shown > 0 => {
                self.wrong(
                    AnomalyKind::AbortedRead,
                    first,
                    format!("{number} is aborted and {shown} of {all} are shown"),
                );
            }
            KnownOutcome::Nothing | KnownOutcome::Committed if 0 < shown && shown < all => {
                self.wrong(AnomalyKind::Torn, first, format!("{shown} of {all} records of {number} are shown"));
            }
            KnownOutcome::Nothing | KnownOutcome::Committed | KnownOutcome::Aborted => {}
        }
    }

    /// A client's group offset must match its last visible transaction.
    fn check_marks(&mut self, own: &BTreeMap<String, i64>) {
        for number in self.checked..self.attempts.len() {
            let attempt = &self.attempts[number];
            let place = self.places.get(&Value { attempt: number, n: 0 });
            if let (Some(mark), true) = (attempt.mark, place.is_some_and(|place| self.shown.contains(place))) {
                self.marks.insert(attempt.who.clone(), mark);
            }
        }
        for (who, stands) in own {
            let due = self.marks.get(who).copied().unwrap_or(-1);
            let what =
                if *stands > due { AnomalyKind::OffsetsWithoutRecords } else { AnomalyKind::RecordsWithoutOffsets };
            if *stands != due {
                let staged = |attempt: &Attempt| attempt.who == *who && attempt.mark == Some((*stands).max(due));
                let value = self.attempts.iter().position(staged).map(|attempt| Value { attempt, n: 0 });
                self.wrong(what, value, format!("{who} stands at {stands}, its records at {due}"));
            }
        }
    }

    /// Exactly the records below the processors' offset must have a result.
    fn check_processed(&mut self, stands: &BTreeMap<i32, i64>) {
        for (number, stands) in stands {
            let (part, stands) = (Part { topic: Topic::In, number: *number }, (*stands).max(0));
            let from = self.processed.insert(*number, stands).unwrap_or(0).min(stands);
            let read = self.log.range((part, from)..(part, stands)).map(|((_, offset), _)| *offset);
            let without: Vec<_> = read.filter(|offset| !self.results.contains_key(&(*number, *offset))).collect();
            for offset in without {
                let detail = format!("the processors stand at {part} {stands}, and {offset} has no result");
                self.wrong(AnomalyKind::OffsetsWithoutRecords, None, detail);
            }
            let beyond: Vec<_> = self.results.range((*number, stands)..(*number, i64::MAX)).map(|(_, v)| *v).collect();
            for value in beyond {
                let detail = format!("the processors stand at {part} {stands}, before the source of {value}");
                self.wrong(AnomalyKind::RecordsWithoutOffsets, Some(value), detail);
            }
        }
    }

    /// The consumers must have received every visible record.
    fn check_consumers(&mut self) {
        for (view, part, offset, value) in self.not_consumed() {
            let detail = format!("the {view:?} consumer was not given {value} at {part} {offset}");
            self.wrong(AnomalyKind::Missed, Some(value), detail);
        }
        self.live.clear();
    }

    /// Returns the visible records since the last check that the consumers have not received.
    pub fn not_consumed(&self) -> Vec<(View, Part, i64, Value)> {
        let mut missed = Vec::new();
        for number in self.checked..self.attempts.len() {
            for n in 0..self.attempts[number].writes.len() {
                let value = Value { attempt: number, n };
                let Some((part, offset)) = self.places.get(&value).copied() else { continue };
                let shown = self.shown.contains(&(part, offset));
                let views = [View::Uncommitted, View::Committed].into_iter().take(1 + usize::from(shown));
                let gap = views.filter(|view| !self.live.contains(&(*view, part, offset)));
                missed.extend(gap.map(|view| (view, part, offset, value)));
            }
        }
        missed
    }
}
