//! Chooses records by a text, their key, the fields of their value and their time. The console, its downloads and
//! `oncelog consume` share this matcher. A record that it cannot judge is never taken for one that does not match.

#[cfg(test)]
mod tests;

use std::fmt;
use std::str::FromStr;

use memchr::memmem::Finder;

use super::field_path::{FieldPath, is_json};
use super::node::{Tokens, content, is_too_deep};
use super::record_id::java_number;
use super::text::{Text, escapes};
use super::{RecordPart, SchemaFramed, ShownRecord, ValueMeaning};

/// A record must match every part. The default matches all records.
#[derive(Debug, Clone, Default)]
pub struct SearchFilter {
    pub text: String,
    pub key: Option<String>,
    pub conditions: Vec<FieldCondition>,
    /// The latest timestamp.
    pub until_unix_ms: Option<i64>,
}

impl SearchFilter {
    pub fn is_empty(&self) -> bool {
        self.text.is_empty() && self.key.is_none() && self.conditions.is_empty() && self.until_unix_ms.is_none()
    }
}

/// `FIELD=VALUE`, where the field is a dotted path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldCondition {
    path: FieldPath,
    value: String,
}

impl FromStr for FieldCondition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let refused = |why: &str| Err(format!("{why}write FIELD=VALUE, such as customer.id=42 or items.0.sku=A1"));
        let Some((path, value)) = text.split_once('=').filter(|(path, _)| !path.is_empty()) else { return refused("") };
        // Another tool's notation would find nothing, which reads as "there is no such record".
        if path.trim() != path || value.starts_with(' ') {
            refused("leave out the blanks around the =, and ")
        } else if path.ends_with(['!', '<', '>', '~']) || value.starts_with(['=', '~']) {
            refused("only = compares, and a value that begins with = or ~ needs double quotes: ")
        } else if value.len() > 1 && value.starts_with('\'') && value.ends_with('\'') {
            refused("leave out the single quotes, or put double quotes around them: ")
        } else {
            path.parse()
                .map_or_else(|why| refused(&format!("{why}: ")), |path| Ok(Self { path, value: value.to_owned() }))
        }
    }
}

impl fmt::Display for FieldCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.path, self.value)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SearchVerdict {
    Match,
    Miss,
    Unsearched(SearchObstacle),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SearchObstacle {
    /// A key or value has a schema id, and only its stored bytes were seen.
    Undecoded,
    /// The value begins as JSON, but is invalid or too deeply nested.
    Unparsed,
    IdInHeader,
    Encrypted,
}

impl SearchObstacle {
    /// Says in a sentence without its full stop that so many records were not searched, and why.
    pub fn describe(self, count: u64) -> String {
        let records = if count == 1 { "1 record".to_owned() } else { format!("{count} records") };
        let why = match self {
            Self::Undecoded => "decoded, so the search has seen only the stored bytes",
            Self::Unparsed => "searched, because the JSON is invalid or too deeply nested",
            Self::IdInHeader => "decoded, because the schema id is in a header",
            Self::Encrypted => "searched whole, because the schema has a rule that encrypts",
        };
        format!("{records} could not be {why}")
    }
}

impl From<bool> for SearchVerdict {
    fn from(matches: bool) -> Self {
        if matches { Self::Match } else { Self::Miss }
    }
}

impl SearchVerdict {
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
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
struct Wanted {
    text: Finder<'static>,
    is_json: bool,
    /// Whether JSON that has it and has no escape contains the text as it is.
    is_verbatim: bool,
}

/// The verdict on a key or value in which nothing was found.
fn miss(ShownRecord { record, key, value }: &ShownRecord<'_>, part: RecordPart) -> SearchVerdict {
    let (bytes, framed) = if part == RecordPart::Key { (record.key, key) } else { (record.value, value) };
    let is_readable = |bytes: &[u8]| bytes.starts_with(b"{") && is_json(bytes);
    match framed.as_ref().map(|framed| &framed.meaning) {
        Some(ValueMeaning::Decoded { is_encrypted: true, .. }) => SearchVerdict::Unsearched(SearchObstacle::Encrypted),
        Some(ValueMeaning::Unknown | ValueMeaning::Undecoded(_) | ValueMeaning::Unanswered(_)) => {
            SearchVerdict::Unsearched(SearchObstacle::Undecoded)
        }
        _ if record.headers().any(|(name, _)| name == part.id_header().as_bytes())
            && !bytes.is_none_or(is_readable) =>
        {
            SearchVerdict::Unsearched(SearchObstacle::IdInHeader)
        }
        Some(ValueMeaning::Decoded { .. }) | None => SearchVerdict::Miss,
    }
}

impl Wanted {
    fn new(text: &str) -> Self {
        Self {
            text: Finder::new(text).into_owned(),
            is_json: text.trim() == text && is_json(text.as_bytes()),
            is_verbatim: !text.starts_with(['{', '[']) && !text.contains('\\'),
        }
    }

    /// Whether it is the value with which the tokens begin.
    fn is(&self, tokens: &Tokens<'_>) -> serde_json::Result<bool> {
        let first = tokens.clone().next().unwrap_or_default();
        if content(first)?.as_deref() == Some(self.text.needle()) {
            return Ok(true);
        }
        for (wanted, token) in Tokens(self.text.needle()).zip(tokens.clone()).take_while(|_| self.is_json) {
            if wanted != token && (content(token)?.is_none() || content(token)? != content(wanted)?) {
                return Ok(false);
            }
        }
        Ok(self.is_json)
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

    fn may_be_escaped_in(&self, json: &[u8]) -> bool {
        let is_wanted = |character: char| str::from_utf8(self.text.needle()).is_ok_and(|text| text.contains(character));
        escapes(json).any(|escape| escape.is_none_or(is_wanted))
    }

    fn judge_field(
        &self,
        path: &FieldPath,
        shown @ ShownRecord { record, value, .. }: &ShownRecord<'_>,
    ) -> SearchVerdict {
        let bytes = match value.as_ref().map(SchemaFramed::json) {
            Some(None) => return SearchVerdict::Unsearched(SearchObstacle::Undecoded),
            Some(Some(json)) => json.as_bytes(),
            None => record.value.unwrap_or_default(),
        };
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        if !matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'[')) {
            return miss(shown, RecordPart::Value);
        } else if is_too_deep(bytes) {
            return SearchVerdict::Unsearched(SearchObstacle::Unparsed);
        } else if self.is_verbatim && !self.stands_in(bytes) && !self.may_be_escaped_in(bytes) {
            return miss(shown, RecordPart::Value);
        }
        let is_protobuf = value.as_ref().is_some_and(SchemaFramed::is_protobuf);
        match path.has(bytes, is_protobuf, &mut |tokens| self.is(tokens)) {
            Some(true) => SearchVerdict::Match,
            Some(false) => miss(shown, RecordPart::Value),
            None => SearchVerdict::Unsearched(SearchObstacle::Unparsed),
        }
    }

    fn judge_key(&self, shown @ ShownRecord { record, key, .. }: &ShownRecord<'_>) -> SearchVerdict {
        let Some(stored) = record.key else { return SearchVerdict::Miss };
        let number = java_number(stored).filter(|_| !stored.iter().all(u8::is_ascii_graphic));
        let wanted = self.text.needle();
        if stored == wanted || number.is_some() && number == str::from_utf8(wanted).ok().and_then(|it| it.parse().ok())
        {
            return SearchVerdict::Match;
        }
        match key.as_ref().and_then(SchemaFramed::json).map(|json| self.is(&Tokens(json.as_bytes()))) {
            Some(Ok(true)) => SearchVerdict::Match,
            Some(Ok(false)) | None => miss(shown, RecordPart::Key),
            Some(Err(_)) => SearchVerdict::Unsearched(SearchObstacle::Unparsed),
        }
    }
}

pub struct RecordSearch {
    text: Text,
    key: Option<Wanted>,
    fields: Vec<(FieldPath, Wanted)>,
    until_unix_ms: Option<i64>,
}

impl RecordSearch {
    pub fn new(SearchFilter { text, key, conditions, until_unix_ms }: &SearchFilter) -> Self {
        let fields = conditions.iter().map(|it| (it.path.clone(), Wanted::new(&it.value))).collect();
        Self { text: Text::new(text), key: key.as_deref().map(Wanted::new), fields, until_unix_ms: *until_unix_ms }
    }

    pub fn judge(&mut self, shown: &ShownRecord<'_>) -> SearchVerdict {
        let mut verdict = SearchVerdict::from(self.until_unix_ms.is_none_or(|until| shown.record.timestamp <= until));
        if let Some(key) = &self.key {
            verdict = verdict.and(|| key.judge_key(shown));
        }
        for (path, wanted) in &self.fields {
            verdict = verdict.and(|| wanted.judge_field(path, shown));
        }
        verdict.and(|| self.judge_text(shown))
    }

    fn judge_text(&mut self, shown @ ShownRecord { record, key, value }: &ShownRecord<'_>) -> SearchVerdict {
        let decoded = [key, value].map(|framed| framed.as_ref().and_then(SchemaFramed::json).map(str::as_bytes));
        let headers = record.headers().flat_map(|(name, value)| [Some(name), value]);
        let mut fields = [record.key, record.value].into_iter().chain(decoded).chain(headers).flatten();
        if self.bytes() == 0 || fields.any(|bytes| self.text.find(bytes).is_some()) {
            SearchVerdict::Match
        } else {
            Some(miss(shown, RecordPart::Value))
                .filter(|it| *it != SearchVerdict::Miss)
                .unwrap_or_else(|| miss(shown, RecordPart::Key))
        }
    }

    /// Like [`judge`](Self::judge), but fails if the result may be another once the registry answers.
    pub fn decide(&mut self, shown: &ShownRecord<'_>) -> Result<SearchVerdict, String> {
        let verdict = self.judge(shown);
        for meaning in shown.meanings().filter(|_| verdict == SearchVerdict::Unsearched(SearchObstacle::Undecoded)) {
            if let ValueMeaning::Unanswered(why) = meaning {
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
