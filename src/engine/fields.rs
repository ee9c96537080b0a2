//! Reads and writes the fields of binary formats: stored rows, snapshots, and the parts of requests that bypass the codec.
//!
//! Numbers are big-endian. A count is a u32, and a blob or text is a count followed by that many bytes. An optional text
//! has a presence byte (0 or 1) in front.

/// A bounds-checked reader. A read returns `None` if the bytes end early or are not a value of its kind. No count is
/// trusted, so nothing is allocated here.
#[derive(Debug, Clone, Copy)]
pub struct RowReader<'a>(&'a [u8]);

impl<'a> RowReader<'a> {
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Starts after the version byte of a row. Returns `None` if the row has another version.
    pub fn versioned(row: &'a [u8], version: u8) -> Option<Self> {
        row.strip_prefix(&[version]).map(Self)
    }

    /// The bytes that are not read yet.
    pub const fn rest(&self) -> &'a [u8] {
        self.0
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)
    }

    pub fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.first_chunk().copied()
    }

    pub fn u8(&mut self) -> Option<u8> {
        self.array().map(u8::from_be_bytes)
    }

    pub fn i16(&mut self) -> Option<i16> {
        self.array().map(i16::from_be_bytes)
    }

    pub fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub fn i64(&mut self) -> Option<i64> {
        self.array().map(i64::from_be_bytes)
    }

    pub fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_be_bytes)
    }

    pub fn count(&mut self) -> Option<usize> {
        usize::try_from(u32::from_be_bytes(self.array()?)).ok()
    }

    pub fn blob(&mut self) -> Option<&'a [u8]> {
        let length = self.count()?;
        self.take(length)
    }

    pub fn text(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.blob()?).ok()
    }

    pub fn optional_text(&mut self) -> Option<Option<&'a str>> {
        match self.u8()? {
            0 => Some(None),
            1 => self.text().map(Some),
            _ => None,
        }
    }

    /// Reads a string of Kafka's protocol, whose length is an i16. It must not be null.
    pub(crate) fn short_text(&mut self) -> Option<&'a str> {
        let length = usize::try_from(self.i16()?).ok()?;
        std::str::from_utf8(self.take(length)?).ok()
    }
}

/// Writes a row that [`RowReader::versioned`] reads.
pub struct RowWriter(Vec<u8>);

impl RowWriter {
    pub fn versioned(version: u8) -> Self {
        Self::with_capacity(version, 128)
    }

    pub fn with_capacity(version: u8, capacity: usize) -> Self {
        let mut bytes = Vec::with_capacity(capacity);
        bytes.push(version);
        Self(bytes)
    }

    /// Appends bytes without their length.
    #[inline]
    pub fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.extend_from_slice(bytes);
        self
    }

    pub fn u8(&mut self, value: u8) -> &mut Self {
        self.raw(&value.to_be_bytes())
    }

    pub fn i16(&mut self, value: i16) -> &mut Self {
        self.raw(&value.to_be_bytes())
    }

    pub fn i32(&mut self, value: i32) -> &mut Self {
        self.raw(&value.to_be_bytes())
    }

    pub fn i64(&mut self, value: i64) -> &mut Self {
        self.raw(&value.to_be_bytes())
    }

    pub fn u64(&mut self, value: u64) -> &mut Self {
        self.raw(&value.to_be_bytes())
    }

    /// A count beyond u32 would need a request beyond the frame limit, so it saturates instead of failing.
    pub fn count(&mut self, count: usize) -> &mut Self {
        self.raw(&u32::try_from(count).unwrap_or(u32::MAX).to_be_bytes())
    }

    pub fn blob(&mut self, bytes: &[u8]) -> &mut Self {
        self.count(bytes.len()).raw(bytes)
    }

    /// Appends what `write` appends as one blob.
    pub fn blob_of(&mut self, write: impl FnOnce(&mut Self)) -> &mut Self {
        let start = self.count(0).0.len();
        write(self);
        let (before, blob) = self.0.split_at_mut(start);
        if let Some(length) = before.last_chunk_mut() {
            *length = u32::try_from(blob.len()).unwrap_or(u32::MAX).to_be_bytes();
        }
        self
    }

    pub fn text(&mut self, text: &str) -> &mut Self {
        self.blob(text.as_bytes())
    }

    pub fn optional_text(&mut self, text: Option<&str>) -> &mut Self {
        match text {
            Some(text) => self.u8(1).text(text),
            None => self.u8(0),
        }
    }

    pub fn finish(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stored rows depend on these bytes.
    const ROW: &[u8] =
        b"\x07\x01\xff\xfe\0\0\0\x03\xff\xff\xff\xff\xff\xff\xff\xfc\0\0\0\0\0\0\0\x05\x01\0\0\0\x02ab\0";

    type Fields<'a> = (u8, i16, i32, i64, u64, Option<&'a str>, Option<&'a str>);

    fn read(row: &[u8]) -> Option<Fields<'_>> {
        let mut from = RowReader::versioned(row, 7)?;
        Some((
            from.u8()?,
            from.i16()?,
            from.i32()?,
            from.i64()?,
            from.u64()?,
            from.optional_text()?,
            from.optional_text()?,
        ))
    }

    #[test]
    fn a_row_reads_back_and_no_prefix_of_it_does() {
        let mut out = RowWriter::versioned(7);
        out.u8(1).i16(-2).i32(3).i64(-4).u64(5).optional_text(Some("ab")).optional_text(None);
        assert_eq!(out.finish(), ROW);
        assert_eq!(read(ROW), Some((1, -2, 3, -4, 5, Some("ab"), None)));
        for length in 0..ROW.len() {
            assert_eq!(read(&ROW[..length]), None, "{length}");
        }
    }

    #[test]
    fn invalid_values_are_refused() {
        assert!(RowReader::versioned(ROW, 8).is_none());
        assert_eq!(RowReader::new(b"\xff\xff\xff\xffa").blob(), None);
        assert_eq!(RowReader::new(b"\0\0\0\x01\xff").text(), None);
        assert_eq!(RowReader::new(b"\x02\0\0\0\0").optional_text(), None);
        assert_eq!(RowReader::new(b"\xff\xff").short_text(), None);
        assert_eq!(RowReader::new(b"\0\x01ab").short_text(), Some("a"));
    }
}
