//! Tells `oncelog repair` what replay expects to find in the logs.

use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::{Offset, PartitionId, SortedMap};

use super::format::JournalEntry;
use super::replay::{names, parse_kept_name};
use super::stored::StoredJournal;
use crate::StoreError;
use crate::disk::Disk;

/// Returns the logs that have entries in the journal or in a kept file. For each segment that replay writes to, it has
/// the length that the file needs beforehand.
pub fn needed_lengths(
    disk: &dyn Disk,
    stored: &StoredJournal,
    rows: &LoadedRows,
) -> Result<SortedMap<PartitionId, SortedMap<Offset, u64>>, StoreError> {
    let synced: SortedMap<PartitionId, Offset> =
        rows.parts.iter().map(|(part, row)| (*part, row.point.map_or(0, |point| point.synced_offset))).collect();
    let mut needed: SortedMap<PartitionId, SortedMap<Offset, u64>> = SortedMap::new();
    let mut written: SortedMap<(PartitionId, Offset), u64> = SortedMap::new();
    let mut visit = |entry: JournalEntry<&[u8]>| {
        let JournalEntry::Log { part, end, batches } = entry else { return Ok(()) };
        let Some(synced) = synced.get(&part).filter(|_| end.offset > 0) else { return Ok(()) };
        let lengths = needed.entry(part).or_default();
        let start = end.pos.saturating_sub(batches.len() as u64);
        if !batches.is_empty() && end.offset > *synced && written.insert((part, end.base), end.pos) != Some(start) {
            let length = lengths.entry(end.base).or_default();
            *length = start.max(*length);
        }
        Ok(())
    };
    stored.each(&mut visit)?;
    for name in names(disk)? {
        let Some((_, id)) = parse_kept_name(&name) else { continue };
        match StoredJournal::read_file(disk, &name, id).and_then(|kept| kept.each(&mut visit)) {
            // Replay reports a damaged file.
            Ok(()) | Err(StoreError::Damaged(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(needed)
}
