//! The settings of a broker in the container image.

use super::*;

/// The image's defaults, as `docker/rootfs` writes them.
const IMAGE: &str = include_str!("../../../docker/rootfs");

/// Loads with the image's defaults in place; `file` is the user's.
fn in_image(vars: &[&str], file: &str, data: &[&str]) -> Result<LoadedConfig, ConfigError> {
    with_volume("", vars, file, data)
}

/// Like `in_image`, with a volume mounted at `volume`.
fn with_volume(volume: &str, vars: &[&str], file: &str, data: &[&str]) -> Result<LoadedConfig, ConfigError> {
    let dir = tempfile::tempdir().unwrap();
    let defaults = IMAGE.split_once("<<'END'\n").unwrap().1.split_once("END\n").unwrap().0;
    let root = dir.path().to_str().unwrap();
    let mut files = vec![("defaults.toml".to_owned(), defaults.replace("/var/lib", &format!("{root}/var/lib")))];
    files.push(("oncelog.toml".to_owned(), file.to_owned()));
    files.extend(data.iter().map(|place| (format!("{place}/meta.db"), String::new())));
    for (path, text) in files {
        let path = dir.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        #[expect(clippy::disallowed_methods, reason = "what an image and its user would have written")]
        std::fs::write(path, text).unwrap();
    }
    let pair = |text: &&str| text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())).unwrap();
    let mut vars = vars.iter().map(pair).collect::<SortedMap<_, _>>();
    vars.insert("ONCELOG_DEFAULTS".to_owned(), "defaults.toml".to_owned());
    let mounts = format!("412 398 254:0 /docker/volumes/some/_data {volume} rw - ext4 /dev/vda rw");
    let environment =
        Environment { vars, hostname: "box".to_owned(), dir: dir.path().to_owned(), mounts, memory: None };
    Config::load(&ConfigFlags::default(), &environment)
}

/// The user's variables and file in a container, and the expected listeners.
const CONTAINER: &[(&[&str], &str, &[&str])] = &[
    (&[], "", &["0.0.0.0:9092 (external) advertises localhost:9092", "0.0.0.0:29092 (internal) advertises box:29092"]),
    (&["KAFKA_LISTENERS=PLAINTEXT://:19092"], "", &["0.0.0.0:19092 (external) advertises localhost:19092"]),
    (
        &["KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092"],
        "",
        &["0.0.0.0:29092 (external) advertises kafka:29092", "0.0.0.0:9092 (published) advertises kafka:29092"],
    ),
    (
        &["KAFKA_ADVERTISED_LISTENERS=INSIDE://kafka:9092,OUTSIDE://localhost:9093"],
        "",
        &["0.0.0.0:9092 (external) advertises kafka:9092", "0.0.0.0:9093 (internal) advertises localhost:9093"],
    ),
    (
        &["KAFKA_ADVERTISED_LISTENERS=A://localhost:19092", "ONCELOG_LISTENERS__EXTERNAL__BIND=0.0.0.0:7"],
        "",
        &["0.0.0.0:7 (external) advertises localhost:19092"],
    ),
    (
        &["ONCELOG_LISTENERS__EXTERNAL__BIND=0.0.0.0:19092", "ONCELOG_LISTENERS__INTERNAL__ADVERTISED=once:29092"],
        "",
        &["0.0.0.0:19092 (external) advertises localhost:19092", "0.0.0.0:29092 (internal) advertises once:29092"],
    ),
    (
        &["KAFKA_LISTENERS=PLAINTEXT://:19092", "ONCELOG_LISTENERS__INTERNAL__ADVERTISED=once:29092"],
        "",
        &["0.0.0.0:19092 (external) advertises localhost:19092", "0.0.0.0:29092 (internal) advertises once:29092"],
    ),
    (&[], "listeners.external.bind = \"0.0.0.0:7\"", &["0.0.0.0:7 (external) advertises localhost:7"]),
    (
        &[],
        "listeners.external.advertised = \"host.example:9092\"",
        &["0.0.0.0:9092 (external) advertises host.example:9092", "0.0.0.0:29092 (internal) advertises box:29092"],
    ),
    (&[], "listeners.lan.bind = \"0.0.0.0:9092\"", &["0.0.0.0:9092 (lan) advertises box:9092"]),
    (
        &["ONCELOG_LISTENERS__EXTERNAL__BIND=0.0.0.0:29092"],
        "",
        &["0.0.0.0:29092 (external) advertises localhost:29092"],
    ),
    (
        &["ONCELOG_LISTENERS__LAN__BIND=0.0.0.0:9095"],
        "",
        &[
            "0.0.0.0:9092 (external) advertises localhost:9092",
            "0.0.0.0:29092 (internal) advertises box:29092",
            "0.0.0.0:9095 (lan) advertises box:9095",
        ],
    ),
    (
        &[],
        "listeners.internal.bind = \"0.0.0.0:7\"",
        &["0.0.0.0:9092 (external) advertises localhost:9092", "0.0.0.0:7 (internal) advertises box:7"],
    ),
];

#[test]
fn user_settings_override_image_defaults() {
    for (vars, file, want) in CONTAINER {
        let config = in_image(vars, file, &[]).unwrap_or_else(|error| panic!("{vars:?} {file}: {error}")).config;
        let want = want.iter().map(|line| format!("listener {line}")).collect::<Vec<_>>();
        assert_eq!(summary(&config), want, "{vars:?} {file}");
        assert_eq!(config.admin.bind.to_string(), "0.0.0.0:9644");
    }
    let loaded = in_image(&["KAFKA_LISTENERS=PLAINTEXT://:19092"], "", &[]).unwrap();
    assert_eq!(shown(&loaded, "admin.bind"), "0.0.0.0:9644 (defaults defaults.toml)");
    assert_eq!(shown(&loaded, "listeners.external.bind"), "0.0.0.0:19092 (env KAFKA_LISTENERS)");
    let gone = env(&["ONCELOG_DEFAULTS=gone.toml"]).unwrap_err().to_string();
    assert!(gone.starts_with("cannot read the file of defaults gone.toml (ONCELOG_DEFAULTS): "), "{gone}");
}

/// The result is the same as if the image had set the variable and the user had cleared it.
#[test]
fn an_empty_variable_clears_an_image_default() {
    let external = "listener 0.0.0.0:9092 (external) advertises localhost:9092";
    let internal = "listener 0.0.0.0:29092 (internal) advertises box:29092";
    let local = "listener 127.0.0.1:9092 (external) advertises localhost:9092";
    let table: &[(&[&str], &str, &[&str], &str)] = &[
        (&["ONCELOG_LISTENERS__INTERNAL__BIND="], "", &[external], "0.0.0.0:9644"),
        (&["ONCELOG_LISTENERS__EXTERNAL__BIND="], "", &[local, internal], "0.0.0.0:9644"),
        (&["ONCELOG_ADMIN__BIND="], "", &[external, internal], "127.0.0.1:9644"),
        (&["ONCELOG_ADMIN__BIND= "], "admin.bind = \"0.0.0.0:7\"", &[external, internal], "0.0.0.0:7"),
    ];
    for (vars, file, want, admin) in table {
        let config = in_image(vars, file, &[]).unwrap().config;
        assert_eq!(summary(&config), *want, "{vars:?} {file}");
        assert_eq!(config.admin.bind.to_string(), *admin, "{vars:?} {file}");
    }
    let volume = in_image(&["ONCELOG_DATA_DIR="], "", &[]).unwrap();
    assert!(volume.config.data_dir.ends_with("var/lib/oncelog"), "{:?}", volume.config.data_dir);
}

#[test]
fn data_in_the_images_directory_is_found_again() {
    let theirs = "KAFKA_LOG_DIRS=kafka";
    // The user's variables and file, where data is already, and the directory that is used.
    let table: &[(&[&str], &str, &[&str], &str)] = &[
        (&[], "", &[], "var/lib/oncelog"),
        (&[theirs], "", &[], "kafka"),
        (&[theirs], "", &["var/lib/oncelog"], "var/lib/oncelog"),
        (&[theirs], "", &["var/lib/oncelog", "kafka"], "kafka"),
        (&[], "data_dir = \"kafka\"", &["var/lib/oncelog"], "var/lib/oncelog"),
        (&["ONCELOG_DATA_DIR=own"], "", &["var/lib/oncelog"], "own"),
        (&[theirs, "ONCELOG_DATA_DIR=own"], "", &["var/lib/oncelog"], "own"),
    ];
    for (vars, file, data, want) in table {
        let loaded = in_image(vars, file, data).unwrap();
        assert!(loaded.config.data_dir.ends_with(want), "{vars:?} {file} {data:?}: {:?}", loaded.config.data_dir);
        let logged = loaded.notes.iter().any(|note| note.starts_with("data_dir stays "));
        assert_eq!(logged, !(vars.is_empty() && file.is_empty()) && *want == "var/lib/oncelog", "{:?}", loaded.notes);
    }
}

#[test]
fn data_is_kept_in_a_volume_for_kafka() {
    let volume = "/var/lib/kafka/data";
    let table: &[(&[&str], &str, &[&str], &str)] = &[
        (&[], "", &[], volume),
        (&["KAFKA_LOG_DIRS=kafka"], "", &[], "kafka"),
        (&["ONCELOG_DATA_DIR=own"], "", &[], "own"),
        (&[], "data_dir = \"own\"", &[], "own"),
        (&[], "", &["var/lib/oncelog"], "var/lib/oncelog"),
    ];
    for (vars, file, data, want) in table {
        let config = with_volume(volume, vars, file, data).unwrap().config;
        assert!(config.data_dir.ends_with(want), "{vars:?} {file} {data:?}: {:?}", config.data_dir);
    }
}
