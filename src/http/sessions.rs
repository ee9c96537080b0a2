//! The console's sessions. They are kept in memory, so a restart signs all users out.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use parking_lot::Mutex;

use oncelog_auth::{random, sha256};
use oncelog_engine::SortedMap;
use oncelog_engine::access::{AccessRules, ScramCredential};
use oncelog_runtime::broker::Broker;

const LIFETIME_MS: i64 = 12 * 3_600_000;
const IDLE_MS: i64 = 3_600_000;
const MAX_SESSIONS: usize = 1_024;
/// This limit keeps one user from evicting the sessions of the others.
const MAX_PER_USER: usize = 16;

pub(super) struct Session {
    pub(super) user: String,
    /// The credentials that the password was checked against. Any change of them ends the session.
    credentials: Vec<ScramCredential>,
    began_ms: i64,
    used_ms: AtomicI64,
}

impl Session {
    pub(super) fn is_valid(&self, broker: &Broker) -> bool {
        let now_ms = broker.clock().now().mono_ms;
        now_ms - self.began_ms < LIFETIME_MS
            && now_ms - self.used_ms.load(Ordering::Relaxed) < IDLE_MS
            && broker.access().credentials(&self.user).map(|(_, credential)| credential).eq(&self.credentials)
    }
}

/// Sessions by the hash of their secret, so that the time of a lookup says nothing about the secret.
#[derive(Default)]
pub(super) struct Sessions(Mutex<SortedMap<[u8; 32], Arc<Session>>>);

impl Sessions {
    /// Returns the secret of a new session. At a limit, the session that was used least recently ends.
    pub(super) fn begin(&self, broker: &Broker, user: &str, checked: &AccessRules) -> String {
        let mut all = self.0.lock();
        all.retain(|_, session| session.is_valid(broker));
        let user_is_full = all.values().filter(|session| session.user == user).count() >= MAX_PER_USER;
        let candidates = all
            .iter()
            .filter(|(_, session)| if user_is_full { session.user == user } else { all.len() >= MAX_SESSIONS });
        if let Some(key) =
            candidates.min_by_key(|(_, session)| session.used_ms.load(Ordering::Relaxed)).map(|(key, _)| *key)
        {
            all.remove(&key);
        }
        let secret = BASE64_URL_SAFE_NO_PAD.encode(random::<32>());
        let began_ms = broker.clock().now().mono_ms;
        let credentials = checked.credentials(user).map(|(_, credential)| credential.clone()).collect();
        let session = Session { user: user.to_owned(), credentials, began_ms, used_ms: began_ms.into() };
        all.insert(sha256(secret.as_bytes()), Arc::new(session));
        secret
    }

    pub(super) fn resume(&self, broker: &Broker, secret: &str) -> Option<Arc<Session>> {
        let session =
            self.0.lock().get(&sha256(secret.as_bytes())).filter(|session| session.is_valid(broker)).cloned()?;
        session.used_ms.store(broker.clock().now().mono_ms, Ordering::Relaxed);
        Some(session)
    }

    pub(super) fn end(&self, secret: &str) -> Option<Arc<Session>> {
        self.0.lock().remove(&sha256(secret.as_bytes()))
    }
}
