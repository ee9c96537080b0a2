//! Looks up credentials and checks passwords without revealing which users exist.

use std::net::IpAddr;

use oncelog_engine::access::{AccessRules, ScramCredential, ScramMechanism};

use super::scram::{self, DEFAULT_ITERATIONS, SALT_BYTES};
use super::{random, workers};

/// Checks passwords against the stored SCRAM credentials. All values share the process's hashing threads.
#[derive(Debug, Default, Clone)]
pub struct PasswordChecker(());

impl PasswordChecker {
    pub const fn new() -> Self {
        Self(())
    }

    /// Whether the user exists and has this password. An unknown user costs the same work. The caller adds the delay
    /// after a failure.
    pub async fn check(&self, access: &AccessRules, from: IpAddr, user: &str, password: &str) -> bool {
        let first_of = |user| access.credentials(user).next().map(|(mechanism, _)| mechanism);
        let usual = access.users().next().and_then(first_of).unwrap_or(ScramMechanism::Sha256);
        let mechanism = first_of(user).unwrap_or(usual);
        let stored = credential_or_decoy(access, user, mechanism);
        let password = password.to_owned();
        workers::compute(from, move || scram::matches(mechanism, &stored, password.as_bytes())).await == Some(true)
    }
}

/// Returns the user's credential, or a decoy that no password matches. The decoy has the same salt each time and is
/// modeled on a stored credential. It is built for known users too, so that both cases take the same time.
pub(super) fn credential_or_decoy(access: &AccessRules, user: &str, mechanism: ScramMechanism) -> ScramCredential {
    let model = access.users().take(16).find_map(|user| access.credential(user, mechanism));
    let mut salt = scram::sign(ScramMechanism::Sha512, access.secret(), &format!("{mechanism},{user}"));
    salt.truncate(model.map_or(SALT_BYTES, |model| model.salt.len()));
    if model.is_none_or(|model| model.salt.is_ascii()) {
        salt = scram::base36(&salt).into_bytes();
    }
    let iterations = model.map_or(DEFAULT_ITERATIONS, |model| model.iterations);
    let decoy = scram::credential_from_salted(mechanism, &random::<32>(), &salt, iterations);
    access.credential(user, mechanism).unwrap_or(&decoy).clone()
}
