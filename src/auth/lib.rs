//! Authentication of clients. Authorization is in `engine::access`.
//!
//! This crate must not know Kafka's messages or the broker's state.
//!
//! The parsers (`certificate`, `oauth`, `plain`, `rules`, `scram`) are pure. `tls` and `jwks` reload files and URLs,
//! and `workers` keeps expensive cryptography off the threads that serve requests.

pub mod advice;
pub mod certificate;
mod der;
pub mod dev_certs;
mod exchange;
mod jwks;
pub mod oauth;
mod passwords;
pub mod plain;
pub mod rules;
pub mod scram;
pub mod tls;
pub mod web;
mod workers;

use std::error::Error;
use std::net::{IpAddr, Ipv6Addr};

use ring::rand::{SecureRandom, SystemRandom};
use subtle::ConstantTimeEq;

pub use exchange::{SaslAuthenticator, SaslExchange, SaslIdentity, SaslStep};
pub use jwks::{TokenChecker, TokenKeyStatus};
pub use passwords::PasswordChecker;

/// An authentication failure. The text is for the log and contains no secret. Clients get [`Self::for_client`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    #[error("the {0} is malformed")]
    Malformed(&'static str),
    #[error("{0} is not supported")]
    Unsupported(&'static str),
    #[error("the password of user {0:?} is wrong, or there is no such user")]
    Credentials(String),
    /// The client wants to act as another user (S-823).
    #[error("the authorization id differs from the user name")]
    AuthorizationId,
    /// A SCRAM message belongs to another exchange (C-98).
    #[error("the SCRAM nonce is not the one of this exchange")]
    Nonce,
    /// The server does not have the user's credential. Only the client side returns this.
    #[error("the server's SCRAM signature is wrong")]
    ServerSignature,
    /// The key set may be out of date.
    #[error("sasl.oauth.jwks has no key with the token's key id and algorithm")]
    UnknownKey,
    /// The token may be valid, so the client must get no answer: it would take a refusal as final.
    #[error("the token cannot be checked until sasl.oauth.jwks has been read, so the client is left to try again")]
    NoKeys,
    #[error("the token {0}")]
    Token(&'static str),
}

impl AuthError {
    fn credentials(user: &str) -> Self {
        Self::Credentials(user.chars().take(64).collect())
    }
}

/// Compares in a time that does not depend on where the two differ, or on whether their lengths do.
pub fn same_secret(a: &[u8], b: &[u8]) -> bool {
    sha256(a).ct_eq(&sha256(b)).into()
}

pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut digest = [0; 32];
    digest.copy_from_slice(ring::digest::digest(&ring::digest::SHA256, bytes).as_ref());
    digest
}

/// Returns cryptographically secure random bytes.
///
/// # Panics
/// Panics if the kernel provides no random numbers, because no secret would be safe.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the kernel provides random numbers");
    bytes
}

/// Returns the address under which a sender's share of resources is counted. One IPv6 host can use its whole /64.
pub fn origin(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
    }
}

/// Yields the error and its causes, also those within an `io::Error`, which its `source` leaves out.
pub fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |error| match error.downcast_ref::<std::io::Error>() {
        Some(error) => error.get_ref().map(|cause| cause as &dyn Error),
        None => (*error).source(),
    })
}

/// Reads a file that a setting names, without the byte order mark that some editors write.
#[expect(clippy::disallowed_methods, reason = "certificates and keys are not part of the store")]
fn read(path: &std::path::Path) -> Result<Vec<u8>, String> {
    let bytes = std::fs::read(path).map_err(|error| format!("{} cannot be read: {error}", path.display()))?;
    Ok(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).to_vec())
}

#[cfg(test)]
mod tests;
