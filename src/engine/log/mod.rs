//! Log logic without I/O: file names, segment rolling, indexes, retention, recovery checks and leader epochs.

pub mod epochs;
pub mod incarnations;
pub mod index;
pub mod loss;
pub mod outline;
pub mod restore_gaps;
pub mod retention;
pub mod scan;
pub mod segments;
pub mod timestamps;

pub use epochs::LeaderEpochs;
pub use incarnations::Incarnations;
pub use index::{GapEntry, IndexEntry, OffsetEntry, TimeEntry};
pub use retention::{RetentionLimits, SegmentSpan};
pub use segments::{SegmentSettings, SegmentStats};
