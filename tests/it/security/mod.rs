//! TLS, SASL, ACLs and limits.

mod admission;
mod audit_rules;
mod certificates;
mod commands;
mod dead_letters;
mod http;
mod id_limits;
mod leaks;
mod oauth;
mod proxies;
mod rights;
mod sasl;
mod stored;
mod tls;
