//! Requests and connections: their forms, their limits and their order.

pub(crate) mod acks_one;
pub(crate) mod bad_batches;
pub(crate) mod client_metrics;
pub(crate) mod fetch_sessions;
pub(crate) mod hostile;
pub(crate) mod large_fetches;
pub(crate) mod limits;
pub(crate) mod listeners;
pub(crate) mod quotas;
pub(crate) mod rounds;
