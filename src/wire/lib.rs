//! Kafka's wire format: frames, headers, the version table and error codes. It knows nothing of the broker's state.
//!
//! [`frame`] checks a request's length, API key and version before anything is allocated. [`header`] removes the
//! header, and [`guard`] checks that decoding stays within a memory limit. Only then may `api` decode the body.

pub mod apis;
pub mod codes;
mod cursor;
#[cfg(feature = "testing")]
pub mod error_codes;
pub mod fetch_response;
pub mod fields;
pub mod frame;
pub mod guard;
pub mod header;
pub mod last_requests;
pub mod otlp;
pub mod produce;
pub mod sasl;
pub mod share;
pub mod skim;
pub mod transactions;

pub use apis::{Api, RequestOrder};
pub use cursor::Malformed;

/// The tagged field with which oncelog's commands ask ListOffsets whether the history lacks earlier decisions. Its partition
/// has the field if it does (T-635).
pub const HISTORY_BEHIND_TAG: i32 = 0x6F68;
