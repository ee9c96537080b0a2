//! Turns the lines of standard input into records, on a thread of its own so that a signal can end the wait for them.

use std::io::{self, BufRead, BufReader, Read};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use std::sync::Once;

use crate::cli::table::warn;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use memchr::{memchr, memmem};

use oncelog_client::Record;
use oncelog_payload::json_line;

use crate::cli::values;

/// The longest line. JSON needs up to six bytes for one, and brokers accept records of 1 MiB by default.
const MAX_LINE_BYTES: usize = 16 << 20;

/// Records are passed on when they take this much memory, or earlier if no further line has arrived.
const CHUNK_BYTES: usize = 512 << 10;

/// How a line becomes a record.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(super) struct LineFormat {
    /// Read each line as a JSON record, as `oncelog consume --json` prints it (default: each line is a value)
    #[arg(long, conflicts_with_all = ["key", "key_separator"])]
    json: bool,
    /// The key of every record
    #[arg(long, value_name = "KEY", conflicts_with = "key_separator")]
    key: Option<String>,
    /// Split each line into key and value at the first TEXT
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    key_separator: Option<String>,
    /// Add a header to every record; may be repeated
    #[arg(long = "header", value_name = "NAME=VALUE", value_parser = values::setting)]
    headers: Vec<(String, String)>,
}

impl LineFormat {
    /// Returns `None` for a blank line between JSON records, and for an aborted record.
    fn parse(&self, line: &[u8]) -> Result<Option<Record>, String> {
        let record = |key: Option<&[u8]>, value: &[u8]| Record {
            key: key.map(<[u8]>::to_vec),
            value: Some(value.to_vec()),
            ..Record::default()
        };
        let mut record = match &self.key_separator {
            _ if line.len() > MAX_LINE_BYTES => return Err(format!("it is longer than {} MiB", MAX_LINE_BYTES >> 20)),
            None if self.json && line.trim_ascii().is_empty() => return Ok(None),
            None if self.json => {
                static TOLD: Once = Once::new();
                let Some(record) = json_line::read(line)? else {
                    TOLD.call_once(|| warn("the records that the input marks as aborted are left out"));
                    return Ok(None);
                };
                record
            }
            None => record(self.key.as_deref().map(str::as_bytes), line),
            Some(separator) => {
                let at = memmem::find(line, separator.as_bytes());
                let (key, rest) = line.split_at(at.ok_or_else(|| format!("it lacks the key separator {separator:?}"))?);
                let (_, value) = rest.split_at(separator.len());
                record(Some(key), value)
            }
        };
        record
            .headers
            .extend(self.headers.iter().map(|(name, value)| (name.clone().into(), Some(value.clone().into()))));
        Ok(Some(record))
    }
}

pub(super) enum Input {
    Records(Vec<Record>),
    /// The input has ended, or a line cannot be used. All earlier records have been passed on.
    End(Result<(), String>),
}

/// Starts the thread. It reads only one chunk ahead, which bounds the memory.
pub(super) fn spawn(format: LineFormat) -> Result<Receiver<Input>, String> {
    let (sender, receiver) = sync_channel(0);
    let thread = std::thread::Builder::new().spawn(move || read_all(&format, &sender));
    thread.map(|_| receiver).map_err(|error| format!("the thread that reads standard input cannot start: {error}"))
}

fn read_all(format: &LineFormat, sender: &SyncSender<Input>) {
    let mut lines = Lines { reader: BufReader::with_capacity(CHUNK_BYTES, io::stdin().lock()), format, number: 0 };
    loop {
        let mut records = Vec::new();
        let end = lines.read_chunk(&mut records);
        // A send fails only if the command has ended.
        if sender.send(Input::Records(records)).is_err() {
            return;
        }
        match end {
            Ok(Progress::More) => {}
            end @ (Ok(Progress::End) | Err(_)) => return drop(sender.send(Input::End(end.map(drop)))),
        }
    }
}

enum Progress {
    More,
    End,
}

struct Lines<'a> {
    reader: BufReader<io::StdinLock<'static>>,
    format: &'a LineFormat,
    /// The number of the last line that was read, from 1.
    number: u64,
}

impl Lines<'_> {
    /// Waits for one line, and then takes only those that have arrived.
    fn read_chunk(&mut self, records: &mut Vec<Record>) -> Result<Progress, String> {
        let mut line = Vec::new();
        let mut bytes = 0;
        loop {
            line.clear();
            let read = self.reader.by_ref().take(MAX_LINE_BYTES as u64 + 1).read_until(b'\n', &mut line);
            if read.map_err(|error| format!("standard input cannot be read: {error}"))? == 0 {
                return Ok(Progress::End);
            }
            self.number += 1;
            let record = self.format.parse(line.strip_suffix(b"\n").unwrap_or(&line));
            let record = record.map_err(|why| format!("line {}: {why}", self.number))?;
            bytes += record.as_ref().map_or(0, memory_bytes);
            records.extend(record);
            if bytes >= CHUNK_BYTES || memchr(b'\n', self.reader.buffer()).is_none() {
                return Ok(Progress::More);
            }
        }
    }
}

fn memory_bytes(record: &Record) -> usize {
    let length = |field: &Option<Vec<u8>>| field.as_ref().map_or(0, Vec::len);
    let headers = record.headers.iter().map(|header @ (name, value)| size_of_val(header) + name.len() + length(value));
    size_of::<Record>() + length(&record.key) + length(&record.value) + headers.sum::<usize>()
}
