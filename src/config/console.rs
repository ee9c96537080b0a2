//! The web console's address and host names.

use figment::value::Value;

use super::values::Values;
use super::{HostPort, ValueOrigin};

/// The value of `console.bind` that switches the console off.
pub(super) const OFF: &str = "off";

/// The console's address, and what happens if its port is in use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConsoleBind {
    /// The console is disabled, and no timelines of transactions are kept for it.
    Off,
    /// A default. If the port is taken the broker runs without a console, so that a second broker on a machine needs no
    /// setting for it.
    IfFree(HostPort),
    /// An address that the user set. Startup fails if the port is in use.
    Required(HostPort),
}

/// Makes the address required if the user chose it, and not the image.
pub(super) fn require_chosen_port(bind: &mut ConsoleBind, values: &Values) {
    let origin = values.entry("console.bind").map(|entry| &entry.origin);
    if let (ConsoleBind::IfFree(at), Some(ValueOrigin::File(_) | ValueOrigin::Env(_) | ValueOrigin::Flag(_))) =
        (&*bind, origin)
    {
        *bind = ConsoleBind::Required(at.clone());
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
