//! Which of the broker's threads makes the next step, and whether the run has used all of the journal.

use std::path::Path;

use super::Run;
use crate::edge::is_large;
use crate::engine::PartId;
use crate::runtime::post::PartLetter;
use crate::store::disk::Disk;
use crate::store::journal::FILES;

/// Entries that nobody waits for are offered to the writer once in so many steps.
const LAZY: u64 = 40;
/// The settler's timer fires once in so many steps.
const SETTLE: u64 = 600;

#[derive(Clone, Copy)]
enum Step {
    Ledger,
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
        let (world, swarm, dice) = (&self.world, &self.swarm, &mut self.dice);
        let mailed: Vec<PartId> =
            world.parts.iter().filter(|(_, entry)| !entry.mail.is_empty()).map(|(part, _)| *part).collect();
        let syncing: Vec<PartId> =
            world.parts.iter().filter(|(_, entry)| entry.sync.is_some()).map(|(part, _)| *part).collect();
        let writes = world.owes_group() || dice.once_in(LAZY) && world.commits().has_queued();
        let settles = world.commits().is_settlement_due() || dice.once_in(SETTLE);
        // What is slow is seldom chosen, also when there is nothing else.
        let choices = [
            (!world.inbox.is_empty() || world.is_due()).then_some(Step::Ledger),
            (!mailed.is_empty()).then_some(Step::Partition),
            (!syncing.is_empty() && dice.once_in(swarm.slow_syncs)).then_some(Step::Sync),
            (writes && dice.once_in(swarm.slow_writer)).then_some(Step::Writer),
            (settles && dice.once_in(swarm.slow_settler)).then_some(Step::Settler),
        ];
        let chosen = dice.index(choices.iter().flatten().count());
        match choices.into_iter().flatten().nth(chosen) {
            None => return self.idle(),
            Some(Step::Ledger) => self.world.turn_ledger_with(1 + dice.index(4)),
            Some(Step::Partition) => {
                let part = dice.pick(&mailed);
                self.turn_part(part);
            }
            Some(Step::Sync) => self.world.sync_part(dice.pick(&syncing)),
            Some(Step::Writer) if !self.writer_step() => return,
            Some(Step::Writer) => {}
            Some(Step::Settler) => self.world.settle(),
        }
        self.turns += 1;
    }

    fn idle(&mut self) {
        self.client_step();
        if self.dice.once_in(self.swarm.tidy) {
            self.world.tidy();
        }
        if self.dice.once_in(self.swarm.slow_settler) {
            self.world.extend();
        }
    }

    fn turn_part(&mut self, part: PartId) {
        let (was_loaded, before) = (self.world.parts[&part].place.is_loaded(), self.world.log_end(part));
        let marks = self.world.parts[&part].mail.iter().any(|letter| matches!(letter, PartLetter::Mark(_)));
        self.is_at_risk = marks && self.world.commits().has_queued();
        self.world.turn_part(part);
        let has_grown = was_loaded && self.world.broken.is_none() && self.world.log_end(part) > before;
        let entry = &self.world.parts[&part];
        self.coverage.small_append |= has_grown && entry.sync.is_none() && !entry.place.waits_for_room();
    }

    /// Takes a group, writes one, or both. Says whether it wrote.
    fn writer_step(&mut self) -> bool {
        let had_group = self.world.group.is_some();
        if !self.world.take_group() {
            assert!(self.world.commits().is_settlement_due(), "P6: the writer waits and the settler sleeps");
            return false;
        }
        if !had_group && self.dice.once_in(2) {
            return false;
        }
        self.world.write_group();
        self.is_at_risk = self.world.find(|entry| entry.sync.is_some()).is_some() && self.dice.once_in(5);
        self.coverage.reused_a_half = self.coverage.reused_a_half || self.first_group().is_some_and(|first| first > 1);
        true
    }

    /// The number of the group at the front of the first half, read as docs/format.md describes it.
    fn first_group(&self) -> Option<u64> {
        let mut number = [0; 8];
        self.world.disk.open(Path::new(FILES[0])).ok()?.read_at(&mut number, 16).ok()?;
        Some(u64::from_be_bytes(number))
    }

    pub(super) fn note_acked(&mut self, batch: u64) {
        self.coverage.large_append |= is_large(batch) && self.world.how.journal_bytes > 0;
    }

    pub(super) fn is_covered(&self) -> bool {
        let Coverage { reused_a_half, small_append, large_append } = self.coverage;
        self.world.how.journal_bytes == 0 || reused_a_half && small_append && large_append
    }
}
