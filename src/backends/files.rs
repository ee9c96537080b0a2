//! Reads the small files that hold secrets, which somebody else may replace at any time.

use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Read};
use std::path::Path;

use oncelog_config::Secret;

/// A bundle of all public CAs has a quarter of this.
const MOST_BYTES: u64 = 1 << 20;

fn bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MOST_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Leaves out a byte order mark. No error quotes the content.
pub(crate) fn text(path: &Path) -> Result<String, String> {
    let shown = path.display();
    let bytes = bytes(path).map_err(|error| format!("{shown} cannot be read: {}", error.kind()))?;
    let text = String::from_utf8(bytes).map_err(|_| format!("{shown} is not text in UTF-8"))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

pub(crate) fn line(path: &Path) -> Result<String, String> {
    let line = Secret::from_line(&text(path)?).map_err(|why| format!("{} {why}", path.display()))?;
    Ok(line.expose().to_owned())
}

/// Returns a number that changes when one of the files does, or appears or vanishes.
pub(crate) fn fingerprint<'a>(paths: impl IntoIterator<Item = &'a Path>) -> u64 {
    let mut hasher = DefaultHasher::new();
    for path in paths {
        bytes(path).map_err(|error| error.kind()).hash(&mut hasher);
    }
    hasher.finish()
}
