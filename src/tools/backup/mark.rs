//! `oncelog mark-restored`, for data that was put back without `oncelog restore`, and what the commands say about the mark.

use std::io;
use std::path::Path;

use oncelog_engine::log::loss::{EndCertainty, RestoreLossNote};
use oncelog_store::dir_lock::{self, DirLock};
use oncelog_store::names::{CACHE, META};
use oncelog_store::os_disk::OsDisk;
use oncelog_store::restored::{self, RestoreCompleteness};

use super::gaps::{GapOptions, effect_on_offsets};
use super::restore::give_note_to_owner;

/// Marks a stopped broker's directory, and returns a summary to print.
pub fn mark_restored(gaps: &GapOptions, root: &Path) -> Result<String, String> {
    let label = root.display();
    if root.join(CACHE).is_dir() {
        return Err(format!(
            "{label} is the cache of a cluster's broker: `oncelog cluster restore` restores a cluster"
        ));
    }
    if !root.join(META).exists() {
        return Err(format!("{label} holds no data of oncelog: there is no {META}"));
    }
    let _lock = DirLock::take_shared(root).map_err(|error| {
        if error.kind() == io::ErrorKind::WouldBlock {
            format!("{label} is in use by {}: stop it first", dir_lock::holder(root))
        } else {
            format!("{label}: {error}")
        }
    })?;
    gaps.check_changelogs(root)?;
    let mut note = gaps.note();
    let disk = OsDisk::read_only(root).map_err(|error| format!("{label}: {error}"))?;
    for earlier in restored::notes(&disk).map_err(|error| format!("{label}: {error}"))? {
        note.take_over(&earlier);
    }
    mark(root, &note)?;
    let effect = effect_on_clients(RestoreCompleteness::MayLackWrites);
    Ok(format!("{label} is marked as restored. {effect}\n{}\n", effect_on_offsets(note.size, EndCertainty::Estimated)))
}

/// Has the next startup on `root` fence all clients, and leave gaps in the offsets.
pub fn mark(root: &Path, note: &RestoreLossNote) -> Result<(), String> {
    let disk = OsDisk::existing(root).map_err(|error| format!("{}: {error}", root.display()))?;
    let marked = restored::put_note(&disk, note).and_then(|()| restored::mark(&disk));
    marked.map_err(|error| format!("{} cannot be marked as restored: {error}", root.display()))?;
    give_note_to_owner(&disk, note).map_err(|error| format!("{}: {error}", root.display()))
}

/// Returns what the flag `--final` declares.
pub fn declared(is_final: bool) -> RestoreCompleteness {
    if is_final { RestoreCompleteness::Final } else { RestoreCompleteness::MayLackWrites }
}

/// Says which of the two a command has done.
pub fn effect_on_clients(completeness: RestoreCompleteness) -> &'static str {
    match completeness {
        RestoreCompleteness::Final => "The move is final, so nobody is fenced: clients continue as after a restart.",
        RestoreCompleteness::MayLackWrites => {
            "The next start aborts all open transactions, fences all transactional producers and makes all group \
             members rejoin."
        }
    }
}
