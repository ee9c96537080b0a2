//! Refuses a data directory that an interrupted command has left half changed.

use std::path::Path;

use super::names::{REPAIR_UNFINISHED, RESTORE_UNFINISHED};

pub fn refuse_unfinished_restore(data_dir: &Path) -> Result<(), String> {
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
