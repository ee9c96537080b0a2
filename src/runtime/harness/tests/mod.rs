//! Tests of the coordinator, the partitions and group commit together, driven step by step through the harness.

mod access;
mod admin_aborts;
mod closed_files;
mod coordinator_full_disk;
mod damaged;
mod early_ends;
mod failures;
mod first_batches;
mod full_disk;
mod journal;
mod leftovers;
mod markers;
mod names;
mod ordering;
mod passing_errors;
mod pauses;
mod readers;
mod recovery_points;
mod restarts;
mod retention;
mod seal_attempts;
mod tails;
mod trims;
mod waiting;
