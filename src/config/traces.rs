//! The values of the tracing settings: a collector's URL and a ratio.

use std::fmt;

use figment::value::Value;
use serde::{Serialize, Serializer};

/// The collector's URL, including the path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CollectorEndpoint(String);

impl CollectorEndpoint {
    /// Parses an `http://` URL. The path defaults to `/v1/traces`.
    pub(super) fn read(text: &str) -> Option<Self> {
        let rest = text.strip_prefix("http://")?;
        let (authority, path) = rest.split_once('/').map_or((rest, ""), |(authority, path)| (authority, path));
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
            Some(_) | None => (authority, None),
        };
        let plain = |c: char| c.is_ascii_alphanumeric() || "-._[]:".contains(c);
        let good = !host.is_empty()
            && host.chars().all(plain)
            && port.is_none_or(|port| port.parse::<u16>().is_ok_and(|port| port > 0))
            && path.chars().all(|c| c.is_ascii_graphic());
        let path = if path.is_empty() { "v1/traces" } else { path };
        good.then(|| Self(format!("http://{authority}/{path}")))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for CollectorEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&super::hide_url_secrets(&self.0))
    }
}

/// A ratio from 0 to 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ratio {
    millionths: u32,
}

impl Ratio {
    /// Returns `None` below 0 or above 1.
    pub(super) fn of(share: f64) -> Option<Self> {
        let within = (0.0..=1.0).contains(&share);
        let millionths = format!("{:.0}", share * 1_000_000.0).parse().ok().filter(|_| within)?;
        Some(Self { millionths })
    }

    pub(super) fn read(value: &Value) -> Option<Self> {
        match value.to_i128() {
            Some(0) => Self::of(0.0),
            Some(1) => Self::of(1.0),
            Some(_) => None,
            None => value.to_f64().and_then(Self::of),
        }
    }

    pub fn share(self) -> f64 {
        f64::from(self.millionths) / 1_000_000.0
    }
}

impl Serialize for Ratio {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_f64(self.share())
    }
}
