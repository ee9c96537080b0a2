//! Writes JSON within the limits of size and depth. Fields keep their order, and numbers their digits.

use apache_avro::BigDecimal;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Serialize;
use serde::de::IgnoredAny;

use super::avro::{MAX_DECIMAL_BYTES, MAX_SCALE};
use super::node::{Node, is_too_deep};
use super::schema::{Flaw, MAX_DEPTH, MAX_JSON_BYTES};

pub(super) type Written = Result<(), Flaw>;

#[derive(Default)]
pub(super) struct Writer {
    text: Vec<u8>,
    depth: usize,
}

impl Writer {
    pub(super) fn plain(&mut self, value: &(impl Serialize + ?Sized)) -> Written {
        serde_json::to_writer(&mut self.text, value).map_err(|_| Flaw::Mismatch)?;
        if self.text.len() > MAX_JSON_BYTES { Err(Flaw::TooLarge) } else { Ok(()) }
    }

    /// JSON has no number for infinity and NaN.
    pub(super) fn float(&mut self, value: impl Serialize + Into<f64> + Copy) -> Written {
        if value.into().is_finite() { self.plain(&value) } else { self.plain(&value.into().to_string()) }
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) -> Written {
        self.plain(&BASE64_STANDARD.encode(bytes))
    }

    /// Writes a time in UTC, or the number itself if it is out of range.
    pub(super) fn time(&mut self, unix_ns: i128, number: i64) -> Written {
        match utc(unix_ns) {
            Some(time) => self.plain(&format!("{time}Z")),
            None => self.plain(&number),
        }
    }

    pub(super) fn list<T>(&mut self, items: &[T], each: &mut dyn FnMut(&mut Self, &T) -> Written) -> Written {
        self.open(b'[')?;
        for (at, item) in items.iter().enumerate() {
            if at > 0 {
                self.text.push(b',');
            }
            each(self, item)?;
        }
        self.close(b']')
    }

    pub(super) fn object<T>(
        &mut self,
        fields: &[(&str, T)],
        each: &mut dyn FnMut(&mut Self, &T) -> Written,
    ) -> Written {
        self.open(b'{')?;
        for (at, (name, value)) in fields.iter().enumerate() {
            if at > 0 {
                self.text.push(b',');
            }
            self.plain(name)?;
            self.text.push(b':');
            each(self, value)?;
        }
        self.close(b'}')
    }

    fn open(&mut self, bracket: u8) -> Written {
        self.text.push(bracket);
        self.depth += 1;
        if self.depth > MAX_DEPTH { Err(Flaw::TooDeep) } else { Ok(()) }
    }

    fn close(&mut self, bracket: u8) -> Written {
        self.text.push(bracket);
        self.depth = self.depth.checked_sub(1).ok_or(Flaw::Mismatch)?;
        Ok(())
    }

    pub(super) fn finish(self) -> Result<String, Flaw> {
        String::from_utf8(self.text).map_err(|_| Flaw::Mismatch)
    }
}

/// Unlike a `Timestamp`, this reaches 9999-12-31, which often stands for "never".
pub(super) fn utc(unix_ns: i128) -> Option<jiff::civil::DateTime> {
    let seconds = i64::try_from(unix_ns / 1_000_000_000).ok()?;
    let nanos = i32::try_from(unix_ns % 1_000_000_000).ok()?;
    jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0).checked_add(jiff::SignedDuration::new(seconds, nanos)).ok()
}

/// Copies JSON without its blanks. Escapes such as `\u00fc` become characters, so that a search finds them.
pub(super) fn copy(mut rest: &[u8], out: &mut Writer) -> Written {
    serde_json::from_slice::<IgnoredAny>(rest).map_err(|_| Flaw::Mismatch)?;
    while let Some(first) = rest.first().copied() {
        let mut length = 1;
        match first {
            b'"' => {
                let mut strings = serde_json::Deserializer::from_slice(rest).into_iter::<String>();
                out.plain(&strings.next().and_then(Result::ok).ok_or(Flaw::Mismatch)?)?;
                length = strings.byte_offset();
            }
            b'[' | b'{' => out.open(first)?,
            b']' | b'}' => out.close(first)?,
            _ => out.text.extend(Some(first).filter(|byte| !byte.is_ascii_whitespace())),
        }
        rest = rest.get(length..).unwrap_or_default();
    }
    Ok(())
}

/// Reads a number exactly, unless it is too long to calculate with.
pub(super) fn decimal(text: &str) -> Option<BigDecimal> {
    let number = Some(text).filter(|text| text.len() <= 4 * MAX_DECIMAL_BYTES)?.parse::<BigDecimal>().ok()?;
    (number.fractional_digit_count().unsigned_abs() <= 2 * MAX_SCALE).then_some(number)
}

/// Spells JSON in one way, whatever tools have done to its blanks, its escapes, the order of its fields and `1.0`.
pub(super) fn canonical(json: &str) -> Option<String> {
    Some(match Node::read(json).ok().filter(|_| !is_too_deep(json.as_bytes()))? {
        Node::List(items) => {
            format!("[{}]", items.iter().map(|item| canonical(item.get())).collect::<Option<Vec<_>>>()?.join(","))
        }
        Node::Object(fields) => {
            let fields =
                fields.iter().map(|(name, it)| Some(format!("{}:{name}:{}", name.len(), canonical(it.get())?)));
            let mut fields = fields.collect::<Option<Vec<_>>>()?;
            fields.sort_unstable();
            format!("{{{}}}", fields.join(","))
        }
        Node::Number(text) if text.contains(['.', 'e', 'E']) => {
            decimal(text).map_or_else(|| text.to_owned(), |number| number.normalized().to_plain_string())
        }
        Node::Text(text) => format!("\"{}:{text}", text.len()),
        Node::Null | Node::Bool | Node::Number(_) => json.trim().to_owned(),
    })
}

/// Tells whether a decoded value has been edited. Exports carry it, so its spelling must stay.
pub(super) fn checksum(json: &str) -> Option<u32> {
    Some(crc32c::crc32c(canonical(json)?.as_bytes()))
}
