//! Recompresses a batch with its topic's `compression.type` (T-344).
//!
//! The records are streamed from one codec to the other. In the header, only the codec, length and checksum change.

use std::io::{self, Write};

use flate2::write::GzEncoder;
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

use super::decompress::{CodecBudget, Decompressed, RecordsError, XERIAL_MAGIC};
use super::{BatchHeader, HEADER_BYTES, LENGTH_PREFIX_BYTES, checksum, field, put};

pub(super) const CODEC: i16 = 0x7;

/// The snappy block size that Java clients use.
const SNAPPY_BLOCK_BYTES: usize = 32 * 1024;

/// The version and minimum compatible version of the snappy framing.
const XERIAL_VERSIONS: [u8; 8] = [0, 0, 0, 1, 0, 0, 0, 1];

/// A 1 MiB window keeps zstd at about 20 MiB of memory at any level.
const ZSTD_WINDOW_LOG: u32 = 20;

/// A topic's `compression.type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CompressionType {
    /// The value `producer`, which keeps the producer's codec.
    #[default]
    AsSent,
    Uncompressed,
    /// Holds the level, or `None` for gzip's default.
    Gzip(Option<u32>),
    Snappy,
    Lz4,
    /// Holds the level.
    Zstd(i32),
}

impl CompressionType {
    /// Returns the type that writes Kafka's `codec` at its default level.
    pub(super) fn of_codec(codec: i16) -> Self {
        match codec {
            1 => Self::Gzip(None),
            2 => Self::Snappy,
            3 => Self::Lz4,
            4 => Self::Zstd(zstd::DEFAULT_COMPRESSION_LEVEL),
            _ => Self::Uncompressed,
        }
    }

    /// Returns the codec to recompress with, or `None` if a batch with `codec` is stored unchanged.
    pub fn instead_of(self, codec: i16) -> Option<i16> {
        let wanted = match self {
            Self::AsSent => return None,
            Self::Uncompressed => 0,
            Self::Gzip(_) => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            Self::Zstd(_) => 4,
        };
        Some(wanted).filter(|wanted| *wanted != codec)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecompressedBatch {
    Batch(Vec<u8>),
    /// The result would exceed the size limit.
    TooLarge,
}

/// Recompresses one complete, validated batch into at most `max_bytes`. A batch that already has the right codec is
/// returned unchanged. Fails if the records cannot be decompressed within `budget`.
pub fn recompress(
    batch: &[u8],
    compression: CompressionType,
    max_bytes: usize,
    budget: CodecBudget,
) -> Result<RecompressedBatch, RecordsError> {
    let header = BatchHeader::read(batch).ok_or(RecordsError::Record)?;
    let Some(codec) = compression.instead_of(header.codec()) else {
        return Ok(RecompressedBatch::Batch(batch.to_vec()));
    };
    let (front, payload) = batch.split_at_checked(HEADER_BYTES).ok_or(RecordsError::Record)?;
    let mut records = match header.codec() {
        0 => Records::Plain(payload),
        compressed => Records::Compressed(Box::new(Decompressed::new(compressed, payload, budget)?)),
    };
    let sink = Bounded { bytes: front.to_vec(), max_bytes };
    let mut bytes = match encode(compression, &mut |to| records.copy(to), sink) {
        Ok(sink) => sink.bytes,
        Err(Stopped::Broken(broken)) => return Err(broken),
        // A write to memory fails only at the size limit.
        Err(Stopped::Full) => return Ok(RecompressedBatch::TooLarge),
    };
    let Ok(length) = i32::try_from(bytes.len().saturating_sub(LENGTH_PREFIX_BYTES)) else {
        return Ok(RecompressedBatch::TooLarge);
    };
    put(&mut bytes, 8, &length.to_be_bytes());
    let attributes = field(&bytes, 21).map_or(0, i16::from_be_bytes);
    put(&mut bytes, 21, &(attributes & !CODEC | codec).to_be_bytes());
    let crc = checksum(&bytes);
    put(&mut bytes, 17, &crc.to_be_bytes());
    Ok(RecompressedBatch::Batch(bytes))
}

pub(super) enum Stopped {
    Full,
    Broken(RecordsError),
}

impl From<io::Error> for Stopped {
    fn from(_: io::Error) -> Self {
        Self::Full
    }
}

impl From<RecordsError> for Stopped {
    fn from(broken: RecordsError) -> Self {
        Self::Broken(broken)
    }
}

/// Compresses what `write` produces, and appends it to `sink`.
pub(super) fn encode(
    compression: CompressionType,
    write: &mut dyn FnMut(&mut dyn Write) -> Result<(), Stopped>,
    sink: Bounded,
) -> Result<Bounded, Stopped> {
    match compression {
        CompressionType::AsSent | CompressionType::Uncompressed => {
            let mut sink = sink;
            write(&mut sink)?;
            Ok(sink)
        }
        CompressionType::Gzip(level) => {
            let level = level.map_or_else(flate2::Compression::default, flate2::Compression::new);
            let mut encoder = GzEncoder::new(sink, level);
            write(&mut encoder)?;
            Ok(encoder.finish()?)
        }
        CompressionType::Snappy => {
            let mut encoder = Xerial::new(sink)?;
            write(&mut encoder)?;
            Ok(encoder.finish()?)
        }
        CompressionType::Lz4 => {
            // Java clients cannot read linked blocks.
            let frame = FrameInfo::new().block_size(BlockSize::Max64KB).block_mode(BlockMode::Independent);
            let mut encoder = FrameEncoder::with_frame_info(frame, sink);
            write(&mut encoder)?;
            encoder.finish().map_err(|_| Stopped::Full)
        }
        CompressionType::Zstd(level) => {
            let mut encoder = zstd::Encoder::new(sink, level)?;
            encoder.window_log(ZSTD_WINDOW_LOG)?;
            write(&mut encoder)?;
            Ok(encoder.finish()?)
        }
    }
}

/// The input records as a byte stream.
enum Records<'a> {
    Plain(&'a [u8]),
    Compressed(Box<Decompressed<'a>>),
}

impl Records<'_> {
    fn copy(&mut self, to: &mut dyn Write) -> Result<(), Stopped> {
        match self {
            Self::Plain(bytes) => to.write_all(bytes)?,
            Self::Compressed(source) => {
                while let Some(piece) = source.piece()? {
                    to.write_all(piece)?;
                }
            }
        }
        Ok(())
    }
}

/// An output buffer with a size limit.
pub(super) struct Bounded {
    pub(super) bytes: Vec<u8>,
    pub(super) max_bytes: usize,
}

impl Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.bytes.len().saturating_add(bytes.len()) > self.max_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes the xerial snappy framing that Kafka clients read. The `snap` crate implements a different framing.
struct Xerial {
    sink: Bounded,
    block: Vec<u8>,
    encoder: snap::raw::Encoder,
}

impl Xerial {
    fn new(mut sink: Bounded) -> io::Result<Self> {
        sink.write_all(&XERIAL_MAGIC)?;
        sink.write_all(&XERIAL_VERSIONS)?;
        Ok(Self { sink, block: Vec::with_capacity(SNAPPY_BLOCK_BYTES), encoder: snap::raw::Encoder::new() })
    }

    fn end_block(&mut self) -> io::Result<()> {
        if self.block.is_empty() {
            return Ok(());
        }
        let compressed = self.encoder.compress_vec(&self.block)?;
        let length = i32::try_from(compressed.len()).map_err(io::Error::other)?;
        self.sink.write_all(&length.to_be_bytes())?;
        self.sink.write_all(&compressed)?;
        self.block.clear();
        Ok(())
    }

    fn finish(mut self) -> io::Result<Bounded> {
        self.end_block()?;
        Ok(self.sink)
    }
}

impl Write for Xerial {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let capacity = SNAPPY_BLOCK_BYTES.saturating_sub(self.block.len());
        let taken = bytes.get(..capacity).unwrap_or(bytes);
        self.block.extend_from_slice(taken);
        if self.block.len() >= SNAPPY_BLOCK_BYTES {
            self.end_block()?;
        }
        Ok(taken.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
