//! Reads JSON one level or one token at a time. Numbers keep their digits, and fields their order and their repeats.

use std::borrow::Cow;
use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::limits::MAX_DEPTH;

pub(super) type Field<'a> = (Cow<'a, str>, &'a RawValue);

pub(super) enum Node<'a> {
    Null,
    Bool,
    Number(&'a str),
    Text(String),
    List(Vec<&'a RawValue>),
    Object(Vec<Field<'a>>),
}

impl<'a> Node<'a> {
    pub(super) fn read(json: &'a str) -> serde_json::Result<Self> {
        Ok(match json.trim_start().as_bytes().first() {
            Some(b'{') => Self::Object(serde_json::from_str::<Fields<'_>>(json)?.0),
            Some(b'[') => Self::List(serde_json::from_str(json)?),
            Some(b'"') => Self::Text(serde_json::from_str(json)?),
            Some(b'-' | b'0'..=b'9') => Self::Number(serde_json::from_str::<&RawValue>(json)?.get()),
            _ => serde_json::from_str::<Option<bool>>(json)?.map_or(Self::Null, |_| Self::Bool),
        })
    }
}

#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

struct Fields<'a>(Vec<Field<'a>>);

impl<'de> Deserialize<'de> for Fields<'de> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Fields<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        while let Some((Name(name), value)) = entries.next_entry()? {
            self.0.push((name, value));
        }
        Ok(self)
    }
}

/// The brackets, names and plain values of JSON. It holds what is not read yet.
#[derive(Clone)]
pub(super) struct Tokens<'a>(pub(super) &'a [u8]);

impl<'a> Iterator for Tokens<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let is_gap = |byte: &u8| byte.is_ascii_whitespace() || matches!(byte, b',' | b':');
        let rest = self.0.get(self.0.iter().position(|byte| !is_gap(byte))?..)?;
        let length = match rest.first()? {
            b'[' | b']' | b'{' | b'}' => 1,
            b'"' => {
                let mut at = 1;
                loop {
                    at += memchr::memchr2(b'"', b'\\', rest.get(at..)?)? + 1;
                    if rest.get(at - 1) == Some(&b'"') {
                        break at;
                    }
                    at += 1;
                }
            }
            _ => rest.iter().position(|byte| is_gap(byte) || b"[]{}\"".contains(byte)).unwrap_or(rest.len()),
        };
        let token;
        (token, self.0) = rest.split_at_checked(length)?;
        Some(token)
    }
}

/// Returns the content of a token that is a string.
pub(super) fn content(token: &[u8]) -> serde_json::Result<Option<Cow<'_, [u8]>>> {
    Ok(match token {
        [b'"', inner @ .., b'"'] if !inner.contains(&b'\\') => Some(inner.into()),
        [b'"', ..] => Some(serde_json::from_slice::<String>(token)?.into_bytes().into()),
        _ => None,
    })
}

/// Each level takes a frame of the stack, so check this first.
pub(super) fn is_too_deep(json: &[u8]) -> bool {
    let mut depth = 0_usize;
    let may_be = json.len() > 2 * MAX_DEPTH && memchr::memchr2_iter(b'[', b'{', json).nth(MAX_DEPTH).is_some();
    may_be
        && Tokens(json).any(|token| {
            match token {
                b"[" | b"{" => depth += 1,
                b"]" | b"}" => depth = depth.saturating_sub(1),
                _ => {}
            }
            depth > MAX_DEPTH
        })
}
