//! The text search in records and in their decoded keys and values.

use memchr::memmem::Finder;

use super::{Framed, Meaning, Shown};

/// Bytes that are lowercased and searched at a time.
const PIECE_BYTES: usize = 16 << 10;

/// Looks for bytes, ignoring ASCII case. The empty search matches every record.
pub struct Search {
    /// The text, and the same without the blanks of indented JSON if it has any.
    finders: Vec<Finder<'static>>,
    lowercase: Vec<u8>,
}

impl Search {
    pub fn new(text: &str) -> Self {
        let mut texts = vec![text.to_ascii_lowercase(), without_indentation(text).to_ascii_lowercase()];
        texts.dedup();
        Self { finders: texts.iter().map(|text| Finder::new(text).into_owned()).collect(), lowercase: Vec::new() }
    }

    pub fn matches(&mut self, Shown { record, key, value }: &Shown<'_>) -> bool {
        let decoded = [key, value].map(|framed| framed.as_ref().and_then(Framed::json).map(str::as_bytes));
        let headers = record.headers().flat_map(|(name, value)| [Some(name), value]);
        let mut fields = [record.key, record.value].into_iter().chain(decoded).chain(headers).flatten();
        self.bytes() == 0 || fields.any(|bytes| self.find(bytes).is_some())
    }

    /// Like [`matches`](Self::matches), but fails if the result may be another once the registry answers.
    pub fn decide(&mut self, shown: &Shown<'_>) -> Result<bool, String> {
        let unanswered =
            shown.meanings().find_map(|it| if let Meaning::Unanswered(why) = it { Some(why) } else { None });
        match (self.matches(shown), unanswered) {
            (false, Some(why)) => {
                Err(format!("the record at offset {} cannot be searched: {why}", shown.record.offset))
            }
            (matches, _) => Ok(matches),
        }
    }

    /// The length of the text that is looked for.
    pub fn bytes(&self) -> usize {
        self.finders.first().map_or(0, |finder| finder.needle().len())
    }

    pub fn find(&mut self, bytes: &[u8]) -> Option<usize> {
        // Pieces overlap, so that a match across a boundary is whole in one of them.
        let overlap = self.bytes().checked_sub(1)?;
        (0..bytes.len()).step_by(PIECE_BYTES).find_map(|from| {
            bytes.get(from..bytes.len().min(from + PIECE_BYTES + overlap))?.clone_into(&mut self.lowercase);
            self.lowercase.make_ascii_lowercase();
            self.finders.iter().find_map(|finder| finder.find(&self.lowercase)).map(|at| from + at)
        })
    }
}

/// People search for what the console shows, such as `"tier": "GOLD"`, and values are stored without that blank.
fn without_indentation(text: &str) -> String {
    if !text.contains('"') {
        return text.to_owned();
    }
    let mut compact = String::new();
    let mut rest = text;
    while let Some((word, blanks_on)) = rest.find(char::is_whitespace).map(|at| rest.split_at(at)) {
        compact.push_str(word);
        rest = blanks_on.trim_start();
        let is_before_item = compact.ends_with([',', '{', '[']) && rest.starts_with(['"', '{', '[']);
        if !(is_before_item || compact.ends_with("\":") || rest.starts_with(['}', ']'])) {
            compact.push_str(blanks_on.strip_suffix(rest).unwrap_or_default());
        }
    }
    compact + rest
}
