//! The name of every file that oncelog writes in a data directory. docs/contributing/format.md describes them.
//!
//! A new file needs a row in [`IN_ROOT`] or [`IN_PARTITION`]. Otherwise `oncelog restore --replace` takes it for
//! someone else's and refuses the directory, and `oncelog backup` leaves it out.

use oncelog_engine::log::segments::parse_file_name;

use crate::disk::TEMPORARY_SUFFIX;
use crate::journal::{is_journal_file, is_kept_file};

pub const META: &str = "meta.db";
pub const META_WAL: &str = "meta.db-wal";
/// `meta.db` while the first startup builds it.
pub(crate) const NEW_META: &str = "meta.db.tmp";
pub const LOCK: &str = ".lock";
/// Holds the token with which the commands on this machine use the admin port of a secured broker.
pub const LOCAL_TOKEN: &str = "admin.token";
/// Holds the incarnation that shut down cleanly.
pub const STOPPED: &str = "stopped";
/// Tells a kill from a power cut.
pub const THIS_BOOT: &str = "this-boot";
pub(crate) const RESERVE: &str = "reserve.bin";
/// A temporary file that tests for free space.
pub const PROBE: &str = "room.tmp";
/// The folder of the chunks within [`CACHE`].
pub const CHUNKS: &str = "chunks";
/// Holds the position of the scrub.
pub(crate) const SCRUB_FILE: &str = "scrub-checkpoint";
/// The folder of [`DAMAGE_FILE`]. It is in no backup.
pub const DAMAGE_DIR: &str = "damage";
/// Lists the reads that have found damage.
pub const DAMAGE_FILE: &str = "partitions";
/// Names the partitions that `oncelog repair` is changing.
pub const REPAIR_UNFINISHED: &str = "repair.unfinished";
/// Exists during `oncelog restore`, and remains if that is interrupted.
pub const RESTORE_UNFINISHED: &str = "restore.unfinished";
/// The folder into which `oncelog restore` copies a backup, before it moves the files into place. A broker ignores it.
pub const RESTORE_COPY: &str = "restore.copy";
/// Exists until `oncelog import` has made its last pass, and names the source.
pub const IMPORT_UNFINISHED: &str = "import.unfinished";
/// An empty directory that marks data which a restore may have taken back in time. See [`super::restored`].
pub const RESTORED: &str = "restored";
/// The folder with what restores know about their losses, until every log has its gap. It is in no backup.
pub const LOSS_NOTES: &str = "restored.losses";
/// Empty directories with which a cluster remembers how strictly its members have enforced ACLs. No export has them.
pub const ACLS_ENFORCED: &str = "acls.enforced";
pub const ACLS_STRICT: &str = "acls.strict";
/// The folder with all that a broker in cluster mode keeps. Every startup empties it.
pub const CACHE: &str = "cache";
/// What a directory may hold although no broker has served from it.
pub const UNUSED: [&str; 4] = [LOCK, LOCAL_TOKEN, NEW_META, "lost+found"];

/// Holds the topic's id.
pub const METADATA_FILE: &str = "partition.metadata";
pub const EPOCHS_FILE: &str = "leader-epoch-checkpoint";
/// Holds the number of entries in each transaction index.
pub const COUNTS_FILE: &str = "txnindex-checkpoint";
/// Holds how far a log is compacted.
pub const PROGRESS_FILE: &str = "compaction-checkpoint";

pub const PROVEN_END_SUFFIX: &str = ".reached";
pub(crate) const TORN_SUFFIX: &str = ".torn";
/// Ends the name of the bytes that `oncelog repair` took out of a segment.
pub(crate) const REMOVED_SUFFIX: &str = ".removed";
pub(crate) const CLEANED_SUFFIX: &str = ".cleaned";
pub(crate) const SWAP_SUFFIX: &str = ".swap";
/// These end the names that record the gap of a restore.
pub(crate) const OPEN_GAP_SUFFIX: &str = ".skipped";
pub(crate) const REFUSING_GAP_SUFFIX: &str = ".refused";
pub(crate) const HIDDEN_GAP_SUFFIX: &str = ".hidden";

/// What `oncelog backup` does with a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupTreatment {
    /// It is copied as it is. The broker replaces it atomically or not at all.
    Whole,
    /// It grows or depends on the backup point, so the backup has its own rule for it.
    ByRule,
    Absent,
}

enum Name {
    Exact(&'static str),
    /// An offset of twenty digits, any further numbers with a hyphen before each, and this suffix.
    Numbered(&'static str),
    Matching(fn(&str) -> bool),
}

/// The files of the data directory itself. The first row that matches counts.
const IN_ROOT: &[(Name, BackupTreatment)] = &[
    (Name::Exact(META), BackupTreatment::ByRule),
    (Name::Exact(META_WAL), BackupTreatment::ByRule),
    // SQLite creates these two while it sets a database up, or when another program opens it.
    (Name::Exact("meta.db-shm"), BackupTreatment::Absent),
    (Name::Exact("meta.db-journal"), BackupTreatment::Absent),
    (Name::Matching(is_kept_file), BackupTreatment::Whole),
    // A running broker has written the journal's contents to the other files too.
    (Name::Matching(is_journal_file), BackupTreatment::Absent),
    (Name::Exact(LOCK), BackupTreatment::Absent),
    (Name::Exact(LOCAL_TOKEN), BackupTreatment::Absent),
    (Name::Exact(STOPPED), BackupTreatment::Absent),
    (Name::Exact(THIS_BOOT), BackupTreatment::Absent),
    (Name::Exact(RESERVE), BackupTreatment::Absent),
    (Name::Exact(PROBE), BackupTreatment::Absent),
    (Name::Exact(SCRUB_FILE), BackupTreatment::Absent),
    (Name::Exact(REPAIR_UNFINISHED), BackupTreatment::Absent),
    (Name::Exact(IMPORT_UNFINISHED), BackupTreatment::Absent),
];

/// The files of a partition's directory.
const IN_PARTITION: &[(Name, BackupTreatment)] = &[
    (Name::Matching(is_named_by_offset), BackupTreatment::ByRule),
    (Name::Exact(COUNTS_FILE), BackupTreatment::ByRule),
    (Name::Exact(METADATA_FILE), BackupTreatment::Whole),
    (Name::Exact(EPOCHS_FILE), BackupTreatment::Whole),
    (Name::Exact(PROGRESS_FILE), BackupTreatment::Whole),
    (Name::Numbered(PROVEN_END_SUFFIX), BackupTreatment::Whole),
    (Name::Numbered(SWAP_SUFFIX), BackupTreatment::Whole),
    (Name::Numbered(OPEN_GAP_SUFFIX), BackupTreatment::Whole),
    (Name::Numbered(REFUSING_GAP_SUFFIX), BackupTreatment::Whole),
    (Name::Numbered(HIDDEN_GAP_SUFFIX), BackupTreatment::Whole),
    (Name::Matching(is_cleaned), BackupTreatment::Absent),
    (Name::Numbered(TORN_SUFFIX), BackupTreatment::Absent),
    (Name::Numbered(REMOVED_SUFFIX), BackupTreatment::Absent),
];

/// Looks up a file of the data directory itself. Returns `None` if oncelog writes no such file.
pub fn root_file(name: &str) -> Option<BackupTreatment> {
    find(IN_ROOT, name)
}

/// Looks up a file of a partition's directory. Returns `None` if oncelog writes no such file.
pub fn partition_file(name: &str) -> Option<BackupTreatment> {
    find(IN_PARTITION, name)
}

/// Whether oncelog writes such a file in [`DAMAGE_DIR`].
pub fn is_damage_file(name: &str) -> bool {
    name.strip_suffix(TEMPORARY_SUFFIX).unwrap_or(name) == DAMAGE_FILE
}

/// Whether oncelog writes such a file in [`LOSS_NOTES`].
pub fn is_loss_note(name: &str) -> bool {
    is_numbers(name.strip_suffix(TEMPORARY_SUFFIX).unwrap_or(name))
}

/// For a `.torn` or `.removed` file, returns the first offset of the segment that its bytes come from.
pub(crate) fn saved_from(name: &str) -> Option<i64> {
    let numbers = name.strip_suffix(TORN_SUFFIX).or(name.strip_suffix(REMOVED_SUFFIX))?;
    if is_numbers(numbers) { numbers.split('-').next()?.parse().ok() } else { None }
}

/// Any file may be written under a temporary name first.
fn find(list: &[(Name, BackupTreatment)], name: &str) -> Option<BackupTreatment> {
    let row = |name: &str| list.iter().find(|(listed, _)| listed.matches(name)).map(|(_, in_backup)| *in_backup);
    row(name).or_else(|| row(name.strip_suffix(TEMPORARY_SUFFIX)?).map(|_| BackupTreatment::Absent))
}

impl Name {
    fn matches(&self, name: &str) -> bool {
        match self {
            Self::Exact(exact) => name == *exact,
            Self::Numbered(suffix) => name.strip_suffix(suffix).is_some_and(is_numbers),
            Self::Matching(matches) => matches(name),
        }
    }
}

fn is_numbers(text: &str) -> bool {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    text.split('-').next().is_some_and(|offset| offset.len() == 20) && text.split('-').all(is_number)
}

/// Whether the file is a segment, one of its indexes or a producer snapshot.
fn is_named_by_offset(name: &str) -> bool {
    parse_file_name(name).is_some()
}

fn is_cleaned(name: &str) -> bool {
    name.strip_suffix(CLEANED_SUFFIX).is_some_and(|name| partition_file(name).is_some())
}

#[cfg(test)]
mod tests {
    use oncelog_engine::log::segments::partition_dir;

    use super::BackupTreatment::{Absent, ByRule, Whole};
    use super::*;
    use crate::journal::FILES;

    /// A topic can have any name that ends in a number, so a new file must not.
    #[test]
    fn no_file_has_the_name_of_a_partition() {
        let exact =
            IN_ROOT.iter().filter_map(|(name, _)| if let Name::Exact(name) = name { Some(*name) } else { None });
        for name in exact.chain(FILES).chain(["journal-7-12.kept"]) {
            let Some((topic, Ok(index))) = name.rsplit_once('-').map(|(topic, index)| (topic, index.parse())) else {
                continue;
            };
            assert_eq!(root_file(&partition_dir(topic, index)), None, "{name}");
        }
    }

    #[test]
    fn only_our_own_names_are_known() {
        for (name, expected) in [
            ("meta.db", Some(ByRule)),
            ("journal-7-ab12.kept", Some(Whole)),
            ("journal-7-ab12.kept.tmp", Some(Absent)),
            ("scrub-checkpoint", Some(Absent)),
            ("room.tmp", Some(Absent)),
            ("notes.tmp", None),
            ("meta.db.old", None),
            ("partition.metadata", None),
        ] {
            assert_eq!(root_file(name), expected, "{name}");
        }
        for (name, expected) in [
            ("00000000000000000007.log", Some(ByRule)),
            ("00000000000000000007.timeindex.cleaned", Some(Absent)),
            ("00000000000000000007.gaps", Some(ByRule)),
            ("00000000000000000007-00000000000000000009.swap", Some(Whole)),
            ("00000000000000000007-12.torn", Some(Absent)),
            ("compaction-checkpoint", Some(Whole)),
            ("compaction-checkpoint.tmp", Some(Absent)),
            ("00000000000000000007.log.bak", None),
            ("00000000000000000007-.torn", None),
            ("7-4096.torn", None),
            ("notes.cleaned", None),
            ("meta.db", None),
        ] {
            assert_eq!(partition_file(name), expected, "{name}");
        }
    }
}
