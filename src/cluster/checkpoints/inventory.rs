//! Finds the objects that a state names and the bucket lacks, without downloading any records.
//!
//! An *inventory* lists a window of objects, reads the pages that may name them, and goes on with the next window. No garbage
//! collection may begin meanwhile, because it could delete what the state has given up since.

use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::SortedSet;
use oncelog_store::StoreError;

use crate::journal::format::{BucketPlace, ObjectName, Piece, PiecePage};
use crate::services::bucket::faulty::WHOLE;
use crate::services::bucket::{Bucket, PAGES_AT_ONCE};
use crate::state::replicated_state::ReplicatedState;
use crate::state::spans::{ByteSpan, ByteSpans};

/// One step asks for this many objects that were not listed.
const CONFIRMED_AT_ONCE: usize = 8;

pub struct ObjectInventory {
    /// The objects of the pieces that are in no page, and those of the pages.
    named: SortedSet<ObjectName>,
    pages: Vec<ByteSpan<Arc<PiecePage>>>,
    /// The names that the window has passed, and its objects.
    names: Range<ObjectName>,
    listed: SortedSet<ObjectName>,
    stage: Stage,
    unlisted: SortedSet<ObjectName>,
}

enum Stage {
    Listing,
    /// The pages that may name objects of the window.
    Reading(Vec<ByteSpan<Arc<PiecePage>>>),
    Done,
}

impl ObjectInventory {
    pub fn begin(replicated_state: &ReplicatedState) -> Self {
        Self::of(&replicated_state.places())
    }

    pub(crate) fn of(files: &[Arc<ByteSpans<BucketPlace>>]) -> Self {
        let mut named = SortedSet::new();
        let mut pages = Vec::new();
        for ByteSpan { range, value } in files.iter().flat_map(|pieces| pieces.all()) {
            match value {
                BucketPlace::Piece(piece) => named.extend([piece.object]),
                BucketPlace::Page(page) => {
                    named.extend([page.page.piece.object, page.page.copy]);
                    pages.push(ByteSpan { range: range.clone(), value: Arc::clone(page) });
                }
            }
        }
        let stage = if named.is_empty() { Stage::Done } else { Stage::Listing };
        let names = ObjectName::default()..ObjectName::default();
        Self { named, pages, names, listed: SortedSet::new(), stage, unlisted: SortedSet::new() }
    }

    /// Notes the missing objects as faulty, and returns whether the inventory has ended. After `Busy` it can be repeated.
    pub fn step(&mut self, replicated_state: &ReplicatedState) -> Result<bool, StoreError> {
        let bucket = &replicated_state.bucket;
        if self.unlisted.is_empty() {
            self.search(bucket)?;
        }
        for name in self.unlisted.iter().copied().take(CONFIRMED_AT_ONCE).collect::<Vec<_>>() {
            match replicated_state.read_right_bucket(&name, WHOLE, || bucket.check_exists(&name)) {
                Ok(()) | Err(StoreError::Damaged(_)) => self.unlisted.remove(&name),
                Err(error) => return Err(error),
            };
        }
        Ok(matches!(self.stage, Stage::Done) && self.unlisted.is_empty())
    }

    /// Runs all of it for a command, and returns the objects that the listing lacks.
    pub(crate) fn unlisted(mut self, bucket: &Bucket) -> Result<SortedSet<ObjectName>, StoreError> {
        while !matches!(self.stage, Stage::Done) {
            self.search(bucket)?;
        }
        Ok(self.unlisted)
    }

    fn search(&mut self, bucket: &Bucket) -> Result<(), StoreError> {
        match &mut self.stage {
            Stage::Listing => return self.list(bucket),
            Stage::Reading(pages) if !pages.is_empty() => {
                let rest = pages.len().saturating_sub(PAGES_AT_ONCE);
                let mut visit = |span: ByteSpan<Piece>| {
                    if !self.listed.contains(&span.value.object) {
                        self.unlisted.insert(span.value.object);
                    }
                };
                bucket.each_paged_piece(pages.split_at(rest).1, &self.names, &mut visit)?;
                pages.truncate(rest);
            }
            Stage::Reading(_) if self.names.end == ObjectName::HIGHEST => self.stage = Stage::Done,
            Stage::Reading(_) => {
                self.names.start = self.names.end;
                self.listed.clear();
                self.stage = Stage::Listing;
            }
            Stage::Done => {}
        }
        Ok(())
    }

    fn list(&mut self, bucket: &Bucket) -> Result<(), StoreError> {
        let window = bucket.data_from(self.names.end, bucket.sizes.listed_objects)?;
        self.names.end = window.names(self.names.end).end;
        self.listed.extend(window.objects.iter().map(|(name, _)| *name));
        if window.next.is_some() && self.listed.len() < bucket.sizes.window_objects {
            return Ok(());
        }
        self.unlisted.extend(self.named.range(self.names.clone()).filter(|name| !self.listed.contains(*name)).copied());
        let overlaps = |span: &&ByteSpan<Arc<PiecePage>>| {
            *span.value.objects.start() < self.names.end && self.names.start <= *span.value.objects.end()
        };
        self.stage = Stage::Reading(self.pages.iter().filter(overlaps).cloned().collect());
        Ok(())
    }
}
