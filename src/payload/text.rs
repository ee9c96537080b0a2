//! Finds text in bytes, in either case of any script, and however JSON spells it.
//!
//! Both sides are brought into one spelling: escapes are resolved, case is folded, and the blanks around JSON's
//! punctuation are left out. That punctuation becomes bytes which UTF-8 never has, so it differs from the same
//! characters within a string.

use memchr::memmem::Finder;
use memchr::{memchr, memchr_iter};

const PUNCTUATION: &[u8] = b"{}[],:\"";
/// Stands for the first of [`PUNCTUATION`].
const FIRST_MARK: u8 = 0xf8;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Context {
    /// The bytes are not taken for JSON.
    Plain,
    /// Only escapes are resolved.
    Escaped,
    BetweenStrings,
    InString,
}

pub(super) struct Text {
    /// Only its case is folded.
    literal: Finder<'static>,
    /// The text may begin in a string or between two, and each reading that differs from the literal one is here.
    as_json: Vec<Finder<'static>>,
    /// For each of those, the words that ASCII without escapes has if it matches.
    words: Vec<Vec<Finder<'static>>>,
    spelled: Vec<u8>,
}

impl Text {
    pub(super) fn new(text: &str) -> Self {
        let [literal, between, within] = [Context::Plain, Context::BetweenStrings, Context::InString].map(|context| {
            let mut spelled = Vec::new();
            respell(text.as_bytes(), context, usize::MAX, &mut spelled);
            spelled
        });
        let mut readings = vec![between, within];
        readings.retain(|reading| *reading != literal);
        let finder = |bytes: &[u8]| Finder::new(bytes).into_owned();
        let words = |reading: &Vec<u8>| {
            reading.split(|byte| *byte >= FIRST_MARK).filter(|word| !word.is_empty()).map(finder).collect()
        };
        Self {
            literal: finder(&literal),
            as_json: readings.iter().map(|reading| finder(reading)).collect(),
            words: readings.iter().map(words).collect(),
            spelled: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.literal.needle().len()
    }

    /// Returns where the first match begins.
    pub(super) fn find(&mut self, bytes: &[u8]) -> Option<usize> {
        self.spelled.clear();
        self.spelled.extend_from_slice(bytes);
        self.spelled.make_ascii_lowercase();
        if let Some(at) = self.literal.find(&self.spelled) {
            return Some(at);
        }
        let is_ascii = bytes.is_ascii();
        let is_there = |word: &Finder<'_>| word.find(&self.spelled).is_some();
        let has_words = self.words.iter().any(|words| !is_ascii || words.iter().all(is_there));
        let has_escape = escapes(bytes).any(|escape| escape.is_none_or(|character| self.may_need(character)));
        let has_multibyte = !is_ascii && multibytes(bytes).any(|character| self.may_need(character));
        for (context, may_match) in
            [(Context::Plain, has_multibyte), (Context::BetweenStrings, has_escape || has_words)]
        {
            if may_match {
                respell(bytes, context, usize::MAX, &mut self.spelled);
                if let Some(at) = self.as_json.iter().chain([&self.literal]).find_map(|it| it.find(&self.spelled)) {
                    return Some(respell(bytes, context, at, &mut self.spelled));
                }
            }
        }
        // JSON within a string of JSON has its escapes escaped. The position is then only about right.
        let mut inner = Vec::new();
        if has_escape && memchr(b'\\', &self.spelled).is_some() {
            respell(&self.spelled, Context::Escaped, usize::MAX, &mut inner);
        }
        let at = respell(&self.spelled, Context::Escaped, self.literal.find(&inner)?, &mut inner);
        Some(respell(bytes, Context::BetweenStrings, at, &mut inner))
    }

    /// Whether a match could include this character. A backslash may begin an escape of the inner JSON.
    fn may_need(&mut self, character: char) -> bool {
        self.spelled.clear();
        fold(character, &mut self.spelled);
        let mut wanted = self.as_json.iter().chain([&self.literal]).flat_map(Finder::needle);
        character == '\\' || wanted.any(|byte| self.spelled.contains(byte))
    }
}

/// Replaces the contents of `out`, and stops once it has `limit` bytes. Returns how many bytes it has read.
fn respell(bytes: &[u8], mut context: Context, limit: usize, out: &mut Vec<u8>) -> usize {
    out.clear();
    let mut rest = bytes;
    while let Some(first) = rest.first().copied().filter(|_| out.len() < limit) {
        let mut length = 1;
        let is_mark = match context {
            Context::Plain | Context::Escaped => false,
            Context::BetweenStrings => PUNCTUATION.contains(&first),
            Context::InString => first == b'"',
        };
        let character = match first {
            b'\\' if context != Context::Plain => escaped(rest),
            0x80.. => multibyte(rest),
            _ => None,
        };
        if let Some((character, bytes)) = character {
            fold(character, out);
            length = bytes;
        } else if is_mark {
            if context == Context::BetweenStrings {
                out.truncate(out.trim_ascii_end().len());
            }
            out.extend((FIRST_MARK..u8::MAX).zip(PUNCTUATION).find(|(_, it)| **it == first).map(|(mark, _)| mark));
            if first == b'"' {
                context = if context == Context::InString { Context::BetweenStrings } else { Context::InString };
            }
        } else if !(context == Context::BetweenStrings
            && first.is_ascii_whitespace()
            && out.last() >= Some(&FIRST_MARK))
        {
            // Binary data must not pass for punctuation.
            out.push(first.to_ascii_lowercase().min(FIRST_MARK - 1));
        }
        rest = rest.get(length..).unwrap_or_default();
    }
    bytes.len() - rest.len()
}

/// The way through upper case makes `ß` and `ss`, or `ς` and `σ`, the same. `İ` would keep its dot as a second character.
fn fold(character: char, out: &mut Vec<u8>) {
    let character = if character == 'İ' { 'i' } else { character };
    for folded in character.to_lowercase().flat_map(char::to_uppercase).flat_map(char::to_lowercase) {
        out.extend_from_slice(folded.encode_utf8(&mut [0; 4]).as_bytes());
    }
}

/// Returns the character of UTF-8 with which the bytes begin, and its length.
fn multibyte(bytes: &[u8]) -> Option<(char, usize)> {
    let length = bytes.first()?.leading_ones() as usize;
    Some((str::from_utf8(bytes.get(..length)?).ok()?.chars().next()?, length))
}

/// Gives the characters that are not ASCII.
fn multibytes(bytes: &[u8]) -> impl Iterator<Item = char> {
    let starts = bytes.iter().enumerate().filter(|(_, byte)| **byte >= 0xc0);
    starts.filter_map(|(at, _)| Some(multibyte(bytes.get(at..)?)?.0))
}

/// Gives the character for each backslash that may begin an escape.
pub(super) fn escapes(bytes: &[u8]) -> impl Iterator<Item = Option<char>> {
    memchr_iter(b'\\', bytes).map(|at| Some(escaped(bytes.get(at..)?)?.0))
}

/// Returns the character of the escape with which the bytes begin, and the length of that escape.
fn escaped(bytes: &[u8]) -> Option<(char, usize)> {
    let unit = |at: usize| {
        let digits = bytes.get(at..at + 6)?.strip_prefix(b"\\u")?;
        u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
    };
    let character = match *bytes.get(1)? {
        b'u' => {
            let character = char::decode_utf16([unit(0)?].into_iter().chain(unit(6))).next()?.ok()?;
            return Some((character, 6 * character.len_utf16()));
        }
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        same @ (b'"' | b'\\' | b'/') => same.into(),
        _ => return None,
    };
    Some((character, 2))
}
