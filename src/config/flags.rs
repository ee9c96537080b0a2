//! The settings given on the command line.

use std::fmt;
use std::path::PathBuf;

#[derive(Clone, Default, PartialEq, Eq)]
pub struct ConfigFlags {
    /// The file to read instead of `oncelog.toml`; it must exist.
    pub config: Option<PathBuf>,
    /// The key, the value and the flag's text for each override, in command-line order.
    pub set: Vec<(String, String, String)>,
    /// The data directory of `oncelog run`, whose broker is kept apart from real ones.
    pub temporary_dir: Option<PathBuf>,
}

/// Leaves the values out, because some are secrets.
impl fmt::Debug for ConfigFlags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys: Vec<_> = self.set.iter().map(|(key, ..)| key).collect();
        f.debug_struct("Flags").field("config", &self.config).field("set", &keys).finish()
    }
}
