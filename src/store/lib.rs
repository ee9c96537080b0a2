//! Storage: partition logs in files ([`log`]), all other state in SQLite ([`meta`]), and the [`journal`] that lets them
//! share a flush. All calls are synchronous, and [`StoreError`] defines what each kind of failure means.
//!
//! This crate must not be async, read a clock, or know requests, a database or a bucket.
//!
//! Data that is *written* survives a kill of the process. Data that is *durable* also survives a power failure. A
//! *flush*, called `sync` in method names, makes written data durable.

mod cache;
pub mod damage_notes;
pub mod dir_lock;
pub mod disk;
pub mod error;
#[cfg(any(test, feature = "testing"))]
pub mod faults;
pub mod journal;
pub mod log;
#[cfg(any(test, feature = "testing"))]
pub mod mem_disk;
pub mod meta;
pub mod names;
pub mod os_disk;
pub mod parallel;
pub mod reclaim;
pub mod restored;
pub mod scrub_position;
mod sizes;
pub mod space;
pub mod this_boot;
pub mod unfinished;

pub use error::StoreError;
pub use sizes::StoreSizes;
