//! Makes the state independent of every object that holds deleted bytes, so that garbage collection removes those bytes one
//! history later.
//!
//! A *purge* measures how much the state uses of each object in a window of names. It has checkpoints repack the objects that
//! are partly unused, checks that the state names them no more, and goes on with the next window. At its end it leaves a
//! [note](PurgeNote), from which a collection learns what the oldest checkpoint can still hold.
//!
//! A leader's first purge measures all objects. Later ones measure only what is new or has changed.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::SortedMap;
use oncelog_store::StoreError;

use crate::checkpoints::named::Named;
use crate::checkpoints::packing::{NameRanges, Usage};
use crate::journal::format::{ObjectName, PiecePage};
use crate::journal::writer::LeaderWriter;
use crate::services::bucket::{Bucket, PAGES_AT_ONCE};
use crate::state::notes::PurgeNote;
use crate::state::spans::{ByteSpan, length};

/// A purge under way. A leader runs one at a time, and calls it only between checkpoints.
pub struct BucketPurge {
    began_wall_ms: i64,
    /// The names that are left. Later objects have no bytes that were deleted before the purge began.
    names: Range<ObjectName>,
    /// What the state has named when the measuring began.
    named: Named,
    due: NameRanges,
    stage: Stage,
    /// An object or a page that could not be read, so that deleted bytes may stay.
    obstacle: Option<ObjectName>,
}

enum Stage {
    /// An upload that is under way may have bytes of a file that is gone.
    AwaitingUploads,
    BetweenWindows,
    Measuring(Window),
    Repacking(NameRanges),
    Checking(Window),
}

/// What a purge needs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NextPurgeStep {
    Step,
    /// Uploads must end first.
    Time,
    Checkpoint,
    Nothing,
}

/// What a leader remembers of its last complete purge.
pub(crate) struct LastPurge {
    named: Named,
    below: ObjectName,
}

impl BucketPurge {
    pub fn begin(writer: &LeaderWriter) -> Result<Self, StoreError> {
        let began_wall_ms = writer.replicated_state.now().wall_ms;
        if writer.last_purge_note().is_none() {
            writer.note_purge(PurgeNote { began_wall_ms, is_complete: false })?;
        }
        Ok(Self {
            began_wall_ms,
            names: ObjectName::default()..writer.next_name(),
            named: Named::default(),
            due: NameRanges::default(),
            stage: Stage::AwaitingUploads,
            obstacle: None,
        })
    }

    /// No garbage collection may begin meanwhile, because it could delete the pages that the state has given up since.
    pub fn is_reading_pages(&self) -> bool {
        matches!(self.stage, Stage::Measuring(_) | Stage::Checking(_))
    }

    /// After `Busy` the step can be repeated. `Damaged` ends the purge, which has then repacked all that it could read.
    pub fn step(&mut self, writer: &LeaderWriter) -> Result<NextPurgeStep, StoreError> {
        match &mut self.stage {
            Stage::AwaitingUploads if writer.floor() < self.names.end => return Ok(NextPurgeStep::Time),
            Stage::AwaitingUploads => self.find_due(writer),
            Stage::BetweenWindows if self.names.is_empty() => return self.end(writer).map(|()| NextPurgeStep::Nothing),
            Stage::BetweenWindows => {
                self.stage = Stage::Measuring(Window::of(writer, self.due.clone(), self.names.clone()));
            }
            Stage::Measuring(window) | Stage::Checking(window) if !window.pages.is_empty() => {
                self.obstacle = window.read_next_pages(&writer.replicated_state.bucket)?.or(self.obstacle);
            }
            Stage::Measuring(window) => {
                self.names.start = window.names.end;
                let mut partly_used = std::mem::take(&mut window.objects);
                partly_used.retain(|_, usage| usage.unused_bytes() > 0);
                self.stage = if partly_used.is_empty() {
                    Stage::BetweenWindows
                } else {
                    Stage::Repacking(NameRanges::of(partly_used.keys().map(|name| *name..=*name).collect()))
                };
                *writer.objects_to_purge.lock() = partly_used;
            }
            Stage::Repacking(_) if !writer.objects_to_purge.lock().is_empty() => return Ok(NextPurgeStep::Checkpoint),
            Stage::Repacking(repacked) => {
                let all = ObjectName::default()..self.names.end;
                self.stage = Stage::Checking(Window::of(writer, std::mem::take(repacked), all));
            }
            Stage::Checking(window) => {
                self.obstacle = window.objects.keys().next().copied().or(self.obstacle);
                self.stage = Stage::BetweenWindows;
            }
        }
        Ok(NextPurgeStep::Step)
    }

    fn find_due(&mut self, writer: &LeaderWriter) {
        self.named = Named::of_state(&writer.replicated_state);
        self.due = NameRanges::of(match &*writer.last_purge.lock() {
            Some(last) => [last.named.given_up(&self.named), vec![last.below..=ObjectName::HIGHEST]].concat(),
            None => vec![ObjectName::default()..=ObjectName::HIGHEST],
        });
        self.stage = Stage::BetweenWindows;
    }

    fn end(&mut self, writer: &LeaderWriter) -> Result<(), StoreError> {
        // Lower layers have small segments that are deleted, and blocks of `meta.db` with deleted rows.
        if let Some(last) = &mut *writer.last_checkpoint.lock() {
            last.forget_layers();
        }
        if let Some(name) = self.obstacle {
            return Err(StoreError::damaged(format!(
                "object {} cannot be read",
                writer.replicated_state.bucket.data_name(&name)
            )));
        }
        writer.note_purge(PurgeNote { began_wall_ms: self.began_wall_ms, is_complete: true })?;
        *writer.last_purge.lock() = Some(LastPurge { named: std::mem::take(&mut self.named), below: self.names.end });
        Ok(())
    }
}

/// How much one state uses of the wanted objects.
struct Window {
    wanted: NameRanges,
    /// Its end moves down when the window has too many objects.
    names: Range<ObjectName>,
    objects: SortedMap<ObjectName, Usage>,
    /// The unread pages. The one with the lowest object is last.
    pages: Vec<ByteSpan<Arc<PiecePage>>>,
}

impl Window {
    fn of(writer: &LeaderWriter, wanted: NameRanges, names: Range<ObjectName>) -> Self {
        let Named { of_loose_pieces: mut objects, piece_pages: mut pages, .. } =
            Named::of_state(&writer.replicated_state);
        objects.retain(|name, _| names.contains(name) && wanted.contains(*name));
        pages.retain(|page| {
            let first = wanted.first_from(names.start.max(*page.value.objects.start()));
            first.is_some_and(|first| first <= *page.value.objects.end())
        });
        pages.sort_by_key(|page| Reverse(*page.value.objects.start()));
        let mut window = Self { wanted, names, objects, pages };
        window.shrink_to(writer.replicated_state.sizes().window_objects);
        window
    }

    /// Returns the object of a page that is lost or unreadable.
    fn read_next_pages(&mut self, bucket: &Bucket) -> Result<Option<ObjectName>, StoreError> {
        let rest = self.pages.len().saturating_sub(PAGES_AT_ONCE);
        // Nothing is counted until all are read, or a repeated step would count some pieces twice.
        let mut pieces = Vec::new();
        let lost = bucket.each_paged_piece(self.pages.split_at(rest).1, &self.names, &mut |span| pieces.push(span))?;
        self.pages.truncate(rest);
        for ByteSpan { range, value } in pieces.iter().filter(|span| self.wanted.contains(span.value.object)) {
            self.objects.entry(value.object).or_default().add(length(range), value);
        }
        self.shrink_to(bucket.sizes.window_objects);
        Ok(lost.first().copied())
    }

    fn shrink_to(&mut self, max_objects: usize) {
        if let Some(end) = self.objects.keys().nth(max_objects).copied() {
            self.names.end = end;
            self.objects.retain(|name, _| *name < end);
            self.pages.retain(|page| *page.value.objects.start() < end);
        }
    }
}
