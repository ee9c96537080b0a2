//! The chain of frames in the database: its encoding, the follower that reads it, and the leader's disk and rows that append to it.

pub(crate) mod bulk;
pub(crate) mod chain;
pub(crate) mod disk;
pub(crate) mod evidence;
pub(crate) mod follower;
pub(crate) mod format;
pub(crate) mod queue;
pub(crate) mod rows;
pub(crate) mod writer;
