//! Which of the broker's threads makes the next step, and whether the run has used all of the journal.

use std::path::Path;

use oncelog_engine::PartitionId;
use oncelog_runtime::messages::PartitionMessage;
use oncelog_store::disk::Disk;
use oncelog_store::journal::FILES;

use super::Run;
use crate::edge::is_large;

/// The interval, in steps, at which the writer gets the entries that no request waits for.
const LAZY: u64 = 40;
/// The settler's timer fires once in so many steps.
const SETTLE: u64 = 600;

#[derive(Clone, Copy)]
enum Step {
    Coordinator,
    Partition,
    Sync,
    Writer,
    Settler,
}

/// What a run with a journal must have done before it may end.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    reused_a_half: bool,
    small_append: bool,
    large_append: bool,
}

impl Run {
    pub(super) fn broker_step(&mut self) {
        let (harness, swarm, dice) = (&self.harness, &self.swarm, &mut self.dice);
        let mailed: Vec<PartitionId> =
            harness.parts.iter().filter(|(_, entry)| !entry.mailbox.is_empty()).map(|(part, _)| *part).collect();
        let syncing: Vec<PartitionId> =
            harness.parts.iter().filter(|(_, entry)| entry.sync.is_some()).map(|(part, _)| *part).collect();
        let writes = harness.is_frame_due() || dice.once_in(LAZY) && harness.commits().has_queued();
        let settles = harness.settlement.is_some() || harness.commits().is_settlement_due() || dice.once_in(SETTLE);
        // A slow thread is rarely chosen, even if no other has work.
        let choices = [
            (!harness.inbox.is_empty() || harness.is_due()).then_some(Step::Coordinator),
            (!mailed.is_empty()).then_some(Step::Partition),
            (!syncing.is_empty() && dice.once_in(swarm.slow_syncs)).then_some(Step::Sync),
            (writes && dice.once_in(swarm.slow_writer)).then_some(Step::Writer),
            (settles && dice.once_in(swarm.slow_settler)).then_some(Step::Settler),
        ];
        let chosen = dice.index(choices.iter().flatten().count());
        match choices.into_iter().flatten().nth(chosen) {
            None => return self.idle(),
            Some(Step::Coordinator) => {
                self.harness.busy = harness.parts.keys().copied().filter(|_| dice.once_in(3)).collect();
                self.harness.turn_coordinator_with(1 + dice.index(4));
            }
            Some(Step::Partition) => {
                let part = dice.pick(&mailed);
                self.turn_part(part);
            }
            Some(Step::Sync) => self.harness.sync_part(dice.pick(&syncing)),
            Some(Step::Writer) if !self.writer_step() => return,
            Some(Step::Writer) => {}
            Some(Step::Settler) if self.turns.is_multiple_of(3) && self.harness.write_back() => {}
            Some(Step::Settler) if self.turns.is_multiple_of(2) && self.harness.settlement.is_some() => {
                self.harness.flush_next_log();
            }
            Some(Step::Settler) if self.harness.settlement.is_some() => self.harness.flush_settlement(),
            Some(Step::Settler) if self.dice.once_in(2) => self.harness.take_settlement(),
            Some(Step::Settler) => self.harness.settle(),
        }
        self.turns += 1;
    }

    fn idle(&mut self) {
        self.client_step();
        if self.dice.once_in(self.swarm.tidy) {
            self.harness.tidy();
        }
        if self.dice.once_in(self.swarm.slow_settler) {
            self.harness.extend();
            self.harness.erase();
        }
    }

    fn turn_part(&mut self, part: PartitionId) {
        let (was_loaded, before) = (self.harness.parts[&part].lifecycle.is_loaded(), self.harness.log_end(part));
        let marks = self.harness.parts[&part]
            .mailbox
            .iter()
            .any(|message| matches!(message, PartitionMessage::WriteMarkers(_)));
        self.is_at_risk = marks && self.harness.commits().has_queued();
        self.harness.turn_part(part);
        let has_grown = was_loaded && self.harness.broken.is_none() && self.harness.log_end(part) > before;
        let entry = &self.harness.parts[&part];
        self.coverage.small_append |= has_grown && entry.sync.is_none() && !entry.lifecycle.waits_for_space();
    }

    /// Takes a group, writes one, or both. Says whether it wrote.
    fn writer_step(&mut self) -> bool {
        let had_group = self.harness.frame.is_some();
        if !self.harness.take_frame() {
            assert!(self.harness.commits().is_settlement_due(), "P6: the writer waits and the settler sleeps");
            return false;
        }
        if !had_group && self.dice.once_in(2) {
            return false;
        }
        self.harness.write_frame();
        self.is_at_risk = self.harness.find(|entry| entry.sync.is_some()).is_some() && self.dice.once_in(5);
        self.coverage.reused_a_half = self.coverage.reused_a_half || self.first_group().is_some_and(|first| first > 1);
        true
    }

    /// The number of the group at the front of the first half, read as docs/contributing/format.md describes it.
    fn first_group(&self) -> Option<u64> {
        let mut number = [0; 8];
        let disk = &self.harness.disk;
        disk.faults().suspended(|| disk.open(Path::new(FILES[0]))?.read_at(&mut number, 16)).ok()?;
        Some(u64::from_be_bytes(number))
    }

    pub(super) fn note_acked(&mut self, batch: u64) {
        self.coverage.large_append |= is_large(batch) && self.harness.options.journal_bytes > 0;
    }

    pub(super) fn is_covered(&self) -> bool {
        let Coverage { reused_a_half, small_append, large_append } = self.coverage;
        self.harness.options.journal_bytes == 0 || reused_a_half && small_append && large_append
    }
}
