//! Reads `meta.db` for `oncelog verify`. It works on a temporary copy, so that the original stays unchanged.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error::DataDamage;
use oncelog_engine::coordinator::recover::LoadedRows;

use super::boot::{expected, open_existing};
use super::checksum::Checksum;
use super::copied::{self, MetaOrigin};
use super::{BootFacts, MetaDb, accept_copy};
use crate::StoreError;
use crate::disk::Disk;
use crate::journal::{FILES, JournaledRows, StoredJournal};
use crate::os_disk::OsDisk;
use crate::this_boot::BootNotes;

pub struct InspectedMeta {
    /// Every row, including those that are only in the journal.
    pub rows: LoadedRows,
    /// The journal that the next startup replays, or the reason why it cannot.
    pub journal: Result<StoredJournal, String>,
    /// What the next startup will learn about the previous run.
    pub boot: BootFacts,
    /// What is known if the broker was merely killed.
    pub notes: Option<BootNotes>,
    /// The reason why startup refuses the directory, if it was copied while in use or has lost commits.
    pub refused: Option<String>,
    /// If this is a backup, whether a broker was started on it.
    pub started: bool,
    pub birth: MetaOrigin,
    /// The damage that leaves the rows readable.
    pub flaws: Vec<String>,
}

/// Copies `meta.db` and its write-ahead log from `root` to the first writable `scratch` directory and reads them there.
/// The journal is read from `data`. Fails with `Damaged` if the file is damaged or belongs to another program.
pub fn inspect(root: &Path, data: &dyn Disk, scratch: &[PathBuf], wall_ms: i64) -> Result<InspectedMeta, StoreError> {
    let copy = Scratch::create(scratch, wall_ms)?;
    for name in ["meta.db", "meta.db-wal"] {
        match std::fs::File::open(root.join(name)) {
            Ok(mut from) => copy.copy_in(&mut from, name)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound && name != "meta.db" => {}
            Err(error) => return Err(StoreError::from_read(name, &error)),
        }
    }
    let original = OsDisk::read_only(root).map_err(|error| StoreError::from_read("data directory", &error))?;
    let evidence = copied::DirEvidence::of(&original)?;
    let notes = BootNotes::read(&original)?;
    let (refused, birth) = match open_existing(&copy.0)? {
        Some(db) => match copied::refuse(&db, root, evidence) {
            Err(StoreError::Damaged(DataDamage { why, .. })) => (Some(why), copied::birth(&db, evidence)),
            Ok(()) | Err(_) => (None, copied::birth(&db, evidence)),
        },
        None => (None, MetaOrigin::Unknown),
    };
    let stored = open_existing(&copy.0)?.map(|db| Checksum::read(&db)).transpose()?.flatten();
    // A copy without any of the journal's files would forget the journal when it is accepted.
    copy.copy_in(&mut io::empty(), FILES[0])?;
    accept_copy(&copy.0)?;
    let disk: Arc<dyn Disk> =
        Arc::new(OsDisk::existing(&copy.0).map_err(|error| StoreError::from_read("copy of meta.db", &error))?);
    let (mut meta, boot, _) = MetaDb::open(&disk, &copy.0, "", wall_ms)?;
    // A backup is taken from a running broker, so a clean shutdown must have happened later.
    let started = birth == MetaOrigin::Same || boot.clean;
    let journal_groups =
        meta.journal_id()?.map_or_else(|| Ok(StoredJournal::default()), |id| StoredJournal::read(data, id));
    let (rows, journal) =
        match journal_groups.and_then(|journal_groups| Ok((meta.catch_up(&journal_groups)?, Ok(journal_groups)))) {
            Err(StoreError::Damaged(DataDamage { why, .. })) => (meta.load()?, Err(why)),
            caught_up => caught_up?,
        };
    // Accepting the copy made it forget which commits it needs.
    meta.checksum.needed = expected(stored, notes.as_ref(), boot.clean).needed;
    let lost = meta.checksum.lost_commits();
    let refused = refused.or(lost.clone());
    let flaws = lost.into_iter().collect();
    Ok(InspectedMeta { rows, journal, boot, notes, refused, started, birth, flaws })
}

/// A temporary directory that is removed on drop.
struct Scratch(PathBuf);

impl Scratch {
    fn create(parents: &[PathBuf], wall_ms: i64) -> Result<Self, StoreError> {
        let mut failures = String::new();
        for parent in parents {
            let path = parent.join(format!("oncelog-verify-{}-{wall_ms}", std::process::id()));
            match DirBuilder::new().mode(0o700).create(&path) {
                Ok(()) => return Ok(Self(path)),
                Err(error) => failures.push_str(&format!("{}: {error}; ", parent.display())),
            }
        }
        let why = format!("{failures}meta.db is read from a temporary copy: set TMPDIR to a writable directory");
        Err(StoreError::Busy(why))
    }

    fn copy_in(&self, from: &mut impl io::Read, name: &str) -> Result<(), StoreError> {
        let what = format!("{}: temporary copy of {name} (set TMPDIR to use another directory)", self.0.display());
        let failed = |error| StoreError::from_write(&what, &error);
        let mut to = std::fs::File::create_new(self.0.join(name)).map_err(failed)?;
        io::copy(from, &mut to).map(drop).map_err(failed)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // A failure only leaves files in a temporary directory.
        drop(std::fs::remove_dir_all(&self.0));
    }
}
