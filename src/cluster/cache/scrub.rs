//! Reads from the bucket what the cache has too. No other read would notice that the cache has become the last copy.

use std::sync::Arc;

use oncelog_store::StoreError;

use crate::cache::downloads::Priority;
use crate::journal::format::{BucketPlace, FileNumber, Piece};
use crate::state::replicated_state::ReplicatedState;
use crate::state::spans::ByteSpan;

/// One pass over the cached pieces of all files.
pub struct CacheScrub {
    replicated_state: Arc<ReplicatedState>,
    /// The files that are not finished, and how far the last of them is.
    files: Vec<FileNumber>,
    pos: u64,
}

impl CacheScrub {
    pub fn new(replicated_state: Arc<ReplicatedState>) -> Self {
        let files = replicated_state.state.lock().directory.files().map(|file| file.number).collect();
        Self { replicated_state, files, pos: 0 }
    }

    /// Verifies one piece, and notes its object if that is faulty. Returns the piece's size, or `None` at the end of the
    /// pass. After `Busy` it can be repeated.
    pub fn step(&mut self) -> Result<Option<u64>, StoreError> {
        let Some(ByteSpan { range, value }) = self.next_cached() else { return Ok(None) };
        let ByteSpan { range, value: piece } = match value {
            BucketPlace::Piece(piece) => ByteSpan { range, value: piece },
            BucketPlace::Page(page) => match self.replicated_state.load_page(&page, Priority::Sequential) {
                Ok(pieces) => {
                    pieces.within(&range).next().ok_or_else(|| StoreError::broken_invariant(&"a page has a gap"))?
                }
                Err(StoreError::Damaged(_)) => {
                    self.pos = range.end;
                    return Ok(Some(0));
                }
                Err(error) => return Err(error),
            },
        };
        self.verify(&piece)?;
        self.pos = range.end;
        Ok(Some(piece.length.into()))
    }

    /// Returns the rest of the next place, from its first cached byte on.
    fn next_cached(&mut self) -> Option<ByteSpan<BucketPlace>> {
        loop {
            let replicated = self.replicated_state.state.lock().directory.file(*self.files.last()?).cloned();
            if let Some(replicated) = replicated {
                let content = replicated.content.lock();
                let mut cached = content.local.within(&(self.pos..u64::MAX));
                if let Some(first) = cached.find_map(|span| content.pieces.within(&span.range).next()) {
                    return content.pieces.within(&(first.range.start..u64::MAX)).next();
                }
            }
            self.files.pop();
            self.pos = 0;
        }
    }

    fn verify(&self, piece: &Piece) -> Result<(), StoreError> {
        let bucket = &self.replicated_state.bucket;
        if bucket.faulty.contains(&bucket.data_name(&piece.object)) {
            return Ok(());
        }
        match self.replicated_state.read_right_bucket(&piece.object, piece.range_in_object(), || bucket.piece(piece)) {
            Ok(_) | Err(StoreError::Damaged(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
