//! The threads that look after logs and disks while the broker serves. They change a log only by messages to its owner.

pub mod compaction;
pub mod damage_watcher;
pub mod disk_space;
pub mod reclaiming;
pub mod retention;
pub mod scrubber;
