//! Turns standard input into records, on a thread of its own so that a signal can end the wait for them.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use clap::builder::{NonEmptyStringValueParser, TypedValueParser};
use memchr::memmem;
use parking_lot::{Condvar, Mutex};

use oncelog_client::UnencodedRecord;
use oncelog_payload::json_line::RecordTxnState;
use oncelog_payload::json_record::ParsedRecord;

use super::schemas::Schemas;
use super::source::{InputKind, InputSource, Item};
use crate::table::warn;
use crate::values;

/// Records are passed on when they take this much memory, or earlier if no further one has arrived.
const CHUNK_BYTES: usize = 128 << 10;
/// So much may wait for one request.
const WAITING_BYTES: usize = 2 << 20;
/// The encoders recurse.
const STACK_BYTES: usize = 8 << 20;

/// How the input becomes records.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(super) struct Format {
    /// Read JSON records, as `oncelog consume --json` and `kcat -J` print them (default: each line is a value)
    #[arg(long, short = 'J', conflicts_with_all = ["key", "key_separator"])]
    json: bool,
    /// Write each JSON record to the partition that it names, even if it comes from another topic
    #[arg(long, requires = "json", conflicts_with = "partition")]
    keep_partitions: bool,
    /// Give each JSON record the current time; without this, one older than the topic's retention is refused
    #[arg(long, requires = "json")]
    new_timestamps: bool,
    /// Keep every byte of each line, including a carriage return, a byte order mark and what is not text
    #[arg(long, conflicts_with = "json")]
    raw: bool,
    /// The key of every record
    #[arg(long, short, value_name = "KEY", conflicts_with = "key_separator")]
    key: Option<String>,
    /// Split each line into key and value at the first TEXT, such as : or '\t'; empty lines are skipped
    #[arg(long, short = 'K', value_name = "TEXT")]
    #[arg(value_parser = NonEmptyStringValueParser::new().map(|text| values::separator(&text)))]
    key_separator: Option<String>,
    /// Add a header to every record; may be repeated
    #[arg(long = "header", short = 'H', value_name = "NAME=VALUE", value_parser = values::setting)]
    headers: Vec<(String, String)>,
}

/// What is known of the topic.
#[derive(Clone)]
pub(super) struct Target {
    pub(super) topic: String,
    pub(super) partitions: i32,
    /// Whether `--partition` has chosen one of them for all records.
    pub(super) is_chosen: bool,
    pub(super) expiry: Expiry,
}

/// The timestamps, in Unix milliseconds, for which retention may remove a record at its next check.
#[derive(Clone, Copy)]
pub(super) enum Expiry {
    Never,
    Before(i64),
    /// The topic's retention cannot be read.
    UnknownBefore(i64),
}

impl Expiry {
    fn check(self, timestamp_ms: i64) -> Result<(), String> {
        // Retention takes a negative timestamp for none.
        let is_before = |limit| (0..limit).contains(&timestamp_ms);
        let why = match self {
            Self::Before(limit) if is_before(limit) => {
                "the record is so old that retention could remove it at once: give --new-timestamps, or raise the \
                 topic's retention.ms first"
            }
            Self::UnknownBefore(limit) if is_before(limit) => {
                "the record is more than a minute old, and the user may not read whether retention would remove it: \
                 give --new-timestamps, or grant DescribeConfigs on the topic"
            }
            Self::Never | Self::Before(_) | Self::UnknownBefore(_) => return Ok(()),
        };
        Err(why.to_owned())
    }
}

/// A record, and its partition if the input decides that.
pub(super) struct Addressed {
    pub(super) record: UnencodedRecord,
    pub(super) partition: Option<i32>,
}

/// The records that wait to be written.
#[derive(Default)]
pub(super) struct Input {
    pub(super) records: Vec<Addressed>,
    bytes: usize,
    /// The input has ended after these records, or a line cannot be used.
    pub(super) end: Option<Result<(), String>>,
}

/// Records gather here while a request is under way, so a slow broker gets large batches and a slow input small ones.
#[derive(Default)]
pub(super) struct Waiting {
    input: Mutex<Input>,
    changed: Condvar,
}

impl Waiting {
    /// Returns all that waits, which is nothing if the time runs out first.
    pub(super) fn take(&self, timeout: Duration) -> Input {
        let mut input = self.input.lock();
        self.changed.wait_while_for(&mut input, |input| input.records.is_empty() && input.end.is_none(), timeout);
        self.changed.notify_one();
        std::mem::take(&mut input)
    }

    fn add(&self, chunk: &mut Input) {
        let mut input = self.input.lock();
        self.changed.wait_while(&mut input, |input| input.bytes > 0 && input.bytes + chunk.bytes > WAITING_BYTES);
        input.records.append(&mut chunk.records);
        input.bytes += std::mem::take(&mut chunk.bytes);
        input.end = chunk.end.take();
        self.changed.notify_one();
    }
}

/// Starts the thread.
pub(super) fn spawn(format: Format, target: Target, schemas: Schemas) -> Result<Arc<Waiting>, String> {
    let waiting = Arc::<Waiting>::default();
    let chunk = Input::default();
    let reader = Reader { format, target, schemas, waiting: Arc::clone(&waiting), chunk, left_out: Vec::new() };
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(move || reader.run());
    thread.map(|_| waiting).map_err(|error| format!("the thread that reads standard input cannot start: {error}"))
}

struct Reader {
    format: Format,
    target: Target,
    schemas: Schemas,
    waiting: Arc<Waiting>,
    chunk: Input,
    /// The states of the records that were not taken.
    left_out: Vec<RecordTxnState>,
}

impl Reader {
    fn run(mut self) {
        self.chunk.end = Some(self.read_all());
        self.waiting.add(&mut self.chunk);
    }

    fn read_all(&mut self) -> Result<(), String> {
        let kind = if self.format.raw {
            InputKind::Raw
        } else if self.format.json {
            InputKind::Json
        } else {
            InputKind::Text
        };
        let mut source = InputSource::new(io::stdin(), kind);
        loop {
            let taken = source.next().and_then(|item| item.map(|item| self.take(item)).transpose());
            let Some(()) = taken.map_err(|why| format!("line {}: {why}", source.line))? else { return Ok(()) };
            if self.chunk.bytes >= CHUNK_BYTES || !source.has_more() {
                self.waiting.add(&mut self.chunk);
            }
        }
    }

    /// Adds the item to the chunk.
    fn take(&mut self, item: Item) -> Result<(), String> {
        let ParsedRecord { mut record, partition, topic, state, decoded } = match item {
            // Editors leave an empty line at the end of a file, and it has neither a key nor a value.
            Item::Line(line) if line.is_empty() && self.format.key_separator.is_some() => return Ok(()),
            Item::Line(line) => ParsedRecord {
                record: self.split(line)?,
                partition: None,
                topic: None,
                state: RecordTxnState::Committed,
                decoded: [None, None],
            },
            Item::Object(parsed) => parsed,
        };
        // Written again, it would be a committed record.
        if state != RecordTxnState::Committed {
            if !self.left_out.contains(&state) {
                self.left_out.push(state);
                let doubt = "; some may have been committed, which `oncelog consume --json --by-transaction` shows";
                let doubt = if state == RecordTxnState::Unstable { doubt } else { "" };
                warn(&format!("the records that the input marks as {} are left out{doubt}", state.name()));
            }
            return Ok(());
        }
        let headers = self.format.headers.iter();
        record.headers.extend(headers.map(|(name, value)| (name.clone().into(), Some(value.clone().into()))));
        self.schemas.encode(&mut record, topic.as_deref(), decoded)?;
        record.timestamp_ms.take_if(|_| self.format.new_timestamps);
        record.timestamp_ms.map_or(Ok(()), |timestamp| self.target.expiry.check(timestamp))?;
        // In another partition, it would be out of order with the other records of its key.
        let goes_back = partition.is_some() && topic.as_ref() == Some(&self.target.topic) && !self.target.is_chosen;
        let partition = (self.format.keep_partitions || goes_back).then(|| self.kept(partition)).transpose()?;
        self.chunk.bytes += memory_bytes(&record);
        self.chunk.records.push(Addressed { record, partition });
        Ok(())
    }

    fn split(&self, mut line: Vec<u8>) -> Result<UnencodedRecord, String> {
        let mut key = self.format.key.clone().map(String::into_bytes);
        if let Some(separator) = &self.format.key_separator {
            let at = memmem::find(&line, separator.as_bytes());
            let at = at.ok_or_else(|| format!("it lacks the key separator {separator:?}"))?;
            key = line.get(..at).map(<[u8]>::to_vec);
            line.drain(..at + separator.len());
        }
        Ok(UnencodedRecord { key, value: Some(line), ..UnencodedRecord::default() })
    }

    fn kept(&self, partition: Option<i32>) -> Result<i32, String> {
        match partition {
            Some(index) if (0..self.target.partitions).contains(&index) => Ok(index),
            Some(index) => Err(format!(
                "it names partition {index}, but the topic's last is {}: `oncelog topic add-partitions` adds more",
                self.target.partitions - 1
            )),
            None => Err("it has no \"partition\", which --keep-partitions needs".to_owned()),
        }
    }
}

pub(super) fn memory_bytes(record: &UnencodedRecord) -> usize {
    let length = |field: &Option<Vec<u8>>| field.as_ref().map_or(0, Vec::len);
    let headers = record.headers.iter().map(|header @ (name, value)| size_of_val(header) + name.len() + length(value));
    size_of::<Addressed>() + length(&record.key) + length(&record.value) + headers.sum::<usize>()
}
