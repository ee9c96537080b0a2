//! What the integration tests, the simulator, the conformance programs and the benchmarks share.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a test that finds less than it asked for has failed")]

pub mod child;
pub mod raw;
pub mod relay;
pub mod servers;

pub use oncelog_engine::dice;
pub use oncelog_wire::error_codes;
