//! The records of a batch as a stream of bytes, compressed or not, taken one after the other.
//!
//! Records are never unpacked as a whole: a window of them is kept, so what a batch unpacks to costs time alone. How
//! much time and memory that may be is said by a [`CodecBudget`] (P8).

use std::io::Read;

use flate2::bufread::MultiGzDecoder;
use lz4_flex::frame::FrameDecoder;

/// Why records cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordsError {
    /// The codec number is none of the five (T-346).
    UnknownCodec,
    /// The compressed bytes are not of the codec they claim (T-346).
    Compression,
    /// They unpack to more, or need more memory to be unpacked, than the [`CodecBudget`] allows.
    OverBudget,
    /// A record has a wrong size or form, or there are too few bytes (T-336).
    Record,
}

/// How far the records of a batch are unpacked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CodecBudget {
    /// Bytes that are unpacked at most.
    pub output_bytes: usize,
    /// Binary logarithm of what a codec may hold at one time: zstd its window, snappy a block.
    pub window_log: u32,
}

/// Most that a batch may unpack to, 16 GiB: seconds of work. One megabyte of zstd holds 32 GiB at the very most, of any
/// other codec one.
const MAX_OUTPUT_BYTES: usize = 16 << 30;

/// Window of zstd's level 22, 128 MiB; Kafka's own decoder takes none that is larger.
const MAX_WINDOW_LOG: u32 = 27;

impl CodecBudget {
    /// What a thread may do that others wait for: some milliseconds. A window is memory only as far as it was filled, so
    /// any will do.
    pub const INLINE: Self = Self { output_bytes: 8 << 20, window_log: MAX_WINDOW_LOG };

    /// Much work in little memory: the window of every zstd level up to 19.
    pub const SMALL_WINDOW: Self = Self { output_bytes: MAX_OUTPUT_BYTES, window_log: 23 };

    /// All that is taken.
    pub const MAX: Self = Self { output_bytes: MAX_OUTPUT_BYTES, window_log: MAX_WINDOW_LOG };
}

const BUFFER_BYTES: usize = 16 * 1024;

/// What snappy in the framing of Java's clients begins with.
pub(super) const XERIAL_MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
const XERIAL_HEADER_BYTES: usize = 16;

/// Bytes taken in order.
pub(super) trait ByteSource {
    /// The next byte.
    fn byte(&mut self) -> Result<u8, RecordsError>;
    /// Passes over `count` bytes.
    fn skip(&mut self, count: usize) -> Result<(), RecordsError>;
    /// How many bytes were taken so far.
    fn taken(&self) -> usize;
    /// Whether nothing is left.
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

    /// The next `count` bytes themselves.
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

    #[inline]
    fn taken(&self) -> usize {
        self.whole.saturating_sub(self.rest.len())
    }

    fn is_spent(&mut self) -> Result<bool, RecordsError> {
        Ok(self.rest.is_empty())
    }
}

/// Records behind a codec: one window of unpacked bytes at a time.
pub(super) struct Decompressed<'a> {
    codec: Codec<'a>,
    window: Vec<u8>,
    at: usize,
    filled: usize,
    before_window: usize,
    reach: CodecBudget,
}

enum Codec<'a> {
    Gzip(Box<MultiGzDecoder<&'a [u8]>>),
    Snappy(Snappy<'a>),
    Lz4(Box<FrameDecoder<&'a [u8]>>),
    Zstd(Box<zstd::Decoder<'static, &'a [u8]>>),
}

impl<'a> Decompressed<'a> {
    /// A stream over `bytes`, packed with Kafka's codec 1 to 4. It ends with an error where `reach` does.
    pub(super) fn new(codec: i16, bytes: &'a [u8], reach: CodecBudget) -> Result<Self, RecordsError> {
        let codec = match codec {
            1 => Codec::Gzip(Box::new(MultiGzDecoder::new(bytes))),
            2 => Codec::Snappy(Snappy::new(bytes)?),
            3 => Codec::Lz4(Box::new(FrameDecoder::new(bytes))),
            4 => Codec::Zstd(Box::new(zstd_decoder(bytes, reach.window_log)?)),
            _ => return Err(RecordsError::UnknownCodec),
        };
        Ok(Self { codec, window: Vec::new(), at: 0, filled: 0, before_window: 0, reach })
    }

    /// Puts the next unpacked bytes into the window; `false` at the end.
    fn fill(&mut self) -> Result<bool, RecordsError> {
        self.before_window = self.before_window.saturating_add(self.filled);
        self.at = 0;
        self.filled = 0;
        let left = self.reach.output_bytes.checked_sub(self.before_window).ok_or(RecordsError::OverBudget)?;
        let filled = match &mut self.codec {
            Codec::Gzip(decoder) => read_into(decoder.as_mut(), &mut self.window),
            Codec::Lz4(decoder) => read_into(decoder.as_mut(), &mut self.window),
            // zstd says only by its text that a window is too large for it, and a later frame may be the one that has it.
            Codec::Zstd(decoder) => read_into(decoder.as_mut(), &mut self.window).map_err(|broken| {
                if self.reach.window_log < MAX_WINDOW_LOG { RecordsError::OverBudget } else { broken }
            }),
            Codec::Snappy(blocks) => blocks.next_block(&mut self.window, left.min(1 << self.reach.window_log)),
        }?;
        self.filled = filled;
        Ok(filled > 0)
    }

    /// The next unpacked bytes; `None` at the end.
    pub(super) fn piece(&mut self) -> Result<Option<&[u8]>, RecordsError> {
        if self.left() == 0 && !self.fill()? {
            return Ok(None);
        }
        let piece = self.window.get(self.at..self.filled);
        self.at = self.filled;
        Ok(piece)
    }

    /// What it may still unpack.
    pub(super) fn budget_left(&self) -> CodecBudget {
        let unpacked = self.before_window.saturating_add(self.filled);
        CodecBudget { output_bytes: self.reach.output_bytes.saturating_sub(unpacked), ..self.reach }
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

    fn taken(&self) -> usize {
        self.before_window.saturating_add(self.at)
    }

    fn is_spent(&mut self) -> Result<bool, RecordsError> {
        Ok(self.left() == 0 && !self.fill()?)
    }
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

/// Snappy, which has no stream of its own: either one bare block, or the blocks of the framing that Java's clients use.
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

    /// Unpacks blocks until one is not empty; 0 at the end.
    fn next_block(&mut self, window: &mut Vec<u8>, most: usize) -> Result<usize, RecordsError> {
        while !self.rest.is_empty() {
            let block = self.cut()?;
            let size = snap::raw::decompress_len(block).map_err(|_| RecordsError::Compression)?;
            // Three bytes stand for 64 at the most, so a claim far above that is a lie, told to make us allocate.
            if size > block.len().saturating_mul(32) {
                return Err(RecordsError::Compression);
            }
            if size > most {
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
