//! Keeps the keys of `sasl.oauth.jwks` up to date, and checks tokens against them.

use std::error::Error;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{ACCEPT, USER_AGENT};
use hyper::{Request, StatusCode, Uri};
use rustls::ClientConfig;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::oauth::{Claims, ExpectedClaims, KeySet};
use super::tls::{self, Trust};
use super::{AuthError, workers};
use crate::clock::Clock;
use crate::config::{Jwks, OAuth};
use crate::http_client;

/// The minimum time between two reads, however many unknown keys clients name. A file is read at this interval.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// How often a URL is read when no unknown key triggers a read.
const REFRESH: Duration = Duration::from_secs(300);
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_DOCUMENT_BYTES: usize = 1 << 20;

type Fetched = Result<Vec<u8>, Box<dyn Error + Send + Sync>>;

/// Checks bearer tokens.
pub struct Tokens {
    expected: Arc<ExpectedClaims>,
    keys: watch::Receiver<Arc<KeySet>>,
    refresh_requested: Arc<Notify>,
    clock: Clock,
    _refresh: JoinSet<()>,
}

impl Tokens {
    /// Starts refreshing the key set. Fails if a file is unusable or the URL is malformed. An identity provider that is
    /// down does not prevent startup.
    pub async fn open(settings: &OAuth, clock: Clock) -> Result<Self, String> {
        let source = KeySource::of(settings)?;
        let first = match source {
            KeySource::File(_) => source.load().await?,
            KeySource::Url(..) => KeySet::default(),
        };
        let (publish, keys) = watch::channel(Arc::new(first));
        let (refresh_requested, mut refresh) = (Arc::new(Notify::new()), JoinSet::new());
        refresh.spawn(source.refresh_loop(publish, Arc::clone(&refresh_requested)));
        let OAuth { issuer, audience: audiences, subject_claim, .. } = settings.clone();
        Ok(Self {
            expected: Arc::new(ExpectedClaims { issuer, audiences, subject_claim }),
            keys,
            refresh_requested,
            clock,
            _refresh: refresh,
        })
    }

    /// A token with an unknown key waits for one more read of the key set: the issuer may have rotated its keys.
    pub(super) async fn verify(&self, token: &str, from: IpAddr) -> Result<Claims, AuthError> {
        let mut keys = self.keys.clone();
        let check = |keys: &mut watch::Receiver<Arc<KeySet>>| {
            let (keys, expected) = (Arc::clone(&keys.borrow_and_update()), Arc::clone(&self.expected));
            let (token, clock) = (token.to_owned(), self.clock.clone());
            workers::compute(from, move || keys.verify(&token, &expected, clock.now().wall_ms))
        };
        let mut verdict = check(&mut keys).await;
        if verdict == Some(Err(AuthError::UnknownKey)) {
            self.refresh_requested.notify_one();
            if keys.changed().await.is_ok() {
                verdict = check(&mut keys).await;
            }
        }
        verdict.unwrap_or(Err(AuthError::Token("could not be checked")))
    }
}

enum KeySource {
    File(PathBuf),
    Url(Uri, Option<Arc<ClientConfig>>),
}

impl KeySource {
    fn of(settings: &OAuth) -> Result<Self, String> {
        let url: Uri = match &settings.jwks {
            Jwks::File(path) => return Ok(Self::File(path.clone())),
            Jwks::Url(url) => url.parse().map_err(|error| format!("it is not a URL: {error}"))?,
        };
        let trust = settings.ca_file.as_deref().map_or(Trust::System, Trust::CaFile);
        let tls = (url.scheme_str() != Some("http")).then(|| tls::client_config(trust, None)).transpose()?;
        Ok(Self::Url(url, tls))
    }

    async fn refresh_loop(self, publish: watch::Sender<Arc<KeySet>>, refresh_requested: Arc<Notify>) {
        let mut last_error = None;
        loop {
            let error = self.load().await.map(|keys| publish.send_replace(Arc::new(keys))).err();
            if let Some(why) = &error {
                if error != last_error {
                    tracing::warn!("sasl.oauth.jwks cannot be used, so the keys stay as they are: {why}");
                }
                // Wakes the tokens that wait for this read.
                publish.send_modify(|_| {});
            }
            last_error = error;
            sleep(MIN_REFRESH_INTERVAL).await;
            if matches!(self, Self::Url(..)) {
                tokio::select! {
                    () = refresh_requested.notified() => {}
                    () = sleep(REFRESH) => {}
                }
            }
        }
    }

    async fn load(&self) -> Result<KeySet, String> {
        let read = timeout(FETCH_TIMEOUT, self.read()).await.map_err(|_| format!("no answer in {FETCH_TIMEOUT:?}"))?;
        KeySet::parse(&read.map_err(|error| error.to_string())?)
    }

    async fn read(&self) -> Fetched {
        match self {
            Self::File(path) => {
                let path = path.clone();
                Ok(tokio::task::spawn_blocking(move || super::read(&path)).await??)
            }
            Self::Url(url, config) => fetch(url, config.clone()).await,
        }
    }
}

/// A redirect is an error, so that keys come only from the configured URL.
async fn fetch(url: &Uri, config: Option<Arc<ClientConfig>>) -> Fetched {
    let request = Request::get(url)
        .header(ACCEPT, "application/jwk-set+json, application/json")
        .header(USER_AGENT, "oncelog")
        .body(Bytes::new())?;
    let socket = http_client::connect(url, if config.is_some() { 443 } else { 80 }).await?;
    let response = match config {
        Some(config) => {
            let stream = tls::connect(config, http_client::host(url)?, socket).await?;
            http_client::send(stream, request, MAX_DOCUMENT_BYTES).await?
        }
        None => http_client::send(socket, request, MAX_DOCUMENT_BYTES).await?,
    };
    if response.status() != StatusCode::OK {
        return Err(format!("the server answered {}", response.status()).into());
    }
    Ok(response.into_body().into())
}
