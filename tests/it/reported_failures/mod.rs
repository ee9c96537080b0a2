//! Failures that users of other brokers and clients reported. Each test is named after its case in
//! tests/kafka-behavior.md.

mod groups;
mod invariants;
mod late_requests;
mod producers;
mod reading;
mod stuck_transactions;
mod tools;
