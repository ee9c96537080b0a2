//! Cluster mode.

pub mod backend;
pub mod memory;
