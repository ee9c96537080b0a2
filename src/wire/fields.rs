//! Reads and writes the fields of a message in either encoding, for the requests that every transaction sends.
//!
//! The codec builds a tree of owned values for each message, which costs several times as much.

use oncelog_engine::Producer;

use super::Api;
use super::cursor::{Cursor, Malformed, Width};
use super::guard::MAX_UNKNOWN_TAGS;

/// The responses of a usual transaction fit into this, so their buffers need not grow.
pub const USUAL_RESPONSE_BYTES: usize = 256;

/// A request's body, which must have passed the guard: that bounds the lists that are built from its counts.
pub(super) struct FieldReader<'a> {
    pub(super) cursor: Cursor<'a>,
    is_flexible: bool,
}

impl<'a> FieldReader<'a> {
    pub(super) fn new(api: Api, version: i16, body: &'a [u8]) -> Self {
        Self { cursor: Cursor::new(body), is_flexible: api.is_flexible(version) }
    }

    #[inline(always)]
    fn length(&mut self, fixed: Width) -> Result<Option<usize>, Malformed> {
        self.cursor.length(if self.is_flexible { Width::Compact } else { fixed })
    }

    pub(super) fn count(&mut self) -> Result<usize, Malformed> {
        self.length(Width::Long)?.ok_or(Malformed::ForbiddenNull)
    }

    pub(super) fn nullable_bytes(&mut self) -> Result<Option<&'a [u8]>, Malformed> {
        self.length(Width::Long)?.map(|length| self.cursor.take(length)).transpose()
    }

    pub(super) fn nullable_text(&mut self) -> Result<Option<&'a str>, Malformed> {
        let Some(length) = self.length(Width::Short)? else { return Ok(None) };
        str::from_utf8(self.cursor.take(length)?).map(Some).map_err(|_| Malformed::NotUtf8)
    }

    pub(super) fn text(&mut self) -> Result<&'a str, Malformed> {
        self.nullable_text()?.ok_or(Malformed::ForbiddenNull)
    }

    pub(super) fn producer(&mut self) -> Result<Producer, Malformed> {
        Ok(Producer { id: i64::from_be_bytes(self.cursor.exactly()?), epoch: self.cursor.i16()? })
    }

    pub(super) fn end_struct(&mut self) -> Result<(), Malformed> {
        if self.is_flexible { self.cursor.skip_tags(&mut MAX_UNKNOWN_TAGS.clone()) } else { Ok(()) }
    }
}

/// A response's body. Its counts and names repeat those of the request, so their lengths fit.
pub(super) struct FieldWriter {
    bytes: Vec<u8>,
    is_flexible: bool,
}

impl FieldWriter {
    pub(super) fn new(api: Api, version: i16) -> Self {
        Self { bytes: Vec::with_capacity(USUAL_RESPONSE_BYTES), is_flexible: api.is_flexible(version) }
    }

    #[inline]
    pub(super) fn fixed<const N: usize>(&mut self, bytes: [u8; N]) {
        self.bytes.extend_from_slice(&bytes);
    }

    #[inline]
    fn varint(&mut self, mut value: usize) {
        loop {
            let [low, ..] = value.to_le_bytes();
            value >>= 7;
            if value == 0 {
                return self.bytes.push(low);
            }
            self.bytes.push(low | 0x80);
        }
    }

    pub(super) fn count(&mut self, count: usize) {
        if self.is_flexible {
            self.varint(count + 1);
        } else {
            self.fixed(i32::try_from(count).unwrap_or(i32::MAX).to_be_bytes());
        }
    }

    pub(super) fn text(&mut self, text: Option<&str>) {
        if self.is_flexible {
            self.varint(text.map_or(0, |text| text.len() + 1));
        } else {
            self.fixed(text.map_or(-1, |text| i16::try_from(text.len()).unwrap_or(i16::MAX)).to_be_bytes());
        }
        if let Some(text) = text {
            self.bytes.extend_from_slice(text.as_bytes());
        }
    }

    #[inline]
    pub(super) fn end_struct(&mut self) {
        if self.is_flexible {
            self.bytes.push(0);
        }
    }

    pub(super) fn end(mut self) -> Vec<u8> {
        self.end_struct();
        self.bytes
    }
}

#[cfg(test)]
mod tests;
