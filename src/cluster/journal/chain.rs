//! One process's view of the journal's chain, and its repair after an error.
//!
//! A frame is appended only directly after the frame that its writer names. That alone fences a deposed leader, so safety
//! needs no clock.

use std::collections::VecDeque;

use oncelog_engine::known_bugs::{Bug, is_in};

use crate::services::backend::{FramePosition, FrameRow, HaltReason, SharedJournal, Unavailable};
use crate::state::replicated_state::ReplicatedState;

/// What a copy takes in memory besides its body.
const COPY_BYTES: usize = 160;
/// A broker whose copies do not reach back to the journal's end gives the others this long to append theirs. With the
/// default lease, no follower claims so soon after an outage.
pub const REPAIR_MS: i64 = 5_000;
const REPLACED: &str = "the database now holds another cluster: check cluster.database";

pub(crate) struct Chain {
    pub(crate) journal: Box<dyn SharedJournal>,
    cluster_id: String,
    /// The newest frame that is known to be confirmed.
    pub(crate) confirmed: FramePosition,
    /// The newest frames that were formed or read, each with its predecessor. All unconfirmed ones are among them.
    copies: VecDeque<(FramePosition, FrameRow)>,
    copies_bytes: usize,
    limit_bytes: usize,
    loss: Loss,
}

/// What the last resync has seen of a loss of confirmed frames that this chain cannot repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    None,
    /// The journal ends before the oldest copy, and has ended with this frame since then.
    Short {
        last: FramePosition,
        since_mono_ms: i64,
    },
    /// The journal has other frames in their place.
    Forked,
}

/// What [`Chain::resync`] has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Resync {
    /// The journal now ends with the chain's last frame. `resent` confirmed frames had to be appended again.
    Continues { resent: u64 },
    /// Another writer has appended after the confirmed frames.
    Overtaken,
    /// The confirmed position has been trimmed.
    Trimmed,
    /// The cluster is now halted or is gone, as this sentence tells the operator.
    Ended(String),
}

impl Chain {
    pub(crate) fn new(
        journal: Box<dyn SharedJournal>,
        replicated_state: &ReplicatedState,
        confirmed: FramePosition,
    ) -> Self {
        let cluster_id = replicated_state.cluster_id().to_owned();
        let limit_bytes = replicated_state.limits().copies_bytes;
        Self { journal, cluster_id, confirmed, copies: VecDeque::new(), copies_bytes: 0, limit_bytes, loss: Loss::None }
    }

    /// The newest frame that was formed or read.
    pub(crate) fn end(&self) -> FramePosition {
        self.copies.back().map_or(self.confirmed, |(_, row)| row.at)
    }

    /// Remembers the frame that follows [`end`](Self::end).
    pub(crate) fn push(&mut self, row: FrameRow) {
        self.copies_bytes += row.body.len() + COPY_BYTES;
        self.copies.push_back((self.end(), row));
        while self.copies_bytes > self.limit_bytes
            && let Some((_, old)) = self.copies.pop_front_if(|(_, old)| old.at.number <= self.confirmed.number)
        {
            self.copies_bytes -= old.body.len() + COPY_BYTES;
        }
    }

    pub(crate) fn forget_unconfirmed(&mut self) {
        while let Some((_, row)) = self.copies.pop_back_if(|(_, row)| row.at.number > self.confirmed.number) {
            self.copies_bytes -= row.body.len() + COPY_BYTES;
        }
    }

    /// Appends the frame that follows [`end`](Self::end). Unless that confirms it, [`resync`](Self::resync) must follow.
    pub(crate) fn append(&mut self, row: FrameRow) -> Result<bool, Unavailable> {
        let after = self.end();
        self.push(row.clone());
        let is_confirmed = self.journal.append(after, &row)?;
        if is_confirmed {
            self.confirmed = row.at;
        }
        Ok(is_confirmed)
    }

    /// Finds out how the journal relates to this chain, and appends what it lacks. That confirms nothing, because a frame
    /// that is found may be on the primary alone.
    pub(crate) fn resync(&mut self, mono_ms: i64) -> Result<Resync, Unavailable> {
        let seen = std::mem::replace(&mut self.loss, Loss::None);
        if self.journal.identity()?.is_some_and(|it| it.id != self.cluster_id) && !is_in(Bug::ResyncWithAnotherCluster)
        {
            return Ok(Resync::Ended(REPLACED.to_owned()));
        }
        let known = if is_in(Bug::ResyncFromLastSent) { self.end() } else { self.confirmed };
        // In the other order, a trim between the two calls would look like a loss.
        let is_contained = self.journal.contains(known)?;
        let bounds = self.journal.bounds()?;
        if let Some(next) = self.copies.iter().position(|(after, _)| *after == bounds.last) {
            return self.append_again(next);
        }
        if bounds.last == self.end() {
            return Ok(Resync::Continues { resent: 0 });
        }
        if is_contained || known.number < bounds.first.number {
            return Ok(if is_contained { Resync::Overtaken } else { Resync::Trimmed });
        }
        let confirmed = known.number;
        let last = bounds.last.number;
        let reason =
            format!("the database has lost confirmed data: it lacks frame {confirmed}, and ends with frame {last}");
        match self.repairable_loss(seen, bounds.last, mono_ms).filter(|_| !is_in(Bug::HaltedDuringRepair)) {
            Some(loss) => {
                self.loss = loss;
                Err(Unavailable::new(format!("{reason}, but another broker may still have it")))
            }
            None => {
                let halt = HaltReason::Loss(reason);
                self.journal.halt(&halt).map(|()| Resync::Ended(halt.advice()))
            }
        }
    }

    /// Returns what to remember of a loss that another broker may still repair, or `None` if the cluster must halt.
    fn repairable_loss(&self, seen: Loss, last: FramePosition, mono_ms: i64) -> Option<Loss> {
        let oldest = self.copies.front().map_or(self.confirmed, |(after, _)| *after);
        match seen {
            // A repair that ends between the two calls of a resync looks like a fork, but only once.
            _ if last.number >= oldest.number => (seen != Loss::Forked).then_some(Loss::Forked),
            Loss::Short { last: before, since_mono_ms } if before == last => {
                (mono_ms - since_mono_ms < REPAIR_MS).then_some(seen)
            }
            // The new frames are not those that lead to this chain, so a broker that has missed the loss has taken over.
            Loss::Short { .. } if last.writer != oldest.writer => None,
            Loss::None | Loss::Short { .. } | Loss::Forked => Some(Loss::Short { last, since_mono_ms: mono_ms }),
        }
    }

    fn append_again(&mut self, next: usize) -> Result<Resync, Unavailable> {
        let mut resent = 0;
        for (after, row) in self.copies.range(next..) {
            // A frame may rotate the journal's tables only after the oldest was emptied, and the database may have lost that too.
            let may_append =
                row.at.lap == after.lap || is_in(Bug::LapRaisedWithoutTrim) || self.journal.trim(*after)?;
            if !(may_append && self.journal.append(*after, row)?) {
                return Err(Unavailable::new("the journal has changed while a frame was appended again".to_owned()));
            }
            resent += u64::from(row.at.number <= self.confirmed.number);
        }
        Ok(Resync::Continues { resent })
    }
}
