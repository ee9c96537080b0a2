//! Configuration: built-in defaults < an image's (`ONCELOG_DEFAULTS`) < `oncelog.toml` < `KAFKA_…`, `OTEL_…` < `ONCELOG_…` < flags, checked before anything starts.
//!
//! A key that does not exist, and a value that cannot be, stop the start with one sentence that says what to write
//! instead. [`Config`] is what is left when all of that has passed: whoever holds one need not check it again.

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

/// Why the configuration cannot be used, in one sentence that says what to write instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(pub(crate) String);

/// Everything that can be set, checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// Where everything is kept.
    pub data_dir: PathBuf,
    /// The listeners that Kafka clients connect to.
    pub listeners: Listeners,
    /// The HTTP port for metrics, health and operators.
    pub admin: Admin,
    /// The web console.
    pub console: Console,
    /// Set if development certificates are made at the start, to the further hosts that they name.
    pub dev_certs: Option<Vec<String>>,
    /// What all SASL listeners share.
    pub sasl: Sasl,
    /// How requests are authorized.
    pub acl: Authorizer,
    /// Users that exist as soon as clients are served.
    pub users: Vec<DeclaredUser>,
    /// ACLs that are in force as soon as clients are served.
    pub acls: Vec<DeclaredAcl>,
    /// Whether a start deletes all other users and ACLs.
    pub remove_undeclared: bool,
    /// What an acknowledgement promises.
    pub durability: Durability,
    /// Has no effect.
    pub marker_sync: MarkerSync,
    /// What happens when the disk fails to sync.
    pub on_sync_failure: OnSyncFailure,
    /// What happens when the disk fills up.
    pub storage: Storage,
    /// Defaults of topics.
    pub topics: Topics,
    /// Topics that are there as soon as clients are served.
    pub create_topics: Vec<DeclaredTopic>,
    /// Limits of transactions.
    pub transactions: Transactions,
    /// Limits of consumer groups.
    pub groups: Groups,
    /// Limits of idempotent producers.
    pub producers: Producers,
    /// Limits of connections and requests.
    pub net: Net,
    /// What else grows with its use.
    pub memory: Memory,
    /// The log the process writes about itself.
    pub log: Log,
    /// Traces of requests and transactions.
    pub tracing: Tracing,
    /// The settings that somebody set, to whatever value.
    pub given: BTreeSet<&'static str>,
    /// Faults on demand, to test applications with.
    pub faults: Faults,
}

/// A configuration, where each value came from, and what should be said about it at the start.
#[derive(Debug, Clone)]
pub struct LoadedConfig {
    /// The checked configuration.
    pub config: Config,
    /// Every setting as it stands, in the order of the reference.
    pub values: Vec<EffectiveSetting>,
    /// Lines to log once, such as `KAFKA_…` variables that have no meaning here.
    pub notes: Vec<String>,
}

/// One setting as `oncelog config` prints it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EffectiveSetting {
    /// Its name, levels joined by dots.
    pub key: String,
    /// Its value as it is in force; empty when it is not set.
    pub value: String,
    /// Who set it.
    pub origin: Origin,
    /// What it is for, in one line.
    pub description: &'static str,
}

/// What an acknowledgement promises (promise P1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// A power cut takes back nothing that was acknowledged.
    Strict,
    /// Kafka's bargain: acknowledged once in the page cache.
    Relaxed,
}

/// Accepted so that existing configurations still load. `EndTxn` always waits for its markers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MarkerSync {
    /// The default.
    Answer,
    /// A start warns that it has no effect.
    Redo,
}

/// What happens when the disk fails to sync; no sync is ever tried twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OnSyncFailure {
    /// The process starts itself over.
    Restart,
    /// The process exits; a supervisor starts it again.
    Exit,
}

/// What happens when the disk fills up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Storage {
    /// Bytes set aside for decisions and markers, never more than a hundredth of the disk; 0 for none.
    pub reserve_bytes: i64,
    /// The size that the journal may grow to, never more than a fiftieth of the disk; 0 for no journal.
    pub journal_bytes: i64,
    /// Free bytes below which records and new topics are refused; 0 never, -1 a twentieth of the disk, 256 MiB at most.
    pub low_free_bytes: i64,
    /// Free bytes from which they are taken again; -1 twice the low mark.
    pub high_free_bytes: i64,
}

/// Defaults of topics. A topic's own settings win.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "each is a setting by itself, written as true or false")]
pub struct Topics {
    /// Whether asking for a topic's metadata makes it (M-210).
    pub auto_create: bool,
    /// Whether clients may delete topics.
    pub allow_delete: bool,
    /// Partitions of a topic made without a count.
    pub default_partitions: i32,
    /// How old records go: `delete`, `compact`, both with a comma between them, or nothing for never.
    pub cleanup_policy: String,
    /// Kafka's `compression.type`.
    pub compression_type: String,
    /// Kafka's `compression.gzip.level`.
    pub compression_gzip_level: i32,
    /// Kafka's `compression.zstd.level`.
    pub compression_zstd_level: i32,
    /// A segment file is closed at this many bytes.
    pub segment_bytes: i64,
    /// A segment file is closed at this age, in milliseconds.
    pub segment_ms: i64,
    /// By how much partitions may differ in that age, in milliseconds.
    pub segment_jitter_ms: i64,
    /// A segment file is closed when its index has this many bytes.
    pub segment_index_bytes: i64,
    /// Bytes of a log between two entries of its index.
    pub index_interval_bytes: i64,
    /// Largest batch accepted, in bytes (T-331).
    pub max_message_bytes: i64,
    /// Whose clock records are dated by: `CreateTime` the producer's, `LogAppendTime` the broker's.
    pub message_timestamp_type: String,
    /// How far a record's time may be behind the broker's, in milliseconds.
    pub message_timestamp_before_max_ms: i64,
    /// How far a record's time may be ahead of the broker's, in milliseconds.
    pub message_timestamp_after_max_ms: i64,
    /// Records may be deleted after this many milliseconds; -1 never.
    pub retention_ms: i64,
    /// Records may be deleted when a partition has more bytes; -1 no limit.
    pub retention_bytes: i64,
    /// How often it is looked for what may be deleted, in milliseconds.
    pub retention_check_interval_ms: i64,
}

/// Limits of transactions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transactions {
    /// Most transactional ids.
    pub max_ids: usize,
    /// Longest `transaction.timeout.ms` a producer may ask for.
    pub max_timeout_ms: i64,
    /// A `transactional.id` unused for this many milliseconds is forgotten (T-612).
    pub id_expiration_ms: i64,
}

/// Limits of consumer groups (G-402).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Groups {
    /// Most groups.
    pub max_groups: usize,
    /// Shortest session timeout a member may ask for, in milliseconds.
    pub min_session_timeout_ms: i64,
    /// Longest session timeout a member may ask for, in milliseconds.
    pub max_session_timeout_ms: i64,
    /// How long an empty group waits for further members before its first generation, in milliseconds (G-433).
    pub initial_rebalance_delay_ms: i64,
    /// Most members of one group (G-418).
    pub max_size: u32,
    /// Offsets of a group without members are forgotten after this many minutes (O-641).
    pub offsets_retention_minutes: i32,
    /// How often it is looked for offsets and transactional ids that are unused for too long, in milliseconds.
    pub offsets_retention_check_interval_ms: i64,
    /// Longest text that a consumer may store with an offset, in UTF-16 units (O-614).
    pub offset_metadata_max_bytes: usize,
}

/// Limits of idempotent producers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Producers {
    /// Most producer ids that one partition remembers.
    pub max_ids: usize,
    /// A partition forgets an idle producer's sequences after this many milliseconds (T-611).
    pub id_expiration_ms: i64,
}

/// Limits of connections and requests (promise P8).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Net {
    /// Most connections at one time, all listeners together (V-142).
    pub max_connections: usize,
    /// Most connections from one IP address.
    pub max_connections_per_ip: usize,
    /// Largest request frame before authentication, in bytes.
    pub max_unauthenticated_bytes: usize,
    /// A connection that has not finished TLS and SASL is closed after this many milliseconds.
    pub authentication_timeout_ms: i64,
    /// Largest request frame, in bytes (V-101).
    pub max_request_bytes: usize,
    /// Bytes of requests held in memory at one time, all connections together; beyond it sockets are not read.
    pub request_memory_bytes: usize,
    /// A connection without traffic is closed after this many milliseconds (V-141).
    pub idle_timeout_ms: i64,
}

/// The memory there is, and the shares of it that are no connection's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Memory {
    /// Bytes that the process may take; 0 where that is not known.
    pub limit_bytes: i64,
    /// What decoding allocates, beside the bytes of the requests themselves.
    pub decoding_bytes: usize,
    /// Records on their way to readers.
    pub answer_bytes: usize,
    /// Compressed batches that take long to be checked, or are recompressed.
    pub unpacking_bytes: usize,
    /// What is remembered of readers between their requests.
    pub session_bytes: usize,
}

impl Default for Memory {
    /// The most that is taken, however much there is.
    fn default() -> Self {
        Self {
            limit_bytes: 0,
            decoding_bytes: 128 << 20,
            answer_bytes: 256 << 20,
            unpacking_bytes: 192 << 20,
            session_bytes: 64 << 20,
        }
    }
}

/// The log the process writes about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Log {
    /// Its shape.
    pub format: LogFormat,
    /// What is written: a level, or directives such as `info,oncelog::net=debug`.
    pub level: String,
    /// Lines beyond this many in a second are dropped; 0 for no limit.
    pub max_lines_per_second: u32,
}

/// The shape of a log line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object a line.
    Json,
}

/// Faults on demand, to test applications with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Faults {
    /// Whether the admin port lets anybody ask for one.
    pub enabled: bool,
}

impl Config {
    /// The built-in defaults.
    #[must_use]
    pub fn builtin() -> Self {
        let mut listeners = Listeners::default();
        listeners.open(ListenerName::External).bind = HostPort::new("127.0.0.1", 9092);
        settings::RawConfig::default().with_listeners(listeners)
    }

    /// Reads every source and checks what they say together.
    ///
    /// # Errors
    /// The first thing that is wrong, in one sentence.
    pub fn load(flags: &Flags, around: &Environment) -> Result<LoadedConfig, ConfigError> {
        check::load(flags, around)
    }

    /// The start-up table: one line for each listener, with what a client that comes through it will be told.
    ///
    /// `bound` names the port each listener got, which differs from its setting when that was 0.
    #[must_use]
    pub fn listener_summary(&self, bound: &[(ListenerName, u16)]) -> Vec<String> {
        let line = |(name, port): &(ListenerName, u16)| {
            let listener = self.listener(name)?;
            let told = listener.advertised.at(*port);
            let at = HostPort::new(&listener.bind.host, *port);
            let secure = Some(listener.protocol()).filter(|protocol| *protocol != Protocol::Plaintext);
            let needs = secure.map(|protocol| format!(" and needs {}", protocol.as_str())).unwrap_or_default();
            Some(format!("who connects to {at} ({}) is told {told}{needs}", name.as_str()))
        };
        bound.iter().filter_map(line).collect()
    }

    /// The listener of that name, if it is open.
    #[must_use]
    pub fn listener(&self, name: &ListenerName) -> Option<&Listener> {
        self.listeners.get(name)
    }
}

#[cfg(test)]
mod security_tests;
#[cfg(test)]
mod tests;
