//! Fuzzes configuration loading. An input line is a variable if it starts with a capital, a flag if it starts with
//! `--`, and otherwise part of `oncelog.toml`.

use std::sync::LazyLock;

use oncelog_config::{Config, ConfigError, ConfigFlags, Environment};

use super::Seeds;

static DIR: LazyLock<tempfile::TempDir> = LazyLock::new(|| tempfile::tempdir().unwrap());

pub(crate) fn check(input: &[u8]) {
    let Some(text) = str::from_utf8(input).ok().filter(|text| !may_name_other_files(text)) else { return };
    drop(load(text));
}

fn load(text: &str) -> Result<(), ConfigError> {
    let mut around = Environment { dir: DIR.path().into(), hostname: "broker-0".to_owned(), ..Default::default() };
    let (mut flags, mut file) = (ConfigFlags::default(), String::new());
    // The secret depends on the input, so that the fuzzer cannot learn it and write it into another setting.
    let secret = format!("hidden-{:016x}", crc32c::crc32c(text.as_bytes()));
    around.vars.insert("ONCELOG_ADMIN__TOKEN".to_owned(), secret.clone());
    for line in text.lines() {
        match line.split_once('=') {
            Some((name, value)) if name.starts_with(char::is_uppercase) => {
                let first = if name == "ONCELOG_USERS" { format!("first:{secret},") } else { String::new() };
                around.vars.insert(name.to_owned(), first + value);
            }
            Some((name, value)) if name.starts_with("--") => {
                flags.set.push((name[2..].to_owned(), value.to_owned(), name.to_owned()));
            }
            _ => file.extend([line, "\n"]),
        }
    }
    std::fs::write(DIR.path().join("oncelog.toml"), file).unwrap();
    let loaded = Config::load(&flags, &around);
    let shown = format!("{loaded:?} {:?}", loaded.as_ref().map(|loaded| loaded.config.properties()));
    assert!(!shown.contains(&secret), "a secret is shown: {shown}");
    let loaded = loaded?;
    let config = &loaded.config;
    assert!(config.acls.is_empty() || config.acl.enabled, "ACLs are declared and not enforced");
    let bound: Vec<_> = config.listeners.iter().map(|(name, _)| (name.clone(), 9092)).collect();
    assert!(!config.listener_summary(&bound).is_empty(), "there is no listener");
    for (name, listener) in config.listeners.iter() {
        let key = format!("listeners.{}.protocol", name.as_str());
        if let Some(shown) = loaded.values.iter().find(|shown| shown.key == key && !shown.value.is_empty()) {
            assert_eq!(shown.value.to_uppercase(), listener.protocol().as_str(), "{key}");
        }
    }
    Ok(())
}

/// Some settings name files to read. An input must not reach any outside its own directory.
fn may_name_other_files(text: &str) -> bool {
    let text = text.replace("://", "x");
    let is_absolute = |(at, _)| !text[..at].ends_with(|before: char| before.is_ascii_digit() || ")$".contains(before));
    ["..", "\\", "filex"].iter().any(|way| text.contains(way)) || text.match_indices('/').any(is_absolute)
}

const WHOLE: [&str; 6] = [
    "KAFKA_LISTENERS=A://:9092,B://[::1]:9093,CONTROLLER://:9094\nKAFKA_ADVERTISED_LISTENERS=A://a:1,B://b:2\n\
     KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:SASL_PLAINTEXT,B:PLAINTEXT,CONTROLLER:PLAINTEXT\nONCELOG_USERS=a:b\n\
     KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER\nKAFKA_SUPER_USERS=User:a;User:b\nKAFKA_LOG_RETENTION_HOURS=1",
    "users = ['a:b', { name = 'c', password = 'd' }]\nacls = ['allow a Read,Write topic t-* from 10.0.0.0/8']\n\
     acl.enabled = true\ntls.dev_certs = true\n[listeners.external]\nprotocol = 'SASL_SSL'",
    "ONCELOG_ACL__ENABLED=true\nONCELOG_ACLS=deny \"User:CN=a b\" All cluster; allow * Write transactional-id \"x*\"",
    "[[create_topics]]\nname = 'a'\npartitions = 2\nconfigs = { 'retention.ms' = 5 }",
    "KAFKA_CREATE_TOPICS=a:1:1,b:2:1:compact\nOTEL_EXPORTER_OTLP_ENDPOINT=http://a:4318\nOTEL_TRACES_SAMPLER_ARG=0.5",
    "--listeners.m.bind=[::]:1\n--listeners.m.advertised={hostname}-{ordinal}:2\n--listeners.m.protocol=SSL\n\
     --listeners.m.tls.client_auth=required\n--tls.dev_certs=true\n--log.level=info,a::b=debug",
];

/// Some whole configurations, and every setting with its default and with the largest number.
pub(crate) fn seeds() -> Seeds {
    let around = Environment { dir: DIR.path().into(), ..Environment::default() };
    let loaded = Config::load(&ConfigFlags::default(), &around).unwrap();
    assert_eq!(WHOLE.map(load), WHOLE.map(|_| Ok(())));
    let mut seeds = WHOLE.map(str::to_owned).to_vec();
    for shown in &loaded.values {
        let value = shown.value.split(' ').next().unwrap();
        seeds.push(format!("ONCELOG_{}={value}\n", shown.key.to_uppercase().replace('.', "__")));
        seeds.push(format!("{} = {}\n", shown.key, i64::MAX));
    }
    for property in loaded.config.properties() {
        seeds.push(format!("KAFKA_{}={}\n", property.name.to_uppercase().replace('.', "_"), i64::MAX));
    }
    seeds.into_iter().map(String::into_bytes).collect()
}
