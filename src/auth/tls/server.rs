//! Server-side TLS. Changed files apply to new connections and do not affect open ones.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;

use super::{Metered, certificates, explain, key, provider, roots, unusable_pair};
use crate::auth::rules::MappingRules;
use crate::auth::{certificate, read, sha256, workers};
use crate::config::{ClientAuth, Tls};
use crate::engine::access::Principal;
use crate::metrics::{CertificateExpiry, Metrics};

/// How often the files are read. Comparing contents sees every kind of change, also the symlink swaps of Kubernetes.
const POLL: Duration = Duration::from_millis(500);

/// The settings of one port.
pub type ServerFiles = Tls;
/// A connection after its handshake. Writes must be flushed.
pub type ServerStream<S> = tokio_rustls::server::TlsStream<Metered<S>>;

/// Accepts the TLS connections of one port.
pub struct Acceptor {
    name: String,
    files: ServerFiles,
    rules: MappingRules,
    current: Mutex<Loaded>,
}

struct Loaded {
    config: Arc<ServerConfig>,
    not_after_s: i64,
    gauge: CertificateExpiry,
}

/// The digest of each file that can be read.
type Fingerprint = [Option<[u8; 32]>; 3];

impl std::fmt::Debug for Acceptor {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Acceptor").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Acceptor {
    /// Loads the files, and reloads them on change until the acceptor is dropped. `name` identifies the port in logs
    /// and metrics.
    pub fn open(name: &str, files: ServerFiles) -> Result<Arc<Self>, String> {
        let failed = |why| format!("TLS cannot be set up for {name}: {why}");
        let rules =
            MappingRules::parse(&files.principal_rules).map_err(|why| failed(format!("tls.principal_rules: {why}")))?;
        let seen = fingerprint(&files);
        let (config, not_after_s) = load(&files).map_err(failed)?;
        let current = Mutex::new(Loaded { config, not_after_s, gauge: CertificateExpiry::default() });
        let acceptor = Arc::new(Self { name: name.to_owned(), files, rules, current });
        let weak = Arc::downgrade(&acceptor);
        let thread = std::thread::Builder::new().name("tls-reload".to_owned());
        thread.spawn(move || reload_loop(&weak, seen)).map_err(|error| failed(error.to_string()))?;
        Ok(acceptor)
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
        let explained = |error: io::Error| error.downcast().map_or_else(|other| other, |tls| refusal(explain(&tls)));
        let mut stream = workers::drive(Box::pin(acceptor.accept(Metered::new(socket)))).await.map_err(explained)?;
        stream.get_mut().0.lift();
        Ok(stream)
    }

    /// Returns the user that the client's certificate names, or `None` without a certificate. Fails with `InvalidData`
    /// if no mapping rule matches.
    pub fn principal<S>(&self, stream: &ServerStream<S>) -> io::Result<Option<Principal>> {
        let Some([leaf, ..]) = stream.get_ref().1.peer_certificates() else { return Ok(None) };
        let subject = certificate::parse(leaf).map_err(|failure| refusal(failure.to_string()))?.subject;
        let unnamed = || refusal(format!("tls.principal_rules give no user name for the subject {subject:?}"));
        Ok(Some(Principal::user(&self.rules.apply(&subject).ok_or_else(unnamed)?)))
    }
}

fn refusal(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

fn fingerprint(files: &ServerFiles) -> Fingerprint {
    let digest = |path: Option<&PathBuf>| Some(sha256(&read(path?).ok()?));
    [Some(&files.cert_file), Some(&files.key_file), files.client_ca_file.as_ref()].map(digest)
}

fn reload_loop(acceptor: &Weak<Acceptor>, mut in_use: Fingerprint) {
    let (mut previous, mut refused) = (in_use, None);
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
                (current.config, current.not_after_s) = (config, not_after_s);
                current.gauge.set(not_after_s);
                drop(current);
                (in_use, refused) = (seen, None);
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

/// The configuration, and when its certificate expires.
fn load(files: &ServerFiles) -> Result<(Arc<ServerConfig>, i64), String> {
    let chain = certificates(&files.cert_file)?;
    let leaf = chain.first().and_then(|leaf| certificate::parse(leaf).ok());
    let leaf = leaf.ok_or_else(|| format!("the certificate in {} is malformed", files.cert_file.display()))?;
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_client_cert_verifier(verifier(files)?)
        .with_single_cert(chain, key(&files.key_file)?)
        .map_err(|error| unusable_pair(&files.cert_file, &files.key_file, &error))?;
    // A resumed session would skip the check of the client's certificate, which may have expired since.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok((Arc::new(config), leaf.not_after_s))
}

fn verifier(files: &ServerFiles) -> Result<Arc<dyn ClientCertVerifier>, String> {
    let required = || {
        let path = files.client_ca_file.as_ref().ok_or("client certificates need tls.client_ca_file")?;
        Ok::<_, String>(WebPkiClientVerifier::builder_with_provider(Arc::new(roots(path)?), provider()))
    };
    let builder = match files.client_auth {
        ClientAuth::None => return Ok(WebPkiClientVerifier::no_client_auth()),
        ClientAuth::Requested => required()?.allow_unauthenticated(),
        ClientAuth::Required => required()?,
    };
    builder.build().map_err(|error| error.to_string())
}
