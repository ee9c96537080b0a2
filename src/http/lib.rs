//! The two HTTP ports: [`admin`] for metrics, health checks and operators' tools, and `console` for browsers.
//!
//! This crate must not know how anything is stored, nor Kafka's messages.
//!
//! Each port checks where a request comes from and who sent it, then [`routes`] finds its
//! handler. In cluster mode, `member` stands before both ports, and forwards to the leader.

pub mod admin;
mod attempts;
mod caller;
mod connections;
pub mod console;
pub mod member;
mod origin;
mod parameters;
mod query;
mod request_body;
mod response;
mod rights;
pub mod routes;
mod sessions;
mod stream;

use caller::Caller;
use response::{ApiError, ApiReply, ApiResult};
