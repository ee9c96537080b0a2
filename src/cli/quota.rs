//! `oncelog quota`: the quotas of users and client ids, on any Kafka broker.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use oncelog_config::units::byte_rate;
use serde::Serialize;

use oncelog_client::ClusterClient;
use oncelog_engine::SortedMap;
use oncelog_engine::quota::{QuotaChange, QuotaDirection};

use super::broker::BrokerArgs;
use super::table::{done, escape, json, with_header};
use super::values;

const EXAMPLES: &str = "\
  oncelog quota set --of-user alice producer_byte_rate=1048576
  oncelog quota set --default-client-id consumer_byte_rate=5000000
  oncelog quota remove --of-user alice";

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Quota {
    /// Print JSON
    #[arg(long, short = 'J', global = true)]
    pub json: bool,
    #[command(flatten)]
    pub broker: BrokerArgs,
    #[command(subcommand)]
    pub subcommand: Option<QuotaCommand>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub(crate) enum QuotaCommand {
    /// List all quotas (default)
    #[command(alias = "ls")]
    List,
    /// Set quotas for a user, a client id, or both together
    #[command(alias = "add", after_help = EXAMPLES)]
    Set {
        #[command(flatten)]
        entity: Entity,
        /// producer_byte_rate or consumer_byte_rate, in bytes per second
        #[arg(value_name = "KEY=RATE", value_parser = rate, required = true)]
        rates: Vec<(String, u64)>,
    },
    /// Remove quotas
    #[command(aliases = ["delete", "rm"])]
    Remove {
        #[command(flatten)]
        entity: Entity,
        /// The quotas to remove (default: both byte rates)
        #[arg(value_name = "KEY")]
        keys: Vec<String>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[group(required = true, multiple = true)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(crate) struct Entity {
    /// For this user
    #[arg(long, value_name = "NAME", value_parser = super::user::name)]
    of_user: Option<String>,
    /// For each user without a quota of their own
    #[arg(long, conflicts_with = "of_user")]
    default_user: bool,
    /// For this client id
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    of_client_id: Option<String>,
    /// For each client id without a quota of its own
    #[arg(long, conflicts_with = "of_client_id")]
    default_client_id: bool,
}

fn rate(text: &str) -> Result<(String, u64), String> {
    let (key, value) = values::setting(text)?;
    Ok((key, byte_rate(&value).ok_or("write a whole number of bytes per second, or a size such as 10MiB or 5MB")?))
}

/// The name of each part of an entity. A default has none.
type Names = SortedMap<String, Option<String>>;

impl Entity {
    fn names(&self) -> Names {
        let parts =
            [("user", &self.of_user, self.default_user), ("client-id", &self.of_client_id, self.default_client_id)];
        let given = parts.into_iter().filter(|(_, name, is_default)| name.is_some() || *is_default);
        given.map(|(kind, name, _)| (kind.to_owned(), name.clone())).collect()
    }
}

fn words(names: &Names) -> String {
    let part = |(kind, name): (&String, &Option<String>)| match name {
        Some(name) => format!("{} {}", escape(kind), escape(name)),
        None => format!("default {}", escape(kind)),
    };
    names.iter().rev().map(part).collect::<Vec<_>>().join(", ")
}

#[derive(Serialize)]
struct Row {
    entity: Names,
    key: String,
    value: f64,
}

#[derive(Serialize)]
struct Changed<'a> {
    entity: &'a Names,
    action: &'static str,
    keys: Vec<&'a str>,
}

impl Quota {
    /// Runs the command and returns its output.
    #[expect(clippy::cast_precision_loss, reason = "Kafka's protocol has rates as doubles")]
    pub(crate) fn run(&self) -> Result<String, String> {
        let subcommand = self.subcommand.as_ref().unwrap_or(&QuotaCommand::List);
        if *subcommand != QuotaCommand::List {
            self.broker.servers.announce();
        }
        self.broker.with_cluster(async |cluster| match subcommand {
            QuotaCommand::List => self.list(&rows(cluster).await?),
            QuotaCommand::Set { entity, rates } => {
                let operations = rates.iter().map(|(key, rate)| (key.clone(), Some(*rate as f64))).collect();
                self.change(cluster, &entity.names(), operations, "set").await
            }
            QuotaCommand::Remove { entity, keys } => {
                let names = entity.names();
                let both = QuotaDirection::ALL.map(|direction| direction.key().to_owned());
                let wanted = if keys.is_empty() { both.as_slice() } else { keys };
                // Brokers silently accept the removal of a quota that is not set, such as one with a misspelt name.
                let set =
                    rows(cluster).await?.into_iter().filter(|row| row.entity == names && wanted.contains(&row.key));
                let operations: Vec<_> = set.map(|row| (row.key, None)).collect();
                if operations.is_empty() {
                    return Err(format!("nothing is changed: there is no such quota for {}", words(&names)));
                }
                self.change(cluster, &names, operations, "removed").await
            }
        })
    }

    fn list(&self, rows: &[Row]) -> Result<String, String> {
        if self.json {
            return json(&rows);
        } else if rows.is_empty() {
            return Ok("there are no quotas\n".to_owned());
        }
        let cells = |row: &Row| vec![words(&row.entity), escape(&row.key), row.value.to_string()];
        Ok(with_header(&["FOR", "QUOTA", "VALUE"], rows.iter().map(cells)))
    }

    async fn change(
        &self,
        cluster: &mut ClusterClient,
        entity: &Names,
        operations: Vec<(String, Option<f64>)>,
        action: &'static str,
    ) -> Result<String, String> {
        let change = QuotaChange { entity: entity.clone().into_iter().collect(), operations };
        cluster.alter_quota(&change).await.map_err(|failure| failure.to_string())?;
        let keys: Vec<&str> = change.operations.iter().map(|(key, _)| key.as_str()).collect();
        let sentence = format!("{action} for {}: {}", words(entity), escape(&keys.join(", ")));
        done(self.json, &Changed { entity, action, keys }, &sentence)
    }
}

async fn rows(cluster: &mut ClusterClient) -> Result<Vec<Row>, String> {
    let found = cluster.quotas().await.map_err(|failure| failure.to_string())?;
    let row = |QuotaChange { entity, mut operations }| {
        let (key, value) = operations.pop()?;
        Some(Row { entity: entity.into_iter().collect(), key, value: value? })
    };
    Ok(found.ok_or("this broker is too old to list quotas")?.into_iter().filter_map(row).collect())
}
