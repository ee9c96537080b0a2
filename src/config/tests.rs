mod image;
mod kafka;
mod reference;

use std::path::{Path, PathBuf};

use oncelog_engine::SortedMap;

use super::accepts::Accepts;
use super::settings::SETTINGS;
use super::sources::of_kubernetes;
use super::table::variable;
use super::*;

/// Loads with these variables (`NAME=value`), this file and these arguments.
pub(super) fn load(vars: &[&str], file: &str, args: &[&str]) -> Result<LoadedConfig, ConfigError> {
    let dir = tempfile::tempdir().unwrap();
    if !file.is_empty() {
        #[expect(clippy::disallowed_methods, reason = "the file a user would have written")]
        std::fs::write(dir.path().join("oncelog.toml"), file).unwrap();
    }
    let pair = |text: &&str| text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())).unwrap();
    let vars = vars.iter().map(pair).collect::<SortedMap<_, _>>();
    let environment =
        Environment { vars, hostname: "box".to_owned(), dir: dir.path().to_owned(), ..Environment::default() };
    Config::load(&flags(args), &environment)
}

/// Takes pairs of a flag and its value, as the command line has them.
pub(super) fn flags(args: &[&str]) -> ConfigFlags {
    let mut flags = ConfigFlags::default();
    for pair in args.chunks(2) {
        match *pair {
            ["--config", file] => flags.config = Some(file.into()),
            ["--data-dir", dir] => flags.set.push(("data_dir".to_owned(), dir.to_owned(), "--data-dir".to_owned())),
            ["--set", setting] => {
                let (key, value) = setting.split_once('=').unwrap();
                flags.set.push((key.to_owned(), value.to_owned(), format!("--set {key}")));
            }
            _ => panic!("{pair:?} sets nothing"),
        }
    }
    flags
}

pub(super) fn env(vars: &[&str]) -> Result<LoadedConfig, ConfigError> {
    load(vars, "", &[])
}

pub(super) fn shown(loaded: &LoadedConfig, key: &str) -> String {
    let line = loaded.values.iter().find(|shown| shown.key == key).unwrap();
    format!("{} ({})", line.value, line.origin)
}

#[test]
fn an_empty_configuration_gives_the_builtin_defaults() {
    let loaded = env(&[]).unwrap();
    assert_eq!(loaded.config, Config::builtin());
    assert!(loaded.notes.is_empty());
    assert!(loaded.values.iter().all(|shown| shown.origin == ValueOrigin::Default));
    assert_eq!(loaded.config.data_dir, PathBuf::from("./data"));
    assert_eq!(loaded.config.admin.bind.to_string(), "127.0.0.1:9644");
    let number = |shown: &EffectiveSetting| matches!(table::find(&shown.key).unwrap().accepts, Accepts::Number { .. });
    let is_chosen_at_startup = |key: &str| ["cluster.cache_bytes", "cluster.journal_bytes"].contains(&key);
    let inherits = |shown: &EffectiveSetting| shown.description.contains("default: groups.");
    for shown in loaded.values.iter().filter(|it| number(it) && !is_chosen_at_startup(&it.key) && !inherits(it)) {
        assert!(shown.value.parse::<i64>().is_ok(), "{shown:?}");
    }
}

#[test]
fn every_field_holds_what_its_setting_accepts() {
    for setting in SETTINGS {
        let texts = match Some(setting.accepts) {
            Some(Accepts::Number { min, max, .. }) => vec![min.to_string(), max.to_string()],
            Some(Accepts::Choice(words)) => words.iter().map(ToString::to_string).collect(),
            _ => Vec::new(),
        };
        for text in texts {
            let entry = sources::entry(setting.key, &text, ValueOrigin::Flag("--set".to_owned())).unwrap();
            assert_eq!(setting.accepts.check(&entry), Ok(text));
            assert_eq!(Config::from_values(&values::Values::merge(vec![entry])).map(drop), Ok(()));
        }
    }
}

/// A default that stood in both places could differ from what DescribeConfigs reports.
#[test]
fn a_default_is_declared_once() {
    for setting in SETTINGS {
        let reported = setting.property.and_then(oncelog_engine::catalog::broker_default);
        assert!(setting.default.is_none() || reported.is_none(), "{}", setting.key);
    }
}

#[test]
fn later_sources_win_and_are_named() {
    let file =
        "durability = \"relaxed\"\n[topics]\ndefault_partitions = 2\nauto_create = false\n[log]\nlevel = \"warn\"";
    let vars = ["KAFKA_NUM_PARTITIONS=3", "ONCELOG_TOPICS__DEFAULT_PARTITIONS=4", "KAFKA_MESSAGE_MAX_BYTES=2048"];
    let loaded = load(&vars, file, &["--set", "topics.default_partitions=5", "--data-dir", "/d"]).unwrap();
    for (key, want) in [
        ("topics.default_partitions", "5 (flag --set topics.default_partitions)"),
        ("topics.max_message_bytes", "2048 (env KAFKA_MESSAGE_MAX_BYTES)"),
        ("durability", "relaxed (file oncelog.toml)"),
        ("topics.auto_create", "false (file oncelog.toml)"),
        ("data_dir", "/d (flag --data-dir)"),
        ("log.format", "text (default)"),
        ("listeners.internal.bind", " (default)"),
    ] {
        assert_eq!(shown(&loaded, key), want);
    }
    assert_eq!(loaded.config.topics.default_partitions, 5);
    assert_eq!(loaded.config.durability, Durability::Relaxed);
    assert_eq!(loaded.config.data_dir, Path::new("/d"));
    let loaded = load(&vars, file, &[]).unwrap();
    assert_eq!(shown(&loaded, "topics.default_partitions"), "4 (env ONCELOG_TOPICS__DEFAULT_PARTITIONS)");
}

#[test]
fn published_variable_names_are_accepted() {
    for name in [
        "ONCELOG_DATA_DIR=/x",
        "ONCELOG_LISTENERS__EXTERNAL__BIND=0.0.0.0:9092",
        "ONCELOG_LISTENERS__EXTERNAL__ADVERTISED=a.example:9092",
        "ONCELOG_LISTENERS__INTERNAL__BIND=0.0.0.0:29092",
        "ONCELOG_ADMIN__BIND=0.0.0.0:9644",
        "ONCELOG_DURABILITY=relaxed",
        "ONCELOG_TOPICS__AUTO_CREATE=false",
        "ONCELOG_TOPICS__DEFAULT_PARTITIONS=3",
        "ONCELOG_TRANSACTIONS__MAX_TIMEOUT_MS=1000",
        "ONCELOG_GROUPS__MIN_SESSION_TIMEOUT_MS=10",
        "ONCELOG_GROUPS__INITIAL_REBALANCE_DELAY_MS=3000",
        "ONCELOG_LOG__FORMAT=json",
        "ONCELOG_LOG__LEVEL=info,oncelog::net=debug",
        "ONCELOG_DATA_DIR=2026",
    ] {
        assert!(env(&[name]).is_ok(), "{name}: {:?}", env(&[name]));
    }
}

/// Variables, file, arguments, and the expected error.
const WRONG: &[(&[&str], &str, &[&str], &str)] = &[
    (
        &["ONCELOG_TOPICS__AUTO_CRAETE=true"],
        "",
        &[],
        "the environment variable ONCELOG_TOPICS__AUTO_CRAETE is not a setting: did you mean \
         ONCELOG_TOPICS__AUTO_CREATE?",
    ),
    (
        &["ONCELOG_DURABILTY=strict"],
        "",
        &[],
        "the environment variable ONCELOG_DURABILTY is not a setting: did you mean ONCELOG_DURABILITY?",
    ),
    (
        &[],
        "[topic]\ndefault_partitions = 3",
        &[],
        "\"topic.default_partitions\" in oncelog.toml is not a setting: did you mean topics.default_partitions?",
    ),
    (&[], "", &["--set", "x=1"], "\"x\" on the command line is not a setting: `oncelog config` lists every setting"),
    (
        &[],
        "[topics]\nretention_ms = 1.5",
        &[],
        "topics.retention_ms is 1.5 (file oncelog.toml): write a whole number of milliseconds, 0 or more, or -1 for no limit",
    ),
    (
        &[],
        "",
        &["--set", "topics.retention_hours=168"],
        "\"topics.retention_hours\" on the command line is not a setting: did you mean topics.retention_ms, in \
         milliseconds?",
    ),
    (
        &["ONCELOG_TOPICS__RETENTION_MINUTES=9"],
        "",
        &[],
        "the environment variable ONCELOG_TOPICS__RETENTION_MINUTES is not a setting: did you mean \
         ONCELOG_TOPICS__RETENTION_MS, in milliseconds?",
    ),
    (&[], "topics = 3", &[], "\"topics\" in oncelog.toml is not a setting: `oncelog config` lists every setting"),
    (
        &[],
        "[topics]\nauto_create = \"yes\"",
        &[],
        "topics.auto_create is \"yes\" (file oncelog.toml): write true or false",
    ),
    (
        &["ONCELOG_TOPICS__DEFAULT_PARTITIONS=0"],
        "",
        &[],
        "topics.default_partitions is 0 (env ONCELOG_TOPICS__DEFAULT_PARTITIONS): write a whole number of partitions \
         from 1 to 10000",
    ),
    (
        &["KAFKA_NUM_PARTITIONS=many"],
        "",
        &[],
        "topics.default_partitions is \"many\" (env KAFKA_NUM_PARTITIONS): write a whole number of partitions from 1 \
         to 10000",
    ),
    (
        &["ONCELOG_DURABILITY=fsync"],
        "",
        &[],
        "durability is \"fsync\" (env ONCELOG_DURABILITY): write strict or relaxed",
    ),
    (
        &["ONCELOG_ADMIN__BIND=9644"],
        "",
        &[],
        "admin.bind is \"9644\" (env ONCELOG_ADMIN__BIND): write an address with a port, such as 0.0.0.0:9092 or \
         [::1]:9092",
    ),
    (
        &["ONCELOG_LOG__LEVEL=inof"],
        "",
        &[],
        "log.level is \"inof\" (env ONCELOG_LOG__LEVEL): write error, warn, info, debug or trace, or directives like \
         info,oncelog_runtime=debug",
    ),
    (
        &["ONCELOG_LISTENERS__EXTERNAL__ADVERTISED=0.0.0.0:9092"],
        "",
        &[],
        "listeners.external.advertised is \"0.0.0.0:9092\" (env ONCELOG_LISTENERS__EXTERNAL__ADVERTISED), but no \
         client can connect to 0.0.0.0: write a name clients can reach, such as broker.example.com:9092 or {hostname}",
    ),
    (
        &["ONCELOG_LISTENERS__EXTERNAL__ADVERTISED={pod_name}.x"],
        "",
        &[],
        "listeners.external.advertised is \"{pod_name}.x\" (env ONCELOG_LISTENERS__EXTERNAL__ADVERTISED), but \
         {pod_name} needs the environment variable POD_NAME: write a name clients can reach, such as \
         broker.example.com:9092 or {hostname}",
    ),
    (
        &["ONCELOG_LISTENERS__INTERNAL__ADVERTISED=x"],
        "",
        &[],
        "listeners.internal.advertised has no effect while the internal listener is off: write \
         listeners.internal.bind as well, such as 0.0.0.0:29092",
    ),
    (
        &["ONCELOG_ADMIN__BIND=0.0.0.0:9092"],
        "",
        &[],
        "admin.bind is 0.0.0.0:9092, but listeners.external.bind is 127.0.0.1:9092: write another port",
    ),
    (
        &["ONCELOG_GROUPS__MAX_SESSION_TIMEOUT_MS=10"],
        "[groups]\nmin_session_timeout_ms = 6000",
        &[],
        "groups.max_session_timeout_ms is 10 (env ONCELOG_GROUPS__MAX_SESSION_TIMEOUT_MS), less than \
         groups.min_session_timeout_ms, 6000 (file oncelog.toml): write 6000 or more, or lower the other",
    ),
    (
        &["KAFKA_LOG_DIRS=/a,/b"],
        "",
        &[],
        "KAFKA_LOG_DIRS is \"/a,/b\", a list: write one directory: partitions are not spread over several",
    ),
    (
        &["KAFKA_LISTENERS=SASL_SSL://:9092"],
        "",
        &[],
        "listeners.external uses TLS and has no certificate: set tls.cert_file and tls.key_file, or tls.dev_certs = true for tests",
    ),
    (
        &["ONCELOG_CLUSTER__DATABASE=postgres://u:secret@h/d"],
        "",
        &[],
        "cluster.database is set without cluster.bucket: set it to s3://NAME/PREFIX or file:///DIRECTORY",
    ),
    (
        &["ONCELOG_CLUSTER__BUCKET=s3://b"],
        "",
        &[],
        "cluster.bucket is set without cluster.database: set both for cluster mode, or neither",
    ),
    (
        &["ONCELOG_CLUSTER__DATABASE=postgres://h/d", "ONCELOG_CLUSTER__BUCKET=s3://b", "ONCELOG_DURABILITY=relaxed"],
        "",
        &[],
        "durability = relaxed is not available in cluster mode, where the local disk is only a cache: remove it",
    ),
    (
        &["ONCELOG_CLUSTER__DATABASE=postgres://h/d", "ONCELOG_CLUSTER__BUCKET=s3://b"],
        "cluster.cache_bytes = 100000000\ncluster.journal_bytes = 100000000",
        &[],
        "cluster.cache_bytes must be larger than cluster.journal_bytes, because the cache holds all that the bucket lacks",
    ),
    (
        &["ONCELOG_CLUSTER__NODE_ID=-1"],
        "",
        &[],
        "cluster.node_id (env ONCELOG_CLUSTER__NODE_ID): it is not a node id: write a whole number from 0 to 2147483647, or ordinal",
    ),
    (
        &[],
        "cluster.bind = '0.0.0.0:9092'",
        &[],
        "cluster.bind is 0.0.0.0:9092, but listeners.external.bind is 127.0.0.1:9092: write another port",
    ),
    (
        &[],
        "listeners.external.proxy_bind = '0.0.0.0:9093'",
        &[],
        "listeners.external.proxy_bind lets a peer claim any address: write the networks of your proxies in listeners.external.proxy_sources",
    ),
    (
        &[],
        "listeners.external.proxy_sources = ['10.0.0.0/8']",
        &[],
        "listeners.external.proxy_sources has no effect: write listeners.external.proxy_bind as well",
    ),
    (
        &[],
        "[listeners.external]\nproxy_bind = '0.0.0.0:9093'\nproxy_sources = 'relay'",
        &[],
        "listeners.external.proxy_sources (file oncelog.toml): \"relay\" is not a network: write IP addresses or CIDR ranges, such as 10.0.0.7,10.1.0.0/16",
    ),
    (
        &[],
        "[listeners.external]\nproxy_bind = '0.0.0.0:9092'\nproxy_sources = '::1'",
        &[],
        "listeners.external.proxy_bind is 0.0.0.0:9092, but listeners.external.bind is 127.0.0.1:9092: write another port",
    ),
    (&[], "transactions.version = 3", &[], "transactions.version is 3 (file oncelog.toml): write 1 or 2"),
    (&[], "topics.offer_ids = 1", &[], "topics.offer_ids is 1 (file oncelog.toml): write auto, always or never"),
    (&["KAFKA_LISTENERS=9092"], "", &[], "KAFKA_LISTENERS holds \"9092\": write NAME://host:port"),
];

#[test]
fn errors_are_one_sentence() {
    for (vars, file, args, want) in WRONG {
        let got = load(vars, file, args).map(|_| "accepted").unwrap_err().to_string();
        assert_eq!(&got, want);
    }
    let broken = load(&[], "topics = [", &[]).unwrap_err().to_string();
    assert!(broken.starts_with("oncelog.toml is not valid TOML: ") && !broken.contains('\n'), "{broken}");
    let missing = load(&[], "", &["--config", "none.toml"]).unwrap_err().to_string();
    assert!(missing.starts_with("cannot read the configuration file none.toml: "), "{missing}");
}

#[test]
fn a_member_gets_its_id_and_its_tunnel_from_few_settings() {
    let cluster = [
        "ONCELOG_CLUSTER__DATABASE=postgres://h/d",
        "ONCELOG_CLUSTER__BUCKET=s3://b",
        "POD_NAME=a-2",
        "POD_IP=10.0.0.7",
    ];
    for (file, expected) in [
        ("", "1 127.0.0.1:0 127.0.0.1:5"),
        ("cluster.node_id = 0\nlisteners.external.bind = '10.0.0.7:9092'", "0 10.0.0.7:9646 10.0.0.7:5"),
        ("listeners.internal.bind = '10.0.0.8:9646'", "1 10.0.0.8:0 10.0.0.8:5"),
        ("cluster = { node_id = 'ordinal', bind = '0.0.0.0:7', advertised = '{pod_ip}' }", "3 0.0.0.0:7 10.0.0.7:5"),
    ] {
        let member = load(&cluster, file, &[]).unwrap().config.cluster;
        assert_eq!(format!("{} {} {}", member.node_id, member.bind, member.advertised.at(5)), expected);
    }
    let own_ca = load(&cluster, "cluster.node_id = 2\ntls.dev_certs = true\nlisteners.external.protocol = 'SSL'", &[]);
    assert!(own_ca.unwrap_err().to_string().starts_with("tls.dev_certs would give each broker a CA of its own"));
    assert_eq!(load(&[], "cluster.node_id = 2", &[]).unwrap().config.cluster.node_id, 1, "a single node");
}

#[test]
fn the_secrets_of_a_cluster_are_never_shown() {
    let vars = ["ONCELOG_CLUSTER__BUCKET=s3://b", "AWS_SECRET_ACCESS_KEY=hidden-key"];
    let loaded = load(&vars, "cluster.database = 'postgres://u:hidden-word@h/d'", &[]).unwrap();
    assert_eq!(loaded.config.cluster.database.as_ref().unwrap().expose(), "postgres://u:hidden-word@h/d");
    assert_eq!(loaded.config.cluster.variables.get("AWS_SECRET_ACCESS_KEY").unwrap(), "hidden-key");
    let wrong = ["ONCELOG_CLUSTER__DATABASE=mysql://u:hidden-word@h/d", "ONCELOG_CLUSTER__BUCKET=s3://u:hidden-key@b"];
    let errors = wrong.map(|var| env(&[var]).map(|_| "accepted").unwrap_err().to_string());
    let shown = format!("{:?} {:?} {errors:?}", loaded.config, loaded.values);
    assert!(!shown.contains("hidden-"), "{shown}");
}

#[test]
fn letter_case_and_quotes_do_not_change_a_value() {
    let config = |file: &str| load(&[], file, &[]).map(|loaded| loaded.config);
    for (typed, plain) in [
        ("durability = 'Relaxed'", "durability = 'relaxed'"),
        ("console.bind = 'OFF'", "console.bind = 'off'"),
        ("groups.protocols = 'Classic, SHARE'", "groups.protocols = 'classic,share'"),
        ("topics.auto_create = 'FALSE'", "topics.auto_create = false"),
        ("topics.default_partitions = '3'", "topics.default_partitions = 3"),
        ("topics.retention_ms = '-1'", "topics.retention_ms = 'Forever'"),
        ("topics.retention_ms = '2D'", "topics.retention_ms = 172800000"),
    ] {
        assert_eq!(config(typed).unwrap(), config(plain).unwrap(), "{typed}");
    }
    assert!(config("log.level = 'WARN,oncelog_store=Debug'").is_ok());
    for ambiguous in ["3M", "1.000", "1,000"] {
        assert!(config(&format!("topics.retention_ms = '{ambiguous}'")).is_err(), "{ambiguous}");
    }
}

#[test]
fn unrelated_variables_are_ignored() {
    let vars = [
        "ONCELOG_TOOLS=/somewhere",
        "ONCELOG_PORT=tcp://10.0.0.1:9092",
        "ONCELOG_PORT_9092_TCP_ADDR=10.0.0.1",
        "ONCELOG_SERVICE_HOST=10.0.0.1",
        "ONCELOG_SERVICE_PORT_KAFKA=9092",
        "ONCELOG_HEADLESS_PORT_9092_TCP=tcp://10.0.0.1:9092",
        "ONCELOG_ADMIN_SERVICE_HOST=10.0.0.1",
        "ONCELOG_ADMIN_PORT=tcp://10.0.0.1:9644",
        "KAFKA_PORT=tcp://10.0.0.1:9092",
        "KAFKA_SERVICE_HOST=10.0.0.1",
        "ONCELOG_DURABILITY=",
        "SHELL=/x",
    ];
    let loaded = env(&vars).unwrap();
    assert_eq!(loaded.config, Config::builtin());
    assert!(loaded.notes.is_empty(), "{:?}", loaded.notes);
    for setting in SETTINGS {
        let name = variable(setting.key);
        let rest = name.strip_prefix("ONCELOG_").unwrap();
        assert!(!of_kubernetes(rest) && rest != "TOOLS", "{name}");
    }
    let nearly = env(&["ONCELOG_LISTENERS__EXTERNAL__PORT=9094"]).unwrap();
    assert_eq!(
        nearly.notes,
        ["ONCELOG_LISTENERS__EXTERNAL__PORT looks like what Kubernetes sets for a Service and is ignored"]
    );
}

/// Variables and the expected startup lines.
const SUMMARIES: &[(&[&str], &[&str])] = &[
    (&[], &["listener 127.0.0.1:9092 (external) advertises localhost:9092"]),
    (
        &["ONCELOG_LISTENERS__EXTERNAL__BIND=0.0.0.0:9092", "ONCELOG_LISTENERS__INTERNAL__BIND=0.0.0.0:29092"],
        &[
            "listener 0.0.0.0:9092 (external) advertises localhost:9092",
            "listener 0.0.0.0:29092 (internal) advertises box:29092",
        ],
    ),
    (
        &["ONCELOG_LISTENERS__EXTERNAL__BIND=10.1.2.3:9092"],
        &["listener 10.1.2.3:9092 (external) advertises 10.1.2.3:9092"],
    ),
    (&["ONCELOG_LISTENERS__EXTERNAL__BIND=[::]:9092"], &["listener [::]:9092 (external) advertises localhost:9092"]),
    (
        &["ONCELOG_LISTENERS__EXTERNAL__ADVERTISED=b{ordinal}.{hostname}:31000", "POD_NAME=oncelog-7"],
        &["listener 127.0.0.1:9092 (external) advertises b7.box:31000"],
    ),
    (
        &["ONCELOG_LISTENERS__EXTERNAL__ADVERTISED=[{pod_ip}]", "POD_IP=fd00::1"],
        &["listener 127.0.0.1:9092 (external) advertises [fd00::1]:9092"],
    ),
    (
        &["ONCELOG_LISTENERS__EXTERNAL__ADVERTISED={node_ip}:31000", "NODE_IP=fd00::7", "POD_IPS=fd00::1"],
        &["listener 127.0.0.1:9092 (external) advertises [fd00::7]:31000"],
    ),
    (
        &["ONCELOG_LISTENERS__EXTERNAL__BIND=0.0.0.0:9092", "POD_IPS=10.0.0.7,fd00::1"],
        &["listener [::]:9092 (external) advertises localhost:9092"],
    ),
    (
        &["ONCELOG_LISTENERS__EXTERNAL__BIND=0.0.0.0:9092", "POD_IPS=10.0.0.7"],
        &["listener 0.0.0.0:9092 (external) advertises localhost:9092"],
    ),
    (
        &["KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093"],
        &["listener 0.0.0.0:9092 (external) advertises localhost:9092"],
    ),
    (
        &[
            "KAFKA_LISTENERS=PLAINTEXT_HOST://:9092,PLAINTEXT://:19092,CONTROLLER://:29093",
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092",
            "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
        ],
        &[
            "listener 0.0.0.0:9092 (external) advertises localhost:9092",
            "listener 0.0.0.0:19092 (internal) advertises broker:19092",
        ],
    ),
    (
        &["KAFKA_ADVERTISED_LISTENERS=INTERNAL://kafka:29092,EXTERNAL://localhost:9092"],
        &[
            "listener 0.0.0.0:9092 (external) advertises localhost:9092",
            "listener 0.0.0.0:29092 (internal) advertises kafka:29092",
        ],
    ),
];

/// Returns the startup lines, assuming that every listener gets its configured port.
pub(super) fn summary(config: &Config) -> Vec<String> {
    let bound = config.listeners.iter().map(|(name, listener)| (name.clone(), listener.bind.port));
    config.listener_summary(&bound.collect::<Vec<_>>())
}

#[test]
fn the_summary_has_bound_and_advertised_addresses() {
    for (vars, want) in SUMMARIES {
        let config = env(vars).unwrap_or_else(|error| panic!("{vars:?}: {error}")).config;
        assert_eq!(&summary(&config), want);
    }
    let config = env(&["ONCELOG_LISTENERS__EXTERNAL__BIND=127.0.0.1:0"]).unwrap().config;
    let logged = config.listener_summary(&[(ListenerName::External, 41_234)]);
    assert_eq!(logged, ["listener 127.0.0.1:41234 (external) advertises localhost:41234"]);
}

#[test]
fn meaningless_kafka_variables_are_named_once() {
    let vars = ["KAFKA_NUM_IO_THREADS=8", "KAFKA_LOG_PREALLOCATE=true", "KAFKA_NUM_PARTITIONS=3", "CLUSTER_ID=x"];
    let loaded = env(&vars).unwrap();
    let want = "these variables have no meaning here and are ignored: KAFKA_LOG_PREALLOCATE, KAFKA_NUM_IO_THREADS";
    assert_eq!(loaded.notes, [want]);
    assert_eq!(loaded.config.topics.default_partitions, 3);
}

#[test]
fn addresses_are_read_as_they_are_written() {
    for (text, host, port) in
        [("localhost:9092", "localhost", 9092), ("[::1]:0", "::1", 0), ("0.0.0.0:65535", "0.0.0.0", 65_535)]
    {
        let address = text.parse::<HostPort>().unwrap();
        assert_eq!((address.host.as_str(), address.port, address.to_string()), (host, port, text.to_owned()));
    }
    for text in ["", ":9092", "9092", "a:b", "a:70000", "::1:9092", "[::1", "[::1]9092", "a b:1", "http://x:1"] {
        assert!(text.parse::<HostPort>().is_err(), "{text}");
    }
    for host in ["localhost", "LOCALHOST", "a.localhost", "127.1.2.3", "::1", "::ffff:127.0.0.1"] {
        assert!(HostPort::new(host, 1).is_loopback(), "{host}");
    }
    for host in ["localhost.example", "mylocalhost", "10.0.0.1", "::2", "0.0.0.0"] {
        assert!(!HostPort::new(host, 1).is_loopback(), "{host}");
    }
    assert_eq!(HostPort::new("0.0.0.0", 1).local(), HostPort::new("127.0.0.1", 1));
    assert_eq!(HostPort::new("::", 1).local(), HostPort::new("::1", 1));
    assert_eq!(HostPort::new("h", 1).local(), HostPort::new("h", 1));
}

/// Each case has variables, and either the expected endpoint, origin and sample ratio, or an error.
#[test]
fn tracing_settings_are_resolved() {
    type Expected<'a> = Result<(&'a str, &'a str, &'a str), &'a str>;
    let table: &[(&[&str], Expected<'_>)] = &[
        (&[], Ok(("", "default", ""))),
        (
            &["OTEL_EXPORTER_OTLP_ENDPOINT=http://c:4318"],
            Ok(("http://c:4318/v1/traces", "env OTEL_EXPORTER_OTLP_ENDPOINT", "")),
        ),
        (
            &["OTEL_EXPORTER_OTLP_ENDPOINT=http://c:4318/all/", "OTEL_TRACES_SAMPLER=always_off"],
            Ok(("http://c:4318/all/v1/traces", "env OTEL_EXPORTER_OTLP_ENDPOINT", "")),
        ),
        (
            &["OTEL_EXPORTER_OTLP_ENDPOINT=http://c:4318", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://[::1]:9/t"],
            Ok(("http://[::1]:9/t", "env OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "")),
        ),
        (&["OTEL_EXPORTER_OTLP_ENDPOINT=http://c:4318", "OTEL_SDK_DISABLED=TRUE"], Ok(("", "default", ""))),
        (&["OTEL_EXPORTER_OTLP_ENDPOINT=http://c:4318", "OTEL_TRACES_EXPORTER=none"], Ok(("", "default", ""))),
        (
            &[
                "OTEL_EXPORTER_OTLP_ENDPOINT=http://c:4318",
                "ONCELOG_TRACING__ENDPOINT=http://own:4318",
                "ONCELOG_TRACING__SAMPLE_RATIO=0.25",
            ],
            Ok(("http://own:4318/v1/traces", "env ONCELOG_TRACING__ENDPOINT", "0.25")),
        ),
        (&["ONCELOG_TRACING__SAMPLE_RATIO=1"], Ok(("", "default", "1"))),
        (&["ONCELOG_TRACING__SAMPLE_RATIO=1.01"], Err("write a number from 0 to 1, such as 0.1")),
        (&["ONCELOG_TRACING__SAMPLE_RATIO=half"], Err("write a number from 0 to 1, such as 0.1")),
        (&["OTEL_EXPORTER_OTLP_ENDPOINT=c:4318"], Ok(("", "default", ""))),
        (&["OTEL_EXPORTER_OTLP_ENDPOINT=https://c:4318"], Ok(("", "default", ""))),
        (&["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=HTTPS://c/v1/traces"], Ok(("", "default", ""))),
        (
            &["OTEL_EXPORTER_OTLP_ENDPOINT=https://c:4318", "ONCELOG_TRACING__ENDPOINT=http://own:4318"],
            Ok(("http://own:4318/v1/traces", "env ONCELOG_TRACING__ENDPOINT", "")),
        ),
        (&["ONCELOG_TRACING__ENDPOINT=https://c:4318"], Err("https is not supported")),
        (&["ONCELOG_TRACING__ENDPOINT=http://"], Err("such as http://localhost:4318")),
        (&["ONCELOG_TRACING__ENDPOINT=http://c:0"], Err("such as http://localhost:4318")),
        (&["ONCELOG_TRACING__ENDPOINT=http://c d:1"], Err("such as http://localhost:4318")),
    ];
    for (vars, expected) in table {
        match (env(vars), expected) {
            (Ok(loaded), Ok((endpoint, origin, ratio))) => {
                let tracing = &loaded.config.tracing;
                assert_eq!(tracing.endpoint.as_ref().map_or("", CollectorEndpoint::as_str), *endpoint, "{vars:?}");
                assert_eq!(tracing.sample_ratio.map(|ratio| ratio.share().to_string()).unwrap_or_default(), *ratio);
                assert!(shown(&loaded, "tracing.endpoint").ends_with(&format!("({origin})")), "{vars:?}");
            }
            (Err(error), Err(why)) => assert!(error.to_string().contains(why), "{vars:?}: {error}"),
            (got, _) => panic!("{vars:?}: {got:?}"),
        }
    }
    let loaded = load(&[], "[tracing]\nsample_ratio = 1\nendpoint = \"http://c:4318\"", &[]).unwrap();
    assert_eq!(loaded.config.tracing.sample_ratio.map(Ratio::share), Some(1.0));
    let grpc = env(&["OTEL_EXPORTER_OTLP_ENDPOINT=http://c:4317", "OTEL_EXPORTER_OTLP_PROTOCOL=grpc"]).unwrap();
    let secure = env(&["OTEL_EXPORTER_OTLP_ENDPOINT=https://c:4318"]).unwrap();
    assert!(secure.notes.iter().any(|note| note.contains("https is not supported")), "{:?}", secure.notes);
    assert!(grpc.notes.iter().any(|note| note.contains("grpc") && note.contains("4318")), "{:?}", grpc.notes);
}

/// Each case has a declaration, and either the expected topics or an error.
#[test]
fn topics_are_declared() {
    let in_file = |text: &str| load(&[], text, &[]);
    let in_line = |text: &str| env(&[&format!("ONCELOG_CREATE_TOPICS={text}")]);
    let table = [
        (in_line("orders"), "orders None []"),
        (in_line("a:3, b:1:1:compact ,c:2:1"), "a Some(3) [] b Some(1) [cleanup.policy=compact] c Some(2) []"),
        (in_line("a:1:1:compact,delete,b"), "a Some(1) [cleanup.policy=compact,delete] b None []"),
        (in_line("a:1:retention.ms=-1:segment.ms=5"), "a Some(1) [retention.ms=-1,segment.ms=5]"),
        (env(&["KAFKA_CREATE_TOPICS=\n  a:1:1\n  b:2:1\n"]), "a Some(1) [] b Some(2) []"),
        (
            in_file(
                "[[create_topics]]\nname = \"a\"\npartitions = 6\nconfigs = { retention.ms = -1, \"preallocate\" = true }",
            ),
            "a Some(6) [preallocate=true,retention.ms=-1]",
        ),
        (in_file("[[create_topics]]\nname = \"a\"\n[[create_topics]]\nname = \"b\""), "a None [] b None []"),
        (
            in_file("[[create_topics]]\nname = \"a\"\nconfigs = { cleanup.policy = [\"compact\", \"delete\"] }"),
            "a None [cleanup.policy=compact,delete]",
        ),
        (in_file("create_topics = \"a:2\""), "a Some(2) []"),
        (in_file("create_topics = \"a:retention.ms=1d\""), "a None [retention.ms=86400000]"),
        (in_line("a,a"), "it declares \"a\" twice"),
        (in_line("a:0"), "\"0\" is not a valid partition count for \"a\""),
        (in_line("a:1:1:compacted"), "\"compacted\" in \"a:1:1:compacted\" is not a field of a topic"),
        (in_file("[[create_topics]]\nname = \"a\"\npartition = 6"), "\"partition\" is not a field of a topic"),
        (in_file("[[create_topics]]\npartitions = 6"), "one of its topics has no name"),
        (in_file("create_topics = 5"), "it is neither a list of tables nor text"),
    ];
    for (got, want) in table {
        let configs = |topic: &DeclaredTopic| {
            let pairs = topic.configs.iter().map(|(key, value)| format!("{key}={value}"));
            pairs.collect::<Vec<_>>().join(",")
        };
        let one = |topic: &DeclaredTopic| format!("{} {:?} [{}]", topic.name, topic.partitions, configs(topic));
        match got {
            Ok(loaded) => {
                assert_eq!(loaded.config.create_topics.iter().map(one).collect::<Vec<_>>().join(" "), want);
            }
            Err(error) => assert!(error.to_string().contains(&format!("): {want}: write name")), "{error}"),
        }
    }
}

/// Existing configurations rely on oncelog's own setting accepting 0.
#[test]
fn zero_retention_is_valid_except_in_kafka_variables() {
    assert_eq!(env(&["ONCELOG_TOPICS__RETENTION_MS=0"]).unwrap().config.topics.retention_ms, 0);
    assert!(env(&["KAFKA_LOG_RETENTION_MS=0"]).is_err(), "Kafka refuses it");
}

#[test]
fn the_console_defaults_to_read_only_beyond_loopback() {
    let required = |host| super::ConsoleBind::Required(super::HostPort::new(host, 1));
    for (file, bind, read_only) in [
        ("admin.bind = '127.0.0.1:9645'", Config::builtin().console.bind, false),
        ("console.bind = '[::1]:1'", required("::1"), false),
        ("console.bind = '0.0.0.0:1'", required("0.0.0.0"), true),
        ("console = { bind = '0.0.0.0:1', read_only = false }", required("0.0.0.0"), false),
        ("console.bind = 'off'", super::ConsoleBind::Off, true),
    ] {
        let console = load(&[], file, &[]).unwrap().config.console;
        assert_eq!((console.bind, console.read_only), (bind, read_only), "{file}");
    }
    for file in ["console.hosts = ['a', 'b.c']", "console.hosts = 'a, b.c'"] {
        assert_eq!(load(&[], file, &[]).unwrap().config.console.hosts, ["a", "b.c"]);
    }
    for wrong in ["HOSTS=http://a", "HOSTS=*", "BIND=9645", "BIND=127.0.0.1:9644"] {
        assert!(env(&[&format!("ONCELOG_CONSOLE__{wrong}")]).is_err(), "{wrong}");
    }
}
