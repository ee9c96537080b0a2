//! TLS, SASL, ACLs and limits.

mod id_limits;
mod stored;
mod http;
mod admission;
mod oauth;
mod sasl;
mod tls;
mod commands;
mod rights;
