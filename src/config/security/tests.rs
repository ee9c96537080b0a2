//! Security settings from every source.

use crate::tests::{env, load, shown};
use crate::*;

/// Stands for a secret in these tests.
const SECRET: &str = "hunter2";

fn protocols(config: &Config) -> String {
    let all =
        config.listeners.iter().map(|(name, listener)| format!("{}:{}", name.as_str(), listener.protocol().as_str()));
    all.collect::<Vec<_>>().join(" ")
}

#[expect(clippy::disallowed_methods, reason = "the file a user would have written")]
fn file(dir: &tempfile::TempDir, name: &str, text: &str) -> String {
    std::fs::write(dir.path().join(name), text).unwrap();
    dir.path().join(name).display().to_string()
}

#[test]
fn a_listener_overrides_the_general_settings() {
    let text = "tls = { cert_file = 'c', key_file = 'k', client_ca_file = 'ca', client_auth = 'required' }
        [listeners]
        external.protocol = 'sasl_ssl'
        internal = { bind = '127.0.0.1:1', protocol = 'SSL', tls = { cert_file = 'c2', key_file = 'k2' } }
        sasl_port = { bind = '127.0.0.1:2', sasl.mechanisms = ['plain'] }";
    let config = load(&["ONCELOG_LISTENERS__SASL_PORT__PROTOCOL=SASL_PLAINTEXT"], text, &[]).unwrap().config;
    let summary = |(_, listener): (_, &ListenerConfig)| {
        (listener.tls.clone().map(|tls| (tls.own.cert.source.to_string(), tls.client_auth)), listener.mechanisms.len())
    };
    let wanted = [(Some(("c".into(), ClientAuth::None)), 3), (Some(("c2".into(), ClientAuth::Required)), 0), (None, 1)];
    assert_eq!(config.listeners.iter().map(summary).collect::<Vec<_>>(), wanted);
}

#[test]
fn mistakes_are_explained_without_secrets() {
    for (text, wanted) in [
        ("listeners.external.protocol = 'TLS'", "\"TLS\" is not a protocol"),
        ("listeners.extrenal.protocol = 'SSL'", "did you mean listeners.external.protocol?"),
        ("listeners.external.tls.client_auth = 'required'", "no effect with PLAINTEXT"),
        ("listeners.external.sasl.mechanisms = 'PLAIN'", "no effect with PLAINTEXT"),
        ("listeners.external = { protocol = 'SASL_PLAINTEXT', sasl.mechanisms = [] }", "it is empty"),
        (
            "listeners.external = { protocol = 'SASL_PLAINTEXT', sasl.mechanisms = 'OAUTHBEARER' }",
            "set sasl.oauth.jwks",
        ),
        ("sasl.mechanisms = 'PLAIN,GSSAPI'", "\"GSSAPI\" is not supported"),
        ("sasl.oauth.jwks = 'https://a:hunter2@idp/keys'", "password in the URL"),
        ("tls.cert_file = 'c'", "set tls.key_file"),
        ("tls.key_file = '-----BEGIN PRIVATE KEY----- hunter2'", "set tls.cert_file"),
        ("tls = { cert_file = 'c', key_file = 'k', dev_certs = true }", "keep one"),
        ("tls = { cert_file = 'c', key_file = 'k' }\nadmin = { tls = true, client_auth = 'required' }", "has no CA"),
        ("tls.dev_hosts = 'a:9092'", "neither a host name"),
        ("console.tls = true", "console uses TLS and has no certificate"),
        ("admin.client_auth = 'required'", "set admin.tls"),
        ("admin.token = 'a hunter2'", "HTTP header"),
        ("admin.token = hunter2", "not valid TOML"),
        ("admin = { token = 'hunter2', token_file = 't' }", "keep one"),
        ("admin.token_file = 'none'", "cannot be read"),
        ("admin = { token = 'hunter2', metrics_token = 'hunter2' }", "a scraper could do everything"),
        ("users = 'a:b,hunter2'", "item 2 has no colon"),
        ("users = 'User:a:hunter2'", "begins with User:"),
        ("users = ['a:']", "empty password"),
        ("users = ['a:hunter2', 'a:b']", "declared twice"),
        ("users = [{ name = 'a', pasword = 'hunter2' }]", "either password or"),
        ("acl.super_users = 'User:a, User:b'", "more than one principal"),
        ("acls = 'deny a Read topic t'", "set acl.enabled"),
        ("acls = 'deny user:a Read topic t'", "is not User:NAME"),
        ("acls = 'deny a Read transactional-id t'", "not an operation on a transactional-id"),
        ("acls = 'deny a Read topic t from laptop'", "not an IP address"),
        ("acls = 'deny a Read topic from ::1'", "name of the resource is missing"),
        ("acls = 'deny a Read topic t u'", "may follow the name"),
        ("acls = 'deny \"a Read topic t'", "quote is not closed"),
    ] {
        let error = load(&[], text, &[]).unwrap_err().to_string();
        assert!(error.contains(wanted) && !error.contains(SECRET) && !error.contains('\n'), "{text}: {error}");
    }
}

#[test]
fn secrets_are_read_whole_and_never_shown() {
    let dir = tempfile::tempdir().unwrap();
    let lines = file(&dir, ".lines", "# users\r\n\r\nb:hunter2, x:y\r\n");
    file(&dir, "b", "hunter2, x:y\n");
    for path in [lines, dir.path().display().to_string()] {
        let vars =
            ["ONCELOG_USERS=a:hunter2", &format!("ONCELOG_USERS_FILE={path}"), "ONCELOG_CLIENT_PASSWORD=hunter2"];
        let loaded = load(&vars, "", &["--set", "admin.token=hunter2"]).unwrap();
        let users: Vec<_> = loaded.config.users.iter().map(|user| (&*user.name, user.password.expose())).collect();
        assert_eq!(users, [("a", SECRET), ("b", "hunter2, x:y")]);
        assert_eq!(loaded.config.admin.token, Some(Secret::new(SECRET)));
        assert_eq!(shown(&loaded, "users"), "a:[hidden] (env ONCELOG_USERS)");
        assert!(!format!("{loaded:?} {:?}", loaded.config.properties()).contains(SECRET));
    }
}

#[test]
fn rules_read_back_as_they_are_printed() {
    for (written, wanted) in [
        ("ALLOW a read,write TOPIC o-*;", "User:a Prefixed o- *|User:a Prefixed o- *"),
        ("deny * All group * from ::1\nallow a Alter cluster", "User:* Literal * ::1|User:a Literal kafka-cluster *"),
        (r#"allow "CN=a b\,c" Read group "x;\"*""#, r#"User:CN=a b\,c Literal x;"* *"#),
        (r#"allow a Write transactional-id "x y"*"#, "User:a Prefixed x y *"),
        ("allow a Read topic from", "User:a Literal from *"),
    ] {
        let acls = DeclaredAcl::read_all(written).unwrap();
        let fields =
            |DeclaredAcl(acl): &DeclaredAcl| format!("{} {} {} {}", acl.principal, acl.pattern, acl.name, acl.host);
        assert_eq!(acls.iter().map(fields).collect::<Vec<_>>().join("|"), wanted);
        let printed: String = acls.iter().map(|acl| format!("{acl}\n")).collect();
        assert_eq!(DeclaredAcl::read_all(&printed).unwrap(), acls, "{printed}");
    }
}

#[test]
fn an_image_opens_no_plaintext_listener_beside_a_secure_one() {
    let dir = tempfile::tempdir().unwrap();
    let image = file(&dir, "image", "[listeners]\nexternal.bind = '0.0.0.0:9092'\ninternal.bind = '0.0.0.0:29092'");
    let image = format!("ONCELOG_DEFAULTS={image}");
    for (vars, wanted) in [
        ("ONCELOG_LISTENERS__EXTERNAL__PROTOCOL=SSL", "external:SSL"),
        ("ONCELOG_LISTENERS__INTERNAL__PROTOCOL=SSL", "internal:SSL"),
        ("KAFKA_ADVERTISED_LISTENERS=sasl_plaintext://k:19092", "external:SASL_PLAINTEXT"),
        ("KAFKA_CFG_LISTENERS=ssl://:1", "external:SSL"),
        ("KAFKA_LISTENERS=OUT://:1 KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=out:ssl", "external:SSL"),
        ("KAFKA_LISTENERS=PLAINTEXT://:1,Sasl_Ssl://:2", "external:PLAINTEXT internal:SASL_SSL"),
    ] {
        let vars: Vec<_> = vars.split(' ').chain([image.as_str(), "ONCELOG_TLS__DEV_CERTS=true"]).collect();
        let loaded = env(&vars).unwrap();
        assert_eq!(protocols(&loaded.config), wanted, "{vars:?}");
        assert_eq!(loaded.notes.iter().any(|note| note.contains("need no credential")), wanted.contains(":PLAINTEXT"));
    }
}

const KAFKA: &[&str] = &[
    "KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "KAFKA_SUPER_USERS=User:admin;User:CN=a,O=b",
    "KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-512",
    "KAFKA_CONNECTIONS_MAX_REAUTH_MS=5000",
    "KAFKA_SSL_KEYSTORE_TYPE=PEM",
    "KAFKA_SSL_KEYSTORE_LOCATION=both.pem",
    "KAFKA_SSL_TRUSTSTORE_TYPE=PEM",
    "KAFKA_SSL_TRUSTSTORE_LOCATION=ca.pem",
    "KAFKA_LISTENER_NAME_SASL__SSL_SSL_CLIENT_AUTH=REQUIRED",
];
const SECURE: &str = "KAFKA_LISTENERS=SASL_SSL://:1";

#[test]
fn kafkas_variables_count_where_a_listener_is_secure() {
    assert_eq!(env(KAFKA).unwrap().config, Config::builtin());
    let LoadedConfig { config, notes, .. } = env(&[KAFKA, &[SECURE]].concat()).unwrap();
    assert_eq!(notes, [""; 0]);
    assert_eq!((config.acl.enabled, config.sasl.max_reauth_ms), (true, 5_000));
    assert_eq!(config.acl.super_users, ["User:admin", "User:CN=a,O=b"]);
    let listener = config.listener(&ListenerName::External).unwrap().clone();
    let TlsConfig { own, client_cas, client_auth, .. } = listener.tls.unwrap();
    assert_eq!(
        (own.key.source, client_cas.unwrap().source, client_auth),
        (SecretSource::File("both.pem".into()), SecretSource::File("ca.pem".into()), ClientAuth::Required)
    );
    assert_eq!(listener.mechanisms, [Mechanism::ScramSha512]);
}

#[test]
fn unsupported_security_variables_fail_startup() {
    let jaas = "KAFKA_SASL_JAAS_CONFIG=Module required user_a=\"hunter2\" user_a=\"other\";";
    for (variable, wanted, remedy) in [
        (jaas, "a second password", Some("ONCELOG_USERS=a:b")),
        ("KAFKA_AUTHORIZER_CLASS_NAME=com.example.Own", "cannot run here", None),
        ("KAFKA_PRINCIPAL_BUILDER_CLASS=com.example.Own", "cannot run here", None),
        ("KAFKA_SSL_ENABLED_PROTOCOLS=TLSv1.1", "cannot be honoured", None),
        ("KAFKA_LISTENER_NAME_SASL_SSL_SUPER_USERS=User:a", "for one listener", None),
    ] {
        let error = env(&[KAFKA, &[SECURE, variable]].concat()).unwrap_err().to_string();
        assert!(error.contains(wanted) && !error.contains(SECRET), "{variable}: {error}");
        if let Some(remedy) = remedy {
            env(&[KAFKA, &[SECURE, variable, remedy]].concat()).unwrap();
        }
    }
}

#[test]
fn metrics_name_ids_by_default_only_to_callers_who_may_list_them() {
    for (text, expected) in [
        ("", true),
        ("admin.ids_in_metrics = false", false),
        ("admin.auth = 'required'", true),
        ("admin = { auth = 'required', open_metrics = true }", false),
        ("admin = { auth = 'required', metrics_token = 'a' }", false),
        ("admin = { auth = 'required', open_metrics = true, ids_in_metrics = true }", true),
        ("acl.enabled = true", false),
        ("acl.enabled = true\nadmin.open_metrics = false", false),
        ("acl.enabled = true\nadmin.auth = 'off'", true),
    ] {
        assert_eq!(load(&[], text, &[]).unwrap().config.has_ids_in_metrics(), expected, "{text}");
    }
}

#[test]
fn a_name_with_colons_needs_no_prefix_and_a_mistyped_type_is_refused() {
    for (written, is_user) in [
        ("system:serviceaccount:shop:orders", true),
        ("CN=a:b", true),
        ("user:alice", false),
        ("USER:alice", false),
        ("Group:staff", false),
    ] {
        let principal =
            DeclaredAcl::read_all(&format!("deny {written} Read topic t")).map(|acls| acls[0].0.principal.clone());
        assert_eq!(principal.ok(), is_user.then(|| format!("User:{written}")));
    }
}

#[test]
fn remote_passwords_need_tls_if_every_listener_has_it() {
    let encrypted = "listeners.external.protocol = 'SASL_SSL'\ntls.dev_certs = true\n";
    for (more, expected) in [
        ("", [true, true]),
        ("admin.tls = true", [false, true]),
        ("console.tls = true", [true, false]),
        ("admin.tls_proxy = true", [false, false]),
        ("listeners.internal = { bind = '127.0.0.1:1', protocol = 'SASL_PLAINTEXT' }", [false, false]),
    ] {
        let config = load(&[], &format!("{encrypted}{more}"), &[]).unwrap().config;
        assert_eq!(
            [config.admin.refuses_remote_passwords, config.console.refuses_remote_passwords],
            expected,
            "{more}"
        );
    }
}
