//! The *probe* makes each group abort one transaction, and checks that its application does that work again (T-626).
//!
//! Watching alone cannot tell a missing rewind from a record that is skipped on purpose. So the probe causes the abort
//! itself, and does not let the group pass the aborted work:
//!
//! 1. It refuses a group's first TxnOffsetCommit that moves an offset. The partitions that would have moved are *owed*.
//! 2. A partition is settled when anybody fetches it below its first refused offset.
//! 3. A later request that names an owed partition is refused if it goes beyond what was refused before. Otherwise it is
//!    a retry from memory, which passes and settles its partitions. The same offsets are no proof, so [`Repeat`] follows
//!    its results.
//! 4. If the application starts again after it has gone on without owed input, a fetch no longer clears it: the new start
//!    finds that input only because the probe has refused the commits that would have lost it.

use std::sync::Arc;

use crate::coordinator::clients::TxnClient;
use crate::{GroupId, Offset, PartitionId, SortedMap, SortedSet, TopicId, TopicName, TransactionalId};

/// Beyond this, no further group or partition is probed.
const MAX_BYTES: usize = 8 << 20;
/// A group with its client and its findings.
const GROUP_BYTES: usize = 2 << 10;
const PARTITION_BYTES: usize = 256;

/// An offset that a client has sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SentOffset {
    pub part: PartitionId,
    pub topic: TopicName,
    pub index: i32,
    /// The group's offset at that time, or 0 if it had none.
    pub committed: Offset,
    pub has_committed: bool,
    pub offset: Offset,
}

/// What the coordinator has done for a group.
#[derive(Debug, Clone)]
pub enum ProbeObservation {
    Refused {
        id: TransactionalId,
        offsets: Vec<SentOffset>,
        /// Whether the transaction had added a partition.
        has_results: bool,
        wall_ms: i64,
    },
    Staged(TransactionalId, Vec<SentOffset>),
    /// A transaction has committed these.
    TxnCommitted {
        offsets: Vec<SentOffset>,
        results: TxnResults,
    },
    /// A new member has asked to join.
    Joined,
    /// A member has committed these outside a transaction.
    Committed(Vec<SentOffset>),
    Overtaken(SentOffset),
    Deleted,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeVerdict {
    Retried,
    Skipped,
    Stopped,
    /// It has stopped, and a restart would begin at the end of the owed input.
    RestartSkips,
    Untested,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Stage {
    #[default]
    Armed,
    Refused,
    /// After the refusal, a commit has passed the owed input, or the refused producer has moved another partition.
    WentOn,
}

/// What a committed transaction has written.
#[derive(Debug, Clone, Copy)]
pub struct TxnResults {
    /// At most this many.
    pub records: i64,
    /// The first of the topics that have them.
    pub topic: Option<TopicId>,
}

/// What shows that the results of the aborted transaction were written again, if nobody has fetched its input again.
#[derive(Debug, Clone, Copy, Default)]
enum Repeat {
    #[default]
    Shown,
    /// Not all refused offsets are committed yet, and no record is.
    Awaited { had_results: bool },
    /// One transaction has committed the offsets of several records. If it had the results of only one of them, those of the
    /// next follow with the same offsets.
    Committed { inputs: i64, results: TxnResults },
    /// The offsets were committed without their results, or ahead of them.
    Missing,
}

impl Repeat {
    /// One record is the aborted transaction's, one the repeat's, and one follows.
    const LEAST_INPUTS: i64 = 3;

    /// Tells the results of the batch's next record from those of a timer, which go to another topic, or are fewer than
    /// a whole batch has.
    fn is_next_record(inputs: i64, first: TxnResults, next: TxnResults) -> bool {
        next.topic == first.topic && (first.records < inputs || next.records >= first.records)
    }
}

#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
struct RefusedOffsets {
    first: SentOffset,
    is_committed: bool,
    highest: Offset,
    is_owed: bool,
    /// Whether it was owed when the application started again after it had gone on.
    is_skipped: bool,
    /// Whether it has no committed offset, and its consumer began at its end.
    restarts_at_end: bool,
}

/// The probe's test of one group.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct ProbeTrial {
    stage: Stage,
    repeat: Repeat,
    /// The producer that was refused first, or else one that has sent offsets.
    pub client: Option<Arc<TxnClient>>,
    /// The id that was refused first, and whether it has had a new producer since. The epoch cannot tell that, because
    /// it may change with every transaction.
    producer: Option<(TransactionalId, bool)>,
    /// The transactional id that was refused first, and when. They find the aborted transaction in the history.
    pub first_refusal: Option<(TransactionalId, i64)>,
    refused: SortedMap<PartitionId, RefusedOffsets>,
    /// For each partition, the last offset with which a transaction was allowed to move it.
    pub staged: SortedMap<PartitionId, SentOffset>,
    /// A transaction's offset that a plain commit has overtaken.
    pub overtaken: Option<SentOffset>,
    /// A transaction's offset that a member has committed again, as automatic commits do.
    pub echoed: Option<SentOffset>,
    /// Whether a new start has committed records without moving an offset. Without a new start that is only output without
    /// input.
    pub wrote_again: bool,
    /// Whether a member or a producer has started since the offsets last moved.
    has_new_start: bool,
}

impl ProbeTrial {
    pub fn verdict(&self) -> ProbeVerdict {
        match self.stage {
            Stage::Armed => ProbeVerdict::Untested,
            Stage::Refused | Stage::WentOn if self.lacks_results() => ProbeVerdict::Skipped,
            Stage::Refused | Stage::WentOn if self.refused.values().any(|it| it.is_skipped) => ProbeVerdict::Skipped,
            Stage::Refused | Stage::WentOn if !self.owes_any() => ProbeVerdict::Retried,
            Stage::Refused if self.refused.values().any(|it| it.is_owed && it.restarts_at_end) => {
                ProbeVerdict::RestartSkips
            }
            Stage::Refused => ProbeVerdict::Stopped,
            Stage::WentOn => ProbeVerdict::Skipped,
        }
    }

    /// Whether the refused offsets were committed without their results.
    pub fn lacks_results(&self) -> bool {
        matches!(self.repeat, Repeat::Missing)
    }

    /// Returns the refused offsets that are skipped or still owed, or all of them if none is.
    pub fn aborted_work(&self) -> Vec<SentOffset> {
        let is_open = |refused: &RefusedOffsets| refused.is_owed || refused.is_skipped;
        let has_open = self.refused.values().any(is_open);
        let chosen = self.refused.values().filter(|refused| is_open(refused) == has_open);
        chosen.map(|refused| refused.first.clone()).collect()
    }

    fn owes_any(&self) -> bool {
        self.refused.values().any(|refused| refused.is_owed)
    }

    fn owes(&self, sent: &SentOffset) -> bool {
        self.refused.get(&sent.part).is_some_and(|refused| refused.is_owed)
    }

    fn goes_further(&self, sent: &SentOffset) -> bool {
        sent.offset > sent.committed && self.refused.get(&sent.part).is_none_or(|refused| sent.offset > refused.highest)
    }

    /// Another instance may work on while the refused one has stopped.
    fn note_progress(&mut self, id: &TransactionalId, offsets: &[SentOffset]) {
        let is_refused_producer = self.producer.as_ref().is_some_and(|(refused, is_new)| refused == id && !is_new);
        if offsets.iter().any(|sent| self.goes_further(sent) && (is_refused_producer || self.owes(sent))) {
            self.stage = Stage::WentOn;
        }
    }

    fn note_refused(&mut self, id: TransactionalId, offsets: Vec<SentOffset>, had_results: bool, starts: &Starts) {
        if self.stage == Stage::Armed {
            self.stage = Stage::Refused;
            self.repeat = Repeat::Awaited { had_results };
            self.producer = Some((id, false));
        } else {
            self.note_progress(&id, &offsets);
        }
        for sent in offsets.into_iter().filter(|sent| sent.offset > sent.committed) {
            let restarts_at_end = !sent.has_committed && starts.began_at_end(&sent);
            let new = || RefusedOffsets {
                first: sent.clone(),
                is_committed: false,
                highest: sent.offset,
                is_owed: true,
                is_skipped: false,
                restarts_at_end,
            };
            let refused = self.refused.entry(sent.part).or_insert_with(new);
            refused.highest = refused.highest.max(sent.offset);
            if !refused.is_owed {
                refused.first = sent;
                refused.is_owed = true;
                refused.restarts_at_end = restarts_at_end;
            }
        }
    }

    fn note_new_start(&mut self) {
        self.has_new_start = true;
        if self.stage == Stage::WentOn {
            self.refused.values_mut().for_each(|refused| refused.is_skipped |= refused.is_owed);
        }
    }

    fn note_staged(&mut self, id: &TransactionalId, offsets: Vec<SentOffset>) {
        if self.stage == Stage::Refused {
            self.note_progress(id, &offsets);
        }
        for sent in offsets {
            if let Some(refused) = self.refused.get_mut(&sent.part).filter(|refused| refused.is_owed) {
                // Nobody has fetched that input again, so the application had kept it.
                refused.is_owed = false;
                refused.is_skipped = false;
            }
            if sent.offset > sent.committed {
                self.has_new_start = false;
                self.staged.insert(sent.part, sent);
            }
        }
    }

    fn note_txn_committed(&mut self, offsets: &[SentOffset], results: TxnResults) {
        let moved = offsets.iter().map(|sent| sent.offset.saturating_sub(sent.committed).max(0));
        let inputs = moved.fold(0, i64::saturating_add);
        let stays = offsets.iter().all(|sent| sent.offset == sent.committed);
        let is_empty = results.records == 0;
        self.wrote_again |= stays && !is_empty && self.has_new_start;
        if !offsets.iter().any(|sent| self.refused.contains_key(&sent.part)) {
            return;
        }
        for sent in offsets {
            self.refused.entry(sent.part).and_modify(|it| it.is_committed |= sent.offset >= it.first.offset);
        }
        let is_whole = self.refused.values().all(|refused| refused.is_committed);
        self.repeat = match self.repeat {
            Repeat::Awaited { had_results: true } if is_empty && is_whole => Repeat::Missing,
            Repeat::Awaited { .. } if !is_empty && inputs >= Repeat::LEAST_INPUTS => {
                Repeat::Committed { inputs, results }
            }
            // The input may come again in parts, of which some have no results.
            Repeat::Awaited { .. } if is_empty && !is_whole => self.repeat,
            Repeat::Committed { inputs, results: first } if stays && !self.has_new_start => {
                if Repeat::is_next_record(inputs, first, results) { Repeat::Missing } else { self.repeat }
            }
            Repeat::Awaited { .. } | Repeat::Committed { .. } | Repeat::Shown => Repeat::Shown,
            Repeat::Missing => Repeat::Missing,
        };
    }

    fn note_committed(&mut self, offsets: Vec<SentOffset>) {
        for sent in offsets {
            let was_staged = self.staged.get(&sent.part).is_some_and(|staged| staged.offset == sent.offset);
            self.refused.entry(sent.part).and_modify(|refused| refused.restarts_at_end = false);
            let refused = self.refused.get(&sent.part);
            let skips = refused.is_some_and(|refused| refused.is_owed && sent.offset >= refused.first.offset);
            if skips {
                self.stage = Stage::WentOn;
            }
            if skips || was_staged && sent.offset == sent.committed {
                self.echoed.get_or_insert(sent);
            }
        }
    }

    fn knows(&self, part: PartitionId) -> bool {
        self.refused.contains_key(&part) || self.staged.contains_key(&part)
    }
}

/// What clients have asked ListOffsets. The request names no group, so this covers all of them.
#[derive(Debug, Clone, Default)]
struct Starts {
    /// The lowest end that each partition has reported.
    ends: SortedMap<PartitionId, Offset>,
    /// The partitions in which anything else was looked up.
    searched: SortedSet<PartitionId>,
}

impl Starts {
    /// A client that asked for the end when the input was there already has begun elsewhere.
    fn began_at_end(&self, sent: &SentOffset) -> bool {
        !self.searched.contains(&sent.part) && self.ends.get(&sent.part).is_some_and(|end| *end < sent.offset)
    }
}

#[derive(Debug, Clone, Default)]
pub struct AbortProbe {
    /// The groups that are left alone.
    pub exempt: Vec<GroupId>,
    starts: Starts,
    pub open: SortedMap<GroupId, ProbeTrial>,
    /// The trials whose group or topic was deleted, oldest first.
    pub closed: Vec<(GroupId, ProbeTrial)>,
    bytes: usize,
}

impl AbortProbe {
    pub fn without(exempt: Vec<GroupId>) -> Self {
        Self { exempt, ..Self::default() }
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= MAX_BYTES
    }

    /// Whether to refuse a TxnOffsetCommit that is otherwise valid.
    pub fn refuses(&self, group: &GroupId, offsets: &[SentOffset]) -> bool {
        let Some(trial) = self.open.get(group).filter(|trial| trial.stage != Stage::Armed) else {
            return !self.is_full() && offsets.iter().any(|sent| sent.offset > sent.committed);
        };
        // An offset that cannot be remembered would be refused for ever.
        let goes_further = |sent: &SentOffset| trial.goes_further(sent) && (!self.is_full() || trial.knows(sent.part));
        offsets.iter().any(|sent| trial.owes(sent)) && offsets.iter().any(goes_further)
    }

    /// Returns whether this is the group's first refusal.
    pub fn record(&mut self, group: &GroupId, client: Option<Arc<TxnClient>>, observation: ProbeObservation) -> bool {
        let is_full = self.is_full();
        if !self.open.contains_key(group) {
            if is_full
                || self.exempt.contains(group)
                || matches!(observation, ProbeObservation::Deleted | ProbeObservation::Joined)
            {
                return false;
            }
            self.bytes = self.bytes.saturating_add(GROUP_BYTES).saturating_add(group.as_str().len());
        }
        let trial = self.open.entry(group.clone()).or_default();
        let is_first = trial.stage == Stage::Armed && matches!(observation, ProbeObservation::Refused { .. });
        if is_first || trial.client.is_none() {
            trial.client = client;
        }
        let mut admit = |trial: &ProbeTrial, mut offsets: Vec<SentOffset>| {
            offsets.retain(|sent| trial.knows(sent.part) || !is_full && sent.offset > sent.committed);
            for new in offsets.iter().filter(|sent| !trial.knows(sent.part)) {
                self.bytes = self.bytes.saturating_add(PARTITION_BYTES).saturating_add(new.topic.as_str().len());
            }
            offsets
        };
        match observation {
            ProbeObservation::Refused { id, offsets, has_results, wall_ms } => {
                trial.first_refusal.get_or_insert_with(|| (id.clone(), wall_ms));
                trial.note_refused(id, admit(trial, offsets), has_results, &self.starts);
            }
            ProbeObservation::Staged(id, offsets) => trial.note_staged(&id, admit(trial, offsets)),
            ProbeObservation::TxnCommitted { offsets, results } => trial.note_txn_committed(&offsets, results),
            ProbeObservation::Joined => trial.note_new_start(),
            ProbeObservation::Committed(offsets) => trial.note_committed(offsets),
            ProbeObservation::Overtaken(sent) => {
                trial.overtaken.get_or_insert(sent);
            }
            ProbeObservation::Deleted => {
                self.closed.extend(self.open.remove(group).map(|trial| (group.clone(), trial)))
            }
        }
        is_first
    }

    pub fn note_fetch(&mut self, part: PartitionId, offset: Offset) {
        for trial in self.open.values_mut() {
            if let Some(refused) = trial.refused.get_mut(&part)
                && offset < refused.first.offset
            {
                refused.is_owed = false;
                if matches!(trial.repeat, Repeat::Awaited { .. }) {
                    trial.repeat = Repeat::Shown;
                }
            }
        }
    }

    /// `end` is the answer to a question for the partition's end, and `None` for any other question.
    pub fn note_lookup(&mut self, part: PartitionId, end: Option<Offset>) {
        if let Some(end) = end {
            self.starts.ends.entry(part).or_insert(end);
        } else {
            self.starts.searched.insert(part);
        }
    }

    pub fn note_new_producer(&mut self, id: &TransactionalId) {
        for trial in self.open.values_mut() {
            trial.has_new_start = true;
            if let Some((_, is_new)) = trial.producer.as_mut().filter(|(refused, _)| refused == id) {
                *is_new = true;
                trial.note_new_start();
            }
        }
    }

    /// Closes the trials that concern deleted partitions, so that their groups are probed again.
    pub fn note_deleted(&mut self, parts: &[PartitionId]) {
        for part in parts {
            self.starts.ends.remove(part);
            self.starts.searched.remove(part);
        }
        self.closed.extend(self.open.take_where(|_, trial| parts.iter().any(|part| trial.knows(*part))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_probe_leaves_new_groups_alone_and_still_settles_old_ones() {
        let sent = |part| SentOffset {
            part: PartitionId(part),
            topic: "t".into(),
            index: 0,
            committed: 0,
            has_committed: true,
            offset: 5,
        };
        let mut probe = AbortProbe::default();
        for number in 0..5_000 {
            let refusal =
                ProbeObservation::Refused { id: "id".into(), offsets: vec![sent(0)], has_results: true, wall_ms: 0 };
            probe.record(&format!("{number}").into(), None, refusal);
        }
        assert!(probe.is_full() && probe.open.len() < MAX_BYTES / GROUP_BYTES);
        assert!(!probe.refuses(&"new".into(), &[sent(0)]));
        let old = GroupId::from("0");
        assert!(!probe.refuses(&old, &[sent(0), sent(1)]));
        probe.record(&old, None, ProbeObservation::Staged("id".into(), vec![sent(0), sent(1)]));
        let trial = probe.open.get(&old).unwrap();
        assert_eq!((trial.verdict(), trial.staged.len()), (ProbeVerdict::Retried, 1));
    }
}
