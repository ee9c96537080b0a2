//! Overwrites the journal's old frames, whose records would otherwise outlive their segments for as long as few writes follow.
//!
//! Zeros go only to the idle half, and only when a frame could overwrite it too. The halves swap early, so that each becomes
//! the idle one. A crash therefore leaves nothing that replay does not know from an ordinary swap.

use std::ops::Range;

use oncelog_engine::known_bugs::{Bug, is_in};

use super::{Halves, Journal, JournalZeroFill};

/// Where a half may hold records or rows.
#[derive(Clone, Default)]
pub(super) struct Residue {
    end: usize,
    /// What the running erasure has yet to overwrite. Frames take from its front and zeros from its back, so a busy journal
    /// needs few zeros.
    stale: Range<usize>,
}

impl Residue {
    pub(super) fn up_to(end: usize) -> Self {
        Self { end, stale: 0..0 }
    }

    /// A frame of nothing but log ends leaves no residue, so an idle journal is erased only once.
    pub(super) fn frame_written(&mut self, frame: Range<usize>, has_content: bool) {
        if has_content {
            self.end = self.end.max(frame.end);
        }
        if frame.contains(&self.stale.start) {
            self.stale.start = frame.end;
        }
    }

    fn zeros_written(&mut self, zeros: &Range<usize>) {
        self.stale.end = zeros.start;
        if self.end <= zeros.end {
            self.end = zeros.start;
        }
    }

    fn is_stale(&self) -> bool {
        !self.stale.is_empty()
    }
}

impl Journal {
    /// Begins to erase all frames that are written so far. No [`JournalZeroFill`] may be in flight.
    pub fn begin_erasure(&mut self) {
        let Some(halves) = &mut self.halves else { return };
        for half in [&mut halves.active, &mut halves.other] {
            half.residue.stale = 0..half.residue.end;
        }
    }

    pub fn is_erasing(&self) -> bool {
        self.halves.as_ref().is_some_and(Halves::is_erasing)
    }

    /// Whether a frame is due even without entries: one that swaps the halves, or whose header frees the other half.
    pub(super) fn erasure_needs_frame(&self) -> bool {
        let Some(halves) = self.halves.as_ref().filter(|halves| halves.is_erasing()) else { return false };
        halves.erasure_needs_swap() || halves.is_other_settled() && !halves.is_other_free()
    }

    /// Returns the next write of the erasure, unless that waits for a frame or a settlement.
    pub fn next_erasure(&mut self) -> Option<JournalZeroFill> {
        let halves = self.halves.as_mut()?;
        let is_free = halves.is_other_free() || is_in(Bug::HalfErasedEarly);
        // The write must not block a swap that the next entry needs.
        if !(halves.other.residue.is_stale() && is_free && halves.has_room()) {
            return None;
        }
        let Range { start, end } = halves.other.residue.stale;
        halves.is_zeroing = true;
        let start = start.max(end.saturating_sub(halves.sizes.new_half_bytes));
        Some(JournalZeroFill { half: halves.other.clone(), range: start..end })
    }

    /// Completes that write. `None` means that the disk has refused it, which leaves the rest to the next erasure.
    pub fn erased(&mut self, written: Option<&JournalZeroFill>) {
        let Some(halves) = &mut self.halves else { return };
        halves.is_zeroing = false;
        match written {
            Some(zeros) => halves.other.residue.zeros_written(&zeros.range),
            None => {
                halves.active.residue.stale = 0..0;
                halves.other.residue.stale = 0..0;
            }
        }
    }
}

impl Halves {
    fn is_erasing(&self) -> bool {
        self.active.residue.is_stale() || self.other.residue.is_stale()
    }

    pub(super) fn erasure_needs_swap(&self) -> bool {
        let is_needed = if self.other.residue.is_stale() { !self.has_room() } else { self.active.residue.is_stale() };
        is_needed && self.is_other_free() && !self.is_zeroing
    }
}
