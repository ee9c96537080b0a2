//! The flags and variables with which a command reaches a secured broker. No flag takes a secret, because other users of
//! the machine can read command lines.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use rustls::ClientConfig;

use oncelog_admin_api::client::{AdminAuthorization, AdminEndpoint};
use oncelog_auth::tls::{ServerTrust, client_config};
use oncelog_client::{BootstrapOptions, ClientSecurity, SaslLogin};
use oncelog_config::{
    CERTS_DIR, ClientAuth, Config, Environment, HostPort, KeyPairFiles, KeyStore, Mechanism, Secret, SecretSource,
};
use oncelog_store::names::LOCAL_TOKEN;

/// How a command secures its connections.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
#[command(next_help_heading = "Security (each flag has an environment variable, such as ONCELOG_CLIENT_CA_FILE)")]
pub(crate) struct Credentials {
    /// Use TLS and trust the system's CAs
    #[arg(long, global = true)]
    pub tls: bool,
    /// Use TLS and trust the certificates in this file, which is PEM or PKCS#12 (password: ONCELOG_CLIENT_CA_PASSWORD)
    #[arg(long, value_name = "FILE", global = true)]
    pub ca_file: Option<PathBuf>,
    /// Present the client certificate in this file
    #[arg(long, value_name = "FILE", global = true)]
    pub cert_file: Option<PathBuf>,
    /// The private key of the client certificate (password: ONCELOG_CLIENT_KEY_PASSWORD)
    #[arg(long, value_name = "FILE", global = true)]
    pub key_file: Option<PathBuf>,
    /// Authenticate as this user
    #[arg(long, value_name = "NAME", global = true)]
    pub user: Option<String>,
    /// Read the user's password from FILE, not from ONCELOG_CLIENT_PASSWORD
    #[arg(long, value_name = "FILE", global = true)]
    pub password_file: Option<PathBuf>,
    /// The SASL mechanism for a password: SCRAM-SHA-256 (the default), SCRAM-SHA-512 or PLAIN
    #[arg(long, value_name = "NAME", global = true, value_parser = mechanism)]
    pub mechanism: Option<Mechanism>,
    /// Read an OAUTHBEARER or admin token from FILE, not from ONCELOG_CLIENT_TOKEN
    #[arg(long, value_name = "FILE", global = true, conflicts_with = "user")]
    pub token_file: Option<PathBuf>,
}

impl Credentials {
    /// Returns the options for connecting to the Kafka brokers at these addresses.
    pub(crate) fn bootstrap(&self, addresses: &[HostPort]) -> Result<BootstrapOptions, String> {
        let named = || {
            variable("MECHANISM").map(|name| mechanism(&name).map_err(|why| format!("ONCELOG_CLIENT_MECHANISM: {why}")))
        };
        let login = match (self.authorization()?, self.mechanism.map(Ok).or_else(named).transpose()?) {
            (None, None) => None,
            (Some(AdminAuthorization::Bearer(secret)), _) => {
                Some(SaslLogin { mechanism: Mechanism::OAuthBearer, user: String::new(), secret })
            }
            (_, Some(Mechanism::OAuthBearer)) => return Err("OAUTHBEARER needs --token-file".to_owned()),
            (None, Some(mechanism)) => return Err(format!("{} needs --user", mechanism.as_str())),
            (Some(AdminAuthorization::Basic(user, secret)), mechanism) => {
                Some(SaslLogin { mechanism: mechanism.unwrap_or(Mechanism::ScramSha256), user, secret })
            }
        };
        Ok(BootstrapOptions {
            addresses: addresses.to_vec(),
            security: ClientSecurity { tls: self.tls_config()?, login },
        })
    }

    /// Returns the options for an admin port given with `--admin`. The token in the local settings is never sent there.
    pub(crate) fn named_admin(&self, address: &HostPort) -> Result<AdminEndpoint, String> {
        Ok(AdminEndpoint {
            tls: self.tls_config()?,
            authorization: self.authorization()?,
            ..AdminEndpoint::open(address)
        })
    }

    /// Returns the options for the admin port in `config`. Its token overrides the `ONCELOG_CLIENT_` variables, which
    /// may be meant for the Kafka listener. Without any credential, the token in the data directory is sent.
    pub(crate) fn local_admin(&self, config: &Config) -> Result<AdminEndpoint, String> {
        // A port that is bound to one address of the machine sees a remote caller, and may refuse the admin token.
        let is_refused = config.admin.refuses_remote_passwords && !config.admin.bind.local().is_loopback();
        let authorization = match &config.admin.token {
            Some(token) if self.user.is_none() && self.token_file.is_none() => {
                (!is_refused).then(|| AdminAuthorization::Bearer(token.clone()))
            }
            Some(_) | None => self.authorization()?,
        };
        Ok(AdminEndpoint {
            authorization,
            local_token: Some(config.data_dir.join(LOCAL_TOKEN)),
            ..self.local_port(config)?
        })
    }

    /// Like [`Self::local_admin`], but without a token or password, which a health check does not need.
    pub(crate) fn local_port(&self, config: &Config) -> Result<AdminEndpoint, String> {
        let port = AdminEndpoint::open(&config.admin.bind);
        let Some(tls) = &config.admin.tls else {
            let use_tls = self.tls || self.ca_file.is_some() || self.cert_file.is_some();
            return Ok(AdminEndpoint { tls: if use_tls { self.tls_config()? } else { None }, ..port });
        };
        let certs = config.data_dir.join(CERTS_DIR);
        let is_dev = config.dev_certs.is_some() && tls.client_auth == ClientAuth::Required;
        let dev = || KeyPairFiles::files(&certs.join("client.crt"), &certs.join("client.key"));
        let identity = self.identity()?.or_else(|| is_dev.then(dev));
        // The broker's certificate need not name the loopback address.
        let trust = self.ca_file.clone().map_or_else(|| ServerTrust::Pinned(tls.own.cert.clone()), trust);
        Ok(AdminEndpoint { tls: Some(client_config(&trust, identity.as_ref())?), ..port })
    }

    fn tls_config(&self) -> Result<Option<Arc<ClientConfig>>, String> {
        let by_variable = variable("TLS").map_or(Ok(false), |text| text.to_lowercase().parse());
        let by_variable = by_variable.map_err(|_| "ONCELOG_CLIENT_TLS must be true or false")?;
        let ca_file = file(self.ca_file.as_deref(), "CA_FILE");
        let identity = self.identity()?;
        let use_tls = self.tls || by_variable || ca_file.is_some() || identity.is_some();
        use_tls.then(|| client_config(&ca_file.map_or(ServerTrust::System, trust), identity.as_ref())).transpose()
    }

    fn identity(&self) -> Result<Option<KeyPairFiles>, String> {
        let own = |path| store(path, "ONCELOG_CLIENT_KEY_PASSWORD");
        match (file(self.cert_file.as_deref(), "CERT_FILE"), file(self.key_file.as_deref(), "KEY_FILE")) {
            (Some(_), None) | (None, Some(_)) => {
                Err("a client certificate needs both --cert-file and --key-file".to_owned())
            }
            (cert, key) => Ok(cert.zip(key).map(|(cert, key)| KeyPairFiles { cert: own(cert), key: own(key) })),
        }
    }

    fn authorization(&self) -> Result<Option<AdminAuthorization>, String> {
        if let Some(user) = self.user.clone().or_else(|| variable("USER").filter(|_| self.token_file.is_none())) {
            let password = secret(self.password_file.as_deref(), "PASSWORD")?
                .ok_or("--user needs a password: give --password-file, or set ONCELOG_CLIENT_PASSWORD")?;
            return Ok(Some(AdminAuthorization::Basic(user, password)));
        }
        if self.password_file.is_some() {
            return Err("--password-file needs --user".to_owned());
        }
        match secret(self.token_file.as_deref(), "TOKEN")? {
            Some(token) if !token.is_token() => Err("the token must be printable ASCII without spaces".to_owned()),
            token => Ok(token.map(AdminAuthorization::Bearer)),
        }
    }
}

fn trust(ca_file: PathBuf) -> ServerTrust {
    ServerTrust::Store(store(ca_file, "ONCELOG_CLIENT_CA_PASSWORD"))
}

/// The password is in this variable, or in the file that the same with `_FILE` names.
fn store(path: PathBuf, password_setting: &'static str) -> KeyStore {
    let name = password_setting.trim_start_matches("ONCELOG_CLIENT_");
    let in_file = file(None, &format!("{name}_FILE")).map(SecretSource::File);
    let password = in_file.or_else(|| variable(name).map(|text| SecretSource::Text(Secret::new(text))));
    KeyStore { source: SecretSource::File(path), password, password_setting }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(format!("ONCELOG_CLIENT_{name}")).ok().filter(|value| !value.is_empty())
}

fn file(flag: Option<&Path>, name: &str) -> Option<PathBuf> {
    let path = flag.map(Path::to_path_buf).or_else(|| variable(name).map(PathBuf::from))?;
    Some(Environment::of_process().expand(&path))
}

fn secret(flag: Option<&Path>, name: &str) -> Result<Option<Secret>, String> {
    match file(flag, &format!("{name}_FILE")) {
        Some(path) => Secret::from_file(&path).map(Some),
        None => variable(name)
            .map(|text| Secret::from_line(&text))
            .transpose()
            .map_err(|why| format!("ONCELOG_CLIENT_{name} {why}")),
    }
}

fn mechanism(text: &str) -> Result<Mechanism, String> {
    Mechanism::read(&text.to_uppercase())
        .ok_or_else(|| "write SCRAM-SHA-256, SCRAM-SHA-512, PLAIN or OAUTHBEARER".to_owned())
}
