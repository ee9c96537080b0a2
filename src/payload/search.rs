//! Chooses records by a text, their key, the fields of their value and their time. The console, its downloads and
//! `oncelog consume` share this matcher. A record that it cannot judge is never taken for one that does not match.

#[cfg(test)]
mod tests;

use std::str::FromStr;

use memchr::memchr;
use memchr::memmem::Finder;

use super::json_record::compact;
use super::node::{Node, is_too_deep};
use super::text::Text;
use super::{Framed, Meaning, Shown};

/// A record must match every part. The default matches all records.
#[derive(Debug, Clone, Default)]
pub struct Filter {
    pub text: String,
    pub key: Option<String>,
    pub conditions: Vec<Condition>,
    /// The latest timestamp.
    pub until_unix_ms: Option<i64>,
}

impl Filter {
    pub fn is_empty(&self) -> bool {
        self.text.is_empty() && self.key.is_none() && self.conditions.is_empty() && self.until_unix_ms.is_none()
    }
}

/// `FIELD=VALUE`, where the field is a dotted path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    path: String,
    value: String,
}

impl FromStr for Condition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some((path, value)) if !path.is_empty() && !path.ends_with(' ') => {
                Ok(Self { path: path.to_owned(), value: value.to_owned() })
            }
            Some(_) | None => Err("write FIELD=VALUE without blanks around the =, such as customer.id=42".to_owned()),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Match,
    Miss,
    Unsearched(Obstacle),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    /// A key or value has a schema id, and only its stored bytes were seen.
    Undecoded,
    /// The value begins as JSON, but is invalid or too deeply nested.
    Unparsed,
}

impl From<bool> for Verdict {
    fn from(matches: bool) -> Self {
        if matches { Self::Match } else { Self::Miss }
    }
}

impl Verdict {
    /// One part that misses decides, whatever is unknown about the others.
    fn and(self, next: impl FnOnce() -> Self) -> Self {
        match self {
            Self::Miss => self,
            Self::Match => next(),
            Self::Unsearched(_) => Some(next()).filter(|next| *next == Self::Miss).unwrap_or(self),
        }
    }
}

/// What a key or a field must be: the content of a string, or the text of any JSON.
struct Wanted {
    text: Finder<'static>,
    /// Its one spelling, if it is JSON.
    json: Option<Vec<u8>>,
    /// Whether JSON that has it and has no escape contains the text as it is.
    is_verbatim: bool,
}

impl Wanted {
    fn new(text: &str) -> Self {
        let json = Node::read(text).and_then(|_| compact(text)).ok().filter(|_| text.trim() == text);
        Self {
            text: Finder::new(text).into_owned(),
            json,
            is_verbatim: !text.starts_with(['{', '[']) && !text.contains('\\'),
        }
    }

    fn is(&self, json: &str) -> serde_json::Result<bool> {
        let has_content =
            json.starts_with('"') && serde_json::from_str::<String>(json)?.as_bytes() == self.text.needle();
        Ok(has_content || self.json.is_some() && self.json == Some(compact(json)?))
    }

    /// Whether it is at the end of the path. A list stands for each of its elements, and a number in the path for one.
    fn is_at(&self, path: Option<&str>, json: &str) -> serde_json::Result<bool> {
        if path.is_none() && self.is(json)? {
            return Ok(true);
        }
        let after = |name: &str| match path?.strip_prefix(name)? {
            "" => Some(None),
            rest => rest.strip_prefix('.').map(Some),
        };
        let mut next = Vec::new();
        match Node::read(json)? {
            Node::Object(fields) => next.extend(fields.iter().filter_map(|(name, value)| Some((after(name)?, *value)))),
            Node::List(items) => {
                let first = path.and_then(|path| path.split('.').next()).unwrap_or_default();
                if let Some((rest, index)) = after(first).zip(first.parse::<usize>().ok()) {
                    next.extend(items.get(index).map(|item| (rest, *item)));
                }
                next.extend(items.iter().map(|item| (path, *item)));
            }
            Node::Null | Node::Bool | Node::Number(_) | Node::Text(_) => {}
        }
        for (rest, value) in next {
            if self.is_at(rest, value.get())? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the text is there, and is not just a part of a longer word or number.
    fn stands_in(&self, json: &[u8]) -> bool {
        let text = self.text.needle();
        let goes_on = |at: Option<usize>| at.and_then(|at| json.get(at)).is_some_and(u8::is_ascii_alphanumeric);
        // Only text with quotes can overlap its own match, which would then not be found.
        let is_whole =
            |at: usize| !goes_on(at.checked_sub(1)) && !goes_on(Some(at + text.len())) || text.contains(&b'"');
        self.text.find_iter(json).any(is_whole)
    }

    fn judge_field(&self, path: &str, Shown { record, value, .. }: &Shown<'_>) -> Verdict {
        let bytes = match value.as_ref().map(Framed::json) {
            Some(None) => return Verdict::Unsearched(Obstacle::Undecoded),
            Some(Some(json)) => json.as_bytes(),
            None => record.value.unwrap_or_default(),
        };
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        if !matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'[')) {
            return Verdict::Miss;
        } else if is_too_deep(bytes) {
            return Verdict::Unsearched(Obstacle::Unparsed);
        } else if self.is_verbatim && !self.stands_in(bytes) && memchr(b'\\', bytes).is_none() {
            return Verdict::Miss;
        }
        let found = str::from_utf8(bytes).ok().and_then(|json| self.is_at(Some(path), json).ok());
        found.map_or(Verdict::Unsearched(Obstacle::Unparsed), Verdict::from)
    }

    fn judge_key(&self, Shown { record, key, .. }: &Shown<'_>) -> Verdict {
        let Some(stored) = record.key else { return Verdict::Miss };
        // Java's serializers write an Integer as four bytes, and a Long as eight.
        let number = match (stored.try_into(), stored.try_into()) {
            _ if stored.iter().all(u8::is_ascii_graphic) => None,
            (Ok(integer), _) => Some(i32::from_be_bytes(integer).into()),
            (_, long) => long.ok().map(i64::from_be_bytes),
        };
        let wanted = self.text.needle();
        if stored == wanted || number.is_some() && number == str::from_utf8(wanted).ok().and_then(|it| it.parse().ok())
        {
            return Verdict::Match;
        }
        match key.as_ref().map(Framed::json) {
            Some(None) => Verdict::Unsearched(Obstacle::Undecoded),
            Some(Some(json)) => self.is(json).map_or(Verdict::Unsearched(Obstacle::Unparsed), Verdict::from),
            None => Verdict::Miss,
        }
    }
}

pub struct Search {
    text: Text,
    key: Option<Wanted>,
    fields: Vec<(String, Wanted)>,
    until_unix_ms: Option<i64>,
}

impl Search {
    pub fn new(Filter { text, key, conditions, until_unix_ms }: &Filter) -> Self {
        let fields = conditions.iter().map(|it| (it.path.clone(), Wanted::new(&it.value))).collect();
        Self { text: Text::new(text), key: key.as_deref().map(Wanted::new), fields, until_unix_ms: *until_unix_ms }
    }

    pub fn judge(&mut self, shown: &Shown<'_>) -> Verdict {
        let mut verdict = Verdict::from(self.until_unix_ms.is_none_or(|until| shown.record.timestamp <= until));
        if let Some(key) = &self.key {
            verdict = verdict.and(|| key.judge_key(shown));
        }
        for (path, wanted) in &self.fields {
            verdict = verdict.and(|| wanted.judge_field(path, shown));
        }
        verdict.and(|| self.judge_text(shown))
    }

    fn judge_text(&mut self, shown @ Shown { record, key, value }: &Shown<'_>) -> Verdict {
        let decoded = [key, value].map(|framed| framed.as_ref().and_then(Framed::json).map(str::as_bytes));
        let headers = record.headers().flat_map(|(name, value)| [Some(name), value]);
        let mut fields = [record.key, record.value].into_iter().chain(decoded).chain(headers).flatten();
        if self.bytes() == 0 || fields.any(|bytes| self.text.find(bytes).is_some()) {
            Verdict::Match
        } else if shown.undecoded().is_some() {
            Verdict::Unsearched(Obstacle::Undecoded)
        } else {
            Verdict::Miss
        }
    }

    /// Like [`judge`](Self::judge), but fails if the result may be another once the registry answers.
    pub fn decide(&mut self, shown: &Shown<'_>) -> Result<Verdict, String> {
        let verdict = self.judge(shown);
        for meaning in shown.meanings().filter(|_| verdict == Verdict::Unsearched(Obstacle::Undecoded)) {
            if let Meaning::Unanswered(why) = meaning {
                return Err(format!("the record at offset {} cannot be searched: {why}", shown.record.offset));
            }
        }
        Ok(verdict)
    }

    /// The length of the text that is looked for.
    pub fn bytes(&self) -> usize {
        self.text.len()
    }

    /// Returns where the text begins.
    pub fn find(&mut self, bytes: &[u8]) -> Option<usize> {
        self.text.find(bytes).filter(|_| self.bytes() > 0)
    }
}
