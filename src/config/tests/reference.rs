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
const LOWEST: &str = "lowest value allowed for the group config ";
const HIGHEST: &str = "highest value allowed for the group config ";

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

/// Adds the valid values, unless the setting's name and default show their form.
fn with_values(description: &str, accepts: Accepts) -> String {
    let values = accepts.expected();
    let is_obvious =
        matches!(accepts, Accepts::Switch | Accepts::Number { .. } | Accepts::Address | Accepts::Directory)
            || matches!(values.as_str(), "a path" | "a password")
            || values.ends_with(" name");
    if is_obvious { description.to_owned() } else { format!("{description}. Write {values}") }
}

fn tables() -> String {
    let defaults = env(&[]).unwrap().values;
    let heads = "| Setting | Default | Description | Kafka property |\n|---|---|---|---|";
    let mut common = vec![format!("### Common settings\n\n{heads}")];
    let mut others = vec![format!("### Other settings\n\n{heads}")];
    let mut bounds = vec![
        "### Bounds of group configs\n\n| Group config | Lowest value | Highest value |\n|---|---|---|".to_owned(),
    ];
    let bound = |it: &EffectiveSetting| format!("`{}={}`", it.key, it.value);
    for (setting, shown) in SETTINGS.iter().zip(&defaults) {
        if setting.description.starts_with(LOWEST) {
            continue;
        }
        if let Some(config) = setting.description.strip_prefix(HIGHEST) {
            let lowest = defaults.iter().find(|it| it.description.strip_prefix(LOWEST) == Some(config));
            bounds.push(format!("| `{config}` | {} | {} |", lowest.map_or_else(String::new, bound), bound(shown)));
            continue;
        }
        let description = with_values(setting.description, setting.accepts);
        let cells = [code(setting.key), code(&shown.value), description, kafka_properties(setting.key)];
        let rows = if COMMON.contains(&setting.key) { &mut common } else { &mut others };
        rows.push(format!("| {} |", cells.join(" | ")));
    }
    [common, others, bounds].map(|rows| rows.join("\n")).join("\n\n")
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
