//! Speaks Kafka's protocol to clients. [`net`] has the listeners and their connections, [`api`] translates each request into
//! calls on `oncelog_runtime`, and [`telemetry`] writes the log and exports traces.
//!
//! This crate holds no rule and no stored state, and must not know how anything is stored.

pub mod api;
pub mod net;
pub mod telemetry;
