//! Reads the URL in `cluster.database`. No error quotes it, because any part of a malformed URL may belong to the password.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;
use tokio_postgres::config::ChannelBinding;

use oncelog_auth::tls::{Trust, client_config};

const DEFAULT_PORT: u16 = 5432;
const EXAMPLE: &str = "postgres://USER:PASSWORD@HOST:5432/DATABASE";
const PARAMETERS: &str =
    "sslmode, channel_binding, host, port, user, password, dbname, options, application_name and target_session_attrs";

pub(super) struct Address {
    pub(super) hosts: Vec<Host>,
    /// The user, the password, the database and the startup options.
    pub(super) login: Config,
    pub(super) tls: TlsMode,
    pub(super) ca_file: Option<PathBuf>,
}

pub(super) struct Host {
    /// A name, an IP address, or the folder of a Unix socket.
    pub(super) name: String,
    pub(super) port: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TlsMode {
    Never,
    IfOffered,
    Always,
}

impl Host {
    pub(super) fn is_local_socket(&self) -> bool {
        self.name.starts_with('/')
    }

    fn parse(text: &str, default_port: u16) -> Result<Self, String> {
        let (name, port) = match text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            Some((name, rest)) => (name, rest.strip_prefix(':').unwrap_or(rest)),
            None => text.split_once(':').unwrap_or((text, "")),
        };
        let host = Self { name: decode(name)?, port: if port.is_empty() { default_port } else { parse_port(port)? } };
        let is_name = |c: char| c.is_ascii_alphanumeric() || "-._:%".contains(c);
        if host.is_local_socket() || (!host.name.is_empty() && host.name.chars().all(is_name)) {
            Ok(host)
        } else {
            Err(format!("cluster.database lacks a valid host: write it as {EXAMPLE}"))
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, port } = self;
        if name.contains(':') { write!(f, "[{name}]:{port}") } else { write!(f, "{name}:{port}") }
    }
}

fn parse_port(text: &str) -> Result<u16, String> {
    let port = text.parse().ok().filter(|port| *port != 0);
    port.ok_or_else(|| "cluster.database has a port that is not a number from 1 to 65535".to_owned())
}

fn decode(text: &str) -> Result<String, String> {
    let decoded = percent_decode_str(text).decode_utf8().ok().filter(|decoded| !decoded.contains('\0'));
    decoded.map(String::from).ok_or_else(|| "cluster.database has a % that encodes no text: write it as %25".to_owned())
}

impl Address {
    pub(super) fn parse(url: &str, ca_file: Option<&Path>) -> Result<Self, String> {
        let rest = ["postgres://", "postgresql://"].iter().find_map(|scheme| url.trim().strip_prefix(scheme));
        let rest = rest.ok_or_else(|| format!("cluster.database must be a URL such as {EXAMPLE}"))?;
        let (authority, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if rest.contains('@') {
            return Err("cluster.database has an @ after its host: in a password or a parameter, write / as %2F, \
                        ? as %3F and @ as %40"
                .to_owned());
        }
        let (credentials, mut hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let tls = if ca_file.is_some() { TlsMode::Always } else { TlsMode::IfOffered };
        let mut address = Self { hosts: Vec::new(), login: Config::new(), tls, ca_file: ca_file.map(Path::to_owned) };
        let name = path.strip_prefix('/').unwrap_or(path);
        let given = [("application_name", "oncelog"), ("user", user), ("password", password), ("dbname", name)];
        let given = given.into_iter().filter(|(_, value)| !value.is_empty());
        let parameters = query.split('&').filter(|pair| !pair.is_empty());
        let mut port = DEFAULT_PORT;
        for (key, value) in given.chain(parameters.map(|pair| pair.split_once('=').unwrap_or((pair, "")))) {
            match key {
                "host" => hosts = value,
                "port" => port = parse_port(value)?,
                _ => address.set(key, &decode(value)?)?,
            }
        }
        address.hosts = hosts.split(',').map(|host| Host::parse(host, port)).collect::<Result<_, _>>()?;
        if address.login.get_user().is_none() {
            return Err(format!("cluster.database names no user: write it as {EXAMPLE}"));
        }
        if ca_file.is_some() {
            address.tls_config()?;
        }
        Ok(address)
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        let login = &mut self.login;
        let wrong = |allowed: &str| Err(format!("{key} in cluster.database must be {allowed}"));
        match (key, value) {
            ("user", _) => _ = login.user(value),
            ("password", _) => _ = login.password(value),
            ("dbname", _) => _ = login.dbname(value),
            ("options", _) => _ = login.options(value),
            ("application_name", _) => _ = login.application_name(value),
            ("sslmode", "disable") => self.tls = TlsMode::Never,
            ("sslmode", "prefer") => self.tls = TlsMode::IfOffered,
            ("sslmode", "require" | "verify-ca" | "verify-full") => self.tls = TlsMode::Always,
            ("sslmode", _) => return wrong("disable, prefer, require or verify-full"),
            ("channel_binding", "disable") => _ = login.channel_binding(ChannelBinding::Disable),
            ("channel_binding", "prefer") => _ = login.channel_binding(ChannelBinding::Prefer),
            ("channel_binding", "require") => _ = login.channel_binding(ChannelBinding::Require),
            ("channel_binding", _) => return wrong("disable, prefer or require"),
            // Providers hand out URLs with these. The broker always looks for the primary, and has its own timeout.
            ("target_session_attrs", "any" | "read-write" | "primary") | ("connect_timeout", _) => {}
            ("target_session_attrs", _) => return wrong("read-write"),
            ("sslrootcert", _) => {
                return Err("cluster.database does not take sslrootcert: set cluster.database_ca_file".to_owned());
            }
            _ => return Err(format!("cluster.database has an unknown parameter: it takes {PARAMETERS}")),
        }
        Ok(())
    }

    /// As in libpq, the database is named after the user by default.
    pub(super) fn name(&self) -> &str {
        self.login.get_dbname().or(self.login.get_user()).unwrap_or_default()
    }

    /// Reads the CAs for each connection, so that a renewed file takes effect without a restart.
    pub(super) fn tls_config(&self) -> Result<Arc<rustls::ClientConfig>, String> {
        client_config(&Trust::file(self.ca_file.as_deref()), None).map_err(|why| match self.ca_file {
            None => format!("{why} in cluster.database_ca_file"),
            Some(_) => format!("cluster.database_ca_file: {why}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::Database;
    use super::*;

    #[test]
    fn a_url_gives_hosts_and_a_login() {
        for (url, described, password, tls) in [
            ("postgres://u:p@db/log", "db:5432/log", "p", TlsMode::IfOffered),
            ("postgresql://u:p%2F@:x@a:1,[::1]:2,b?sslmode=disable\n", "a:1,[::1]:2,b:5432/u", "p/@:x", TlsMode::Never),
            ("postgres:///log?host=/run/pg&port=7&user=u&password=p", "/run/pg:7/log", "p", TlsMode::IfOffered),
            ("postgres://u:p#@db/log?sslmode=verify-full&connect_timeout=9", "db:5432/log", "p#", TlsMode::Always),
        ] {
            let database = Database::new(url, None).unwrap();
            assert_eq!(database.describe(), described);
            assert_eq!(
                (database.address.login.get_password(), database.address.tls),
                (Some(password.as_bytes()), tls),
                "{url}"
            );
        }
    }

    #[test]
    fn a_wrong_url_is_explained_and_not_quoted() {
        for (url, cause) in [
            ("host=db password=hunter2", "must be a URL"),
            ("postgres://u:12/hunter2@db/log", "%2F"),
            ("postgres://u:?hunter2@db/log", "%3F"),
            ("postgres://u:hunter2", "port"),
            ("postgres://u:hunter2%ff@db", "%25"),
            ("postgres://u:hunter2@/log", "valid host"),
            ("postgres://db/log?password=hunter2", "no user"),
            ("postgres://u@db/log?password=a&hunter2", "unknown parameter"),
            ("postgres://u@db/log?sslmode=hunter2", "verify-full"),
            ("postgres://u:hunter2@db/log?sslrootcert=ca.crt", "cluster.database_ca_file"),
        ] {
            let said = Database::new(url, None).unwrap_err();
            assert!(said.contains(cause) && said.contains("cluster.database") && !said.contains("hunter2"), "{said}");
        }
    }
}
