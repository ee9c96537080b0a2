//! Which partitions are damaged, for the readiness check, the metrics and the console.
//!
//! A *finding* is a read that has failed. It is stored (`store/damage_notes.rs`), recalled by the next startup before any
//! client is served, and reported until the same read succeeds (`repeat.rs`) or its topic is deleted. The thread in
//! `background/damage_watcher.rs` does the repeating.
//!
//! On a full disk a finding is stored once there is room, and a restart forgets it until then.

mod repeat;

use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock};

use oncelog_store::error::DataDamage;
use parking_lot::Mutex;

use oncelog_engine::{PartitionId, SortedMap};
use oncelog_store::StoreError;
use oncelog_store::damage_notes::{self, DamageNote, DamageNotes, ReadKind, RepeatableRead};
use oncelog_store::disk::{Disk, ReplaceError};
use oncelog_store::names::{DAMAGE_DIR, DAMAGE_FILE};

use crate::owners::partition::published::{Availability, PartitionView, SharedPartition};
use crate::waiting::sleeper::ShuttingDown;
use crate::waiting::sleeper::SweepMessage;
use repeat::{Outcome, repeat};

/// Further findings in a partition become one that covers its whole log.
const MAX_IN_PARTITION: usize = 16;
/// While more partitions than this are damaged, each gets one finding of its own, and no read waits for the store. That
/// keeps memory and writes linear when a whole volume or bucket is lost.
const FEW_PARTITIONS: usize = 64;
/// The pause before a segment that the device has refused is scrubbed again.
const SCRUB_PAUSE_MS: i64 = 600_000;
/// How often a device may refuse the stored notes before they count as lost.
const RECALL_ATTEMPTS: u32 = 60;

/// Called between the steps of a long read.
pub type ReadPause<'a> = &'a mut dyn FnMut() -> Result<(), ShuttingDown>;

#[derive(Default)]
pub struct DamageRegistry {
    state: Mutex<State>,
    /// Held while the file is read or written.
    file: Mutex<()>,
    /// Absent on a follower, which leaves damage to the leader.
    disk: OnceLock<Arc<dyn Disk>>,
    pub(crate) watcher: OnceLock<Sender<SweepMessage>>,
}

#[derive(Default)]
struct State {
    findings: SortedMap<PartitionId, Vec<Finding>>,
    stored: Stored,
    earlier: Earlier,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Finding {
    note: DamageNote,
    standing: Standing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// An earlier run has found it, and the files may have been put right since.
    Recalled,
    /// The read has failed in this run. If the device refused it, it is repeated from this time on.
    Confirmed { retry_mono_ms: i64 },
}

/// How the file compares with the findings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Stored {
    #[default]
    Current,
    /// The watcher will write it.
    Behind,
    /// It lacks a finding, and the read that has made it waits for the write.
    Awaited,
    Writing,
}

/// What is known of the findings of earlier runs.
#[derive(Debug, Default)]
enum Earlier {
    #[default]
    Recalled,
    /// The file cannot be read yet, so it must not be replaced.
    Unread {
        why: String,
        attempts: u32,
    },
    Lost {
        why: String,
    },
}

impl Finding {
    fn confirmed(note: DamageNote) -> Self {
        Self { note, standing: Standing::Confirmed { retry_mono_ms: 0 } }
    }

    /// Wrong bytes stay wrong while the broker runs, unless their offsets are deleted.
    fn is_due(&self, view: &PartitionView, mono_ms: i64) -> bool {
        match self.standing {
            Standing::Recalled => true,
            Standing::Confirmed { .. } if view.log_start > self.note.read.from => true,
            Standing::Confirmed { retry_mono_ms } => self.note.damage.is_failed_read() && mono_ms >= retry_mono_ms,
        }
    }
}

impl State {
    /// Returns whether the finding is new.
    fn add(&mut self, part: PartitionId, mut finding: Finding) -> bool {
        let limit = if self.findings.len() > FEW_PARTITIONS { 1 } else { MAX_IN_PARTITION };
        let known = self.findings.entry(part).or_default();
        let has = |kind| known.iter().any(|it| it.note.read.kind == kind);
        if finding.note.read.kind == ReadKind::Opening {
            if has(ReadKind::Opening) && finding.standing == Standing::Recalled {
                return false;
            }
            known.retain(|it| it.note.read.kind != ReadKind::Opening);
            // It goes first, because its reason tells how much is served.
            known.insert(0, finding);
            return true;
        }
        // Stored findings can have one reason and still cover different offsets.
        if finding.standing == Standing::Recalled {
            let is_new = known.iter().all(|it| it.note != finding.note);
            if is_new {
                known.push(finding);
            }
            return is_new;
        }
        if known.iter().any(|it| it.note.damage.why == finding.note.damage.why) {
            return false;
        }
        if known.len() >= limit {
            finding.note.read = RepeatableRead { from: 0, kind: ReadKind::Rest };
            if known.iter().any(|it| it.note.read == finding.note.read) {
                return false;
            }
            known.retain(|it| it.note.read.kind != ReadKind::Rest);
        }
        known.push(finding);
        true
    }

    /// Replaces or removes a finding, unless it has changed meanwhile.
    fn replace(&mut self, part: PartitionId, old: &Finding, new: Option<Finding>) {
        let Some(known) = self.findings.get_mut(&part) else { return };
        let Some(at) = known.iter().position(|it| it == old) else { return };
        let is_same_note = new.as_ref().is_some_and(|new| new.note == old.note);
        known.splice(at..=at, new);
        if known.is_empty() {
            self.findings.remove(&part);
        }
        if !is_same_note {
            self.fall_behind();
        }
    }

    fn fall_behind(&mut self) {
        if self.stored != Stored::Awaited {
            self.stored = Stored::Behind;
        }
    }

    fn notes(&self) -> DamageNotes {
        let notes = |findings: &Vec<Finding>| findings.iter().map(|it| it.note.clone()).collect();
        self.findings.iter().map(|(part, findings)| (*part, notes(findings))).collect()
    }
}

/// Recording and reporting.
impl DamageRegistry {
    /// Returns whether the damage was not known yet. It is durable after the next [`store`](Self::store).
    pub fn record(&self, part: PartitionId, read: RepeatableRead, damage: &DataDamage) -> bool {
        let mut state = self.state.lock();
        if !state.add(part, Finding::confirmed(DamageNote { read, damage: damage.clone() })) {
            return false;
        }
        if state.findings.len() > FEW_PARTITIONS {
            state.fall_behind();
        } else {
            state.stored = Stored::Awaited;
            self.wake_watcher();
        }
        true
    }

    /// Takes over a finding of an earlier run that was stored elsewhere.
    pub(crate) fn record_earlier(&self, part: PartitionId, note: DamageNote) {
        let mut state = self.state.lock();
        if state.add(part, Finding { note, standing: Standing::Recalled }) {
            state.fall_behind();
            self.wake_watcher();
        }
    }

    /// Drops the findings of a partition whose topic is deleted.
    pub fn forget(&self, part: PartitionId) {
        let mut state = self.state.lock();
        if state.findings.remove(&part).is_some() {
            state.fall_behind();
        }
    }

    /// Returns the number of partitions that are partly or wholly unreadable.
    pub fn count(&self) -> usize {
        self.state.lock().findings.len()
    }

    pub fn has(&self, part: PartitionId) -> bool {
        self.state.lock().findings.contains_key(&part)
    }

    pub fn parts(&self) -> Vec<PartitionId> {
        self.state.lock().findings.keys().copied().collect()
    }

    /// Returns why the broker is not ready, with one line for each damaged partition.
    pub fn reasons(&self) -> Vec<String> {
        let state = self.state.lock();
        let firsts = state.findings.values().filter_map(|findings| findings.first());
        let mut reasons: Vec<String> = firsts.map(|finding| finding.note.damage.why.clone()).collect();
        if let Earlier::Unread { why, .. } = &state.earlier {
            reasons.push(format!("the list of damaged partitions cannot be read yet: {why}"));
        }
        reasons
    }

    pub fn warning(&self) -> Option<String> {
        let Earlier::Lost { why } = &self.state.lock().earlier else { return None };
        Some(format!(
            "the list of damaged partitions was lost, so only a read or the scrub will name them again: {why}"
        ))
    }

    fn wake_watcher(&self) {
        if let Some(watcher) = self.watcher.get() {
            // The send fails only after shutdown.
            drop(watcher.send(SweepMessage::Wake));
        }
    }
}

/// The file.
impl DamageRegistry {
    /// Reports again what earlier runs have stored on `disk` for the partitions that still exist, and stores there from now on.
    pub fn recall(&self, disk: &Arc<dyn Disk>, exists: &dyn Fn(PartitionId) -> bool) {
        self.disk.get_or_init(|| Arc::clone(disk));
        self.state.lock().earlier = Earlier::Unread { why: "it is being read".to_owned(), attempts: 0 };
        self.finish_recall(exists);
    }

    /// Reads the file, if that has not succeeded yet.
    pub fn finish_recall(&self, exists: &dyn Fn(PartitionId) -> bool) {
        let _file = self.file.lock();
        let Some(disk) = self.disk.get() else { return };
        let Earlier::Unread { attempts, .. } = self.state.lock().earlier else { return };
        let earlier = match damage_notes::read(&**disk) {
            Ok(notes) => {
                for (part, notes) in notes {
                    self.recall_partition(part, notes, exists(part));
                }
                Earlier::Recalled
            }
            Err(StoreError::Busy(why) | StoreError::Full(why)) => Earlier::Unread { why, attempts },
            Err(StoreError::Damaged(damage)) if damage.is_failed_read() && attempts < RECALL_ATTEMPTS => {
                Earlier::Unread { why: damage.why, attempts: attempts + 1 }
            }
            Err(
                StoreError::Damaged(DataDamage { why, .. })
                | StoreError::Broken(why)
                | StoreError::Deposed(why)
                | StoreError::NewerFormat(why),
            ) => {
                tracing::error!(why, "damage was found before this startup, but the list of its partitions is lost");
                self.state.lock().fall_behind();
                Earlier::Lost { why }
            }
        };
        self.state.lock().earlier = earlier;
    }

    fn recall_partition(&self, part: PartitionId, notes: Vec<DamageNote>, exists: bool) {
        let mut state = self.state.lock();
        // The process that wrote the file may have been killed before its flush.
        state.fall_behind();
        if !exists {
            return;
        }
        if let Some(DamageNote { damage: DataDamage { why, .. }, .. }) = notes.first() {
            tracing::warn!(part = part.0, why, "a partition counts as damaged until a read that has failed succeeds");
        }
        for note in notes {
            state.add(part, Finding { note, standing: Standing::Recalled });
        }
    }

    /// Whether a read that has failed must wait for [`store`](Self::store) before its client hears of it.
    pub(crate) fn awaits_store(&self) -> bool {
        matches!(self.state.lock().stored, Stored::Awaited | Stored::Writing)
    }

    /// Makes the findings durable, or in a cluster sends them. This blocks.
    ///
    /// # Errors
    /// Only a failed flush. A failed write is left to the next call, because a full disk must not stop the broker.
    pub fn store(&self) -> Result<(), StoreError> {
        let _file = self.file.lock();
        let mut state = self.state.lock();
        let before = state.stored;
        if before == Stored::Current {
            return Ok(());
        }
        let Some(disk) = self.disk.get().filter(|_| !matches!(state.earlier, Earlier::Unread { .. })) else {
            state.stored = Stored::Behind;
            return Ok(());
        };
        state.stored = Stored::Writing;
        let notes = state.notes();
        drop(state);
        let written = damage_notes::write(&**disk, &notes);
        let mut state = self.state.lock();
        if state.stored == Stored::Writing {
            state.stored = if written.is_ok() { Stored::Current } else { Stored::Behind };
        }
        match written {
            Ok(()) => Ok(()),
            Err(ReplaceError::Write(error)) => {
                if before == Stored::Awaited {
                    tracing::warn!(%error, "the damage cannot be stored yet, so a restart would forget it");
                }
                Ok(())
            }
            Err(ReplaceError::Sync(error)) => {
                Err(StoreError::from_sync(&format!("{DAMAGE_DIR}/{DAMAGE_FILE}"), &error))
            }
        }
    }

    /// Whether nothing is damaged, and the file says so too.
    pub(crate) fn is_idle(&self) -> bool {
        let state = self.state.lock();
        state.findings.is_empty() && state.stored == Stored::Current && !matches!(state.earlier, Earlier::Unread { .. })
    }
}

/// Reading logs again.
impl DamageRegistry {
    /// Repeats the partition's reads that may succeed by now. It must have been opened.
    pub fn recheck(
        &self,
        part: PartitionId,
        shared: &Arc<SharedPartition>,
        mono_ms: i64,
        pause: ReadPause<'_>,
    ) -> Result<(), ShuttingDown> {
        let view = shared.published();
        if view.availability != Availability::Open {
            return Ok(());
        }
        let findings = self.state.lock().findings.get(&part).cloned().unwrap_or_default();
        for finding in findings.iter().filter(|finding| finding.is_due(&view, mono_ms)) {
            let (note, retry_mono_ms) = match repeat(part, shared, finding.note.read, pause)? {
                Outcome::Undecided => continue,
                Outcome::Sound => {
                    tracing::info!(
                        part = part.0,
                        why = finding.note.damage.why,
                        "damage is gone: its read succeeds again"
                    );
                    self.state.lock().replace(part, finding, None);
                    continue;
                }
                Outcome::Failed(note) => (note, mono_ms),
                Outcome::ScrubFailed(note) => (note, mono_ms.saturating_add(SCRUB_PAUSE_MS)),
            };
            if finding.standing == Standing::Recalled {
                tracing::error!(part = part.0, why = note.damage.why, "a partition is still damaged");
            }
            let standing = Standing::Confirmed { retry_mono_ms };
            self.state.lock().replace(part, finding, Some(Finding { note, standing }));
        }
        Ok(())
    }

    /// Reads a whole log after an error that may also have other causes, and records its first damage. Returns the reason
    /// if that is new.
    pub fn examine(
        &self,
        part: PartitionId,
        shared: &Arc<SharedPartition>,
        pause: ReadPause<'_>,
    ) -> Result<Option<String>, ShuttingDown> {
        if self.has(part) {
            return Ok(None);
        }
        let whole = RepeatableRead { from: 0, kind: ReadKind::Rest };
        Ok(match repeat(part, shared, whole, pause)? {
            Outcome::Failed(note) | Outcome::ScrubFailed(note) => {
                self.record(part, RepeatableRead::batch(note.read.from), &note.damage).then_some(note.damage.why)
            }
            Outcome::Sound | Outcome::Undecided => None,
        })
    }
}
