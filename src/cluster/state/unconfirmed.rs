//! Finds the way back from a leader's state, which has all sent entries, to that after its last confirmed frame.
//!
//! Each entry leaves a note of what it replaces, until it is confirmed. There are no more notes than waiting entries.

use std::collections::VecDeque;
use std::sync::Arc;

use oncelog_engine::SortedMap;
use oncelog_engine::known_bugs::{Bug, is_in};

use crate::journal::format::{Entry, FileNumber};
use crate::services::backend::FramePosition;
use crate::state::directory::{Dir, Directory};
use crate::state::file::{Content, ReplicatedFile};
use crate::state::replicated_state::LockedState;

/// The files of a directory, by name.
type Names = SortedMap<String, FileNumber>;

/// What was there before an entry.
pub(crate) enum Before {
    /// The entry is a commit, which the replica must not get yet.
    Commit,
    Format(u8),
    Dir(String, Option<Names>),
    Name(String, Option<FileNumber>),
    /// A file that the entry lengthens.
    Length(FileNumber, u64),
    /// A file that the entry truncates or removes. The note keeps its chunks in the cache.
    File(FileNumber, Box<Content>),
}

#[derive(Default)]
pub(crate) struct Unconfirmed {
    /// Each with the number of its entry in the leader's queue, oldest first.
    notes: VecDeque<(u64, Before)>,
    /// How many of the entries are commits.
    pub(crate) commits: usize,
    /// The last confirmed frame, and when it was confirmed.
    at: FramePosition,
    wall_ms: i64,
}

/// The files as they were after a confirmed frame.
pub(crate) struct Confirmed {
    pub(crate) at: FramePosition,
    pub(crate) wall_ms: i64,
    pub(crate) format: u8,
    pub(crate) dirs: SortedMap<String, Names>,
    pub(crate) files: SortedMap<FileNumber, Content>,
}

fn names_of(dir: &Dir) -> Names {
    dir.iter().map(|(name, replicated)| (name.clone(), replicated.number)).collect()
}

/// The sent bytes of a file. Later changes leave the copy as it is, because chunks only grow.
fn copy_of(replicated: &ReplicatedFile) -> Content {
    let content = replicated.content.lock();
    Content {
        sent: content.sent,
        modified_ms: content.modified_ms,
        pieces: Arc::clone(&content.pieces),
        local: content.local.clone(),
        ..Content::default()
    }
}

fn note_file(replicated: &Arc<ReplicatedFile>) -> Before {
    Before::File(replicated.number, Box::new(copy_of(replicated)))
}

/// Notes what a path leads to.
fn note_path(directory: &Directory, path: &str, notes: &mut Vec<Before>) {
    if !path.contains('/') {
        notes.push(Before::Dir(path.to_owned(), directory.dirs().get(path).map(names_of)));
    } else if let Ok(replicated) = directory.find(path) {
        notes.push(Before::Name(path.to_owned(), Some(replicated.number)));
        notes.push(note_file(replicated));
    } else {
        notes.push(Before::Name(path.to_owned(), None));
    }
}

impl Unconfirmed {
    pub(crate) fn last_confirmed(&self) -> FramePosition {
        self.at
    }

    pub(crate) fn add(&mut self, entry_number: u64, notes: Vec<Before>) {
        for note in notes {
            self.commits += usize::from(matches!(note, Before::Commit));
            self.notes.push_back((entry_number, note));
        }
    }

    /// The frame `at` is confirmed, and with it this many entries of the queue.
    pub(crate) fn confirm(&mut self, entries: u64, at: FramePosition, wall_ms: i64) {
        while let Some((_, note)) = self.notes.pop_front_if(|(number, _)| *number <= entries) {
            self.commits -= usize::from(matches!(note, Before::Commit));
        }
        self.at = at;
        self.wall_ms = wall_ms;
    }
}

impl LockedState {
    /// Returns what `entry` is about to replace.
    pub(crate) fn before(&self, entry: &Entry) -> Vec<Before> {
        let directory = &self.directory;
        let mut notes = Vec::new();
        match entry {
            Entry::Rows(_) => notes.push(Before::Commit),
            Entry::Claim { .. } => notes.push(Before::Format(self.format)),
            Entry::CreateDir(path) | Entry::RemoveDir(path) | Entry::Remove(path) | Entry::Create { path, .. } => {
                note_path(directory, path, &mut notes);
            }
            Entry::Rename { from, to } => {
                note_path(directory, from, &mut notes);
                note_path(directory, to, &mut notes);
            }
            Entry::Write { file, at, .. } => notes.push(Before::Length(*file, *at)),
            // The piece may stay where it replaces others, because it has the same bytes and is in the bucket already.
            Entry::Stored { file, .. } => {
                notes.extend(
                    directory.file(*file).map(|replicated| Before::Length(*file, replicated.content.lock().sent)),
                );
            }
            Entry::Truncate { file, .. } => notes.extend(directory.file(*file).map(note_file)),
            Entry::Paged { .. } | Entry::Resign | Entry::Checkpoints(_) => {}
        }
        notes
    }

    /// Returns a copy of the files in which all unconfirmed entries are undone.
    pub(crate) fn confirmed(&self) -> Confirmed {
        let dirs = self.directory.dirs();
        let mut confirmed = Confirmed {
            at: self.unconfirmed.at,
            wall_ms: self.unconfirmed.wall_ms,
            format: self.format,
            dirs: dirs.iter().map(|(name, dir)| (name.clone(), names_of(dir))).collect(),
            files: dirs
                .values()
                .flat_map(Dir::values)
                .map(|replicated| (replicated.number, copy_of(replicated)))
                .collect(),
        };
        if !is_in(Bug::UnconfirmedEntriesRescued) {
            self.unconfirmed.notes.iter().rev().for_each(|(_, note)| confirmed.undo(note));
        }
        confirmed
    }
}

impl Confirmed {
    fn undo(&mut self, note: &Before) {
        match note {
            Before::Commit => {}
            Before::Format(format) => self.format = *format,
            Before::Dir(name, Some(names)) => drop(self.dirs.insert(name.clone(), names.clone())),
            Before::Dir(name, None) => drop(self.dirs.remove(name)),
            Before::Name(path, file) => self.set_name(path, *file),
            Before::Length(file, length) => {
                if let Some(content) = self.files.get_mut(file) {
                    content.truncate(*length);
                }
            }
            Before::File(file, content) => drop(self.files.insert(*file, Content::clone(content))),
        }
    }

    fn set_name(&mut self, path: &str, file: Option<FileNumber>) {
        // The entry has been applied, so its path has a directory, which exists at this point.
        let Some((dir, name)) = path.split_once('/') else { return };
        let Some(names) = self.dirs.get_mut(dir) else { return };
        match file {
            Some(file) => names.insert(name.to_owned(), file),
            None => names.remove(name),
        };
    }
}
