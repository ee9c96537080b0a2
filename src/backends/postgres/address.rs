//! Says which hosts to ask, and how to sign in there.

use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use tokio_postgres::Config;
use tokio_postgres::config::ChannelBinding;

use super::parameters::{EXAMPLE, Parameters};
use super::source::GivenSettings;
use super::tls::Tls;
use crate::files;

const DEFAULT_PORT: u16 = 5432;
/// Where the socket is without a host: in the packages of Linux distributions, and in PostgreSQL's own build.
const SOCKET_FOLDERS: [&str; 2] = ["/var/run/postgresql", "/tmp"];

pub(super) struct Address {
    pub(super) hosts: Vec<Host>,
    /// The user, the password, the database and the startup options.
    login: Config,
    /// It is asked only if no password is given.
    pub(super) passfile: Option<PathBuf>,
    pub(super) tls: Tls,
}

pub(super) struct Host {
    /// A name, an IP address, or the folder of a Unix socket. With `@` in front, that is in the abstract namespace.
    pub(super) name: String,
    /// If it is given, the name is only verified, and not looked up.
    pub(super) ip: Option<IpAddr>,
    pub(super) port: u16,
}

impl Host {
    pub(super) fn is_local_socket(&self) -> bool {
        self.ip.is_none() && self.name.starts_with(['/', '@'])
    }

    fn new(name: &str, ip: &str, port: &str) -> Result<Self, String> {
        let port =
            if port.is_empty() { Some(DEFAULT_PORT) } else { port.trim().parse().ok().filter(|port| *port != 0) };
        let port = port.ok_or("cluster.database has a port that is not a number from 1 to 65535")?;
        let [usual, fallback] = SOCKET_FOLDERS;
        let folder = if Path::new(usual).is_dir() { usual } else { fallback };
        let name = [name, ip].into_iter().find(|name| !name.is_empty()).unwrap_or(folder).to_owned();
        let ip = Some(ip).filter(|ip| !ip.is_empty()).map(str::parse).transpose();
        let host = Self { name, ip: ip.map_err(|_| "hostaddr in cluster.database must be an IP address")?, port };
        // An IPv6 address has at least two colons, so a single one begins a port.
        let is_name = host.name.matches(':').count() != 1
            && host.name.chars().all(|c| c.is_ascii_alphanumeric() || "-._:%".contains(c));
        if host.is_local_socket() || is_name {
            Ok(host)
        } else {
            Err(format!("cluster.database lacks a valid host: write it as {EXAMPLE}"))
        }
    }

    fn all(given: &GivenSettings<'_>) -> Result<Vec<Self>, String> {
        let list = |name| given.get(name).map_or_else(Vec::new, |list| list.split(',').collect::<Vec<_>>());
        let [names, ips, ports] = ["host", "hostaddr", "port"].map(list);
        let count = names.len().max(ips.len()).max(1);
        if ![0, count].contains(&names.len()) || ![0, count].contains(&ips.len()) {
            return Err("cluster.database needs one hostaddr for each host".to_owned());
        }
        if ![0, 1, count].contains(&ports.len()) {
            return Err("cluster.database needs one port, or one for each host".to_owned());
        }
        let host = |at| {
            let [name, ip, port] = [&names, &ips, &ports].map(|list| list.get(at).or(list.first()).map_or("", |it| it));
            Self::new(name, ip, port)
        };
        (0..count).map(host).collect()
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, port, .. } = self;
        let is_ipv6 = name.contains(':') && !self.is_local_socket();
        if is_ipv6 { write!(f, "[{name}]:{port}") } else { write!(f, "{name}:{port}") }
    }
}

impl Address {
    pub(super) fn new(given: &GivenSettings<'_>) -> Result<Self, String> {
        let hosts = Host::all(given)?;
        let user = given.get("user").ok_or_else(|| format!("cluster.database names no user: write it as {EXAMPLE}"))?;
        let mut login = Config::new();
        login.user(user).dbname(given.get("dbname").unwrap_or(user));
        let application = given.get("application_name").or(given.get("fallback_application_name"));
        login.application_name(application.unwrap_or("oncelog"));
        if let Some(options) = given.get("options") {
            login.options(options);
        }
        let password = given.password.or(given.get("password"));
        if let Some(password) = password {
            login.password(password);
        }
        login.channel_binding(channel_binding(given.string, given.variables)?);
        let passfile = given.file("passfile", ".pgpass").filter(|_| password.is_none());
        Ok(Self { hosts, login, passfile, tls: Tls::new(given)? })
    }

    /// The name of the database.
    pub(super) fn name(&self) -> &str {
        self.login.get_dbname().unwrap_or_default()
    }

    /// As in libpq, a password file that cannot be read holds no password.
    pub(super) fn login(&self, host: &Host) -> Config {
        let mut login = self.login.clone();
        let is_default_socket = SOCKET_FOLDERS.contains(&host.name.as_str());
        let name = if is_default_socket { "localhost" } else { &host.name };
        let wanted = [name, &host.port.to_string(), self.name(), self.login.get_user().unwrap_or_default()];
        let lines = self.passfile.as_deref().and_then(|path| files::text(path).ok()).unwrap_or_default();
        if let Some(password) = lines.lines().find_map(|line| password_in(line, wanted)) {
            login.password(password);
        }
        login
    }
}

/// A variable may demand channel binding, but not turn it off.
fn channel_binding(string: &Parameters, variables: &Parameters) -> Result<ChannelBinding, String> {
    let demanded = variables.get("channel_binding").filter(|value| *value == "require");
    match string.get("channel_binding").or(demanded) {
        Some("disable") => Ok(ChannelBinding::Disable),
        Some("prefer") | None => Ok(ChannelBinding::Prefer),
        Some("require") => Ok(ChannelBinding::Require),
        Some(_) => Err("channel_binding in cluster.database must be disable, prefer or require".to_owned()),
    }
}

/// Reads a line `host:port:database:user:password`, in which `*` matches anything and a backslash escapes.
fn password_in(line: &str, wanted: [&str; 4]) -> Option<String> {
    let mut chars = line.chars();
    let mut field = || {
        let is_any = chars.as_str().starts_with("*:");
        let mut text = String::new();
        while let Some(c) = chars.next().filter(|c| *c != ':') {
            text.push(if c == '\\' { chars.next().unwrap_or(c) } else { c });
        }
        (text, is_any)
    };
    let is_match = wanted.iter().all(|wanted| {
        let (text, is_any) = field();
        is_any || text == *wanted
    });
    let (password, _) = field();
    (is_match && !password.is_empty()).then_some(password)
}

#[cfg(test)]
mod tests {
    use super::super::PostgresDatabase;
    use super::*;

    #[test]
    fn a_connection_string_gives_hosts_and_a_login() {
        for (text, described, password) in [
            ("postgres://u:p@db/log", "db:5432/log", "p"),
            ("postgresql://u:p%2F@:x@a:1,[::1]:2,b?sslmode=disable\n", "a:1,[::1]:2,b:5432/u", "p/@:x"),
            ("postgres:///log?host=/run/pg&port=7&user=u&password=p", "/run/pg:7/log", "p"),
            ("postgres://u:p#@db/log?sslmode=verify-full&connect_timeout=9", "db:5432/log", "p#"),
            ("postgres://u:p@/log?host=a,b&port=2", "a:2,b:2/log", "p"),
            ("postgres://u:p?@db?application_name=a@b", "db:5432/u", "p?"),
            ("postgres://u:p@/log?host=/cloudsql/p:r:i", "/cloudsql/p:r:i:5432/log", "p"),
            (r"host=::1,b port=1,2 user = u password='a \'b\\'", "[::1]:1,b:2/u", r"a 'b\"),
            (r"hostaddr=10.0.0.1 user=u password=a\ b dbname=log", "10.0.0.1:5432/log", "a b"),
        ] {
            let database = PostgresDatabase::new(text, None).unwrap();
            assert_eq!(database.describe(), described);
            assert_eq!(database.source.last().login.get_password(), Some(password.as_bytes()), "{text}");
        }
    }

    #[test]
    fn a_wrong_string_is_explained_and_not_quoted() {
        for (text, cause) in [
            ("hunter2", "must be a URL"),
            ("mysql://u:hunter2@db/log?a=b", "must be a URL"),
            ("host=db user=u password='hunter2", "must be a URL"),
            ("host=db user=u password=my hunter=2", "unknown parameter"),
            ("postgres://u:12/hunter2@db/log", "%2F"),
            ("postgres://u:12/a?hunter=2@db/log", "%3F"),
            ("postgres://db?user=u&password=a@hunter2", "%40"),
            ("host=db user=u dbname= password=hunter2", "empty parameter"),
            ("postgres://u:hunter2", "port"),
            ("postgres://u:hunter2%ff@db", "%25"),
            ("postgres://u:hunter2@d*b/log", "valid host"),
            ("host=db:5432 user=u password=hunter2", "valid host"),
            ("postgres://db/log?password=hunter2", "no user"),
            ("postgres://u@db/log?password=a&hunter2", "unknown parameter"),
            ("postgres://u:hunter2@db/log?pgbouncer=true", "parameter pgbouncer"),
            ("postgres://u@db/log?sslmode=hunter2", "verify-full"),
            ("postgres://u@db/log?sslcrl=hunter2", "sslcrl"),
            ("postgres://u@db/log?gssencmode=hunter2", "gssencmode"),
            ("postgres://u:hunter2@a,b/log?port=1,2,3", "one for each host"),
        ] {
            let said = PostgresDatabase::new(text, None).unwrap_err();
            assert!(said.contains(cause) && said.contains("cluster.database") && !said.contains("hunter"), "{said}");
        }
    }

    #[test]
    fn a_password_file_is_read_as_libpq_reads_it() {
        for (line, password) in [
            ("db:5432:log:u:p", Some("p")),
            (r"*:*:*:u:a\:b\\:c", Some(r"a:b\")),
            (r"\*:*:*:*:p", None),
            ("db:5433:log:u:p", None),
            ("#db:5432:log:u:p", None),
            ("db:5432:log:u", None),
        ] {
            assert_eq!(password_in(line, ["db", "5432", "log", "u"]).as_deref(), password, "{line}");
        }
    }
}
