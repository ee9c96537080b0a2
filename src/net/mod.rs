//! Sockets: listeners and connections.
//!
//! One task per connection with two halves in it. `frames` reads: it judges a frame by its first eight bytes, waits
//! for the request's turn and for a place in the memory budget, and only then reads the rest. `answers` starts the
//! requests in their order, drives those that run side by side, and writes what they reply in that same order.
//! `outlet` does the writing, from memory or from segment files.
//!
//! On a listener with TLS or SASL a connection first waits in the lobby of `admission`, while `secured` carries out the
//! handshake and `login` the SASL exchange. `session` then decides before each request whether it may be read.

mod admission;
mod answers;
mod budget;
mod connection;
mod denial;
mod end;
mod frames;
mod limits;
mod listener;
mod login;
mod observer;
mod outlet;
mod repoll;
mod secured;
mod session;

pub use budget::RequestBudget;
pub use denial::ConnectionDenial;
pub use end::CloseReason;
pub use limits::NetLimits;
pub use listener::{Network, serve};
pub use observer::{NoopObserver, Observer};
pub use secured::Security;
pub use session::Sasl;

#[cfg(test)]
mod tests;
