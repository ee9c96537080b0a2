//! A single node's files: recovery, damage, backups and imports.

pub(crate) mod backup;
pub(crate) mod damage;
pub(crate) mod flips;
pub(crate) mod full_disk;
pub(crate) mod import;
pub(crate) mod journal;
pub(crate) mod recovery;
pub(crate) mod repair;
pub(crate) mod restored;
pub(crate) mod scrub;
pub(crate) mod verify;
