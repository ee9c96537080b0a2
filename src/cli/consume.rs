//! `oncelog consume`: prints the records of a topic, on any Kafka broker.

mod group;
pub(super) mod output;
mod printer;
mod transactions;

use clap::Args;
use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, TypedValueParser};

use oncelog_client::{ClientError, Cluster, Isolation, OffsetSpec, PartitionName, SESSION_TIMEOUT};
use oncelog_config::{Config, ConfigError, Environment, Flags};

use super::broker::{BrokerArgs, Offsets, block_on, explain, offset_in_each, select_partitions};
use super::values;
use output::{Form, Output, Registered};
use printer::Printer;

const OFFSET_OUT_OF_RANGE: i16 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(crate) struct Consume {
    /// The topic
    #[arg(value_name = "TOPIC")]
    pub topic: String,
    /// Print each record as a line of JSON, with its key, headers, offset and time (default: only its value)
    #[arg(long)]
    json: bool,
    /// Print the key and TEXT before each value
    #[arg(long, value_name = "TEXT", conflicts_with = "json")]
    key_separator: Option<String>,
    /// Read only these partitions
    #[arg(long = "partition", value_name = "N,…", value_delimiter = ',', conflicts_with = "group")]
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    partitions: Vec<i32>,
    /// With read_uncommitted, records of open and aborted transactions are printed too
    #[arg(long, value_name = "LEVEL", default_value = "read_committed", value_parser = isolation())]
    isolation: Isolation,
    /// Start at the beginning, the end, an offset, or a time such as 2026-12-24T18:00:00Z
    #[arg(long, value_name = "beginning|end|OFFSET|TIME", default_value = "beginning", value_parser = start)]
    from: Start,
    /// Join this group and commit what is printed; --from applies only where the group has no offset
    #[arg(long, value_name = "GROUP", value_parser = NonEmptyStringValueParser::new())]
    group: Option<String>,
    /// Stop after N records
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_records: Option<u64>,
    /// Wait for new records (default: stop at the current end of the log)
    #[arg(long, short)]
    follow: bool,
    /// Print only records whose key, value or headers contain TEXT, in upper or lower case, decoded or not
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    search: Option<String>,
    /// Print the records of each transaction together, when its marker is read
    #[arg(long, conflicts_with = "group")]
    by_transaction: bool,
    /// Decode Avro, Protobuf and JSON Schema values with this registry (default: console.schema_registry)
    #[arg(long, value_name = "URL", value_parser = oncelog_config::registry_url)]
    schema_registry: Option<String>,
    /// Print keys and values as they are stored, without decoding or labeling them
    #[arg(long, conflicts_with = "schema_registry")]
    raw: bool,
    #[command(flatten)]
    pub broker: BrokerArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    Lookup(OffsetSpec),
    Offset(i64),
}

fn start(text: &str) -> Result<Start, String> {
    match (text, text.parse()) {
        ("beginning", _) => Ok(Start::Lookup(OffsetSpec::Start)),
        ("end", _) => Ok(Start::Lookup(OffsetSpec::End)),
        (_, Ok(offset)) => Ok(Start::Offset(offset)),
        // ListOffsets gives negative times other meanings.
        (_, Err(_)) => values::unix_ms(text)
            .map(|unix_ms| Start::Lookup(OffsetSpec::Since(unix_ms.max(0))))
            .map_err(|advice| format!("{advice}, an offset, beginning or end")),
    }
}

fn isolation() -> impl TypedValueParser<Value = Isolation> {
    PossibleValuesParser::new(["read_committed", "read_uncommitted"])
        .map(|level| if level == "read_committed" { Isolation::ReadCommitted } else { Isolation::ReadUncommitted })
}

/// The offsets of the selected partitions when the command began.
struct Bounds {
    /// Where `--from` points.
    starts: Offsets,
    /// The ends of the logs at the isolation level.
    ends: Offsets,
}

impl Consume {
    /// Finds the schema registry in the settings. Unless the command line asks for settings, a mistake in them is reported
    /// only if a value needs the registry.
    pub(crate) fn registry(&self, mut flags: Flags) -> Result<Registered, ConfigError> {
        let named = self.schema_registry.iter().cloned();
        flags.set.extend(named.map(|url| ("console.schema_registry".to_owned(), url, "--schema-registry".to_owned())));
        match Config::schema_registry(&flags, &Environment::of_process()) {
            _ if self.raw => Ok(Registered::Unwanted),
            Err(error) if flags == Flags::default() => Ok(Registered::Unknown(error)),
            found => Ok(Registered::of(found?)),
        }
    }

    /// Markers come after their records, so grouping by them reads everything and leaves out what the level hides.
    fn fetched_isolation(&self) -> Isolation {
        if self.by_transaction { Isolation::ReadUncommitted } else { self.isolation }
    }

    /// Runs the command, which prints as it goes. A closed standard output is not an error.
    pub(crate) fn run(&self, registry: Registered) -> Result<(), String> {
        block_on(async {
            let form = if self.json { Form::Json } else { Form::Text { key_separator: self.key_separator.clone() } };
            let output = Output::new(form, registry, self.search.as_deref().unwrap_or_default())?;
            // A join waits for a member that was killed until its session has expired.
            let timeout = self.broker.timeout;
            let mut cluster =
                self.broker.connect(if self.group.is_some() { timeout + SESSION_TIMEOUT } else { timeout }).await?;
            let topic = cluster.topic(&self.topic).await.map_err(|failure| self.explain(&failure))?;
            let parts = select_partitions(&topic, &self.partitions)?;
            let bounds = self.bounds(&mut cluster, &parts).await?;
            Printer::new(self, cluster, bounds, output).run().await
        })?
    }

    async fn bounds(&self, cluster: &mut Cluster, parts: &[PartitionName]) -> Result<Bounds, String> {
        let mut look_up =
            async |isolation, at| cluster.offsets(parts, isolation, at).await.map_err(|failure| self.explain(&failure));
        let ends = look_up(self.fetched_isolation(), OffsetSpec::End).await?;
        let starts = match self.from {
            // A partition without a record at or after the time starts at its end.
            Start::Lookup(at) => ends.clone().into_iter().chain(look_up(self.isolation, at).await?).collect(),
            Start::Offset(offset) => {
                let firsts = look_up(Isolation::ReadUncommitted, OffsetSpec::Start).await?;
                let lasts = look_up(Isolation::ReadUncommitted, OffsetSpec::End).await?;
                offset_in_each(offset, &firsts, &lasts)?
            }
        };
        Ok(Bounds { starts, ends })
    }

    fn explain(&self, failure: &ClientError) -> String {
        if failure.code() != Some(OFFSET_OUT_OF_RANGE) {
            return explain("topic", &self.topic, failure);
        }
        let advice = if self.group.is_some() { "; `oncelog group reset` moves the group's offsets" } else { "" };
        format!("the next offset to read is not in topic {:?} any more: {failure}{advice}", self.topic)
    }
}
