//! Transactions beyond single rules: late requests, lost commits, operators, the history and the audit.

pub(crate) mod abandoned_requests;
pub(crate) mod applications;
pub(crate) mod audit_model;
pub(crate) mod epoch_per_txn;
pub(crate) mod faults;
pub(crate) mod hidden_aborts;
pub(crate) mod history;
pub(crate) mod history_records;
pub(crate) mod late_requests;
pub(crate) mod lineage;
pub(crate) mod lost_commits;
pub(crate) mod operators;
pub(crate) mod pauses;
pub(crate) mod stored_audits;
mod tool_markers;
