//! Works out which markers were among lost batches, and which transactions have lost records.
//!
//! Without its marker, a transaction would stay open or end as its producer's next one does. So each transaction that
//! is open before lost offsets needs either proof that it continued, or a marker there with its true outcome.

use std::ops::Range;

use oncelog_engine::batch::{BatchHeader, add_sequence};
use oncelog_engine::partition::{AbortedTxn, OpenTransaction};
use oncelog_engine::{Offset, Outcome, Producer, SortedMap};

use super::{IncompleteTxn, RepairInputs, UnknownOutcome};

/// What a log's other files say about its transactions.
#[derive(Default)]
pub(super) struct Evidence {
    /// The entries of the transaction indexes, by producer id and the offset of the marker.
    pub(super) aborted: SortedMap<(i64, Offset), AbortedTxn>,
    /// Every abort below this offset has its entry.
    pub(super) listed_end: Offset,
    /// The open transactions in each valid snapshot, by producer id.
    pub(super) snapshots: SortedMap<Offset, SortedMap<i64, OpenTransaction>>,
}

/// The batches of one producer's transaction that no lost offsets separate.
struct Stretch {
    producer: Producer,
    first: Offset,
    last: Offset,
    /// The number of losses before the last batch.
    losses_before: usize,
    /// The number of losses before the producer's next batch, if there is one.
    losses_before_next: Option<usize>,
    state: Records,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Records {
    Complete,
    MayLackSome,
    LackSome,
    /// All are gone, and only a snapshot tells of the transaction.
    LackAll,
}

/// A producer's last batch or marker.
#[derive(Clone, Copy)]
struct Writer {
    epoch: i16,
    next_sequence: i32,
    /// The number of losses before it.
    losses: usize,
}

/// A marker that must be written at one of these offsets.
struct Wanted {
    producer: Producer,
    outcome: Outcome,
    offsets: Range<Offset>,
}

pub(super) struct Outcomes<'a> {
    evidence: &'a Evidence,
    state: &'a RepairInputs<'a>,
    /// The lost offsets that may have had markers, in order.
    losses: Vec<Range<Offset>>,
    writers: SortedMap<i64, Writer>,
    open: SortedMap<i64, Vec<Stretch>>,
    /// The snapshots below this offset have been compared with `open`.
    snapshots_from: Offset,
    wanted: Vec<Wanted>,
    resolved: Resolved,
}

#[derive(Default)]
pub(super) struct Resolved {
    pub(super) markers: SortedMap<Offset, (Producer, Outcome)>,
    pub(super) incomplete: Vec<IncompleteTxn>,
    pub(super) unknown: Vec<UnknownOutcome>,
    /// The producers for whose markers the lost offsets have no room, so what is known contradicts itself.
    pub(super) unplaced: Vec<i64>,
}

impl<'a> Outcomes<'a> {
    pub(super) fn new(evidence: &'a Evidence, state: &'a RepairInputs<'a>) -> Self {
        let losses = Vec::new();
        let writers = SortedMap::new();
        let open = SortedMap::new();
        let wanted = Vec::new();
        Self { evidence, state, losses, writers, open, snapshots_from: 0, wanted, resolved: Resolved::default() }
    }

    pub(super) fn open_producers(&self) -> Vec<Producer> {
        self.open.values().filter_map(|stretches| Some(stretches.last()?.producer)).collect()
    }

    /// Whether this is the next batch of a known producer.
    pub(super) fn is_next(&self, header: &BatchHeader) -> bool {
        let writer = self.writers.get(&header.producer_id);
        writer.is_some_and(|it| (it.epoch, it.next_sequence) == (header.producer_epoch, header.base_sequence))
    }

    /// Takes the log's next batch.
    pub(super) fn batch(&mut self, header: &BatchHeader, outcome: Option<Outcome>) {
        self.take(header, outcome, Records::Complete);
    }

    /// Takes the header of a batch whose records are lost.
    pub(super) fn emptied(&mut self, header: &BatchHeader) {
        self.take(header, None, Records::LackSome);
    }

    /// Takes lost offsets that may have had anything. The range is empty for a batch that was no marker.
    pub(super) fn lose(&mut self, offsets: Range<Offset>) {
        self.losses.push(offsets.clone());
        self.pass_snapshots(offsets.end);
    }

    fn take(&mut self, header: &BatchHeader, outcome: Option<Outcome>, state: Records) {
        let Some(producer) = header.producer() else { return };
        self.pass_snapshots(header.base_offset);
        let losses = self.losses.len();
        let before = self.writers.get(&producer.id).copied();
        let follows_loss = before.map_or(0, |before| before.losses) < losses;
        let mut writer = Writer { epoch: producer.epoch, next_sequence: 0, losses };
        if header.is_control() {
            writer.next_sequence = before.filter(|it| it.epoch == producer.epoch).map_or(0, |it| it.next_sequence);
            if follows_loss && outcome == Some(Outcome::Commit) && !self.open.contains_key(&producer.id) {
                self.report(producer.id, header.base_offset, outcome, Records::MayLackSome);
            }
            if let Some(outcome) = outcome {
                self.close(producer.id, Some((header.base_offset, outcome)));
            }
        } else {
            writer.next_sequence = add_sequence(header.last_sequence(), 1);
            let is_first = header.base_sequence == 0 && before.is_none_or(|it| it.epoch != producer.epoch);
            let is_next = self.is_next(header);
            let doubt = if follows_loss && !is_first && !is_next { Records::MayLackSome } else { Records::Complete };
            if header.is_transactional() && header.count > 0 {
                self.extend(header, producer, state.max(doubt), is_next);
            }
        }
        self.writers.insert(producer.id, writer);
    }

    fn extend(&mut self, header: &BatchHeader, producer: Producer, state: Records, is_next: bool) {
        let losses = self.losses.len();
        let last = header.last_offset();
        let stretches = self.open.entry(producer.id).or_default();
        match stretches.last_mut() {
            Some(stretch) if stretch.losses_before == losses => {
                stretch.last = last;
                stretch.state = stretch.state.min(Records::LackSome).max(state);
            }
            earlier => {
                if let Some(earlier) = earlier {
                    earlier.losses_before_next = Some(losses);
                    earlier.state = earlier.state.max(if is_next { Records::Complete } else { Records::MayLackSome });
                }
                stretches.push(Stretch {
                    producer,
                    first: header.base_offset,
                    last,
                    losses_before: losses,
                    losses_before_next: None,
                    state,
                });
            }
        }
    }

    /// Adds the transactions that are open in a snapshot and began among lost or deleted offsets. Startup will load them.
    fn pass_snapshots(&mut self, offset: Offset) {
        if offset < self.snapshots_from {
            return;
        }
        let evidence = self.evidence;
        let passed = evidence.snapshots.range(self.snapshots_from..=offset);
        for OpenTransaction { producer, first_offset: first, .. } in passed.flat_map(|(_, open)| open.values()) {
            let losses_before = self.losses.partition_point(|loss| loss.end <= *first);
            let is_lost = self.losses.get(losses_before).is_some_and(|loss| loss.contains(first));
            if !is_lost && *first >= self.state.facts.log_start {
                continue;
            }
            let stretches = self.open.entry(producer.id).or_default();
            if stretches.last().is_none_or(|earlier| earlier.last < *first) {
                if let Some(earlier) = stretches.last_mut() {
                    earlier.losses_before_next = Some(losses_before.saturating_add(1));
                }
                stretches.push(Stretch {
                    producer: *producer,
                    first: *first,
                    last: *first,
                    losses_before,
                    losses_before_next: None,
                    state: Records::LackAll,
                });
            }
        }
        self.snapshots_from = offset.saturating_add(1);
    }

    /// Resolves the producer's stretches, from the last one back. `marker` is the surviving marker that follows them.
    fn close(&mut self, producer_id: i64, marker: Option<(Offset, Outcome)>) {
        let stretches = self.open.remove(&producer_id).unwrap_or_default();
        let mut outcome = marker.map(|(_, outcome)| outcome);
        let mut ended_by = marker.map_or(Offset::MAX, |(offset, _)| offset.saturating_add(1));
        let mut marked_by = ended_by;
        let mut later: Option<&Stretch> = None;
        let mut lacking: Option<(Offset, Option<Outcome>, Records)> = None;
        for stretch in stretches.iter().rev() {
            if let Some(later) = later.filter(|later| self.are_separate(stretch, later)) {
                ended_by = later.first;
            }
            let losses = stretch.losses_before..stretch.losses_before_next.unwrap_or(self.losses.len());
            let markers = self.wanted.len();
            let mut state = stretch.state;
            if !losses.is_empty() {
                let next_batch = later.map(|later| later.first).or(marker.map(|(offset, _)| offset));
                outcome = self.resolve(stretch, losses, outcome, ended_by, marked_by, next_batch);
                if let Some(wanted) = self.wanted.get(markers) {
                    marked_by = wanted.offsets.end;
                }
                state = if later.is_none() { state.max(Records::MayLackSome) } else { state };
            }
            let is_same = |(_, of, _): &mut (_, Option<Outcome>, _)| *of == outcome && markers == self.wanted.len();
            let state = lacking.take_if(is_same).map_or(state, |(_, _, later)| later.max(state));
            if let Some((first, outcome, state)) = lacking.replace((stretch.first, outcome, state)) {
                self.report(producer_id, first, outcome, state);
            }
            later = Some(stretch);
        }
        if let Some((first, outcome, state)) = lacking {
            self.report(producer_id, first, outcome, state);
        }
    }

    /// Whether an epoch bump or a stored decision proves that a transaction has ended between these stretches.
    fn are_separate(&self, earlier: &Stretch, later: &Stretch) -> bool {
        let mut decided = self.state.decided.iter().filter(|it| it.producer_id == earlier.producer.id);
        later.producer.epoch > earlier.producer.epoch
            || decided.any(|it| earlier.last < it.sealed_end && it.sealed_end <= later.first)
    }

    fn report(&mut self, producer_id: i64, offset: Offset, outcome: Option<Outcome>, state: Records) {
        let is_deleted = state == Records::LackAll && offset < self.state.facts.log_start;
        if state != Records::Complete && !is_deleted && outcome != Some(Outcome::Abort) {
            let is_certain = state != Records::MayLackSome;
            self.resolved.incomplete.push(IncompleteTxn { producer_id, offset, outcome, is_certain });
        }
    }

    /// Returns the outcome of a stretch that the `losses` with these numbers follow, and asks for a marker if it needs
    /// one. Without a marker it would end as `otherwise` says, below `marked_by`. It is known to have ended below
    /// `ended_by`. `next_batch` is the offset of the producer's next known batch or marker.
    fn resolve(
        &mut self,
        stretch: &Stretch,
        losses: Range<usize>,
        otherwise: Option<Outcome>,
        mut ended_by: Offset,
        marked_by: Offset,
        next_batch: Option<Offset>,
    ) -> Option<Outcome> {
        let id = stretch.producer.id;
        let last = stretch.last;
        let evidence = self.evidence;
        let mut aborts = evidence.aborted.range((id, last)..=(id, Offset::MAX)).map(|(_, entry)| entry);
        let next_abort = aborts.next();
        if next_abort.is_some_and(|entry| entry.first_offset <= last) {
            return Some(Outcome::Abort);
        }
        let mut open_until = last.saturating_add(1);
        for (at, open) in evidence.snapshots.range(open_until..) {
            match open.get(&id) {
                Some(same) if same.first_offset <= last => open_until = *at,
                Some(next) => ended_by = ended_by.min(next.first_offset),
                None => ended_by = ended_by.min(*at),
            }
        }
        ended_by = ended_by.min(next_abort.map_or(Offset::MAX, |entry| entry.first_offset));
        let losses = self.losses.get(losses).unwrap_or_default();
        let mut losses = losses.iter().filter(|loss| !loss.is_empty());
        let Some(Range { start: first_lost, end }) = losses.next().cloned() else { return otherwise };
        let lost_end = losses.next_back().map_or(end, |last| last.end);
        let offsets = open_until.max(first_lost)..ended_by.min(lost_end);
        if offsets.is_empty() {
            return otherwise;
        }
        let otherwise =
            next_abort.filter(|entry| entry.last_offset < lost_end).map_or(otherwise, |_| Some(Outcome::Abort));
        let decided = self.state.decided.iter().filter(|it| it.producer_id == id && it.sealed_end > last);
        let decided = decided.min_by_key(|it| it.sealed_end);
        let has_ended = match next_batch {
            Some(next) => ended_by <= next,
            None => ended_by < Offset::MAX || (decided.is_none() && !self.state.ongoing.contains(&id)),
        };
        let decided = decided.filter(|it| it.sealed_end <= first_lost);
        let was_marked = stretch.losses_before_next.is_some() || ended_by < Offset::MAX;
        // If an ended transaction stayed open, startup would apply its stored decision to the producer's next one too.
        let would_stay_open = ended_by < Offset::MAX && marked_by == Offset::MAX;
        let outcome = match (decided, otherwise) {
            // Startup writes this marker. That is too late if a snapshot or the producer's next transaction follows.
            (Some(decided), None) if !was_marked => return Some(decided.outcome),
            (Some(decided), _) => decided.outcome,
            (None, _) if ended_by <= evidence.listed_end => Outcome::Commit,
            (None, Some(Outcome::Commit)) if lost_end <= evidence.listed_end => Outcome::Commit,
            // No record depends on the outcome, but the transaction must not stay open.
            (None, None) if stretch.state == Records::LackAll && !self.state.ongoing.contains(&id) => Outcome::Abort,
            (None, _) if stretch.state == Records::LackAll && would_stay_open => {
                // It may be committed in its other partitions.
                self.report(id, stretch.first, None, Records::LackAll);
                Outcome::Abort
            }
            (None, _) if stretch.state == Records::LackAll => return otherwise,
            (None, _) => match self.state.chosen.get(&stretch.first) {
                Some(Some(outcome)) => *outcome,
                Some(None) if !has_ended => return otherwise,
                _ => {
                    self.resolved.unknown.push(UnknownOutcome { producer_id: id, offset: stretch.first, has_ended });
                    return Some(Outcome::Abort);
                }
            },
        };
        // A later abort does not cover these records if startup loads a snapshot from between the two aborts.
        let is_separate_abort = outcome == Outcome::Abort && ended_by < marked_by;
        if otherwise != Some(outcome) || is_separate_abort || would_stay_open {
            self.wanted.push(Wanted { producer: stretch.producer, outcome, offsets });
        }
        Some(outcome)
    }

    /// Gives each marker a lost offset. Those of the transaction indexes get their own, and the others the earliest that
    /// is free, which no consumer can tell from the true one.
    pub(super) fn finish(mut self) -> Resolved {
        for id in self.open.keys().copied().collect::<Vec<_>>() {
            self.close(id, None);
        }
        let Self { evidence, losses, writers, mut wanted, mut resolved, .. } = self;
        let is_lost = |offset: &Offset| {
            losses.get(losses.partition_point(|loss| loss.end <= *offset)).is_some_and(|loss| loss.contains(offset))
        };
        for (id, offset) in evidence.aborted.keys().filter(|(_, offset)| is_lost(offset)) {
            let producer = Producer { id: *id, epoch: writers.get(id).map_or(0, |writer| writer.epoch) };
            resolved.markers.insert(*offset, (producer, Outcome::Abort));
        }
        wanted.sort_by_key(|wanted| wanted.offsets.end);
        for Wanted { producer, outcome, offsets } in wanted {
            let within = |loss: &Range<Offset>| loss.start.max(offsets.start)..loss.end.min(offsets.end);
            match losses.iter().flat_map(within).find(|offset| !resolved.markers.contains_key(offset)) {
                Some(offset) => resolved.markers.extend([(offset, (producer, outcome))]),
                None => resolved.unplaced.push(producer.id),
            }
        }
        resolved.incomplete.sort_by_key(|incomplete| incomplete.offset);
        resolved
    }
}
