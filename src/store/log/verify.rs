//! The log check of `oncelog verify`. It reads every batch and compares the other files with them, without changing
//! anything.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::compaction::CompactionProgress;
use oncelog_engine::log::scan::{BatchFlaw, CrashTail, ExpectedBatch};
use oncelog_engine::log::segments::{FileKind, parse_file_name};
use oncelog_engine::log::{IndexEntry, LeaderEpochs, OffsetEntry, TimeEntry};
use oncelog_engine::partition::{AbortedTxn, OpenTransaction, PartitionState};
use oncelog_engine::{Now, Offset};

use crate::StoreError;
use crate::disk::{Disk, read_file};
use crate::log::LogFacts;
use crate::log::compaction::{SwapRemains, read_progress};
use crate::log::directory::read_text;
use crate::log::open::{DirListing, EPOCHS_FILE};
use crate::log::recover::{next_valid_batch, verify_batch};
use crate::log::replay::read_snapshot;
use crate::log::segment::{LogDir, WALK_BYTES};
use crate::log::tail::is_unfinished;
use crate::log::txn_indexes::read_counts;
use crate::log::window::{Peeked, Window, as_u64};
use crate::names::{COUNTS_FILE, PROGRESS_FILE};

mod entries;
mod gap_list;

use entries::{IndexCursor, IndexCursors};
pub(super) use gap_list::GapList;

/// Producers without an open transaction are forgotten after this many batches, to bound memory.
const FORGET_EVERY: u64 = 4096;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FindingKind {
    /// Data are missing or wrong.
    Damage,
    /// A crash left this, and the next startup repairs it.
    Unfinished,
    /// The finding is only informational.
    Remark,
}

/// A problem or remark that concerns one file or directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileFinding {
    pub kind: FindingKind,
    /// The path relative to the data directory.
    pub path: PathBuf,
    /// The position in the file.
    pub byte: Option<u64>,
    pub what: String,
}

impl FileFinding {
    pub fn damage(path: PathBuf, byte: Option<u64>, what: impl Into<String>) -> Self {
        Self { kind: FindingKind::Damage, path, byte, what: what.into() }
    }

    pub fn unfinished(path: PathBuf, byte: Option<u64>, what: impl Into<String>) -> Self {
        Self { kind: FindingKind::Unfinished, ..Self::damage(path, byte, what) }
    }
}

impl fmt::Display for FileFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.byte {
            Some(byte) => write!(f, "{} at byte {byte}: {}", self.path.display(), self.what),
            None => write!(f, "{}: {}", self.path.display(), self.what),
        }
    }
}

/// A log that was read to its end.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct VerifiedLog {
    /// The number of records, not counting markers.
    pub records: u64,
    /// The total size of the segments.
    pub bytes: u64,
    /// The offset after the last batch.
    pub end: Offset,
    /// The transactions that have no marker.
    pub open: Vec<OpenTransaction>,
    pub findings: Vec<FileFinding>,
}

/// Verifies the log in `dir` and passes the size of each batch to `progress`. Invalid data is a finding, and only a
/// failure to read is an error.
pub fn verify(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    facts: &LogFacts<'_>,
    progress: &mut dyn FnMut(u64),
) -> Result<VerifiedLog, StoreError> {
    let location = LogDir { disk: Arc::clone(disk), dir: dir.to_path_buf() };
    let names = disk.list(dir).map_err(|error| StoreError::from_read(&dir.display().to_string(), &error))?;
    let facts = &LogFacts { proven_end: facts.proven_end.max(super::open::proven_end(&names)), ..*facts };
    let files: Vec<(Offset, FileKind)> = names.iter().filter_map(|name| parse_file_name(name)).collect();
    let of = |kind| files.iter().filter(move |(_, found)| *found == kind).map(|(base, _)| *base);
    let mut bases: Vec<Offset> = of(FileKind::Log).collect();
    let superseded = SwapRemains::find(&location, &names, &bases)?.superseded;
    // A crash may leave any of the segments that retention has deleted.
    let kept = DirListing::of(&location, facts)?.bases;
    bases.retain(|base| kept.contains(base));
    let gaps_end = read_progress(&location, bases.last().copied().unwrap_or(0))?.gaps_end;
    let first = bases.first().copied().unwrap_or(0);
    let filed = LeaderEpochs::from_text(&read_text(&**disk, &dir.join(EPOCHS_FILE))?);
    let mut walk = LogVerifier {
        location,
        facts,
        engine: PartitionState::new(first, first),
        expected: ExpectedBatch { next_offset: first, leader_epoch: 0 },
        epochs: LeaderEpochs::default(),
        found: VerifiedLog { end: first, ..VerifiedLog::default() },
        knows_epochs: true,
        ending: TailState::Open,
        gaps_end,
        filed,
        misfiled: None,
    };
    walk.check_start(&bases)?;
    for (at, base) in bases.iter().enumerate() {
        walk.segment(*base, bases.get(at.saturating_add(1)).copied(), progress)?;
    }
    walk.check_end(first);
    walk.check_side_files(&names, &bases)?;
    for base in superseded {
        let what = "was merged into an earlier segment by compaction, and the next start removes it";
        walk.found.findings.push(FileFinding::unfinished(walk.location.path(base, FileKind::Log), None, what));
    }
    for offset in of(FileKind::Snapshot) {
        let bytes = read_snapshot(&walk.location, offset)?;
        if let Err(invalid) = PartitionState::new(0, 0).restore(&bytes, Now::default()) {
            let path = walk.location.path(offset, FileKind::Snapshot);
            walk.found.findings.push(FileFinding::damage(path, None, invalid.to_string()));
        }
    }
    walk.found.open = walk.engine.open_transactions().collect();
    Ok(walk.found)
}

struct LogVerifier<'a> {
    location: LogDir,
    facts: &'a LogFacts<'a>,
    engine: PartitionState,
    expected: ExpectedBatch,
    epochs: LeaderEpochs,
    found: VerifiedLog,
    /// Whether all leader epochs so far are known. Only the first unknown one is reported.
    knows_epochs: bool,
    ending: TailState,
    /// Compaction may have removed batches below this offset, including the first ones of a leader epoch.
    gaps_end: Offset,
    /// The content of `leader-epoch-checkpoint`, if it is valid.
    filed: Option<LeaderEpochs>,
    /// The last leader epoch that was reported as differing from that file.
    misfiled: Option<i32>,
}

/// Whether the log needs recovery. It may even after a clean shutdown, if it has not been opened since an earlier
/// crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TailState {
    /// The log was closed cleanly after its last batch.
    Closed,
    /// The log may have a torn tail.
    Open,
}

impl LogVerifier<'_> {
    fn damage(&mut self, path: PathBuf, byte: Option<u64>, what: impl Into<String>) {
        self.found.findings.push(FileFinding::damage(path, byte, what));
    }

    fn check_start(&mut self, bases: &[Offset]) -> Result<(), StoreError> {
        let dir = self.location.dir.clone();
        let facts = self.facts;
        if let (Some(active), Some(point)) = (bases.last(), facts.point) {
            let path = self.location.path(*active, FileKind::Log);
            let size = self.location.disk.size(&path);
            let size = size.map_err(|error| StoreError::from_read(&path.display().to_string(), &error))?;
            if facts.clean && (*active, size) == (point.active_base, point.synced_pos) {
                self.ending = TailState::Closed;
            }
        }
        match (bases.first(), facts.point) {
            (None, Some(_)) => self.damage(dir, None, "all segments are missing"),
            (Some(first), _) if *first > facts.log_start => {
                self.damage(
                    dir,
                    None,
                    format!("the log starts at offset {}, but its files at {first}", facts.log_start),
                );
            }
            (Some(_), Some(point)) if point.active_base >= facts.log_start && !bases.contains(&point.active_base) => {
                self.damage(dir, None, format!("the segment at offset {} is missing", point.active_base));
            }
            (Some(_) | None, _) => {}
        }
        Ok(())
    }

    fn check_end(&mut self, first: Offset) {
        let end = self.found.end;
        let dir = self.location.dir.clone();
        let synced = self.facts.point.map_or(0, |point| point.synced_offset);
        let reached = self.facts.proven_end.max(synced).max(self.facts.log_start);
        if end < reached {
            self.damage(
                dir,
                None,
                format!("the log ends at offset {end}, but meta.db knows that it had reached {reached}"),
            );
        }
        if self.ending == TailState::Closed && self.found.findings.is_empty() {
            let path = self.location.dir.join(EPOCHS_FILE);
            let within = |epochs: &LeaderEpochs| {
                let entries = epochs.entries().iter().copied();
                entries.filter(|(_, start)| *start > first.max(self.gaps_end) && *start < end).collect::<Vec<_>>()
            };
            if self.filed.as_ref().is_none_or(|filed| within(filed) != within(&self.epochs)) {
                self.damage(path, None, "does not match the leader epochs of the batches");
            }
        }
    }

    /// Checks the files that have checksums of their own, or of other files.
    fn check_side_files(&mut self, names: &[String], bases: &[Offset]) -> Result<(), StoreError> {
        let disk = Arc::clone(&self.location.disk);
        let path = self.location.dir.join(PROGRESS_FILE);
        if names.iter().any(|name| name == PROGRESS_FILE)
            && CompactionProgress::from_text(&read_text(&*disk, &path)?).is_none()
        {
            self.damage(path, None, "the checksum is wrong");
        }
        for (base, counted) in read_counts(&self.location)?.into_iter().filter(|(base, _)| bases.contains(base)) {
            let path = self.location.path(base, FileKind::TransactionIndex);
            let length = counted.entries.saturating_mul(as_u64(AbortedTxn::BYTES));
            let entries = match read_file(&*disk, &path, length) {
                // Missing entries are found by their markers.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                entries => entries.map_err(|error| StoreError::from_read(&path.display().to_string(), &error))?,
            };
            let is_changed = counted.sum.is_some_and(|sum| sum != crc32c::crc32c(&entries));
            if is_changed && as_u64(entries.len()) == length && self.found.findings.iter().all(|it| it.path != path) {
                self.damage(path, None, format!("does not match its checksum in {COUNTS_FILE}"));
            }
        }
        Ok(())
    }

    /// Reads the segment's list of gaps, unless the broker ignores it.
    fn gap_list(&mut self, base: Offset, size: u64, end: Option<Offset>) -> Result<GapList, StoreError> {
        let list = GapList::read(&self.location, base, size)?;
        if matches!(list, GapList::Damaged) {
            self.damage(self.location.path(base, FileKind::Gaps), None, "the checksum of an entry is wrong");
        }
        Ok(if end.is_some() && list.base_offset(size, base) == end { list } else { GapList::Absent })
    }

    /// Compares a batch with `leader-epoch-checkpoint`, which lacks the epochs that began after the recovery point.
    fn check_epoch(&mut self, path: &Path, pos: u64, header: &BatchHeader) {
        let BatchHeader { base_offset, leader_epoch, .. } = *header;
        if self.knows_epochs && leader_epoch != 0 && !self.facts.starts.contains(leader_epoch) {
            self.knows_epochs = false;
            let what = format!(
                "the batch at offset {base_offset} was written by a later start than meta.db knows of: its leader epoch is \
                 damaged, or meta.db is an older copy"
            );
            return self.damage(path.to_path_buf(), Some(pos), what);
        }
        let Some((filed, _)) = self.filed.as_ref().and_then(|filed| filed.at(base_offset)) else { return };
        let is_covered = self.facts.point.is_some_and(|point| base_offset < point.synced_offset);
        let differs = leader_epoch < filed || leader_epoch > filed && is_covered;
        if differs && self.misfiled.replace(leader_epoch) != Some(leader_epoch) {
            let what = format!(
                "the batch at offset {base_offset} has leader epoch {leader_epoch}, but {EPOCHS_FILE} has {filed}"
            );
            self.damage(path.to_path_buf(), Some(pos), what);
        }
    }

    fn segment(&mut self, base: Offset, end: Option<Offset>, progress: &mut dyn FnMut(u64)) -> Result<(), StoreError> {
        let path = self.location.path(base, FileKind::Log);
        let is_last = end.is_none();
        let failed = |error: io::Error| StoreError::from_read(&path.display().to_string(), &error);
        let file = self.location.disk.open(&path).map_err(failed)?;
        let size = file.size().map_err(failed)?;
        if base != self.expected.next_offset {
            let before = self.expected.next_offset;
            self.damage(
                path.clone(),
                Some(0),
                format!("begins at offset {base}, but the segment before it ends at {before}"),
            );
            self.expected.next_offset = base;
        }
        let gaps = self.gap_list(base, size, end)?;
        let mut window = Window::new(file, path.clone(), size, WALK_BYTES);
        let mut indexes = IndexCursors {
            offsets: IndexCursor::open(&self.location, base, FileKind::OffsetIndex)?,
            times: IndexCursor::open(&self.location, base, FileKind::TimeIndex)?,
            aborted: IndexCursor::open(&self.location, base, FileKind::TransactionIndex)?,
        };
        // Indexes that were not closed cleanly may have entries that recovery will discard.
        let is_fixed = !is_last || self.ending == TailState::Closed;
        let mut pos = 0_u64;
        let mut batches = 0_u64;
        while pos < size {
            let expected = match gaps.base_offset(pos, self.expected.next_offset) {
                Some(next_offset) => ExpectedBatch { next_offset, ..self.expected },
                None => self.expected.across_gap(window.walk(pos)?.base_offset(), self.gaps_end),
            };
            let (header, length) = match verify_batch(&mut window, pos, Some(expected))? {
                Ok(found) => found,
                Err(flaw) => {
                    indexes.give_up();
                    let Some(next) = self.flaw(&mut window, base, end, pos, flaw)? else { break };
                    pos = next;
                    continue;
                }
            };
            self.batch(&mut window, pos, length, &header, is_fixed.then_some(&mut indexes))?;
            pos = pos.saturating_add(as_u64(length));
            progress(as_u64(length));
            batches = batches.saturating_add(1);
            if batches.is_multiple_of(FORGET_EVERY) {
                self.engine.expire(Now::default(), 0);
            }
        }
        self.found.bytes = self.found.bytes.saturating_add(size);
        if is_fixed {
            indexes.finish(&mut self.found.findings);
        }
        Ok(())
    }

    fn batch(
        &mut self,
        window: &mut Window,
        pos: u64,
        length: usize,
        header: &BatchHeader,
        indexes: Option<&mut IndexCursors>,
    ) -> Result<(), StoreError> {
        let control = match header.is_control().then(|| window.view(pos, length)).transpose()? {
            Some(Peeked::Bytes(bytes)) => Some(bytes),
            Some(Peeked::Short | Peeked::WouldBlock) | None => None,
        };
        let aborted = self.engine.replay(header, control, Now::default());
        if let Some(indexes) = indexes {
            indexes.pass(header, pos, &mut self.found.findings);
            // A running broker keeps the entries after the snapshot only in memory.
            let is_listed = self.facts.point.is_some_and(|point| header.base_offset < point.snapshot_at);
            if let Some(aborted) = aborted.filter(|_| is_listed) {
                indexes.require_aborted(&aborted, &mut self.found.findings);
            }
        }
        self.check_epoch(window.path(), pos, header);
        self.epochs.record(header.leader_epoch, header.base_offset);
        self.expected = ExpectedBatch::after(header);
        self.found.end = self.expected.next_offset;
        if !header.is_control() {
            self.found.records = self.found.records.saturating_add(u64::try_from(header.count).unwrap_or(0));
        }
        Ok(())
    }

    /// Records a flaw and returns the position of the next valid batch.
    fn flaw(
        &mut self,
        window: &mut Window,
        base: Offset,
        end: Option<Offset>,
        pos: u64,
        flaw: BatchFlaw,
    ) -> Result<Option<u64>, StoreError> {
        let next = next_valid_batch(window, pos, self.expected.next_offset)?;
        let synced = self.facts.point.filter(|point| point.active_base == base).map_or(0, |point| point.synced_pos);
        let path = window.path().to_path_buf();
        let left = window.end().saturating_sub(pos);
        if end.is_none()
            && self.ending == TailState::Open
            && pos >= synced
            && self.found.end >= self.facts.proven_end
            && match self.facts.tail {
                CrashTail::MayBeTorn => next.is_none(),
                CrashTail::AsWritten => is_unfinished(window, pos, self.expected)?,
            }
        {
            let what = format!(
                "the last {left} bytes are an incomplete batch from an unfinished write; the next start removes them"
            );
            self.found.findings.push(FileFinding::unfinished(path, Some(pos), what));
            return Ok(None);
        }
        let to = next.unwrap_or(window.end()).saturating_sub(pos);
        let first = self.expected.next_offset;
        let mut end = end;
        if let Some(next) = next
            && let Ok((header, _)) = verify_batch(window, next, None)?
        {
            self.expected = ExpectedBatch { next_offset: header.base_offset, leader_epoch: header.leader_epoch };
            end = Some(header.base_offset);
        }
        let offsets = match end.filter(|end| *end > first) {
            Some(end) => format!("offsets {first} to {}", end - 1),
            None => format!("the offsets from {first} on"),
        };
        self.damage(path, Some(pos), format!("{}; {to} bytes are lost, with {offsets}", describe_flaw(flaw)));
        Ok(next)
    }
}

fn describe_flaw(flaw: BatchFlaw) -> &'static str {
    match flaw {
        BatchFlaw::ShortHeader | BatchFlaw::ShortBatch => "the file ends within a batch",
        BatchFlaw::BadLength | BatchFlaw::BadMagic | BatchFlaw::BadCount => "no batch begins here",
        BatchFlaw::WrongOffset => "the batch does not continue the offsets before it",
        BatchFlaw::FallingEpoch | BatchFlaw::LoneEpoch => "the batch has a lower leader epoch than those before it",
        BatchFlaw::BadChecksum => "the checksum of the batch is wrong",
    }
}
