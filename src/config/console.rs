//! Settings of the web console.

use figment::value::Value;
use serde::{Deserialize, Serialize};

use super::{HostPort, Origin, Tls};

/// The value of `console.bind` that switches the console off.
pub(super) const OFF: &str = "off";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Console {
    pub bind: ConsoleBind,
    pub read_only: bool,
    /// The accepted host names besides `localhost` and IP addresses.
    pub hosts: Vec<String>,
    /// Set if the console uses HTTPS.
    pub tls: Option<Tls>,
}

/// The console's address, and what happens if its port is in use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConsoleBind {
    /// The console is disabled, and no transaction history is recorded for it.
    Off,
    /// A default. If the port is taken the broker runs without a console, so that a second broker on a machine needs no
    /// setting for it.
    IfFree(HostPort),
    /// An address that the user set. Startup fails if the port is in use.
    Required(HostPort),
}

impl ConsoleBind {
    /// Makes the address required if the user chose it.
    pub(super) fn set_by(self, origin: Option<&Origin>) -> Self {
        match (self, origin) {
            (Self::IfFree(at), Some(Origin::File(_) | Origin::Env(_) | Origin::Flag(_))) => Self::Required(at),
            (bind, _) => bind,
        }
    }
}

/// The unresolved `console.*` settings. Each value is validated before `resolve` runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawConsole {
    bind: String,
    read_only: Option<bool>,
    hosts: Value,
    pub(super) tls: bool,
}

impl Default for RawConsole {
    fn default() -> Self {
        Self { bind: "127.0.0.1:9645".to_owned(), read_only: None, hosts: Value::from(""), tls: false }
    }
}

impl RawConsole {
    pub(super) fn resolve(self) -> Console {
        let bind = self.bind.parse::<HostPort>();
        Console {
            read_only: self.read_only.unwrap_or_else(|| !bind.as_ref().is_ok_and(HostPort::is_loopback)),
            bind: bind.map_or(ConsoleBind::Off, ConsoleBind::IfFree),
            hosts: hosts(&self.hosts).unwrap_or_default(),
            tls: None,
        }
    }
}

/// Parses a list or a comma-separated string of host names. Returns `None` if one is not a bare name.
pub(super) fn hosts(value: &Value) -> Option<Vec<String>> {
    let names: Vec<&str> = match value.as_array() {
        Some(list) => list.iter().map(Value::as_str).collect::<Option<_>>()?,
        None => value.as_str()?.split(',').collect(),
    };
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    let names = names.into_iter().map(str::trim).filter(|name| !name.is_empty());
    names.map(|name| is_name(name).then(|| name.to_owned())).collect()
}
