//! Executes the console's changes and writes them to the audit log.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::StatusCode;
use serde_json::json;

use super::{ApiError, ApiReply, ApiResult, Console, rights};
use crate::api::join::join_all;
use crate::duration::duration_ms;
use crate::engine::catalog::{self, CatalogError, ChangeConfigs, CreateTopic, GrowTopic, ResourceKind};
use crate::engine::partition::{AdminMarker, TxnProtocol};
use crate::engine::{Outcome, Producer, Refusal};
use crate::http::Caller;
use crate::http::console::requests::{Change, NewTopic, SeenEpoch};
use crate::http::v1::Requester;
use crate::runtime::messages::TopicKey;

const PURGED_AT_ONCE: usize = 64;
/// The maximum length of each field of an audit line.
const AUDITED_CHARS: usize = 1_024;

impl Console {
    pub(super) async fn execute_change(
        self: &Arc<Self>,
        change: Change,
        requester: Requester,
        caller: &Caller,
    ) -> ApiResult {
        let short = |text: &str| text.chars().take(AUDITED_CHARS).collect::<String>();
        let details = change.details().as_deref().map(short);
        let ((action, subject), allowed) = (change.title(), rights::to_change(caller, &change));
        let result = match allowed.map(|()| change) {
            Err(denied) => Err(denied),
            // `execute_action` audits aborts and fencings itself. A dry run changes nothing and is not audited.
            Ok(Change::Act(id, _, SeenEpoch { producer_epoch: Some(epoch) }))
                if epoch != self.ops.describe_transaction(id.clone()).await?.producer_epoch =>
            {
                Err(ApiError::conflict("That producer has been fenced already."))
            }
            Ok(Change::Act(id, action, _)) => {
                let acted = self.ops.execute_action(action, id, requester, caller).await?;
                return Ok(ApiReply::Json(
                    if acted.done { StatusCode::OK } else { StatusCode::ACCEPTED },
                    self.json(acted)?,
                ));
            }
            Ok(Change::Reset(id, reset)) if reset.dry_run => return self.reset(&id, reset).await,
            Ok(Change::Reset(id, reset)) => self.reset(&id, reset).await,
            Ok(Change::CreateTopic(new)) => self.create_topic(&new).await,
            Ok(Change::DeleteTopic(name)) => self.delete_topic(&name).await,
            Ok(Change::Configure(name, settings)) => self.configure(&name, settings).await,
            Ok(Change::AddPartitions(name, wanted)) => self.grow(&name, wanted.count).await,
            Ok(Change::Purge(name)) => self.purge(&name).await,
            Ok(Change::Send(name, record)) => self.send(&name, record, caller).await,
            Ok(Change::Commit(id, epoch)) => self.commit(&id, epoch, caller).await,
            Ok(Change::EndHanging { topic, partition, hanging }) => {
                self.end_hanging(&topic, partition, hanging.producer_id, caller).await
            }
            Ok(Change::SetPassword(user, new)) => self.set_password(&user, new.password, caller).await,
            Ok(Change::RemoveUser(user)) => self.remove_user(&user, caller).await,
            Ok(Change::AddRule(rule)) => self.add_rule(&rule, caller).await,
            Ok(Change::RemoveRule(rule)) => self.remove_rule(&rule, caller).await,
        };
        let (Requester { operator, address }, subject) = (requester, short(&subject));
        let (why, what) = match &result {
            Ok(_) => (None, "operator action executed"),
            Err(error) => (Some(short(&error.sentence)), "operator action refused"),
        };
        tracing::warn!(target: "oncelog::audit", action, ?subject, details, ?operator, address, why, "{what}");
        result
    }

    pub(super) fn done(&self) -> ApiResult {
        self.reply(json!({ "done": true }))
    }

    async fn create_topic(&self, new: &NewTopic) -> ApiResult {
        let retention = setting_value("retention.ms", new.retention.as_deref().unwrap_or_default())?;
        let configs = retention.map(|ms| ("retention.ms".to_owned(), Some(ms))).into_iter().collect();
        let spec = CreateTopic { partitions: new.partitions, configs, ..CreateTopic::by_defaults(&new.name) };
        for (_, created) in self.broker.create_topics(vec![spec]).await? {
            created.map_err(|(refusal, message)| CatalogError { refusal, message })?;
        }
        self.done()
    }

    async fn delete_topic(&self, name: &str) -> ApiResult {
        if !self.ops.config.topics.allow_delete {
            return Err(ApiError::conflict("Topics cannot be deleted: topics.allow_delete is false."));
        }
        self.broker.delete_topics(vec![TopicKey::Id(self.topic(name)?.id)]).await?.pop().transpose()?;
        self.done()
    }

    async fn configure(&self, name: &str, settings: BTreeMap<String, String>) -> ApiResult {
        let mut keys = Vec::new();
        for (key, written) in settings {
            let value = setting_value(&key, &written)?;
            keys.push((key, if value.is_some() { ChangeConfigs::SET } else { ChangeConfigs::DELETE }, value));
        }
        let change =
            ChangeConfigs { kind: ResourceKind::TOPIC, name: name.into(), change: catalog::Change::Keys(keys) };
        self.broker.change_configs(vec![change], false).await?.pop().transpose()?;
        self.done()
    }

    async fn grow(&self, name: &str, count: i32) -> ApiResult {
        let spec = GrowTopic { name: name.into(), count, assignments: None };
        self.broker.grow_topics(vec![spec], false).await?.into_iter().try_for_each(|(_, grown)| grown)?;
        self.done()
    }

    async fn purge(&self, name: &str) -> ApiResult {
        let topic = self.topic(name)?;
        let compacted =
            |_| ApiError::conflict("A compacted topic cannot be purged: add delete to its cleanup.policy first.");
        self.broker.may_delete_records(&topic).map_err(compacted)?;
        for parts in topic.parts.chunks(PURGED_AT_ONCE) {
            let purged = join_all(parts.iter().map(|part| self.broker.delete_records(*part, -1)).collect()).await;
            purged.into_iter().try_for_each(|purged| purged.map(drop))?;
        }
        self.done()
    }

    async fn end_hanging(&self, topic: &str, index: i32, producer_id: i64, caller: &Caller) -> ApiResult {
        let part = self.part(topic, index)?;
        let open = async || {
            let mut producers = self.broker.describe_producers(part).await?.into_iter();
            Ok::<_, Refusal>(producers.find(|state| state.id == producer_id && state.current_txn_start.is_some()))
        };
        let (before, owner) = (open().await?, self.broker.describe_owners(vec![producer_id]).await?.pop());
        if let Some(owner) = owner.filter(|owner| owner.parts.contains(&part)) {
            return Err(ApiError::conflict(format!(
                "The coordinator knows this transaction. Abort {} instead.",
                if caller.sees_transaction(owner.id.as_str()) { owner.id.as_str() } else { "it by its id" }
            )));
        }
        // A transaction that ended during the coordinator lookup is not hanging, and a marker would abort its
        // successor.
        let Some(hanging) = open().await?.filter(|now| Some(now) == before.as_ref()) else {
            return Err(ApiError::conflict(format!(
                "Producer {producer_id} has no hanging transaction in {topic}-{index}."
            )));
        };
        let (producer, coordinator_epoch) =
            (Producer { id: producer_id, epoch: hanging.epoch }, self.broker.identity().incarnation);
        let request =
            AdminMarker { producer, outcome: Outcome::Abort, coordinator_epoch, protocol: TxnProtocol::Classic };
        self.broker.write_markers(request, &[part]).await.pop().transpose()?;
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

/// Converts a value such as `7d`, `forever`, `512MiB` or `any` to Kafka's form. Returns `None` for the broker's
/// default.
fn setting_value(key: &str, written: &str) -> Result<Option<String>, ApiError> {
    let written = written.trim();
    let wrong = |such_as| ApiError::invalid(format!("{key} is {written:?}: write a number, or such as {such_as}."));
    let number = match (key.rsplit('.').next(), written.to_ascii_lowercase().as_str()) {
        (_, "") => return Ok(None),
        (Some("ms"), "forever") | (Some("bytes"), "any") => -1,
        (Some("ms"), time) => time.parse().or_else(|_| duration_ms(time)).map_err(|_| wrong("7d, 12h or forever"))?,
        (Some("bytes"), size) => size_bytes(size).ok_or_else(|| wrong("512MiB, 1GiB or any"))?,
        _ => return Ok(Some(written.to_owned())),
    };
    Ok(Some(number.to_string()))
}

fn size_bytes(lowercase: &str) -> Option<i64> {
    let (number, unit) = lowercase.split_at(lowercase.find(char::is_alphabetic).unwrap_or(lowercase.len()));
    let units = [("", "b"), ("kib", "kb"), ("mib", "mb"), ("gib", "gb"), ("tib", "tb")];
    let (power, (binary, _)) = (0..).zip(units).find(|(_, (binary, decimal))| unit == *binary || unit == *decimal)?;
    number.trim().parse::<i64>().ok()?.checked_mul(if unit == binary { 1_024_i64 } else { 1_000 }.pow(power))
}
