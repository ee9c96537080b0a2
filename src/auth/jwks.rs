//! Keeps the keys of `sasl.oauth.jwks` up to date, and checks tokens against them.

use std::error::Error;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::header::{ACCEPT, HOST, USER_AGENT};
use hyper::{Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::oauth::{Claims, ExpectedClaims, KeySet};
use super::tls::{self, Trust};
use super::{AuthError, workers};
use crate::clock::Clock;
use crate::config::{Jwks, OAuth};

/// The least time between two reads, however many unknown keys clients name. A file is read this often.
const PAUSE: Duration = Duration::from_secs(1);
/// How often a URL is read when no token asks for it.
const REFRESH: Duration = Duration::from_secs(300);
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
const DOCUMENT_BYTES: usize = 1 << 20;

type Fetched = Result<Vec<u8>, Box<dyn Error + Send + Sync>>;

/// Checks bearer tokens.
pub struct Tokens {
    expected: Arc<ExpectedClaims>,
    keys: watch::Receiver<Arc<KeySet>>,
    wanted: Arc<Notify>,
    clock: Clock,
    _refresh: JoinSet<()>,
}

impl Tokens {
    /// Begins to follow the key set. An identity provider that is down does not stop the start.
    ///
    /// # Errors
    /// A sentence, if a file cannot be used or the URL is malformed.
    pub async fn open(settings: &OAuth, clock: Clock) -> Result<Self, String> {
        let source = Source::of(settings)?;
        let first = match source {
            Source::File(_) => source.load().await?,
            Source::Url(..) => KeySet::default(),
        };
        let (publish, keys) = watch::channel(Arc::new(first));
        let (wanted, mut refresh) = (Arc::new(Notify::new()), JoinSet::new());
        refresh.spawn(source.follow(publish, Arc::clone(&wanted)));
        let OAuth { issuer, audience: audiences, subject_claim, .. } = settings.clone();
        Ok(Self {
            expected: Arc::new(ExpectedClaims { issuer, audiences, subject_claim }),
            keys,
            wanted,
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
            self.wanted.notify_one();
            if keys.changed().await.is_ok() {
                verdict = check(&mut keys).await;
            }
        }
        verdict.unwrap_or(Err(AuthError::Token("could not be checked")))
    }
}

enum Source {
    File(PathBuf),
    Url(Uri, Option<Arc<ClientConfig>>),
}

impl Source {
    fn of(settings: &OAuth) -> Result<Self, String> {
        let url: Uri = match &settings.jwks {
            Jwks::File(path) => return Ok(Self::File(path.clone())),
            Jwks::Url(url) => url.parse().map_err(|error| format!("it is not a URL: {error}"))?,
        };
        let trust = settings.ca_file.as_deref().map_or(Trust::System, Trust::CaFile);
        let tls = (url.scheme_str() != Some("http")).then(|| tls::client_config(trust, None)).transpose()?;
        Ok(Self::Url(url, tls))
    }

    async fn follow(self, publish: watch::Sender<Arc<KeySet>>, wanted: Arc<Notify>) {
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
            sleep(PAUSE).await;
            if matches!(self, Self::Url(..)) {
                tokio::select! {
                    () = wanted.notified() => {}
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
            Self::Url(url, config) => {
                let host = url.host().ok_or("the URL has no host")?.trim_matches(['[', ']']);
                let port = url.port_u16().unwrap_or(if config.is_some() { 443 } else { 80 });
                let socket = TcpStream::connect((host, port)).await?;
                match config {
                    Some(config) => get(url, tls::connect(Arc::clone(config), host, socket).await?).await,
                    None => get(url, socket).await,
                }
            }
        }
    }
}

/// Redirects are not followed: keys come only from where the operator said.
async fn get(url: &Uri, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Fetched {
    let request = Request::get(url.path_and_query().map_or("/", |path| path.as_str()))
        .header(HOST, url.authority().map_or("", |authority| authority.as_str()))
        .header(ACCEPT, "application/jwk-set+json, application/json")
        .header(USER_AGENT, "oncelog")
        .body(Empty::<Bytes>::new())?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let mut driver = JoinSet::new();
    driver.spawn(connection);
    let answer = sender.send_request(request).await?;
    if answer.status() != StatusCode::OK {
        return Err(format!("the server answered {}", answer.status()).into());
    }
    Ok(Limited::new(answer.into_body(), DOCUMENT_BYTES).collect().await?.to_bytes().to_vec())
}
