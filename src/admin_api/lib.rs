//! The JSON types of `/v1`, the API for operators and their tools, and the [`client`] with which the commands call it.
//!
//! This crate must not know the broker that answers.

mod backup;
pub mod client;
mod clients;
mod cluster;
mod faults;
mod history;
mod summary;
mod transactions;

use serde::{Deserialize, Serialize};

pub use {backup::*, clients::*, cluster::*, faults::*, history::*, summary::*, transactions::*};

/// The header that names the operator for the audit log.
pub const OPERATOR_HEADER: &str = "x-oncelog-operator";
pub const LOG_LEVEL_PATH: &str = "/v1/log-level";
pub const DEFAULT_LIMIT: usize = 1_000;
pub const MAX_LIMIT: usize = 10_000;

/// The first items of a list, and the length of the whole list.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListPage<T> {
    pub total: usize,
    pub items: Vec<T>,
}

/// The body of an error response.
#[derive(Debug, Serialize, Deserialize)]
pub struct ErrorBody {
    pub error: String,
}

impl<T> ListPage<T> {
    pub fn whole(items: Vec<T>) -> Self {
        Self { total: items.len(), items }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ListenerView {
    pub name: String,
    pub bind: String,
    pub advertised: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct LogLevelView {
    pub level: String,
    /// The setting `log.level`.
    pub configured: String,
    /// When the setting applies again, unless it applies now.
    pub until_unix_ms: Option<i64>,
}
