//! `oncelog group`: consumer groups with their offsets and lag, on any Kafka broker.

use clap::{Args, Subcommand};
use serde::Serialize;

use super::broker::{BrokerArgs, explain};
use super::reset::Reset;
use super::table::{done, escape, json, or_dash, table, with_header};
use crate::client::{self, ClientError, Cluster, Isolation, OffsetSpec, PartitionName};
use crate::engine::{SortedMap, SortedSet};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Group {
    /// Print JSON
    #[arg(long, global = true)]
    pub json: bool,
    #[command(flatten)]
    pub broker: BrokerArgs,
    #[command(subcommand)]
    pub subcommand: Option<GroupCommand>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum GroupCommand {
    /// List all groups (default)
    List,
    /// Show a group's members, committed offsets and lag
    Show {
        /// The group id
        #[arg(value_name = "GROUP")]
        name: String,
    },
    /// Reset the offsets of a group that has no members
    Reset(Reset),
    /// Delete a group and its offsets, without confirmation
    Delete {
        /// The group id
        #[arg(value_name = "GROUP")]
        name: String,
    },
}

impl Group {
    /// Runs the command and returns its output.
    pub fn run(&self) -> Result<String, String> {
        let subcommand = self.subcommand.as_ref().unwrap_or(&GroupCommand::List);
        self.broker.with_cluster(async |cluster| match subcommand {
            GroupCommand::List => self.list(cluster).await,
            GroupCommand::Show { name } => self.show(cluster, name).await,
            GroupCommand::Reset(reset) => reset.run(cluster, self.json).await,
            GroupCommand::Delete { name } => {
                cluster.delete_group(name).await.map_err(|failure| explain("group", name, &failure))?;
                let deleted = GroupAction { group: name, action: "deleted" };
                done(self.json, &deleted, &format!("group {} is deleted", escape(name)))
            }
        })
    }

    async fn list(&self, cluster: &mut Cluster) -> Result<String, String> {
        let groups = cluster.groups().await.map_err(|failure| failure.to_string())?;
        let row = |group: client::GroupOverview| Row {
            group: group.name,
            state: group.state,
            protocol_type: group.protocol_type,
        };
        let rows: Vec<Row> = groups.into_iter().map(row).collect();
        if self.json {
            return json(&rows);
        }
        if rows.is_empty() {
            return Ok("there are no groups\n".to_owned());
        }
        let cells = |row: &Row| [&row.group, &row.state, &row.protocol_type].map(|text| cell(text)).to_vec();
        Ok(with_header(&["GROUP", "STATE", "PROTOCOL"], rows.iter().map(cells)))
    }

    async fn show(&self, cluster: &mut Cluster, name: &str) -> Result<String, String> {
        let output = describe(cluster, name).await.map_err(|failure| explain("group", name, &failure))?;
        if self.json {
            return json(&output);
        }
        let mut text = table(&[
            vec!["state".to_owned(), cell(&output.state)],
            vec!["assignor".to_owned(), cell(&output.assignor)],
        ]);
        let member = |item: &MemberRow| {
            let parts: Vec<String> = item.partitions.iter().map(|item| escape(item)).collect();
            vec![cell(&item.member), cell(&item.client), cell(&item.host), cell(&parts.join(" "))]
        };
        if output.members.is_empty() {
            text.push_str("\nit has no members\n");
        } else {
            let head = ["MEMBER", "CLIENT", "HOST", "PARTITIONS"];
            text = text + "\n" + &with_header(&head, output.members.iter().map(member));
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

/// Escapes text for a table. Empty text becomes `-`.
fn cell(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { escape(text) }
}

async fn describe(cluster: &mut Cluster, name: &str) -> Result<GroupOutput, ClientError> {
    let group = cluster.group(name).await?;
    let committed = if group.is_share { cluster.start_offsets(name).await } else { cluster.all_committed(name).await }?;
    let assigned = group.members.iter().flat_map(|member| member.assigned.iter().cloned());
    let parts: SortedSet<PartitionName> = committed.keys().cloned().chain(assigned).collect();
    let found = existing(cluster, &parts).await?;
    let starts = cluster.readable_offsets(&found, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
    let stable = cluster.readable_offsets(&found, Isolation::ReadCommitted, OffsetSpec::End).await?;
    let ends = cluster.readable_offsets(&found, Isolation::ReadUncommitted, OffsetSpec::End).await?;
    let offset = |part: PartitionName| {
        let position = committed.get(&part).copied();
        // Lag counts from the log start offset if the committed offset is missing or below it.
        let from = position.max(starts.get(&part).copied());
        let behind = |ends: &SortedMap<PartitionName, i64>| Some(ends.get(&part)?.saturating_sub(from?).max(0));
        let (lag, lag_to_end) = (behind(&stable), behind(&ends));
        OffsetRow { topic: part.topic.to_string(), partition: part.index, committed: position, lag, lag_to_end }
    };
    let member = |item: client::MemberDetails| MemberRow {
        member: item.id,
        client: item.client,
        host: item.host,
        partitions: item.assigned.iter().map(|part| format!("{}-{}", part.topic, part.index)).collect(),
    };
    Ok(GroupOutput {
        group: name.to_owned(),
        state: group.state,
        assignor: group.assignor,
        members: group.members.into_iter().map(member).collect(),
        offsets: parts.into_iter().map(offset).collect(),
    })
}

/// Returns the partitions that still exist. A group can have offsets for deleted topics.
async fn existing(cluster: &mut Cluster, parts: &SortedSet<PartitionName>) -> Result<Vec<PartitionName>, ClientError> {
    let topics = cluster.topics().await?;
    let found: SortedSet<PartitionName> = topics.iter().flat_map(client::Topic::parts).collect();
    Ok(parts.intersection(&found).cloned().collect())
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
}

#[derive(Serialize)]
struct GroupOutput {
    group: String,
    state: String,
    assignor: String,
    members: Vec<MemberRow>,
    offsets: Vec<OffsetRow>,
}

#[derive(Serialize)]
struct MemberRow {
    member: String,
    client: String,
    host: String,
    partitions: Vec<String>,
}

/// `lag` counts to the last stable offset, and `lag_to_end` to the high watermark.
#[derive(Serialize)]
struct OffsetRow {
    topic: String,
    partition: i32,
    committed: Option<i64>,
    lag: Option<i64>,
    lag_to_end: Option<i64>,
}
