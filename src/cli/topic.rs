//! `oncelog topic`: topics and their settings, on any Kafka broker.

use super::names::{self, TopicName};
use clap::{Arg, ArgGroup, Args, Subcommand};
use serde::Serialize;

use oncelog_client::codes::{OFFSET_OUT_OF_RANGE, POLICY_VIOLATION, TOPIC_AUTHORIZATION_FAILED};
use oncelog_client::{
    ClientError, ClusterClient, ConfigResource, Isolation, OffsetSpec, PartitionMetadata, PartitionName, SettingOrigin,
    TopicSetting,
};
use oncelog_tools::size;

use super::broker::{BrokerArgs, explain, select_partitions};
use super::configure::Changes;
use super::question::confirm;
use super::table::{done, escape, json, or_dash, with_header};
use super::{retention, values};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Topic {
    /// Print JSON
    #[arg(long, short = 'J', global = true)]
    pub json: bool,
    #[command(flatten)]
    pub broker: BrokerArgs,
    #[command(subcommand)]
    pub subcommand: Option<TopicCommand>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub(crate) enum TopicCommand {
    /// List all topics (default)
    #[command(alias = "ls")]
    List,
    /// Create a topic
    #[command(alias = "add")]
    Create {
        #[command(flatten)]
        name: TopicName,
        /// The number of partitions (default: the broker's num.partitions)
        #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
        partitions: Option<i32>,
        /// The number of replicas (default: the broker's)
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
        replication_factor: Option<i16>,
        /// A setting of the topic, such as retention.ms=30d; may be repeated
        #[arg(long = "config", short = 'c', value_name = "KEY=VALUE", value_parser = values::config)]
        settings: Vec<(String, String)>,
    },
    /// Show a topic's partitions with their offsets, and its settings that differ from the default
    #[command(alias = "describe")]
    Show {
        #[command(flatten)]
        name: TopicName,
    },
    /// Change a topic's settings atomically, such as retention.ms=30d
    #[command(arg = names::flag_before_name("topic", 't'))]
    Set {
        /// The topic name
        #[arg(value_name = "TOPIC")]
        name: String,
        #[command(flatten)]
        changes: Changes,
        /// Do not ask if the change deletes records that the topic has now
        #[arg(long)]
        execute: bool,
    },
    /// Add partitions to a topic; this can change which partition a key is written to
    #[command(alias = "alter", arg = settings_elsewhere())]
    AddPartitions {
        #[command(flatten)]
        name: TopicName,
        /// The new total number of partitions
        #[arg(long, short = 'p', alias = "partitions", value_name = "N")]
        #[arg(value_parser = clap::value_parser!(i32).range(1..))]
        total: i32,
    },
    /// Delete the records before an offset, without confirmation
    DeleteRecords(DeleteRecords),
    /// Delete a topic and all its records, without confirmation
    #[command(aliases = ["remove", "rm"])]
    Delete {
        #[command(flatten)]
        name: TopicName,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(group = ArgGroup::new("extent").required(true))]
pub(crate) struct DeleteRecords {
    #[command(flatten)]
    name: TopicName,
    /// The first offset that stays; in a topic with several partitions, this needs --partition
    #[arg(long, value_name = "OFFSET", group = "extent", value_parser = clap::value_parser!(i64).range(0..))]
    before: Option<i64>,
    /// Delete all records
    #[arg(long, group = "extent")]
    all: bool,
    /// Delete only in these partitions
    #[arg(long = "partition", short, value_name = "N,…", value_delimiter = ',')]
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    partitions: Vec<i32>,
}

#[derive(Serialize)]
struct NewStart {
    partition: i32,
    start: i64,
}

impl DeleteRecords {
    async fn run(&self, cluster: &mut ClusterClient, as_json: bool) -> Result<String, String> {
        let topic = cluster.topic(&self.name).await.map_err(|failure| explain("topic", &self.name, &failure))?;
        let parts = select_partitions(&topic, &self.partitions)?;
        if self.before.is_some() && self.partitions.is_empty() && parts.len() > 1 {
            return Err("an offset belongs to one partition, and the topic has several: pass --partition N".to_owned());
        }
        let mut starts = Vec::new();
        let mut text = String::new();
        for part in parts {
            let deleted = cluster.delete_records(&part, self.before).await;
            let start = deleted.map_err(|failure| {
                let why = match failure.code() {
                    Some(OFFSET_OUT_OF_RANGE) => format!("the offset is beyond the end of the log: {failure}"),
                    Some(POLICY_VIOLATION) => format!(
                        "the topic's cleanup.policy must include delete: {}",
                        failure.name().unwrap_or_default()
                    ),
                    Some(_) | None => explain("topic", &self.name, &failure),
                };
                format!("{text}the records of {}-{} are not deleted: {why}", part.topic, part.index)
            })?;
            text += &format!("{}-{} now starts at offset {start}\n", part.topic, part.index);
            starts.push(NewStart { partition: part.index, start });
        }
        if as_json { json(&starts) } else { Ok(text) }
    }
}

/// In Kafka's tools, `alter` changes settings too.
fn settings_elsewhere() -> Arg {
    let refuse = |_: &str| Err::<String, _>("settings are changed with `oncelog topic set TOPIC KEY=VALUE`");
    Arg::new("setting").long("config").alias("add-config").hide(true).value_parser(refuse)
}

impl Topic {
    /// The question is asked between two connections, so no timeout runs meanwhile.
    fn confirm_deletion(&self, name: &str, changes: &Changes) -> Result<(), String> {
        let effect = self.broker.with_cluster(async |cluster| {
            retention::deletion(cluster, name, changes).await.map_err(|failure| explain("topic", name, &failure))
        })?;
        let Some(effect) = effect else { return Ok(()) };
        let facts = format!("this change of topic {} {effect}\n", escape(name));
        confirm(&facts, "Change the topic?", "give --execute to make this change")
    }

    /// Runs the command and returns its output.
    pub(crate) fn run(&self) -> Result<String, String> {
        let subcommand = self.subcommand.as_ref().unwrap_or(&TopicCommand::List);
        if !matches!(subcommand, TopicCommand::List | TopicCommand::Show { .. }) {
            self.broker.servers.announce();
        }
        if let TopicCommand::Set { name, changes, execute: false } = subcommand {
            self.confirm_deletion(name, changes)?;
        }
        self.broker.with_cluster(async |cluster| match subcommand {
            TopicCommand::List => self.list(cluster).await,
            TopicCommand::Create { name, partitions, replication_factor, settings } => {
                let settings: Vec<_> = settings.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
                let created = cluster.create_replicated_topic(
                    name,
                    partitions.unwrap_or(-1),
                    replication_factor.unwrap_or(-1),
                    &settings,
                );
                created.await.map_err(|failure| explain("topic", name, &failure))?;
                let action = TopicAction { topic: name, action: "created" };
                done(self.json, &action, &format!("topic {} is created", escape(name)))
            }
            TopicCommand::AddPartitions { name, total } => {
                cluster.add_partitions(name, *total).await.map_err(|failure| explain("topic", name, &failure))?;
                let action = TopicAction { topic: name, action: "changed" };
                done(self.json, &action, &format!("topic {} has {total} partitions", escape(name)))
            }
            TopicCommand::Show { name } => self.show(cluster, name).await,
            TopicCommand::Set { name, changes, .. } => {
                changes.apply(cluster, ConfigResource::Topic, name, self.json).await
            }
            TopicCommand::DeleteRecords(args) => args.run(cluster, self.json).await,
            TopicCommand::Delete { name } => {
                cluster.delete_topic(name).await.map_err(|failure| explain("topic", name, &failure))?;
                let deleted = TopicAction { topic: name, action: "deleted" };
                done(self.json, &deleted, &format!("topic {} is deleted", escape(name)))
            }
        })
    }

    async fn list(&self, cluster: &mut ClusterClient) -> Result<String, String> {
        let topics = cluster.topics().await.map_err(|failure| failure.to_string())?;
        // The broker may refuse to report sizes. The list is still useful without them.
        let sizes = cluster.sizes().await.unwrap_or_default();
        let rows: Vec<Row> = topics.iter().map(|topic| Row::of(topic, sizes.get(&topic.name).copied())).collect();
        if self.json {
            return json(&rows);
        }
        if rows.is_empty() {
            return Ok("there are no topics\n".to_owned());
        }
        let cells = |row: &Row| {
            vec![escape(row.topic), row.partitions.to_string(), row.replicas.to_string(), size::short(row.bytes)]
        };
        Ok(with_header(&["TOPIC", "PARTITIONS", "REPLICAS", "SIZE"], rows.iter().map(cells)))
    }

    async fn show(&self, cluster: &mut ClusterClient, name: &str) -> Result<String, String> {
        let output = describe(cluster, name).await.map_err(|failure| explain("topic", name, &failure))?;
        if self.json {
            return json(&output);
        }
        let partition = |row: &PartitionOutput| {
            let offsets = [row.start, row.last_stable, row.end].map(or_dash);
            [row.partition.to_string(), row.leader.to_string()].into_iter().chain(offsets).collect()
        };
        let head = ["PARTITION", "LEADER", "START", "LAST STABLE", "END"];
        let mut text = with_header(&head, output.partitions.iter().map(partition));
        let Some(settings) = &output.settings else {
            return Ok(text + "\nits settings are not shown: that needs DescribeConfigs on the topic\n");
        };
        if settings.is_empty() {
            return Ok(text + "\nall its settings have their defaults\n");
        }
        let setting = |row: &SettingRow| {
            let value = row.value.as_deref().map_or("(secret)".to_owned(), escape);
            vec![escape(&row.name), value, row.set_for.to_owned()]
        };
        text.push('\n');
        Ok(text + &with_header(&["SETTING", "VALUE", "SET FOR"], settings.iter().map(setting)))
    }
}

async fn describe(cluster: &mut ClusterClient, name: &str) -> Result<TopicOutput, ClientError> {
    let topic = cluster.topic(name).await?;
    let parts: Vec<PartitionName> = topic.partitions.iter().map(|info| PartitionName::new(name, info.index)).collect();
    let starts = cluster.readable_offsets(&parts, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
    let stable = cluster.readable_offsets(&parts, Isolation::ReadCommitted, OffsetSpec::End).await?;
    let ends = cluster.readable_offsets(&parts, Isolation::ReadUncommitted, OffsetSpec::End).await?;
    let partition = |(info, part): (&PartitionMetadata, &PartitionName)| PartitionOutput {
        partition: info.index,
        leader: info.leader,
        start: starts.get(part).copied(),
        last_stable: stable.get(part).copied(),
        end: ends.get(part).copied(),
    };
    let partitions = topic.partitions.iter().zip(&parts).map(partition).collect();
    let settings = match cluster.settings(name).await {
        Err(failure) if failure.code() == Some(TOPIC_AUTHORIZATION_FAILED) => None,
        settings => Some(settings?.into_iter().filter_map(SettingRow::of).collect()),
    };
    Ok(TopicOutput { topic: topic.name, partitions, settings })
}

#[derive(Serialize)]
struct TopicAction<'a> {
    topic: &'a str,
    action: &'static str,
}

#[derive(Serialize)]
struct Row<'a> {
    topic: &'a str,
    partitions: usize,
    replicas: usize,
    bytes: Option<i64>,
    internal: bool,
}

impl<'a> Row<'a> {
    fn of(topic: &'a oncelog_client::TopicMetadata, bytes: Option<i64>) -> Self {
        let replicas = topic.partitions.iter().map(|info| info.replicas).max().unwrap_or(0);
        Self { topic: &topic.name, partitions: topic.partitions.len(), replicas, bytes, internal: topic.internal }
    }
}

#[derive(Serialize)]
struct TopicOutput {
    topic: String,
    partitions: Vec<PartitionOutput>,
    /// `None` for a user without DescribeConfigs on the topic.
    settings: Option<Vec<SettingRow>>,
}

#[derive(Serialize)]
struct PartitionOutput {
    partition: i32,
    leader: i32,
    start: Option<i64>,
    last_stable: Option<i64>,
    end: Option<i64>,
}

#[derive(Serialize)]
struct SettingRow {
    name: String,
    value: Option<String>,
    set_for: &'static str,
}

impl SettingRow {
    /// Returns `None` for a setting that has its default value.
    fn of(setting: TopicSetting) -> Option<Self> {
        let set_for = match setting.source {
            SettingOrigin::Topic => "this topic",
            SettingOrigin::Broker => "the broker",
            SettingOrigin::Default => return None,
        };
        Some(Self { name: setting.name, value: setting.value, set_for })
    }
}
