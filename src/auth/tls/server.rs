//! Server-side TLS. Changed files apply to new connections and do not affect open ones.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::version::{TLS12, TLS13};
use rustls::{ConfigBuilder, ServerConfig, WantsVerifier};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;

use oncelog_config::{ClientAuth, KeyStore, SecretSource, TlsConfig};
use oncelog_engine::access::Principal;
use oncelog_metrics::{CertificateExpiry, Metrics};

use super::stores::{bytes, identity};
use super::trust::{Clients, Trusted};
use super::{MeteredSocket, of_protocol, provider};
use crate::rules::PrincipalRules;
use crate::{certificate, sha256, workers};

/// How often the files are read. Comparing contents sees every kind of change, also the symlink swaps of Kubernetes.
const POLL: Duration = Duration::from_millis(500);

/// The settings of one port.
pub type TlsServerFiles = TlsConfig;
/// A connection after its handshake. Writes must be flushed.
pub type ServerStream<S> = tokio_rustls::server::TlsStream<MeteredSocket<S>>;

/// Accepts the TLS connections of one port.
pub struct TlsServer {
    name: String,
    files: TlsServerFiles,
    rules: PrincipalRules,
    current: Mutex<Loaded>,
}

struct Loaded {
    config: Arc<ServerConfig>,
    not_after_s: i64,
    gauge: CertificateExpiry,
}

/// The digest of each file that can be read.
type Fingerprint = [Option<[u8; 32]>; 6];

impl std::fmt::Debug for TlsServer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Acceptor").field("name", &self.name).finish_non_exhaustive()
    }
}

impl TlsServer {
    /// Loads the files, and reloads them on change until the acceptor is dropped. `name` identifies the port in logs
    /// and metrics.
    pub fn open(name: &str, files: TlsServerFiles) -> Result<Arc<Self>, String> {
        let failed = |why| unusable(name, why);
        let rules = rules(&files).map_err(failed)?;
        let seen = fingerprint(&files);
        let (config, not_after_s) = load(&files).map_err(failed)?;
        let current = Mutex::new(Loaded { config, not_after_s, gauge: CertificateExpiry::default() });
        let acceptor = Arc::new(Self { name: name.to_owned(), files, rules, current });
        let weak = Arc::downgrade(&acceptor);
        let thread = std::thread::Builder::new().name("tls-reload".to_owned());
        thread.spawn(move || reload_loop(&weak, seen)).map_err(|error| failed(error.to_string()))?;
        Ok(acceptor)
    }

    /// Fails as [`open`](Self::open) would. It leaves out the stores that a startup creates first.
    pub fn check(name: &str, files: &TlsServerFiles, is_generated: impl Fn(&KeyStore) -> bool) -> Result<(), String> {
        let check = || {
            rules(files)?;
            ciphers(files)?;
            (!is_generated(&files.own.cert)).then(|| identity(&files.own)).transpose()?;
            (!files.client_cas.as_ref().is_some_and(&is_generated)).then(|| verifier(files)).transpose().map(drop)
        };
        check().map_err(|why| unusable(name, why))
    }

    /// Exports the expiry of the certificate that is in use, from now on.
    pub fn report_to(&self, metrics: &Metrics) {
        let mut current = self.current.lock();
        current.gauge = metrics.certificate_expiry(&self.name);
        current.gauge.set(current.not_after_s);
    }

    /// Calls [`Self::handshake`], then [`Self::principal`].
    pub async fn accept<S>(&self, socket: S, from: IpAddr) -> io::Result<(ServerStream<S>, Option<Principal>)>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let accepted = self
            .handshake(socket)
            .await
            .and_then(|stream| self.principal(&stream).map(|principal| (stream, principal)));
        accepted.inspect_err(|error| tracing::debug!(listener = self.name, %from, "the TLS handshake failed: {error}"))
    }

    /// Performs the handshake. The caller sets the timeout. Fails with `InvalidData` if either side refuses.
    pub async fn handshake<S>(&self, socket: S) -> io::Result<ServerStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let acceptor = TlsAcceptor::from(Arc::clone(&self.current.lock().config));
        let explained =
            |error: io::Error| error.downcast().map_or_else(|other| other, |tls| refusal(of_protocol(&tls, "client")));
        let mut stream =
            workers::drive(Box::pin(acceptor.accept(MeteredSocket::new(socket)))).await.map_err(explained)?;
        stream.get_mut().0.lift();
        Ok(stream)
    }

    /// Returns the user that the client's certificate names, or `None` without a certificate. Fails with `InvalidData`
    /// if no mapping rule matches.
    pub fn principal<S>(&self, stream: &ServerStream<S>) -> io::Result<Option<Principal>> {
        let (_, connection) = stream.get_ref();
        let Some([leaf, ..]) = connection.peer_certificates() else { return Ok(None) };
        let subject = certificate::parse(leaf).map_err(|failure| refusal(failure.to_string()))?.subject;
        let unnamed = || refusal(format!("tls.principal_rules give no user name for the subject {subject:?}"));
        Ok(Some(Principal::user(&self.rules.apply(&subject).ok_or_else(unnamed)?)))
    }
}

fn unusable(port: &str, why: String) -> String {
    format!("TLS cannot be set up for {port}: {why}")
}

fn rules(files: &TlsServerFiles) -> Result<PrincipalRules, String> {
    PrincipalRules::parse(&files.principal_rules).map_err(|why| format!("tls.principal_rules: {why}"))
}

fn refusal(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

fn fingerprint(files: &TlsServerFiles) -> Fingerprint {
    let digest = |source: Option<&SecretSource>| Some(sha256(&bytes(source?).ok()?));
    let stores = [Some(&files.own.cert), Some(&files.own.key), files.client_cas.as_ref()];
    let [[a, b], [c, d], [e, f]] = stores.map(|it| [it.map(|it| &it.source), it.and_then(|it| it.password.as_ref())]);
    [a, b, c, d, e, f].map(digest)
}

fn reload_loop(acceptor: &Weak<TlsServer>, mut in_use: Fingerprint) {
    let mut previous = in_use;
    let mut refused = None;
    loop {
        std::thread::sleep(POLL);
        let Some(acceptor) = acceptor.upgrade() else { return };
        let seen = fingerprint(&acceptor.files);
        // The files must be unchanged for one period, because a half-written chain can look valid.
        if std::mem::replace(&mut previous, seen) != seen || seen == in_use {
            continue;
        }
        match load(&acceptor.files) {
            Ok((config, not_after_s)) if fingerprint(&acceptor.files) == seen => {
                let mut current = acceptor.current.lock();
                current.config = config;
                current.not_after_s = not_after_s;
                current.gauge.set(not_after_s);
                drop(current);
                in_use = seen;
                refused = None;
                tracing::info!(listener = acceptor.name, "TLS files reloaded");
            }
            Err(why) if refused != Some(seen) => {
                refused = Some(seen);
                tracing::warn!(listener = acceptor.name, "TLS files changed, but the previous ones stay in use: {why}");
            }
            Ok(_) | Err(_) => {}
        }
    }
}

fn ciphers(files: &TlsServerFiles) -> Result<ConfigBuilder<ServerConfig, WantsVerifier>, String> {
    let TlsConfig { versions, cipher_suites, .. } = files;
    let mut provider = Arc::unwrap_or_clone(provider());
    // rustls has a prefix of its own for the suites of TLS 1.3.
    let is_listed = |name: &str| cipher_suites.contains(&name.replace("TLS13_", "TLS_"));
    provider.cipher_suites.retain(|it| cipher_suites.is_empty() || it.suite().as_str().is_some_and(is_listed));
    let all = [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)].into_iter();
    let offered: Vec<_> = all.filter(|(name, _)| versions.iter().any(|it| it == name)).map(|(_, it)| it).collect();
    let none = "tls.cipher_suites and tls.versions leave no cipher with AES-GCM or ChaCha20, and ECDHE";
    ServerConfig::builder_with_provider(provider.into()).with_protocol_versions(&offered).map_err(|_| none.to_owned())
}

/// The configuration, and when its certificate expires.
fn load(files: &TlsServerFiles) -> Result<(Arc<ServerConfig>, i64), String> {
    let (own, not_after_s) = identity(&files.own)?;
    let mut config = ciphers(files)?.with_client_cert_verifier(verifier(files)?).with_cert_resolver(own);
    // A resumed session would skip the check of the client's certificate, which may have expired since.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok((Arc::new(config), not_after_s))
}

fn verifier(files: &TlsServerFiles) -> Result<Arc<dyn ClientCertVerifier>, String> {
    if files.client_auth == ClientAuth::None {
        return Ok(WebPkiClientVerifier::no_client_auth());
    }
    let store = files.client_cas.as_ref().ok_or("client certificates need tls.client_ca_file")?;
    let trusted = Trusted::read(store)?;
    if let leaves @ 1.. = trusted.leaves() {
        let name = &store.source;
        tracing::warn!(
            "{leaves} of the certificates in {name} are not a CA's: each admits its holder, but none that it has signed"
        );
    }
    Ok(Arc::new(Clients::new(trusted, files.client_auth == ClientAuth::Required)))
}
