//! Creates, configures, grows, purges and deletes topics.

use hyper::StatusCode;
use serde::Deserialize;

use oncelog_config::units::config_value;
use oncelog_engine::access::Operation::{Alter, AlterConfigs, Create, Delete};
use oncelog_engine::catalog::{self, CatalogError, ChangeConfigs, CreateTopic, GrowTopic, ResourceKind};
use oncelog_engine::{Refusal, SortedMap};
use oncelog_runtime::audit::Author;
use oncelog_runtime::messages::TopicKey;
use oncelog_runtime::waiting::futures::join_all;

use super::routes::{Audit, ChangeRoute, change, on};
use super::{ApiError, ApiResult, Console};

const PURGED_AT_ONCE: usize = 64;

pub(super) const CHANGES: &[ChangeRoute] = &[
    on("POST", "/v1/topics", |console, caller, _, sent| {
        let new: NewTopic = sent.json()?;
        let allowed = if caller.may_on_cluster(Create) { Ok(()) } else { caller.needs_on_topic(Create, &new.name) };
        change(Audit::of_refusal("create topic", &new.name), allowed, console.create_topic(sent.author, new))
    }),
    on("DELETE", "/v1/topics/{topic}", |console, caller, [topic, ..], sent| {
        sent.no_fields()?;
        change(
            Audit::of_refusal("delete topic", topic),
            caller.needs_on_topic(Delete, topic),
            console.delete_topic(sent.author, topic),
        )
    }),
    on("PATCH", "/v1/topics/{topic}/settings", |console, caller, [topic, ..], sent| {
        let settings: Settings = sent.json()?;
        let audit = Audit::of_refusal("change settings", topic).details(&written(&settings));
        change(
            audit,
            caller.needs_on_topic(AlterConfigs, topic),
            console.configure(sent.author, ResourceKind::TOPIC, topic, settings),
        )
    }),
    on("POST", "/v1/topics/{topic}/partitions", |console, caller, [topic, ..], sent| {
        let PartitionCount { count } = sent.json()?;
        let audit = Audit::of_refusal("add partitions", topic).details(&format!("{count} partitions"));
        change(audit, caller.needs_on_topic(Alter, topic), console.grow(sent.author, topic, count))
    }),
    on("POST", "/v1/topics/{topic}/purge", |console, caller, [topic, ..], sent| {
        sent.no_fields()?;
        change(
            Audit::of_refusal("purge", topic),
            caller.needs_on_topic(Delete, topic),
            console.purge(sent.author, topic),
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
}

impl Console {
    async fn create_topic(&self, by: &Author, new: NewTopic) -> ApiResult {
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

    async fn delete_topic(&self, by: &Author, name: &str) -> ApiResult {
        if !self.ops.config.topics.allow_delete {
            return Err(ApiError::conflict("Topics cannot be deleted: topics.allow_delete is false."));
        }
        self.broker.delete_topics(by, vec![TopicKey::Id(self.topic(name)?.id)]).await?.pop().transpose()?;
        self.done()
    }

    pub(super) async fn configure(&self, by: &Author, kind: i8, name: &str, settings: Settings) -> ApiResult {
        let mut keys = Vec::new();
        for (key, written) in settings {
            let value = setting_value(&key, &written)?;
            keys.push((key, if value.is_some() { ChangeConfigs::SET } else { ChangeConfigs::DELETE }, value));
        }
        let change = ChangeConfigs { kind, name: name.into(), change: catalog::Change::Keys(keys) };
        self.broker.change_configs(Some(by), vec![change], false).await?.pop().transpose()?;
        self.done()
    }

    async fn grow(&self, by: &Author, name: &str, count: i32) -> ApiResult {
        let spec = GrowTopic::to(name, count);
        self.broker.grow_topics(Some(by), vec![spec], false).await?.into_iter().try_for_each(|(_, grown)| grown)?;
        self.done()
    }

    async fn purge(&self, by: &Author, name: &str) -> ApiResult {
        let topic = self.topic(name)?;
        let compacted =
            |_| ApiError::conflict("A compacted topic cannot be purged: add delete to its cleanup.policy first.");
        self.broker.may_delete_records(&topic).map_err(compacted)?;
        for parts in topic.parts.chunks(PURGED_AT_ONCE) {
            let purged =
                join_all(parts.iter().map(|part| self.broker.delete_records(Some(by), *part, -1)).collect()).await;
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

/// Returns `None` for the broker's default.
fn setting_value(key: &str, written: &str) -> Result<Option<String>, ApiError> {
    let given = Some(written.trim()).filter(|written| !written.is_empty());
    given.map(|written| config_value(key, written)).transpose().map_err(|why| ApiError::invalid(format!("{why}.")))
}
