//! Reads the records of a batch as a byte stream, decompressing them if necessary.
//!
//! Only one window of output is in memory at a time, so a large decompressed size costs time but not memory. A
//! [`CodecBudget`] bounds both.

use std::io::Read;

use flate2::bufread::MultiGzDecoder;
use lz4_flex::frame::FrameDecoder;

/// Why records cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordsError {
    /// The codec id is not 0 to 4 (T-346).
    UnknownCodec,
    /// The bytes are not valid for the declared codec (T-346).
    Compression,
    /// Decompression needs more output or memory than the [`CodecBudget`] allows.
    OverBudget,
    /// A record is malformed or truncated (T-336).
    Record,
}

/// The limits on decompressing a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CodecBudget {
    /// The maximum decompressed size.
    pub output_bytes: usize,
    /// The base-2 logarithm of the largest zstd window or snappy block.
    pub window_log: u32,
}

/// 16 GiB takes seconds to decompress. One megabyte expands to at most 32 GiB with zstd, or 1 GiB with other codecs.
const MAX_OUTPUT_BYTES: usize = 16 << 30;

/// 128 MiB is the window of zstd level 22, and the largest that Kafka's decoder accepts.
const MAX_WINDOW_LOG: u32 = 27;

impl CodecBudget {
    /// A few milliseconds of work, for threads that must not block. Any window is allowed, because only the filled part
    /// of it uses memory.
    pub const INLINE: Self = Self { output_bytes: 8 << 20, window_log: MAX_WINDOW_LOG };

    /// A fraction of a millisecond, for the thread that all connections share.
    pub const BRIEF: Self = Self { output_bytes: 64 << 10, ..Self::INLINE };

    /// The maximum output in little memory. The window covers zstd levels up to 19.
    pub const SMALL_WINDOW: Self = Self { output_bytes: MAX_OUTPUT_BYTES, window_log: 23 };

    /// The largest budget that any batch gets.
    pub const MAX: Self = Self { output_bytes: MAX_OUTPUT_BYTES, window_log: MAX_WINDOW_LOG };
}

const BUFFER_BYTES: usize = 16 * 1024;

/// The first bytes of the snappy framing that Java clients use.
pub(super) const XERIAL_MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
const XERIAL_HEADER_BYTES: usize = 16;

/// A sequential reader of record bytes.
pub(super) trait ByteSource {
    fn byte(&mut self) -> Result<u8, RecordsError>;
    fn skip(&mut self, count: usize) -> Result<(), RecordsError>;
    /// Passes the next `count` bytes to `take`, in one or more pieces.
    fn pieces<E: From<RecordsError>>(
        &mut self,
        count: usize,
        take: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E>;
    /// Returns the number of bytes consumed so far.
    fn taken(&self) -> usize;
    /// Whether the stream is at its end.
    fn is_spent(&mut self) -> Result<bool, RecordsError>;
}

/// Records that are not compressed.
pub(super) struct Plain<'a> {
    rest: &'a [u8],
    whole: usize,
}

impl<'a> Plain<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, whole: bytes.len() }
    }

    pub(super) fn take(&mut self, count: usize) -> Result<&'a [u8], RecordsError> {
        let (front, rest) = self.rest.split_at_checked(count).ok_or(RecordsError::Record)?;
        self.rest = rest;
        Ok(front)
    }
}

impl ByteSource for Plain<'_> {
    #[inline]
    fn byte(&mut self) -> Result<u8, RecordsError> {
        let (&first, rest) = self.rest.split_first().ok_or(RecordsError::Record)?;
        self.rest = rest;
        Ok(first)
    }

    #[inline]
    fn skip(&mut self, count: usize) -> Result<(), RecordsError> {
        self.rest = self.rest.get(count..).ok_or(RecordsError::Record)?;
        Ok(())
    }

    fn pieces<E: From<RecordsError>>(
        &mut self,
        count: usize,
        mut take: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        take(self.take(count)?)
    }

    #[inline]
    fn taken(&self) -> usize {
        self.whole.saturating_sub(self.rest.len())
    }

    fn is_spent(&mut self) -> Result<bool, RecordsError> {
        Ok(self.rest.is_empty())
    }
}

/// Compressed records, decompressed one window at a time.
pub(super) struct Decompressed<'a> {
    codec: Codec<'a>,
    window: Vec<u8>,
    at: usize,
    filled: usize,
    before_window: usize,
    budget: CodecBudget,
}

enum Codec<'a> {
    Gzip(Box<MultiGzDecoder<&'a [u8]>>),
    Snappy(Snappy<'a>),
    Lz4(Box<FrameDecoder<&'a [u8]>>),
    Zstd(Box<zstd::Decoder<'static, &'a [u8]>>),
}

impl<'a> Decompressed<'a> {
    /// Opens `bytes`, which are compressed with Kafka's codec 1 to 4. Reads fail once `budget` runs out.
    pub(super) fn new(codec: i16, bytes: &'a [u8], budget: CodecBudget) -> Result<Self, RecordsError> {
        let codec = match codec {
            1 => Codec::Gzip(Box::new(MultiGzDecoder::new(bytes))),
            2 => Codec::Snappy(Snappy::new(bytes)?),
            3 => Codec::Lz4(Box::new(FrameDecoder::new(bytes))),
            4 => Codec::Zstd(Box::new(zstd_decoder(bytes, budget.window_log)?)),
            _ => return Err(RecordsError::UnknownCodec),
        };
        Ok(Self { codec, window: Vec::new(), at: 0, filled: 0, before_window: 0, budget })
    }

    /// Decompresses the next window. Returns `false` at the end.
    fn fill(&mut self) -> Result<bool, RecordsError> {
        self.before_window = self.before_window.saturating_add(self.filled);
        self.at = 0;
        self.filled = 0;
        let left = self.budget.output_bytes.checked_sub(self.before_window).ok_or(RecordsError::OverBudget)?;
        let filled = match &mut self.codec {
            Codec::Gzip(decoder) => read_into(decoder.as_mut(), &mut self.window),
            Codec::Lz4(decoder) => read_into(decoder.as_mut(), &mut self.window),
            // zstd reports an oversized window only in its error text, and any frame can have one. So every error
            // counts as over budget until the largest window has been tried.
            Codec::Zstd(decoder) => read_into(decoder.as_mut(), &mut self.window).map_err(|broken| {
                if self.budget.window_log < MAX_WINDOW_LOG { RecordsError::OverBudget } else { broken }
            }),
            Codec::Snappy(blocks) => blocks.next_block(&mut self.window, left.min(1 << self.budget.window_log)),
        }?;
        self.filled = filled;
        Ok(filled > 0)
    }

    /// Returns the next decompressed chunk, or `None` at the end.
    pub(super) fn piece(&mut self) -> Result<Option<&[u8]>, RecordsError> {
        if self.left() == 0 && !self.fill()? {
            return Ok(None);
        }
        let piece = self.window.get(self.at..self.filled);
        self.at = self.filled;
        Ok(piece)
    }

    pub(super) fn budget_left(&self) -> CodecBudget {
        let decompressed = self.before_window.saturating_add(self.filled);
        CodecBudget { output_bytes: self.budget.output_bytes.saturating_sub(decompressed), ..self.budget }
    }

    fn left(&self) -> usize {
        self.filled.saturating_sub(self.at)
    }
}

impl ByteSource for Decompressed<'_> {
    #[inline]
    fn byte(&mut self) -> Result<u8, RecordsError> {
        if self.at >= self.filled && !self.fill()? {
            return Err(RecordsError::Record);
        }
        let byte = *self.window.get(self.at).ok_or(RecordsError::Record)?;
        self.at = self.at.saturating_add(1);
        Ok(byte)
    }

    fn skip(&mut self, count: usize) -> Result<(), RecordsError> {
        let mut count = count;
        while count > self.left() {
            count = count.saturating_sub(self.left());
            if !self.fill()? {
                return Err(RecordsError::Record);
            }
        }
        self.at = self.at.saturating_add(count);
        Ok(())
    }

    fn pieces<E: From<RecordsError>>(
        &mut self,
        mut count: usize,
        mut take: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        while count > 0 {
            if self.left() == 0 && !self.fill()? {
                return Err(RecordsError::Record.into());
            }
            let length = count.min(self.left());
            let end = self.at.saturating_add(length);
            take(self.window.get(self.at..end).ok_or(RecordsError::Record)?)?;
            self.at = end;
            count = count.saturating_sub(length);
        }
        Ok(())
    }

    fn taken(&self) -> usize {
        self.before_window.saturating_add(self.at)
    }

    fn is_spent(&mut self) -> Result<bool, RecordsError> {
        Ok(self.left() == 0 && !self.fill()?)
    }
}

/// Decompresses a payload that is compressed like the records of a batch, into at most `max_bytes`.
pub fn decompress_whole(codec: i16, bytes: &[u8], max_bytes: usize) -> Result<Vec<u8>, RecordsError> {
    let mut source = Decompressed::new(codec, bytes, CodecBudget { output_bytes: max_bytes, ..CodecBudget::INLINE })?;
    let mut whole = Vec::new();
    while let Some(piece) = source.piece()? {
        if whole.len().saturating_add(piece.len()) > max_bytes {
            return Err(RecordsError::OverBudget);
        }
        whole.extend_from_slice(piece);
    }
    Ok(whole)
}

fn zstd_decoder(bytes: &[u8], window_log: u32) -> Result<zstd::Decoder<'static, &[u8]>, RecordsError> {
    let mut decoder = zstd::Decoder::with_buffer(bytes).map_err(|_| RecordsError::Compression)?;
    decoder.window_log_max(window_log).map_err(|_| RecordsError::Compression)?;
    Ok(decoder)
}

fn read_into(decoder: &mut impl Read, window: &mut Vec<u8>) -> Result<usize, RecordsError> {
    window.resize(BUFFER_BYTES, 0);
    decoder.read(window).map_err(|_| RecordsError::Compression)
}

/// Reads either one raw snappy block or the framed blocks that Java clients write.
struct Snappy<'a> {
    rest: &'a [u8],
    framed: bool,
}

impl<'a> Snappy<'a> {
    fn new(bytes: &'a [u8]) -> Result<Self, RecordsError> {
        if !bytes.starts_with(&XERIAL_MAGIC) {
            return Ok(Self { rest: bytes, framed: false });
        }
        let rest = bytes.get(XERIAL_HEADER_BYTES..).ok_or(RecordsError::Compression)?;
        Ok(Self { rest, framed: true })
    }

    /// Decompresses the next non-empty block and returns its size, or 0 at the end.
    fn next_block(&mut self, window: &mut Vec<u8>, limit: usize) -> Result<usize, RecordsError> {
        while !self.rest.is_empty() {
            let block = self.cut()?;
            let size = snap::raw::decompress_len(block).map_err(|_| RecordsError::Compression)?;
            // Three bytes expand to at most 64, so a far larger declared size is invalid and must not be allocated.
            if size > block.len().saturating_mul(32) {
                return Err(RecordsError::Compression);
            }
            if size > limit {
                return Err(RecordsError::OverBudget);
            }
            window.resize(size, 0);
            let filled = snap::raw::Decoder::new().decompress(block, window).map_err(|_| RecordsError::Compression)?;
            if filled > 0 {
                return Ok(filled);
            }
        }
        Ok(0)
    }

    fn cut(&mut self) -> Result<&'a [u8], RecordsError> {
        if !self.framed {
            return Ok(std::mem::take(&mut self.rest));
        }
        let (length, rest) = self.rest.split_first_chunk::<4>().ok_or(RecordsError::Compression)?;
        let length = usize::try_from(i32::from_be_bytes(*length)).map_err(|_| RecordsError::Compression)?;
        let (block, rest) = rest.split_at_checked(length).ok_or(RecordsError::Compression)?;
        self.rest = rest;
        Ok(block)
    }
}
