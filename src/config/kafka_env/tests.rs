use crate::kafka_names::{ALIASES, properties};
use crate::table::find;
use crate::tests::{env, load, shown};

/// Variables, a setting, its value.
const READ: &[(&[&str], &str, &str)] = &[
    (&["KAFKA_LOG_RETENTION_HOURS=-1"], "topics.retention_ms", "-1"),
    (&["KAFKA_LOG_RETENTION_HOURS=24"], "topics.retention_ms", "86400000"),
    (&["KAFKA_LOG_RETENTION_MINUTES=-1", "KAFKA_LOG_RETENTION_HOURS=24"], "topics.retention_ms", "-1"),
    (&["KAFKA_LOG_RETENTION_MINUTES=90", "KAFKA_LOG_RETENTION_HOURS=24"], "topics.retention_ms", "5400000"),
    (
        &["KAFKA_LOG_RETENTION_MS=7", "KAFKA_LOG_RETENTION_MINUTES=90", "KAFKA_LOG_RETENTION_HOURS=-1"],
        "topics.retention_ms",
        "7",
    ),
    (&["KAFKA_LOG_RETENTION_MS=-2"], "topics.retention_ms", "-1"),
    (&["KAFKA_LOG_RETENTION_MS= \"-1\" "], "topics.retention_ms", "-1"),
    (&["KAFKA_LOG_RETENTION_BYTES=-1"], "topics.retention_bytes", "-1"),
    (&["KAFKA_LOG_CLEANUP_POLICY=compact"], "topics.cleanup_policy", "compact"),
    (&["KAFKA_LOG_CLEANUP_POLICY= compact , delete"], "topics.cleanup_policy", "compact,delete"),
    (&["KAFKA_LOG_CLEANUP_POLICY= "], "topics.cleanup_policy", "delete"),
    (&["KAFKA_LOG_CLEANUP_POLICY=\"\""], "topics.cleanup_policy", "delete"),
    (&["ONCELOG_TOPICS__CLEANUP_POLICY=' '"], "topics.cleanup_policy", "delete"),
    (&["KAFKA_LOG_DIRS=\"/x/vol\""], "data_dir", "/x/vol"),
    (&["KAFKA_LOG_DIRS=' /x/vol '"], "data_dir", "/x/vol"),
    (&["KAFKA_LOG_DIR= /x/vol"], "data_dir", "/x/vol"),
    (&["ONCELOG_DATA_DIR='/x/my vol'"], "data_dir", "/x/my vol"),
    (&["KAFKA_LOG_ROLL_HOURS=1"], "topics.segment_ms", "3600000"),
    (&["KAFKA_LOG_ROLL_HOURS=1", "KAFKA_LOG_ROLL_MS=5000"], "topics.segment_ms", "5000"),
    (&["KAFKA_LOG_ROLL_JITTER_HOURS=0"], "topics.segment_jitter_ms", "0"),
    (&["KAFKA_LOG_MESSAGE_TIMESTAMP_TYPE=LogAppendTime"], "topics.message_timestamp_type", "LogAppendTime"),
    (&["KAFKA_LOG_MESSAGE_TIMESTAMP_DIFFERENCE_MAX_MS=9"], "topics.message_timestamp_before_max_ms", "9"),
    (
        &["KAFKA_LOG_MESSAGE_TIMESTAMP_DIFFERENCE_MAX_MS=9", "KAFKA_LOG_MESSAGE_TIMESTAMP_AFTER_MAX_MS=8"],
        "topics.message_timestamp_after_max_ms",
        "8",
    ),
    (&["KAFKA_OFFSETS_RETENTION_MINUTES=43200"], "groups.offsets_retention_minutes", "43200"),
    (&["KAFKA_COMPRESSION_TYPE=zstd"], "topics.compression_type", "zstd"),
    (&["KAFKA_COMPRESSION_ZSTD_LEVEL=-7"], "topics.compression_zstd_level", "-7"),
    (&["KAFKA_AUTO_CREATE_TOPICS_ENABLE=True"], "topics.auto_create", "true"),
    (&["KAFKA_AUTO_CREATE_TOPICS_ENABLE=FALSE "], "topics.auto_create", "false"),
    (&["KAFKA_DELETE_TOPIC_ENABLE='false'"], "topics.allow_delete", "false"),
    (&["KAFKA_NUM_PARTITIONS=\"3\""], "topics.default_partitions", "3"),
    (&["KAFKA_CFG_NUM_PARTITIONS=4"], "topics.default_partitions", "4"),
    (&["KAFKA_CFG_NUM_PARTITIONS=4", "KAFKA_NUM_PARTITIONS=5"], "topics.default_partitions", "5"),
    (&["KAFKA_CFG_LOG_RETENTION_HOURS=2"], "topics.retention_ms", "7200000"),
    (&["KAFKA_CONNECTIONS_MAX_IDLE_MS=-1"], "net.idle_timeout_ms", "2147483647"),
    (&["KAFKA_QUEUED_MAX_REQUEST_BYTES=-1"], "net.request_memory_bytes", "268435456"),
    // Changing one limit moves the limits that depend on it.
    (&["KAFKA_MESSAGE_MAX_BYTES=200000000"], "topics.max_message_bytes", "200000000"),
    (&["KAFKA_MESSAGE_MAX_BYTES=200000000"], "net.max_request_bytes", "201048576"),
    (&["KAFKA_MESSAGE_MAX_BYTES=2147483647"], "net.request_memory_bytes", "2147483647"),
    (&["KAFKA_GROUP_MIN_SESSION_TIMEOUT_MS=2000000"], "groups.max_session_timeout_ms", "2000000"),
    (&["KAFKA_GROUP_MAX_SESSION_TIMEOUT_MS=5000"], "groups.min_session_timeout_ms", "5000"),
    (&["KAFKA_SOCKET_REQUEST_MAX_BYTES=500000"], "topics.max_message_bytes", "500000"),
    (&["KAFKA_CREATE_TOPICS=a:1:1,b"], "create_topics", "a,b"),
    (&["KAFKA_CREATE_TOPICS=a:1:1;b", "KAFKA_CREATE_TOPICS_SEPARATOR=;"], "create_topics", "a,b"),
    (&["KAFKA_CREATE_TOPICS=a:1:1:compact,delete|b", "KAFKA_CREATE_TOPICS_SEPARATOR='|'"], "create_topics", "a,b"),
    (&["KAFKA_CREATE_TOPICS=a:1:1 b-c:1:1", "KAFKA_CREATE_TOPICS_SEPARATOR= "], "create_topics", "a,b-c"),
    (&["KAFKA_CREATE_TOPICS=a:1:1\nn:1:1\n", "KAFKA_CREATE_TOPICS_SEPARATOR=$'\\n'"], "create_topics", "a,n"),
    (&["KAFKA_CREATE_TOPICS=a:1:1\nn:1:1\n", "KAFKA_CREATE_TOPICS_SEPARATOR=$$'\\n'"], "create_topics", "a,n"),
    (&["KAFKA_CREATE_TOPICS=a:1:1\nn:1:1", "KAFKA_CREATE_TOPICS_SEPARATOR=\n"], "create_topics", "a,n"),
    (&["KAFKA_CREATE_TOPICS=a:1:1\nn:1:1", "KAFKA_CREATE_TOPICS_SEPARATOR=$'\n'"], "create_topics", "a,n"),
    (&["KAFKA_CREATE_TOPICS=a,b", "KAFKA_CREATE_TOPICS_SEPARATOR="], "create_topics", "a,b"),
];

#[test]
fn values_are_read_as_kafka_reads_them() {
    for (vars, key, value) in READ {
        let loaded = env(vars).unwrap_or_else(|error| panic!("{vars:?}: {error}"));
        let line = shown(&loaded, key);
        assert_eq!(line.rsplit_once(" (").unwrap().0, *value, "{vars:?}");
        assert!(loaded.notes.is_empty(), "{vars:?}: {:?}", loaded.notes);
    }
}

/// Variables → the end of each note.
const NOTED: &[(&[&str], &[&str])] = &[
    (
        &["KAFKA_LOG_SEGMENT_BYTES=16384"],
        &["KAFKA_LOG_SEGMENT_BYTES is 16384: 1048576 is used, the nearest supported value"],
    ),
    (
        &["KAFKA_LOG_RETENTION_MS=-1", "KAFKA_LOG_RETENTION_HOURS=0"],
        &[
            "or -1 for no limit; it has no effect now, because topics.retention_ms comes from env KAFKA_LOG_RETENTION_MS",
        ],
    ),
    (&["ONCELOG_DATA_DIR=/x", "KAFKA_LOG_DIRS=/a,/b"], &["because data_dir comes from env ONCELOG_DATA_DIR"]),
    (&["ONCELOG_TOPICS__RETENTION_MS=-1", "KAFKA_LOG_RETENTION_HOURS=0"], &["from env ONCELOG_TOPICS__RETENTION_MS"]),
    (&["KAFKA_MAX_CONNECTIONS=2147483647"], &["1000000 is used, the nearest supported value"]),
    (
        &["KAFKA_MESSAGE_MAX_BYTES=200000000", "KAFKA_SOCKET_REQUEST_MAX_BYTES=104857600"],
        &[": 104857600 is used for both"],
    ),
    (
        &["KAFKA_NUM_IO_THREADS=8", "KAFKA_CFG_NUM_NETWORK_THREADS=3", "KAFKA_LOG_CLEANER_THREADS=1"],
        &["are ignored: KAFKA_LOG_CLEANER_THREADS, KAFKA_NUM_IO_THREADS, KAFKA_CFG_NUM_NETWORK_THREADS"],
    ),
    (
        &["KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer"],
        &["are ignored: KAFKA_AUTHORIZER_CLASS_NAME", "clients may do everything"],
    ),
];

#[test]
fn adjusted_and_ignored_values_cause_a_warning() {
    for (vars, ends) in NOTED {
        let notes = env(vars).unwrap_or_else(|error| panic!("{vars:?}: {error}")).notes;
        assert_eq!(notes.len(), ends.len(), "{notes:?}");
        for (note, end) in notes.iter().zip(*ends) {
            assert!(note.ends_with(end), "{note}");
        }
    }
}

/// Retention values are never clamped or guessed.
#[test]
fn invalid_retention_fails_startup() {
    for (var, expected) in [
        ("KAFKA_LOG_RETENTION_HOURS=week", "is \"week\": write a whole number of hours, 1 or more, or -1 for no limit"),
        ("KAFKA_LOG_RETENTION_MINUTES=0", "is \"0\": write a whole number of minutes, 1 or more, or -1 for no limit"),
        ("KAFKA_LOG_RETENTION_MS=0", "write a whole number of milliseconds, 1 or more, or -1 for no limit"),
        ("KAFKA_LOG_RETENTION_HOURS=1e3", "is \"1e3\": write a whole number of hours, 1 or more, or -1 for no limit"),
        ("KAFKA_LOG_ROLL_HOURS=-1", "is \"-1\": write a whole number of hours, 1 or more"),
        ("KAFKA_LOG_RETENTION_BYTES=1GB", "write a whole number of bytes, -1 or more"),
        ("KAFKA_LOG_CLEANUP_POLICY=forever", "write delete or compact, or both with a comma between them"),
        ("KAFKA_LOG_CLEANUP_POLICY=delete,delete", "write delete or compact, or both with a comma between them"),
        ("KAFKA_OFFSETS_RETENTION_MINUTES=0", "write a whole number of minutes from 1 to 2147483647"),
        ("KAFKA_TRANSACTIONAL_ID_EXPIRATION_MS=0", "write a whole number of milliseconds from 1 to 315360000000"),
    ] {
        let error = env(&[var]).map(|_| "accepted").unwrap_err().to_string();
        assert!(error.ends_with(expected) && error.contains(var.split_once('=').unwrap().0), "{var}: {error}");
    }
}

/// These variables are common in single-node compose files.
#[test]
fn common_irrelevant_variables_cause_no_warning() {
    let vars = [
        "CLUSTER_ID=MkU3OEVBNTcwNTJENDM2Qk",
        "KAFKA_BROKER_ID=1",
        "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093",
        "KAFKA_CFG_NODE_ID=0",
        "KAFKA_CFG_PROCESS_ROLES=controller,broker",
        "KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE=false",
        "KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093",
        "KAFKA_DEFAULT_REPLICATION_FACTOR=1",
        "KAFKA_HEAP_OPTS=-Xmx512M",
        "KAFKA_JMX_PORT=9101",
        "KAFKA_JVM_PERFORMANCE_OPTS=-server",
        "KAFKA_KRAFT_CLUSTER_ID=x",
        "KAFKA_LOG4J_ROOT_LOGLEVEL=WARN",
        "KAFKA_METRIC_REPORTERS=io.confluent.metrics.reporter.ConfluentMetricsReporter",
        "KAFKA_MIN_INSYNC_REPLICAS=1",
        "KAFKA_NODE_ID=1",
        "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1",
        "KAFKA_OPTS=-Djava.net.preferIPv4Stack=true",
        "KAFKA_PROCESS_ROLES=broker,controller",
        "KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1",
        "KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1",
        "KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181",
    ];
    let loaded = env(&vars).unwrap();
    assert!(loaded.notes.is_empty(), "{:?}", loaded.notes);
    assert_eq!(loaded.config, crate::Config::builtin());
}

#[test]
fn names_lead_to_settings() {
    for (property, key) in properties().into_iter().chain(ALIASES.iter().map(|(property, key, _)| (*property, *key))) {
        assert!(find(key).is_some(), "{property} {key}");
    }
    let file = "[topics]\nretention_ms = 5";
    let loaded =
        load(&["KAFKA_LOG_RETENTION_HOURS=1", "ONCELOG_TOPICS__SEGMENT_MS=3", "KAFKA_LOG_ROLL_MS=2"], file, &[]);
    let config = loaded.unwrap().config;
    assert_eq!((config.topics.retention_ms, config.topics.segment_ms), (3_600_000, 3));
}

#[test]
fn variables_of_a_kafka_cluster_are_refused_or_cause_one_warning() {
    for var in [
        "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093",
        "KAFKA_CONTROLLER_QUORUM_VOTERS='1@a:9093, 2@b:9093, 3@c:9093'",
        "KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:9093,b:9093",
    ] {
        let error = env(&[var]).unwrap_err().0;
        assert!(error.contains(var.split_once('=').unwrap().0) && error.contains("cluster.database"), "{error}");
    }
    assert_eq!(env(&["KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,"]).unwrap().notes, [""; 0]);
    for (var, words) in [
        ("KAFKA_PROCESS_ROLES=broker", "several Kafka nodes"),
        ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3", "several Kafka nodes"),
        ("KAFKA_CFG_PROCESS_ROLES=controller", "a controller alone"),
    ] {
        let notes = env(&[var]).unwrap().notes;
        let name = var.split_once('=').unwrap().0;
        assert!(matches!(&notes[..], [note] if note.contains(name) && note.contains(words)), "{var}: {notes:?}");
    }
    let in_cluster = [
        "KAFKA_PROCESS_ROLES=broker",
        "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093",
        "ONCELOG_CLUSTER__DATABASE=postgres://oncelog@localhost/oncelog",
        "ONCELOG_CLUSTER__BUCKET=s3://b/oncelog",
        "AWS_ACCESS_KEY_ID=test",
        "AWS_SECRET_ACCESS_KEY=test",
    ];
    assert_eq!(env(&in_cluster).unwrap().notes, [""; 0]);
}
