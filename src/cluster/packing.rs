//! Decides what a checkpoint uploads, and into which objects. Nothing here does I/O.

use std::io;
use std::ops::Range;

use oncelog_engine::{SortedMap, SortedSet, sort_by_key};

use super::Sizes;
use super::cache::as_usize;
use super::format::{ObjectName, Piece};
use super::manifest::ListedFile;
use super::node::Content;
use super::spans::length;

/// One checkpoint uploads at most this many full objects again to free objects that are partly unused.
const REPACKED_OBJECTS: u64 = 32;
/// That is done while the unused bytes exceed the used ones divided by this, and are worth the requests.
const WASTE_DIVISOR: u64 = 8;

/// Returns the ranges of a file to upload: the sent bytes that no piece covers.
///
/// A slow file would end up with one small piece for each checkpoint. So a range takes in the cached pieces before it that
/// are small and no longer than itself. A byte is thus uploaded a logarithmic number of times.
pub(super) fn new_ranges(content: &Content, sizes: &Sizes) -> Vec<Range<u64>> {
    let mut ranges = Vec::new();
    for Range { mut start, end } in content.pieces.gaps(&(0..content.sent)) {
        while let Some(before) = start.checked_sub(1).and_then(|pos| content.pieces.find(pos)).map(|span| &span.range)
            && length(before) < sizes.object_bytes / 2
            && length(before) <= end - start
            && content.local.covers(before)
        {
            start = before.start;
        }
        let start = ranges.last().map_or(start, |last: &Range<u64>| start.max(last.end));
        // Equal parts leave no short rest.
        let step = (end - start).div_ceil((end - start).div_ceil(sizes.object_bytes));
        ranges.extend((start..end).step_by(as_usize(step)).map(|start| start..end.min(start + step)));
    }
    ranges
}

/// Returns the objects whose used pieces are uploaded again, the emptiest first.
pub(super) fn sparse_objects(files: &[ListedFile], sizes: &Sizes) -> SortedSet<ObjectName> {
    let mut objects: SortedMap<ObjectName, (u64, u64)> = SortedMap::new();
    for span in files.iter().flat_map(|file| file.pieces.all()) {
        objects.entry(span.value.object).or_insert((0, span.value.object_bytes.into())).0 += length(&span.range);
    }
    let mut objects: Vec<(ObjectName, (u64, u64))> = objects.into_iter().collect();
    sort_by_key(&mut objects, |(_, (used, size))| (used << 16) / size.max(&1));
    let allowed =
        sizes.tolerated_waste_bytes.max(objects.iter().map(|(_, (used, _))| used).sum::<u64>() / WASTE_DIVISOR);
    let mut waste = objects.iter().map(|(_, (used, size))| size.saturating_sub(*used)).sum::<u64>();
    let mut moved = 0;
    let is_due = |(_, (used, size)): &(ObjectName, (u64, u64))| {
        let is_due = waste > allowed && moved < REPACKED_OBJECTS * sizes.object_bytes;
        waste -= size.saturating_sub(*used);
        moved += used;
        is_due
    };
    objects.into_iter().take_while(is_due).map(|(name, _)| name).collect()
}

/// Splits parts into the contents of objects, and keeps their order.
pub(super) fn into_objects<T>(parts: Vec<T>, size: fn(&T) -> u64, sizes: &Sizes) -> Vec<Vec<T>> {
    let mut objects: Vec<Vec<T>> = Vec::new();
    let mut filled: u64 = 0;
    for part in parts {
        filled += size(&part);
        match objects.last_mut().filter(|_| filled <= sizes.object_bytes) {
            Some(object) => object.push(part),
            None => {
                filled = size(&part);
                objects.push(vec![part]);
            }
        }
    }
    objects
}

/// Describes the pieces of an object whose `bytes` are these ranges, back to back.
pub(super) fn pack(
    object: ObjectName,
    bytes: &[u8],
    ranges: impl IntoIterator<Item = Range<u64>>,
) -> io::Result<Vec<Piece>> {
    fn small(count: usize) -> Option<u32> {
        count.try_into().ok()
    }
    let mut rest = bytes;
    let piece = |range: Range<u64>| {
        let offset = small(bytes.len() - rest.len())?;
        let own = rest.split_off(..as_usize(length(&range)))?;
        let length = small(own.len())?;
        let object_bytes = small(bytes.len())?;
        Some(Piece { at: range.start, length, crc: crc32c::crc32c(own), object, offset, object_bytes })
    };
    let pieces: Option<Vec<Piece>> = ranges.into_iter().map(piece).collect();
    pieces.filter(|_| rest.is_empty()).ok_or_else(|| io::Error::other("an object's bytes do not match its pieces"))
}
