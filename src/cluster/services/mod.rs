//! The database and the bucket: what the cluster needs of them, the names of its objects, and what can be wrong with them.

pub mod backend;
pub(crate) mod bucket;
pub mod findings;
pub(crate) mod halt;
#[cfg(any(test, feature = "testing"))]
pub mod memory;
pub(crate) mod witness;
