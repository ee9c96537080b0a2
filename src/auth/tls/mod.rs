//! TLS 1.2 and 1.3, for the broker's ports and for its own clients.
//!
//! rustls does the handshakes and checks the chains. The files here make it take what Kafka takes: `stores` reads the
//! formats, `curves` adds algorithms, `stand_in` older certificates, and `trust` those that are trusted by themselves.

mod client;
mod curves;
mod members;
mod metered;
mod reasons;
mod server;
mod stand_in;
mod stores;
mod trust;

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, SupportedKxGroup, ring};

pub use client::{ClientStream, ServerTrust, client_config, connect, trusting_nobody};
pub use members::{CertFingerprint, TunnelKeyPair};
pub use metered::MeteredSocket;
pub use reasons::{of_certificate, of_protocol};
pub use server::{ServerStream, TlsServer, TlsServerFiles};

#[expect(deprecated, reason = "ring has no post-quantum key exchange; clients that offer one fall back to X25519")]
fn provider_with(more: &[&'static dyn SupportedKxGroup]) -> Arc<CryptoProvider> {
    let kx_groups = [&[ring::kx_group::X25519, ring::kx_group::SECP256R1], more].concat();
    Arc::new(CryptoProvider { kx_groups, ..ring::default_provider() })
}

/// For servers. The client chooses the key exchange, and with P-384 the first packet of an unauthenticated one would
/// cost milliseconds of CPU time.
fn provider() -> Arc<CryptoProvider> {
    provider_with(&[])
}
