//! What the suites `kill9` and `cluster` share: clients that work through a faulty network, the broker's process, and the
//! checks of what the clients were told. See `conformance/kill9/README.md`.

#![expect(clippy::unwrap_used, reason = "a run that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a run that finds less than it asked for has failed")]

pub mod ballast;
#[cfg(feature = "librdkafka")]
pub mod checker;
#[cfg(feature = "librdkafka")]
pub mod clients;
pub mod dice;
pub mod gate;
pub mod history;
#[cfg(feature = "librdkafka")]
pub mod librdkafka;
pub mod process;
pub mod proxy;
#[cfg(feature = "librdkafka")]
pub mod readers;
pub mod route;

use oncelog_test_support::{child, raw};
