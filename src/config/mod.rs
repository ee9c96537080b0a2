//! Loads and validates the configuration. Code that holds a [`Config`] need not validate it again.
//!
//! The sources, from lowest to highest priority, are the built-in defaults, the file named by `ONCELOG_DEFAULTS`,
//! `oncelog.toml`, `KAFKA_…` and `OTEL_…` variables, `ONCELOG_…` variables, and flags. `sources.rs` collects them, and
//! `check.rs` merges and validates them. An unknown key or an invalid value fails startup.
//!
//! `SETTINGS` in `settings.rs` describes every setting, so the fields here document only what that table leaves out.
//!
//! # Adding a setting
//!
//! 1. Add a field to its section's struct in this file.
//! 2. In `settings.rs`, add a row to `SETTINGS` and a default to `RawConfig::default`.
//! 3. If Kafka has an equivalent property, add it to `SAME` in `kafka_names.rs`.
//! 4. Regenerate `docs/settings.md`: `UPDATE_DOCS=1 cargo test --lib settings_reference`.
//! 5. Regenerate the Helm chart's schema: `conformance/run chart --update`.

mod acls;
mod address;
mod check;
mod console;
mod declared;
mod defaults;
mod flags;
mod kafka_env;
mod kafka_listeners;
mod kafka_names;
mod kafka_security;
mod limits;
mod listeners;
mod memory;
mod nearest;
mod otel_env;
mod secret;
mod securing;
mod security;
mod settings;
mod shares;
mod sources;
mod syntax;
mod traces;
mod users;
mod volumes;

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::engine::partition::TxnProtocol;

pub use acls::DeclaredAcl;
pub use address::{Advertised, HostPort};
pub use console::{Console, ConsoleBind};
pub use declared::DeclaredTopic;
pub use flags::Flags;
pub use kafka_names::Property;
pub use listeners::{Listener, ListenerName, Listeners};
pub use memory::{AvailableMemory, MemorySource};
pub use secret::Secret;
pub use security::{Admin, AdminAuth, Authorizer, CERTS_DIR, ClientAuth, Jwks, Mechanism, OAuth, Protocol, Sasl, Tls};
pub use sources::{Environment, Origin};
pub use syntax::certificate_host;
pub use traces::{Endpoint, Ratio, Tracing};
pub use users::DeclaredUser;

/// A configuration error, as one sentence that includes the fix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(pub(crate) String);

/// The validated configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    pub data_dir: PathBuf,
    pub listeners: Listeners,
    pub admin: Admin,
    pub console: Console,
    /// The hosts of `tls.dev_hosts`, or `None` if `tls.dev_certs` is off.
    pub dev_certs: Option<Vec<String>>,
    pub sasl: Sasl,
    pub acl: Authorizer,
    pub users: Vec<DeclaredUser>,
    pub acls: Vec<DeclaredAcl>,
    pub remove_undeclared: bool,
    pub durability: Durability,
    pub marker_sync: MarkerSync,
    pub on_sync_failure: OnSyncFailure,
    pub storage: Storage,
    pub topics: Topics,
    pub create_topics: Vec<DeclaredTopic>,
    pub transactions: Transactions,
    pub groups: Groups,
    pub producers: Producers,
    pub net: Net,
    pub memory: Memory,
    pub log: Log,
    pub tracing: Tracing,
    /// The keys that were set explicitly, even if to their default value.
    pub given: BTreeSet<&'static str>,
    pub faults: Faults,
}

/// The configuration, with the origin of each value and the warnings for startup.
#[derive(Debug, Clone)]
pub struct LoadedConfig {
    pub config: Config,
    /// Every setting, in the order of `docs/settings.md`.
    pub values: Vec<EffectiveSetting>,
    /// Lines to log once, such as `KAFKA_…` variables that have no meaning here.
    pub notes: Vec<String>,
}

/// One setting as `oncelog config` prints it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EffectiveSetting {
    pub key: String,
    /// Empty if the setting has no value.
    pub value: String,
    pub origin: Origin,
    pub description: &'static str,
}

/// What an acknowledgment guarantees. See `docs/durability.md`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// Acknowledged writes survive a power loss.
    Strict,
    /// Writes are acknowledged once they are in the page cache, as in Kafka.
    Relaxed,
}

/// Accepted so that existing configurations still load. `EndTxn` always waits for its markers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MarkerSync {
    Answer,
    /// Startup warns that this value has no effect.
    Redo,
}

/// The reaction to a failed fsync, which is never retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OnSyncFailure {
    /// The broker restarts itself and recovers.
    Restart,
    /// The process exits, so that a supervisor can restart it.
    Exit,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Storage {
    pub reserve_bytes: i64,
    pub journal_bytes: i64,
    pub low_free_bytes: i64,
    pub high_free_bytes: i64,
    pub scrub_interval_ms: i64,
    pub scrub_bytes_per_second: i64,
}

/// Which clients are offered the versions of requests that have topic ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OfferIds {
    /// All except those that stop for good when the id of a topic changes.
    Auto,
    Always,
    Never,
}

/// The defaults for topics. A topic's own configs override them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "each field is a separate boolean setting")]
pub struct Topics {
    /// Whether Metadata creates missing topics (M-210).
    pub auto_create: bool,
    pub allow_delete: bool,
    pub offer_ids: OfferIds,
    pub default_partitions: i32,
    /// A comma-separated list. With an empty list, records are never deleted.
    pub cleanup_policy: String,
    pub compression_type: String,
    pub compression_gzip_level: i32,
    pub compression_zstd_level: i32,
    pub segment_bytes: i64,
    pub segment_ms: i64,
    pub segment_jitter_ms: i64,
    pub segment_index_bytes: i64,
    pub index_interval_bytes: i64,
    /// The limit applies to a whole batch (T-331).
    pub max_message_bytes: i64,
    pub message_timestamp_type: String,
    pub message_timestamp_before_max_ms: i64,
    pub message_timestamp_after_max_ms: i64,
    pub retention_ms: i64,
    pub retention_bytes: i64,
    pub retention_check_interval_ms: i64,
    pub delete_retention_ms: i64,
    pub min_cleanable_dirty_ratio: Ratio,
    pub min_compaction_lag_ms: i64,
    pub max_compaction_lag_ms: i64,
    pub compaction_check_interval_ms: i64,
    pub compaction_bytes_per_second: i64,
    pub compaction_busy_percent: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transactions {
    pub version: i16,
    pub max_ids: usize,
    pub max_timeout_ms: i64,
    /// An unused transactional id expires after this time (T-612).
    pub id_expiration_ms: i64,
}

impl Transactions {
    /// The newest protocol that clients are offered.
    pub fn protocol(&self) -> TxnProtocol {
        if self.version >= 2 { TxnProtocol::EpochPerTransaction } else { TxnProtocol::Classic }
    }
}

/// Limits of consumer groups (G-402).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Groups {
    pub max_groups: usize,
    pub min_session_timeout_ms: i64,
    pub max_session_timeout_ms: i64,
    /// How long an empty group waits for more members before its first generation (G-433).
    pub initial_rebalance_delay_ms: i64,
    /// This and the next apply to members with `group.protocol=consumer`, which cannot choose their own (G-502).
    pub consumer_session_timeout_ms: i64,
    pub consumer_heartbeat_interval_ms: i64,
    /// The maximum number of members (G-418).
    pub max_size: u32,
    /// The offsets of an empty group expire after this time (O-642).
    pub offsets_retention_minutes: i32,
    pub offsets_retention_check_interval_ms: i64,
    /// Despite the name, the length is counted in UTF-16 code units (O-614).
    pub offset_metadata_max_bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Producers {
    pub max_ids: usize,
    /// A partition drops an idle producer's sequence numbers after this time (T-611).
    pub id_expiration_ms: i64,
}

/// The limits that bound the resources that clients can use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Net {
    /// The limit covers all listeners together (V-142).
    pub max_connections: usize,
    pub max_connections_per_ip: usize,
    pub max_unauthenticated_bytes: usize,
    pub authentication_timeout_ms: i64,
    /// The maximum size of a request frame (V-101).
    pub max_request_bytes: usize,
    /// All connections share this budget. While it is used up, sockets are not read.
    pub request_memory_bytes: usize,
    /// A connection without traffic is closed after this time (V-141).
    pub idle_timeout_ms: i64,
}

/// The memory limit and the budgets derived from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Memory {
    /// The configured or detected limit, or 0 if it is unknown.
    pub limit_bytes: i64,
    pub decoding_bytes: usize,
    pub answer_bytes: usize,
    pub unpacking_bytes: usize,
    pub session_bytes: usize,
    pub compaction_bytes: usize,
}

impl Default for Memory {
    /// These are upper bounds. `shares.rs` lowers them if less memory is available.
    fn default() -> Self {
        Self {
            limit_bytes: 0,
            decoding_bytes: 128 << 20,
            answer_bytes: 256 << 20,
            unpacking_bytes: 192 << 20,
            session_bytes: 64 << 20,
            compaction_bytes: 128 << 20,
        }
    }
}

/// The settings of the broker's diagnostic log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Log {
    pub format: LogFormat,
    pub level: String,
    pub max_lines_per_second: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    Text,
    Json,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Faults {
    pub enabled: bool,
}

impl Config {
    pub fn builtin() -> Self {
        let mut listeners = Listeners::default();
        listeners.open(ListenerName::External).bind = HostPort::new("127.0.0.1", 9092);
        settings::RawConfig::default().with_listeners(listeners)
    }

    /// Reads, merges and validates all sources, and stops at the first error.
    pub fn load(flags: &Flags, environment: &Environment) -> Result<LoadedConfig, ConfigError> {
        check::load(flags, environment)
    }

    /// Returns one startup log line per listener, with its bound and advertised addresses. `bound` has the actual
    /// ports, which differ from the settings where those are 0.
    pub fn listener_summary(&self, bound: &[(ListenerName, u16)]) -> Vec<String> {
        let line = |(name, port): &(ListenerName, u16)| {
            let listener = self.listener(name)?;
            let advertised = listener.advertised.at(*port);
            let at = HostPort::new(&listener.bind.host, *port);
            let secure = Some(listener.protocol()).filter(|protocol| *protocol != Protocol::Plaintext);
            let needs = secure.map(|protocol| format!(" and needs {}", protocol.as_str())).unwrap_or_default();
            Some(format!("listener {at} ({}) advertises {advertised}{needs}", name.as_str()))
        };
        bound.iter().filter_map(line).collect()
    }

    pub fn listener(&self, name: &ListenerName) -> Option<&Listener> {
        self.listeners.get(name)
    }
}

#[cfg(test)]
mod security_tests;
#[cfg(test)]
mod tests;
