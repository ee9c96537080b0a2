//! Bodies of requests for tests, written from their shapes.

#![allow(clippy::unwrap_used, reason = "a panic fails the test that calls it")]

use bytes::{BufMut, Bytes, BytesMut};

use super::shapes::{FieldKind, Shape, ShapeField, of};
use crate::Api;

/// Writes a body from its shape, and remembers where its lengths and counts are.
pub(super) struct Writer {
    pub(super) bytes: BytesMut,
    pub(super) api: Api,
    pub(super) version: i16,
    /// The number of elements in every array.
    pub(super) elements: usize,
    /// Whether nullable fields are null.
    pub(super) nulls: bool,
    pub(super) noise: u8,
    pub(super) counts: Vec<usize>,
    pub(super) lengths: Vec<usize>,
    pub(super) tag_counts: Vec<usize>,
}

impl Writer {
    pub(super) fn write(api: Api, version: i16, elements: usize, nulls: bool) -> Self {
        let mut writer = Self {
            bytes: BytesMut::new(),
            api,
            version,
            elements,
            nulls,
            noise: 0,
            counts: vec![],
            lengths: vec![],
            tag_counts: vec![],
        };
        writer.shape(of(api));
        writer
    }

    pub(super) fn flexible(&self) -> bool {
        self.api.is_flexible(self.version)
    }

    pub(super) fn body(&self) -> Bytes {
        self.bytes.clone().freeze()
    }

    /// Writes varied nonzero bytes that are also valid text.
    fn noise(&mut self, length: usize) {
        for _ in 0..length {
            self.noise = (self.noise + 1) % 26;
            self.bytes.put_u8(b'a' + self.noise);
        }
    }

    fn shape(&mut self, shape: &'static Shape) {
        for field in shape.fields_in(self.version) {
            self.field(field);
        }
        if self.flexible() {
            self.tag_counts.push(self.bytes.len());
            self.bytes.put_u8(0);
        }
    }

    fn field(&mut self, field: &'static ShapeField) {
        let null = self.nulls && self.version >= field.null_since;
        match field.kind {
            FieldKind::Fixed(1) => self.bytes.put_u8(1),
            FieldKind::Fixed(width) => self.noise(width),
            FieldKind::Struct(shape) => self.shape(shape),
            FieldKind::Maybe(_) if null => self.bytes.put_i8(-1),
            FieldKind::Maybe(shape) => {
                self.bytes.put_u8(1);
                self.shape(shape);
            }
            FieldKind::Text | FieldKind::Blob => {
                self.lengths.push(self.bytes.len());
                let length = if null { None } else { Some(3 + usize::from(self.noise % 4)) };
                self.length(length, matches!(field.kind, FieldKind::Text));
                self.noise(length.unwrap_or(0));
            }
            FieldKind::FixedList(_) | FieldKind::TextList | FieldKind::List(_) => {
                self.counts.push(self.bytes.len());
                let count = if null { None } else { Some(self.elements) };
                self.length(count, false);
                for _ in 0..count.unwrap_or(0) {
                    self.element(field.kind);
                }
            }
        }
    }

    fn element(&mut self, kind: FieldKind) {
        match kind {
            FieldKind::List(shape) => self.shape(shape),
            FieldKind::TextList => {
                self.lengths.push(self.bytes.len());
                self.length(Some(4), true);
                self.noise(4);
            }
            FieldKind::FixedList(width) => self.noise(width),
            FieldKind::Fixed(_) | FieldKind::Text | FieldKind::Blob | FieldKind::Maybe(_) | FieldKind::Struct(_) => {
                unreachable!("not an array")
            }
        }
    }

    fn length(&mut self, length: Option<usize>, short: bool) {
        let value = length.map_or(-1, |length| i32::try_from(length).unwrap());
        if self.flexible() {
            self.bytes.put_u8(u8::try_from(value + 1).unwrap());
        } else if short {
            self.bytes.put_i16(i16::try_from(value).unwrap());
        } else {
            self.bytes.put_i32(value);
        }
    }
}

/// A body in which every array has an element and nothing is null.
pub fn sample(api: Api, version: i16) -> Bytes {
    Writer::write(api, version, 1, false).body()
}
