//! What the suites `kill9` and `cluster` share: clients that work through a faulty network, the broker's process, and the
//! checks of what the clients were told. See `conformance/kill9/README.md`.

#![expect(clippy::unwrap_used, reason = "a run that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a run that finds less than it asked for has failed")]

pub mod ballast;
pub mod checker;
pub mod clients;
pub mod dice;
pub mod gate;
pub mod history;
pub mod process;
pub mod proxy;
pub mod readers;
pub mod route;

use oncelog_test_support::{child, librdkafka, raw};
