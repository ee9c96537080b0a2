//! Tells the next broker which partitions are still damaged, so that it is ready after a repair only if that has worked.

use oncelog_store::StoreError;
use oncelog_store::damage_notes::{self, DamageNote, DamageNotes, ReadKind, RepeatableRead};
use oncelog_store::disk::Disk;
use oncelog_store::error::DataDamage;
use oncelog_store::log::repair::RepairKind;
use oncelog_store::names::DAMAGE_DIR;

use super::plan::{DamagedLog, Plan};

/// Replaces all notes, because the plan has read every log.
pub(super) fn update(disk: &dyn Disk, plan: &Plan<'_>) -> Result<(), StoreError> {
    let left = plan.logs.iter().filter(|log| !log.plan.is_complete(plan.losses));
    let notes: DamageNotes = left.map(|log| (log.id, vec![note(log)])).collect();
    damage_notes::write(disk, &notes).map_err(|error| error.of_file(DAMAGE_DIR))
}

/// The broker reads on from the first lost offset, because the places before it may have been put right.
fn note(log: &DamagedLog<'_>) -> DamageNote {
    let lost = log.plan.mends.iter().find(|mend| matches!(mend.kind, RepairKind::Lost(_) | RepairKind::Truncated));
    let place = match lost.map(|mend| &mend.place) {
        Some((path, byte)) => format!("{} at byte {byte}", path.display()),
        None => log.dir.display().to_string(),
    };
    DamageNote {
        read: RepeatableRead { from: lost.map_or(0, |mend| mend.offsets.start), kind: ReadKind::Rest },
        damage: DataDamage::of_content(format!("{place}: `oncelog repair` has left damage here")),
    }
}
