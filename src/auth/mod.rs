//! Authentication: who a client is. What it may do is decided in `engine::access`.
//!
//! The parsers (`certificate`, `oauth`, `plain`, `rules`, `scram`) are pure. `tls` and `jwks` follow files and URLs, and
//! `workers` keeps expensive cryptography off the threads that serve requests.

pub mod advice;
pub mod certificate;
mod exchange;
mod jwks;
pub mod oauth;
mod passwords;
pub mod plain;
pub mod rules;
pub mod scram;
pub mod tls;
mod workers;

use std::net::{IpAddr, Ipv6Addr};

use ring::rand::{SecureRandom, SystemRandom};
use subtle::ConstantTimeEq;

pub use exchange::{Authenticator, Exchange, Identity, Step};
pub use jwks::Tokens;
pub use passwords::Passwords;

/// Why authentication failed. The text is for the log and holds no secret; clients are told less.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// The named message does not follow its grammar.
    #[error("the {0} is malformed")]
    Malformed(&'static str),
    /// The named feature was asked for.
    #[error("{0} is not supported")]
    Unsupported(&'static str),
    /// The password or the proof of this user is wrong, or there is no such user.
    #[error("the password of user {0:?} is wrong, or there is no such user")]
    Credentials(String),
    /// The client wants to act as another user (S-823).
    #[error("the authorization id differs from the user name")]
    AuthorizationId,
    /// A SCRAM message belongs to another exchange (C-98).
    #[error("the SCRAM nonce is not the one of this exchange")]
    Nonce,
    /// Seen by a client: the server does not have the user's credential.
    #[error("the server's SCRAM signature is wrong")]
    ServerSignature,
    /// The key set may be out of date.
    #[error("sasl.oauth.jwks has no key with the token's key id and algorithm")]
    UnknownKey,
    /// A bearer token is refused.
    #[error("the token {0}")]
    Token(&'static str),
}

impl AuthError {
    fn credentials(user: &str) -> Self {
        Self::Credentials(user.chars().take(64).collect())
    }
}

/// Compares in a time that does not depend on where the two differ, or on whether their lengths do.
#[must_use]
pub fn same_secret(a: &[u8], b: &[u8]) -> bool {
    sha256(a).ct_eq(&sha256(b)).into()
}

/// The SHA-256 digest.
#[must_use]
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut digest = [0; 32];
    digest.copy_from_slice(ring::digest::digest(&ring::digest::SHA256, bytes).as_ref());
    digest
}

/// Bytes that nobody can guess.
///
/// # Panics
/// If the kernel has no random numbers: nothing is safe then.
#[must_use]
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the kernel provides random numbers");
    bytes
}

/// What counts as one sender when resources are shared fairly. One IPv6 host can use all addresses of its /64.
#[must_use]
pub fn origin(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
    }
}

/// Reads a file that a setting names, without the byte order mark that some editors write.
#[expect(clippy::disallowed_methods, reason = "certificates and keys are not part of the store")]
fn read(path: &std::path::Path) -> Result<Vec<u8>, String> {
    let bytes = std::fs::read(path).map_err(|error| format!("{} cannot be read: {error}", path.display()))?;
    Ok(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).to_vec())
}

#[cfg(test)]
mod tests;
