//! The schema registry with which the console and `oncelog consume` decode values.

use std::path::PathBuf;

use super::sources::{Environment, collect};
use super::table::find;
use super::values::Values;
use super::{ConfigError, ConfigFlags, Secret};

pub(super) const EXPECTED: &str = "an http or https URL without a user or a query";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchemaRegistry {
    pub url: String,
    pub user: Option<String>,
    /// The user's password, or without a user, a bearer token.
    pub password: Option<Secret>,
    pub ca_file: Option<PathBuf>,
}

/// Checks the address of a registry. It is shown, so it must hold no password.
pub(super) fn url(text: &str) -> Result<String, String> {
    let rest = text.strip_prefix("http://").or_else(|| text.strip_prefix("https://"));
    let why = match rest.filter(|rest| !rest.is_empty()) {
        Some(rest) if rest.contains('@') => {
            "it has a user, which belongs in console.schema_registry_user and console.schema_registry_password"
        }
        Some(rest) if rest.contains(',') => "it lists several registries, and only one is taken",
        Some(rest) if !rest.contains(['?', '#', ' ']) => return Ok(text.to_owned()),
        Some(_) | None => "it is not such a URL",
    };
    Err(why.to_owned())
}

pub(super) fn load(flags: &ConfigFlags, environment: &Environment) -> Result<Option<SchemaRegistry>, ConfigError> {
    let values = Values::merge(collect(flags, environment)?.entries);
    for entry in values.entries().filter(|entry| entry.key.starts_with("console.schema_registry")) {
        find(&entry.key).map(|setting| setting.accepts.check(entry)).transpose()?;
    }
    resolve(&values, environment)
}

pub(super) fn resolve(values: &Values, environment: &Environment) -> Result<Option<SchemaRegistry>, ConfigError> {
    let Some(url) = values.get::<Option<String>>("console.schema_registry")? else { return Ok(None) };
    let file = |key| Ok::<_, ConfigError>(values.get::<Option<PathBuf>>(key)?.map(|path| environment.dir.join(path)));
    let inline = "console.schema_registry_password";
    let key = "console.schema_registry_password_file";
    let password = match (values.get::<Option<String>>(inline)?, file(key)?) {
        (Some(_), Some(_)) => return Err(ConfigError(format!("{inline} and {key} are both set: keep one of them"))),
        (None, Some(path)) => Some(Secret::from_file(&path).map_err(|why| ConfigError(format!("{key}: {why}")))?),
        (text, None) => text.map(Secret::new),
    };
    let user = values.get("console.schema_registry_user")?;
    let ca_file = file("console.schema_registry_ca_file")?;
    Ok(Some(SchemaRegistry { url, user, password, ca_file }))
}
