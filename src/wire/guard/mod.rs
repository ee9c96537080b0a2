//! Checks, before a request body is decoded, that decoding it stays within a memory limit.
//!
//! The codec allocates as many elements as an array's count claims, and keeps every unknown tagged field in a tree, so
//! thirty bytes could request a hundred gigabytes. The guard walks the body along a table of shapes, validates every
//! count and adds up the size of the decoded arrays. It allocates nothing, reads each byte at most once and recurses no
//! deeper than the shapes. If a body passes, the codec either decodes exactly the same bytes or refuses them, for
//! example for invalid UTF-8.
//!
//! The guard also refuses input that the codec would accept: null where the version allows none (V-108), strings above
//! 32767 bytes (V-105) and varints above 32 bits. Trailing bytes are ignored, as in Kafka (V-105).

#[cfg(any(test, feature = "testing"))]
pub mod samples;
pub mod shapes;

use super::apis::Api;
use super::cursor::{Cursor, Malformed, Width};
use shapes::{FieldKind, Shape, ShapeField};

/// The maximum number of unknown tagged fields in a request. No client sends any on purpose.
pub(crate) const MAX_UNKNOWN_TAGS: u32 = 64;

/// The memory limit for the decoded arrays of one request. It allows a quarter of a million partitions.
pub const MAX_DECODED_BYTES: usize = 32 << 20;

/// An upper bound for the size of a decoded array element. A test checks it against the codec's structs. Only a
/// subtopology of a streams group is larger, by far less than [`ELEMENT_WORK_BYTES`].
const STRUCT_BYTES: usize = 128;
const TEXT_BYTES: usize = 32;

/// An upper bound for the memory of one unknown tagged field, which may allocate its own tree.
const TAG_BYTES: usize = 512;

/// What a handler may build for one element of an array: its own form of it, a future, a result and an error message.
const ELEMENT_WORK_BYTES: usize = 1_280;
/// How often a handler may copy a string or a block of bytes, including into the response.
const TEXT_COPIES: usize = 3;
const BLOB_COPIES: usize = 2;

/// The maximum length of a string in every encoding (V-105).
const MAX_TEXT_BYTES: usize = 32767;

/// The sizes of a body that passed the guard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BodySize {
    /// The length of the body without trailing bytes.
    pub consumed: usize,
    /// The most that decoding allocates. Strings and records are slices of the frame and are not counted.
    pub decoded_bytes: usize,
    /// An estimate of all that decoding and handling it allocate, without records and what the response takes from the
    /// broker's state.
    pub work_bytes: usize,
}

/// Returns [`BodySize::work_bytes`] of a request with this many elements and strings of ordinary length.
pub fn work_bytes_of(elements: usize) -> usize {
    elements.saturating_mul(ELEMENT_WORK_BYTES + ELEMENT_WORK_BYTES / 8)
}

/// Checks the body of a request in a supported version. After an error the caller closes the connection (V-104).
pub fn check(api: Api, version: i16, body: &[u8]) -> Result<BodySize, Malformed> {
    let mut walk = Walk {
        cursor: Cursor::new(body),
        version,
        flexible: api.is_flexible(version),
        tags_left: MAX_UNKNOWN_TAGS,
        decoded_bytes: 0,
        work_bytes: 0,
        blob_copies: if api == Api::Produce { 0 } else { BLOB_COPIES },
    };
    walk.shape(shapes::of(api))?;
    Ok(BodySize {
        consumed: body.len().saturating_sub(walk.cursor.remaining()),
        decoded_bytes: walk.decoded_bytes,
        work_bytes: walk.work_bytes.max(walk.decoded_bytes),
    })
}

struct Walk<'a> {
    cursor: Cursor<'a>,
    version: i16,
    flexible: bool,
    tags_left: u32,
    decoded_bytes: usize,
    work_bytes: usize,
    blob_copies: usize,
}

impl Walk<'_> {
    #[inline(never)]
    fn shape(&mut self, shape: &'static Shape) -> Result<(), Malformed> {
        for field in shape.fields_in(self.version) {
            self.field(field)?;
        }
        if self.flexible {
            for _ in 0..self.cursor.tag_count(&mut self.tags_left)? {
                self.tag(shape.tags)?;
            }
        }
        Ok(())
    }

    #[inline(always)]
    fn field(&mut self, field: &'static ShapeField) -> Result<(), Malformed> {
        let width = match field.kind {
            FieldKind::Fixed(width) => return self.cursor.take(width).map(drop),
            // The codec reads any byte other than 1 as null.
            FieldKind::Maybe(shape) if self.cursor.take(1)? == [1] => return self.shape(shape),
            FieldKind::Maybe(_) => return Ok(()),
            FieldKind::Struct(shape) => return self.shape(shape),
            FieldKind::Text => self.text_width(),
            FieldKind::Blob | FieldKind::FixedList(_) | FieldKind::TextList | FieldKind::List(_) => self.long_width(),
        };
        match self.cursor.length(width)? {
            None if self.version >= field.null_since => Ok(()),
            None => Err(Malformed::ForbiddenNull),
            Some(length) => self.content(field.kind, length),
        }
    }

    /// Walks the value that follows a length or count.
    #[inline(always)]
    fn content(&mut self, kind: FieldKind, length: usize) -> Result<(), Malformed> {
        match kind {
            FieldKind::Text => self.text(length),
            FieldKind::Fixed(_) | FieldKind::Blob => {
                self.count_work(length, self.blob_copies);
                self.cursor.take(length).map(drop)
            }
            FieldKind::Maybe(shape) | FieldKind::Struct(shape) => self.shape(shape),
            FieldKind::FixedList(width) => {
                self.reserve(length, width, width)?;
                // Numbers of four bytes are partitions, which get a result each.
                self.count_work(
                    length,
                    if width == 4 { ELEMENT_WORK_BYTES } else { width.saturating_mul(BLOB_COPIES) },
                );
                self.cursor.take(length.saturating_mul(width)).map(drop)
            }
            FieldKind::TextList => {
                self.reserve(length, self.text_width().min_bytes(), TEXT_BYTES)?;
                self.count_work(length, ELEMENT_WORK_BYTES);
                for _ in 0..length {
                    let text = self.cursor.length(self.text_width())?;
                    self.text(text.ok_or(Malformed::ForbiddenNull)?)?;
                }
                Ok(())
            }
            FieldKind::List(shape) => {
                self.reserve(length, shape.min_bytes(self.version, self.flexible), STRUCT_BYTES)?;
                self.count_work(length, ELEMENT_WORK_BYTES);
                for _ in 0..length {
                    self.shape(shape)?;
                }
                Ok(())
            }
        }
    }

    fn text(&mut self, length: usize) -> Result<(), Malformed> {
        if length > MAX_TEXT_BYTES {
            return Err(Malformed::StringTooLong);
        }
        self.count_work(length, TEXT_COPIES);
        self.cursor.take(length).map(drop)
    }

    /// Accepts a count only if the remaining bytes can hold that many elements and the memory limit allows them.
    fn reserve(&mut self, count: usize, min_bytes: usize, decoded_bytes: usize) -> Result<(), Malformed> {
        if count > self.cursor.remaining() / min_bytes.max(1) {
            return Err(Malformed::CountBeyondFrame);
        }
        self.charge(count.saturating_mul(decoded_bytes))
    }

    fn count_work(&mut self, count: usize, bytes_each: usize) {
        self.work_bytes = self.work_bytes.saturating_add(count.saturating_mul(bytes_each));
    }

    fn charge(&mut self, bytes: usize) -> Result<(), Malformed> {
        self.decoded_bytes = self.decoded_bytes.saturating_add(bytes);
        if self.decoded_bytes > MAX_DECODED_BYTES { Err(Malformed::TooManyElements) } else { Ok(()) }
    }

    /// Walks a tagged field. The codec ignores the declared size of a known tag, so that size must match the value.
    #[cold]
    fn tag(&mut self, known: &'static [(u32, ShapeField)]) -> Result<(), Malformed> {
        let tag = self.cursor.varint()?;
        let size = usize::try_from(self.cursor.varint()?).unwrap_or(usize::MAX);
        let Some((_, field)) = known.iter().find(|(number, _)| *number == tag) else {
            self.charge(TAG_BYTES)?;
            return self.cursor.take(size).map(drop);
        };
        let before = self.cursor.remaining();
        self.field(field)?;
        if before.saturating_sub(self.cursor.remaining()) == size { Ok(()) } else { Err(Malformed::TagSize) }
    }

    const fn long_width(&self) -> Width {
        if self.flexible { Width::Compact } else { Width::Long }
    }

    const fn text_width(&self) -> Width {
        if self.flexible { Width::Compact } else { Width::Short }
    }
}

#[cfg(test)]
mod tests;
