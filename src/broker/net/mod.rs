//! Kafka listeners and their connections.
//!
//! A request passes through three files:
//!
//! 1. `connection` runs the reading and the writing half of a connection in one task, with a `pipeline` between them.
//! 2. `requests` classifies a frame by its first eight bytes, waits until the request may start, reserves memory in
//!    `budget`, and only then reads the rest.
//! 3. `responses` passes each request to `api` and writes the responses in request order.
//!
//! `listener` accepts connections from its `ports`. With TLS or SASL, a connection holds a slot of `admission` while `secured` runs the
//! TLS handshake and `login` the SASL exchange. With SASL, `session` then checks each request before it is read.
//!
//! In cluster mode, `following` stands in for `api` until the broker leads, and forwards requests through a `tunnel`.

mod admission;
mod budget;
mod close;
mod connection;
mod following;
mod limits;
mod listener;
mod login;
mod observer;
mod pipeline;
mod ports;
mod requests;
mod responses;
mod secured;
mod session;
pub mod tunnel;

pub use budget::RequestBudget;
pub use close::{CloseReason, ConnectionDenial};
pub use following::FollowerService;
pub use limits::NetLimits;
pub use listener::{NetworkState, serve};
pub use observer::{NetworkObserver, NoopObserver};
pub use ports::ListenerPorts;
pub use secured::ListenerSecurity;
pub use session::ListenerSasl;

#[cfg(test)]
mod tests;
