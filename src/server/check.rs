//! Finds what would stop a startup, without changing anything and without any traffic. A broker may be running meanwhile,
//! so neither the ports nor the lock are tried.

use oncelog_auth::TokenChecker;
use oncelog_auth::tls::TlsServer;
use oncelog_config::{CERTS_DIR, Config, ConsoleBind, KeyStore, SecretSource};
use oncelog_store::unfinished::{refuse_unfinished_copy, refuse_unfinished_repair};

use super::cluster::{BackEnds, refuse_other_mode};
use super::listener_security::unusable_jwks;
use super::{StartError, declared, declared_access, kafka_volume};

/// Fails with the message that a startup would give.
pub fn check(config: &Config) -> Result<(), StartError> {
    refuse_ignored_settings(config)?;
    data_dir(config)?;
    let listeners = || config.listeners.iter();
    let console = config.console.tls.as_ref().filter(|_| config.console.bind != ConsoleBind::Off);
    let ports = listeners().map(|(name, listener)| (name.as_str(), listener.tls.as_ref()));
    for (name, tls) in [("admin", config.admin.tls.as_ref()), ("console", console)].into_iter().chain(ports) {
        tls.map_or(Ok(()), |tls| TlsServer::check(name, tls, |store| is_generated(config, store)))
            .map_err(StartError)?;
    }
    oncelog_http::console::check_registry(&config.console).map_err(StartError)?;
    let mut oauth = config.sasl.oauth.iter().chain(listeners().filter_map(|(_, listener)| listener.oauth.as_ref()));
    oauth.try_for_each(TokenChecker::check).map_err(unusable_jwks)?;
    declared::check_as_new(config)?;
    declared_access::check(config)?;
    config.cluster.is_enabled.then(|| BackEnds::of(&config.cluster)).transpose().map(drop).map_err(StartError)
}

/// Refuses settings that would not apply, such as SASL, ACLs or a longer retention. Commands need none of those.
pub(super) fn refuse_ignored_settings(config: &Config) -> Result<(), StartError> {
    if !config.ineffective_security.is_empty() {
        return Err(StartError(config.ineffective_security.join("; and ")));
    }
    let Some(path) = config.unread_properties.as_ref().map(|path| path.display()) else { return Ok(()) };
    Err(StartError(format!(
        "{path} is not read, so its retention, listeners and security would not apply: give the container the command \
         `serve --config {path}`, or do not mount the file"
    )))
}

/// Refuses a directory that holds something else than this broker's data.
pub(super) fn data_dir(config: &Config) -> Result<(), StartError> {
    if let Some(file) = config.data_dir.ancestors().find(|path| path.exists() && !path.is_dir()) {
        let dir = config.data_dir.display();
        let file = file.display();
        return Err(StartError(format!("data_dir = {dir} cannot be used: {file} is not a directory")));
    }
    kafka_volume::refuse(&config.data_dir)?;
    refuse_unfinished_copy(&config.data_dir).map_err(StartError)?;
    refuse_unfinished_repair(&config.data_dir).map_err(StartError)?;
    refuse_other_mode(config)
}

/// Whether it is a development certificate, which a startup first creates.
fn is_generated(config: &Config, store: &KeyStore) -> bool {
    let dir = config.data_dir.join(CERTS_DIR);
    config.dev_certs.is_some() && matches!(&store.source, SecretSource::File(path) if path.starts_with(&dir))
}
