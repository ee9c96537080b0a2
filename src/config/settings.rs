//! Declares every setting, in the order that `oncelog config` prints. The top of `lib.rs` explains a row.

use std::path::PathBuf;

use oncelog_engine::SortedSet;
use oncelog_engine::client_metrics::MAX_PUSH_BYTES;

use super::accepts::Accepts::{
    self, Address, AddressOrOff, Advertised, Age, Choice, Directory, Hosts, Level, Parsed, Switch, Words,
};
use super::accepts::{bytes, count, ms};
use super::security::TLS_VERSIONS;
use super::syntax::Syntax;
use super::table::{choices, settings};
use super::{
    BackEndVariables, CollectorEndpoint, ConsoleBind, DeclaredAcl, DeclaredGroupConfigs, DeclaredTopic, DeclaredUser,
    HostPort, IdPrefixTimeout, ListenerConfigs, OAuthConfig, Ratio, SchemaRegistry, Secret, TlsConfig,
};

/// Kafka's clients carry durations and sizes as 32-bit numbers.
const INT: i64 = i32::MAX as i64;
/// Ten years. A larger value probably has the wrong unit.
const YEARS: i64 = 10 * 365 * 24 * 3_600_000;
const MIB: i64 = 1 << 20;

const FILE: Accepts = Parsed(Syntax::File);
const STORE: Accepts = Parsed(Syntax::Store);
const PASSWORD: Accepts = Parsed(Syntax::SecretText("a password"));
const PROTOCOL: Accepts = Parsed(Syntax::Protocol);
const CODECS: &[&str] = &["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"];
const CLIENT_AUTH: Accepts = Choice(ClientAuth::WORDS);

settings! {
    [resolved] {
        listeners: ListenerConfigs,
        /// The hosts of `tls.dev_hosts`, or `None` if `tls.dev_certs` is off.
        dev_certs: Option<Vec<String>>,
        users: Vec<DeclaredUser>,
        acls: Vec<DeclaredAcl>,
        /// The keys that were set explicitly, even if to their default value.
        given: SortedSet<&'static str>,
        /// A `server.properties` that is mounted into the image, and that `--config` does not name.
        unread_properties: Option<PathBuf>,
        /// Why security settings would have no effect. Only a broker refuses them, since commands may get part of its settings.
        ineffective_security: Vec<String>,
        build: super::BuildFacts,
    }

    data_dir: PathBuf = "./data", Directory, kafka "log.dirs", "directory for partition logs and metadata";
    listeners.external.bind, Address, "bind address for clients outside the container network";
    listeners.external.advertised, Advertised,
        "address that clients of the external listener are told to connect to; default: the bind address, or localhost";
    listeners.external.protocol, PROTOCOL, "security protocol of the external listener; default: PLAINTEXT";
    listeners.internal.bind, Address, "bind address for clients in the container network; default: disabled";
    listeners.internal.advertised, Advertised,
        "address that clients of the internal listener are told to connect to; default: the bind address or host name";
    listeners.internal.protocol, PROTOCOL, "security protocol of the internal listener; default: PLAINTEXT";

    /// The HTTP port for metrics, health and operators.
    [admin: Admin] {
        // Port 0 selects any free port.
        bind: HostPort = "127.0.0.1:9644", Address,
            "bind address of the HTTP port for metrics, health checks and the admin API";
        auth: AdminAuth = "auto", Choice(AdminAuth::WORDS),
            "whether the admin port and the console require authentication; required: except over loopback; always: over loopback too; auto: like always if the broker is secured, otherwise off";
        token, Parsed(Syntax::Token), "bearer token with full access to the admin port";
        token_file, FILE, "file that contains the admin token";
        metrics_token, Parsed(Syntax::Token), "bearer token that can only read /metrics";
        metrics_token_file, FILE, "file that contains the metrics token";
        open_metrics: bool = false, Switch, "serve /metrics without authentication, even if the broker is secured";
        ids_in_metrics: Option<bool>, Switch,
            "name the oldest open transactions and the most fenced transactional ids in /metrics; default: true unless the admin port hides ids from a caller who may read the metrics";
        read_only: bool = false, Switch, "reject changes and backups on the admin port";
        hosts: Vec<String> = "", Hosts,
            "host names by which a browser may reach the admin port, besides localhost and IP addresses";
        tls = false, Switch, "serve the admin port over HTTPS with the broker's certificate";
        tls_proxy = false, Switch,
            "a proxy ends TLS for the admin port and the console, so they accept passwords and the admin token over plain HTTP although every listener has TLS";
        client_auth = "none", CLIENT_AUTH, "whether the admin port asks for client certificates";
        [resolved] {
            /// The bearer token that allows everything.
            token: Option<Secret>,
            metrics_token: Option<Secret>,
            /// The token of the broker's own commands. Each startup generates one, and writes it to the data directory.
            local_token: Option<Secret>,
            /// Whether a password from another machine is refused, because it has crossed the network unencrypted.
            refuses_remote_passwords: bool,
            /// Set if the port uses HTTPS.
            tls: Option<TlsConfig>,
        }
    }

    [console: Console] {
        bind: ConsoleBind = "127.0.0.1:9645", AddressOrOff, "bind address of the web console";
        read_only, Switch,
            "reject changes in the console; default: true if the console is unsecured and not bound to a loopback address";
        hosts: Vec<String> = "", Hosts,
            "host names by which a browser may reach the console, besides localhost and IP addresses";
        tls = false, Switch, "serve the console over HTTPS with the broker's certificate";
        schema_registry, Parsed(Syntax::HttpUrl),
            "schema registry with Confluent's API, which the console uses to decode Avro, Protobuf and JSON Schema values";
        schema_registry_user, Parsed(Syntax::Text("a user's name")), "user name for the schema registry";
        schema_registry_password, PASSWORD,
            "password for the schema registry; it is sent as a bearer token if no user name is set";
        schema_registry_password_file, FILE, "file that contains the password for the schema registry";
        schema_registry_ca_file, FILE, "PEM CA certificates for the schema registry; default: the system's CAs";
        [resolved] {
            registry: Option<SchemaRegistry>,
            read_only: bool,
            /// Whether requests from other machines are refused, because a password would cross the network unencrypted.
            refuses_remote_passwords: bool,
            /// Set if the console uses HTTPS.
            tls: Option<TlsConfig>,
        }
    }

    tls.cert_file, STORE, "certificate chain of the broker, as PEM or PKCS#12; reloaded when it changes";
    tls.key_file, STORE, "private key of the broker, as PEM or PKCS#12";
    tls.key_password, PASSWORD, "password of tls.key_file, if it is an encrypted key or a PKCS#12 store";
    tls.key_password_file, FILE, "file that contains the password of tls.key_file";
    tls.client_ca_file, STORE, "trusted certificates of clients or of their CAs, as PEM or PKCS#12";
    tls.client_ca_password, PASSWORD, "password of tls.client_ca_file, if it is a PKCS#12 store";
    tls.client_ca_password_file, FILE, "file that contains the password of tls.client_ca_file";
    tls.client_auth = "none", CLIENT_AUTH, "whether SSL listeners ask for client certificates";
    tls.principal_rules = "DEFAULT", Parsed(Syntax::Text("Kafka's mapping rules")),
        "rules that map the subject of a client certificate to a user name";
    tls.versions = "TLSv1.2,TLSv1.3", Words(TLS_VERSIONS), "versions of TLS that are offered";
    tls.cipher_suites = "", Parsed(Syntax::Names), "IANA names of the cipher suites that may be offered; default: all";
    tls.dev_certs = false, Switch, "generate and use test certificates, stored in certs/ in the data directory";
    tls.dev_hosts = "", Parsed(Syntax::CertificateHosts), "additional host names for the test server certificate";

    /// The settings that all SASL listeners share, including re-authentication (KIP-368).
    [sasl: Sasl] {
        mechanisms, Parsed(Syntax::Mechanisms),
            "enabled SASL mechanisms; default: all, but OAUTHBEARER only if sasl.oauth.jwks is set";
        max_reauth_ms: i64 = 0, ms(0, YEARS), "time after which a client must re-authenticate; 0 for never";
        failure_delay_ms: i64 = 100, ms(0, INT), "delay of the response to a failed authentication";
        max_users: usize = 10_000, count("users", 1, INT), "maximum number of users with a stored password";
        oauth.jwks, Parsed(Syntax::Jwks), "JSON Web Key Set that verifies OAUTHBEARER tokens";
        oauth.ca_file, FILE, "PEM CA certificates for the JWKS URL; default: the system's CAs";
        oauth.issuer, Parsed(Syntax::Text("an issuer's name")),
            "value that a token's iss claim must have, or any; OAUTHBEARER needs it";
        oauth.audience = "", Parsed(Syntax::Names),
            "accepted values of a token's aud claim, or none for tokens without that claim; OAUTHBEARER needs it";
        oauth.subject_claim = "sub", Parsed(Syntax::Text("a claim's name")), "token claim with the user name";
        oauth.clock_skew_seconds = 30, count("seconds", 0, INT),
            "how far the token issuer's clock may differ from the broker's clock";
        oauth.refresh_ms = 300_000, ms(1_000, YEARS), "interval at which a JWKS URL is read";
        [resolved] {
            oauth: Option<OAuthConfig>,
        }
    }

    /// How requests are authorized.
    [acl: Authorizer] {
        enabled: bool = false, Switch, "enforce ACLs";
        super_users = "", Parsed(Syntax::Principals), "principals that bypass ACLs";
        allow_everyone_if_no_acl_found: bool = false, Switch, "allow all access to resources that have no ACL";
        max_acls: usize = 100_000, count("ACLs", 1, INT), "maximum number of stored ACLs";
        [resolved] {
            /// Principals that may do everything, such as `User:admin`.
            super_users: Vec<String>,
        }
    }

    users = "", Parsed(Syntax::Users), "users whose passwords are set at every startup; a user who is removed from here is deleted";
    users_file, FILE,
        "users to declare besides those in the setting users: a file of NAME:PASSWORD lines, or a directory with one file per user";
    acls = "", Parsed(Syntax::Acls), "ACLs that are added at every startup; an ACL that is removed from here is deleted";
    remove_undeclared: bool = false, Switch,
        "at every startup, also delete the undeclared users and ACLs that commands have created";
    durability: Durability = "strict", Choice(Durability::WORDS),
        "when a write is acknowledged; strict: after fsync; relaxed: before fsync";
    on_sync_failure: OnSyncFailure = "restart", Choice(OnSyncFailure::WORDS),
        "what the broker does when an fsync fails";

    [storage: Storage] {
        journal_bytes: i64 = 64 << 20, bytes(0, 1 << 30),
            "maximum size of a single node's journal (its write-ahead log), capped at 2% of the disk; 0 disables the journal";
        reserve_bytes: i64 = 64 << 20, bytes(0, 1 << 40),
            "space reserved for commits and aborts on a full disk, capped at 1% of the disk; 0 for none";
        low_free_bytes: i64 = -1, bytes(-1, 1 << 50),
            "free disk space below which records and new topics are rejected; -1 for 5% of the disk, up to 256 MiB; 0 disables the check";
        high_free_bytes: i64 = -1, bytes(-1, 1 << 50),
            "free disk space at which writes are accepted again; -1 for twice storage.low_free_bytes";
        scrub_interval_ms: i64 = 604_800_000, ms(0, YEARS),
            "interval of the scrub, a background check of all segments for damage; 0 disables the scrub";
        scrub_bytes_per_second: u64 = 8 << 20, bytes(1 << 16, i64::MAX),
            "maximum rate at which the scrub reads segments";
    }

    /// Cluster mode, which `cluster.database` switches on. See `docs/reference/cluster.md`.
    [cluster: Cluster] {
        database, Parsed(Syntax::SecretText("a URL such as postgres://USER:PASSWORD@HOST/DATABASE")),
            "PostgreSQL connection string (a URL or key=value pairs) with one or more hosts; setting it turns cluster mode on";
        database_file: Option<PathBuf>, FILE,
            "file that contains the PostgreSQL connection string; it is read for every new connection";
        database_password_file: Option<PathBuf>, FILE,
            "file that contains the database password or an IAM token; it is read for every new connection";
        database_ca_file: Option<PathBuf>, FILE, "PEM CA certificates for the database; default: the system's CAs";
        database_replication: DatabaseReplication = "standby", Choice(DatabaseReplication::WORDS),
            "how the database is replicated; standby: by a synchronous standby, without which no new cluster starts; storage: by the database's storage; none: not at all, for trials";
        database_needs_fsync: bool = true, Switch,
            "start no new cluster on a database with fsync = off, and report that as a problem; set false if its storage is durable without fsync, as on Neon";
        fence_in_doubt: bool = false, Switch,
            "fence all clients if the leader is lost and the next leader finds a database that was promoted from a replica or recovered from a backup; cluster.database_replication = none implies it";
        bucket: Option<String>, Parsed(Syntax::PlainUrl("s3://NAME/PREFIX or file:///DIRECTORY")),
            "bucket or shared directory in which the cluster stores its records and checkpoints";
        bucket_endpoint: Option<String>, Parsed(Syntax::PlainUrl("an http or https URL")),
            "address of the S3 service; default: Amazon S3";
        bucket_region: Option<String>, Parsed(Syntax::Text("a region's name")), "region of the bucket; default: AWS_REGION, or us-east-1";
        bucket_credentials: BucketCredentials = "keys", Choice(BucketCredentials::WORDS),
            "source of the bucket's credentials; keys and web-identity read the usual AWS_ variables; only instance contacts the machine's metadata service";
        bucket_keys_file: Option<PathBuf>, FILE,
            "file that contains the bucket's access keys, such as an AWS credentials file; it is read for every request";
        bucket_addressing: BucketAddressing = "auto", Choice(BucketAddressing::WORDS),
            "whether the bucket's name goes in a URL's path or its host name; auto uses the host name only for Amazon S3";
        bucket_deletes: BucketDeletes = "bulk", Choice(BucketDeletes::WORDS),
            "how objects are deleted; bulk: with DeleteObjects; single: with one request each, for a service that lacks DeleteObjects";
        bucket_checksums: bool = false, Switch, "send a SHA-256 checksum with each upload, which Object Lock demands";
        bucket_encryption: BucketEncryption = "default", Choice(BucketEncryption::WORDS),
            "server-side encryption that uploads ask for; with the value default, the bucket's own configuration applies";
        bucket_kms_key: Option<String>, Parsed(Syntax::Text("a key's id or ARN")),
            "KMS key for server-side encryption; setting it selects kms if cluster.bucket_encryption is default";
        bucket_customer_key_file: Option<PathBuf>, FILE,
            "file that contains a key for SSE-C in base64; if you lose the key, the objects cannot be read";
        node_id = "1", Parsed(Syntax::NodeId),
            "this broker's id, which must be unique in the cluster; the value ordinal stands for the Pod's ordinal plus one";
        rack: Option<String>, Parsed(Syntax::Text("a name")), kafka "broker.rack",
            "this broker's rack or zone; consumers with the same client.rack read from this broker";
        reads: Reads = "rack", Choice(Reads::WORDS),
            "where a consumer reads if no broker is in its rack; rack: from the leader; spread: from any broker, chosen by partition";
        database_bytes_per_second: u64 = 16 * MIB, bytes(0, 1 << 40),
            "rate up to which appends go through the database; above it, large appends and the small non-transactional appends of the busiest topics go directly to the bucket";
        bind, Address, "bind address for requests that other brokers forward; default: a listener's host and port 9646, or a free port";
        advertised, Advertised, "address at which the other brokers reach cluster.bind; default: the bind address or host name";
        relax_acls: bool = false, Switch, "let this broker lead although it enforces ACLs less strictly than the cluster has so far";
        lease_ms: i64 = 2_000, ms(1_000, INT), "how long the leader may be silent before a failover begins";
        checkpoint_interval_ms: i64 = 60_000, ms(100, 3_600_000),
            "interval between checkpoints, which copy the latest changes to the bucket";
        history_ms: i64 = 86_400_000, ms(60_000, YEARS),
            "how long earlier checkpoints and their records stay in the bucket, and so how far back a restore can go";
        cache_bytes: Option<u64>, bytes(32 * MIB, 1 << 50),
            "size of the broker's cache on its local disk; default: half of the free disk space, up to 10 GiB";
        journal_bytes: Option<u64>, bytes(16 * MIB, 1 << 40),
            "size limit of the journal in the database, at which new records are rejected; default: half of the cache size, up to 4 GiB";
        [resolved] {
            is_enabled: bool,
            /// The URL of the database.
            database: Option<Secret>,
            variables: BackEndVariables,
            node_id: i32,
            bind: HostPort,
            advertised: super::AdvertisedAddress,
        }
    }

    /// The defaults for topics. A topic's own configs override them.
    [topics: Topics] {
        // Only Metadata requests create topics (M-210).
        auto_create: bool, Switch, kafka "auto.create.topics.enable",
            "create a missing topic when a client requests its metadata";
        allow_delete: bool, Switch, kafka "delete.topic.enable", "allow clients to delete topics";
        accept_replication_factor: bool = false, Switch,
            "on a single node, accept a replication factor above 1 and create the topic with one replica";
        offer_ids: OfferIds = "auto", Choice(OfferIds::WORDS),
            "whether clients may name topics by id in requests for records and offsets; auto is the same as always";
        default_partitions: i32, count("partitions", 1, 10_000), kafka "num.partitions",
            "default partition count of a new topic";
        // A comma-separated list. With an empty list, records are never deleted.
        cleanup_policy: String, Words(&["delete", "compact"]), kafka "log.cleanup.policy",
            "how old records are removed; delete applies retention; compact keeps the latest record of each key";
        compression_type: String, Choice(CODECS), kafka "compression.type",
            "codec of stored batches; producer keeps the producer's codec";
        compression_gzip_level: i32, count("", -1, 9), kafka "compression.gzip.level",
            "level for recompressing with gzip; -1 for its default";
        compression_zstd_level: i32, count("", -131_072, 22), kafka "compression.zstd.level",
            "level for recompressing with zstd";
        isolation_level: IsolationLevel = "read_uncommitted", Choice(IsolationLevel::WORDS),
            "with read_committed, no consumer receives records of aborted or open transactions, whatever it asks for";
        segment_bytes: i64, bytes(MIB, INT), kafka "log.segment.bytes", "size at which a log segment is rolled";
        segment_ms: i64, ms(1, i64::MAX), kafka "log.roll.ms", "age at which a log segment is rolled";
        segment_jitter_ms: i64, ms(0, i64::MAX), kafka "log.roll.jitter.ms",
            "maximum jitter subtracted from topics.segment_ms";
        segment_index_bytes: i64, bytes(4, INT), kafka "log.index.size.max.bytes",
            "index size at which a log segment is rolled";
        index_interval_bytes: i64, bytes(0, INT), kafka "log.index.interval.bytes",
            "log bytes between two offset index entries";
        // The limit applies to a whole batch (T-331).
        max_message_bytes: i64, bytes(1_024, INT), kafka "message.max.bytes", "maximum size of a record batch";
        message_timestamp_type: String, Choice(&["CreateTime", "LogAppendTime"]), kafka "log.message.timestamp.type",
            "source of record timestamps";
        message_timestamp_before_max_ms: i64, ms(0, i64::MAX), kafka "log.message.timestamp.before.max.ms",
            "how far a timestamp may be in the past";
        message_timestamp_after_max_ms: i64, ms(0, i64::MAX), kafka "log.message.timestamp.after.max.ms",
            "how far a timestamp may be in the future";
        retention_ms: i64, Age, kafka "log.retention.ms", "age after which log segments are deleted";
        retention_bytes: i64, bytes(-1, i64::MAX), kafka "log.retention.bytes",
            "bytes retained per partition; -1 for no limit";
        retention_check_interval_ms: i64, ms(1, YEARS), kafka "log.retention.check.interval.ms",
            "interval between retention checks";
        delete_retention_ms: i64, ms(0, i64::MAX), kafka "log.cleaner.delete.retention.ms",
            "how long compaction keeps a tombstone";
        min_cleanable_dirty_ratio: Ratio, Accepts::Ratio, kafka "log.cleaner.min.cleanable.ratio",
            "fraction of a log that must be uncompacted before the log is compacted again";
        min_compaction_lag_ms: i64, ms(0, i64::MAX), kafka "log.cleaner.min.compaction.lag.ms",
            "minimum age of a record before compaction may remove it";
        max_compaction_lag_ms: i64, ms(1, i64::MAX), kafka "log.cleaner.max.compaction.lag.ms",
            "age of an uncompacted record at which its log becomes due for compaction";
        compaction_check_interval_ms: i64, ms(1, YEARS), kafka "log.cleaner.backoff.ms",
            "interval between checks for logs to compact";
        compaction_bytes_per_second: u64 = 0, bytes(0, i64::MAX), "how fast compaction may read; 0 for no limit";
        compaction_busy_percent: u32 = 15, count("", 1, 100),
            "percentage of the time that compaction may run while transactions are being committed; compaction takes more if it falls behind";
    }

    create_topics: Vec<DeclaredTopic> = "", Accepts::Topics, "topics that startup creates, or updates if their declaration has changed";
    group_configs: DeclaredGroupConfigs = "", Parsed(Syntax::GroupConfigs), "configs that every startup sets on groups, such as their audit rules";

    [transactions: Transactions] {
        version: i16 = 1, count("", 1, 2),
            "transaction protocols that clients may use; 1: the classic protocol; 2: also the protocol of KIP-890";
        max_timeout_ms: i64, ms(1, INT), kafka "transaction.max.timeout.ms",
            "maximum transaction.timeout.ms that a producer may request";
        max_timeout_ms_by_prefix: Vec<IdPrefixTimeout> = "", Parsed(Syntax::PrefixTimeouts),
            "overrides transactions.max_timeout_ms for transactional ids with a given prefix; the longest matching prefix applies";
        // An unused transactional id expires after this time (T-612).
        id_expiration_ms: i64, ms(1, YEARS), kafka "transactional.id.expiration.ms",
            "idle time after which a transactional id expires";
        id_check_interval_ms: i64, ms(1, YEARS), kafka "transaction.remove.expired.transaction.cleanup.interval.ms",
            "interval between checks for expired transactional ids; groups.offsets_retention_check_interval_ms applies instead if it is shorter";
        max_ids: usize = 1_000_000, count("ids", 1, INT), "maximum number of transactional ids";
        history: bool = true, Switch,
            "record the outcome, input and output of every transaction in the topic __transactions";
    }

    /// Limits of consumer groups (G-402).
    [groups: Groups] {
        max_groups: usize = 1_000_000, count("groups", 1, INT), "maximum number of consumer groups";
        offsets_skip_markers: bool = false, Switch,
            "OffsetFetch steps over the transaction markers that directly follow a committed offset, so that tools such as KEDA compute a lag of 0";
        protocols: Vec<String>, Words(&["classic", "consumer", "share", "streams"]),
            kafka "group.coordinator.rebalance.protocols",
            "enabled group protocols; leave out consumer or streams to refuse clients with that group.protocol; classic and share are always enabled";
        min_session_timeout_ms: i32, ms(1, INT), kafka "group.min.session.timeout.ms",
            "minimum session.timeout.ms that a consumer may request";
        max_session_timeout_ms: i32, ms(1, INT), kafka "group.max.session.timeout.ms",
            "maximum session.timeout.ms that a consumer may request";
        // How long an empty group waits for more members before its first generation (G-433).
        initial_rebalance_delay_ms: i32, ms(0, INT), kafka "group.initial.rebalance.delay.ms",
            "delay of an empty group's first rebalance";
        // This and the next apply to members with `group.protocol=consumer`, which cannot choose their own (G-502).
        consumer_session_timeout_ms: i32, ms(1, INT), kafka "group.consumer.session.timeout.ms",
            "session timeout of consumers with group.protocol=consumer";
        consumer_heartbeat_interval_ms: i32, ms(1, INT), kafka "group.consumer.heartbeat.interval.ms",
            "heartbeat interval of consumers with group.protocol=consumer, capped at a third of their session timeout";
        // A full group refuses new members (G-418).
        max_size: usize, count("members", 1, INT), kafka "group.max.size", "maximum number of members in a group";
        consumer_max_size: Option<usize>, count("members", 1, INT), kafka "group.consumer.max.size",
            "maximum number of members in a group with group.protocol=consumer; default: groups.max_size";
        consumer_assignors: Vec<String>, Words(&["uniform", "range"]), kafka "group.consumer.assignors",
            "assignors that members with group.protocol=consumer may choose; the first is the default";
        consumer_migration_policy: MigrationPolicy, Choice(MigrationPolicy::WORDS),
            kafka "group.consumer.migration.policy", "whether a group with members may change to and from group.protocol=consumer";
        share_session_timeout_ms: Option<i32>, ms(1_000, 3_600_000), kafka "group.share.session.timeout.ms",
            "session timeout in a share group; default: groups.consumer_session_timeout_ms";
        share_heartbeat_interval_ms: Option<i32>, ms(100, 1_200_000), kafka "group.share.heartbeat.interval.ms",
            "heartbeat interval in a share group; default: groups.consumer_heartbeat_interval_ms";
        share_record_lock_duration_ms: i32, ms(1_000, 3_600_000), kafka "group.share.record.lock.duration.ms",
            "time that a member of a share group has to acknowledge a record";
        share_delivery_count_limit: i16, count("deliveries", 2, 25), kafka "group.share.delivery.count.limit",
            "maximum number of times that a share group delivers a record";
        share_partition_max_record_locks: i32, count("records", 100, 10_000), kafka "group.share.partition.max.record.locks",
            "number of records that a share group may read beyond its oldest unfinished record in a partition";
        dead_letter_prefix: String, Parsed(Syntax::Prefix), kafka "errors.deadletterqueue.topic.name.prefix",
            "prefix that the name of a dead-letter topic must have; an empty prefix allows any name";
        dead_letter_auto_create: bool, Switch, kafka "errors.deadletterqueue.auto.create.topics.enable",
            "create a share group's dead-letter topic if it is missing";
        share_max_size: Option<usize>, count("members", 1, 1_000), kafka "group.share.max.size",
            "maximum number of members in a share group; default: groups.max_size, up to 1000";
        share_max_sessions: usize, count("sessions", 1, 100_000), kafka "group.share.max.share.sessions",
            "maximum number of share sessions in all share groups together; each member that fetches has one session";
        streams_session_timeout_ms: Option<i32>, ms(1_000, 3_600_000), kafka "group.streams.session.timeout.ms",
            "session timeout in a streams group; default: groups.consumer_session_timeout_ms";
        streams_heartbeat_interval_ms: Option<i32>, ms(100, 1_200_000), kafka "group.streams.heartbeat.interval.ms",
            "heartbeat interval in a stable streams group; default: groups.consumer_heartbeat_interval_ms";
        streams_standby_replicas: u8, count("standbys", 0, 8), kafka "group.streams.num.standby.replicas",
            "number of standby replicas of each stateful task in a streams group";
        streams_initial_rebalance_delay_ms: Option<i32>, ms(0, INT), kafka "group.streams.initial.rebalance.delay.ms",
            "delay of an empty streams group's first assignment; default: groups.initial_rebalance_delay_ms";
        streams_task_offset_interval_ms: i32, ms(1_000, 3_600_000), kafka "group.streams.task.offset.interval.ms",
            "interval at which the members of a streams group report their changelog offsets";
        streams_acceptable_recovery_lag: i64, count("records", 0, i64::MAX), kafka "group.streams.acceptable.recovery.lag",
            "changelog lag up to which the members of a streams group count a task as caught up";
        streams_max_size: Option<usize>, count("members", 1, INT), kafka "group.streams.max.size",
            "maximum number of members in a streams group; default: groups.max_size";
        consumer_min_session_timeout_ms: i32, ms(1_000, 3_600_000), kafka "group.consumer.min.session.timeout.ms",
            "lowest value allowed for the group config consumer.session.timeout.ms";
        consumer_max_session_timeout_ms: i32, ms(1_000, 3_600_000), kafka "group.consumer.max.session.timeout.ms",
            "highest value allowed for the group config consumer.session.timeout.ms";
        consumer_min_heartbeat_interval_ms: i32, ms(100, 1_200_000), kafka "group.consumer.min.heartbeat.interval.ms",
            "lowest value allowed for the group config consumer.heartbeat.interval.ms";
        consumer_max_heartbeat_interval_ms: i32, ms(100, 1_200_000), kafka "group.consumer.max.heartbeat.interval.ms",
            "highest value allowed for the group config consumer.heartbeat.interval.ms";
        share_min_session_timeout_ms: i32, ms(1_000, 3_600_000), kafka "group.share.min.session.timeout.ms",
            "lowest value allowed for the group config share.session.timeout.ms";
        share_max_session_timeout_ms: i32, ms(1_000, 3_600_000), kafka "group.share.max.session.timeout.ms",
            "highest value allowed for the group config share.session.timeout.ms";
        share_min_heartbeat_interval_ms: i32, ms(100, 1_200_000), kafka "group.share.min.heartbeat.interval.ms",
            "lowest value allowed for the group config share.heartbeat.interval.ms";
        share_max_heartbeat_interval_ms: i32, ms(100, 1_200_000), kafka "group.share.max.heartbeat.interval.ms",
            "highest value allowed for the group config share.heartbeat.interval.ms";
        share_min_record_lock_duration_ms: i32, ms(1_000, 3_600_000), kafka "group.share.min.record.lock.duration.ms",
            "lowest value allowed for the group config share.record.lock.duration.ms";
        share_max_record_lock_duration_ms: i32, ms(1_000, 3_600_000), kafka "group.share.max.record.lock.duration.ms",
            "highest value allowed for the group config share.record.lock.duration.ms";
        share_min_delivery_count_limit: i32, count("deliveries", 2, 25), kafka "group.share.min.delivery.count.limit",
            "lowest value allowed for the group config share.delivery.count.limit";
        share_max_delivery_count_limit: i32, count("deliveries", 2, 25), kafka "group.share.max.delivery.count.limit",
            "highest value allowed for the group config share.delivery.count.limit";
        share_min_partition_max_record_locks: i32, count("records", 100, 10_000), kafka "group.share.min.partition.max.record.locks",
            "lowest value allowed for the group config share.partition.max.record.locks";
        share_max_partition_max_record_locks: i32, count("records", 100, 10_000), kafka "group.share.max.partition.max.record.locks",
            "highest value allowed for the group config share.partition.max.record.locks";
        streams_min_session_timeout_ms: i32, ms(1_000, 3_600_000), kafka "group.streams.min.session.timeout.ms",
            "lowest value allowed for the group config streams.session.timeout.ms";
        streams_max_session_timeout_ms: i32, ms(1_000, 3_600_000), kafka "group.streams.max.session.timeout.ms",
            "highest value allowed for the group config streams.session.timeout.ms";
        streams_min_heartbeat_interval_ms: i32, ms(100, 1_200_000), kafka "group.streams.min.heartbeat.interval.ms",
            "lowest value allowed for the group config streams.heartbeat.interval.ms";
        streams_max_heartbeat_interval_ms: i32, ms(100, 1_200_000), kafka "group.streams.max.heartbeat.interval.ms",
            "highest value allowed for the group config streams.heartbeat.interval.ms";
        streams_max_standby_replicas: i32, count("standbys", 0, 8), kafka "group.streams.max.standby.replicas",
            "highest value allowed for the group config streams.num.standby.replicas";
        // The offsets of an empty group expire after this time (O-642).
        offsets_retention_minutes: i32, count("minutes", 1, INT), kafka "offsets.retention.minutes",
            "retention of an empty group's offsets";
        offsets_retention_check_interval_ms: i64, ms(1, YEARS), kafka "offsets.retention.check.interval.ms",
            "interval between checks for expired offsets and transactional ids";
        audit_interval_ms: i64 = 10_000, ms(10, 3_600_000), "interval between the checks of a stored audit rule";
        // Despite the name, the length is counted in UTF-16 code units (O-614).
        offset_metadata_max_bytes: usize, bytes(0, INT), kafka "offset.metadata.max.bytes",
            "maximum size of the metadata of a committed offset";
    }

    [producers: Producers] {
        // A partition drops an idle producer's sequence numbers after this time (T-611).
        id_expiration_ms: i64, ms(1, YEARS), kafka "producer.id.expiration.ms",
            "idle time after which a partition drops a producer's state";
        id_check_interval_ms: i64, ms(1, YEARS), kafka "producer.id.expiration.check.interval.ms",
            "interval between checks for producers that have been idle for producers.id_expiration_ms";
        max_ids: usize = 1_000_000, count("ids", 1, INT), "maximum number of producer ids tracked per partition";
    }

    /// The limits that bound the resources that clients can use.
    [net: Net] {
        // The limit covers all listeners together (V-142).
        max_connections: usize, count("connections", 1, 1_000_000), kafka "max.connections",
            "maximum number of connections on all listeners";
        max_connections_per_ip: usize = 1_000_000, count("connections", 1, INT),
            "maximum number of connections per IP address";
        max_connections_by_ip: Vec<(String, usize)> = "", Parsed(Syntax::AddressLimits),
            "overrides net.max_connections_per_ip for given addresses; a limit of 0 refuses the address; host names are resolved at startup";
        max_connections_per_second: i64, count("connections", 1, INT), kafka "max.connection.creation.rate",
            "rate at which all listeners together accept connections";
        offload: Offload = "auto", Choice(Offload::WORDS),
            "whether other cores take over work from the thread that runs small requests; auto does so on four or more cores while that thread is busy";
        quota_windows: i64, count("windows", 1, 1_000), kafka "quota.window.num",
            "number of quota windows; with 11 windows of one second, a client that was idle may use 10 seconds of its quota at once";
        quota_window_seconds: i64, count("seconds", 1, 3_600), kafka "quota.window.size.seconds",
            "length of a quota window";
        max_unauthenticated_bytes: usize = 65_536, bytes(1_024, INT), "maximum request size before authentication";
        authentication_timeout_ms: i64 = 10_000, ms(1, INT), "time limit for the TLS and SASL handshakes";
        // The maximum size of a request frame (V-101).
        max_request_bytes: usize, bytes(16_384, INT), kafka "socket.request.max.bytes", "maximum request size";
        // All connections share this budget. While it is used up, sockets are not read.
        request_memory_bytes: usize, bytes(MIB, 1 << 42), kafka "queued.max.request.bytes",
            "total memory for requests in flight";
        // A connection without traffic is closed after this time (V-141).
        idle_timeout_ms: i64, ms(1_000, INT), kafka "connections.max.idle.ms",
            "idle time after which a connection is closed";
        max_fetch_bytes: usize, bytes(1_024, 57_671_680), kafka "fetch.max.bytes",
            "maximum size of the records in a Fetch response; the first batch is sent even if it is larger";
        max_fetch_sessions: usize, count("sessions", 0, INT), kafka "max.incremental.fetch.session.cache.slots",
            "maximum number of fetch sessions";
        max_described_partitions: usize, count("partitions", 1, 10_000), kafka "max.request.partition.size.limit",
            "maximum number of partitions in a DescribeTopicPartitions response";
        max_telemetry_bytes: usize, bytes(1, MAX_PUSH_BYTES as i64), kafka "telemetry.max.bytes", "maximum size of the metrics that a client pushes";
    }

    /// The memory limit and the budgets. `budgets.rs` lowers their defaults if less memory is available.
    [memory: Memory] {
        // After loading, this is the configured or detected limit, or 0 if it is unknown.
        limit_bytes: i64 = 0, bytes(0, 1 << 50),
            "memory limit from which the memory budgets are derived; 0 uses the cgroup's limit or the machine's memory";
        answer_bytes: usize = 256 << 20, bytes(MIB, 1 << 42), "total memory for the records in Fetch responses";
        decoding_bytes: usize = 128 << 20, bytes(MIB, 1 << 42),
            "total memory for decoded requests; requests that wait have a second budget of the same size";
        unpacking_bytes: usize = 192 << 20, bytes(MIB, 1 << 42),
            "total memory for decompressing and recompressing batches";
        session_bytes: usize = 64 << 20, bytes(MIB, 1 << 42), "total memory for fetch sessions";
        state_bytes: usize = 4_i64 << 30, bytes(MIB, 1 << 42),
            "total memory for topics, groups, offsets, transactional ids and ACLs";
        compaction_bytes: usize = 128 << 20, bytes(MIB, INT), "memory for the keys of one pass of compaction";
    }

    /// The settings of the broker's diagnostic log.
    [log: Log] {
        format: LogFormat = "text", Choice(LogFormat::WORDS), "format of the broker's log output";
        level: String = "info", Level, "log level, optionally per module";
        max_lines_per_second: u32 = 1_000, count("lines", 0, INT), "rate limit of the log output; 0 for no limit";
    }

    /// Traces of requests and transactions, sent to an OpenTelemetry collector.
    [tracing: Tracing] {
        endpoint: Option<CollectorEndpoint>, Accepts::Endpoint,
            "OpenTelemetry collector that receives traces; default: tracing is off";
        // `None` leaves sampling to `OTEL_TRACES_SAMPLER`.
        sample_ratio: Option<Ratio>, Accepts::Ratio, "fraction of requests and transactions traced; default: all";
    }

    [faults: Faults] {
        enabled: bool = false, Switch, "allow fault injection for testing applications; never enable it in production";
    }
}

choices! {
    /// When the HTTP ports require a credential.
    AdminAuth {
        /// Like `Required` if [`Config::is_secured`], and otherwise like `Off`.
        Auto = "auto",
        /// Clients need a credential except on loopback.
        Required = "required",
        /// Clients need a credential on loopback too.
        Always = "always",
        /// Clients never need a credential.
        Off = "off",
    }

    /// Kafka's `ssl.client.auth`.
    ClientAuth {
        /// Clients are not asked for a certificate.
        None = "none",
        /// A client without a certificate is anonymous.
        Requested = "requested",
        /// A client without a certificate is refused.
        Required = "required",
    }

    /// What an acknowledgment guarantees. See `docs/reference/durability.md`.
    Durability {
        /// Acknowledged writes survive a power loss.
        Strict = "strict",
        /// Writes are acknowledged once they are in the page cache, as in Kafka.
        Relaxed = "relaxed",
    }

    /// The reaction to a failed fsync, which is never retried.
    OnSyncFailure {
        /// The broker restarts itself and recovers.
        Restart = "restart",
        /// The process exits, so that a supervisor can restart it.
        Exit = "exit",
    }

    /// How the database survives the loss of its machine.
    DatabaseReplication {
        /// A synchronous standby has every commit.
        Standby = "standby",
        /// The storage below PostgreSQL is replicated.
        Storage = "storage",
        None = "none",
    }

    /// Which broker serves a consumer that has none in its rack.
    Reads {
        /// The leader does.
        Rack = "rack",
        Spread = "spread",
    }

    /// Where the keys for the bucket come from.
    BucketCredentials {
        Keys = "keys",
        WebIdentity = "web-identity",
        Instance = "instance",
    }

    /// Where a request has the bucket's name.
    BucketAddressing {
        Auto = "auto",
        Path = "path",
        VirtualHost = "virtual-host",
    }

    /// How many objects one request deletes.
    BucketDeletes {
        Bulk = "bulk",
        Single = "single",
    }

    /// The server-side encryption that an upload asks for.
    BucketEncryption {
        Default = "default",
        S3 = "s3",
        Kms = "kms",
        Dsse = "dsse",
    }

    IsolationLevel {
        ReadUncommitted = "read_uncommitted",
        ReadCommitted = "read_committed",
    }

    /// Which clients are offered the versions of requests that have topic ids.
    OfferIds {
        /// All except those that stop for good when the id of a topic changes.
        Auto = "auto",
        Always = "always",
        Never = "never",
    }

    /// When the thread of the rounds leaves the connections and the coordinator to other threads.
    Offload {
        Auto = "auto",
        Always = "always",
        Never = "never",
    }

    /// The directions in which a group with members may change its protocol.
    MigrationPolicy {
        Bidirectional = "bidirectional",
        Upgrade = "upgrade",
        Downgrade = "downgrade",
        Disabled = "disabled",
    }

    LogFormat {
        Text = "text",
        Json = "json",
    }
}
