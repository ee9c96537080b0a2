//! Changes the settings of a topic or a group.

use clap::Args;
use serde::Serialize;

use oncelog_client::{ClusterClient, ConfigResource, SettingOrigin};

use super::broker::explain;
use super::table::{done, escape};
use super::values;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Changes {
    /// The settings to change
    #[arg(value_name = "KEY=VALUE", value_parser = values::config, required_unless_present = "remove")]
    pub settings: Vec<(String, String)>,
    /// Remove the override of KEY, so that the broker's default applies; may be repeated
    #[arg(long, value_name = "KEY")]
    pub remove: Vec<String>,
}

/// `not_set` lists the `--remove` keys that had no override.
#[derive(Serialize)]
struct Altered<'a> {
    #[serde(flatten)]
    of: Named<'a>,
    action: &'static str,
    set: Vec<&'a str>,
    removed: Vec<&'a str>,
    not_set: Vec<&'a str>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Named<'a> {
    Topic(&'a str),
    Group(&'a str),
}

const fn word(of: ConfigResource) -> &'static str {
    match of {
        ConfigResource::Topic => "topic",
        ConfigResource::Group => "group",
    }
}

impl Changes {
    /// Whether they set or remove this key.
    pub(super) fn touch(&self, key: &str) -> bool {
        self.settings.iter().map(|(name, _)| name).chain(&self.remove).any(|name| name == key)
    }

    pub(super) async fn apply(
        &self,
        cluster: &mut ClusterClient,
        of: ConfigResource,
        name: &str,
        as_json: bool,
    ) -> Result<String, String> {
        let (removed, not_set) = self.removable(cluster, of, name).await?;
        let set = self.settings.iter().map(|(key, value)| (key.as_str(), Some(value.as_str())));
        let changes: Vec<_> = set.chain(self.remove.iter().map(|key| (key.as_str(), None))).collect();
        cluster.alter_settings(of, name, &changes).await.map_err(|failure| explain(word(of), name, &failure))?;
        let subject = format!("{} {}", word(of), escape(name));
        let none = not_set.join(" or ");
        let is_changed = !(self.settings.is_empty() && removed.is_empty());
        let sentence = if none.is_empty() {
            format!("{subject} has its new settings")
        } else if is_changed {
            format!("{subject} has its new settings; it had no {none} of its own")
        } else {
            format!("nothing is changed: {subject} has no {none} of its own")
        };
        let action = if is_changed { "changed" } else { "unchanged" };
        let set = self.settings.iter().map(|(key, _)| key.as_str()).collect();
        let of = if of == ConfigResource::Topic { Named::Topic(name) } else { Named::Group(name) };
        done(as_json, &Altered { of, action, set, removed, not_set }, &sentence)
    }

    /// Splits `remove` into the keys that are overridden and those that are not. Unknown keys are rejected here, because
    /// brokers silently accept their removal.
    async fn removable(
        &self,
        cluster: &mut ClusterClient,
        of: ConfigResource,
        name: &str,
    ) -> Result<(Vec<&str>, Vec<&str>), String> {
        if self.remove.is_empty() {
            return Ok((Vec::new(), Vec::new()));
        }
        let found = cluster.settings_of(of, name).await.map_err(|failure| explain(word(of), name, &failure))?;
        if let Some(key) = self.remove.iter().find(|key| found.iter().all(|setting| setting.name != **key)) {
            return Err(format!("nothing is changed: {}s have no setting {key:?}", word(of)));
        }
        let is_set =
            |key: &&str| found.iter().any(|setting| setting.name == *key && setting.source == SettingOrigin::Topic);
        Ok(self.remove.iter().map(String::as_str).partition(is_set))
    }
}
