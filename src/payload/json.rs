//! Writes JSON within the limits of size and depth. Fields keep their order, and numbers their digits.

use std::io;

use apache_avro::BigDecimal;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Serialize;
use serde::de::IgnoredAny;

use super::avro::{MAX_DECIMAL_BYTES, MAX_SCALE};
use super::json_record::compact;
use super::limits::{Flaw, MAX_JSON_BYTES, stop};
use super::node::{Node, is_too_deep};

pub(super) type Written = Result<(), Flaw>;

#[derive(Default)]
pub(super) struct Writer(Vec<u8>);

impl io::Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > MAX_JSON_BYTES {
            stop(Flaw::TooLarge);
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Writer {
    pub(super) fn plain(&mut self, value: &(impl Serialize + ?Sized)) -> Written {
        serde_json::to_writer(self, value).map_err(|_| Flaw::Mismatch)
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
        self.0.push(b'[');
        for (at, item) in items.iter().enumerate() {
            if at > 0 {
                self.0.push(b',');
            }
            each(self, item)?;
        }
        self.0.push(b']');
        Ok(())
    }

    pub(super) fn object<T>(
        &mut self,
        fields: &[(&str, T)],
        each: &mut dyn FnMut(&mut Self, &T) -> Written,
    ) -> Written {
        self.0.push(b'{');
        for (at, (name, value)) in fields.iter().enumerate() {
            if at > 0 {
                self.0.push(b',');
            }
            self.plain(name)?;
            self.0.push(b':');
            each(self, value)?;
        }
        self.0.push(b'}');
        Ok(())
    }

    pub(super) fn finish(self) -> Result<String, Flaw> {
        if is_too_deep(&self.0) { Err(Flaw::TooDeep) } else { String::from_utf8(self.0).map_err(|_| Flaw::Mismatch) }
    }
}

/// Unlike a `Timestamp`, this reaches 9999-12-31, which often stands for "never".
pub(super) fn utc(unix_ns: i128) -> Option<jiff::civil::DateTime> {
    let seconds = i64::try_from(unix_ns / 1_000_000_000).ok()?;
    let nanos = i32::try_from(unix_ns % 1_000_000_000).ok()?;
    jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0).checked_add(jiff::SignedDuration::new(seconds, nanos)).ok()
}

/// Copies JSON without its blanks. Escapes such as `\u00fc` become characters, so that a search finds them.
pub(super) fn copy(body: &[u8]) -> Result<String, Flaw> {
    let json = str::from_utf8(body).map_err(|_| Flaw::Mismatch)?;
    serde_json::from_str::<IgnoredAny>(json)
        .and_then(|_| compact(json))
        .map(Writer)
        .map_err(|_| Flaw::Mismatch)?
        .finish()
}

/// Reads a number exactly, unless it is too long to calculate with.
pub(super) fn decimal(text: &str) -> Option<BigDecimal> {
    let number = Some(text).filter(|text| text.len() <= 4 * MAX_DECIMAL_BYTES)?.parse::<BigDecimal>().ok()?;
    (number.fractional_digit_count().unsigned_abs() <= 2 * MAX_SCALE).then_some(number)
}

/// Spells JSON in one way, whatever tools have done to its blanks, its escapes, the order of its fields and `1.0`.
/// That can be a hundred times longer, so `out` gets it piece by piece.
pub(super) fn respell(json: &str, out: &mut dyn FnMut(&str)) -> Option<()> {
    let ([open, close], parts): (_, Vec<_>) = match Node::read(json).ok()? {
        Node::List(items) => (["[", "]"], items.into_iter().map(|item| (String::new(), item)).collect()),
        Node::Object(fields) => {
            let mut fields: Vec<_> = fields.iter().map(|(name, it)| (format!("{}:{name}:", name.len()), *it)).collect();
            fields.sort_by(|one, other| (&one.0, one.1.get()).cmp(&(&other.0, other.1.get())));
            (["{", "}"], fields)
        }
        Node::Number(text) if text.contains(['.', 'e', 'E']) => {
            out(&decimal(text).map_or_else(|| text.to_owned(), |number| number.normalized().to_plain_string()));
            return Some(());
        }
        Node::Text(text) => {
            out(&format!("\"{}:{text}", text.len()));
            return Some(());
        }
        Node::Null | Node::Bool | Node::Number(_) => {
            out(json.trim());
            return Some(());
        }
    };
    out(open);
    for (at, (label, part)) in parts.iter().enumerate() {
        out(if at > 0 { "," } else { "" });
        out(label);
        respell(part.get(), out)?;
    }
    out(close);
    Some(())
}

/// Tells whether a decoded value has been edited. Exports carry it, so its spelling must stay.
pub(super) fn checksum(json: &str) -> Option<u32> {
    let mut sum = 0;
    let json = Some(json).filter(|json| !is_too_deep(json.as_bytes()))?;
    respell(json, &mut |piece| sum = crc32c::crc32c_append(sum, piece.as_bytes())).map(|()| sum)
}
