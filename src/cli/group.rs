//! `oncelog group`: groups of all types with their offsets, lag and settings, on any Kafka broker.

use super::names::{self, GroupName};
use clap::{Args, Subcommand};
use serde::Serialize;
use tokio::time::Instant;

use oncelog_client::codes::{NON_EMPTY_GROUP, UNKNOWN_MEMBER_ID};
use oncelog_client::dead_letters::loss_warning;
use oncelog_client::{
    ClientError, ClusterClient, ConfigResource, HeldTask, Isolation, OffsetSpec, PartitionName, SettingOrigin,
    TopicSetting,
};
use oncelog_engine::coordinator::diagnosis::{Diagnosis, DiagnosisCause, GroupStatus};
use oncelog_engine::group::GroupType;
use oncelog_engine::group::audits::{AuditStatus, StoredAudit};
use oncelog_engine::group::share::letters::{REDRIVE_SUFFIX, TOPIC_CONFIG};
use oncelog_engine::group::streams::TaskRole;
use oncelog_engine::{SortedMap, SortedSet};

use super::audit::Audit;
use super::broker::{BrokerArgs, explain};
use super::configure::Changes;
use super::redrive::Redrive;
use super::reset::Reset;
use super::table::{cell, done, escape, json, or_dash, table, time, warn, with_header};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Group {
    /// Print JSON
    #[arg(long, short = 'J', global = true)]
    pub json: bool,
    #[command(flatten)]
    pub broker: BrokerArgs,
    #[command(subcommand)]
    pub subcommand: Option<GroupCommand>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub(crate) enum GroupCommand {
    /// List all groups with their lag, its age and their diagnosis (default)
    #[command(alias = "ls")]
    List,
    /// Show a group's type, overridden settings, members, tasks, committed offsets and lag
    #[command(alias = "describe")]
    Show {
        #[command(flatten)]
        name: GroupName,
    },
    /// Count the inputs and the results of a group by a rule, and list what is missing or extra
    Audit(Box<Audit>),
    /// Reset the offsets of a group that has no members
    #[command(alias = "reset-offsets")]
    Reset(Reset),
    /// List all settings of a group, which need not exist yet
    Settings {
        #[command(flatten)]
        name: GroupName,
    },
    /// Change a group's settings atomically, such as share.auto.offset.reset=earliest; the group need not exist yet
    #[command(arg = names::flag_before_name("group", 'g'))]
    Set {
        /// The group id
        #[arg(value_name = "GROUP")]
        name: String,
        #[command(flatten)]
        changes: Changes,
    },
    /// Send a share group's dead-letter records back to their original partitions, in one transaction
    Redrive(Redrive),
    /// Remove a static member that is away, so that the group need not wait for it; one that still runs joins again
    RemoveMember {
        /// The group id
        #[arg(value_name = "GROUP")]
        name: String,
        /// The member's group.instance.id, as `group show` prints it
        #[arg(value_name = "INSTANCE_ID")]
        instance_id: String,
    },
    /// Delete a group and its offsets, without confirmation
    #[command(aliases = ["remove", "rm"])]
    Delete {
        #[command(flatten)]
        name: GroupName,
    },
}

impl Group {
    /// Runs the command and returns its output.
    pub(crate) fn run(&self) -> Result<String, String> {
        let broker = &self.broker;
        let as_json = self.json;
        match self.subcommand.as_ref().unwrap_or(&GroupCommand::List) {
            GroupCommand::List => broker.with_cluster(async |cluster| self.list(cluster).await),
            GroupCommand::Show { name } => broker.with_cluster(async |cluster| self.show(cluster, name).await),
            GroupCommand::Audit(audit) => audit.run(broker, as_json, Default::default()).map(|(output, _)| output),
            GroupCommand::Reset(reset) => reset.run(broker, as_json),
            GroupCommand::Settings { name } => broker.with_cluster(async |cluster| self.settings(cluster, name).await),
            GroupCommand::Set { name, changes } => broker.change(async |cluster| {
                let said = changes.apply(cluster, ConfigResource::Group, name, as_json).await?;
                if let Some(text) = loss_warning(cluster, name, changes.touch(TOPIC_CONFIG)).await {
                    warn(&text);
                }
                Ok(said)
            }),
            GroupCommand::Redrive(redrive) => redrive.run(broker, as_json),
            GroupCommand::RemoveMember { name, instance_id } => broker.change(async |cluster| {
                cluster.remove_member(name, instance_id).await.map_err(|failure| match failure.code() {
                    Some(UNKNOWN_MEMBER_ID) => {
                        format!("group {name:?} has no static member {instance_id:?}: {failure}")
                    }
                    Some(_) | None => explain("group", name, &failure),
                })?;
                let removed = GroupAction { group: name, action: "member removed" };
                done(as_json, &removed, &format!("{} is removed from group {}", escape(instance_id), escape(name)))
            }),
            GroupCommand::Delete { name } => broker.change(async |cluster| {
                if let Err(failure) = cluster.delete_group(name).await {
                    return Err(explain_with_absences(cluster, name, &failure).await);
                }
                if name.ends_with(REDRIVE_SUFFIX) {
                    warn("the next redrive sends back every dead-letter record, including those that were sent before");
                }
                let deleted = GroupAction { group: name, action: "deleted" };
                done(as_json, &deleted, &format!("group {} is deleted", escape(name)))
            }),
        }
    }

    async fn settings(&self, cluster: &mut ClusterClient, name: &str) -> Result<String, String> {
        let found = cluster.group_settings(name).await.map_err(|failure| explain("group", name, &failure))?;
        let rows: Vec<SettingRow> = found.into_iter().map(SettingRow::of).collect();
        let cells = |row: &SettingRow| vec![cell(&row.name), cell(&row.value), row.set_for.to_owned()];
        if self.json { json(&rows) } else { Ok(with_header(&["SETTING", "VALUE", "SET FOR"], rows.iter().map(cells))) }
    }

    async fn list(&self, cluster: &mut ClusterClient) -> Result<String, String> {
        let groups = cluster.groups().await.map_err(|failure| failure.to_string())?;
        let deadline = Instant::now() + self.broker.timeout / 2;
        let mut rows = Vec::new();
        let mut unasked = 0;
        let mut statuses = SortedMap::new();
        for some in groups.chunks(GroupStatus::MAX_GROUPS).take_while(|_| Instant::now() < deadline) {
            statuses.extend(cluster.group_statuses(some).await);
        }
        for group in groups {
            let mut status = statuses.remove(&group.name);
            if status.is_none() && Instant::now() < deadline {
                status = match cluster.group_status(&group.name).await {
                    // The user may list the group, but not describe it.
                    Err(failure) if failure.code().is_some() => None,
                    status => status.map_err(|failure| failure.to_string())?,
                };
            } else if status.is_none() {
                unasked += 1;
            }
            rows.push(Row {
                group: group.name,
                state: group.state,
                protocol_type: group.protocol_type,
                kind: group.kind,
                lag: status.as_ref().and_then(|status| status.lag),
                lag_age_ms: status.as_ref().and_then(|status| status.lag_age_ms),
                diagnosis: status.map(|status| status.diagnosis),
            });
        }
        if unasked > 0 {
            warn(&format!("there was no time to ask for the lag of {unasked} groups; raise --timeout-s"));
        }
        if self.json {
            return json(&rows);
        }
        if rows.is_empty() {
            return Ok("there are no groups\n".to_owned());
        }
        let cells = |row: &Row| {
            let names = [&row.group, &row.state, &row.protocol_type, &row.kind].map(|text| cell(text));
            names.into_iter().chain([or_dash(row.lag), time(row.lag_age_ms), or_dash(row.diagnosis)]).collect()
        };
        Ok(with_header(&["GROUP", "STATE", "PROTOCOL", "TYPE", "LAG", "LAG AGE", "DIAGNOSIS"], rows.iter().map(cells)))
    }

    async fn show(&self, cluster: &mut ClusterClient, name: &str) -> Result<String, String> {
        let output = describe(cluster, name).await.map_err(|failure| explain("group", name, &failure))?;
        if output.kind == GroupType::Share.name()
            && let Some(text) = loss_warning(cluster, name, false).await
        {
            warn(&text);
        }
        if self.json {
            return json(&output);
        }
        let own = output.settings.iter().flatten().map(|row| (row.name.as_str(), row.value.as_str()));
        let not_ready = output.not_ready.as_deref().map(|why| ("not ready", why));
        let facts = [("state", &*output.state), ("assignor", &output.assignor), ("type", output.kind)]
            .into_iter()
            .chain(not_ready)
            .chain(own);
        let mut text = table(&facts.map(|(name, value)| vec![cell(name), cell(value)]).collect::<Vec<_>>());
        for sentence in output.status.iter().flat_map(why_stuck) {
            text = text + "\n" + &sentence + "\n";
        }
        for (rule, status) in &output.audits {
            text += &format!("\naudit by the rule {}: {}\n", escape(rule), escape(&status.to_string()));
        }
        let member = |item: &MemberRow| {
            let parts: Vec<String> = item.partitions.iter().map(|item| escape(item)).collect();
            let instance = item.instance_id.as_deref().map(|id| format!(" (static: {})", escape(id)));
            vec![
                cell(&item.member) + &instance.unwrap_or_default(),
                cell(&item.client),
                cell(&item.host),
                cell(&parts.join(" ")),
            ]
        };
        if output.members.is_empty() {
            text.push_str("\nit has no members\n");
        } else {
            let head = ["MEMBER", "CLIENT", "HOST", "PARTITIONS"];
            text = text + "\n" + &with_header(&head, output.members.iter().map(member));
        }
        if let Some(tasks) = output.tasks.as_ref().filter(|tasks| !tasks.is_empty()) {
            let cells = |row: &TaskRow| vec![cell(&row.task), row.role.to_owned(), cell(&row.client), or_dash(row.lag)];
            text = text + "\n" + &with_header(&["TASK", "ROLE", "CLIENT", "LAG"], tasks.iter().map(cells));
        }
        if output.offsets.is_empty() {
            return Ok(text + "\nit has committed no offsets\n");
        }
        let offset = |item: &OffsetRow| {
            let numbers = [item.committed, item.lag, item.lag_to_end].map(or_dash);
            [format!("{}-{}", escape(&item.topic), item.partition)].into_iter().chain(numbers).collect()
        };
        let head = ["PARTITION", "COMMITTED", "LAG", "LAG TO END"];
        Ok(text + "\n" + &with_header(&head, output.offsets.iter().map(offset)))
    }
}

fn why_stuck(status: &GroupStatus) -> Vec<String> {
    let mut sentences = Vec::new();
    for txn in &status.held_by {
        let which = match &txn.transactional_id {
            Some(id) => format!("the transaction of {}, which times out in {}", escape(id), time(txn.time_left_ms)),
            None => "a transaction that you may not see".to_owned(),
        };
        sentences.push(format!(
            "its offsets are pending in {which}; no consumer can start on their partitions until it ends"
        ));
    }
    let summary = match status.diagnosis {
        Diagnosis::Held if sentences.is_empty() => {
            "it waits for records that an open transaction hides; `oncelog txn blocked` names the transaction"
        }
        Diagnosis::Stopped => "it has records to read, and no consumer is running",
        Diagnosis::Rebalancing => "it keeps rebalancing; a member may be restarting, or exceed max.poll.interval.ms",
        Diagnosis::Slow => "its consumers are falling behind, and no open transaction causes that",
        Diagnosis::Held
        | Diagnosis::Dropping
        | Diagnosis::NotReady
        | Diagnosis::Redrive
        | Diagnosis::Idle
        | Diagnosis::Well
        | Diagnosis::Aborting
        | Diagnosis::Retrying
        | Diagnosis::Restarting
        | Diagnosis::Ahead
        | Diagnosis::Expiring
        | Diagnosis::Away
        | Diagnosis::Waiting
        | Diagnosis::Unassigned
        | Diagnosis::Missed
        | Diagnosis::Unknown => "",
    };
    if !summary.is_empty() {
        sentences.push(summary.to_owned());
    }
    sentences.extend(status.causes.iter().map(with_remedy));
    sentences
}

fn audit_rows(settings: &[TopicSetting]) -> SortedMap<String, AuditStatus> {
    let configs = settings.iter().filter_map(|it| Some((it.name.clone(), it.value.clone()?))).collect();
    StoredAudit::all_in(&configs).into_iter().filter_map(|stored| Some((stored.name, stored.status?))).collect()
}

fn with_remedy(cause: &DiagnosisCause) -> String {
    let remedy = if cause.instance_id.is_some() { " `oncelog group remove-member` removes it now." } else { "" };
    cause.message.replace(char::is_control, " ") + remedy
}

/// Explains a failure on a group. If the group has members, it names those that are away, which nobody can stop.
pub(super) async fn explain_with_absences(cluster: &mut ClusterClient, name: &str, failure: &ClientError) -> String {
    let mut text = explain("group", name, failure);
    if failure.code() == Some(NON_EMPTY_GROUP)
        && let Ok(Some(status)) = cluster.group_status(name).await
    {
        for cause in status.causes.iter().filter(|cause| cause.diagnosis == Diagnosis::Away) {
            text = text + "\n" + &with_remedy(cause);
        }
    }
    text
}

async fn describe(cluster: &mut ClusterClient, name: &str) -> Result<GroupOutput, ClientError> {
    let group = cluster.group(name).await?;
    let settings = match cluster.group_settings(name).await {
        // The user may not describe them, or the broker is too old to have any.
        Err(failure) if failure.code().is_some() => None,
        found => Some(found?),
    };
    let mut offsets = match group.kind {
        GroupType::Share => share_offsets(cluster, name, settings.as_deref()).await?,
        GroupType::Classic | GroupType::Consumer | GroupType::Streams => {
            committed_offsets(cluster, name, &group.members).await?
        }
    };
    // This comes after the offsets, whose lookup has opened the partitions.
    let status = if group.kind == GroupType::Share { None } else { cluster.group_status(name).await? };
    let finished: SortedSet<(&str, i32)> =
        status.iter().flat_map(|status| &status.finished).map(|(topic, index)| (topic.as_str(), *index)).collect();
    for row in offsets.iter_mut().filter(|row| finished.contains(&(row.topic.as_str(), row.partition))) {
        row.lag_to_end = row.lag_to_end.zip(row.lag).map(|(to_end, lag)| to_end - lag);
        row.lag = row.lag.and(Some(0));
    }
    let is_own = |setting: &TopicSetting| setting.source == SettingOrigin::Topic;
    let member = |item: oncelog_client::MemberDetails| MemberRow {
        member: item.id,
        client: item.client,
        host: item.host,
        instance_id: item.instance_id,
        partitions: item.assigned.iter().map(|part| format!("{}-{}", part.topic, part.index)).collect(),
    };
    Ok(GroupOutput {
        group: name.to_owned(),
        state: group.state,
        assignor: group.assignor,
        members: group.members.into_iter().map(member).collect(),
        kind: group.kind.name(),
        audits: audit_rows(settings.as_deref().unwrap_or_default()),
        settings: settings.map(|all| all.into_iter().filter(is_own).map(SettingRow::of).collect()),
        tasks: group.streams.as_ref().map(|streams| task_rows(&streams.tasks, &offsets)),
        not_ready: group.streams.and_then(|streams| streams.not_ready),
        status,
        offsets,
    })
}

fn task_rows(tasks: &[HeldTask], offsets: &[OffsetRow]) -> Vec<TaskRow> {
    let lags: SortedMap<_, _> = offsets.iter().map(|row| ((row.topic.as_str(), row.partition), row.lag)).collect();
    let mut tasks: Vec<&HeldTask> = tasks.iter().collect();
    tasks.sort_by_key(|task| (task.subtopology.len(), &task.subtopology, task.partition, task.role));
    let row = |task: &HeldTask| TaskRow {
        task: format!("{}_{}", task.subtopology, task.partition),
        role: task.role.name(),
        member: task.member.clone(),
        client: task.client.clone(),
        lag: match task.role {
            TaskRole::Active => task.inputs.iter().map(|part| *lags.get(&(&*part.topic, part.index))?).sum(),
            TaskRole::Standby => task.changelog_lag,
        },
    };
    tasks.into_iter().map(row).collect()
}

async fn committed_offsets(
    cluster: &mut ClusterClient,
    name: &str,
    members: &[oncelog_client::MemberDetails],
) -> Result<Vec<OffsetRow>, ClientError> {
    let committed = cluster.all_committed(name).await?;
    let assigned = members.iter().flat_map(|member| member.assigned.iter().cloned());
    let parts: SortedSet<PartitionName> = committed.keys().cloned().chain(assigned).collect();
    let found = cluster.existing(&parts).await?;
    let starts = cluster.readable_offsets(&found, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
    let stable = cluster.readable_offsets(&found, Isolation::ReadCommitted, OffsetSpec::End).await?;
    let ends = cluster.readable_offsets(&found, Isolation::ReadUncommitted, OffsetSpec::End).await?;
    let unused = cluster.unused_offsets(&found).await?;
    let offset = |part: PartitionName| {
        let position = committed.get(&part).copied();
        // Lag counts from the log start offset if the committed offset is missing or below it.
        let from = position.max(starts.get(&part).copied());
        let behind = |ends: &SortedMap<PartitionName, i64>| Some(unused.get(&part)?.used_in(from?..*ends.get(&part)?));
        let lag = behind(&stable);
        let lag_to_end = behind(&ends);
        OffsetRow { topic: part.topic.to_string(), partition: part.index, committed: position, lag, lag_to_end }
    };
    Ok(parts.into_iter().map(offset).collect())
}

/// Only the broker knows which records above a start offset are done, so the lag is the one that it reports.
async fn share_offsets(
    cluster: &mut ClusterClient,
    name: &str,
    settings: Option<&[TopicSetting]>,
) -> Result<Vec<OffsetRow>, ClientError> {
    let level = settings.and_then(|all| all.iter().find(|it| it.name == "share.isolation.level")?.value.as_deref());
    let starts = cluster.start_offsets(name).await?;
    let found = cluster.existing(&starts.keys().cloned().collect()).await?;
    let stable = cluster.readable_offsets(&found, Isolation::ReadCommitted, OffsetSpec::End).await?;
    let ends = cluster.readable_offsets(&found, Isolation::ReadUncommitted, OffsetSpec::End).await?;
    let offset = |(part, start): (PartitionName, oncelog_client::ShareStart)| {
        let undecided = ends.get(&part).zip(stable.get(&part)).map(|(end, stable)| end.saturating_sub(*stable).max(0));
        let held = match level {
            Some("read_committed") => undecided,
            Some(_) => Some(0),
            None => undecided.filter(|undecided| *undecided == 0),
        };
        let lag = start.lag.zip(held).map(|(lag, held)| lag.saturating_sub(held).max(0));
        OffsetRow {
            topic: part.topic.to_string(),
            partition: part.index,
            committed: Some(start.offset),
            lag,
            lag_to_end: start.lag,
        }
    };
    Ok(starts.into_iter().map(offset).collect())
}

#[derive(Serialize)]
struct GroupAction<'a> {
    group: &'a str,
    action: &'static str,
}

#[derive(Serialize)]
struct Row {
    group: String,
    state: String,
    protocol_type: String,
    #[serde(rename = "type")]
    kind: String,
    /// Only oncelog knows these three.
    lag: Option<u64>,
    lag_age_ms: Option<i64>,
    diagnosis: Option<Diagnosis>,
}

#[derive(Serialize)]
struct SettingRow {
    name: String,
    value: String,
    set_for: &'static str,
}

impl SettingRow {
    fn of(setting: TopicSetting) -> Self {
        let set_for = if setting.source == SettingOrigin::Topic { "this group" } else { "all groups" };
        Self { name: setting.name, value: setting.value.unwrap_or_default(), set_for }
    }
}

#[derive(Serialize)]
struct GroupOutput {
    group: String,
    state: String,
    assignor: String,
    #[serde(rename = "type")]
    kind: &'static str,
    /// Those that are set for this group, or `None` if the broker does not describe them.
    settings: Option<Vec<SettingRow>>,
    /// What the broker's check of each stored rule has found.
    #[serde(skip_serializing_if = "SortedMap::is_empty")]
    audits: SortedMap<String, AuditStatus>,
    members: Vec<MemberRow>,
    /// These two are only for a streams group.
    #[serde(skip_serializing_if = "Option::is_none")]
    tasks: Option<Vec<TaskRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_ready: Option<String>,
    #[serde(flatten)]
    status: Option<GroupStatus>,
    offsets: Vec<OffsetRow>,
}

/// The `lag` of an active task is that in its inputs, and that of a standby is that in its changelogs.
#[derive(Serialize)]
struct TaskRow {
    task: String,
    role: &'static str,
    member: String,
    client: String,
    lag: Option<i64>,
}

#[derive(Serialize)]
struct MemberRow {
    member: String,
    client: String,
    host: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    instance_id: Option<String>,
    partitions: Vec<String>,
}

/// `lag_to_end` counts to the high watermark. `lag` counts to the last stable offset, except for a share group that reads
/// uncommitted records.
#[derive(Serialize)]
struct OffsetRow {
    topic: String,
    partition: i32,
    committed: Option<i64>,
    lag: Option<i64>,
    lag_to_end: Option<i64>,
}
