//! The real database and the real bucket of cluster mode, behind the two traits of `oncelog_cluster::backend`.
//!
//! This crate moves bytes, and must not know what a row of the journal or an object holds.

pub mod bucket;
mod files;
pub mod postgres;
