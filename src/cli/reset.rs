//! `oncelog group reset`: resets a group's committed offsets.

use super::names::GroupName;
use clap::{Args, arg};
use serde::Serialize;

use oncelog_client::codes::{GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP};
use oncelog_client::{ClientError, ClusterClient, Isolation, OffsetSpec, PartitionName};
use oncelog_clock::Clock;
use oncelog_config::units::duration_ms;
use oncelog_engine::group::GroupType;
use oncelog_engine::group::reset::{PlannedOffsetReset, ResetTo, only_markers};
use oncelog_engine::{SortedMap, SortedSet};

use super::broker::{BrokerArgs, explain, offset_in_each, select_partitions};
use super::group::explain_with_absences;
use super::question::confirm;
use super::table::{escape, json, or_dash, warn, with_header};
use super::{skipped, values};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
// Kafka's tool needs this for what is the default here.
#[command(arg = arg!(--"all-topics").hide(true).conflicts_with("topics"))]
pub(crate) struct Reset {
    #[command(flatten)]
    pub name: GroupName,
    #[command(flatten)]
    pub target: ResetPosition,
    /// Reset only this topic or these partitions; may be repeated (default: all with a committed offset)
    #[arg(long = "topic", short = 't', value_name = "TOPIC[:0,1,…]", value_parser = values::topic_selection)]
    pub topics: Vec<TopicArg>,
    /// Show what would change, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Reset without asking, as a script must
    #[arg(long, conflicts_with = "dry_run")]
    pub execute: bool,
}

/// One `--topic` value. An empty `partitions` selects all partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TopicArg {
    pub topic: String,
    pub partitions: Vec<i32>,
}

/// The position to reset to. Exactly one flag is set.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[group(required = true, multiple = false)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag, and clap allows only one of them")]
pub(crate) struct ResetPosition {
    /// Reset to the log start offset
    #[arg(long)]
    pub to_earliest: bool,
    /// Reset to the end of the log, skipping all existing records
    #[arg(long)]
    pub to_latest: bool,
    /// Reset to offset N
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(0..))]
    pub to_offset: Option<i64>,
    /// Reset to the first record at or after TIME, such as 2026-12-24T18:00:00+01:00 (default zone: UTC)
    #[arg(long, value_name = "TIME", value_parser = values::unix_ms)]
    pub to_datetime: Option<i64>,
    /// Reset to the first record no older than DURATION, such as 2h, "1d 12h" or PT2H
    #[arg(long, value_name = "DURATION", value_parser = duration_ms)]
    pub by_duration: Option<i64>,
    /// Move by N offsets, backward if N is negative, within the log; transaction markers have offsets too
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub shift_by: Option<i64>,
}

#[derive(Serialize)]
struct Row {
    topic: String,
    partition: i32,
    from: Option<i64>,
    to: i64,
}

/// What a reset would do.
struct Plan {
    is_active: bool,
    kind: GroupType,
    committed: Offsets,
    targets: Offsets,
    /// The records that the group would skip, in words.
    skipped: String,
}

type Offsets = SortedMap<PartitionName, i64>;

impl Plan {
    fn rows(&self) -> Vec<Row> {
        let row = |(part, to): (&PartitionName, &i64)| {
            let from = self.committed.get(part).copied();
            Row { topic: part.topic.to_string(), partition: part.index, from, to: *to }
        };
        self.targets.iter().map(row).collect()
    }

    fn text(&self) -> String {
        let cells = |row: &Row| {
            vec![format!("{}-{}", escape(&row.topic), row.partition), or_dash(row.from), row.to.to_string()]
        };
        let again = "a share group gets every record from the new offset on, including those that it has finished\n";
        let again = if self.kind == GroupType::Share { again } else { "" };
        with_header(&["PARTITION", "FROM", "TO"], self.rows().iter().map(cells)) + &self.skipped + again
    }
}

impl Reset {
    /// Runs the command and returns its output. The question is asked between two connections, so no timeout runs meanwhile.
    pub(super) fn run(&self, broker: &BrokerArgs, as_json: bool) -> Result<String, String> {
        if !self.dry_run {
            broker.servers.announce();
        }
        let plan = broker.with_cluster(async |cluster| self.plan(cluster, as_json).await)?;
        let is_asked = !self.dry_run && !self.execute;
        if is_asked {
            let advice = "give --execute to reset these offsets, or --dry-run to only show them";
            confirm(&plan.text(), "Reset these offsets?", advice)?;
        }
        if !self.dry_run {
            broker.with_cluster(async |cluster| self.apply(cluster, &plan).await)?;
        }
        let end = match (self.dry_run, plan.is_active) {
            (false, _) => "the offsets are reset",
            (true, false) => "nothing is changed: this is a dry run",
            (true, true) => "nothing is changed: this is a dry run, and the group is active: stop its members first",
        };
        let shown = if is_asked { String::new() } else { plan.text() };
        if as_json { json(&plan.rows()) } else { Ok(format!("{shown}{end}\n")) }
    }

    async fn plan(&self, cluster: &mut ClusterClient, as_json: bool) -> Result<Plan, String> {
        let (is_active, kind) = match cluster.group(&self.name).await {
            Ok(group) => (!group.members.is_empty(), group.kind),
            // A group may be given its first offsets before it has ever had a member.
            Err(failure) if failure.code() == Some(GROUP_ID_NOT_FOUND) && !self.topics.is_empty() => {
                (false, GroupType::Classic)
            }
            Err(failure) => return Err(self.explain(&failure)),
        };
        if is_active && !self.dry_run {
            let refusal = ClientError::Refused { what: "OffsetCommit", code: NON_EMPTY_GROUP };
            return Err(explain_with_absences(cluster, &self.name, &refusal).await);
        }
        let committed = self.committed(cluster, kind).await?;
        let parts = self.chosen(cluster, &committed).await?;
        let moves = self.target.moves(cluster, &parts, &committed).await?;
        let passed = moves.iter().map(|(part, planned)| (part, planned.from..planned.to));
        let passed: Vec<_> = passed.filter(|(_, range)| !range.is_empty()).collect();
        let skipped = if as_json { String::new() } else { skipped::describe(cluster, &passed).await };
        let targets = moves.into_iter().map(|(part, planned)| (part, planned.to)).collect();
        Ok(Plan { is_active, kind, committed, targets, skipped })
    }

    async fn apply(&self, cluster: &mut ClusterClient, plan: &Plan) -> Result<(), String> {
        let Plan { kind, committed, targets, .. } = plan;
        let before = self.committed(cluster, *kind).await?;
        if targets.keys().any(|part| before.get(part) != committed.get(part)) {
            return Err("nothing is changed, because the group's offsets have moved meanwhile".to_owned());
        }
        let applied = if *kind == GroupType::Share {
            cluster.set_start_offsets(&self.name, targets).await
        } else {
            cluster.reset(&self.name, targets).await
        };
        applied.map_err(|failure| self.explain(&failure))?;
        // With groups.offsets_skip_markers, the broker steps over a marker on which a reset has landed.
        let after = self.committed(cluster, *kind).await?;
        let back: Vec<_> = targets.iter().filter(|(part, to)| committed.get(*part) > Some(*to)).collect();
        let stuck = back.iter().filter(|(part, _)| after.get(*part) >= committed.get(*part));
        let stuck: Vec<_> = stuck.map(|(part, _)| format!("{}-{}", escape(&part.topic), part.index)).collect();
        if !stuck.is_empty() {
            let text = only_markers(&stuck);
            if stuck.len() == back.len() {
                return Err(text);
            }
            warn(&text);
        }
        Ok(())
    }

    async fn committed(&self, cluster: &mut ClusterClient, kind: GroupType) -> Result<Offsets, String> {
        if kind == GroupType::Share {
            let starts = cluster.start_offsets(&self.name).await.map_err(|failure| self.explain(&failure))?;
            return Ok(starts.into_iter().map(|(part, start)| (part, start.offset)).collect());
        }
        cluster.all_committed(&self.name).await.map_err(|failure| self.explain(&failure))
    }

    fn explain(&self, failure: &ClientError) -> String {
        explain("group", &self.name, failure)
    }

    /// Returns the selected partitions. Fails if `--topic` names one that does not exist.
    async fn chosen(&self, cluster: &mut ClusterClient, committed: &Offsets) -> Result<Vec<PartitionName>, String> {
        if self.topics.is_empty() {
            let found = cluster.existing(&committed.keys().cloned().collect()).await;
            let found = found.map_err(|failure| failure.to_string())?;
            let none = || format!("group {:?} has committed no offsets: pass --topic TOPIC", &*self.name);
            return if found.is_empty() { Err(none()) } else { Ok(found) };
        }
        // Brokers refuse a partition that is named twice.
        let mut parts = SortedSet::new();
        for TopicArg { topic, partitions } in &self.topics {
            let found = cluster.topic(topic).await.map_err(|failure| explain("topic", topic, &failure))?;
            parts.extend(select_partitions(&found, partitions)?);
        }
        Ok(parts.into_iter().collect())
    }
}

impl ResetPosition {
    async fn moves(
        &self,
        cluster: &mut ClusterClient,
        parts: &[PartitionName],
        committed: &Offsets,
    ) -> Result<SortedMap<PartitionName, PlannedOffsetReset>, String> {
        let mut look_up = async |at| {
            cluster.offsets(parts, Isolation::ReadUncommitted, at).await.map_err(|failure| failure.to_string())
        };
        let starts = look_up(OffsetSpec::Start).await?;
        let mut ends = look_up(OffsetSpec::End).await?;
        let since = self.by_duration.map(|back| Clock::system().now().wall_ms.saturating_sub(back));
        let mut named = Offsets::new();
        if let Some(since) = self.to_datetime.or(since) {
            named = look_up(OffsetSpec::Since(since.max(0))).await?;
        } else if let Some(offset) = self.to_offset {
            ends = cluster.next_offsets(ends).await.map_err(|failure| failure.to_string())?;
            named = offset_in_each(offset, &starts, &ends)?;
        }
        let plan = |(part, end): (PartitionName, i64)| {
            let target = match (named.get(&part), self.shift_by) {
                (Some(offset), _) => ResetTo::Offset(*offset),
                (None, Some(by)) => ResetTo::Shift(by),
                (None, None) if self.to_earliest => ResetTo::Earliest,
                // A partition with no record at or after a time is reset to its end too, as in Kafka's own tool.
                (None, None) => ResetTo::Latest,
            };
            let planned = target.plan(committed.get(&part).copied(), starts.get(&part).copied().unwrap_or(0)..end);
            (part, planned)
        };
        Ok(ends.into_iter().map(plan).collect())
    }
}
