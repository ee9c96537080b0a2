//! oncelog is a single-process Kafka-protocol broker built around exactly-once transactions.
//!
//! ARCHITECTURE.md describes the modules. They are public for the binary and the tests, and are not a stable API.

pub mod api;
pub mod auth;
pub mod bucket;
// The binary compiles the commands, which lowers the compiler's peak memory. Their tests need the harness here.
#[cfg(test)]
pub mod cli;
pub mod client;
pub mod clock;
pub mod config;
pub mod duration;
pub mod engine;
pub mod http;
mod http_client;
pub mod known_bugs;
pub mod metrics;
pub mod net;
pub mod panics;
pub mod payload;
pub mod postgres;
pub mod runtime;
pub mod server;
pub mod store;
pub mod telemetry;
pub mod wire;
