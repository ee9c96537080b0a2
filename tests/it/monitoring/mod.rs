//! The log, the audit log, metrics and traces.

pub(crate) mod audit_log;
pub(crate) mod log;
pub(crate) mod named_ids;
pub(crate) mod refusals;
pub(crate) mod tracing;
