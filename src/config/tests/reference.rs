//! Generates the tables of docs/reference/settings.md, and the list from which the Helm chart's schema is derived.

use super::*;

/// The settings that the reference shows first.
const COMMON: [&str; 12] = [
    "data_dir",
    "listeners.external.bind",
    "listeners.external.advertised",
    "admin.bind",
    "console.bind",
    "durability",
    "topics.auto_create",
    "topics.default_partitions",
    "topics.retention_ms",
    "create_topics",
    "transactions.max_timeout_ms",
    "log.level",
];
/// The settings that the reference leaves to `oncelog config`, like the bounds of group configs.
const RARE: &str = "
    groups.consumer_max_size groups.share_max_size groups.streams_max_size
    groups.share_session_timeout_ms groups.share_heartbeat_interval_ms
    groups.streams_session_timeout_ms groups.streams_heartbeat_interval_ms groups.streams_initial_rebalance_delay_ms
    groups.streams_task_offset_interval_ms groups.streams_acceptable_recovery_lag
    groups.consumer_assignors groups.consumer_migration_policy groups.protocols groups.offset_metadata_max_bytes
    topics.segment_jitter_ms topics.segment_index_bytes topics.index_interval_bytes
    topics.compression_gzip_level topics.compression_zstd_level
    topics.compaction_check_interval_ms topics.compaction_busy_percent
    transactions.id_check_interval_ms producers.id_check_interval_ms groups.offsets_retention_check_interval_ms
    net.quota_windows net.quota_window_seconds net.max_described_partitions net.max_telemetry_bytes
    net.max_fetch_sessions net.request_memory_bytes net.offload net.authentication_timeout_ms
    memory.answer_bytes memory.decoding_bytes memory.unpacking_bytes memory.session_bytes memory.compaction_bytes
    sasl.max_users acl.max_acls groups.max_groups transactions.max_ids producers.max_ids
    storage.high_free_bytes storage.reserve_bytes log.max_lines_per_second
";
const BOUND: &str = " value allowed for the group config ";

fn code(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("`{text}`") }
}

fn kafka_properties(setting: &'static str) -> String {
    let also = kafka_names::ALIASES.iter().rev().map(|(property, key, _)| (*property, *key));
    let names = kafka_names::properties().into_iter().chain(kafka_security::PROPERTIES.iter().copied()).chain(also);
    let names = names.filter(|(_, key)| *key == setting).map(|(property, _)| match property {
        // Kafka has no such property, only its images have the variable.
        "create.topics" => code("KAFKA_CREATE_TOPICS"),
        property => code(property),
    });
    let names = names.chain(kafka_stores::STORES.iter().flat_map(|it| it.properties_of(setting)).map(|it| code(&it)));
    names.collect::<Vec<_>>().join(", ")
}

/// Adds the valid values, unless the row or the page shows their form.
fn with_values(description: &str, accepts: Accepts) -> String {
    let values = accepts.expected();
    let is_obvious = match accepts {
        Accepts::Choice(words) | Accepts::Words(words) => words.iter().all(|word| description.contains(*word)),
        Accepts::Parsed(_) => matches!(values.as_str(), "a path" | "a password") || values.ends_with(" name"),
        Accepts::Age | Accepts::AddressOrOff | Accepts::Level | Accepts::Endpoint => false,
        Accepts::Switch
        | Accepts::Number { .. }
        | Accepts::Address
        | Accepts::Advertised
        | Accepts::Hosts
        | Accepts::Directory
        | Accepts::Ratio
        | Accepts::Topics => true,
    };
    if is_obvious { description.to_owned() } else { format!("{description}. Write {values}") }
}

fn tables() -> String {
    let defaults = env(&[]).unwrap().values;
    let heads = "| Setting | Default | Description | Kafka property |\n|---|---|---|---|";
    let mut common = vec![format!("### Common settings\n\n{heads}")];
    let mut others = vec![format!("### Other settings\n\n{heads}")];
    let rare: Vec<&str> = RARE.split_whitespace().collect();
    for key in &rare {
        assert!(SETTINGS.iter().any(|it| it.key == *key), "there is no setting {key}");
    }
    for (setting, shown) in SETTINGS.iter().zip(&defaults) {
        if rare.contains(&setting.key) || setting.description.contains(BOUND) {
            continue;
        }
        let description = with_values(setting.description, setting.accepts);
        let cells = [code(setting.key), code(&shown.value), description, kafka_properties(setting.key)];
        let rows = if COMMON.contains(&setting.key) { &mut common } else { &mut others };
        rows.push(format!("| {} |", cells.join(" | ")));
    }
    [common, others].map(|rows| rows.join("\n")).join("\n\n")
}

fn compare_or_update(path: &Path, expected: &str) {
    if std::env::var_os("UPDATE_DOCS").is_some() {
        #[expect(clippy::disallowed_methods, reason = "this writes to the source tree, not to a data directory")]
        std::fs::write(path, expected).unwrap();
    } else {
        assert!(
            std::fs::read_to_string(path).unwrap() == expected,
            "{} is stale: run `UPDATE_DOCS=1 cargo test -p oncelog-config settings_reference`",
            path.display()
        );
    }
}

#[test]
fn settings_reference_is_up_to_date() {
    const GENERATED: &str = "<!-- The rest of this page is generated. -->";
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let path = root.join("docs/reference/settings.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let (prose, _) = page.split_once(GENERATED).unwrap();
    compare_or_update(&path, &format!("{prose}{GENERATED}\n\n{}\n", tables()));

    let rows: Vec<String> =
        SETTINGS.iter().map(|it| format!("{}\t{}\t{}\n", it.key, it.accepts.expected(), it.description)).collect();
    compare_or_update(&root.join("conformance/chart/settings.tsv"), &rows.concat());
}
