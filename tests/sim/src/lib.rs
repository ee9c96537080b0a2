//! The broker's own engine, store and owners, driven message by message over a simulated disk.
//!
//! The modules of the broker below `runtime` are compiled into this crate from their own files, with `cfg(simulator)`.
//! That makes the journal's sizes small, and lets one of the `known_bugs` be switched on.

#![allow(dead_code, reason = "the simulator needs a part of what the broker has")]
#![allow(private_interfaces, reason = "the harness shows types that are private to the broker's modules")]
#![allow(unfulfilled_lint_expectations, reason = "the broker's sources expect lints that are not on here")]

#[path = "../../../src/clock/mod.rs"]
pub mod clock;
#[path = "../../../src/config/mod.rs"]
pub mod config;
#[path = "../../../src/engine/mod.rs"]
pub mod engine;
#[path = "../../../src/known_bugs.rs"]
pub mod known_bugs;
#[path = "../../../src/metrics/mod.rs"]
pub mod metrics;
#[path = "../../../src/runtime/mod.rs"]
pub mod runtime;
#[path = "../../../src/store/mod.rs"]
pub mod store;

pub mod checks;
pub mod cluster;
pub mod compaction;
pub mod damage;
pub mod edge;
pub mod history;
pub mod plain;
pub mod points;
pub mod process;
pub mod reader;
pub mod run;
pub mod seeds;
pub mod sizes;
pub mod swarm;
pub mod sweep;
pub mod vfs;

pub use oncelog_test_support::dice;
