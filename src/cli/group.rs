//! `oncelog group`: consumer groups, how far they have come, and where they go on, on any Kafka broker.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, Subcommand};
use serde::Serialize;

use super::broker::{BrokerArgs, explain};
use super::reset::Reset;
use super::table::{done, escape, json, or_dash, table, with_header};
use crate::client::{self, ClientError, Cluster, Isolation, OffsetSpec, PartitionName};

/// What is asked of groups.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Group {
    /// Print JSON
    #[arg(long, global = true)]
    pub json: bool,
    /// Who is asked.
    #[command(flatten)]
    pub broker: BrokerArgs,
    /// What is wanted; the list if nothing is said.
    #[command(subcommand)]
    pub wish: Option<GroupCommand>,
}

/// What is wanted of groups.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum GroupCommand {
    /// List all groups (when nothing is said)
    List,
    /// Show a group's members, its committed offsets, and how far it is behind
    Show {
        /// Its name
        #[arg(value_name = "GROUP")]
        name: String,
    },
    /// Let a group that is stopped go on from another place
    Reset(Reset),
    /// Delete a group with its offsets; nothing is asked
    Delete {
        /// Its name
        #[arg(value_name = "GROUP")]
        name: String,
    },
}

impl Group {
    /// Asks the broker, and gives what is to be printed.
    ///
    /// # Errors
    /// What went wrong, in one sentence.
    pub fn run(&self) -> Result<String, String> {
        let wish = self.wish.as_ref().unwrap_or(&GroupCommand::List);
        self.broker.with_cluster(async |cluster| match wish {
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
        let row =
            |own: client::GroupOverview| Row { group: own.name, state: own.state, protocol_type: own.protocol_type };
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
        let shown = describe(cluster, name).await.map_err(|failure| explain("group", name, &failure))?;
        if self.json {
            return json(&shown);
        }
        let mut text =
            table(&[vec!["state".to_owned(), cell(&shown.state)], vec!["assignor".to_owned(), cell(&shown.assignor)]]);
        let member = |own: &MemberRow| {
            let parts: Vec<String> = own.partitions.iter().map(|own| escape(own)).collect();
            vec![cell(&own.member), cell(&own.client), cell(&own.host), cell(&parts.join(" "))]
        };
        if shown.members.is_empty() {
            text.push_str("\nit has no members\n");
        } else {
            let head = ["MEMBER", "CLIENT", "HOST", "PARTITIONS"];
            text = text + "\n" + &with_header(&head, shown.members.iter().map(member));
        }
        if shown.offsets.is_empty() {
            return Ok(text + "\nit has committed no offsets\n");
        }
        let offset = |own: &OffsetRow| {
            let numbers = [own.committed, own.lag, own.lag_to_end].map(or_dash);
            [format!("{}-{}", escape(&own.topic), own.partition)].into_iter().chain(numbers).collect()
        };
        let head = ["PARTITION", "COMMITTED", "LAG", "LAG TO END"];
        Ok(text + "\n" + &with_header(&head, shown.offsets.iter().map(offset)))
    }
}

/// A word of the broker's; `-` if it says none.
fn cell(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { escape(text) }
}

async fn describe(cluster: &mut Cluster, name: &str) -> Result<GroupOutput, ClientError> {
    let group = cluster.group(name).await?;
    let committed = cluster.all_committed(name).await?;
    let assigned = group.members.iter().flat_map(|member| member.assigned.iter().cloned());
    let parts: BTreeSet<PartitionName> = committed.keys().cloned().chain(assigned).collect();
    let there = existing(cluster, &parts).await?;
    let starts = cluster.readable_offsets(&there, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
    let stable = cluster.readable_offsets(&there, Isolation::ReadCommitted, OffsetSpec::End).await?;
    let ends = cluster.readable_offsets(&there, Isolation::ReadUncommitted, OffsetSpec::End).await?;
    let offset = |part: PartitionName| {
        let own = committed.get(&part).copied();
        // What was removed from the log before the group read it cannot be read any more. Without an offset all is ahead.
        let from = own.max(starts.get(&part).copied());
        let behind = |ends: &BTreeMap<PartitionName, i64>| Some(ends.get(&part)?.saturating_sub(from?).max(0));
        let (lag, lag_to_end) = (behind(&stable), behind(&ends));
        OffsetRow { topic: part.topic.to_string(), partition: part.index, committed: own, lag, lag_to_end }
    };
    let member = |own: client::MemberDetails| MemberRow {
        member: own.id,
        client: own.client,
        host: own.host,
        partitions: own.assigned.iter().map(|part| format!("{}-{}", part.topic, part.index)).collect(),
    };
    Ok(GroupOutput {
        group: name.to_owned(),
        state: group.state,
        assignor: group.assignor,
        members: group.members.into_iter().map(member).collect(),
        offsets: parts.into_iter().map(offset).collect(),
    })
}

/// Those of them that there are: a group may have offsets of topics that are gone.
async fn existing(cluster: &mut Cluster, parts: &BTreeSet<PartitionName>) -> Result<Vec<PartitionName>, ClientError> {
    let topics = cluster.topics().await?;
    let there: BTreeSet<PartitionName> = topics.iter().flat_map(client::Topic::parts).collect();
    Ok(parts.intersection(&there).cloned().collect())
}

/// What was done to a group.
#[derive(Serialize)]
struct GroupAction<'a> {
    group: &'a str,
    action: &'static str,
}

/// A group in the list.
#[derive(Serialize)]
struct Row {
    group: String,
    state: String,
    protocol_type: String,
}

/// A group by itself.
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

/// How far the group has come, and how far that is behind: to the last stable offset, and to the log's end.
#[derive(Serialize)]
struct OffsetRow {
    topic: String,
    partition: i32,
    committed: Option<i64>,
    lag: Option<i64>,
    lag_to_end: Option<i64>,
}
