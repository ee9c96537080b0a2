//! What a user of Kafka brings: properties in all their forms, and habits of shells and compose files.

use super::{env, load, shown};
use crate::*;

fn note(vars: &[&str], file: &str) -> String {
    load(vars, file, &[]).unwrap().notes.join("\n")
}

#[test]
fn a_property_takes_effect_and_a_bad_value_is_refused() {
    for (variable, good, key) in [
        ("KAFKA_GROUP_SHARE_RECORD_LOCK_DURATION_MS", "20000", "groups.share_record_lock_duration_ms"),
        ("KAFKA_CFG_GROUP_SHARE_DELIVERY_COUNT_LIMIT", "3", "groups.share_delivery_count_limit"),
        ("KAFKA_GROUP_SHARE_MAX_SIZE", "7", "groups.share_max_size"),
        ("KAFKA_GROUP_SHARE_MIN_SESSION_TIMEOUT_MS", "9000", "groups.share_min_session_timeout_ms"),
        ("KAFKA_GROUP_CONSUMER_MIGRATION_POLICY", "disabled", "groups.consumer_migration_policy"),
        ("KAFKA_GROUP_CONSUMER_ASSIGNORS", "range", "groups.consumer_assignors"),
        ("KAFKA_FETCH_MAX_BYTES", "4096", "net.max_fetch_bytes"),
        ("KAFKA_MAX_CONNECTIONS_PER_IP", "9", "net.max_connections_per_ip"),
        ("KAFKA_MAX_CONNECTIONS_PER_IP_OVERRIDES", "etl:9,[::1]:0", "net.max_connections_by_ip"),
        ("KAFKA_MAX_CONNECTION_CREATION_RATE", "9", "net.max_connections_per_second"),
        ("KAFKA_QUOTA_WINDOW_NUM", "3", "net.quota_windows"),
        ("KAFKA_GROUP_COORDINATOR_REBALANCE_PROTOCOLS", "classic,consumer,share", "groups.protocols"),
        ("KAFKA_PRODUCER_ID_EXPIRATION_CHECK_INTERVAL_MS", "500", "producers.id_check_interval_ms"),
    ] {
        assert_eq!(shown(&env(&[&format!("{variable}={good}")]).unwrap(), key), format!("{good} (env {variable})"));
        let refusal = env(&[&format!("{variable}=-x")]).unwrap_err().to_string();
        assert!(refusal.contains(variable) && refusal.contains("write "), "{refusal}");
    }
}

#[test]
fn a_listener_has_properties_of_its_own() {
    let config = env(&[
        "KAFKA_LISTENERS=IN_SIDE://:1,OUT://:2",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=IN_SIDE:SASL_PLAINTEXT,OUT:SASL_SSL",
        "KAFKA_LISTENER_NAME_IN__SIDE_MAX_CONNECTIONS=5",
        "KAFKA_LISTENER_NAME_OUT_MAX_CONNECTION_CREATION_RATE=7",
        "KAFKA_LISTENER_NAME_OUT_SASL_ENABLED_MECHANISMS=OAUTHBEARER",
        "KAFKA_LISTENER_NAME_OUT_OAUTHBEARER_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL=https://idp/keys",
        "KAFKA_LISTENER_NAME_OUT_OAUTHBEARER_CONNECTIONS_MAX_REAUTH_MS=9000",
        "KAFKA_SASL_OAUTHBEARER_EXPECTED_ISSUER=idp",
        "KAFKA_LISTENER_NAME_OUT_SSL_KEYSTORE_LOCATION=out.p12",
        "KAFKA_SSL_KEYSTORE_PASSWORD=secret",
        "KAFKA_SSL_ENABLED_PROTOCOLS=TLSv1.3,TLSv1.1",
    ]);
    let config = config.unwrap().config;
    let at = |port| config.listeners.iter().find(|(_, listener)| listener.bind.port == port).unwrap().1.clone();
    assert_eq!((at(1).max_connections, at(1).oauth, at(1).max_reauth_ms), (Some(5), None, None));
    assert_eq!([1, 2].map(|port| at(port).max_connections_per_second), [None, Some(7)]);
    let (tls, oauth) = (at(2).tls.unwrap(), at(2).oauth.unwrap());
    assert_eq!((at(2).max_connections, at(2).max_reauth_ms, oauth.issuer.as_deref()), (None, Some(9000), Some("idp")));
    assert_eq!((tls.own.key.source, tls.versions), (SecretSource::File("out.p12".into()), vec!["TLSv1.3".to_owned()]));
    assert_eq!(tls.own.key.password, Some(SecretSource::Text(Secret::new("secret"))));
}

#[test]
fn users_come_from_jaas_and_from_bitnamis_variables() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let sections = "KafkaServer { M required\n// user_old=\"x\"\nuser_a=\"1\" user_b=\"2 ;\"; };\nClient { M required user_c=\"3\"; };\ncontroller.KafkaServer { M required user_d=\"4\"; };";
    #[expect(clippy::disallowed_methods, reason = "the file a user would have written")]
    std::fs::write(&file, sections).unwrap();
    let options = format!("KAFKA_OPTS=-Xmx1g -Djava.security.auth.login.config={}", file.path().display());
    for vars in [
        &[
            r#"KAFKA_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG=M required password="x" user_a=1 user_b="2 ;";"#,
        ][..],
        &["KAFKA_SASL_JAAS_CONFIG=M required user_b='2 ;' user_a=\"1\";"],
        &[&options],
        &[
            "KAFKA_SASL_JAAS_CONFIG=M required user_retired=0;",
            r#"KAFKA_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG=M required "user_a"=1 user_b="2 ;";"#,
        ],
        &["KAFKA_CLIENT_USERS=a", "KAFKA_CLIENT_PASSWORDS=1", "KAFKA_SASL_JAAS_CONFIG=M required user_b=\"2 ;\";"],
    ] {
        let config = env(&[vars, &["KAFKA_LISTENERS=SASL_PLAINTEXT://:1"]].concat()).unwrap().config;
        let users: Vec<_> = config.users.iter().map(|user| (&*user.name, user.password.expose())).collect();
        assert_eq!(users, [("a", "1"), ("b", "2 ;")], "{vars:?}");
    }
}

#[test]
fn a_password_that_is_probably_a_mistake_gets_a_warning_that_does_not_quote_it() {
    for (password, cause) in [(" HUNTER", "space"), ("HUNTER\\t", "space"), ("'HUNTER'", "quotes")] {
        let note = note(&[], &format!("users = [{{ name = 'ann', password = \"{password}\" }}]"));
        assert!(note.contains("\"ann\"") && note.contains(cause) && !note.contains("HUNTER"), "{password}: {note}");
    }
    assert!(!note(&[], "users = ['ann:pa$$ {word}']").contains("ann"));
}

#[test]
fn a_placeholder_is_no_password_and_no_token() {
    for secret in ["${HUNTER}", "x${HUNTER:-y}", "$HUNTER_2", "$(HUNTER)", "{{HUNTER}}"] {
        for setting in ["users = ['ann:SECRET']", "admin.token = 'SECRET'", "admin.metrics_token = 'SECRET'"] {
            let why = load(&[], &setting.replace("SECRET", secret), &[]).map(drop).unwrap_err().to_string();
            assert!(why.contains("placeholder") && !why.contains("HUNTER"), "{setting}, {secret}: {why}");
        }
    }
}

#[test]
fn a_tilde_is_the_home_directory_unless_a_directory_has_that_name() {
    for (written, meant) in [("~", "/home/ann"), ("~/a/b", "/home/ann/a/b"), ("~bob/a", "~bob/a"), ("./~/a", "./~/a")] {
        let loaded = load(&["HOME=/home/ann"], "", &["--data-dir", written]).unwrap();
        assert_eq!(loaded.config.data_dir.to_str(), Some(meant));
    }
    assert!(note(&[], "data_dir = '~/a'").contains("the directory named ~"));
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("~")).unwrap();
    let vars = [("HOME".to_owned(), "/home/ann".to_owned())].into();
    let environment = Environment { vars, dir: dir.path().to_owned(), ..Environment::default() };
    assert_eq!(environment.expand("~/a".as_ref()).to_str(), Some("~/a"));
}

#[test]
fn the_variables_of_the_compose_file_are_not_settings() {
    let compose = include_str!("../../../docker-compose.yml");
    let named = compose.split("${ONCELOG_").skip(1).map(|rest| rest.split([':', '}', '-']).next().unwrap());
    let named: Vec<_> = named
        .filter(|name| !name.contains("__") && *name != "DURABILITY")
        .map(|name| format!("ONCELOG_{name}=1"))
        .collect();
    assert!(!named.is_empty());
    for variable in named {
        assert_eq!(env(&[&variable]).unwrap().config, Config::builtin());
    }
}

#[test]
fn a_tls_property_that_cannot_be_used_changes_nothing() {
    let pem = "KAFKA_LISTENERS=SSL://:1 KAFKA_SSL_KEYSTORE_TYPE=PEM KAFKA_SSL_KEYSTORE_LOCATION=k KAFKA_SSL_TRUSTSTORE_TYPE=PEM \
               KAFKA_SSL_TRUSTSTORE_LOCATION=t";
    let admin = "KAFKA_LISTENERS=SASL_PLAINTEXT://:1 ONCELOG_ADMIN__TLS=true ONCELOG_TLS__DEV_CERTS=true";
    for (working, ignored) in [
        (pem, "KAFKA_LISTENER_NAME_SSL_SSL_TRUSTSTORE_TYPE=JKS KAFKA_LISTENER_NAME_SSL_SSL_TRUSTSTORE_LOCATION=t.jks"),
        (pem, "KAFKA_SSL_TRUSTSTORE_CERTIFICATES=-----BEGIN"),
        (pem, "KAFKA_SSL_KEYSTORE_KEY=HUNTER"),
        (admin, "KAFKA_SSL_CIPHER_SUITES=TLS_RSA_WITH_AES_128_CBC_SHA KAFKA_SSL_ENABLED_PROTOCOLS=TLSv1.1"),
    ] {
        let with =
            |more: &str| env(&working.split_whitespace().chain(more.split_whitespace()).collect::<Vec<_>>()).unwrap();
        assert_eq!(with(ignored).config, with("").config, "{ignored}");
        assert!(with(ignored).notes.len() > with("").notes.len() && !format!("{:?}", with(ignored)).contains("HUNTER"));
    }
}
