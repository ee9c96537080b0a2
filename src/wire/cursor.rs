//! Adds the varints, lengths and tagged fields of Kafka's protocol to the byte reader, and says why a request is invalid.

use oncelog_engine::fields::RowReader;

/// Why bytes are not a valid request (V-105, V-106).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    #[error("it ends inside a value")]
    Truncated,
    /// A length or count below -1.
    #[error("a length is negative")]
    NegativeLength,
    #[error("a non-nullable value is null")]
    ForbiddenNull,
    #[error("an array claims more elements than the frame has bytes for")]
    CountBeyondFrame,
    #[error("a string is longer than 32767 bytes")]
    StringTooLong,
    #[error("a string is not UTF-8")]
    NotUtf8,
    #[error("a variable-length number has more than 32 bits")]
    VarintTooLong,
    #[error("it carries too many tagged fields")]
    TooManyTags,
    #[error("a tagged field has the wrong size")]
    TagSize,
    #[error("its arrays would take too much memory")]
    TooManyElements,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Cursor<'a>(RowReader<'a>);

impl<'a> Cursor<'a> {
    pub(super) const fn new(bytes: &'a [u8]) -> Self {
        Self(RowReader::new(bytes))
    }

    pub(super) const fn remaining(&self) -> usize {
        self.0.rest().len()
    }

    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8], Malformed> {
        self.0.take(length).ok_or(Malformed::Truncated)
    }

    pub(super) fn exactly<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        self.0.array().ok_or(Malformed::Truncated)
    }

    pub(super) fn i16(&mut self) -> Result<i16, Malformed> {
        self.0.i16().ok_or(Malformed::Truncated)
    }

    pub(super) fn i32(&mut self) -> Result<i32, Malformed> {
        self.0.i32().ok_or(Malformed::Truncated)
    }

    /// Reads an unsigned varint of at most five bytes. A value above 32 bits is refused, because the codec might read
    /// it differently.
    #[inline(always)]
    pub(super) fn varint(&mut self) -> Result<u32, Malformed> {
        let [first] = self.exactly()?;
        if first < 0x80 { Ok(first.into()) } else { self.long_varint(first) }
    }

    fn long_varint(&mut self, first: u8) -> Result<u32, Malformed> {
        let mut value = u32::from(first & 0x7f);
        for shift in [7, 14, 21, 28] {
            let [byte] = self.exactly()?;
            if shift == 28 && byte > 0x0f {
                return Err(Malformed::VarintTooLong);
            }
            value |= u32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                break;
            }
        }
        Ok(value)
    }

    /// Reads the length prefix of a string, byte string or array. `None` means null.
    #[inline]
    pub(super) fn length(&mut self, width: Width) -> Result<Option<usize>, Malformed> {
        let length = match width {
            Width::Compact => i64::from(self.varint()?) - 1,
            Width::Short => i64::from(self.i16()?),
            Width::Long => i64::from(self.i32()?),
        };
        if length == -1 {
            return Ok(None);
        }
        usize::try_from(length).map(Some).map_err(|_| Malformed::NegativeLength)
    }

    /// Skips a section of tagged fields. `left` is the number of tags that the request may still carry.
    pub(super) fn skip_tags(&mut self, left: &mut u32) -> Result<(), Malformed> {
        for _ in 0..self.tag_count(left)? {
            self.varint()?;
            let size = self.varint()?;
            self.take(usize::try_from(size).unwrap_or(usize::MAX))?;
        }
        Ok(())
    }

    /// Reads the number of tagged fields and subtracts it from `left`.
    #[inline]
    pub(super) fn tag_count(&mut self, left: &mut u32) -> Result<u32, Malformed> {
        let count = self.varint()?;
        *left = left.checked_sub(count).ok_or(Malformed::TooManyTags)?;
        Ok(count)
    }
}

/// How a length is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Width {
    /// A varint that holds the length plus one.
    Compact,
    /// Two bytes.
    Short,
    /// Four bytes.
    Long,
}

impl Width {
    pub(super) const fn min_bytes(self) -> usize {
        match self {
            Self::Compact => 1,
            Self::Short => 2,
            Self::Long => 4,
        }
    }
}
