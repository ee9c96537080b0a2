//! `oncelog consume`: prints the records of a topic, on any Kafka broker.

mod group;
pub(super) mod output;
mod printer;
mod tail;
mod transactions;
mod whole;

use std::time::Duration;

use clap::Args;
use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, StringValueParser, TypedValueParser};
use tokio::time::{Instant, sleep};

use oncelog_client::codes::OFFSET_OUT_OF_RANGE;
use oncelog_client::{ClientError, ClusterClient, Isolation, OffsetSpec, PartitionName, SESSION_TIMEOUT};
use oncelog_config::{ConfigError, ConfigFlags};
use oncelog_engine::{SortedMap, SortedSet, TopicId};
use oncelog_payload::{FieldCondition, SearchFilter};

use super::broker::{BrokerArgs, Offsets, block_on, explain, offset_in_each, select_partitions};
use super::names::TopicName;
use super::table::warn;
use super::values;
use output::{Form, Output, Registered};
use printer::Printer;
use tail::Tail;
use whole::WholeReader;

/// The position in a damaged partition that cannot say where `--from` points.
const NOWHERE: i64 = -1;
/// How long a search waits for open transactions. A busy topic nearly always has one, which is about to end.
const OPEN_TRANSACTION_WAIT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(crate) struct Consume {
    #[command(flatten)]
    pub topic: TopicName,
    /// Further topics; each plain line then begins with its topic
    #[arg(value_name = "TOPIC", conflicts_with = "group")]
    more_topics: Vec<String>,
    /// Print each record as a line of JSON, with its key, headers, offset and time (default: only its value)
    #[arg(long, short = 'J')]
    json: bool,
    /// Print the key and TEXT before each value
    #[arg(long, short = 'K', value_name = "TEXT", conflicts_with = "json")]
    #[arg(value_parser = StringValueParser::new().map(|text| values::separator(&text)))]
    key_separator: Option<String>,
    /// Read only these partitions
    #[arg(long = "partition", short, value_name = "N,…", value_delimiter = ',', conflicts_with = "group")]
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    partitions: Vec<i32>,
    /// With read_uncommitted, records of open and aborted transactions are printed too
    #[arg(long, alias = "isolation-level", value_name = "LEVEL", default_value = "read_committed", value_parser = isolation())]
    isolation: Isolation,
    /// Start at the beginning, the end, an offset, -N offsets before the end, a time such as 2026-12-24T18:00:00Z, or an age such as 1h
    #[arg(long, short = 'o', alias = "offset", value_name = "WHERE", default_value = "beginning")]
    #[arg(allow_negative_numbers = true, value_parser = start)]
    from: Start,
    /// Like --from, for a time or an age; a number is a time in Unix milliseconds
    #[arg(long, value_name = "TIME", conflicts_with_all = ["from", "from_beginning", "tail"], value_parser = values::time_or_age)]
    since: Option<i64>,
    /// Start with the topic's last N visible records, counted across all partitions
    #[arg(long, value_name = "N", conflicts_with_all = ["from", "from_beginning", "group", "by_transaction"])]
    #[arg(allow_negative_numbers = true)]
    tail: Option<usize>,
    /// Kafka's console consumer needs this for what is the default here
    #[arg(long, hide = true, conflicts_with = "from")]
    from_beginning: bool,
    /// kcat needs this for what is the default here
    #[arg(short = 'e', hide = true, conflicts_with = "follow")]
    exit_at_end: bool,
    /// kcat's flags for consuming and for being quiet
    #[arg(short = 'C', short_alias = 'q', hide = true)]
    as_in_kcat: bool,
    /// Join this consumer group and commit the offsets of printed records; --from applies only to partitions without a
    /// committed offset
    #[arg(long, short, short_alias = 'G', value_name = "GROUP", value_parser = NonEmptyStringValueParser::new())]
    group: Option<String>,
    /// Stop after N records
    #[arg(long, short = 'n', short_alias = 'c', aliases = ["max-messages", "limit"], value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    max_records: Option<u64>,
    /// Wait for new records (default: stop at the current end of the log)
    #[arg(long, short)]
    follow: bool,
    /// Print only records whose key, value or headers contain TEXT; the search ignores case and JSON's blanks and
    /// escapes, and covers raw and decoded values
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    search: Option<String>,
    /// Print only records with exactly this key
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    key: Option<String>,
    /// Print only records whose JSON or decoded value has this field, such as customer.id=42; may be repeated
    #[arg(long = "where", value_name = "FIELD=VALUE")]
    conditions: Vec<FieldCondition>,
    /// Print only records whose timestamp is not later than this time or age
    #[arg(long, value_name = "TIME", conflicts_with_all = ["group", "follow"], value_parser = values::time_or_age)]
    until: Option<i64>,
    /// Print the records of each transaction together, when its marker is read
    #[arg(long, conflicts_with = "group")]
    by_transaction: bool,
    /// Print each committed transaction that wrote to these topics as one line of JSON, in the order of the decisions; --from
    /// takes a transaction's number, and --max-records counts lines
    #[arg(long, conflicts_with_all = ["group", "by_transaction", "partitions", "isolation", "tail", "search", "key_separator"])]
    #[arg(conflicts_with_all = ["key", "conditions", "until"])]
    whole_transactions: bool,
    /// Decode Avro, Protobuf and JSON Schema values with this registry (default: console.schema_registry)
    #[arg(long, value_name = "URL")]
    schema_registry: Option<String>,
    /// Print keys and values as they are stored, without decoding or labeling them, or escaping them for a terminal
    #[arg(long, conflicts_with = "schema_registry")]
    raw: bool,
    #[command(flatten)]
    pub broker: BrokerArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    Lookup(OffsetSpec),
    Offset(i64),
    /// This many offsets before the end.
    BeforeEnd(i64),
    /// This many visible records before the end, in all partitions together.
    Tail(usize),
}

impl Start {
    /// ListOffsets gives negative times other meanings.
    fn since(unix_ms: i64) -> Self {
        Self::Lookup(OffsetSpec::Since(unix_ms.max(0)))
    }
}

fn start(text: &str) -> Result<Start, String> {
    match (text, text.parse::<i64>()) {
        ("beginning" | "earliest" | "start", _) => Ok(Start::Lookup(OffsetSpec::Start)),
        ("end" | "latest", _) => Ok(Start::Lookup(OffsetSpec::End)),
        (_, Ok(offset @ 0..)) => Ok(Start::Offset(offset)),
        (_, Ok(back)) => Ok(Start::BeforeEnd(back.saturating_neg())),
        (_, Err(_)) => {
            let as_in_kcat = text.strip_prefix("s@").and_then(|unix_ms| unix_ms.parse().ok());
            let since = as_in_kcat.map_or_else(|| values::time_or_age(text), Ok);
            let since = since.map_err(|advice| format!("{advice}, an offset, beginning or end"))?;
            Ok(Start::since(since))
        }
    }
}

fn isolation() -> impl TypedValueParser<Value = Isolation> {
    PossibleValuesParser::new(["read_committed", "read_uncommitted"])
        .map(|level| if level == "read_committed" { Isolation::ReadCommitted } else { Isolation::ReadUncommitted })
}

pub(super) fn hidden_records(topic: &str) -> String {
    format!(
        "topic {topic:?} has isolation.level=read_committed, so its aborted and open records are hidden; the console shows them"
    )
}

/// The id of each topic, to which the positions belong.
type TopicIds<'a> = SortedMap<&'a str, TopicId>;

/// The offsets of the selected partitions when the command began.
struct Bounds {
    /// Where `--from` points.
    starts: Offsets,
    /// The ends of the logs at the isolation level. A damaged partition tells none.
    ends: Offsets,
    /// The level of those ends.
    isolation: Isolation,
    /// Those of the ends at which an open transaction begins.
    blocked: Offsets,
}

impl Consume {
    fn start(&self) -> Start {
        self.since.map_or(self.from, Start::since)
    }

    pub(crate) fn registry(&self, flags: ConfigFlags) -> Result<Registered, ConfigError> {
        if self.raw { Ok(Registered::Unwanted) } else { Registered::find(self.schema_registry.as_deref(), flags) }
    }

    fn filter(&self) -> SearchFilter {
        SearchFilter {
            text: self.search.clone().unwrap_or_default(),
            key: self.key.clone(),
            conditions: self.conditions.clone(),
            until_unix_ms: self.until,
        }
    }

    /// Whether the output claims to be all the records that match.
    fn is_search(&self) -> bool {
        !self.filter().is_empty() && !self.follow && self.group.is_none()
    }

    fn topics(&self) -> SortedSet<&str> {
        self.more_topics.iter().map(String::as_str).chain([&*self.topic]).collect()
    }

    fn first_partition(&self, topic: &str) -> PartitionName {
        PartitionName::new(topic, self.partitions.iter().copied().min().unwrap_or(0))
    }

    /// Markers come after their records, so grouping by them reads everything and leaves out what the level hides.
    fn fetched_isolation(&self) -> Isolation {
        if self.by_transaction { Isolation::ReadUncommitted } else { self.isolation }
    }

    /// Runs the command, which prints as it goes. A closed standard output is not an error.
    pub(crate) fn run(&self, registry: Registered) -> Result<(), String> {
        if self.group.is_some() {
            self.broker.servers.announce();
        }
        block_on(async {
            let form = if self.json {
                Form::Json
            } else {
                Form::Text { key_separator: self.key_separator.clone(), names_topic: self.topics().len() > 1 }
            };
            let output = Output::new(form, registry, &self.filter())?;
            // A join waits for a member that was killed until its session has expired.
            let timeout = self.broker.timeout;
            if self.whole_transactions {
                return Box::pin(WholeReader::open(self).await?.run(output)).await;
            }
            let mut cluster =
                self.broker.connect(if self.group.is_some() { timeout + SESSION_TIMEOUT } else { timeout }).await?;
            let mut parts = Vec::new();
            let mut ids = SortedMap::new();
            for name in self.topics() {
                let failed = |failure| explain("topic", name, &failure);
                parts.extend(select_partitions(&cluster.topic(name).await.map_err(failed)?, &self.partitions)?);
                ids.insert(name, cluster.topic_from_leader(&self.first_partition(name)).await.map_err(failed)?.0);
            }
            let bounds = self.bounds(&mut cluster, &parts).await?;
            Printer::new(self, cluster, bounds, ids, output).run().await
        })?
    }

    async fn bounds(&self, cluster: &mut ClusterClient, parts: &[PartitionName]) -> Result<Bounds, String> {
        let mut end_isolation = self.fetched_isolation();
        let mut hiding = Vec::new();
        for topic in self.topics().into_iter().filter(|_| end_isolation == Isolation::ReadUncommitted) {
            if cluster.shows_only_committed(topic).await.map_err(|failure| explain("topic", topic, &failure))? {
                hiding.push(topic);
            }
        }
        for topic in &hiding {
            // One Fetch has one level, which would hide such records of the other topics too.
            if hiding.len() < self.topics().len() {
                return Err(format!("{}; read it without the other topics", hidden_records(topic)));
            }
            warn(&hidden_records(topic));
            end_isolation = Isolation::ReadCommitted;
        }
        let mut look_up = async |isolation, at| {
            cluster.readable_offsets(parts, isolation, at).await.map_err(|failure| self.explain(&failure))
        };
        // The high watermarks come first, so that records that arrive in between do not look hidden.
        let written = look_up(Isolation::ReadUncommitted, OffsetSpec::End).await?;
        let deadline = Instant::now() + OPEN_TRANSACTION_WAIT;
        let (ends, blocked) = loop {
            let ends = look_up(end_isolation, OffsetSpec::End).await?;
            let mut blocked = ends.clone();
            blocked.retain(|part, end| written.get(part).is_some_and(|written| *written > *end));
            if blocked.is_empty() || !self.is_search() || Instant::now() >= deadline {
                break (ends, blocked);
            }
            sleep(OPEN_TRANSACTION_WAIT / 40).await;
        };
        let firsts = look_up(Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        let from = self.tail.map_or(self.start(), Start::Tail);
        let mut starts: Offsets = match from {
            // A partition without a record at or after the time starts at its end.
            Start::Lookup(at) => ends.clone().into_iter().chain(look_up(self.isolation, at).await?).collect(),
            Start::Offset(offset) => {
                let ends = look_up(Isolation::ReadUncommitted, OffsetSpec::End).await?;
                let ends = cluster.next_offsets(ends).await.map_err(|failure| self.explain(&failure))?;
                offset_in_each(offset, &firsts, &ends)?
            }
            Start::BeforeEnd(back) => {
                let unused = cluster.unused_offsets(parts).await.map_err(|failure| self.explain(&failure))?;
                let start = |part, end| Some(unused.get(part)?.back_from(end, back).max(*firsts.get(part)?));
                ends.iter().filter_map(|(part, end)| Some((part.clone(), start(part, *end)?))).collect()
            }
            Start::Tail(records) => {
                let mut tail = Tail { cluster, records, isolation: end_isolation, timeout: self.broker.timeout };
                tail.starts(&firsts, &ends).await.map_err(|failure| self.explain(&failure))?
            }
        };
        for part in parts {
            let fallback = match from {
                Start::Offset(offset) => offset,
                Start::Lookup(OffsetSpec::Start) => 0,
                Start::Lookup(OffsetSpec::End | OffsetSpec::Since(_)) | Start::BeforeEnd(_) | Start::Tail(_) => NOWHERE,
            };
            starts.entry(part.clone()).or_insert(fallback);
        }
        Ok(Bounds { starts, ends, isolation: end_isolation, blocked })
    }

    fn explain(&self, failure: &ClientError) -> String {
        let topics = Vec::from_iter(self.topics()).join(" or ");
        if failure.code() != Some(OFFSET_OUT_OF_RANGE) {
            return explain("topic", &topics, failure);
        }
        let advice = if self.group.is_some() { "; `oncelog group reset` moves the group's offsets" } else { "" };
        let error = failure.name().unwrap_or_default();
        format!("the next offset to read is not in topic {topics:?} any more: {error}{advice}")
    }
}
