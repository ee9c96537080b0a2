//! Creates, configures, grows, purges and deletes topics.

use std::sync::Arc;

use futures_util::future::join_all;
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::json;

use oncelog_config::units::config_value;
use oncelog_engine::access::Operation::{Alter, AlterConfigs, Create, Delete};
use oncelog_engine::catalog::{
    self, CatalogError, ChangeConfigs, CreateTopic, GrowTopic, ResourceKind, StricterCleanup, Topic,
};
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_engine::{Refusal, SortedMap};
use oncelog_runtime::audit::ChangeAuthor;
use oncelog_runtime::messages::TopicKey;

use super::{ApiError, ApiResult, Console};
use crate::routes::{Audit, CONSOLE, HttpRoute, change};

const PURGED_AT_ONCE: usize = 64;

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE.on("POST", "/v1/topics", |console, caller, _, sent| {
        let new: NewTopic = sent.json()?;
        let allowed = if caller.may_on_cluster(Create) { Ok(()) } else { caller.needs_on_topic(Create, &new.name) };
        change(Audit::of_refusal("create topic", &new.name), allowed, console.create_topic(sent.author, new))
    }),
    CONSOLE.on("DELETE", "/v1/topics/{topic}", |console, caller, [topic, ..], sent| {
        let SeenTopic { topic_id } = sent.json()?;
        change(
            Audit::of_refusal("delete topic", topic),
            caller.needs_on_topic(Delete, topic),
            console.delete_topic(sent.author, topic, topic_id),
        )
    }),
    CONSOLE.on("PATCH", "/v1/topics/{topic}/settings", |console, caller, [topic, ..], sent| {
        let settings: Settings = sent.json()?;
        let audit = Audit::of_refusal("change settings", topic).details(&written(&settings));
        let asked = CheckedChange { dry_run: false, settings, topic_id: None, may_delete: false };
        let work =
            async move { console.configure_checked(sent.author, topic, asked).await.and_then(|_| console.done()) };
        change(audit, caller.needs_on_topic(AlterConfigs, topic), work)
    }),
    CONSOLE.on("POST", "/v1/topics/{topic}/settings", |console, caller, [topic, ..], sent| {
        let asked: CheckedChange = sent.json()?;
        let audit = Audit::of_refusal("change settings", topic).details(&written(&asked.settings));
        change(
            if asked.dry_run { audit.only_if_denied() } else { audit },
            caller.needs_on_topic(AlterConfigs, topic),
            console.configure_checked(sent.author, topic, asked),
        )
    }),
    CONSOLE.on("POST", "/v1/topics/{topic}/partitions", |console, caller, [topic, ..], sent| {
        let PartitionCount { count, topic_id } = sent.json()?;
        let audit = Audit::of_refusal("add partitions", topic).details(&format!("{count} partitions"));
        change(audit, caller.needs_on_topic(Alter, topic), console.grow(sent.author, topic, count, topic_id))
    }),
    CONSOLE.on("POST", "/v1/topics/{topic}/purge", |console, caller, [topic, ..], sent| {
        let SeenTopic { topic_id } = sent.json()?;
        change(
            Audit::of_refusal("purge", topic),
            caller.needs_on_topic(Delete, topic),
            console.purge(sent.author, topic, topic_id),
        )
    }),
];

/// Values as people write them. An empty one stands for the default.
pub(super) type Settings = SortedMap<String, String>;

pub(super) fn written(settings: &Settings) -> String {
    settings.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", ")
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewTopic {
    name: String,
    partitions: Option<i32>,
    retention: Option<String>,
    #[serde(default)]
    settings: Settings,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PartitionCount {
    count: i32,
    topic_id: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SeenTopic {
    topic_id: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent fields of the JSON request")]
struct CheckedChange {
    dry_run: bool,
    settings: Settings,
    topic_id: Option<String>,
    #[serde(default)]
    may_delete: bool,
}

impl Console {
    /// Refuses a topic that was created again since the caller saw it with this id.
    fn seen_topic(&self, name: &str, id: Option<String>) -> Result<Arc<Topic>, ApiError> {
        let topic = self.topic(name)?;
        if id.is_some_and(|id| id != topic_id_text(topic.id)) {
            return Err(ApiError::conflict(format!("Nothing was done, because {name} was deleted and created again.")));
        }
        Ok(topic)
    }

    async fn create_topic(&self, by: &ChangeAuthor, new: NewTopic) -> ApiResult {
        let mut configs = Vec::new();
        for (key, written) in
            new.retention.map(|time| ("retention.ms".to_owned(), time)).into_iter().chain(new.settings)
        {
            configs.extend(setting_value(&key, &written)?.map(|value| (key, Some(value))));
        }
        let spec = CreateTopic { partitions: new.partitions, configs, ..CreateTopic::by_defaults(&new.name) };
        for (_, created) in self.broker.create_topics(Some(by), vec![spec]).await? {
            created.map_err(|(refusal, message)| CatalogError { refusal, message })?;
        }
        self.done()
    }

    async fn delete_topic(&self, by: &ChangeAuthor, name: &str, id: Option<String>) -> ApiResult {
        if !self.ops.config.topics.allow_delete {
            return Err(ApiError::conflict("Topics cannot be deleted: topics.allow_delete is false."));
        }
        self.broker.delete_topics(by, vec![TopicKey::Id(self.seen_topic(name, id)?.id)]).await?.pop().transpose()?;
        self.done()
    }

    /// Changes a topic's configs only with `may_delete` if it would lose records that it has now.
    async fn configure_checked(&self, by: &ChangeAuthor, name: &str, asked: CheckedChange) -> ApiResult {
        let topic = self.seen_topic(name, asked.topic_id)?;
        let change = vec![config_change(ResourceKind::TOPIC, name, asked.settings)?];
        let defaults = self.broker.defaults();
        let planned = self.broker.catalog().plan_change(&change, defaults).pop().transpose()?.flatten();
        let (_, settings) = planned.ok_or(Refusal::UnknownTopicOrPartition)?;
        let stricter = settings.in_effect(&defaults.levels).stricter_than(&self.broker.settings_of(&topic));
        let deletes_records = self.would_delete(&topic, stricter).await?;
        if !asked.dry_run {
            if deletes_records && !asked.may_delete {
                return Err(ApiError::conflict(
                    "Nothing was changed, because the change would delete records. A POST with may_delete makes it.",
                ));
            }
            self.broker.change_configs(Some(by), change.clone(), false).await?.pop().transpose()?;
        }
        let values: SortedMap<_, _> = change.iter().flat_map(|it| it.change.entries()).map(|it| (it.0, it.2)).collect();
        self.reply(json!({ "dry_run": asked.dry_run, "settings": values, "deletes_records": deletes_records }))
    }

    /// A partition that cannot be read may have such records.
    async fn would_delete(&self, topic: &Topic, stricter: StricterCleanup) -> Result<bool, ApiError> {
        if stricter == StricterCleanup::default() {
            return Ok(false);
        }
        if let Some(bytes) = stricter.beyond_bytes {
            let used = self.broker.disk_use(topic.parts.clone()).await?;
            if used.parts.into_iter().any(|(_, size)| size > bytes.unsigned_abs()) {
                return Ok(true);
            }
        }
        let ends = self.ops.monitor.ends_of(topic.parts.clone()).await;
        if topic.parts.iter().any(|part| self.broker.router().partitions.damages().has(*part)) {
            return Ok(true);
        }
        for part in topic.parts.iter().filter(|part| ends.get(*part).is_none_or(|ends| ends.offsets() > 0)) {
            let Ok(log) = self.broker.reader().readable_with_acknowledged(*part).await else { return Ok(true) };
            if let Some(age_ms) = stricter.older_than_ms {
                let first_kept = self.offset_at(&log, self.now_ms().saturating_sub(age_ms).max(0)).await;
                if !first_kept.is_ok_and(|offset| offset <= log.published.log_start) {
                    return Ok(true);
                }
            }
            if stricter.compacts {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn grow(&self, by: &ChangeAuthor, name: &str, count: i32, id: Option<String>) -> ApiResult {
        self.seen_topic(name, id)?;
        let spec = GrowTopic::to(name, count);
        self.broker.grow_topics(Some(by), vec![spec], false).await?.into_iter().try_for_each(|(_, grown)| grown)?;
        self.done()
    }

    async fn purge(&self, by: &ChangeAuthor, name: &str, id: Option<String>) -> ApiResult {
        let topic = self.seen_topic(name, id)?;
        let compacted =
            |_| ApiError::conflict("A compacted topic cannot be purged: add delete to its cleanup.policy first.");
        self.broker.may_delete_records(&topic).map_err(compacted)?;
        for parts in topic.parts.chunks(PURGED_AT_ONCE) {
            let purged = join_all(parts.iter().map(|part| self.broker.delete_records(Some(by), *part, -1))).await;
            purged.into_iter().try_for_each(|purged| purged.map(drop))?;
        }
        self.done()
    }
}

impl From<CatalogError> for ApiError {
    fn from(CatalogError { refusal, message }: CatalogError) -> Self {
        let statuses = [
            (Refusal::UnknownTopicOrPartition, StatusCode::NOT_FOUND),
            (Refusal::TopicAlreadyExists, StatusCode::CONFLICT),
            (Refusal::KafkaStorageError, StatusCode::SERVICE_UNAVAILABLE),
        ];
        let status = statuses.into_iter().find(|(known, _)| *known == refusal);
        Self::new(status.map_or(StatusCode::BAD_REQUEST, |(_, status)| status), message)
    }
}

pub(super) fn config_change(kind: i8, name: &str, settings: Settings) -> Result<ChangeConfigs, ApiError> {
    let mut keys = Vec::new();
    for (key, written) in settings {
        let value = setting_value(&key, &written)?;
        keys.push((key, if value.is_some() { ChangeConfigs::SET } else { ChangeConfigs::DELETE }, value));
    }
    Ok(ChangeConfigs { kind, name: name.into(), change: catalog::ConfigChange::Keys(keys) })
}

/// Returns `None` for the broker's default.
fn setting_value(key: &str, written: &str) -> Result<Option<String>, ApiError> {
    let given = Some(written.trim()).filter(|written| !written.is_empty());
    // Somebody who types 30 into a form rarely means milliseconds or bytes, and the records would be gone.
    if let Some(number @ 1..) = given.filter(|_| key.starts_with("retention.")).and_then(|it| it.parse::<i64>().ok()) {
        let [large, small] = if key.ends_with("bytes") { ["GiB", "B"] } else { ["d", "ms"] };
        return Err(ApiError::invalid(format!("{key} needs a unit, as in {number}{large} or {number}{small}.")));
    }
    given.map(|written| config_value(key, written)).transpose().map_err(|why| ApiError::invalid(format!("{why}.")))
}
