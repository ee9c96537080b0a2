//! Reads Kafka's `server.properties`. Each property becomes the variable that would set it, so both follow one set of
//! rules.

use std::path::{Path, PathBuf};

use super::ConfigError;
use super::java_properties::{self, Pair};
use super::kafka_env::{Given, Vars};
use super::kafka_names::{is_known, is_setting};
use super::sources::{SourceEntries, ValueOrigin, unquoted};
use super::table::{find, variable};

/// Where the images of Apache and Bitnami, and Confluent's packages, read the file.
const IMAGE_DIRS: &[&str] = &[
    "mnt/shared/config",
    "opt/kafka/config",
    "opt/kafka/config/kraft",
    "etc/kafka",
    "bitnami/kafka/config",
    "opt/bitnami/kafka/config",
    "opt/bitnami/kafka/conf",
];

/// Whether a file that does not hold oncelog's settings is meant to be Kafka's.
pub(super) fn is_meant(path: &Path, text: &str) -> bool {
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("toml") => false,
        Some("properties") => true,
        Some(_) | None => text.lines().any(|line| {
            let (name, _) = java_properties::split(line.trim_start());
            is_known(name) || ["listeners", "advertised.listeners"].contains(&name)
        }),
    }
}

/// As in Java, the last of two lines with the same name counts.
pub(super) fn read(path: &Path, text: &str) -> Result<Vars, ConfigError> {
    let pairs = java_properties::parse(text).map_err(|error| ConfigError(format!("{}, {error}", path.display())))?;
    let mut vars = Vars::new();
    for Pair { line, name, value } in pairs {
        let label = format!("{name} ({}, line {line})", path.display());
        if find(&name).is_some() && !is_known(&name) {
            let instead = variable(&name);
            return Err(ConfigError(format!(
                "{label} is oncelog's setting in a file of Kafka's: set {instead} instead"
            )));
        }
        // Kafka ignores such a spelling, but it has the same variable as the right one, and could shorten a retention.
        let plain = name.to_lowercase().replace('_', ".");
        if plain != name && is_setting(&plain) {
            return Err(ConfigError(format!("{label} has no effect in Kafka: remove it, or write {plain}")));
        }
        let key = variable_of(&name);
        let origin = ValueOrigin::Property { path: path.to_owned(), line, name };
        vars.insert(key, Given { name: label, value: value.trim().to_owned(), origin });
    }
    Ok(vars)
}

/// Bitnami's prefix has the lower priority, so variables of both forms override the file.
pub(super) fn variable_of(property: &str) -> String {
    format!("KAFKA_CFG_{}", property.to_uppercase().replace('.', "_"))
}

/// Marks the entries as invalid whose text would be accepted, but cannot be what its author meant.
pub(super) fn refuse_misleading(vars: &Vars, sources: &mut SourceEntries) {
    for given in vars.values() {
        let ValueOrigin::Property { name, .. } = &given.origin else { continue };
        let Some(why) = objection(name, unquoted(&given.value)) else { continue };
        sources.invalid.retain(|(entry, _)| entry.origin != given.origin);
        for entry in sources.entries.iter().filter(|entry| entry.origin == given.origin) {
            sources.invalid.push((entry.clone(), ConfigError(format!("{} {why}", given.name))));
        }
    }
}

fn objection(name: &str, value: &str) -> Option<&'static str> {
    let has_between = |open, close| value.split_once(open).is_some_and(|(_, rest)| rest.contains(close));
    let is_secret = name.ends_with(".password") || name.ends_with(".jaas.config");
    if has_between("${", "}") || has_between("{{", "}}") {
        Some("has a placeholder, which is not filled in here: write the value, or set the property's KAFKA_ variable")
    } else if !is_secret && (value.contains(" #") || value.contains("\t#")) {
        Some("has a comment, which Java takes for a part of the value: move it to a line of its own")
    } else if name.starts_with("log.dir") && value.get(1..2) == Some(":") {
        Some("is a Windows path: write a directory of this machine or container")
    } else {
        None
    }
}

/// Returns a file below `root` that the replaced image would have read. It is not applied unasked, because earlier
/// releases have ignored it, and an upgrade must not change a retention.
pub(super) fn unread(root: &Path) -> Option<PathBuf> {
    IMAGE_DIRS.iter().map(|dir| root.join(dir).join("server.properties")).find(|path| path.is_file())
}

/// Returns a warning if `root` has the directory whose scripts Bitnami's image runs.
pub(super) fn init_scripts(root: &Path) -> Option<String> {
    let dir = root.join("docker-entrypoint-initdb.d");
    if !dir.is_dir() {
        return None;
    }
    Some(format!(
        "the scripts in {} are not run: declare topics and their configs in ONCELOG_CREATE_TOPICS, or run the scripts in \
         another container",
        dir.display()
    ))
}

#[cfg(test)]
mod tests;
