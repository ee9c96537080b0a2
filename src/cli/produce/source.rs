//! Cuts the input into lines or JSON objects. Its start decides how.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use memchr::{memchr, memchr_iter};
use serde::Deserialize;
use serde::de::IgnoredAny;

use oncelog_config::Utf8Reader;
use oncelog_payload::json_record::{JsonRecordFields, ParsedRecord};

use crate::table::warn;

/// The longest line or object. JSON needs up to six bytes for one, and brokers accept records of 1 MiB by default.
const MAX_BYTES: usize = 16 << 20;
const BUFFER_BYTES: usize = 512 << 10;
const RAW: &str = "--raw keeps every byte";

/// What the flags say about the input.
#[derive(Clone, Copy)]
pub(super) enum InputKind {
    Raw,
    Text,
    Json,
}

pub(super) enum Item {
    Line(Vec<u8>),
    Object(ParsedRecord),
}

#[derive(Clone, Copy)]
enum State {
    Start(InputKind),
    /// A carriage return is data.
    RawLines,
    /// The same, but the first one is worth a note.
    UnixLines,
    WindowsLines,
    JsonLines,
    /// Objects that span lines, or arrays of them.
    BetweenObjects,
    ArrayStart,
    AfterElement,
}

pub(super) struct InputSource {
    reader: BufReader<Box<dyn Read>>,
    state: State,
    /// The number of line feeds that have been read.
    line_feeds: usize,
    /// Where the last item began, counted from 1.
    pub(super) line: usize,
}

impl InputSource {
    pub(super) fn new(input: impl Read + 'static, kind: InputKind) -> Self {
        let input: Box<dyn Read> = match kind {
            InputKind::Raw => Box::new(input),
            InputKind::Text | InputKind::Json => {
                Box::new(Utf8Reader::new(BufReader::with_capacity(BUFFER_BYTES, input)))
            }
        };
        Self {
            reader: BufReader::with_capacity(BUFFER_BYTES, input),
            state: State::Start(kind),
            line_feeds: 0,
            line: 1,
        }
    }

    /// Whether another item seems to have arrived.
    pub(super) fn has_more(&self) -> bool {
        let is_in_lines = matches!(self.state, State::RawLines | State::UnixLines | State::WindowsLines);
        memchr(if is_in_lines { b'\n' } else { b'}' }, self.reader.buffer()).is_some()
    }

    /// Waits for the next item. An error is about [`Self::line`].
    pub(super) fn next(&mut self) -> Result<Option<Item>, String> {
        loop {
            self.state = match self.state {
                State::Start(InputKind::Raw) => State::RawLines,
                State::Start(InputKind::Text) => self.start_text()?,
                State::Start(InputKind::Json) => self.start_json()?,
                State::RawLines | State::UnixLines | State::WindowsLines => return self.next_line(),
                State::JsonLines => return self.next_json_line(),
                State::BetweenObjects => match self.peek()? {
                    None => return Ok(None),
                    Some(b'[') => self.skip_to(State::ArrayStart),
                    Some(_) => return self.next_object(),
                },
                State::ArrayStart => {
                    if self.peek()? != Some(b']') {
                        self.state = State::AfterElement;
                        return self.next_object();
                    }
                    self.skip_to(State::BetweenObjects)
                }
                State::AfterElement => match self.peek()? {
                    Some(b',') => self.skip_to(State::ArrayStart),
                    Some(b']') => self.skip_to(State::BetweenObjects),
                    Some(_) => return Err("a comma is missing between two elements of the array".to_owned()),
                    None => return Err("the input ends before its array does".to_owned()),
                },
            };
        }
    }

    fn start_text(&mut self) -> Result<State, String> {
        let first = self.peek_line()?;
        if matches!(first.trim_ascii(), b"{" | b"[") {
            warn("the input looks like JSON, but each line becomes a record: see --json, or pipe it through `jq -c`");
        }
        if first.ends_with(b"\r\n") {
            warn(&format!("the input's lines end in CRLF, and the CR is left out; {RAW}"));
            return Ok(State::WindowsLines);
        }
        if first.trim_ascii_end().contains(&b'\r') && !first.ends_with(b"\n") {
            return Err(format!(
                "its lines seem to end in a carriage return alone: `tr '\\r' '\\n'` converts them; {RAW}"
            ));
        }
        Ok(State::UnixLines)
    }

    fn start_json(&mut self) -> Result<State, String> {
        if self.peek()? == Some(b'[') {
            warn("the input is a JSON array, and each element becomes a record");
            return Ok(State::BetweenObjects);
        }
        let first = self.peek_line()?;
        if first.ends_with(b"\n") && serde_json::from_slice::<IgnoredAny>(&first).is_err_and(|error| error.is_eof()) {
            warn("the input's JSON spans lines, and each object becomes a record");
            return Ok(State::BetweenObjects);
        }
        Ok(State::JsonLines)
    }

    /// Returns a line with its line feed. It is empty at the end of the input.
    fn read_line(&mut self) -> Result<Vec<u8>, String> {
        self.line = self.line_feeds + 1;
        let mut line = Vec::new();
        self.reader.by_ref().take(MAX_BYTES as u64 + 1).read_until(b'\n', &mut line).map_err(unreadable)?;
        self.line_feeds += usize::from(line.ends_with(b"\n"));
        if line.len() > MAX_BYTES && !line.ends_with(b"\n") { Err(too_long()) } else { Ok(line) }
    }

    fn peek_line(&mut self) -> Result<Vec<u8>, String> {
        let line = self.read_line()?;
        self.line_feeds = self.line - 1;
        // What has arrived with the line must stay with it, or the line would be a batch of its own.
        let arrived = Cursor::new([&line, self.reader.buffer()].concat());
        let rest = std::mem::replace(self.reader.get_mut(), Box::new(io::empty()));
        self.reader = BufReader::with_capacity(BUFFER_BYTES, Box::new(arrived.chain(rest)));
        Ok(line)
    }

    fn next_line(&mut self) -> Result<Option<Item>, String> {
        let mut line = self.read_line()?;
        if line.is_empty() {
            return Ok(None);
        }
        line.pop_if(|last| *last == b'\n');
        if matches!(self.state, State::WindowsLines) {
            line.pop_if(|last| *last == b'\r');
        } else if matches!(self.state, State::UnixLines) && line.ends_with(b"\r") {
            warn(&format!("line {} ends in CRLF and the first does not, so the CR is stored", self.line));
            self.state = State::RawLines;
        }
        Ok(Some(Item::Line(line)))
    }

    fn next_json_line(&mut self) -> Result<Option<Item>, String> {
        if self.peek()?.is_none() {
            return Ok(None);
        }
        let line = self.read_line()?;
        self.parse(line.trim_ascii_end())
    }

    fn parse(&mut self, object: &[u8]) -> Result<Option<Item>, String> {
        let fields: JsonRecordFields<'_> = serde_json::from_slice(object).map_err(|error| self.explain(&error))?;
        Ok(Some(Item::Object(fields.parse()?)))
    }

    fn next_object(&mut self) -> Result<Option<Item>, String> {
        let mut copied = Copied { input: self.reader.by_ref().take(MAX_BYTES as u64), bytes: Vec::new() };
        // This only finds the object's end, and reads nothing beyond it. `parse` says better what is wrong with it.
        let found = IgnoredAny::deserialize(&mut serde_json::Deserializer::from_reader(&mut copied));
        let (is_at_limit, object) = (copied.input.limit() == 0, copied.bytes);
        self.line_feeds += memchr_iter(b'\n', &object).count();
        match found {
            Err(_) if is_at_limit => Err(too_long()),
            Err(error) if error.is_io() => Err(self.explain(&error)),
            Ok(_) | Err(_) => self.parse(&object),
        }
    }

    /// The parser counts lines from the start of its object.
    fn explain(&mut self, error: &serde_json::Error) -> String {
        self.line += error.line().saturating_sub(1);
        let why = error.to_string().replace(&format!(" at line {} column ", error.line()), " at column ");
        let cure = match error.classify() {
            serde_json::error::Category::Data => {
                "--json takes records such as {\"key\":\"k\",\"value\":…}, and without it each line is a value"
            }
            // The parser has no category for bytes that are not UTF-8.
            serde_json::error::Category::Syntax if why.contains("invalid unicode code point") => {
                "--json needs valid JSON in UTF-8, which `kcat -J` does not write for binary values; `oncelog consume --json` does"
            }
            serde_json::error::Category::Syntax => "--json needs valid JSON, and without it each line is a value",
            serde_json::error::Category::Eof | serde_json::error::Category::Io => return why,
        };
        format!("{why} ({cure})")
    }

    /// Skips blanks, and returns the next byte without taking it.
    fn peek(&mut self) -> Result<Option<u8>, String> {
        loop {
            self.line = self.line_feeds + 1;
            match self.reader.fill_buf().map_err(unreadable)?.first().copied() {
                Some(blank) if blank.is_ascii_whitespace() => self.line_feeds += usize::from(blank == b'\n'),
                next => return Ok(next),
            }
            self.reader.consume(1);
        }
    }

    fn skip_to(&mut self, next: State) -> State {
        self.reader.consume(1);
        next
    }
}

fn unreadable(error: io::Error) -> String {
    if error.kind() == io::ErrorKind::InvalidData {
        format!("{error}; without --json, {RAW}")
    } else {
        format!("standard input cannot be read: {error}")
    }
}

fn too_long() -> String {
    format!("it is longer than {} MiB", MAX_BYTES >> 20)
}

/// Keeps a copy of what is read.
struct Copied<R> {
    input: R,
    bytes: Vec<u8>,
}

impl<R: Read> Read for Copied<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(into)?;
        self.bytes.extend_from_slice(into.get(..count).unwrap_or_default());
        Ok(count)
    }
}
