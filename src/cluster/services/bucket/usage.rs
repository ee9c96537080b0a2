//! Compares a manifest with the objects that are there, one window of their names after the other.

use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::SortedSet;
use oncelog_store::StoreError;

use super::Bucket;
use super::data::PAGES_AT_ONCE;
use crate::checkpoints::manifest::Manifest;
use crate::journal::format::{ObjectName, Piece, PiecePage, RetainedCheckpoint};
use crate::state::notes::PossibleLoss;
use crate::state::spans::ByteSpan;

/// [`Bucket::usage`] reads no more pages than this, so that it answers soon.
const NEWEST_PAGES: usize = 1_000;

/// What a cluster keeps in the bucket.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BucketUsage {
    /// The format of the newest checkpoint.
    pub format: Option<u8>,
    /// The retained checkpoints, oldest first.
    pub checkpoints: Vec<RetainedCheckpoint>,
    /// The size of the newest one's files.
    pub live_bytes: u64,
    /// The size of all objects with pieces and pages.
    pub stored_bytes: u64,
    /// The number of objects that the newest checkpoint names and the bucket lacks. One whose copy is there does not count.
    pub missing: usize,
    /// The first of them that has pieces.
    pub(crate) oldest_missing: Option<ObjectName>,
    /// As the newest checkpoint notes it, however long ago it was.
    pub possible_loss: Option<PossibleLoss>,
}

impl Bucket {
    /// Passes on the pieces of `pages` in the objects with these `names`. Returns the objects of the pages that are lost.
    pub(crate) fn each_paged_piece(
        &self,
        pages: &[ByteSpan<Arc<PiecePage>>],
        names: &Range<ObjectName>,
        visit: &mut dyn FnMut(ByteSpan<Piece>),
    ) -> Result<Vec<ObjectName>, StoreError> {
        let overlaps = |span: &&ByteSpan<Arc<PiecePage>>| {
            *span.value.objects.start() < names.end && names.start <= *span.value.objects.end()
        };
        let mut lost = Vec::new();
        for pages in pages.iter().filter(overlaps).cloned().collect::<Vec<_>>().chunks(PAGES_AT_ONCE) {
            for (page, pieces) in pages.iter().zip(self.read_pages(pages)) {
                match pieces {
                    Err(StoreError::Damaged(_)) => lost.push(page.value.page.piece.object),
                    pieces => pieces?.into_iter().filter(|it| names.contains(&it.value.object)).for_each(&mut *visit),
                }
            }
        }
        Ok(lost)
    }

    /// Reads all pages of the manifest.
    pub(crate) fn usage_of(&self, manifest: &Manifest) -> Result<BucketUsage, StoreError> {
        self.compare(manifest, &manifest.piece_pages().collect::<Vec<_>>())
    }

    /// Reads the newest manifest and its newest pages, and lists all objects.
    pub fn usage(&self) -> Result<BucketUsage, StoreError> {
        let Some(newest) = self.manifests()?.pop() else { return Ok(BucketUsage::default()) };
        let manifest = self.manifest(newest)?;
        let mut pages: Vec<_> = manifest.piece_pages().collect();
        pages.sort_by_key(|span| std::cmp::Reverse(*span.value.objects.end()));
        pages.truncate(NEWEST_PAGES);
        self.compare(&manifest, &pages)
    }

    fn compare(&self, manifest: &Manifest, pages: &[ByteSpan<Arc<PiecePage>>]) -> Result<BucketUsage, StoreError> {
        let mut usage = BucketUsage {
            format: Some(manifest.format),
            checkpoints: manifest.checkpoints.clone(),
            live_bytes: manifest.live_bytes(),
            possible_loss: manifest.dirs.iter().find_map(|dir| PossibleLoss::named(dir)),
            ..BucketUsage::default()
        };
        let mut unlisted: SortedSet<ObjectName> = manifest.pages().flat_map(|it| [it.piece.object, it.copy]).collect();
        let mut lost_pages = SortedSet::new();
        let mut next = Some(ObjectName::default());
        while let Some(first) = next {
            let window = self.data_from(first, self.sizes.window_objects)?;
            let names = window.names(first);
            let loose = manifest.loose_pieces().map(|span| span.value.object);
            let mut missing: SortedSet<ObjectName> = loose.filter(|name| names.contains(name)).collect();
            lost_pages.extend(self.each_paged_piece(pages, &names, &mut |span| _ = missing.insert(span.value.object))?);
            for (name, bytes) in &window.objects {
                missing.remove(name);
                unlisted.remove(name);
                usage.stored_bytes += bytes;
            }
            usage.missing += missing.len();
            usage.oldest_missing = usage.oldest_missing.or(missing.first().copied());
            next = window.next;
        }
        let absent = manifest.pages().filter(|it| unlisted.contains(&it.piece.object) && unlisted.contains(&it.copy));
        lost_pages.extend(absent.map(|page| page.piece.object));
        usage.missing += lost_pages.len();
        Ok(usage)
    }
}
