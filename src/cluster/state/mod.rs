//! A broker's copy of the cluster's files and rows, which changes only by applying entries.

pub(crate) mod directory;
pub(crate) mod file;
pub(crate) mod notes;
pub(crate) mod replicated_state;
pub(crate) mod spans;
pub(crate) mod unconfirmed;
