//! Resets, configures and deletes groups, removes their members, and sends dead letters back.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Deserializer};
use serde_json::json;
use tokio::time::Instant;

use oncelog_client::ClientError;
use oncelog_client::dead_letters::loss_warning;
use oncelog_client::redrive::{self, RedriveError, RedriveRequest, RedriveResult};
use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::ResourceKind;
use oncelog_engine::coordinator::offsets::{OffsetLookup, OffsetReset};
use oncelog_engine::group::reset::{ResetTo, only_markers};
use oncelog_engine::group::share::letters::TOPIC_CONFIG;
use oncelog_engine::group::{GroupType, LeavingMember};
use oncelog_engine::txn::ConsumerOffset;
use oncelog_engine::{GroupId, Offset, PartitionId, Refusal, SortedMap};
use oncelog_runtime::audit::ChangeAuthor;
use oncelog_runtime::owners::partition::readable::whole_bounds;

use super::topic_changes::{Settings, config_change, written};
use super::{ApiError, ApiResult, Console};
use crate::Caller;
use crate::routes::{Audit, CONSOLE, HttpRoute, change};

/// A redrive commits what it has sent by then, so that the browser gets its answer.
const REDRIVE_TIME: Duration = Duration::from_secs(8);

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE.on("POST", "/v1/groups/{id}/reset", |console, caller, [id, ..], sent| {
        let reset: Reset = sent.json()?;
        let targets: Vec<String> = reset.items.iter().map(ResetItem::target).collect();
        let audit = Audit::of_refusal("reset offsets", id).details(&targets.join(", "));
        let topics = reset.items.iter().try_for_each(|item| caller.needs_on_topic(Operation::Read, &item.topic));
        let allowed = caller.needs(Operation::Read, ResourceType::Group, id).and(topics);
        // A dry run changes nothing.
        change(
            if reset.dry_run { audit.only_if_denied() } else { audit },
            allowed,
            console.reset(sent.author, id, reset),
        )
    }),
    CONSOLE.on("DELETE", "/v1/groups/{id}", |console, caller, [id, ..], sent| {
        sent.no_fields()?;
        let allowed = caller.needs(Operation::Delete, ResourceType::Group, id);
        change(Audit::of_refusal("delete group", id), allowed, console.delete_group(sent.author, id))
    }),
    CONSOLE.on("POST", "/v1/groups/{id}/remove-member", |console, caller, [id, ..], sent| {
        let StaticMember { instance_id } = sent.json()?;
        let audit = Audit::new("remove member", id).details(&instance_id);
        change(audit, caller.needs(Operation::Read, ResourceType::Group, id), console.remove_member(id, instance_id))
    }),
    CONSOLE.on("PATCH", "/v1/groups/{id}/settings", |console, caller, [id, ..], sent| {
        let settings: Settings = sent.json()?;
        let audit = Audit::of_refusal("change group settings", id).details(&written(&settings));
        let has_changed_topic = settings.contains_key(TOPIC_CONFIG);
        let asked = config_change(ResourceKind::GROUP, id, settings)?;
        let letters = asked.dead_letter_topics().try_for_each(|topic| caller.needs_on_topic(Operation::Write, topic));
        let audited = asked.audited_topics().iter().try_for_each(|topic| caller.needs_on_topic(Operation::Read, topic));
        let allowed = caller.needs(Operation::AlterConfigs, ResourceType::Group, id).and(letters).and(audited);
        let configure = async move {
            console.broker.change_configs(Some(sent.author), vec![asked], false).await?.pop().transpose()?;
            console.reply(json!({ "done": true, "warning": console.loss_warning(id, has_changed_topic, caller).await }))
        };
        change(audit, allowed, configure)
    }),
    CONSOLE.on("POST", "/v1/groups/{id}/redrive", |console, caller, [id, ..], sent| {
        let asked: SendBack = sent.json()?;
        let audit = Audit::new("redrive", id).details(if asked.skip_lost { "skipping lost records" } else { "all" });
        // Kafka's requests check the other rights.
        let allowed = caller.needs(Operation::DescribeConfigs, ResourceType::Group, id);
        change(if asked.dry_run { audit.only_if_denied() } else { audit }, allowed, console.redrive(id, asked, caller))
    }),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent fields of the JSON request")]
struct SendBack {
    dry_run: bool,
    #[serde(default)]
    skip_lost: bool,
    max_records: Option<u64>,
    /// The response to a dry run.
    expected: Option<RedriveResult>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StaticMember {
    instance_id: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Reset {
    dry_run: bool,
    items: Vec<ResetItem>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ResetItem {
    topic: String,
    partition: i32,
    offset: Option<Offset>,
    time_unix_ms: Option<i64>,
    shift_by: Option<i64>,
    to: Option<LogEnd>,
    /// The offset that the group must currently have. If absent, any offset is replaced. If `null`, the group must have
    /// none.
    #[serde(default, deserialize_with = "present")]
    expected: Option<Option<Offset>>,
    /// The most offsets that the group may get again.
    max_again: Option<i64>,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum LogEnd {
    Earliest,
    Latest,
}

fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Option<Offset>>, D::Error> {
    Option::deserialize(from).map(Some)
}

impl ResetItem {
    fn target(&self) -> String {
        let target = match (self.offset, self.shift_by, self.to) {
            (Some(offset), ..) => format!("to {offset}"),
            (None, Some(by), _) => format!("by {by}"),
            (None, None, Some(end)) => format!("to {end:?}"),
            (None, None, None) => format!("to time {}", self.time_unix_ms.unwrap_or_default()),
        };
        format!("{}-{} {target}", self.topic, self.partition)
    }
}

impl Console {
    async fn delete_group(&self, by: &ChangeAuthor, id: &str) -> ApiResult {
        self.broker.delete_groups(by, vec![id.into()]).await?.pop().transpose()?;
        self.done()
    }

    async fn remove_member(&self, id: &str, instance_id: String) -> ApiResult {
        let instance = Some(instance_id.as_str().into());
        let leaving = LeavingMember { member: "".into(), instance, reason: Some("removed in the console".to_owned()) };
        match self.broker.leave(id.into(), vec![leaving]).await?.pop().and_then(|left| left.refusal) {
            None => self.done(),
            Some(Refusal::UnknownMemberId) => {
                Err(ApiError::unknown(format!("Group {id} has no static member {instance_id}.")))
            }
            Some(refusal) => Err(refusal.into()),
        }
    }

    async fn loss_warning(&self, group: &str, has_changed_topic: bool, caller: &Caller) -> Option<String> {
        let (stream, serving) = self.connect_as(caller).ok()?;
        let asking =
            async { loss_warning(&mut super::send::client(stream).await.ok()?, group, has_changed_topic).await };
        tokio::join!(Box::pin(asking), serving).0
    }

    async fn redrive(&self, group: &str, asked: SendBack, caller: &Caller) -> ApiResult {
        let SendBack { dry_run, skip_lost, max_records, expected } = asked;
        let _alone = self.redriving.try_lock().map_err(|_| ApiError::conflict("A redrive is running. Try again."))?;
        let plan = RedriveRequest {
            group,
            topic: None,
            mode: if dry_run { redrive::RedriveMode::Count } else { redrive::RedriveMode::Send },
            skips_lost: skip_lost,
            max_records: max_records.unwrap_or(u64::MAX),
            expected: expected.as_ref(),
            until: Instant::now() + REDRIVE_TIME,
            timeout_ms: self.transaction_timeout_ms(),
            max_batch_bytes: self.scans.max_decompressed_bytes,
        };
        let (stream, serving) = self.connect_as(caller)?;
        let sending = async { plan.run(super::send::client(stream).await?).await };
        self.reply(tokio::join!(Box::pin(sending), serving).0?)
    }

    /// Refuses a reset backward if OffsetFetch would step from each new offset to the old one again.
    async fn refuse_only_markers(
        &self,
        group: &GroupId,
        back: Vec<(String, PartitionId, Range<Offset>)>,
    ) -> Result<(), ApiError> {
        let at = |offset| OffsetLookup::At(ConsumerOffset { offset, leader_epoch: -1, metadata: String::new() });
        let mut found: Vec<_> = back.iter().map(|(_, part, offsets)| (*part, at(offsets.start))).collect();
        self.broker.skip_markers(group, &mut found).await;
        let is_stuck = |((.., offsets), (_, found)): (&(_, _, Range<Offset>), &(_, OffsetLookup))| matches!(found, OffsetLookup::At(reached) if reached.offset >= offsets.end);
        if back.is_empty() || !back.iter().zip(&found).all(is_stuck) {
            return Ok(());
        }
        Err(ApiError::conflict(only_markers(&back.into_iter().map(|(name, ..)| name).collect::<Vec<_>>())))
    }

    async fn reset(&self, by: &ChangeAuthor, id: &str, Reset { dry_run, items }: Reset) -> ApiResult {
        let group = self.group(id).await?;
        if group.reads.has_members {
            return Err(Refusal::NonEmptyGroup.into());
        }
        let mut resets = SortedMap::new();
        let mut moved = Vec::new();
        let mut back = Vec::new();
        for ResetItem { topic, partition, offset, time_unix_ms, shift_by, to, expected, max_again } in items {
            let part = self.part(&topic, partition)?;
            let commit = group.offsets.get(&part);
            let before = commit.map(|commit| commit.offset);
            let finished = commit.and_then(|it| it.share.as_ref()).map(|share| share.done.clone()).unwrap_or_default();
            let log = self.broker.reader().readable_with_acknowledged(part).await?;
            let bounds = whole_bounds(&log.published)?;
            let target = match (offset, time_unix_ms, shift_by, to) {
                (Some(offset), None, None, None) => ResetTo::Offset(offset),
                (None, Some(unix_ms), None, None) => ResetTo::Offset(self.offset_at(&log, unix_ms).await?),
                (None, None, Some(by), None) => ResetTo::Shift(by),
                (None, None, None, Some(LogEnd::Earliest)) => ResetTo::Earliest,
                (None, None, None, Some(LogEnd::Latest)) => ResetTo::Latest,
                _ => return Err(ApiError::invalid("Each item needs one of offset, time_unix_ms, shift_by and to.")),
            };
            let plan = target.plan(before, bounds.log_start..bounds.high_watermark);
            let (offset, again, skipped) = (plan.to, plan.again(&finished), plan.skipped(&finished));
            if expected.is_some_and(|expected| expected != before) || max_again.is_some_and(|max| again > max) {
                return Err(Refusal::UnstableOffsetCommit.into());
            }
            if let Some(before) = before.filter(|before| offset < *before) {
                back.push((format!("{topic}-{partition}"), part, offset..before));
            }
            if resets.insert(part, OffsetReset { part, before, finished, offset }).is_some() {
                return Err(ApiError::invalid(format!("{topic}-{partition} is named twice.")));
            }
            moved.push(json!({
                "topic": topic, "partition": partition, "offset": offset, "before": before, "from": plan.from,
                "again": again, "skipped": skipped,
            }));
        }
        if self.ops.config.groups.offsets_skip_markers && group.group_type != GroupType::Share {
            self.refuse_only_markers(&group.id, back).await?;
        }
        if !dry_run {
            // The coordinator checks members and offsets once more, in the step that stores the new ones.
            self.broker.reset_offsets(by, group.id, resets.into_values().collect()).await?;
        }
        self.reply(json!({ "dry_run": dry_run, "moved": moved }))
    }
}

impl From<RedriveError> for ApiError {
    fn from(failure: RedriveError) -> Self {
        let is_denied = |error: &ClientError| error.name().is_some_and(|name| name.contains("AUTHORIZATION_FAILED"));
        let sentence = format!("The redrive has failed: {failure}.");
        if matches!(&failure, RedriveError::Client(error) if is_denied(error)) {
            Self::forbidden(sentence)
        } else {
            Self::conflict(sentence)
        }
    }
}
