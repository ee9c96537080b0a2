//! The broker's own engine, store and owners, driven message by message over a simulated disk.
//!
//! It links the crates up to `oncelog_runtime` with their feature `testing`, passes them small [`sizes`], and can switch on one
//! of the known bugs for a thread.

pub mod bugs;
pub mod checks;
pub mod cluster;
pub mod compaction;
mod connections;
mod counter;
pub mod damage;
pub mod edge;
mod hidden;
pub mod history;
pub mod plain;
pub mod points;
pub mod process;
pub mod reader;
pub mod replays;
pub mod run;
pub mod scheduler;
pub mod seeds;
pub mod simulations;
pub mod sizes;
pub mod swarm;
pub mod sweep;
mod told;
pub mod vfs;
pub mod witness;

pub use oncelog_test_support::dice;

/// With the broker's allocator, `--cluster --from 1 --turns 20000` takes 8 % less CPU.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
