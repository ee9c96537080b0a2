//! The reference of settings: key, what it accepts, what it is for. Whatever is not in this table is not a setting.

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

/// One line of the reference.
#[derive(Debug)]
pub(super) struct Setting {
    pub(super) key: &'static str,
    pub(super) accepts: Accepts,
    pub(super) description: &'static str,
}

/// What a setting accepts, and so how text from the environment is read.
#[derive(Debug, Clone, Copy)]
pub(super) enum Accepts {
    Switch,
    Number {
        unit: &'static str,
        min: i64,
        max: i64,
    },
    /// How long records are kept, in milliseconds; -1 for ever. 0 lets all go at once: our own setting takes
    /// it, Kafka's variables do not, as in Kafka.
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
    /// Words of these, commas between them; none of them is fine too.
    Words(&'static [&'static str]),
    /// Topics, as a list of tables or in one line.
    Topics,
    /// A value with a syntax of its own.
    Parsed(Syntax),
}

const fn row(key: &'static str, accepts: Accepts, meaning: &'static str) -> Setting {
    Setting { key, accepts, description: meaning }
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
/// Ten years: longer is a mistake in the unit.
const YEARS: i64 = 10 * 365 * 24 * 3_600_000;
const MIB: i64 = 1 << 20;

use Accepts::{Address, Advertised, Age, Choice, Directory, Endpoint, Level, Parsed, Ratio, Switch, Words};

const FILE: Accepts = Parsed(Syntax::File);
const PROTOCOL: Accepts = Parsed(Syntax::Protocol);
const CLIENT_AUTH: Accepts = Choice(&["none", "requested", "required"]);

/// Every setting, in the order it is shown.
pub(super) const SETTINGS: &[Setting] = &[
    row("data_dir", Directory, "where everything is kept"),
    row("listeners.external.bind", Address, "where clients from outside connect"),
    row("listeners.external.advertised", Advertised, "where they are told to connect; localhost unless set"),
    row("listeners.external.protocol", PROTOCOL, "their security.protocol; PLAINTEXT unless set"),
    row("listeners.internal.bind", Address, "where clients of the same container network connect; off unless set"),
    row("listeners.internal.advertised", Advertised, "where they are told to connect; this host's name unless set"),
    row("listeners.internal.protocol", PROTOCOL, "their security.protocol; PLAINTEXT unless set"),
    row("admin.bind", Address, "HTTP for metrics, health and operators"),
    row(
        "admin.auth",
        Choice(&["auto", "required", "always", "off"]),
        "required: a credential is needed beyond loopback; auto: so if secured; always: on loopback too",
    ),
    row("admin.token", Parsed(Syntax::Token), "bearer token that allows everything on the admin port"),
    row("admin.token_file", FILE, "file that holds that token"),
    row("admin.open_metrics", Switch, "/metrics needs no credential"),
    row("admin.read_only", Switch, "the admin port changes nothing and makes no backups"),
    row("admin.hosts", Accepts::Hosts, "names a browser may reach it by, beside localhost and IP addresses"),
    row("admin.tls", Switch, "the admin port speaks HTTPS, with the certificate of tls"),
    row("admin.client_auth", CLIENT_AUTH, "whether the admin port asks for client certificates"),
    row("console.bind", Accepts::AddressOrOff, "where the web console listens"),
    row("console.read_only", Switch, "the console changes nothing; unless set, true beyond loopback without sign-in"),
    row("console.hosts", Accepts::Hosts, "names the console may be reached by, beside localhost and IP addresses"),
    row("console.tls", Switch, "the console speaks HTTPS, with the certificate of tls"),
    row("tls.cert_file", FILE, "PEM certificate chain of the broker; read again when it changes"),
    row("tls.key_file", FILE, "PEM private key of that certificate, not encrypted"),
    row("tls.client_ca_file", FILE, "PEM certificates of the CAs that sign client certificates"),
    row("tls.client_auth", CLIENT_AUTH, "whether SSL listeners ask for client certificates"),
    row("tls.principal_rules", Parsed(Syntax::Text("Kafka's mapping rules")), "how a certificate names its user"),
    row("tls.dev_certs", Switch, "make and use a CA and certificates for tests, in certs of the data directory"),
    row("tls.dev_hosts", Parsed(Syntax::CertificateHosts), "names they hold beside localhost and advertised hosts"),
    row("sasl.mechanisms", Parsed(Syntax::Mechanisms), "what is offered; unless set all, OAUTHBEARER only with a JWKS"),
    row("sasl.max_reauth_ms", ms(0, YEARS), "time after which a client must authenticate again; 0 never"),
    row("sasl.failure_delay_ms", ms(0, INT), "delay before a failed authentication is answered"),
    row("sasl.max_users", count("users", 1, INT), "most users with a stored password"),
    row("sasl.oauth.jwks", Parsed(Syntax::Jwks), "the keys that sign OAUTHBEARER tokens"),
    row("sasl.oauth.ca_file", FILE, "PEM certificates of the CAs of that URL; the system's unless set"),
    row("sasl.oauth.issuer", Parsed(Syntax::Text("an issuer's name")), "what a token's iss must be; any unless set"),
    row("sasl.oauth.audience", Parsed(Syntax::Audience), "a token's aud must name one of these; needed with a JWKS"),
    row("sasl.oauth.subject_claim", Parsed(Syntax::Text("a claim's name")), "the claim that names the user"),
    row("acl.enabled", Switch, "clients may do only what ACLs allow"),
    row("acl.super_users", Parsed(Syntax::Principals), "principals that may do everything"),
    row("acl.allow_everyone_if_no_acl_found", Switch, "a resource without any ACL is open to every client"),
    row("acl.max_acls", count("ACLs", 1, INT), "most stored ACLs"),
    row("users", Parsed(Syntax::Users), "users that get these passwords at each start"),
    row("users_file", FILE, "more of them: NAME:PASSWORD lines, or a directory with a file for each user"),
    row("acls", Parsed(Syntax::Acls), "ACLs that are added at each start"),
    row("remove_undeclared", Switch, "each start deletes the users and ACLs that are not declared"),
    row("durability", Choice(&["strict", "relaxed"]), "strict: acknowledged survives a power cut; relaxed: page cache"),
    row("marker_sync", Choice(&["answer", "redo"]), "no effect: a decision and its markers share one flush"),
    row("on_sync_failure", Choice(&["restart", "exit"]), "what the process does when the disk fails to sync"),
    row("storage.journal_bytes", bytes(0, 1 << 30), "size that the journal may grow to; 0 flushes each file by itself"),
    row("storage.reserve_bytes", bytes(0, 1 << 40), "set aside for what must be stored on a full disk; 0 nothing"),
    row("storage.low_free_bytes", bytes(-1, 1 << 50), "free space below which records are refused; -1 by disk size"),
    row("storage.high_free_bytes", bytes(-1, 1 << 50), "free space that lets them in again; -1 twice the other"),
    row("topics.auto_create", Switch, "make a topic when a client asks for it"),
    row("topics.allow_delete", Switch, "whether clients may delete topics"),
    row("topics.default_partitions", count("partitions", 1, 10_000), "partitions of a topic made without a count"),
    row("topics.cleanup_policy", Words(&["delete", "compact"]), "how old records go: delete, compact, or both"),
    row(
        "topics.compression_type",
        Choice(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]),
        "how batches are stored; producer: as they come",
    ),
    row("topics.compression_gzip_level", count("", -1, 9), "level where batches are packed with gzip; -1 for its own"),
    row("topics.compression_zstd_level", count("", -131_072, 22), "level where batches are packed with zstd"),
    row("topics.segment_bytes", bytes(MIB, INT), "size at which a segment file is closed"),
    row("topics.segment_ms", ms(1, i64::MAX), "age at which a segment file is closed"),
    row("topics.segment_jitter_ms", ms(0, i64::MAX), "by how much partitions may differ in that age"),
    row("topics.segment_index_bytes", bytes(4, INT), "size of its index at which a segment file is closed"),
    row("topics.index_interval_bytes", bytes(0, INT), "bytes of a log between two entries of its index"),
    row("topics.max_message_bytes", bytes(1_024, INT), "largest batch accepted"),
    row("topics.message_timestamp_type", Choice(&["CreateTime", "LogAppendTime"]), "whose clock records are dated by"),
    row("topics.message_timestamp_before_max_ms", ms(0, i64::MAX), "how far behind now a record may be dated"),
    row("topics.message_timestamp_after_max_ms", ms(0, i64::MAX), "how far ahead of now a record may be dated"),
    row("topics.retention_ms", Age, "age at which records may be deleted; -1 never"),
    row("topics.retention_bytes", bytes(-1, i64::MAX), "size of a partition above which records go; -1 no limit"),
    row("topics.retention_check_interval_ms", ms(1, YEARS), "how often it is looked for what may go"),
    row("create_topics", Accepts::Topics, "topics that are made at the start, and kept as they are declared"),
    row("transactions.max_timeout_ms", ms(1, INT), "longest transaction.timeout.ms a producer may ask for"),
    row("transactions.id_expiration_ms", ms(1, YEARS), "unused time after which a transactional.id is forgotten"),
    row("transactions.max_ids", count("ids", 1, INT), "most transactional ids"),
    row("groups.max_groups", count("groups", 1, INT), "most groups"),
    row("groups.min_session_timeout_ms", ms(1, INT), "shortest session timeout a member may ask for"),
    row("groups.max_session_timeout_ms", ms(1, INT), "longest session timeout a member may ask for"),
    row("groups.initial_rebalance_delay_ms", ms(0, INT), "how long a new group waits for more members"),
    row("groups.max_size", count("members", 1, INT), "most members of one group"),
    row(
        "groups.offsets_retention_minutes",
        count("minutes", 1, INT),
        "how long the offsets of an unused group are kept",
    ),
    row(
        "groups.offsets_retention_check_interval_ms",
        ms(1, YEARS),
        "how often it is looked for what is unused too long",
    ),
    row("groups.offset_metadata_max_bytes", bytes(0, INT), "longest text that a consumer may store with an offset"),
    row("producers.id_expiration_ms", ms(1, YEARS), "idle time after which a producer's sequences are forgotten"),
    row("producers.max_ids", count("ids", 1, INT), "most producer ids that one partition remembers"),
    row("net.max_connections", count("connections", 1, 1_000_000), "most connections at one time"),
    row("net.max_connections_per_ip", count("connections", 1, INT), "most connections from one IP address"),
    row("net.max_unauthenticated_bytes", bytes(1_024, INT), "largest request before authentication"),
    row("net.authentication_timeout_ms", ms(1, INT), "time that a new connection has for TLS and SASL"),
    row("net.max_request_bytes", bytes(16_384, INT), "largest request"),
    row("net.request_memory_bytes", bytes(MIB, 1 << 42), "requests held in memory at one time, all together"),
    row("net.idle_timeout_ms", ms(1_000, INT), "time without traffic after which a connection is closed"),
    row("memory.limit_bytes", bytes(0, 1 << 50), "memory the broker may take; 0 what its container or machine has"),
    row("memory.answer_bytes", bytes(MIB, 1 << 42), "records on their way to consumers at one time, all together"),
    row("memory.decoding_bytes", bytes(MIB, 1 << 42), "what requests take once they are decoded, all together"),
    row("memory.unpacking_bytes", bytes(MIB, 1 << 42), "large compressed batches being checked or recompressed"),
    row("memory.session_bytes", bytes(MIB, 1 << 42), "what is remembered of consumers between their requests"),
    row("log.format", Choice(&["text", "json"]), "shape of a log line"),
    row("log.level", Level, "what is logged, such as info or info,oncelog::net=debug"),
    row("log.max_lines_per_second", count("lines", 0, INT), "more are dropped, but never audit lines; 0 no limit"),
    row("tracing.endpoint", Endpoint, "OpenTelemetry collector that takes traces over HTTP; off unless set"),
    row("tracing.sample_ratio", Ratio, "share of requests and transactions traced, 0 to 1; all unless set"),
    row("faults.enabled", Switch, "faults on demand, to test applications with; never where records matter"),
];

/// The fields of a listener that the user named.
static NAMED_LISTENER: [(&str, Setting); 3] = [
    ("bind", row("listeners.NAME.bind", Address, "where clients of this listener connect")),
    ("advertised", row("listeners.NAME.advertised", Advertised, "where they are told to connect")),
    ("protocol", row("listeners.NAME.protocol", PROTOCOL, "their security.protocol")),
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

/// The setting of that name.
pub(super) fn find(key: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.key == key).or_else(|| {
        let (name, field) = listeners::parts(key)?;
        ListenerName::read(name)?;
        if OVERRIDDEN.contains(&field) {
            return find(field);
        }
        NAMED_LISTENER.iter().find(|(own, _)| *own == field).map(|(_, setting)| setting)
    })
}

/// A setting's name in the environment.
pub(super) fn variable(key: &str) -> String {
    format!("ONCELOG_{}", key.replace('.', "__").to_uppercase())
}

/// The settings as they are written, before anything is resolved. Its `Default` is the built-in defaults.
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

/// A listener as it is written; off without `bind`.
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
    /// The checked whole, its listeners resolved.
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
            // Where the external one listens by default is an entry of its own, for it can give way (`defaults`).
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
            },
            topics: builtin_topics(),
            create_topics: DeclaredTopics::default(),
            transactions: Transactions { max_ids: 1_000_000, max_timeout_ms: 900_000, id_expiration_ms: 604_800_000 },
            groups: Groups {
                max_groups: 1_000_000,
                min_session_timeout_ms: 6_000,
                max_session_timeout_ms: 1_800_000,
                initial_rebalance_delay_ms: 0,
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
    }
}
