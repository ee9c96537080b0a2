//! Lets a follower's log take in the batches that the leader has appended to its last segment.

use std::sync::Arc;

use oncelog_engine::log::scan::{BatchFlaw, ExpectedBatch};
use oncelog_engine::log::segments::is_filler;

use crate::StoreError;
use crate::log::Log;
use crate::log::recover::{ScanCursor, index_batch, verify_batch};
use crate::log::replay::{LogVisitor, replay_batch};
use crate::log::segment::{WALK_BYTES, path_text};
use crate::log::window::{Window, as_u64};

impl Log {
    /// Verifies and indexes the whole batches that the file has beyond the log's end, and passes them to `visitor`. The log
    /// must have been opened as after a crash. After an error it has all batches before that, and the call can be repeated.
    pub fn follow(&mut self, visitor: &mut dyn LogVisitor) -> Result<(), StoreError> {
        let segment = Arc::clone(&self.active);
        let file = segment.file()?;
        let stats = self.stats.ok_or_else(|| segment.damaged(0, "it was not scanned"))?;
        let size = file.size().map_err(|error| StoreError::from_read(&path_text(&segment.path()), &error))?;
        let expected = ExpectedBatch { next_offset: self.next_offset, leader_epoch: self.leader_epoch().unwrap_or(0) };
        let mut at = ScanCursor { pos: segment.bytes(), expected, stats };
        let mut window = Window::new(file, segment.path(), size, WALK_BYTES);
        while at.pos < size {
            let (header, bytes) = match verify_batch(&mut window, at.pos, Some(at.expected))? {
                Ok(found) => found,
                Err(BatchFlaw::ShortHeader | BatchFlaw::ShortBatch) => break,
                Err(flaw) => return Err(segment.damaged(at.pos, &format!("{flaw:?}"))),
            };
            // Only opening a log finds the record of a gap. Without it, a reader would cross a gap that must refuse it.
            if is_filler(&header) {
                return Err(StoreError::Busy(format!("{} goes on with a gap", path_text(&segment.path()))));
            }
            replay_batch(&segment, &mut window, at.pos, &header, bytes, visitor)?;
            self.shared.epochs.write().record(header.leader_epoch, header.base_offset);
            index_batch(&segment, &mut at, &header, bytes, &self.settings);
            segment.set_largest(at.stats.largest);
            segment.set_bytes(at.pos);
            self.stats = Some(at.stats);
            self.next_offset = at.expected.next_offset;
            self.unverified_bytes = self.unverified_bytes.saturating_add(as_u64(bytes));
        }
        Ok(())
    }
}
