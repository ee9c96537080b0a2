//! The encoding of frames and entries, as described in docs/contributing/format.md.

use bytes::{Buf, BufMut};

use oncelog_engine::PartitionId;
use oncelog_engine::batch::{BatchPieces, BatchWithOffsets};
use oncelog_engine::fields::RowReader;

use crate::log::LogPosition;

/// Frames are padded to whole blocks, so a block with acknowledged bytes is not written again while it is needed.
pub const BLOCK_BYTES: usize = 4096;
pub(super) const HEADER_BYTES: usize = 44;
/// The size of a log entry without its batches.
pub(super) const END_BYTES: usize = ENTRY_HEADER_BYTES + 32;

const MAGIC: &[u8; 4] = b"OnJn";
const ENTRY_HEADER_BYTES: usize = 5;
const ROWS: u8 = 1;
const LOG: u8 = 2;

/// What one turn adds to the journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JournalEntry<B> {
    /// Commits of `meta.db`, in the store's own encoding.
    Rows(B),
    /// A log is durable up to `end`.
    Log {
        part: PartitionId,
        /// The position after the last batch.
        end: LogPosition,
        /// The bytes that precede `end`. They are left out if the segment itself was flushed.
        batches: B,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FrameHeader {
    /// A secret that is chosen at each startup and stored in `meta.db`. It keeps replay from accepting a frame of an
    /// earlier run, or a client's record that looks like a frame.
    pub(super) id: u64,
    /// The frame's sequence number, which begins at 1 after each startup.
    pub(super) number: u64,
    /// The number of the first frame in this half.
    pub(super) first: u64,
    /// Frames up to this number were settled when this one was written.
    pub(super) settled: u64,
}

/// The bytes of an entry.
pub trait EntryContent {
    fn size(&self) -> usize;

    fn copy_to(&self, out: &mut Vec<u8>);
}

impl<B: AsRef<[u8]>> EntryContent for B {
    fn size(&self) -> usize {
        self.as_ref().len()
    }

    fn copy_to(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.as_ref());
    }
}

/// The bytes of a queued entry. Batches stay in the memory of their requests until they are copied into a frame.
pub(super) enum Held {
    Bytes(Vec<u8>),
    Batches { batches: Vec<BatchWithOffsets>, size: usize },
}

impl EntryContent for Held {
    fn size(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::Batches { size, .. } => *size,
        }
    }

    fn copy_to(&self, out: &mut Vec<u8>) {
        match self {
            Self::Bytes(bytes) => out.extend_from_slice(bytes),
            Self::Batches { batches, .. } => {
                for batch in batches {
                    let [head, records] = batch.pieces();
                    out.extend_from_slice(head);
                    out.extend_from_slice(records);
                }
            }
        }
    }
}

impl<B: EntryContent> JournalEntry<B> {
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Rows(redo) => ENTRY_HEADER_BYTES + redo.size(),
            Self::Log { batches, .. } => END_BYTES + batches.size(),
        }
    }

    /// Whether it holds more than a log's end.
    pub(super) fn has_content(&self) -> bool {
        let (Self::Rows(content) | Self::Log { batches: content, .. }) = self;
        content.size() > 0
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.put_u8(if matches!(self, Self::Rows(_)) { ROWS } else { LOG });
        out.put_u32(u32::try_from(self.size() - ENTRY_HEADER_BYTES).unwrap_or(u32::MAX));
        match self {
            Self::Rows(redo) => redo.copy_to(out),
            Self::Log { part, end, batches } => {
                out.put_i64(part.0);
                out.put_i64(end.base);
                out.put_u64(end.pos);
                out.put_i64(end.offset);
                batches.copy_to(out);
            }
        }
    }
}

/// Takes one entry from the front of a frame's content.
pub(super) fn decode_entry<'a>(content: &mut &'a [u8]) -> Option<JournalEntry<&'a [u8]>> {
    let mut reader = RowReader::new(content);
    let kind = reader.u8()?;
    let mut body = RowReader::new(reader.blob()?);
    *content = reader.rest();
    match kind {
        ROWS => Some(JournalEntry::Rows(body.rest())),
        LOG => {
            let part = PartitionId(body.i64()?);
            let base = body.i64()?;
            let end = LogPosition { base, pos: body.u64()?, offset: body.i64()? };
            (body.rest().len() as u64 <= end.pos).then_some(JournalEntry::Log { part, end, batches: body.rest() })
        }
        _ => None,
    }
}

pub(super) fn content_bytes<B: EntryContent>(entries: &[JournalEntry<B>]) -> usize {
    entries.iter().map(JournalEntry::size).sum()
}

/// Returns the size of a frame in its file, including header and padding.
pub(super) fn frame_bytes(content_bytes: usize) -> usize {
    (HEADER_BYTES + content_bytes).next_multiple_of(BLOCK_BYTES)
}

/// Encodes a frame at an address in `buffer` that suits direct I/O.
pub(super) fn encode<'a, B: EntryContent>(
    header: FrameHeader,
    entries: &[JournalEntry<B>],
    buffer: &'a mut Vec<u8>,
) -> &'a [u8] {
    let content_bytes = content_bytes(entries);
    let start = align(buffer, frame_bytes(content_bytes));
    buffer.put_slice(MAGIC);
    buffer.put_u32(0);
    for field in [header.id, header.number, header.first, header.settled] {
        buffer.put_u64(field);
    }
    buffer.put_u32(u32::try_from(content_bytes).unwrap_or(u32::MAX));
    for entry in entries {
        entry.encode(buffer);
    }
    let (_, covered) = buffer.split_at(start + 8);
    let checksum = crc32c::crc32c(covered);
    let (_, mut field) = buffer.split_at_mut(start + 4);
    field.put_u32(checksum);
    buffer.resize(start + frame_bytes(content_bytes), 0);
    let (_, written) = buffer.split_at(start);
    written
}

/// Reserves capacity for `bytes`, pads the buffer up to the first aligned address, and returns that index.
pub(super) fn align(buffer: &mut Vec<u8>, bytes: usize) -> usize {
    // The padding is never written, so it may keep its old bytes.
    buffer.truncate(BLOCK_BYTES);
    buffer.reserve(bytes + BLOCK_BYTES - buffer.len());
    buffer.resize(buffer.as_ptr().align_offset(BLOCK_BYTES), 0);
    buffer.len()
}

/// Returns the header at the front of `bytes` and the length of its content. Neither is verified yet.
pub(super) fn decode_header(bytes: &[u8]) -> Option<(FrameHeader, usize)> {
    let mut fields = bytes.get(..HEADER_BYTES)?.strip_prefix(MAGIC)?.get(4..)?;
    let [id, number, first, settled] = std::array::from_fn(|_| fields.get_u64());
    Some((FrameHeader { id, number, first, settled }, fields.get_u32() as usize))
}

/// `frame` must be a header and its content, without padding.
pub(super) fn checksum_matches(frame: &[u8]) -> bool {
    frame.split_at_checked(8).is_some_and(|(front, summed)| front.ends_with(&crc32c::crc32c(summed).to_be_bytes()))
}
