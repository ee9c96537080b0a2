//! Finds the values at a dotted path in JSON. It builds no tree, which can take 80 times the bytes of its JSON.

use std::fmt;
use std::str::FromStr;

use serde::de::IgnoredAny;

use super::node::{Tokens, content, is_too_deep};

/// Names and numbers with dots between them, such as `items.0.sku`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldPath(String);

type IsWanted<'a> = &'a mut dyn FnMut(&Tokens<'_>) -> serde_json::Result<bool>;

impl FromStr for FieldPath {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // Another tool's notation would find nothing, which reads as "there is no such record".
        let is_foreign =
            text.starts_with(['.', '/']) || text.starts_with("$.") || text.contains(['[', '*']) || text.contains("->");
        match serde_json::from_str(text) {
            Ok(quoted) => Ok(Self(quoted)),
            Err(_) if is_foreign => Err("a path has only names, numbers and dots, unless it is in double quotes"),
            Err(_) => Ok(Self(text.to_owned())),
        }
    }
}

impl fmt::Display for FieldPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FieldPath {
    /// Returns whether a wanted value is at this path, or `None` if the bytes are not JSON of a usable depth.
    pub(super) fn has(&self, json: &[u8], is_protobuf: bool, is_wanted: IsWanted<'_>) -> Option<bool> {
        let is_usable = !is_too_deep(json) && is_json(json);
        is_usable.then(|| walk(&[Some(self.0.as_bytes())], is_protobuf, &mut Tokens(json), is_wanted))?.ok()
    }
}

pub(super) fn is_json(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
}

/// What is left of a path. `None` is its end.
type Rest<'a> = Option<&'a [u8]>;

/// Returns what is left of the path after a name, if it begins with that name.
fn after<'a>(path: Rest<'a>, name: &[u8]) -> Option<Rest<'a>> {
    match path?.strip_prefix(name)? {
        [] => Some(None),
        rest => rest.strip_prefix(b".").map(Some),
    }
}

/// The other name that a field has in Protobuf's JSON.
fn camel_case(name: &[u8]) -> Vec<u8> {
    let pairs = name.iter().zip([&0].into_iter().chain(name)).filter(|(byte, _)| **byte != b'_');
    pairs.map(|(byte, before)| if *before == b'_' { byte.to_ascii_uppercase() } else { *byte }).collect()
}

/// Reads one value of valid JSON, and returns whether a wanted value is at the end of one of the paths. A list stands for each of its
/// elements, and a number in a path for one. All paths are followed together, so nothing is read twice.
fn walk(
    paths: &[Rest<'_>],
    is_protobuf: bool,
    tokens: &mut Tokens<'_>,
    is_wanted: IsWanted<'_>,
) -> serde_json::Result<bool> {
    if paths.contains(&None) && is_wanted(tokens)? {
        return Ok(true);
    }
    let Some(opening @ (b"[" | b"{")) = tokens.next() else { return Ok(false) };
    let mut inner = Vec::new();
    for index in 0_usize.. {
        if matches!(tokens.0.trim_ascii_start().first(), Some(b']' | b'}') | None) {
            break;
        }
        inner.clear();
        if opening == b"[" {
            inner.extend(paths);
            if paths.iter().flatten().any(|path| path.first().is_some_and(u8::is_ascii_digit)) {
                let index = index.to_string();
                inner.extend(paths.iter().filter_map(|path| after(*path, index.as_bytes())));
            }
        } else if let Some(name) = tokens.next().filter(|_| !paths.is_empty()).map(content).transpose()?.flatten() {
            let other = is_protobuf.then(|| camel_case(&name));
            for name in other.as_deref().into_iter().chain([&*name]) {
                inner.extend(paths.iter().filter_map(|path| after(*path, name)));
            }
        }
        inner.sort_unstable_by_key(|path| path.map(<[u8]>::len));
        inner.dedup_by_key(|path| path.map(<[u8]>::len));
        if walk(&inner, is_protobuf, tokens, is_wanted)? {
            return Ok(true);
        }
    }
    tokens.next();
    Ok(false)
}
