//! Rebuilds the producer state from a snapshot and the batches after it.

use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::LeaderEpochs;
use oncelog_engine::log::scan::BatchFlaw;
use oncelog_engine::log::segments::FileKind;
use oncelog_engine::partition::AbortedTxn;

use crate::StoreError;
use crate::disk::read_file;
use crate::log::open::LogFiles;
use crate::log::recovery_point::snapshots;
use crate::log::segment::{LogDir, Segment, WALK_BYTES, path_text, remove_if_there};
use crate::log::window::{Peeked, Walked, Window, as_u64};

/// A visitor that rebuilds a partition's state from its log.
pub trait LogVisitor {
    /// Loads a snapshot. Returns false if it is invalid, and the next older one is then tried.
    fn snapshot(&mut self, bytes: &[u8]) -> bool;

    /// Applies the next batch after the snapshot. `control` holds the bytes of a control batch. Returns the transaction
    /// that the batch aborts, which is added to the transaction index (T-505).
    fn batch(&mut self, header: &BatchHeader, control: Option<&[u8]>) -> Option<AbortedTxn>;
}

/// Loads the newest snapshot that `visitor` accepts and passes it every later batch. Returns that snapshot's offset and
/// the number of rejected snapshots.
pub(super) fn replay(
    found: &LogFiles,
    epochs: &mut LeaderEpochs,
    visitor: &mut dyn LogVisitor,
) -> Result<(Option<Offset>, u32), StoreError> {
    let (snapshot, rejected) = load_snapshot(found, visitor)?;
    let first = found.segments.first().map_or(found.next_offset, |segment| segment.base);
    let from = snapshot.unwrap_or(first).max(first);
    if from >= found.next_offset {
        return Ok((snapshot, rejected));
    }
    for (at, segment) in found.segments.iter().enumerate() {
        if found.segments.get(at.saturating_add(1)).is_some_and(|next| next.base <= from) {
            continue;
        }
        // The entries from here on are rebuilt from their markers.
        segment.cut_aborted(from)?;
        visit(segment, from, epochs, visitor)?;
    }
    Ok((snapshot, rejected))
}

fn load_snapshot(found: &LogFiles, visitor: &mut dyn LogVisitor) -> Result<(Option<Offset>, u32), StoreError> {
    let location = &found.location;
    let mut rejected = 0_u32;
    for offset in snapshots(location)? {
        if offset > found.next_offset {
            // The snapshot describes batches that were truncated.
            remove_if_there(&*location.disk, &location.path(offset, FileKind::Snapshot))?;
            continue;
        }
        if visitor.snapshot(&read_snapshot(location, offset)?) {
            return Ok((Some(offset), rejected));
        }
        rejected = rejected.saturating_add(1);
        remove_if_there(&*location.disk, &location.path(offset, FileKind::Snapshot))?;
    }
    Ok((None, rejected))
}

pub(super) fn read_snapshot(location: &LogDir, offset: Offset) -> Result<Vec<u8>, StoreError> {
    let path = location.path(offset, FileKind::Snapshot);
    read_file(&*location.disk, &path, u64::MAX).map_err(|error| StoreError::from_read(&path_text(&path), &error))
}

/// Passes a segment's batches from offset `from` on to the visitor. They are verified, because a damaged marker or
/// producer id would change the outcome of a transaction.
pub(super) fn visit(
    segment: &Arc<Segment>,
    from: Offset,
    epochs: &mut LeaderEpochs,
    visitor: &mut dyn LogVisitor,
) -> Result<(), StoreError> {
    let mut window = segment.window(segment.bytes(), WALK_BYTES)?;
    let mut pos = segment.start_for(from)?;
    let mut reached = segment.base;
    loop {
        let (header, size) = match window.walk(pos)? {
            Walked::Batch(header, size) => (header, size),
            Walked::End => return Ok(()),
            Walked::WouldBlock => return Err(segment.damaged(pos, "cannot be read")),
            Walked::Flawed(flaw) => return Err(segment.damaged(pos, &format!("{flaw:?}"))),
        };
        if header.base_offset < reached {
            return Err(segment.damaged(pos, &format!("{:?}", BatchFlaw::WrongOffset)));
        }
        reached = header.next_offset();
        if header.last_offset() >= from {
            window.verify(pos, &header, size)?;
            epochs.record(header.leader_epoch, header.base_offset);
            replay_batch(segment, &mut window, pos, &header, size, visitor)?;
        }
        pos = pos.saturating_add(as_u64(size));
    }
}

/// Passes the verified batch at a position to the visitor, and indexes the transaction that it aborts.
pub(super) fn replay_batch(
    segment: &Segment,
    window: &mut Window,
    pos: u64,
    header: &BatchHeader,
    size: usize,
    visitor: &mut dyn LogVisitor,
) -> Result<(), StoreError> {
    let control = match header.is_control().then(|| window.view(pos, size)).transpose()? {
        Some(Peeked::Bytes(bytes)) => Some(bytes),
        Some(Peeked::Short | Peeked::WouldBlock) => return Err(segment.damaged(pos, "cannot be read")),
        None => None,
    };
    if let Some(aborted) = visitor.batch(header, control) {
        segment.aborted.push(aborted);
    }
    Ok(())
}
