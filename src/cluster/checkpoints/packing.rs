//! Decides what a checkpoint uploads, and into which objects. Nothing here does I/O.

use std::io;
use std::ops::{Range, RangeInclusive};

use oncelog_engine::{SortedMap, SortedSet};

use crate::ClusterSizes;
use crate::cache::chunks::as_usize;
use crate::checkpoints::manifest::ListedFile;
use crate::journal::format::{ObjectName, Piece};
use crate::state::file::Content;
use crate::state::spans::length;

/// One checkpoint uploads at most this many full objects again to free objects that are partly unused.
const REPACKED_OBJECTS: u64 = 32;
/// A request and a piece count as these shares of an object in that.
const REQUEST_DIVISOR: u64 = 128;
const PIECE_DIVISOR: u64 = 1_024;
/// It reads at most about this many pages to find their pieces.
const REPACKED_PAGES: usize = 2_048;
/// One request reads two pieces if less lies between them than this, or than the second has.
const GAP_BYTES: u64 = 16 << 10;
/// Objects are repacked while the unused bytes exceed the used ones divided by this, and are worth the requests.
const WASTE_DIVISOR: u64 = 8;
/// Parts of one kind get objects of their own if they fill this share of one.
const KIND_DIVISOR: u64 = 8;

/// Returns the ranges of a file to upload: the sent bytes that no piece covers.
///
/// A slow file would end up with one small piece for each checkpoint. So a range takes in the cached pieces before it that
/// are small and no longer than itself. A byte is thus uploaded a logarithmic number of times.
///
/// Such pieces grow towards the file's start. The pieces of large appends do not, and they stay: taking them in would have
/// a purge upload each of their objects again.
pub(crate) fn new_ranges(content: &Content, sizes: &ClusterSizes) -> Vec<Range<u64>> {
    let mut ranges = Vec::new();
    for Range { mut start, end } in content.pieces.gaps(&(0..content.sent)) {
        let mut last_length = 0;
        while let Some(before) = start.checked_sub(1).and_then(|pos| content.pieces.find(pos)).map(|span| &span.range)
            && is_merged_later(before, sizes)
            && end == content.sent
            && (last_length + 1..=end - start).contains(&length(before))
            && content.local.covers(before)
        {
            start = before.start;
            last_length = length(before);
        }
        let start = ranges.last().map_or(start, |last: &Range<u64>| start.max(last.end));
        // Equal parts leave no short rest.
        let step = (end - start).div_ceil((end - start).div_ceil(sizes.object_bytes));
        ranges.extend((start..end).step_by(as_usize(step)).map(|start| start..end.min(start + step)));
    }
    ranges
}

pub(crate) fn is_merged_later(range: &Range<u64>, sizes: &ClusterSizes) -> bool {
    length(range) < sizes.object_bytes / 2
}

/// How much of an object a state names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Usage {
    pub(crate) used_bytes: u64,
    pub(crate) pieces: u64,
    pub(crate) object_bytes: u64,
}

impl Usage {
    pub(crate) fn add(&mut self, bytes: u64, piece: &Piece) {
        self.used_bytes += bytes;
        self.pieces += 1;
        self.object_bytes = piece.object_bytes.into();
    }

    pub(crate) fn unused_bytes(&self) -> u64 {
        self.object_bytes.saturating_sub(self.used_bytes)
    }

    /// In bytes. Only a gap between two pieces takes another request.
    fn repacking_cost(&self, sizes: &ClusterSizes) -> u64 {
        let requests = self.pieces.min(1 + self.unused_bytes() / GAP_BYTES);
        let of_requests = requests * sizes.object_bytes / REQUEST_DIVISOR;
        self.used_bytes.max(of_requests).max(self.pieces * sizes.object_bytes / PIECE_DIVISOR)
    }

    /// The used share, in 65,536ths.
    fn density(&self) -> u64 {
        (self.used_bytes << 16) / self.object_bytes.max(1)
    }
}

/// Ranges of names that are sorted and do not overlap.
#[derive(Debug, Clone, Default)]
pub(crate) struct NameRanges(Vec<RangeInclusive<ObjectName>>);

impl NameRanges {
    pub(crate) fn of(mut ranges: Vec<RangeInclusive<ObjectName>>) -> Self {
        ranges.sort_by_key(|range| *range.start());
        let mut merged: Vec<RangeInclusive<ObjectName>> = Vec::new();
        for range in ranges {
            match merged.last_mut().filter(|last| range.start() <= last.end()) {
                Some(last) => *last = *last.start()..=*last.end().max(range.end()),
                None => merged.push(range),
            }
        }
        Self(merged)
    }

    /// Returns the lowest name from `name` on that a range has.
    pub(crate) fn first_from(&self, name: ObjectName) -> Option<ObjectName> {
        self.0.get(self.0.partition_point(|range| *range.end() < name)).map(|range| name.max(*range.start()))
    }

    pub(crate) fn contains(&self, name: ObjectName) -> bool {
        self.first_from(name) == Some(name)
    }
}

fn page_ranges(files: &[ListedFile]) -> impl Iterator<Item = RangeInclusive<ObjectName>> {
    files.iter().flat_map(ListedFile::piece_pages).map(|span| span.value.objects.clone())
}

/// Returns the objects whose used pieces are uploaded again to save space. The files do not show how much of an object their
/// pages name, so such objects wait for a purge.
pub(crate) fn sparse_objects(files: &[ListedFile], sizes: &ClusterSizes) -> SortedSet<ObjectName> {
    let paged = NameRanges::of(page_ranges(files).collect());
    let mut objects: SortedMap<ObjectName, Usage> = SortedMap::new();
    for span in files.iter().flat_map(ListedFile::loose_pieces).filter(|span| !paged.contains(span.value.object)) {
        objects.entry(span.value.object).or_default().add(length(&span.range), &span.value);
    }
    let live_bytes = files.iter().flat_map(|file| file.pieces.all()).map(|span| length(&span.range)).sum();
    emptiest(objects, live_bytes, sizes)
}

/// Returns as many of a purge's objects as one checkpoint repacks. Neighbors share their pages, so they go together.
pub(crate) fn next_to_purge(
    files: &[ListedFile],
    objects: &SortedMap<ObjectName, Usage>,
    sizes: &ClusterSizes,
) -> SortedSet<ObjectName> {
    let mut next = SortedSet::new();
    let mut cost = 0;
    for (name, usage) in objects {
        if cost >= REPACKED_OBJECTS * sizes.object_bytes {
            break;
        }
        cost += usage.repacking_cost(sizes);
        next.insert(*name);
    }
    let mut first_of_pages: Vec<ObjectName> =
        page_ranges(files).filter_map(|range| next.range(range).next().copied()).collect();
    first_of_pages.sort();
    // The pages of the first object must be read in any case.
    let needed = first_of_pages.partition_point(|name| Some(name) == first_of_pages.first());
    if let Some(last) = first_of_pages.get(needed + REPACKED_PAGES) {
        next.retain(|name| name <= last);
    }
    next
}

/// Returns the emptiest objects, as far as the waste beside `live_bytes` and the limit of one checkpoint call for it.
pub(crate) fn emptiest(
    objects: SortedMap<ObjectName, Usage>,
    live_bytes: u64,
    sizes: &ClusterSizes,
) -> SortedSet<ObjectName> {
    let mut objects: Vec<(ObjectName, Usage)> = objects.into_iter().collect();
    objects.sort_by_key(|(_, usage)| usage.density());
    let allowed = sizes.tolerated_waste_bytes.max(live_bytes / WASTE_DIVISOR);
    let mut waste: u64 = objects.iter().map(|(_, usage)| usage.unused_bytes()).sum();
    let mut moved = 0;
    let is_due = |(_, usage): &(ObjectName, Usage)| {
        let is_due = waste > allowed && moved < REPACKED_OBJECTS * sizes.object_bytes;
        waste -= usage.unused_bytes();
        moved += usage.repacking_cost(sizes);
        is_due
    };
    objects.into_iter().take_while(is_due).map(|(name, _)| name).collect()
}

/// Whether one request should read both pieces, and what lies between them.
pub(crate) fn are_close(before: &Piece, next: &Piece) -> bool {
    let gap = u64::from(next.offset).saturating_sub(before.range_in_object().end);
    before.object == next.object && before.offset <= next.offset && gap <= GAP_BYTES.max(next.length.into())
}

/// Splits parts into the contents of objects, and keeps their order.
pub(crate) fn into_objects<T>(parts: Vec<T>, size: fn(&T) -> u64, sizes: &ClusterSizes) -> Vec<Vec<T>> {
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

/// Like [`into_objects`], but parts of different kinds share an object only if they are too few to be worth a request.
pub(crate) fn into_objects_by<K: Ord, T>(parts: Vec<(K, T)>, size: fn(&T) -> u64, sizes: &ClusterSizes) -> Vec<Vec<T>> {
    let mut kinds: SortedMap<K, Vec<T>> = SortedMap::new();
    for (kind, part) in parts {
        kinds.entry(kind).or_default().push(part);
    }
    let mut objects = Vec::new();
    let mut mixed = Vec::new();
    for parts in kinds.into_values() {
        if parts.iter().map(size).sum::<u64>() >= sizes.object_bytes / KIND_DIVISOR {
            objects.extend(into_objects(parts, size, sizes));
        } else {
            mixed.extend(parts);
        }
    }
    objects.extend(into_objects(mixed, size, sizes));
    objects
}

/// Describes the pieces of an object whose `bytes` are these ranges, back to back.
pub(crate) fn pack(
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
