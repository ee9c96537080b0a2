//! Merges the entries of all sources, validates the result and builds the [`Config`].

use super::flags::ConfigFlags;
use super::settings::SETTINGS;
use super::sources::{Environment, ValueOrigin, collect};
use super::table::{Setting, find};
use super::values::Values;
use super::{
    Config, ConfigError, EffectiveSetting, LoadedConfig, budgets, cluster, console, limits, listeners, registry,
    security, temporary,
};

/// See [`Config::load`].
pub(super) fn load(flags: &ConfigFlags, environment: &Environment) -> Result<LoadedConfig, ConfigError> {
    let mut sources = collect(flags, environment)?;
    if let Some(dir) = &flags.temporary_dir {
        temporary::isolate(&mut sources, dir)?;
    }
    let mut values = Values::merge(sources.entries);
    let mut notes = sources.notes;
    for (entry, why) in sources.invalid {
        match values.given(&entry.key) {
            Some(winner) if winner.origin != entry.origin => {
                notes.push(format!("{why}; it has no effect now, because {} comes from {}", entry.key, winner.origin));
            }
            Some(_) | None => return Err(why),
        }
    }
    for entry in values.entries() {
        find(&entry.key).map(|setting| setting.accepts.check(entry)).transpose()?;
    }
    limits::reconcile(&mut values, &mut notes)?;
    budgets::derive(&mut values, environment.memory, &mut notes)?;
    let mut config = Config::from_values(&values)?;
    config.given = SETTINGS.iter().map(|setting| setting.key).filter(|key| values.given(key).is_some()).collect();
    config.unread_properties = sources.unread_properties;
    config.listeners = listeners::resolve(&values, environment)?;
    console::require_chosen_port(&mut config.console.bind, &values);
    cluster::resolve_tunnel(&mut config, &values, environment)?;
    listeners::cover_pod_addresses(&mut config, environment);
    listeners::check_distinct(&config)?;
    security::resolve(&mut config, &values, environment, &mut notes)?;
    cluster::resolve(&mut config, &values, environment)?;
    config.console.registry = registry::resolve(&values, environment)?;
    if !config.cluster.is_enabled {
        notes.extend(sources.on_single_node.transpose()?);
    }
    notes.extend(config.groups.warnings());
    notes.extend(security::warnings(&config));
    config.ineffective_security = security::ineffective(&config, &values)?;
    Ok(LoadedConfig { values: effective_values(&values)?, config, notes })
}

/// Lists the settings in the order of [`SETTINGS`]. Additional listener keys follow the two built-in listeners.
fn effective_values(values: &Values) -> Result<Vec<EffectiveSetting>, ConfigError> {
    let line = |key: &str, setting: &Setting| {
        let entry = values.entry(key);
        Ok(EffectiveSetting {
            key: key.to_owned(),
            value: entry.map(|entry| setting.accepts.check(entry)).transpose()?.unwrap_or_default(),
            origin: entry.map_or(ValueOrigin::Default, |entry| entry.origin.clone()),
            description: setting.description,
        })
    };
    let mut lines = Vec::new();
    for setting in SETTINGS {
        if setting.key == "admin.bind" {
            let named = values.entries().filter(|entry| SETTINGS.iter().all(|setting| setting.key != entry.key));
            lines.extend(named.filter_map(|entry| Some(line(&entry.key, find(&entry.key)?))));
        }
        lines.push(line(setting.key, setting));
    }
    lines.into_iter().collect()
}
