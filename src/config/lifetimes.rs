//! The settings whose default can delete what another value has kept. A broker stores the values that are in force, and only
//! an explicit value may lower one.

use oncelog_engine::SortedMap;

use super::Config;

/// The values by the setting's key, in the form that the members of a cluster publish.
pub type RetentionSettings = SortedMap<String, String>;

impl Config {
    pub fn lifetimes(&self) -> RetentionSettings {
        let Self { topics, cluster, .. } = self;
        let values = [
            ("topics.cleanup_policy", format!("[{}]", topics.cleanup_policy)),
            ("topics.retention_ms", topics.retention_ms.to_string()),
            ("topics.retention_bytes", topics.retention_bytes.to_string()),
            ("topics.delete_retention_ms", topics.delete_retention_ms.to_string()),
            ("topics.min_compaction_lag_ms", topics.min_compaction_lag_ms.to_string()),
            ("topics.max_compaction_lag_ms", topics.max_compaction_lag_ms.to_string()),
            ("groups.offsets_retention_minutes", self.groups.offsets_retention_minutes.to_string()),
            ("transactions.id_expiration_ms", self.transactions.id_expiration_ms.to_string()),
            ("producers.id_expiration_ms", self.producers.id_expiration_ms.to_string()),
        ];
        let of_cluster = cluster.is_enabled.then(|| ("cluster.history_ms", cluster.history_ms.to_string()));
        values.into_iter().chain(of_cluster).map(|(key, value)| (key.to_owned(), value)).collect()
    }

    /// # Errors
    /// A sentence with the remedy, if a setting is left out whose default keeps less than the value `in_force`.
    pub fn check_lifetimes(&self, in_force: &RetentionSettings) -> Result<(), String> {
        let lowered = self.lifetimes().into_iter().filter_map(|(key, default)| {
            let before = in_force.get(&key).filter(|before| length(&default) < length(before))?;
            let [before, default] = [before, &default].map(|value| value.replace(['[', ']'], "\""));
            (!self.given.contains(key.as_str())).then(|| (format!("{key} = {before}"), format!("{key} = {default}")))
        });
        let (kept, defaults): (Vec<String>, Vec<String>) = lowered.unzip();
        if kept.is_empty() {
            return Ok(());
        }
        Err(format!(
            "the data has been kept with {}, which this broker's settings leave out, and the default would delete more: \
             set that again, or set {} to let the data be deleted",
            kept.join(" and "),
            defaults.join(" and "),
        ))
    }
}

/// Orders the values of one setting by how much they keep. The only one that is no number is the cleanup policy.
fn length(value: &str) -> i64 {
    match value.parse() {
        Ok(..0) => i64::MAX,
        Ok(number) => number,
        Err(_) => i64::from(!value.contains("delete")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::SETTINGS;

    fn of_cluster() -> Config {
        let mut config = Config::builtin();
        config.cluster.is_enabled = true;
        config
    }

    #[test]
    fn every_setting_that_can_delete_data_is_stored() {
        let signs = ["retention", "retain", "expir", "history", "compact", "cleanup", "delet", "remov", "kept", "stay"];
        let harmless = [
            // These say when or how fast the broker looks for data that other settings have given up.
            "topics.retention_check_interval_ms",
            "topics.min_cleanable_dirty_ratio",
            "topics.compaction_check_interval_ms",
            "topics.compaction_bytes_per_second",
            "topics.compaction_busy_percent",
            "transactions.id_check_interval_ms",
            "groups.offsets_retention_check_interval_ms",
            "producers.id_check_interval_ms",
            "memory.compaction_bytes",
            "cluster.bucket_deletes",
            // A deletion needs a request too.
            "topics.allow_delete",
            // The history's retention is a config of its topic.
            "transactions.history",
            // These withdraw access, which is the safe side.
            "users",
            "acls",
            "remove_undeclared",
        ];
        let stored = of_cluster().lifetimes();
        for setting in SETTINGS {
            let may_delete = signs.iter().any(|sign| setting.key.contains(sign) || setting.description.contains(sign));
            let is_decided = stored.contains_key(setting.key) || harmless.contains(&setting.key);
            assert_eq!(may_delete, is_decided, "store {}, or say why it deletes nothing", setting.key);
        }
    }

    #[test]
    fn only_an_explicit_value_keeps_less() {
        for (key, before, is_lowered) in [
            ("topics.retention_ms", "-1", true),
            ("topics.retention_ms", "604800001", true),
            ("topics.retention_ms", "604800000", false),
            ("topics.retention_ms", "0", false),
            ("topics.retention_bytes", "1000", false),
            ("topics.cleanup_policy", "[compact]", true),
            ("topics.cleanup_policy", "[]", true),
            ("topics.cleanup_policy", "[compact,delete]", false),
            ("topics.delete_retention_ms", "86400001", true),
            ("topics.min_compaction_lag_ms", "1", true),
            ("groups.offsets_retention_minutes", "10081", true),
            ("transactions.id_expiration_ms", "604800001", true),
            ("producers.id_expiration_ms", "86400001", true),
            ("cluster.history_ms", "86400001", true),
        ] {
            let mut config = of_cluster();
            let in_force = RetentionSettings::from_iter([(key.to_owned(), before.to_owned())]);
            assert_eq!(config.check_lifetimes(&in_force).is_err_and(|why| why.contains(key)), is_lowered, "{key}");
            config.given.insert(key);
            assert_eq!(config.check_lifetimes(&in_force), Ok(()), "{key}");
        }
    }
}
