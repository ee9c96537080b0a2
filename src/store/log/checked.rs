//! Remembers which bytes of a segment were verified as they are in the page cache, so that they can be sent without
//! being read.
//!
//! A page that comes from the device may differ from the one that was verified. Every read of a segment therefore goes
//! through [`Checked`], which forgets everything as soon as one has missed the cache.

use std::io;
use std::ops::Range;

use parking_lot::Mutex;

use crate::disk::File;
use crate::log::ReadMode;

/// Each sequential consumer needs one range. The shortest is forgotten when there are more.
const MAX_RANGES: usize = 16;

#[derive(Default)]
pub(super) struct Checked(Mutex<State>);

#[derive(Default)]
struct State {
    /// Whole batches. No two ranges touch.
    ranges: Vec<Range<u64>>,
    generation: Generation,
}

/// Changes whenever the verified bytes are forgotten.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Generation(u64);

impl Checked {
    /// Returns where the verified bytes from `pos` on end, and the generation for which that holds.
    pub(super) fn end_from(&self, pos: u64) -> (u64, Generation) {
        let state = self.0.lock();
        (state.ranges.iter().find(|range| range.contains(&pos)).map_or(pos, |range| range.end), state.generation)
    }

    pub(super) fn generation(&self) -> Generation {
        self.0.lock().generation
    }

    /// Records batches that were just written. They were verified when they arrived.
    pub(super) fn add_written(&self, bytes: Range<u64>) {
        self.0.lock().add(bytes);
    }

    /// Records batches that were verified in `generation`, unless that has ended.
    pub(super) fn add_verified(&self, bytes: Range<u64>, generation: Generation) {
        let mut state = self.0.lock();
        if state.generation == generation {
            state.add(bytes);
        }
    }

    pub(super) fn forget(&self) {
        let mut state = self.0.lock();
        state.ranges.clear();
        state.generation = Generation(state.generation.0.wrapping_add(1));
    }

    /// Reads from the segment's file. Returns `None` if a non-blocking read finds nothing cached.
    pub(super) fn read(&self, file: &dyn File, buf: &mut [u8], pos: u64, mode: ReadMode) -> io::Result<Option<usize>> {
        if mode == ReadMode::Block {
            return self.watch(file, || file.read_at(buf, pos)).map(Some);
        }
        let read = file.read_at_nowait(buf, pos)?;
        // The kernel begins to load the missing pages at once.
        if read != Some(buf.len()) && file.supports_nowait() {
            self.forget();
        }
        Ok(read)
    }

    /// Runs a call that may wait for the device.
    pub(super) fn watch<T>(&self, file: &dyn File, call: impl FnOnce() -> T) -> T {
        let before = file.device_reads();
        let result = call();
        if before.is_none() || file.device_reads() != before {
            self.forget();
        }
        result
    }
}

impl State {
    fn add(&mut self, mut new: Range<u64>) {
        self.ranges.retain(|range| {
            let is_apart = range.end < new.start || new.end < range.start;
            if !is_apart {
                new = new.start.min(range.start)..new.end.max(range.end);
            }
            is_apart
        });
        if self.ranges.len() >= MAX_RANGES {
            self.ranges.sort_by_key(|range| range.end.saturating_sub(range.start));
            self.ranges.swap_remove(0);
        }
        self.ranges.push(new);
    }
}
