//! The objects that states name, as far as that is known without reading their pages.

use std::ops::RangeInclusive;
use std::sync::Arc;

use oncelog_engine::{SortedMap, SortedSet};

use crate::checkpoints::manifest::Manifest;
use crate::checkpoints::packing::Usage;
use crate::journal::format::{BucketPlace, ObjectName, PiecePage};
use crate::state::notes::PurgeNote;
use crate::state::replicated_state::ReplicatedState;
use crate::state::spans::{ByteSpan, length};

#[derive(Default)]
pub(crate) struct Named {
    pub(crate) of_loose_pieces: SortedMap<ObjectName, Usage>,
    pub(crate) piece_pages: Vec<ByteSpan<Arc<PiecePage>>>,
    /// Each object with pages of the manifests, and the other one that has them.
    pub(crate) copies: SortedMap<ObjectName, ObjectName>,
    /// The note of each manifest.
    pub(crate) purges: Vec<Option<PurgeNote>>,
}

impl Named {
    /// Returns what the present files name.
    pub(crate) fn of_state(replicated_state: &ReplicatedState) -> Self {
        let mut named = Self::default();
        for ByteSpan { range, value } in replicated_state.places().iter().flat_map(|places| places.all()) {
            match value {
                BucketPlace::Piece(piece) => {
                    named.of_loose_pieces.entry(piece.object).or_default().add(length(range), piece)
                }
                BucketPlace::Page(page) => {
                    named.piece_pages.push(ByteSpan { range: range.clone(), value: Arc::clone(page) })
                }
            }
        }
        named
    }

    pub(crate) fn add(&mut self, manifest: &Manifest) {
        for span in manifest.loose_pieces() {
            self.of_loose_pieces.entry(span.value.object).or_default().add(length(&span.range), &span.value);
        }
        self.piece_pages.extend(manifest.piece_pages());
        self.copies.extend(manifest.pages().flat_map(|it| [(it.piece.object, it.copy), (it.copy, it.piece.object)]));
        self.purges.push(PurgeNote::of(manifest));
    }

    /// Returns the names of which `later` may use less.
    pub(crate) fn given_up(&self, later: &Self) -> Vec<RangeInclusive<ObjectName>> {
        let identity = |span: &ByteSpan<Arc<PiecePage>>| {
            let piece = span.value.page.piece;
            (piece.object, piece.offset, span.range.start, span.range.end)
        };
        let kept_pages: SortedSet<_> = later.piece_pages.iter().map(identity).collect();
        let pages = self.piece_pages.iter().filter(|span| !kept_pages.contains(&identity(span)));
        let loose =
            self.of_loose_pieces.iter().filter(|(name, usage)| later.of_loose_pieces.get(*name) != Some(*usage));
        let of_pages = self.copies.keys().filter(|name| !later.copies.contains_key(*name));
        let single = loose.map(|(name, _)| name).chain(of_pages).map(|name| *name..=*name);
        single.chain(pages.map(|span| span.value.objects.clone())).collect()
    }
}
