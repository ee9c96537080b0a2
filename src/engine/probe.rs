//! The *probe* makes each group abort one transaction, and checks that its application does that work again (T-626).
//!
//! Watching alone cannot tell a missing rewind from a record that is skipped on purpose. So the probe causes the abort
//! itself, and does not let the group pass the aborted work:
//!
//! 1. It refuses a group's first TxnOffsetCommit that moves an offset. The partitions that would have moved are *owed*.
//! 2. A partition is settled when anybody fetches it below its first refused offset.
//! 3. A later request that names an owed partition is refused if it goes beyond what was refused before. Otherwise it is
//!    a retry from memory, which passes and settles its partitions.

use std::sync::Arc;

use crate::coordinator::clients::TxnClient;
use crate::{GroupId, Offset, PartitionId, SortedMap, TopicName};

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
    /// The group's offset at that time.
    pub committed: Offset,
    pub offset: Offset,
}

/// What the coordinator has done for a group.
#[derive(Debug, Clone)]
pub enum Observation {
    Refused(Vec<SentOffset>),
    Staged(Vec<SentOffset>),
    /// A member has committed these outside a transaction.
    Committed(Vec<SentOffset>),
    Overtaken(SentOffset),
    Deleted,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Retried,
    Skipped,
    Stopped,
    Untested,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Stage {
    #[default]
    Armed,
    Refused,
    /// After the refusal, the group has sent offsets of further input, or a plain commit has passed the owed input.
    WentOn,
}

#[derive(Debug, Clone)]
struct RefusedOffsets {
    first: SentOffset,
    highest: Offset,
    is_owed: bool,
}

/// The probe's test of one group.
#[derive(Debug, Clone, Default)]
pub struct Trial {
    stage: Stage,
    /// The producer that was refused first, or else one that has sent offsets.
    pub client: Option<Arc<TxnClient>>,
    refused: SortedMap<PartitionId, RefusedOffsets>,
    /// For each partition, the last offset with which a transaction was allowed to move it.
    pub staged: SortedMap<PartitionId, SentOffset>,
    /// A transaction's offset that a plain commit has overtaken.
    pub overtaken: Option<SentOffset>,
    /// A transaction's offset that a member has committed again, as automatic commits do.
    pub echoed: Option<SentOffset>,
}

impl Trial {
    pub fn verdict(&self) -> Verdict {
        match self.stage {
            Stage::Armed => Verdict::Untested,
            Stage::Refused | Stage::WentOn if !self.owes_any() => Verdict::Retried,
            Stage::Refused => Verdict::Stopped,
            Stage::WentOn => Verdict::Skipped,
        }
    }

    /// Returns the refused offsets that are still owed, or all of them if none is.
    pub fn aborted_work(&self) -> Vec<SentOffset> {
        let owes_any = self.owes_any();
        let chosen = self.refused.values().filter(|refused| refused.is_owed == owes_any);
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

    fn note_refused(&mut self, offsets: Vec<SentOffset>) {
        self.stage = if self.stage == Stage::Armed { Stage::Refused } else { Stage::WentOn };
        for sent in offsets.into_iter().filter(|sent| sent.offset > sent.committed) {
            let new = || RefusedOffsets { first: sent.clone(), highest: sent.offset, is_owed: true };
            let refused = self.refused.entry(sent.part).or_insert_with(new);
            refused.highest = refused.highest.max(sent.offset);
            if !refused.is_owed {
                refused.first = sent;
                refused.is_owed = true;
            }
        }
    }

    fn note_staged(&mut self, offsets: Vec<SentOffset>) {
        for sent in offsets {
            if self.stage == Stage::Refused && self.goes_further(&sent) {
                self.stage = Stage::WentOn;
            }
            if let Some(refused) = self.refused.get_mut(&sent.part) {
                refused.is_owed = false;
            }
            if sent.offset > sent.committed {
                self.staged.insert(sent.part, sent);
            }
        }
    }

    fn note_committed(&mut self, offsets: Vec<SentOffset>) {
        for sent in offsets {
            let was_staged = self.staged.get(&sent.part).is_some_and(|staged| staged.offset == sent.offset);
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

#[derive(Debug, Clone, Default)]
pub struct Probe {
    pub open: SortedMap<GroupId, Trial>,
    /// The trials whose group or topic was deleted, oldest first.
    pub closed: Vec<(GroupId, Trial)>,
    bytes: usize,
}

impl Probe {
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
    pub fn record(&mut self, group: &GroupId, client: Option<Arc<TxnClient>>, observation: Observation) -> bool {
        let is_full = self.is_full();
        if !self.open.contains_key(group) {
            if is_full || matches!(observation, Observation::Deleted) {
                return false;
            }
            self.bytes = self.bytes.saturating_add(GROUP_BYTES).saturating_add(group.as_str().len());
        }
        let trial = self.open.entry(group.clone()).or_default();
        let is_first = trial.stage == Stage::Armed && matches!(observation, Observation::Refused(_));
        if is_first || trial.client.is_none() {
            trial.client = client;
        }
        let mut admit = |trial: &Trial, mut offsets: Vec<SentOffset>| {
            offsets.retain(|sent| trial.knows(sent.part) || !is_full && sent.offset > sent.committed);
            for new in offsets.iter().filter(|sent| !trial.knows(sent.part)) {
                self.bytes = self.bytes.saturating_add(PARTITION_BYTES).saturating_add(new.topic.as_str().len());
            }
            offsets
        };
        match observation {
            Observation::Refused(offsets) => trial.note_refused(admit(trial, offsets)),
            Observation::Staged(offsets) => trial.note_staged(admit(trial, offsets)),
            Observation::Committed(offsets) => trial.note_committed(offsets),
            Observation::Overtaken(sent) => {
                trial.overtaken.get_or_insert(sent);
            }
            Observation::Deleted => self.closed.extend(self.open.remove(group).map(|trial| (group.clone(), trial))),
        }
        is_first
    }

    pub fn note_fetch(&mut self, part: PartitionId, offset: Offset) {
        for trial in self.open.values_mut() {
            if let Some(refused) = trial.refused.get_mut(&part)
                && offset < refused.first.offset
            {
                refused.is_owed = false;
            }
        }
    }

    /// Closes the trials that concern deleted partitions, so that their groups are probed again.
    pub fn note_deleted(&mut self, parts: &[PartitionId]) {
        self.closed.extend(self.open.take_where(|_, trial| parts.iter().any(|part| trial.knows(*part))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_probe_leaves_new_groups_alone_and_still_settles_old_ones() {
        let sent = |part| SentOffset { part: PartitionId(part), topic: "t".into(), index: 0, committed: 0, offset: 5 };
        let mut probe = Probe::default();
        for number in 0..5_000 {
            probe.record(&format!("{number}").into(), None, Observation::Refused(vec![sent(0)]));
        }
        assert!(probe.is_full() && probe.open.len() < MAX_BYTES / GROUP_BYTES);
        assert!(!probe.refuses(&"new".into(), &[sent(0)]));
        let old = GroupId::from("0");
        assert!(!probe.refuses(&old, &[sent(0), sent(1)]));
        probe.record(&old, None, Observation::Staged(vec![sent(0), sent(1)]));
        let trial = probe.open.get(&old).unwrap();
        assert_eq!((trial.verdict(), trial.staged.len()), (Verdict::Retried, 1));
    }
}
