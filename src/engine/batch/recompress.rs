//! Recompresses a batch with the codec that its topic wants (`compression.type`, T-344).
//!
//! The records go from one codec to the other as a stream. The header keeps everything but the codec, the length and the
//! checksum.

use std::io::{self, Write};

use flate2::write::GzEncoder;
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

use super::decompress::{CodecBudget, Decompressed, RecordsError, XERIAL_MAGIC};
use super::{HEADER_BYTES, Header, LENGTH_PREFIX_BYTES, checksum, field, put};

const CODEC: i16 = 0x7;

/// Records that one block of snappy holds, as Java's clients cut them.
const SNAPPY_BLOCK_BYTES: usize = 32 * 1024;

/// Version and least compatible version of snappy's framing.
const XERIAL_VERSIONS: [u8; 8] = [0, 0, 0, 1, 0, 0, 0, 1];

/// Window of zstd, 1 MiB: at any level a batch is packed in some 20 MiB of memory.
const ZSTD_WINDOW_LOG: u32 = 20;

/// How a topic's batches are packed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CompressionType {
    /// As their producers packed them.
    #[default]
    AsSent,
    /// Not at all.
    Uncompressed,
    /// With gzip, at this level; none for its own default.
    Gzip(Option<u32>),
    /// With snappy.
    Snappy,
    /// With lz4.
    Lz4,
    /// With zstd, at this level.
    Zstd(i32),
}

impl CompressionType {
    /// The codec to store a batch with that came with another one.
    #[must_use]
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

/// What came of recompressing a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Recompressed {
    /// The whole batch.
    Batch(Vec<u8>),
    /// It would have more bytes than allowed.
    TooLarge,
}

/// Packs one whole batch, which has been checked, as `packing` says, into `most_bytes` at the most. A batch that has the
/// codec already stays as it is.
///
/// # Errors
/// The records cannot be unpacked within `reach`.
pub fn recompress(
    batch: &[u8],
    packing: CompressionType,
    most_bytes: usize,
    reach: CodecBudget,
) -> Result<Recompressed, RecordsError> {
    let header = Header::read(batch).ok_or(RecordsError::Record)?;
    let Some(codec) = packing.instead_of(header.codec()) else { return Ok(Recompressed::Batch(batch.to_vec())) };
    let (front, payload) = batch.split_at_checked(HEADER_BYTES).ok_or(RecordsError::Record)?;
    let mut records = match header.codec() {
        0 => Records::Plain(payload),
        packed => Records::Packed(Box::new(Decompressed::new(packed, payload, reach)?)),
    };
    let sink = Bounded { bytes: front.to_vec(), most_bytes };
    let mut bytes = match write_all(packing, &mut records, sink) {
        Ok(sink) => sink.bytes,
        Err(Stopped::Broken(broken)) => return Err(broken),
        // Nothing else can be wrong with writing into memory.
        Err(Stopped::Full) => return Ok(Recompressed::TooLarge),
    };
    let Ok(length) = i32::try_from(bytes.len().saturating_sub(LENGTH_PREFIX_BYTES)) else {
        return Ok(Recompressed::TooLarge);
    };
    put(&mut bytes, 8, &length.to_be_bytes());
    let attributes = field(&bytes, 21).map_or(0, i16::from_be_bytes);
    put(&mut bytes, 21, &(attributes & !CODEC | codec).to_be_bytes());
    let crc = checksum(&bytes);
    put(&mut bytes, 17, &crc.to_be_bytes());
    Ok(Recompressed::Batch(bytes))
}

/// Why packing ended early.
enum Stopped {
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

fn write_all(packing: CompressionType, records: &mut Records<'_>, sink: Bounded) -> Result<Bounded, Stopped> {
    match packing {
        CompressionType::AsSent | CompressionType::Uncompressed => {
            let mut sink = sink;
            records.copy(&mut sink)?;
            Ok(sink)
        }
        CompressionType::Gzip(level) => {
            let level = level.map_or_else(flate2::Compression::default, flate2::Compression::new);
            let mut encoder = GzEncoder::new(sink, level);
            records.copy(&mut encoder)?;
            Ok(encoder.finish()?)
        }
        CompressionType::Snappy => {
            let mut encoder = Xerial::new(sink)?;
            records.copy(&mut encoder)?;
            Ok(encoder.finish()?)
        }
        CompressionType::Lz4 => {
            // Java's clients read no blocks that need the one before.
            let frame = FrameInfo::new().block_size(BlockSize::Max64KB).block_mode(BlockMode::Independent);
            let mut encoder = FrameEncoder::with_frame_info(frame, sink);
            records.copy(&mut encoder)?;
            encoder.finish().map_err(|_| Stopped::Full)
        }
        CompressionType::Zstd(level) => {
            let mut encoder = zstd::Encoder::new(sink, level)?;
            encoder.window_log(ZSTD_WINDOW_LOG)?;
            records.copy(&mut encoder)?;
            Ok(encoder.finish()?)
        }
    }
}

/// Records as bytes, one piece after the other.
enum Records<'a> {
    Plain(&'a [u8]),
    Packed(Box<Decompressed<'a>>),
}

impl Records<'_> {
    fn copy(&mut self, to: &mut impl Write) -> Result<(), Stopped> {
        match self {
            Self::Plain(bytes) => to.write_all(bytes)?,
            Self::Packed(source) => {
                while let Some(piece) = source.piece()? {
                    to.write_all(piece)?;
                }
            }
        }
        Ok(())
    }
}

/// Memory that takes so much and no more.
struct Bounded {
    bytes: Vec<u8>,
    most_bytes: usize,
}

impl Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.bytes.len().saturating_add(bytes.len()) > self.most_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Snappy in the framing that every Kafka client reads; the crate has only another one.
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
        let packed = self.encoder.compress_vec(&self.block)?;
        let length = i32::try_from(packed.len()).map_err(io::Error::other)?;
        self.sink.write_all(&length.to_be_bytes())?;
        self.sink.write_all(&packed)?;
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
        let room = SNAPPY_BLOCK_BYTES.saturating_sub(self.block.len());
        let taken = bytes.get(..room).unwrap_or(bytes);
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
