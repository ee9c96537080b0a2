//! Integration tests that connect to a complete broker over loopback.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a test that finds less than it asked for has failed")]

#[allow(dead_code, reason = "what every test may do with a broker, whichever of it they do")]
mod broker;

mod cluster;
mod commands;
mod console;
mod groups;
mod monitoring;
mod process;
mod protocol;
mod released;
mod reported_failures;
mod security;
mod sign_in;
mod smoke;
mod storage;
mod topics;
mod transactions;
mod txn_rules;

use oncelog_test_support::raw;
