//! Parses `create_topics`, either as TOML tables or in the one-line form of older Kafka images.

use figment::value::{Dict, Value};

use oncelog_engine::SortedMap;

use super::accepts::plain;
use super::units::config_value;

const POLICY: &str = "cleanup.policy";

/// A topic that startup creates or updates before clients are served.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredTopic {
    pub name: String,
    /// The minimum partition count. `None` gives a new topic the broker's default.
    pub partitions: Option<i32>,
    /// The topic configs that every startup applies, under Kafka's names.
    pub configs: SortedMap<String, String>,
}

/// Parses tables with `name`, `partitions` and `configs`, or `name:partitions:replicas:cleanup.policy` items
/// separated by commas or newlines.
pub(super) fn read(value: &Value) -> Result<Vec<DeclaredTopic>, String> {
    let mut topics: Vec<DeclaredTopic> = match (value.as_str(), value.as_array()) {
        (Some(text), _) => from_line(text)?,
        (None, Some(tables)) => tables.iter().map(from_table).collect::<Result<_, _>>()?,
        (None, None) => return Err("it is neither a list of tables nor text".to_owned()),
    };
    for (at, topic) in topics.iter().enumerate() {
        if topics.iter().take(at).any(|earlier| earlier.name == topic.name) {
            return Err(format!("it declares {:?} twice", topic.name));
        }
    }
    topics.iter_mut().try_for_each(|topic| convert_units(&topic.name, &mut topic.configs))?;
    Ok(topics)
}

/// Reads the values of a topic's or a group's configs as the commands do.
pub(super) fn convert_units(owner: &str, configs: &mut SortedMap<String, String>) -> Result<(), String> {
    for (key, value) in configs.iter_mut() {
        *value = config_value(key, value).map_err(|why| format!("for {owner:?}, {why}"))?;
    }
    Ok(())
}

/// Validates the topics and returns their names, for `oncelog config`.
pub(super) fn show(value: &Value) -> Result<String, String> {
    Ok(read(value)?.iter().map(|topic| topic.name.as_str()).collect::<Vec<_>>().join(","))
}

fn from_table(value: &Value) -> Result<DeclaredTopic, String> {
    let table = value.as_dict().ok_or("one of its items is not a table")?;
    let unknown = |name: &&String| !["name", "partitions", "configs"].contains(&name.as_str());
    if let Some(unknown) = table.keys().find(unknown) {
        return Err(format!("{unknown:?} is not a field of a topic"));
    }
    let name = table.get("name").and_then(Value::as_str).ok_or("one of its topics has no name")?.to_owned();
    let partitions = table.get("partitions").map(|count| partitions(&name, &plain(count))).transpose()?;
    let mut configs = SortedMap::new();
    match table.get("configs") {
        None => {}
        Some(Value::Dict(_, given)) => flatten("", given, &mut configs),
        Some(_) => return Err(format!("the configs of {name:?} are not a table")),
    }
    Ok(DeclaredTopic { name, partitions, configs })
}

/// TOML parses an unquoted key such as `retention.ms` as nested tables, so this joins the names again.
pub(super) fn flatten(prefix: &str, dict: &Dict, configs: &mut SortedMap<String, String>) {
    for (name, value) in dict {
        match value {
            Value::Dict(_, inner) => flatten(&format!("{prefix}{name}."), inner, configs),
            // Kafka's lists have commas between their items.
            Value::Array(_, items) => {
                let list = items.iter().map(plain).collect::<Vec<_>>().join(",");
                configs.insert(format!("{prefix}{name}"), list);
            }
            Value::String(..) | Value::Char(..) | Value::Bool(..) | Value::Num(..) | Value::Empty(..) => {
                configs.insert(format!("{prefix}{name}"), plain(value));
            }
        }
    }
}

fn from_line(text: &str) -> Result<Vec<DeclaredTopic>, String> {
    let mut topics: Vec<DeclaredTopic> = Vec::new();
    for item in text.split([',', '\n']).map(str::trim).filter(|item| !item.is_empty()) {
        // The comma in `compact,delete` does not start a new topic.
        let policy = topics.last_mut().and_then(|topic| topic.configs.get_mut(POLICY));
        match policy {
            Some(policy) if is_policy(item) => *policy = format!("{policy},{item}"),
            Some(_) | None => topics.push(one(item)?),
        }
    }
    Ok(topics)
}

fn is_policy(word: &str) -> bool {
    ["compact", "delete"].contains(&word)
}

/// Parses one topic of the one-line form. The replica count is ignored, because there is only one broker.
fn one(item: &str) -> Result<DeclaredTopic, String> {
    let mut fields = item.split(':').map(str::trim);
    let name = fields.next().unwrap_or_default().to_owned();
    let mut topic = DeclaredTopic { name, partitions: None, configs: SortedMap::new() };
    for (at, field) in fields.enumerate() {
        if let Some((key, value)) = field.split_once('=') {
            topic.configs.insert(key.trim().to_owned(), value.trim().to_owned());
        } else if is_policy(field) {
            topic.configs.insert(POLICY.to_owned(), field.to_owned());
        } else if at == 0 && !field.is_empty() {
            topic.partitions = Some(partitions(&topic.name, field)?);
        } else if field.parse::<i16>().is_err() && !field.is_empty() {
            return Err(format!("{field:?} in {item:?} is not a field of a topic"));
        }
    }
    Ok(topic)
}

fn partitions(name: &str, text: &str) -> Result<i32, String> {
    let count = text.parse().ok().filter(|count| *count > 0);
    count.ok_or_else(|| format!("{text:?} is not a valid partition count for {name:?}"))
}
