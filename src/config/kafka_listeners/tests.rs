use super::super::tests::{env, load, shown, summary};

/// Widely copied configurations and their expected listeners, in the order external, internal, others.
const COPIED: &[(&str, &[&str], &[&str])] = &[
    (
        "Apache's single node",
        &[
            "KAFKA_LISTENERS=CONTROLLER://:29093,PLAINTEXT_HOST://:9092,PLAINTEXT://:19092",
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
            "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
            "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
        ],
        &["0.0.0.0:9092 (external) advertises localhost:9092", "0.0.0.0:19092 (internal) advertises broker:19092"],
    ),
    (
        "Confluent's quick start",
        &[
            "KAFKA_LISTENERS=PLAINTEXT://broker:29092,CONTROLLER://broker:29093,PLAINTEXT_HOST://0.0.0.0:9092",
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:9092",
            "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
        ],
        &["0.0.0.0:9092 (external) advertises localhost:9092", "broker:29092 (internal) advertises broker:29092"],
    ),
    (
        "Confluent's with ZooKeeper, which lists what is advertised and no more",
        &[
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:9092",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
            "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
        ],
        &["0.0.0.0:9092 (external) advertises localhost:9092", "0.0.0.0:29092 (internal) advertises kafka:29092"],
    ),
    (
        "Conduktor's stack",
        &[
            "KAFKA_ADVERTISED_LISTENERS=INTERNAL://kafka1:19092,EXTERNAL://127.0.0.1:9092,DOCKER://host.docker.internal:29092",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,DOCKER:PLAINTEXT",
            "KAFKA_INTER_BROKER_LISTENER_NAME=INTERNAL",
        ],
        &[
            "0.0.0.0:9092 (external) advertises 127.0.0.1:9092",
            "0.0.0.0:19092 (internal) advertises kafka1:19092",
            "0.0.0.0:29092 (docker) advertises host.docker.internal:29092",
        ],
    ),
    (
        "wurstmeister's image",
        &["KAFKA_ADVERTISED_HOST_NAME=kafka", "KAFKA_ADVERTISED_PORT=9094", "KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181"],
        &["127.0.0.1:9092 (external) advertises kafka:9094"],
    ),
    (
        "the same, without a port",
        &["KAFKA_ADVERTISED_HOST_NAME=10.0.0.7"],
        &["127.0.0.1:9092 (external) advertises 10.0.0.7:9092"],
    ),
    (
        "the same, where listeners are listed as well",
        &["KAFKA_ADVERTISED_HOST_NAME=old", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://new:9092"],
        &["0.0.0.0:9092 (external) advertises new:9092"],
    ),
    (
        "Sentry, hosted by oneself",
        &[
            "KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:29092,INTERNAL://0.0.0.0:9093,EXTERNAL://0.0.0.0:9092,CONTROLLER://0.0.0.0:29093",
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://127.0.0.1:29092,INTERNAL://kafka:9093,EXTERNAL://kafka:9092",
            "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
        ],
        &[
            "0.0.0.0:9092 (external) advertises kafka:9092",
            "0.0.0.0:9093 (internal) advertises kafka:9093",
            "0.0.0.0:29092 (plaintext) advertises 127.0.0.1:29092",
        ],
    ),
    (
        "Testcontainers with a listener for another container",
        &[
            "KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092,BROKER://0.0.0.0:9093,TC-0://0.0.0.0:19092,CONTROLLER://0.0.0.0:9094",
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32789,BROKER://1f2e3d:9093,TC-0://kafka:19092",
            "KAFKA_INTER_BROKER_LISTENER_NAME=BROKER",
        ],
        &[
            "0.0.0.0:9092 (external) advertises localhost:32789",
            "0.0.0.0:9093 (internal) advertises 1f2e3d:9093",
            "0.0.0.0:19092 (tc-0) advertises kafka:19092",
        ],
    ),
    (
        "Debezium's tutorial",
        &["KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092"],
        &["0.0.0.0:9092 (external) advertises kafka:9092"],
    ),
    (
        "Flink's playground",
        &[
            "KAFKA_LISTENERS=INSIDE://:9092,OUTSIDE://:9094",
            "KAFKA_ADVERTISED_LISTENERS=INSIDE://kafka:9092,OUTSIDE://localhost:9094",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT",
            "KAFKA_INTER_BROKER_LISTENER_NAME=INSIDE",
        ],
        &["0.0.0.0:9094 (external) advertises localhost:9094", "0.0.0.0:9092 (internal) advertises kafka:9092"],
    ),
    (
        "Bitnami's, with its own prefix",
        &[
            "KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9094",
            "KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092,EXTERNAL://localhost:9094",
            "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT",
            "KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER",
            "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
        ],
        &["0.0.0.0:9094 (external) advertises localhost:9094", "0.0.0.0:9092 (internal) advertises kafka:9092"],
    ),
    (
        "a stack of many services, of which some come in by an address of the machine",
        &[
            "KAFKA_LISTENERS=DOCKER://:9092,HOST://:9094,LAN://:9095,VPN.EU://:9096,CTRL://:9093",
            "KAFKA_ADVERTISED_LISTENERS=DOCKER://kafka:9092,HOST://localhost:9094,LAN://192.0.2.7:9095",
            "KAFKA_CONTROLLER_LISTENER_NAMES=CTRL",
            "KAFKA_INTER_BROKER_LISTENER_NAME=DOCKER",
        ],
        &[
            "0.0.0.0:9094 (external) advertises localhost:9094",
            "0.0.0.0:9092 (internal) advertises kafka:9092",
            "0.0.0.0:9095 (lan) advertises 192.0.2.7:9095",
            "0.0.0.0:9096 (vpn-eu) advertises box:9096",
        ],
    ),
];

/// Spellings that Kafka accepts, and their expected listeners.
const READ: &[(&[&str], &[&str])] = &[
    (&["KAFKA_LISTENERS=plaintext://:9092"], &["0.0.0.0:9092 (external) advertises localhost:9092"]),
    (
        &["KAFKA_LISTENERS= PLAINTEXT://:9092 , , CONTROLLER://:9093 ,"],
        &["0.0.0.0:9092 (external) advertises localhost:9092"],
    ),
    (
        &["KAFKA_LISTENERS=Docker://:1,host://:2", "KAFKA_ADVERTISED_LISTENERS=DOCKER://k:1 , HOST://h:2"],
        &["0.0.0.0:1 (external) advertises k:1", "0.0.0.0:2 (internal) advertises h:2"],
    ),
    (
        &["KAFKA_LISTENERS=A://:1,B://:2", "KAFKA_INTER_BROKER_LISTENER_NAME= a "],
        &["0.0.0.0:2 (external) advertises localhost:2", "0.0.0.0:1 (internal) advertises box:1"],
    ),
    (
        &["KAFKA_LISTENERS=A://:1,Ctl://:2,raft://:3", "KAFKA_CONTROLLER_LISTENER_NAMES=CTL, RAFT"],
        &["0.0.0.0:1 (external) advertises localhost:1"],
    ),
    (&["KAFKA_LISTENERS=\"PLAINTEXT://:9092\""], &["0.0.0.0:9092 (external) advertises localhost:9092"]),
    // A specific bind address is advertised unchanged, because localhost may resolve to a different one.
    (&["KAFKA_LISTENERS=PLAINTEXT://[::1]:9092"], &["[::1]:9092 (external) advertises [::1]:9092"]),
    (&["KAFKA_LISTENERS=D://127.0.0.2:1"], &["127.0.0.2:1 (external) advertises 127.0.0.2:1"]),
    (&["KAFKA_LISTENERS=D://localhost:1"], &["localhost:1 (external) advertises localhost:1"]),
    (
        &["KAFKA_LISTENERS=A://127.0.0.1:1,B://127.0.0.1:2"],
        &["127.0.0.1:1 (external) advertises localhost:1", "127.0.0.1:2 (internal) advertises localhost:2"],
    ),
    (&["KAFKA_LISTENERS=PLAINTEXT://:::9092"], &["[::]:9092 (external) advertises localhost:9092"]),
    (&["KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://[fd00::1]:9092"], &["[::]:9092 (external) advertises [fd00::1]:9092"]),
    (
        &["KAFKA_ADVERTISED_LISTENERS=A://[::1]:1,B://192.0.2.1:2"],
        &["[::]:1 (external) advertises [::1]:1", "0.0.0.0:2 (internal) advertises 192.0.2.1:2"],
    ),
    // Kafka 2 reads the two older variables wherever advertised.listeners is not set.
    (
        &["KAFKA_LISTENERS=PLAINTEXT://:1", "KAFKA_ADVERTISED_HOST_NAME=k", "KAFKA_ADVERTISED_PORT=2"],
        &["0.0.0.0:1 (external) advertises k:2"],
    ),
    (&["KAFKA_LISTENERS=A://:1", "KAFKA_ADVERTISED_HOST_NAME=::2"], &["0.0.0.0:1 (external) advertises [::2]:1"]),
    (
        &["KAFKA_LISTENERS=PLAINTEXT_HOST://:1,PLAINTEXT://:2", "KAFKA_ADVERTISED_HOST_NAME=k"],
        &["0.0.0.0:1 (external) advertises localhost:1", "0.0.0.0:2 (internal) advertises k:2"],
    ),
    (&["KAFKA_ADVERTISED_PORT=9094"], &["127.0.0.1:9092 (external) advertises localhost:9094"]),
    (&["KAFKA_LISTENERS=A://[::1]:1", "KAFKA_ADVERTISED_PORT=2"], &["[::1]:1 (external) advertises [::1]:2"]),
    (&["KAFKA_ADVERTISED_PORT=tcp://10.0.0.1:9092"], &["127.0.0.1:9092 (external) advertises localhost:9092"]),
    (
        &["KAFKA_LISTENERS=A://192.0.2.1:9092,B://[fd00::1]:9092"],
        &["192.0.2.1:9092 (external) advertises 192.0.2.1:9092", "[fd00::1]:9092 (internal) advertises [fd00::1]:9092"],
    ),
    // Kafka advertises this machine's name where the host is left out.
    (&["KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://:9092"], &["0.0.0.0:9092 (external) advertises box:9092"]),
    (&["KAFKA_LISTENERS=", "KAFKA_ADVERTISED_LISTENERS= "], &["127.0.0.1:9092 (external) advertises localhost:9092"]),
    (&["KAFKA_LISTENERS=CONTROLLER://:9093"], &["127.0.0.1:9092 (external) advertises localhost:9092"]),
    (
        &["KAFKA_LISTENERS=CONTROLLER://:9093", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:19092"],
        &["0.0.0.0:19092 (external) advertises k:19092"],
    ),
    (&["KAFKA_LISTENERS=A://:1", "KAFKA_CFG_LISTENERS=A://:2"], &["0.0.0.0:1 (external) advertises localhost:1"]),
    // The protocol map overrides what a name suggests, and a controller's protocol is ignored.
    (
        &["KAFKA_LISTENERS=SSL_HOST://:1", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=ssl_host : plaintext"],
        &["0.0.0.0:1 (external) advertises localhost:1"],
    ),
    (
        &["KAFKA_LISTENERS=A://:1,CONTROLLER://:2", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SSL,A:PLAINTEXT"],
        &["0.0.0.0:1 (external) advertises localhost:1"],
    ),
    (
        &["KAFKA_LISTENERS=CLASSLESS://:1", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CLASSLESS:PLAINTEXT"],
        &["0.0.0.0:1 (external) advertises localhost:1"],
    ),
    (
        &["KAFKA_LISTENERS=PLAINTEXT://:1", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT"],
        &["0.0.0.0:1 (external) advertises localhost:1"],
    ),
    (
        &[
            "KAFKA_LISTENERS=A://:1,B://:2,SSL_LAN://:3",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT,B:PLAINTEXT,SSL_LAN:PLAINTEXT",
            "ONCELOG_LISTENERS__SSL_LAN__BIND=0.0.0.0:4",
        ],
        &[
            "0.0.0.0:1 (external) advertises localhost:1",
            "0.0.0.0:2 (internal) advertises box:2",
            "0.0.0.0:4 (ssl_lan) advertises box:4",
        ],
    ),
];

#[test]
fn advertised_addresses_match_kafka() {
    let read = READ.iter().map(|(vars, want)| ("", *vars, *want));
    for (what, vars, want) in COPIED.iter().copied().chain(read) {
        let config = env(vars).unwrap_or_else(|error| panic!("{what} {vars:?}: {error}")).config;
        let want = want.iter().map(|line| format!("listener {line}")).collect::<Vec<_>>();
        assert_eq!(summary(&config), want, "{what} {vars:?}");
    }
}

/// The second listener is meant to be encrypted, so a malformed map must not open it as plaintext.
const SECURE: &str = "KAFKA_LISTENERS=PLAINTEXT://:9092,SECURE://:9093";

/// Variables and fragments of the expected error. No case may open a plaintext listener.
const REFUSED: &[(&[&str], &[&str])] = &[
    (&["KAFKA_LISTENERS=SSL://:9093"], &["has no certificate"]),
    (&["KAFKA_LISTENERS=A://:1", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:TLS"], &["asks for TLS on A"]),
    (&["KAFKA_LISTENERS=A://:1", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:SSL,A:PLAINTEXT"], &["asks for SSL on A"]),
    (&["KAFKA_LISTENERS=SSL_HOST://:1"], &["SSL_HOST:PLAINTEXT", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"]),
    (&["KAFKA_LISTENERS=SASLSSL://:1"], &["SASLSSL:PLAINTEXT"]),
    (&["KAFKA_LISTENERS=SSLHOST://:1"], &["SSLHOST:PLAINTEXT"]),
    (&["KAFKA_LISTENERS=SslHost://:1"], &["SslHost:PLAINTEXT"]),
    (&["KAFKA_LISTENERS=A://:1,EXTERNALSSL://:2"], &["EXTERNALSSL:PLAINTEXT"]),
    (&["KAFKA_ADVERTISED_LISTENERS=myTls://k:2"], &["myTls:PLAINTEXT"]),
    (&[SECURE, "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT;SECURE:SSL"], &["write NAME:PROTOCOL"]),
    (&[SECURE, "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT SECURE:SSL"], &["write NAME:PROTOCOL"]),
    (&[SECURE, "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,SECURE=SSL"], &["holds \"SECURE=SSL\""]),
    (&[SECURE, "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,SECURE:"], &["holds \"SECURE:\""]),
    (&[SECURE, "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT"], &["names SECURE", "SECURE:PLAINTEXT"]),
    (&["KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT=SSL"], &["write NAME:PROTOCOL"]),
    (&[SECURE, "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=,"], &["names SECURE"]),
    (
        &["ONCELOG_LISTENERS__SSL__BIND=0.0.0.0:1"],
        &["listeners.ssl.bind (env ONCELOG_LISTENERS__SSL__BIND) would open"],
    ),
    (&["ONCELOG_LISTENERS__SASL_SSL__BIND=0.0.0.0:1"], &["listeners.sasl_ssl.bind", "as plaintext"]),
    (&["KAFKA_ADVERTISED_PORT=many"], &["\"many\" is not a port"]),
    (&["KAFKA_LISTENERS=A://:9092,B://:9092"], &["KAFKA_LISTENERS has A and B on port 9092"]),
    (&["KAFKA_ADVERTISED_LISTENERS=A://a:9092,B://b:9092"], &["A and B on port 9092", "KAFKA_LISTENERS which port"]),
    (&["KAFKA_LISTENERS=A://:1,B://:2,a://:3"], &["names A and a, which are one name"]),
    (
        &["KAFKA_LISTENERS=A://:1,B://:9644,C://:3", "ONCELOG_ADMIN__BIND=0.0.0.0:9644"],
        &["admin.bind", "listeners.internal.bind"],
    ),
    (&["KAFKA_LISTENERS=A://:1", "KAFKA_ADVERTISED_LISTENERS=B://b:2"], &["KAFKA_ADVERTISED_LISTENERS names B"]),
    (&["KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://0.0.0.0:9092"], &["no client can connect to 0.0.0.0"]),
    (&["KAFKA_LISTENERS=PLAINTEXT://:many"], &["write NAME://host:port"]),
    (&["KAFKA_LISTENERS=://:1"], &["write NAME://host:port"]),
];

#[test]
fn invalid_or_unsupported_listeners_fail_startup() {
    for (vars, names) in REFUSED {
        let error = env(vars).map(|loaded| summary(&loaded.config)).unwrap_err().to_string();
        assert!(names.iter().all(|name| error.contains(name)) && !error.contains('\n'), "{vars:?}: {error}");
    }
}

/// File, variables, flags, and the expected listeners.
type NamedCase = (&'static str, &'static [&'static str], &'static [&'static str], &'static [&'static str]);

/// Listeners that the user named.
const NAMED: &[NamedCase] = &[
    (
        "",
        &["ONCELOG_LISTENERS__LAN__BIND=0.0.0.0:9095", "ONCELOG_LISTENERS__LAN__ADVERTISED=lan.example:9095"],
        &[],
        &["127.0.0.1:9092 (external) advertises localhost:9092", "0.0.0.0:9095 (lan) advertises lan.example:9095"],
    ),
    ("[listeners.lan]\nbind = \"0.0.0.0:9095\"", &[], &[], &["0.0.0.0:9095 (lan) advertises box:9095"]),
    ("[listeners.lan]\nbind = \"127.0.0.1:9095\"", &[], &[], &["127.0.0.1:9095 (lan) advertises localhost:9095"]),
    (
        "[listeners.lan]\nbind = \"0.0.0.0:9095\"",
        &["ONCELOG_LISTENERS__EXTERNAL__ADVERTISED=e.example"],
        &["--set", "listeners.lan.advertised=l.example:1"],
        &["127.0.0.1:9092 (external) advertises e.example:9092", "0.0.0.0:9095 (lan) advertises l.example:1"],
    ),
    (
        "[listeners.internal]\nbind = \"0.0.0.0:29092\"",
        &[],
        &[],
        &["127.0.0.1:9092 (external) advertises localhost:9092", "0.0.0.0:29092 (internal) advertises box:29092"],
    ),
    // A listener on the default port replaces the default listener. A name may resemble a Kubernetes variable.
    // Whitespace and quotes around an address are ignored.
    (
        "",
        &["ONCELOG_LISTENERS__PORTAL__BIND= 0.0.0.0:9095 ", "ONCELOG_LISTENERS__MY_PORT__BIND=\"0.0.0.0:9096\""],
        &[],
        &[
            "127.0.0.1:9092 (external) advertises localhost:9092",
            "0.0.0.0:9096 (my_port) advertises box:9096",
            "0.0.0.0:9095 (portal) advertises box:9095",
        ],
    ),
    ("", &[], &["--set", "listeners.lan.bind=0.0.0.0:9092"], &["0.0.0.0:9092 (lan) advertises box:9092"]),
    (
        "",
        &["KAFKA_LISTENERS=A://:1,B://:2,C://:3", "ONCELOG_LISTENERS__C__ADVERTISED=c.example:3"],
        &[],
        &[
            "0.0.0.0:1 (external) advertises localhost:1",
            "0.0.0.0:2 (internal) advertises box:2",
            "0.0.0.0:3 (c) advertises c.example:3",
        ],
    ),
];

#[test]
fn listeners_have_names_of_the_users_choice() {
    for (file, vars, args, want) in NAMED {
        let loaded = load(vars, file, args).unwrap_or_else(|error| panic!("{file} {vars:?} {args:?}: {error}"));
        let want = want.iter().map(|line| format!("listener {line}")).collect::<Vec<_>>();
        assert_eq!(summary(&loaded.config), want, "{file} {vars:?} {args:?}");
    }
    let loaded = env(&["ONCELOG_LISTENERS__LAN__BIND=0.0.0.0:9095"]).unwrap();
    assert_eq!(shown(&loaded, "listeners.lan.bind"), "0.0.0.0:9095 (env ONCELOG_LISTENERS__LAN__BIND)");
    for (vars, file, want) in [
        (&["ONCELOG_LISTENERS__LAN__ADVERTISED=x"][..], "", "write listeners.lan.bind as well"),
        (&["ONCELOG_LISTENERS__EXTRENAL__ADVERTISED=x"], "", "did you mean listeners.external.advertised?"),
        (&["ONCELOG_LISTENERS__LAN__BIND=9095"], "", "listeners.lan.bind is \"9095\""),
        (&["ONCELOG_LISTENERS__LAN__ADRESS=x"], "", "is not a setting"),
        (
            &[],
            "[listeners.tls]\nbind = \"0.0.0.0:9095\"",
            "listeners.tls.bind (file oncelog.toml) would open as plaintext",
        ),
        (&[], "[listeners.LAN]\nbind = \"0.0.0.0:9095\"", "did you mean listeners.lan.bind?"),
        (
            &["ONCELOG_LISTENERS__A__BIND=0.0.0.0:1", "ONCELOG_LISTENERS__B__BIND=127.0.0.1:1"],
            "",
            "listeners.b.bind is 127.0.0.1:1, but listeners.a.bind is 0.0.0.0:1",
        ),
    ] {
        let error = load(vars, file, &[]).map(|loaded| summary(&loaded.config)).unwrap_err().to_string();
        assert!(error.contains(want), "{vars:?} {file}: {error}");
    }
}
