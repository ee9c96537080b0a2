//! Formats records and writes them to standard output. It blocks, both on the output and on the schema registry.

use std::io::{self, IsTerminal, Write};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use oncelog_client::{ClientError, PartitionName, decompress};
use oncelog_clock::Clock;
use oncelog_config::{Config, ConfigError, ConfigFlags, Environment, SchemaRegistry};
use oncelog_engine::SortedMap;
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::batch::{BatchHeader, RecordsError};
use oncelog_payload::json_line::{self, RecordTxn};
use oncelog_payload::{
    RecordSearch, RegistryClient, SchemaDecoder, SchemaFramed, SearchFilter, SearchObstacle, SearchVerdict,
    ShownRecord, ValueMeaning,
};
use oncelog_tools::progress::ProgressLine;

use crate::table::{escape, warn};

/// Text is written when there is this much, and at the end of each piece.
const WRITE_BYTES: usize = 64 << 10;
/// The limit on the line of one whole transaction, and on its batches.
pub(super) const MAX_LINE_BYTES: usize = 64 << 20;
pub(crate) const SCHEMA_CACHE_BYTES: usize = 16 << 20;
/// How long one piece waits for schemas. It outlasts a lookup.
const REGISTRY_PATIENCE: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub(crate) enum ConsumeStop {
    #[error("{0}")]
    Client(#[from] ClientError),
    #[error("cannot write to standard output: {0}")]
    Output(#[from] io::Error),
    #[error("{0}")]
    Unsearched(String),
    #[error("{0}")]
    Damaged(String),
    /// A transaction cannot be printed whole.
    #[error("{0}")]
    Incomplete(String),
}

/// What the settings say about a schema registry.
pub(crate) enum Registered {
    At(SchemaRegistry),
    Absent,
    Unknown(ConfigError),
    Unwanted,
}

impl Registered {
    /// Finds the registry in the settings, unless it is `named`. Unless the command line asks for settings, a mistake in
    /// them is reported only if a value needs the registry.
    pub(crate) fn find(named: Option<&str>, mut flags: ConfigFlags) -> Result<Self, ConfigError> {
        let setting =
            |url: &str| ("console.schema_registry".to_owned(), url.to_owned(), "--schema-registry".to_owned());
        flags.set.extend(named.map(setting));
        match Config::schema_registry(&flags, &Environment::of_process()) {
            Err(error) if flags == ConfigFlags::default() => Ok(Self::Unknown(error)),
            found => Ok(found?.map_or(Self::Absent, Self::At)),
        }
    }
}

pub(crate) enum Form {
    /// A null key or value is printed like an empty one. Only JSON tells them apart.
    Text {
        key_separator: Option<String>,
        names_topic: bool,
    },
    Json,
}

/// Records of one partition that are printed together.
pub(crate) struct Piece {
    pub(crate) part: PartitionName,
    pub(crate) batches: Vec<Bytes>,
    /// Only these offsets of the batches are printed.
    pub(crate) offsets: Range<i64>,
    pub(crate) grouping: Grouping,
    /// Without grouping: the transactions of the batches that are not known to be committed, by their base offsets.
    pub(crate) uncommitted: SortedMap<i64, RecordTxn>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Grouping {
    None,
    WithoutTransaction,
    In(RecordTxn),
}

impl Piece {
    pub(crate) fn new(part: PartitionName, batches: Vec<Bytes>, offsets: Range<i64>, grouping: Grouping) -> Self {
        Self { part, batches, offsets, grouping, uncommitted: SortedMap::new() }
    }
}

/// A whole transaction.
pub(super) struct Line {
    pub(super) number: i64,
    pub(super) id: String,
    pub(super) ended_unix_ms: i64,
    pub(super) batches: Vec<(PartitionName, Bytes)>,
}

/// How far the printing of a piece has come.
pub(crate) struct Printed {
    /// Everything below this offset is written, or was left out on purpose.
    pub(crate) next: i64,
    pub(crate) records: u64,
}

/// What is printed for a key or value that has a schema id and is not decoded.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Undecoded {
    /// A terminal gets a label, and control characters are escaped for it.
    Label,
    /// A pipe must lose nothing, so it gets the stored bytes, and standard error the label.
    Bytes,
    /// Nothing is decoded or labeled.
    Raw,
}

pub(crate) struct Output {
    form: Form,
    registry: Option<Arc<RegistryClient>>,
    search: RecordSearch,
    undecoded: Undecoded,
    /// How to get a value with a schema id decoded, if no registry is set.
    advice: Option<String>,
    /// What standard error was told last, so that it is not told for each record.
    told: String,
    /// How many records the search could not judge.
    unsearched: SortedMap<SearchObstacle, u64>,
    pub(super) progress: ProgressLine,
    /// What the last heading was for.
    heading: Option<(PartitionName, Grouping)>,
    text: Vec<u8>,
}

impl Output {
    pub(crate) fn new(form: Form, registered: Registered, filter: &SearchFilter) -> Result<Self, String> {
        let usual = if io::stdout().is_terminal() { Undecoded::Label } else { Undecoded::Bytes };
        let (registry, undecoded, advice) = match registered {
            Registered::At(settings) => {
                (Some(Arc::new(RegistryClient::new(&settings, SCHEMA_CACHE_BYTES)?)), usual, None)
            }
            Registered::Absent => (None, usual, Some("--schema-registry URL decodes it".to_owned())),
            Registered::Unknown(error) => (None, usual, Some(format!("it is not decoded: {error}"))),
            Registered::Unwanted => (None, Undecoded::Raw, None),
        };
        let search = RecordSearch::new(filter);
        let told = String::new();
        Ok(Self {
            form,
            registry,
            search,
            undecoded,
            advice,
            told,
            unsearched: SortedMap::new(),
            progress: ProgressLine::new(Clock::system()),
            heading: None,
            text: Vec::new(),
        })
    }

    /// Prints up to `max_records` on a thread that may block. The runtime must keep running, for the registry's sake.
    pub(crate) fn print(
        mut self,
        piece: Piece,
        max_records: u64,
    ) -> tokio::task::JoinHandle<(Self, Printed, Result<(), ConsumeStop>)> {
        tokio::task::spawn_blocking(move || {
            let mut printed = Printed { next: piece.offsets.start, records: 0 };
            let result = self.print_now(&piece, max_records, &mut printed);
            (self, printed, result)
        })
    }

    fn print_now(&mut self, piece: &Piece, max_records: u64, printed: &mut Printed) -> Result<(), ConsumeStop> {
        let mut decoder = SchemaDecoder::new(self.registry.as_ref(), REGISTRY_PATIENCE);
        let mut end = piece.offsets.end;
        'batches: for batch in &piece.batches {
            let uncommitted = BatchHeader::read(batch).and_then(|header| piece.uncommitted.get(&header.base_offset));
            for record in decompress(batch, usize::MAX)?.records() {
                let record = record.map_err(ClientError::from)?;
                if record.offset >= end || printed.records == max_records {
                    end = end.min(record.offset);
                    break 'batches;
                }
                let shown = match self.undecoded {
                    _ if record.offset < piece.offsets.start => continue,
                    Undecoded::Raw => ShownRecord { record: &record, key: None, value: None },
                    Undecoded::Label | Undecoded::Bytes => decoder.show(&piece.part.topic, &record),
                };
                match self.search.decide(&shown).map_err(ConsumeStop::Unsearched)? {
                    SearchVerdict::Match => {}
                    SearchVerdict::Miss => continue,
                    SearchVerdict::Unsearched(SearchObstacle::IdInHeader) if self.undecoded == Undecoded::Raw => {
                        continue;
                    }
                    SearchVerdict::Unsearched(obstacle) => {
                        self.pass_over(obstacle, &piece.part, &shown);
                        continue;
                    }
                }
                self.format(piece, uncommitted, &shown)?;
                printed.records += 1;
                if self.text.len() >= WRITE_BYTES {
                    self.write()?;
                    printed.next = record.offset + 1;
                }
            }
        }
        self.write()?;
        printed.next = printed.next.max(end);
        Ok(())
    }

    /// Prints each transaction as one line of JSON, on a thread that may block. It stops at a line that would be too long, and
    /// returns its number.
    pub(super) fn print_lines(
        mut self,
        lines: Vec<Line>,
    ) -> tokio::task::JoinHandle<(Self, Result<Option<i64>, ConsumeStop>)> {
        tokio::task::spawn_blocking(move || {
            let result = self.print_lines_now(&lines);
            (self, result)
        })
    }

    fn print_lines_now(&mut self, lines: &[Line]) -> Result<Option<i64>, ConsumeStop> {
        for line in lines {
            let start = self.text.len();
            let fits = self.format_line(line);
            if !matches!(fits, Ok(true)) {
                self.text.truncate(start);
                self.write()?;
                return fits.map(|_| Some(line.number));
            }
            if self.text.len() >= WRITE_BYTES {
                self.write()?;
            }
        }
        self.write()?;
        Ok(None)
    }

    /// Returns whether the line fits.
    fn format_line(&mut self, Line { number, id, ended_unix_ms, batches }: &Line) -> Result<bool, ConsumeStop> {
        let start = self.text.len();
        let id = serde_json::Value::from(id.as_str());
        write!(self.text, r#"{{"number":{number},"id":{id},"ended_unix_ms":{ended_unix_ms},"records":["#)?;
        let mut decoder = SchemaDecoder::new(self.registry.as_ref(), REGISTRY_PATIENCE);
        for (part, batch) in batches {
            let contents = match BatchContents::of(batch, MAX_LINE_BYTES) {
                Err(RecordsError::OverBudget) => return Ok(false),
                contents => contents.map_err(ClientError::from)?,
            };
            for record in contents.records() {
                let record = record.map_err(ClientError::from)?;
                let shown = match self.undecoded {
                    Undecoded::Raw => ShownRecord { record: &record, key: None, value: None },
                    Undecoded::Label | Undecoded::Bytes => decoder.show(&part.topic, &record),
                };
                json_line::write(&part.topic, part.index, &shown, None, &mut self.text).map_err(io::Error::from)?;
                self.text.push(b',');
                if self.text.len() - start > MAX_LINE_BYTES {
                    return Ok(false);
                }
            }
        }
        self.text.pop_if(|last| *last == b',');
        self.text.extend_from_slice(b"]}\n");
        Ok(true)
    }

    /// The first such record is named at once, because a search that follows the log has no end.
    fn pass_over(&mut self, obstacle: SearchObstacle, part: &PartitionName, shown: &ShownRecord<'_>) {
        let count = self.unsearched.entry(obstacle).or_default();
        *count += 1;
        if *count > 1 {
            return;
        }
        let why = match shown.undecoded().filter(|_| obstacle == SearchObstacle::Undecoded) {
            Some(SchemaFramed { schema_id, meaning: ValueMeaning::Undecoded(why) | ValueMeaning::Unanswered(why) }) => {
                format!("it has the schema id {schema_id}, and is not decoded: {why}")
            }
            Some(SchemaFramed { schema_id, .. }) => {
                format!("it seems to have the schema id {schema_id}; {}", self.advice.as_deref().unwrap_or_default())
            }
            None => obstacle.describe(1),
        };
        self.progress.erase();
        warn(&format!("the search may miss offset {} of {}-{}: {why}", shown.record.offset, part.topic, part.index));
    }

    /// Fails if the search could not judge some records, so that no script takes the result for complete.
    pub(super) fn finish(self) -> Result<(), ConsumeStop> {
        self.progress.erase();
        let gaps: Vec<_> = self.unsearched.iter().map(|(obstacle, count)| obstacle.describe(*count)).collect();
        if gaps.is_empty() {
            Ok(())
        } else {
            Err(ConsumeStop::Unsearched(format!("the search is incomplete: {}", gaps.join("; "))))
        }
    }

    fn write(&mut self) -> io::Result<()> {
        if !self.text.is_empty() {
            self.progress.erase();
        }
        let mut out = io::stdout().lock();
        let text = std::mem::take(&mut self.text);
        let text = if self.undecoded == Undecoded::Label { without_controls(&text).into_bytes() } else { text };
        out.write_all(&text).and_then(|()| out.flush())
    }

    fn format(
        &mut self,
        Piece { part, grouping, .. }: &Piece,
        uncommitted: Option<&RecordTxn>,
        shown: &ShownRecord<'_>,
    ) -> io::Result<()> {
        let transaction = if let Grouping::In(transaction) = grouping { Some(transaction) } else { None };
        let Form::Text { key_separator, names_topic } = &self.form else {
            json_line::write(&part.topic, part.index, shown, transaction.or(uncommitted), &mut self.text)?;
            return writeln!(self.text);
        };
        if *grouping != Grouping::None
            && self.heading.as_ref().is_none_or(|(last, was)| (last, was) != (part, grouping))
        {
            self.heading = Some((part.clone(), *grouping));
            let what = transaction.map_or_else(|| "without a transaction".to_owned(), describe);
            writeln!(self.text, "# {}-{}: {what}", escape(&part.topic), part.index)?;
        }
        if *names_topic {
            write!(self.text, "{}: ", part.topic)?;
        }
        let key = key_separator.as_deref().map(|separator| (shown.record.key, &shown.key, separator));
        for (bytes, framed, after) in key.into_iter().chain([(shown.record.value, &shown.value, "\n")]) {
            let bytes = bytes.unwrap_or_default();
            let why = framed.as_ref().and_then(|framed| match &framed.meaning {
                ValueMeaning::Decoded { .. } => None,
                ValueMeaning::Unknown => Some((framed.schema_id, self.advice.clone()?)),
                ValueMeaning::Undecoded(why) | ValueMeaning::Unanswered(why) => (self.undecoded == Undecoded::Bytes)
                    .then(|| (framed.schema_id, format!("it is not decoded: {why}"))),
            });
            if let Some((schema_id, why)) = why.filter(|(_, why)| *why != self.told) {
                warn(&format!("a record seems to have the schema id {schema_id}; {why}"));
                self.told = why;
            }
            match framed.as_ref().filter(|framed| framed.json().is_some() || self.undecoded == Undecoded::Label) {
                Some(framed) => self.text.extend_from_slice(label(framed, bytes.len()).as_bytes()),
                None => self.text.extend_from_slice(bytes),
            }
            self.text.extend_from_slice(after.as_bytes());
        }
        Ok(())
    }
}

/// Escapes what a terminal could take for a command, except for line feeds and tabs. A line of JSON keeps its meaning.
fn without_controls(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() && !matches!(character, '\n' | '\t') {
                text.push_str(&format!("\\u{:04x}", u32::from(character)));
            } else {
                text.push(character);
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

fn label(SchemaFramed { schema_id, meaning }: &SchemaFramed, bytes: usize) -> String {
    match meaning {
        ValueMeaning::Decoded { json, .. } => json.clone(),
        ValueMeaning::Unknown => format!("(schema {schema_id}, {bytes} bytes)"),
        ValueMeaning::Undecoded(why) | ValueMeaning::Unanswered(why) => {
            format!("(schema {schema_id}, {bytes} bytes, not decoded: {})", why.replace(char::is_control, " "))
        }
    }
}

fn describe(RecordTxn { producer_id, first_offset, marker_offset, state }: &RecordTxn) -> String {
    let marker = marker_offset.map(|offset| format!(", marker at {offset}")).unwrap_or_default();
    let first = first_offset.map(|offset| format!(", from offset {offset}")).unwrap_or_default();
    format!("{} transaction of producer {producer_id}{first}{marker}", state.name())
}
