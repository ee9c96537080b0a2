//! Keeps the keys of `sasl.oauth.jwks` up to date, and checks tokens against them.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use reqwest::header::ACCEPT;
use reqwest::{Client, NoProxy, Proxy, StatusCode, Url};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use oncelog_clock::Clock;
use oncelog_config::{JwksLocation, OAuthConfig};

use super::oauth::{ExpectedClaims, TokenClaims, TokenKeySet};
use super::{AuthError, web, workers};

/// The minimum time between two reads, however many unknown keys clients name. A file is read at this interval.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// How soon a URL is read again after a failure.
const RETRY: Duration = Duration::from_secs(4);
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_DOCUMENT_BYTES: usize = 1 << 20;

/// A proxy on another machine cannot reach these.
const LOOPBACK: &str = "localhost,127.0.0.0/8,::1";

#[derive(Clone, Default)]
struct Keys {
    set: Arc<TokenKeySet>,
    /// Why the last read has failed, if it has.
    failure: Option<String>,
}

impl Keys {
    /// Whether a token that names another key is known to be wrong.
    fn are_complete(&self) -> bool {
        self.failure.is_none() && !self.set.is_empty()
    }
}

/// Tells an operator whether tokens can be checked.
#[derive(Clone, Default)]
pub struct TokenKeyStatus(Vec<watch::Receiver<Keys>>);

impl TokenKeyStatus {
    pub fn of<'a>(all: impl Iterator<Item = &'a TokenChecker>) -> Self {
        Self(all.map(|tokens| tokens.keys.clone()).collect())
    }

    /// Why a listener can check no token now.
    pub fn problem(&self) -> Option<String> {
        let keys = self.0.iter().map(|keys| keys.borrow().clone()).find(|keys| keys.set.is_empty())?;
        let why = keys.failure.as_deref().unwrap_or("it has given none that can be used");
        Some(format!("not ready for token authentication without the keys of sasl.oauth.jwks: {why}"))
    }
}

/// Checks bearer tokens.
pub struct TokenChecker {
    expected: Arc<ExpectedClaims>,
    keys: watch::Receiver<Keys>,
    refresh_requested: Arc<Notify>,
    clock: Clock,
    _refresh: JoinSet<()>,
}

impl TokenChecker {
    /// Starts refreshing the key set. Fails if a file is unusable or the URL is malformed. An identity provider that is
    /// down does not prevent startup.
    pub async fn open(settings: &OAuthConfig, clock: Clock) -> Result<Self, String> {
        let source = KeySource::of(settings)?;
        let first = match source {
            KeySource::File(_) => source.load().await?,
            KeySource::Url(..) => TokenKeySet::default(),
        };
        let (publish, keys) = watch::channel(Keys { set: Arc::new(first), failure: None });
        let refresh_requested = Arc::new(Notify::new());
        let mut refresh = JoinSet::new();
        refresh.spawn(source.refresh_loop(
            publish,
            Arc::clone(&refresh_requested),
            Duration::from_millis(settings.refresh_ms),
        ));
        let OAuthConfig { issuer, audience: audiences, subject_claim, clock_skew_seconds, .. } = settings.clone();
        Ok(Self {
            expected: Arc::new(ExpectedClaims {
                issuer,
                audiences,
                subject_claim,
                skew_ms: clock_skew_seconds * 1_000,
            }),
            keys,
            refresh_requested,
            clock,
            _refresh: refresh,
        })
    }

    /// Fails as [`open`](Self::open) would, without any traffic.
    pub fn check(settings: &OAuthConfig) -> Result<(), String> {
        match KeySource::of(settings)? {
            KeySource::File(path) => TokenKeySet::parse(&super::read(&path)?).map(drop),
            KeySource::Url(..) => Ok(()),
        }
    }

    /// A token with an unknown key waits for one more read of the key set: the issuer may have rotated its keys.
    pub(super) async fn verify(&self, token: &str, from: IpAddr) -> Result<TokenClaims, AuthError> {
        let mut keys = self.keys.clone();
        let check = async |keys: &mut watch::Receiver<Keys>| {
            let keys = keys.borrow_and_update().clone();
            let expected = Arc::clone(&self.expected);
            let token = token.to_owned();
            let clock = self.clock.clone();
            let are_complete = keys.are_complete();
            match workers::compute(from, move || keys.set.verify(&token, &expected, clock.now().wall_ms)).await {
                Some(Err(AuthError::UnknownKey)) if !are_complete => Err(AuthError::NoKeys),
                verdict => verdict.unwrap_or(Err(AuthError::NoKeys)),
            }
        };
        let verdict = check(&mut keys).await;
        if !matches!(verdict, Err(AuthError::UnknownKey | AuthError::NoKeys)) {
            return verdict;
        }
        self.refresh_requested.notify_one();
        keys.changed().await.map_err(|_| AuthError::NoKeys)?;
        check(&mut keys).await
    }
}

enum KeySource {
    File(PathBuf),
    Url(Url, Client),
}

impl KeySource {
    fn of(settings: &OAuthConfig) -> Result<Self, String> {
        let url: Url = match &settings.jwks {
            JwksLocation::File(path) => return Ok(Self::File(path.clone())),
            JwksLocation::Url(url) => url.parse().map_err(|error| format!("it is not a URL: {error}"))?,
        };
        let proxy = match settings.proxy.as_ref().map(|proxy| Proxy::https(proxy.expose())) {
            Some(Ok(proxy)) => Some(proxy.no_proxy(NoProxy::from_string(&format!("{LOOPBACK},{}", settings.no_proxy)))),
            Some(Err(_)) => {
                tracing::warn!("HTTPS_PROXY is not a URL, so sasl.oauth.jwks is read without a proxy");
                None
            }
            None => None,
        };
        let client = web::client(&url, settings.ca_file.as_deref(), proxy)?;
        Ok(Self::Url(url, client))
    }

    async fn refresh_loop(self, publish: watch::Sender<Keys>, refresh_requested: Arc<Notify>, interval: Duration) {
        loop {
            let loaded = self.load().await;
            let pause = if loaded.as_ref().is_ok_and(|set| !set.is_empty()) { interval } else { RETRY.min(interval) };
            // Even without a change, this wakes the tokens that wait for this read.
            publish.send_modify(|keys| match loaded {
                Ok(set) => *keys = Keys { set: Arc::new(set), failure: None },
                Err(why) if keys.failure.as_ref() == Some(&why) => {}
                Err(why) => {
                    tracing::warn!("sasl.oauth.jwks cannot be used, so the keys stay as they are: {why}");
                    keys.failure = Some(why);
                }
            });
            sleep(MIN_REFRESH_INTERVAL).await;
            if matches!(self, Self::Url(..)) {
                drop(timeout(pause, refresh_requested.notified()).await);
            }
        }
    }

    async fn load(&self) -> Result<TokenKeySet, String> {
        let read =
            timeout(FETCH_TIMEOUT, self.read()).await.map_err(|_| format!("no response in {FETCH_TIMEOUT:?}"))?;
        TokenKeySet::parse(&read?)
    }

    async fn read(&self) -> Result<Vec<u8>, String> {
        match self {
            Self::File(path) => {
                let path = path.clone();
                tokio::task::spawn_blocking(move || super::read(&path)).await.map_err(|error| error.to_string())?
            }
            Self::Url(url, client) => fetch(url, client).await,
        }
    }
}

async fn fetch(url: &Url, client: &Client) -> Result<Vec<u8>, String> {
    let request = client.get(url.clone()).header(ACCEPT, "application/jwk-set+json, application/json");
    let response = request.send().await.map_err(|error| web::explain(&error))?;
    if response.status() != StatusCode::OK {
        return Err(format!("the server responded with {}", response.status()));
    }
    web::body(response, MAX_DOCUMENT_BYTES)
        .await?
        .ok_or_else(|| format!("it is longer than {MAX_DOCUMENT_BYTES} bytes"))
}
