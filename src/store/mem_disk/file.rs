//! What a flush, a failed flush and a power cut do to the bytes of one file.

use oncelog_engine::SortedSet;

use super::SECTOR_BYTES;
use super::power::Choice;
use crate::faults::DiskFault;

/// A file's two images and the sectors in which they differ.
#[derive(Default, Clone)]
pub(super) struct FileNode {
    pub(super) live: Vec<u8>,
    pub(super) durable: Vec<u8>,
    /// The sectors written since the last flush.
    pub(super) dirty: SortedSet<usize>,
    /// The sectors whose flush failed. They count as clean but are not durable.
    pub(super) doomed: SortedSet<usize>,
    /// The number of the disk change that last wrote to the file.
    pub(super) written_at: u64,
    /// The error of a failed write-back, which the next flush of this file reports.
    pub(super) unreported: Option<DiskFault>,
    /// Whether the file is absent from the simulated page cache.
    pub(super) cold: bool,
    pub(super) modified_ms: Option<i64>,
}

impl FileNode {
    pub(super) fn write(&mut self, bytes: &[u8], at: usize) {
        if bytes.is_empty() {
            // A part that a full disk refuses must not extend the file.
            return;
        }
        let end = at.saturating_add(bytes.len());
        if self.live.len() < end {
            let from = self.live.len();
            self.live.resize(end, 0);
            self.touch(from, end);
        }
        if let Some(target) = self.live.get_mut(at..end) {
            target.copy_from_slice(bytes);
        }
        self.touch(at, end);
    }

    fn touch(&mut self, from: usize, to: usize) {
        for sector in from / SECTOR_BYTES..to.div_ceil(SECTOR_BYTES) {
            self.dirty.insert(sector);
            self.doomed.remove(&sector);
        }
    }

    pub(super) fn read(&self, buf: &mut [u8], pos: u64) -> usize {
        let rest = usize::try_from(pos).ok().and_then(|at| self.live.get(at..)).unwrap_or_default();
        let count = rest.len().min(buf.len());
        if let (Some(into), Some(from)) = (buf.get_mut(..count), rest.get(..count)) {
            into.copy_from_slice(from);
        }
        count
    }

    pub(super) fn truncate(&mut self, size: usize) {
        let before = self.live.len();
        self.live.resize(size, 0);
        self.touch(size.min(before), size.max(before));
    }

    pub(super) fn sync(&mut self) {
        self.durable.resize(self.live.len(), 0);
        // A doomed sector is not dirty, so a later flush succeeds without storing it.
        for sector in std::mem::take(&mut self.dirty) {
            restore(&mut self.durable, &self.live, sector);
        }
    }

    /// Applies the difference between `before` and the live image to the durable image.
    pub(super) fn damage_durable(&mut self, before: &[u8]) {
        if self.durable.len() == before.len() || self.durable.len() > self.live.len() {
            self.durable.resize(self.live.len(), 0);
        }
        for (at, byte) in self.live.iter().enumerate() {
            if before.get(at) != Some(byte)
                && let Some(target) = self.durable.get_mut(at)
            {
                *target = *byte;
            }
        }
    }

    pub(super) fn fail_sync(&mut self) {
        let dirty = std::mem::take(&mut self.dirty);
        self.doomed.extend(dirty);
    }

    pub(super) fn drop_cache(&mut self) {
        self.live = self.on_disk();
        self.doomed.clear();
        self.cold = true;
    }

    /// Returns the live image without the writes that a failed flush lost.
    fn on_disk(&self) -> Vec<u8> {
        let mut image = self.live.clone();
        for sector in &self.doomed {
            restore(&mut image, &self.durable, *sector);
        }
        image
    }

    pub(super) fn after_cut(&self, choice: &mut Choice) -> Self {
        let mut image = self.on_disk();
        image.resize(self.live.len().max(self.durable.len()), 0);
        for sector in &self.dirty {
            if choice.loses() {
                restore(&mut image, &self.durable, *sector);
            } else if let Some(bit) = choice.flips() {
                flip(&mut image, *sector, bit, self.durable.len());
            }
        }
        let size = choice.between(self.durable.len(), self.live.len());
        image.resize(size, 0);
        Self { live: image.clone(), durable: image, cold: true, modified_ms: self.modified_ms, ..Self::default() }
    }
}

/// Copies one sector of `from` into `image`, padded with zeros.
fn restore(image: &mut [u8], from: &[u8], sector: usize) {
    let start = sector.saturating_mul(SECTOR_BYTES);
    let end = start.saturating_add(SECTOR_BYTES).min(image.len());
    let Some(target) = image.get_mut(start..end) else { return };
    let there = from.get(start..end.min(from.len())).unwrap_or_default();
    target.fill(0);
    if let Some(front) = target.get_mut(..there.len()) {
        front.copy_from_slice(there);
    }
}

/// Flips one bit of a sector, unless it is within the first `synced` bytes of the file.
fn flip(image: &mut [u8], sector: usize, bit: u64, synced: usize) {
    let at = usize::try_from(bit / 8).unwrap_or(0).saturating_add(sector.saturating_mul(SECTOR_BYTES));
    if at >= synced
        && let Some(byte) = image.get_mut(at)
    {
        *byte ^= 1 << (bit % 8);
    }
}
