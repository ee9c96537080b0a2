//! Refuses a data directory that an interrupted command has left half changed.

use std::path::Path;

use super::names::{IMPORT_UNFINISHED, REPAIR_UNFINISHED, RESTORE_UNFINISHED};

pub fn refuse_unfinished_import(data_dir: &Path) -> Result<(), String> {
    if data_dir.join(IMPORT_UNFINISHED).exists() {
        return Err(format!(
            "the import into data_dir = {0} has not made its last pass: run oncelog import {0} again, without --follow",
            data_dir.display()
        ));
    }
    Ok(())
}

/// Refuses a directory that a restore or an import has only begun to fill.
pub fn refuse_unfinished_copy(data_dir: &Path) -> Result<(), String> {
    refuse_unfinished_import(data_dir)?;
    if data_dir.join(RESTORE_UNFINISHED).exists() {
        return Err(format!(
            "data_dir = {0} holds a part of a backup, because its restore was interrupted: run oncelog restore BACKUP {0} again",
            data_dir.display()
        ));
    }
    Ok(())
}

pub fn refuse_unfinished_repair(data_dir: &Path) -> Result<(), String> {
    if data_dir.join(REPAIR_UNFINISHED).exists() {
        return Err(format!(
            "the repair of data_dir = {0} was interrupted: run oncelog repair {0} again, with the same flags",
            data_dir.display()
        ));
    }
    Ok(())
}
