use super::unread;
use crate::tests::{env, flags, shown};
use crate::{Config, ConfigError, Environment, LoadedConfig};

const FILE: &str = "server.properties";

fn load(name: &str, content: impl AsRef<[u8]>, vars: &[(&str, &str)]) -> Result<LoadedConfig, ConfigError> {
    let dir = tempfile::tempdir().unwrap();
    #[expect(clippy::disallowed_methods, reason = "the file a user would have written")]
    std::fs::write(dir.path().join(name), content).unwrap();
    let vars = vars.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let environment =
        Environment { vars, hostname: "box".to_owned(), dir: dir.path().to_owned(), ..Environment::default() };
    Config::load(&flags(&["--config", name]), &environment)
}

fn utf_16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

/// Each case is a file, a line `--`, and then either its variables or `error: ` and a part of the message.
#[test]
fn a_file_equals_its_variables_or_the_error_names_its_line() {
    for case in include_str!("files.txt").split("\n====\n") {
        let (file, expected) = case.trim_end().split_once("\n--\n").unwrap();
        let loaded = load(FILE, file, &[]).map(|loaded| loaded.config);
        if let Some(part) = expected.strip_prefix("error: ") {
            let error = loaded.expect_err(file).to_string();
            assert!(error.contains(part) && !error.contains("hunter2"), "{file}\n{error}");
        } else {
            let of_variables = env(&expected.lines().collect::<Vec<_>>()).expect(expected).config;
            assert_ne!(of_variables, Config::builtin());
            assert_eq!(loaded, Ok(of_variables), "{file}");
        }
    }
}

#[test]
fn every_way_to_save_a_file_gives_the_same_value() {
    for (name, content) in [
        (FILE, "\u{feff}log.dirs=/söhne\r\n".into()),
        (FILE, "# a comment does not go on \\\rlog.dirs : /söhne \t\r".into()),
        (FILE, "! a comment\n\tlog.dirs /s\\u00F6\\\r\n   hne\\".into()),
        (FILE, "log.dirs=/old\n\u{feff}log.dirs=\"/söhne\"".into()),
        (FILE, b"log.dirs=/s\xf6hne".to_vec()),
        (FILE, utf_16("\u{feff}log.dirs=/söhne\r\n", u16::to_le_bytes)),
        ("kafka.conf", utf_16("\u{feff}log.dirs=/söhne", u16::to_be_bytes)),
        ("oncelog.toml", utf_16("\u{feff}data_dir = '/söhne'\r\n", u16::to_le_bytes)),
        ("oncelog.properties", "data_dir = '/söhne'".into()),
    ] {
        assert_eq!(load(name, &content, &[]).unwrap().config.data_dir.to_str(), Some("/söhne"), "{content:?}");
    }
}

#[test]
fn a_file_that_cannot_be_understood_is_refused() {
    for (name, content, part) in [
        (FILE, utf_16("log.dirs=/data", u16::to_le_bytes), "save it as UTF-8"),
        (FILE, b"\xff\xfel".to_vec(), "save it as UTF-8"),
        (FILE, "listeners=A://:1,\\\n B://:2,\\ \n C://:3".into(), "line 2 has a space after its last backslash"),
        (FILE, "log.retention_ms=1".into(), "line 1) has no effect in Kafka"),
        (
            FILE,
            "node.id=1\nacl.enabled=true".into(),
            "line 2) is oncelog's setting in a file of Kafka's: set ONCELOG_ACL__ENABLED",
        ),
        ("oncelog.toml", b"\n# s\xf6hne".to_vec(), "line 2: it is neither UTF-8"),
        ("oncelog.toml", "num.partitions = 3".into(), "is not a setting"),
        ("oncelog.conf", "topics.retention = 3".into(), "is not a setting"),
    ] {
        let error = load(name, content, &[]).unwrap_err().to_string();
        assert!(error.contains(part), "{error}");
    }
}

#[test]
fn variables_override_the_file_property_by_property() {
    let file =
        "log.retention.ms=-1\nnum.partitions=2\nlog.dirs=${DATA}\nlisteners=LAN://:9192\nlog.cleanup.policy=\nport=1";
    let vars = [
        ("KAFKA_LOG_RETENTION_HOURS", "1"),
        ("KAFKA_CFG_LOG_RETENTION_MS", ""),
        ("KAFKA_CFG_NUM_PARTITIONS", "3"),
        ("KAFKA_LOG_DIRS", "/data"),
        ("KAFKA_ADVERTISED_LISTENERS", "LAN://orders:9192"),
    ];
    let loaded = load(FILE, file, &vars).unwrap();
    for (key, expected) in [
        ("topics.retention_ms", "-1 (file server.properties, line 1)"),
        ("topics.default_partitions", "3 (env KAFKA_CFG_NUM_PARTITIONS)"),
        ("data_dir", "/data (env KAFKA_LOG_DIRS)"),
        ("listeners.external.bind", "0.0.0.0:9192 (file server.properties, line 4)"),
        ("listeners.external.advertised", "orders:9192 (env KAFKA_ADVERTISED_LISTENERS)"),
        ("topics.cleanup_policy", " (file server.properties, line 5)"),
    ] {
        assert_eq!(shown(&loaded, key), expected);
    }
    assert_eq!(
        loaded.notes,
        ["these properties in server.properties have no meaning here and are ignored: port (line 6)"]
    );
}

#[test]
fn a_file_that_was_mounted_for_another_image_is_named() {
    for dir in ["mnt/shared/config", "opt/kafka/config", "bitnami/kafka/config", "opt/bitnami/kafka/config"] {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join(dir).join(FILE);
        std::fs::create_dir_all(root.path().join(dir)).unwrap();
        assert_eq!(unread(root.path()), None);
        #[expect(clippy::disallowed_methods, reason = "the file a user would have mounted")]
        std::fs::write(&path, "log.retention.hours=1").unwrap();
        assert_eq!(unread(root.path()), Some(path));
    }
}

#[test]
fn mounted_init_scripts_are_named() {
    let root = tempfile::tempdir().unwrap();
    assert_eq!(super::init_scripts(root.path()), None);
    std::fs::create_dir_all(root.path().join("docker-entrypoint-initdb.d")).unwrap();
    assert!(super::init_scripts(root.path()).unwrap().contains("/docker-entrypoint-initdb.d are not run"));
}
