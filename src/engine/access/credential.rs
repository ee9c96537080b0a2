//! SCRAM credentials as they are stored (RFC 5802, A-371). The cryptography is in `auth`.

use std::fmt;

use super::{AccessError, MAX_FIELD_BYTES, ScramMechanism};
use crate::Refusal;

/// The fewest PBKDF2 iterations that a credential may have.
pub const MIN_ITERATIONS: u32 = 4_096;
/// The most PBKDF2 iterations that a credential may have.
pub const MAX_ITERATIONS: u32 = 16_384;

/// The stored verifier of a password. `==` does not take constant time, so authentication must not use it.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    /// The number of PBKDF2 iterations.
    pub iterations: u32,
    pub salt: Vec<u8>,
    /// The hash of the client key.
    pub stored_key: Vec<u8>,
    /// The key with which the broker proves that it has the credential.
    pub server_key: Vec<u8>,
}

impl ScramCredential {
    /// Validates a new credential. Fails with `UnacceptableCredential`.
    pub fn check(&self, mechanism: ScramMechanism) -> Result<(), AccessError> {
        let key_bytes = mechanism.key_bytes();
        let why = if !(MIN_ITERATIONS..=MAX_ITERATIONS).contains(&self.iterations) {
            format!("The number of iterations must be between {MIN_ITERATIONS} and {MAX_ITERATIONS}.")
        } else if !(1..=MAX_FIELD_BYTES).contains(&self.salt.len()) {
            format!("The salt must have between 1 and {MAX_FIELD_BYTES} bytes.")
        } else if self.stored_key.len() != key_bytes || self.server_key.len() != key_bytes {
            format!("The keys of {mechanism} must have {key_bytes} bytes.")
        } else {
            return Ok(());
        };
        Err((Refusal::UnacceptableCredential, why))
    }

    /// Estimates its memory.
    pub fn bytes(&self, user: &str) -> usize {
        user.len().saturating_add(self.salt.len()).saturating_mul(2).saturating_add(512)
    }
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

/// Sets or deletes one credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CredentialChange {
    /// The user's name, without `User:`.
    pub user: String,
    pub mechanism: ScramMechanism,
    /// The new credential. `None` deletes the stored one.
    pub credential: Option<ScramCredential>,
}

impl CredentialChange {
    /// Runs the checks that do not need the stored credentials. Fails with `UnacceptableCredential`.
    pub fn check(&self) -> Result<(), AccessError> {
        if !(1..=MAX_FIELD_BYTES).contains(&self.user.len()) {
            let why = format!("A user's name must have between 1 and {MAX_FIELD_BYTES} bytes.");
            return Err((Refusal::UnacceptableCredential, why));
        }
        self.credential.as_ref().map_or(Ok(()), |credential| credential.check(self.mechanism))
    }
}

/// Random bytes from which SCRAM derives the salts that it shows for unknown users. They are stored, because a salt
/// that changed with a restart would reveal that its user does not exist.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SaltSecret(pub [u8; 32]);

impl fmt::Debug for SaltSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SaltSecret").finish_non_exhaustive()
    }
}
