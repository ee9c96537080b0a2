//! Splits a connection string into libpq's parameters, and adds those of the `PG…` variables.
//!
//! The driver's parser cannot serve: it refuses `verify-full`, `sslrootcert` and most else that providers hand out. No error
//! quotes a value, because any part of a malformed string may belong to the password.

use percent_encoding::percent_decode_str;

pub(super) const EXAMPLE: &str = "postgres://USER:PASSWORD@HOST:5432/DATABASE";
const ESCAPES: &str = "in a password or a parameter, write / as %2F, ? as %3F and @ as %40";

/// What becomes of a parameter.
#[derive(Clone, Copy)]
enum Support {
    Used,
    /// Any value leaves a broker's connections as they are. They have their own timeouts, are never idle, and carry bytes.
    Moot,
    /// These values ask for what the broker does anyway, and no other can be honoured.
    Only(&'static [&'static str]),
}

use Support::{Moot, Only, Used};

/// Each parameter of libpq 18, with its variable.
const KNOWN: [(&str, &str, Support); 51] = [
    ("host", "PGHOST", Used),
    ("hostaddr", "PGHOSTADDR", Used),
    ("port", "PGPORT", Used),
    ("dbname", "PGDATABASE", Used),
    ("user", "PGUSER", Used),
    ("password", "PGPASSWORD", Used),
    ("passfile", "PGPASSFILE", Used),
    ("options", "PGOPTIONS", Used),
    ("application_name", "PGAPPNAME", Used),
    ("fallback_application_name", "", Used),
    ("channel_binding", "PGCHANNELBINDING", Used),
    ("sslmode", "PGSSLMODE", Used),
    ("sslnegotiation", "PGSSLNEGOTIATION", Used),
    ("sslrootcert", "PGSSLROOTCERT", Used),
    ("sslcert", "PGSSLCERT", Used),
    ("sslkey", "PGSSLKEY", Used),
    ("sslpassword", "", Used),
    ("sslsni", "PGSSLSNI", Used),
    ("sslcertmode", "PGSSLCERTMODE", Only(&["allow", "disable"])),
    ("connect_timeout", "", Moot),
    ("keepalives", "", Moot),
    ("keepalives_idle", "", Moot),
    ("keepalives_interval", "", Moot),
    ("keepalives_count", "", Moot),
    ("tcp_user_timeout", "", Moot),
    ("client_encoding", "", Moot),
    ("sslcompression", "", Moot),
    ("load_balance_hosts", "", Moot),
    ("max_protocol_version", "", Moot),
    ("krbsrvname", "", Moot),
    ("gsslib", "", Moot),
    ("gssdelegation", "", Moot),
    ("gssencmode", "PGGSSENCMODE", Only(&["disable", "prefer"])),
    ("target_session_attrs", "PGTARGETSESSIONATTRS", Only(&["read-write", "primary", "any"])),
    ("replication", "", Only(&["off", "false", "no", "0"])),
    ("min_protocol_version", "PGMINPROTOCOLVERSION", Only(&["3.0"])),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", Only(&["TLSv1", "TLSv1.1", "TLSv1.2"])),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", Only(&["TLSv1.3"])),
    ("requiressl", "PGREQUIRESSL", Used),
    ("service", "PGSERVICE", Only(&[])),
    ("sslcrl", "PGSSLCRL", Only(&[])),
    ("sslcrldir", "PGSSLCRLDIR", Only(&[])),
    ("requirepeer", "PGREQUIREPEER", Only(&[])),
    ("require_auth", "PGREQUIREAUTH", Only(&[])),
    ("sslkeylogfile", "", Only(&[])),
    ("scram_client_key", "", Only(&[])),
    ("scram_server_key", "", Only(&[])),
    ("oauth_issuer", "", Only(&[])),
    ("oauth_client_id", "", Only(&[])),
    ("oauth_client_secret", "", Only(&[])),
    ("oauth_scope", "", Only(&[])),
];

/// Of two parameters with one name, the later counts.
#[derive(Clone, Default)]
pub(super) struct Parameters(Vec<(&'static str, String)>);

impl Parameters {
    /// Takes a URL or the form `key=value`.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let mut parameters = Self::default();
        match ["postgres://", "postgresql://"].iter().find_map(|scheme| text.strip_prefix(scheme)) {
            Some(rest) => parameters.read_url(rest)?,
            None => parameters.read_pairs(text)?,
        }
        Ok(parameters)
    }

    /// Also returns a sentence for each variable that cannot be honoured. They are often set for other programs, so none
    /// is an error.
    pub(super) fn of_variables(env: &dyn Fn(&str) -> Option<String>) -> (Self, Vec<String>) {
        let mut parameters = Self::default();
        let mut ignored = Vec::new();
        for (name, variable, support) in KNOWN.into_iter().filter(|(_, variable, _)| !variable.is_empty()) {
            match (env(variable).filter(|value| !value.is_empty()), support) {
                (None, _) => {}
                (Some(value), Only(values)) if !values.contains(&value.as_str()) => {
                    ignored.push(format!("the variable {variable} cannot be honoured, and has no effect"));
                }
                (Some(value), _) => parameters.push(name, value),
            }
        }
        (parameters, ignored)
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let (_, value) = self.0.iter().rfind(|(own, _)| *own == name)?;
        Some(value.as_str()).filter(|value| !value.is_empty())
    }

    fn push(&mut self, name: &'static str, value: String) {
        match name {
            "requiressl" if value.starts_with('1') => self.0.push(("sslmode", "require".to_owned())),
            _ => self.0.push((name, value)),
        }
    }

    fn set(&mut self, key: &str, value: String) -> Result<(), String> {
        let Some((name, _, support)) = KNOWN.into_iter().find(|(name, ..)| *name == key) else {
            return Err(self.unknown(key));
        };
        match support {
            Only(_) if value.is_empty() => {}
            Only([]) => return Err(format!("{name} in cluster.database is not supported: remove it")),
            Only(values) if !values.contains(&value.as_str()) => {
                return Err(format!("{name} in cluster.database can only be {}", values.join(" or ")));
            }
            Used | Moot | Only(_) => {}
        }
        self.push(name, value);
        Ok(())
    }

    /// What follows a password may be the rest of it.
    fn unknown(&self, key: &str) -> String {
        let follows_password = self.0.last().is_some_and(|(name, _)| name.ends_with("password"));
        if follows_password || key.len() > 40 || !key.chars().all(|c| c.is_ascii_alphabetic() || c == '_') {
            "cluster.database has an unknown parameter: if that is a part of the password, escape the password"
                .to_owned()
        } else {
            format!("cluster.database has the parameter {key}, which psql does not know either: remove it")
        }
    }

    fn read_url(&mut self, rest: &str) -> Result<(), String> {
        let (credentials, rest) = split_credentials(rest);
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (hosts, name) = rest.split_once('/').unwrap_or((rest, ""));
        let has_stray_at = || Err(format!("cluster.database has an @ after its host: {ESCAPES}"));
        // That is a query with an `@`, after a host without a slash.
        let has_query = credentials.split_once('?').is_some_and(|(_, rest)| rest.contains("password="));
        if name.contains('@') || has_query {
            return has_stray_at();
        }
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        let (hosts, ports): (Vec<&str>, Vec<&str>) = hosts.split(',').map(split_port).unzip();
        let given = [
            ("password", password),
            ("user", user),
            ("dbname", name),
            ("host", &hosts.join(",")),
            ("port", &ports.join(",")),
        ];
        for (name, value) in given {
            self.push(name, decode(value)?);
        }
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let outcome = match pair.split_once('=') {
                // As in JDBC's URLs.
                Some(("ssl", "true")) => self.set("sslmode", "require".to_owned()),
                Some((key, value)) => self.set(key, decode(value)?),
                None => Err(format!("cluster.database has an unknown parameter without a value: {ESCAPES}")),
            };
            outcome.or_else(|why| if pair.contains('@') { has_stray_at() } else { Err(why) })?;
        }
        Ok(())
    }

    fn read_pairs(&mut self, mut rest: &str) -> Result<(), String> {
        let malformed = || {
            format!(
                "cluster.database must be a URL such as {EXAMPLE}, or pairs such as host=HOST user=USER password='PASSWORD'"
            )
        };
        loop {
            let (key, after) = rest.split_once('=').ok_or_else(malformed)?;
            if !key.trim_end().chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
                return Err(malformed());
            }
            // libpq would take this for the value of an empty parameter, and a message would quote it.
            if after.starts_with(' ') && after.trim_start().starts_with("password=") {
                return Err("cluster.database has an empty parameter before its password: write it as ''".to_owned());
            }
            let (value, after) = split_value(after.trim_start()).ok_or_else(malformed)?;
            self.set(key.trim_end(), value)?;
            rest = after.trim_start();
            if rest.is_empty() {
                return Ok(());
            }
        }
    }
}

/// libpq ends the credentials at the first `@` before a slash. A host has none, so any further one is the password's too.
fn split_credentials(url: &str) -> (&str, &str) {
    let first_at = url.split('/').next().and_then(|front| front.find('@'));
    let Some((_, after)) = first_at.and_then(|at| url.split_at_checked(at)) else { return ("", url) };
    let beyond_hosts = after.find(['/', '?']).map_or(0, |end| after.len() - end);
    let (authority, _) = url.split_at(url.len() - beyond_hosts);
    let (credentials, rest) = url.split_at(authority.rfind('@').unwrap_or(0));
    (credentials, rest.strip_prefix('@').unwrap_or(rest))
}

/// Splits `name:port` or `[address]:port`. The port may be empty.
fn split_port(host: &str) -> (&str, &str) {
    match host.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((name, rest)) => (name, rest.strip_prefix(':').unwrap_or(rest)),
        None => host.split_once(':').unwrap_or((host, "")),
    }
}

/// Returns the value at the front of `text`, without its quotes and escapes, and what follows it.
fn split_value(text: &str) -> Option<(String, &str)> {
    let quoted = text.strip_prefix('\'');
    let mut chars = quoted.unwrap_or(text).chars();
    let mut value = String::new();
    loop {
        match (chars.next(), quoted) {
            (None, Some(_)) | (Some('\0'), _) => return None,
            (None, None) | (Some('\''), Some(_)) => break,
            (Some(c), None) if c.is_ascii_whitespace() => break,
            (Some('\\'), _) => value.extend(chars.next()),
            (Some(c), _) => value.push(c),
        }
    }
    Some((value, chars.as_str()))
}

fn decode(text: &str) -> Result<String, String> {
    let decoded = percent_decode_str(text).decode_utf8().ok().filter(|decoded| !decoded.contains('\0'));
    decoded.map(String::from).ok_or_else(|| "cluster.database has a % that encodes no text: write it as %25".to_owned())
}
