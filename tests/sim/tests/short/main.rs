//! The simulator's tests that are quick without optimization.

mod first_start;
mod full_meta;
mod repeats;
mod routes;

/// The test plays one kept seed in this many.
const KEPT_EVERY: usize = 13;
/// How many seeds are played twice.
const REPEATED_SEEDS: u32 = 1;
