//! Applies the frames after a checkpoint to a command's replicated state, although the bucket may lack objects that they name.
//!
//! A frame says where the bucket has bytes only after their upload. In a copy that lags, those objects may be absent, while
//! earlier frames have the bytes themselves. Such an entry is left out, so the bytes stay in the cache and are uploaded
//! again. Only large appends and compacted segments never were in a frame.

use oncelog_engine::SortedSet;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use crate::journal::format::{Entry, Frame, ObjectName, RetainedCheckpoint};
use crate::services::bucket::Bucket;
use crate::state::replicated_state::ReplicatedState;

pub(crate) struct Replay<'a> {
    replicated_state: &'a ReplicatedState,
    bucket: &'a Bucket,
    /// The objects that are there, from the checkpoint's floor up to `unlisted`. Frames name no earlier ones.
    present: SortedSet<ObjectName>,
    unlisted: Option<ObjectName>,
    absent: SortedSet<ObjectName>,
    /// The time of the first frame that adds bytes which neither the frames nor the bucket have.
    pub(crate) gap_wall_ms: Option<i64>,
}

impl<'a> Replay<'a> {
    /// `replicated_state` has the state of `base`.
    pub(crate) fn new(replicated_state: &'a ReplicatedState, bucket: &'a Bucket, base: RetainedCheckpoint) -> Self {
        let unlisted = Some(base.floor);
        Self {
            replicated_state,
            bucket,
            present: SortedSet::new(),
            unlisted,
            absent: SortedSet::new(),
            gap_wall_ms: None,
        }
    }

    pub(crate) fn apply(&mut self, frame: &Frame) -> Result<(), StoreError> {
        for entry in &frame.entries {
            if let Entry::Stored { file, used, piece } = entry
                && !self.has(piece.object)?
            {
                self.absent.insert(piece.object);
                let replicated = self.replicated_state.state.lock().directory.file(*file).cloned();
                let sent = replicated.map_or(used.end, |replicated| replicated.content.lock().sent);
                if sent < used.end {
                    self.gap_wall_ms.get_or_insert(frame.wall_ms);
                    let used = used.start.max(sent)..used.end;
                    self.replicated_state.follow(&Entry::Stored { file: *file, used, piece: *piece })?;
                }
                continue;
            }
            if let Entry::Paged { page, .. } = entry {
                let is_there = self.has(page.page.piece.object)? || self.has(page.page.copy)?;
                if !is_there || self.absent.range(page.objects.clone()).next().is_some() {
                    continue;
                }
            }
            self.replicated_state.follow(entry)?;
        }
        Ok(())
    }

    fn has(&mut self, name: ObjectName) -> Result<bool, StoreError> {
        while let Some(first) = self.unlisted.filter(|first| *first <= name) {
            let window = self.bucket.data_from(first, self.bucket.sizes.listed_objects)?;
            self.present.extend(window.objects.iter().map(|(name, _)| *name));
            self.unlisted = window.next;
        }
        Ok(self.present.contains(&name) || is_in(Bug::AbsentObjectReplacesFrames))
    }
}
