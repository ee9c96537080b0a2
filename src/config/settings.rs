//! The key, valid values, description and default of every setting. `docs/settings.md` is generated from this file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use figment::value::Value;
use serde::{Deserialize, Serialize};

use super::address::HostPort;
use super::console::RawConsole;
use super::declared::DeclaredTopics;
use super::securing::{ListenerSasl, RawAcl, RawAdmin, RawSasl, RawTls};
use super::syntax::Syntax;
use super::{
    Config, Durability, Faults, Groups, ListenerName, Listeners, Log, LogFormat, MarkerSync, Memory, Net,
    OnSyncFailure, Producers, Storage, Topics, Tracing, Transactions, listeners,
};

#[derive(Debug)]
pub(super) struct Setting {
    pub(super) key: &'static str,
    pub(super) accepts: Accepts,
    pub(super) description: &'static str,
}

/// The valid values of a setting. This also determines how text from a variable or flag is parsed.
#[derive(Debug, Clone, Copy)]
pub(super) enum Accepts {
    Switch,
    Number {
        unit: &'static str,
        min: i64,
        max: i64,
    },
    /// A retention time in milliseconds, or -1 for no limit. 0 is valid except in `KAFKA_…` variables, as in Kafka.
    Age,
    Choice(&'static [&'static str]),
    Address,
    AddressOrOff,
    Hosts,
    Advertised,
    Directory,
    Level,
    Endpoint,
    Ratio,
    /// A comma-separated list of these words, which may be empty.
    Words(&'static [&'static str]),
    /// Topics, as a list of tables or in one line.
    Topics,
    /// A value with a syntax of its own.
    Parsed(Syntax),
}

const fn row(key: &'static str, accepts: Accepts, description: &'static str) -> Setting {
    Setting { key, accepts, description }
}

const fn ms(min: i64, max: i64) -> Accepts {
    Accepts::Number { unit: "milliseconds", min, max }
}

const fn bytes(min: i64, max: i64) -> Accepts {
    Accepts::Number { unit: "bytes", min, max }
}

const fn count(unit: &'static str, min: i64, max: i64) -> Accepts {
    Accepts::Number { unit, min, max }
}

/// Kafka's clients carry durations and sizes as 32-bit numbers.
const INT: i64 = i32::MAX as i64;
/// Ten years. A larger value probably has the wrong unit.
const YEARS: i64 = 10 * 365 * 24 * 3_600_000;
const MIB: i64 = 1 << 20;

use Accepts::{Address, Advertised, Age, Choice, Directory, Endpoint, Level, Parsed, Ratio, Switch, Words};

const FILE: Accepts = Parsed(Syntax::File);
const PROTOCOL: Accepts = Parsed(Syntax::Protocol);
const CLIENT_AUTH: Accepts = Choice(&["none", "requested", "required"]);

/// Every setting, in the order that `oncelog config` prints.
pub(super) const SETTINGS: &[Setting] = &[
    row("data_dir", Directory, "directory for partition logs and metadata"),
    row("listeners.external.bind", Address, "bind address for clients outside the container network"),
    row("listeners.external.advertised", Advertised, "advertised address; default: the bind address, or localhost"),
    row("listeners.external.protocol", PROTOCOL, "security protocol of this listener; default: PLAINTEXT"),
    row("listeners.internal.bind", Address, "bind address for clients in the container network; default: disabled"),
    row("listeners.internal.advertised", Advertised, "advertised address; default: the bind address or host name"),
    row("listeners.internal.protocol", PROTOCOL, "security protocol of this listener; default: PLAINTEXT"),
    row("admin.bind", Address, "bind address of the HTTP port for metrics, health checks and the admin API"),
    row(
        "admin.auth",
        Choice(&["auto", "required", "always", "off"]),
        "required: authenticate except on loopback; always: on loopback too; auto: required if the broker is secured",
    ),
    row("admin.token", Parsed(Syntax::Token), "bearer token with full access to the admin port"),
    row("admin.token_file", FILE, "file that contains the admin token"),
    row("admin.open_metrics", Switch, "serve /metrics without authentication"),
    row("admin.read_only", Switch, "reject changes and backups on the admin port"),
    row("admin.hosts", Accepts::Hosts, "admin host names allowed in browsers, besides localhost and IP addresses"),
    row("admin.tls", Switch, "serve the admin port over HTTPS with the broker's certificate"),
    row("admin.client_auth", CLIENT_AUTH, "whether the admin port asks for client certificates"),
    row("console.bind", Accepts::AddressOrOff, "bind address of the web console"),
    row("console.read_only", Switch, "reject changes in the console; default: true if unsecured and not on loopback"),
    row("console.hosts", Accepts::Hosts, "allowed console host names, besides localhost and IP addresses"),
    row("console.tls", Switch, "serve the console over HTTPS with the broker's certificate"),
    row("tls.cert_file", FILE, "PEM certificate chain of the broker; reloaded when it changes"),
    row("tls.key_file", FILE, "unencrypted PEM private key of the broker"),
    row("tls.client_ca_file", FILE, "PEM certificates of the CAs that sign client certificates"),
    row("tls.client_auth", CLIENT_AUTH, "whether SSL listeners ask for client certificates"),
    row("tls.principal_rules", Parsed(Syntax::Text("Kafka's mapping rules")), "maps certificate subjects to users"),
    row("tls.dev_certs", Switch, "generate and use test certificates, stored in certs/ in the data directory"),
    row("tls.dev_hosts", Parsed(Syntax::CertificateHosts), "additional host names for the test server certificate"),
    row("sasl.mechanisms", Parsed(Syntax::Mechanisms), "enabled mechanisms; default: all (OAUTHBEARER needs a JWKS)"),
    row("sasl.max_reauth_ms", ms(0, YEARS), "time after which a client must re-authenticate; 0 for never"),
    row("sasl.failure_delay_ms", ms(0, INT), "delay of the response to a failed authentication"),
    row("sasl.max_users", count("users", 1, INT), "maximum number of users with a stored password"),
    row("sasl.oauth.jwks", Parsed(Syntax::Jwks), "JSON Web Key Set that verifies OAUTHBEARER tokens"),
    row("sasl.oauth.ca_file", FILE, "PEM CA certificates for the JWKS URL; default: the system's CAs"),
    row("sasl.oauth.issuer", Parsed(Syntax::Text("an issuer's name")), "required iss claim; default: any"),
    row("sasl.oauth.audience", Parsed(Syntax::Audience), "accepted values of the aud claim; required with a JWKS"),
    row("sasl.oauth.subject_claim", Parsed(Syntax::Text("a claim's name")), "token claim with the user name"),
    row("acl.enabled", Switch, "enforce ACLs"),
    row("acl.super_users", Parsed(Syntax::Principals), "principals that bypass ACLs"),
    row("acl.allow_everyone_if_no_acl_found", Switch, "allow all access to resources that have no ACL"),
    row("acl.max_acls", count("ACLs", 1, INT), "maximum number of stored ACLs"),
    row("users", Parsed(Syntax::Users), "users whose passwords are set at every startup"),
    row("users_file", FILE, "more users: a file of NAME:PASSWORD lines, or a directory with one file per user"),
    row("acls", Parsed(Syntax::Acls), "ACLs that are added at every startup"),
    row("remove_undeclared", Switch, "delete undeclared users and ACLs at every startup"),
    row("durability", Choice(&["strict", "relaxed"]), "strict: acknowledge after fsync; relaxed: before fsync"),
    row("marker_sync", Choice(&["answer", "redo"]), "no effect; accepted for compatibility"),
    row("on_sync_failure", Choice(&["restart", "exit"]), "what the broker does when an fsync fails"),
    row("storage.journal_bytes", bytes(0, 1 << 30), "maximum journal size, capped at 2% of the disk; 0 disables it"),
    row(
        "storage.reserve_bytes",
        bytes(0, 1 << 40),
        "space reserved for commits and aborts on a full disk, capped at 1% of the disk; 0 for none",
    ),
    row(
        "storage.low_free_bytes",
        bytes(-1, 1 << 50),
        "free space below which records and new topics are rejected; -1 for 5% of the disk up to 256 MiB; 0 for never",
    ),
    row("storage.high_free_bytes", bytes(-1, 1 << 50), "free space at which writes resume; -1 for 2 x low_free_bytes"),
    row("storage.scrub_interval_ms", ms(0, YEARS), "interval between background checks of all segments; 0 for none"),
    row("storage.scrub_bytes_per_second", bytes(1 << 16, i64::MAX), "how fast that check may read"),
    row("topics.auto_create", Switch, "create a missing topic when a client requests its metadata"),
    row("topics.allow_delete", Switch, "allow clients to delete topics"),
    row(
        "topics.offer_ids",
        Choice(&["auto", "always", "never"]),
        "offer topic ids for records and offsets; auto offers them to all clients but franz-go",
    ),
    row("topics.default_partitions", count("partitions", 1, 10_000), "default partition count of a new topic"),
    row(
        "topics.cleanup_policy",
        Words(&["delete", "compact"]),
        "delete applies retention; compact keeps the latest record of each key",
    ),
    row(
        "topics.compression_type",
        Choice(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]),
        "codec of stored batches; producer keeps the producer's codec",
    ),
    row("topics.compression_gzip_level", count("", -1, 9), "level for recompressing with gzip; -1 for its default"),
    row("topics.compression_zstd_level", count("", -131_072, 22), "level for recompressing with zstd"),
    row("topics.segment_bytes", bytes(MIB, INT), "size at which a log segment is rolled"),
    row("topics.segment_ms", ms(1, i64::MAX), "age at which a log segment is rolled"),
    row("topics.segment_jitter_ms", ms(0, i64::MAX), "maximum jitter subtracted from topics.segment_ms"),
    row("topics.segment_index_bytes", bytes(4, INT), "index size at which a log segment is rolled"),
    row("topics.index_interval_bytes", bytes(0, INT), "log bytes between two offset index entries"),
    row("topics.max_message_bytes", bytes(1_024, INT), "maximum size of a record batch"),
    row("topics.message_timestamp_type", Choice(&["CreateTime", "LogAppendTime"]), "source of record timestamps"),
    row("topics.message_timestamp_before_max_ms", ms(0, i64::MAX), "how far a timestamp may be in the past"),
    row("topics.message_timestamp_after_max_ms", ms(0, i64::MAX), "how far a timestamp may be in the future"),
    row("topics.retention_ms", Age, "age after which log segments are deleted"),
    row("topics.retention_bytes", bytes(-1, i64::MAX), "bytes retained per partition; -1 for no limit"),
    row("topics.retention_check_interval_ms", ms(1, YEARS), "interval between retention checks"),
    row("topics.delete_retention_ms", ms(0, i64::MAX), "how long compaction keeps a tombstone"),
    row("topics.min_cleanable_dirty_ratio", Ratio, "share of a log that must be new before it is compacted again"),
    row("topics.min_compaction_lag_ms", ms(0, i64::MAX), "how long a record is safe from compaction"),
    row("topics.max_compaction_lag_ms", ms(1, i64::MAX), "age at which a record makes its log due for compaction"),
    row("topics.compaction_check_interval_ms", ms(1, YEARS), "interval between checks for logs to compact"),
    row("topics.compaction_bytes_per_second", bytes(0, i64::MAX), "how fast compaction may read; 0 for no limit"),
    row(
        "topics.compaction_busy_percent",
        count("percent", 1, 100),
        "share of the time that compaction may work while transactions are open",
    ),
    row("create_topics", Accepts::Topics, "topics that are created or updated at every startup"),
    row("transactions.version", count("versions", 1, 2), "2 also offers the transaction protocol of KIP-890"),
    row("transactions.max_timeout_ms", ms(1, INT), "maximum transaction.timeout.ms that a producer may request"),
    row("transactions.id_expiration_ms", ms(1, YEARS), "idle time after which a transactional id expires"),
    row("transactions.max_ids", count("ids", 1, INT), "maximum number of transactional ids"),
    row("groups.max_groups", count("groups", 1, INT), "maximum number of consumer groups"),
    row("groups.min_session_timeout_ms", ms(1, INT), "minimum session.timeout.ms that a consumer may request"),
    row("groups.max_session_timeout_ms", ms(1, INT), "maximum session.timeout.ms that a consumer may request"),
    row("groups.initial_rebalance_delay_ms", ms(0, INT), "delay of an empty group's first rebalance"),
    row("groups.consumer_session_timeout_ms", ms(1, INT), "session timeout of consumers with group.protocol=consumer"),
    row(
        "groups.consumer_heartbeat_interval_ms",
        ms(1, INT),
        "heartbeat interval of consumers with group.protocol=consumer; at most a third of their session timeout is used",
    ),
    row("groups.max_size", count("members", 1, INT), "maximum number of members in a group"),
    row("groups.offsets_retention_minutes", count("minutes", 1, INT), "retention of an empty group's offsets"),
    row(
        "groups.offsets_retention_check_interval_ms",
        ms(1, YEARS),
        "interval between checks for expired offsets and transactional ids",
    ),
    row("groups.offset_metadata_max_bytes", bytes(0, INT), "maximum size of the metadata of a committed offset"),
    row("producers.id_expiration_ms", ms(1, YEARS), "idle time after which a partition drops a producer's state"),
    row("producers.max_ids", count("ids", 1, INT), "maximum number of producer ids tracked per partition"),
    row("net.max_connections", count("connections", 1, 1_000_000), "maximum number of connections on all listeners"),
    row("net.max_connections_per_ip", count("connections", 1, INT), "maximum number of connections per IP address"),
    row("net.max_unauthenticated_bytes", bytes(1_024, INT), "maximum request size before authentication"),
    row("net.authentication_timeout_ms", ms(1, INT), "time limit for the TLS and SASL handshakes"),
    row("net.max_request_bytes", bytes(16_384, INT), "maximum request size"),
    row("net.request_memory_bytes", bytes(MIB, 1 << 42), "total memory for requests in flight"),
    row("net.idle_timeout_ms", ms(1_000, INT), "idle time after which a connection is closed"),
    row("memory.limit_bytes", bytes(0, 1 << 50), "memory that the budgets are derived from; 0 to detect it"),
    row("memory.answer_bytes", bytes(MIB, 1 << 42), "total memory for the records in Fetch responses"),
    row("memory.decoding_bytes", bytes(MIB, 1 << 42), "total memory for decoded requests"),
    row("memory.unpacking_bytes", bytes(MIB, 1 << 42), "total memory for decompressing and recompressing batches"),
    row("memory.session_bytes", bytes(MIB, 1 << 42), "total memory for fetch sessions"),
    row("memory.compaction_bytes", bytes(MIB, INT), "memory for the keys of one pass of compaction"),
    row("log.format", Choice(&["text", "json"]), "format of the broker's log output"),
    row("log.level", Level, "log level, optionally per module"),
    row("log.max_lines_per_second", count("lines", 0, INT), "rate limit of the log output; 0 for no limit"),
    row("tracing.endpoint", Endpoint, "OpenTelemetry collector that receives traces; default: tracing is off"),
    row("tracing.sample_ratio", Ratio, "fraction of requests and transactions traced; default: all"),
    row("faults.enabled", Switch, "allow fault injection for testing applications; never enable it in production"),
];

/// The fields of a listener that the user named.
static NAMED_LISTENER: [(&str, Setting); 3] = [
    ("bind", row("listeners.NAME.bind", Address, "bind address of this listener")),
    ("advertised", row("listeners.NAME.advertised", Advertised, "advertised address of this listener")),
    ("protocol", row("listeners.NAME.protocol", PROTOCOL, "security protocol of this listener")),
];

/// The settings that a listener may override as `listeners.NAME.KEY`.
const OVERRIDDEN: &[&str] = &[
    "tls.cert_file",
    "tls.key_file",
    "tls.client_ca_file",
    "tls.client_auth",
    "tls.principal_rules",
    "sasl.mechanisms",
];

pub(super) fn find(key: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.key == key).or_else(|| {
        let (name, field) = listeners::parts(key)?;
        ListenerName::read(name)?;
        if OVERRIDDEN.contains(&field) {
            return find(field);
        }
        NAMED_LISTENER.iter().find(|(known, _)| *known == field).map(|(_, setting)| setting)
    })
}

/// Returns the environment variable for a key.
pub(super) fn variable(key: &str) -> String {
    format!("ONCELOG_{}", key.replace('.', "__").to_uppercase())
}

/// The merged but unresolved settings. `Default` gives the built-in defaults.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawConfig {
    pub(super) data_dir: PathBuf,
    pub(super) listeners: BTreeMap<String, RawListener>,
    pub(super) admin: RawAdmin,
    pub(super) console: RawConsole,
    pub(super) tls: RawTls,
    pub(super) sasl: RawSasl,
    pub(super) users: Value,
    pub(super) users_file: Option<PathBuf>,
    pub(super) acls: Value,
    acl: RawAcl,
    remove_undeclared: bool,
    durability: Durability,
    marker_sync: MarkerSync,
    on_sync_failure: OnSyncFailure,
    storage: Storage,
    topics: Topics,
    create_topics: DeclaredTopics,
    transactions: Transactions,
    groups: Groups,
    producers: Producers,
    net: Net,
    memory: Memory,
    log: Log,
    tracing: Tracing,
    faults: Faults,
}

/// An unresolved listener. It is disabled if it has no `bind`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawListener {
    #[serde(default)]
    pub(super) bind: Option<HostPort>,
    #[serde(default)]
    pub(super) advertised: Option<String>,
    #[serde(default)]
    pub(super) protocol: Option<String>,
    #[serde(default, skip_serializing)]
    pub(super) tls: Option<RawTls>,
    #[serde(default, skip_serializing)]
    pub(super) sasl: Option<ListenerSasl>,
}

impl RawConfig {
    /// Builds the [`Config`] from validated values. `securing::secure` completes its security settings.
    pub(super) fn with_listeners(self, listeners: Listeners) -> Config {
        Config {
            data_dir: self.data_dir,
            listeners,
            admin: self.admin.resolve(),
            dev_certs: None,
            sasl: self.sasl.resolve(),
            acl: self.acl.resolve(),
            users: Vec::new(),
            acls: Vec::new(),
            remove_undeclared: self.remove_undeclared,
            console: self.console.resolve(),
            durability: self.durability,
            marker_sync: self.marker_sync,
            on_sync_failure: self.on_sync_failure,
            storage: self.storage,
            topics: self.topics,
            create_topics: self.create_topics.0,
            transactions: self.transactions,
            groups: self.groups,
            producers: self.producers,
            net: self.net,
            memory: self.memory,
            log: self.log,
            tracing: self.tracing,
            given: BTreeSet::new(),
            faults: self.faults,
        }
    }
}

impl Default for RawConfig {
    fn default() -> Self {
        Self {
            data_dir: PathBuf::from("./data"),
            // `defaults.rs` adds the default bind address as an entry, so that the user's listeners can replace it.
            listeners: ["external", "internal"].map(|name| (name.to_owned(), RawListener::default())).into(),
            admin: RawAdmin::builtin(),
            tls: RawTls::builtin(),
            sasl: RawSasl::builtin(),
            acl: RawAcl::builtin(),
            users: "".into(),
            users_file: None,
            acls: "".into(),
            remove_undeclared: false,
            console: RawConsole::default(),
            durability: Durability::Strict,
            marker_sync: MarkerSync::Answer,
            on_sync_failure: OnSyncFailure::Restart,
            storage: Storage {
                reserve_bytes: 64 << 20,
                journal_bytes: 64 << 20,
                low_free_bytes: -1,
                high_free_bytes: -1,
                scrub_interval_ms: 604_800_000,
                scrub_bytes_per_second: 8 << 20,
            },
            topics: builtin_topics(),
            create_topics: DeclaredTopics::default(),
            transactions: Transactions {
                version: 1,
                max_ids: 1_000_000,
                max_timeout_ms: 900_000,
                id_expiration_ms: 604_800_000,
            },
            groups: Groups {
                max_groups: 1_000_000,
                min_session_timeout_ms: 6_000,
                max_session_timeout_ms: 1_800_000,
                initial_rebalance_delay_ms: 0,
                consumer_session_timeout_ms: 45_000,
                consumer_heartbeat_interval_ms: 5_000,
                max_size: 10_000,
                offsets_retention_minutes: 10_080,
                offsets_retention_check_interval_ms: 60_000,
                offset_metadata_max_bytes: 4_096,
            },
            producers: Producers { max_ids: 1_000_000, id_expiration_ms: 86_400_000 },
            net: Net {
                max_connections: 10_000,
                max_connections_per_ip: 1_000_000,
                max_unauthenticated_bytes: 65_536,
                authentication_timeout_ms: 10_000,
                max_request_bytes: 104_857_600,
                request_memory_bytes: 268_435_456,
                idle_timeout_ms: 600_000,
            },
            memory: Memory::default(),
            log: Log { format: LogFormat::Text, level: "info".to_owned(), max_lines_per_second: 1_000 },
            tracing: Tracing { endpoint: None, sample_ratio: None },
            faults: Faults { enabled: false },
        }
    }
}

fn builtin_topics() -> Topics {
    Topics {
        auto_create: true,
        offer_ids: super::OfferIds::Auto,
        allow_delete: true,
        default_partitions: 1,
        cleanup_policy: "delete".to_owned(),
        compression_type: "producer".to_owned(),
        compression_gzip_level: -1,
        compression_zstd_level: 3,
        segment_bytes: 1 << 30,
        segment_ms: 604_800_000,
        segment_jitter_ms: 0,
        segment_index_bytes: 10 << 20,
        index_interval_bytes: 4_096,
        max_message_bytes: 1_048_588,
        message_timestamp_type: "CreateTime".to_owned(),
        message_timestamp_before_max_ms: i64::MAX,
        message_timestamp_after_max_ms: 3_600_000,
        retention_ms: 604_800_000,
        retention_bytes: -1,
        retention_check_interval_ms: 300_000,
        delete_retention_ms: 86_400_000,
        min_cleanable_dirty_ratio: super::Ratio::HALF,
        min_compaction_lag_ms: 0,
        max_compaction_lag_ms: i64::MAX,
        compaction_check_interval_ms: 15_000,
        compaction_bytes_per_second: 0,
        compaction_busy_percent: 15,
    }
}
