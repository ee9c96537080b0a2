//! The broker's side of a backup.

use std::sync::Arc;

use super::Harness;
use crate::messages::{Outgoing, PartitionMessage};
use crate::owners::backup::BackupFiles;

impl Harness {
    /// Begins a backup and lists its files. If any cannot be read, the backup ends at once.
    pub fn begin_backup(&mut self) -> Result<Vec<BackupFiles>, String> {
        self.part_settings.backups.begin(self.now).expect("no backup is active");
        let listed: Result<_, _> =
            self.parts.values().filter_map(|entry| entry.lifecycle.files(None).transpose()).collect();
        listed.inspect_err(|_| self.end_backup())
    }

    pub fn end_backup(&mut self) {
        let backups = Arc::clone(&self.part_settings.backups);
        backups.end_with(|part| self.deliver(Outgoing::Partition(part, PartitionMessage::Unlink)));
    }
}
