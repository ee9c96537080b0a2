//! Encodes the frames of the cluster's journal. docs/contributing/format.md describes the bytes.

use std::fmt;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::fields::{RowReader, RowWriter};
use oncelog_store::StoreError;
use oncelog_store::meta::RowFormat;

use crate::services::backend::{FramePosition, FrameRow};

/// One number for frames, manifests, statements and files. A new kind of any of them needs a new format.
pub const FORMAT: u8 = RowFormat::LATEST.of_cluster();

/// Returns a warning for a cluster that still writes an earlier format.
pub fn outdated_format(format: u8) -> Option<String> {
    let lacks = if format < RowFormat::Release070.of_cluster() {
        "the history lacks resets and takeovers, and each new leader sets the configs of declared topics back to create_topics"
    } else {
        "it cannot store all that this release can"
    };
    (format < FORMAT).then(|| {
        format!(
            "the cluster writes format {format}, in which {lacks}: run `oncelog cluster upgrade` once you no longer need to \
             go back to the earlier release"
        )
    })
}

/// The first format with pages.
pub(crate) const PAGED: u8 = 2;
const LEADER: &str = "the cluster's leader";
const UPGRADE: &str = "start a newer release";

/// Identifies a file across renames. It is never used again.
pub type FileNumber = u64;

/// The name of an object with pieces. Later names are higher, also across leaders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct ObjectName {
    /// The number of the frame with the uploader's claim.
    pub(crate) claim: i64,
    pub(crate) counter: i64,
    pub(crate) writer: i64,
}

/// A range of one file in an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Piece {
    /// Where its first byte is in the file.
    pub(crate) at: u64,
    pub(crate) length: u32,
    pub(crate) crc: u32,
    pub(crate) object: ObjectName,
    /// Where its first byte is in the object.
    pub(crate) offset: u32,
    pub(crate) object_bytes: u32,
}

/// Bytes that describe the state, and that many checkpoints may share. Two objects have them, at the same offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Page {
    pub(crate) piece: Piece,
    pub(crate) copy: ObjectName,
}

/// A page that lists consecutive pieces of one file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PiecePage {
    pub(crate) page: Page,
    /// The bytes of the file that its pieces cover.
    pub(crate) covered: Range<u64>,
    /// The lowest and the highest object of its pieces.
    pub(crate) objects: RangeInclusive<ObjectName>,
}

/// Where the bucket has a range of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum BucketPlace {
    Piece(Piece),
    Page(Arc<PiecePage>),
}

/// A checkpoint that garbage collection keeps whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetainedCheckpoint {
    pub at: FramePosition,
    pub wall_ms: i64,
    /// A later state names only this checkpoint's objects, those of a later root, and objects from this name on.
    pub(crate) floor: ObjectName,
    /// A restore wrote it, so it does not follow from the checkpoint before it.
    pub is_root: bool,
}

/// One change. Paths have the form `directory/name`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Entry {
    /// One commit of the coordinator.
    Rows(Vec<u8>),
    CreateDir(String),
    RemoveDir(String),
    /// Replaces a file that has this path.
    Create {
        file: FileNumber,
        path: String,
        wall_ms: i64,
    },
    /// Moves a file or a directory.
    Rename {
        from: String,
        to: String,
    },
    Remove(String),
    /// Appends to a file.
    Write {
        file: FileNumber,
        at: u64,
        bytes: Bytes,
        wall_ms: i64,
    },
    Truncate {
        file: FileNumber,
        length: u64,
    },
    /// The bucket has these bytes of the file. They replace the pieces that they overlap, or extend the file.
    Stored {
        file: FileNumber,
        used: Range<u64>,
        piece: Piece,
    },
    /// The page replaces the pieces of these bytes, which were sent before.
    Paged {
        file: FileNumber,
        used: Range<u64>,
        page: Arc<PiecePage>,
    },
    /// The frame's writer leads from here on, and writes this format.
    Claim {
        node: i32,
        format: u8,
    },
    /// This is the writer's last frame.
    Resign,
    /// The retained checkpoints. From format 2 on it has only the newest, whose manifest lists the others.
    Checkpoints(Vec<RetainedCheckpoint>),
}

/// The entries of one row of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Frame {
    pub(crate) format: u8,
    /// The writer of the frame before.
    pub(crate) predecessor: i64,
    pub(crate) wall_ms: i64,
    /// The number of the newest frame that was confirmed when this one was formed.
    pub(crate) confirmed: i64,
    pub(crate) entries: Vec<Entry>,
}

impl fmt::Display for ObjectName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:020}-{:020}-{:020}", self.claim, self.counter, self.writer)
    }
}

/// Parses a name of three numbers.
pub(crate) fn numbers(name: &str) -> Option<[i64; 3]> {
    let number = |text: &str| text.parse().ok().filter(|_| text.len() == 20 && !text.starts_with('+'));
    name.split('-').map(number).collect::<Option<Vec<i64>>>()?.try_into().ok()
}

impl ObjectName {
    pub(crate) const HIGHEST: Self = Self { claim: i64::MAX, counter: i64::MAX, writer: i64::MAX };

    /// The lowest name above this one.
    pub(crate) fn successor(self) -> Self {
        Self { writer: self.writer.saturating_add(1), ..self }
    }

    pub(crate) fn parse(name: &str) -> Option<Self> {
        numbers(name).map(|[claim, counter, writer]| Self { claim, counter, writer })
    }

    fn encode(&self, out: &mut RowWriter) {
        out.i64(self.claim).i64(self.counter).i64(self.writer);
    }

    fn decode(from: &mut RowReader<'_>) -> Option<Self> {
        Some(Self { claim: from.i64()?, counter: from.i64()?, writer: from.i64()? })
    }
}

impl Piece {
    pub(crate) fn range(&self) -> Range<u64> {
        self.at..self.at.saturating_add(self.length.into())
    }

    pub(crate) fn range_in_object(&self) -> Range<u64> {
        u64::from(self.offset)..u64::from(self.offset) + u64::from(self.length)
    }

    /// Encodes the piece and the part of it that is in use.
    pub(crate) fn encode(&self, used: &Range<u64>, out: &mut RowWriter) {
        self.object.encode(out.u64(used.start).u64(used.end).u64(self.at));
        for number in [self.length, self.crc, self.offset, self.object_bytes] {
            out.raw(&number.to_be_bytes());
        }
    }

    pub(crate) fn decode(from: &mut RowReader<'_>) -> Option<(Range<u64>, Self)> {
        let used = from.u64()?..from.u64()?;
        let at = from.u64()?;
        let object = ObjectName::decode(from)?;
        let mut number = || from.array().map(u32::from_be_bytes);
        let piece = Self { at, object, length: number()?, crc: number()?, offset: number()?, object_bytes: number()? };
        (at <= used.start && used.end <= piece.range().end).then_some((used, piece))
    }
}

impl Page {
    /// The same bytes in both objects.
    pub(crate) fn pieces(&self) -> [Piece; 2] {
        [self.piece, Piece { object: self.copy, ..self.piece }]
    }

    pub(crate) fn encode(&self, out: &mut RowWriter) {
        self.piece.object.encode(out);
        self.copy.encode(out);
        for number in [self.piece.length, self.piece.crc, self.piece.offset, self.piece.object_bytes] {
            out.raw(&number.to_be_bytes());
        }
    }

    pub(crate) fn decode(from: &mut RowReader<'_>) -> Option<Self> {
        let object = ObjectName::decode(from)?;
        let copy = ObjectName::decode(from)?;
        let mut number = || from.array().map(u32::from_be_bytes);
        let piece =
            Piece { at: 0, object, length: number()?, crc: number()?, offset: number()?, object_bytes: number()? };
        Some(Self { piece, copy })
    }
}

impl PiecePage {
    /// Encodes the page and the part of it that is in use.
    pub(crate) fn encode(&self, used: &Range<u64>, out: &mut RowWriter) {
        self.page.encode(out.u64(used.start).u64(used.end).u64(self.covered.start).u64(self.covered.end));
        self.objects.start().encode(out);
        self.objects.end().encode(out);
    }

    pub(crate) fn decode(from: &mut RowReader<'_>) -> Option<(Range<u64>, Arc<Self>)> {
        let used = from.u64()?..from.u64()?;
        let covered = from.u64()?..from.u64()?;
        let page = Page::decode(from)?;
        let objects = ObjectName::decode(from)?..=ObjectName::decode(from)?;
        let is_valid = covered.start <= used.start && used.end <= covered.end && !objects.is_empty();
        is_valid.then(|| (used, Arc::new(Self { page, covered, objects })))
    }
}

impl RetainedCheckpoint {
    pub(crate) fn encode(&self, out: &mut RowWriter) {
        let Self { at, wall_ms, floor, is_root } = self;
        floor.encode(out.i64(at.number).i64(at.writer).i64(at.lap).i64(*wall_ms).u8((*is_root).into()));
    }

    pub(crate) fn decode(from: &mut RowReader<'_>) -> Option<Self> {
        let at = FramePosition { number: from.i64()?, writer: from.i64()?, lap: from.i64()? };
        Some(Self { at, wall_ms: from.i64()?, is_root: from.u8()? != 0, floor: ObjectName::decode(from)? })
    }
}

pub(crate) fn encode_retained(list: &[RetainedCheckpoint], out: &mut RowWriter) {
    out.count(list.len());
    list.iter().for_each(|checkpoint| checkpoint.encode(out));
}

pub(crate) fn decode_list<T>(
    from: &mut RowReader<'_>,
    item: impl Fn(&mut RowReader<'_>) -> Option<T>,
) -> Option<Vec<T>> {
    (0..from.count()?).map(|_| item(from)).collect()
}

impl Entry {
    /// Roughly its size, in memory and encoded.
    pub(crate) fn size(&self) -> usize {
        96 + match self {
            Self::Rows(commit) => commit.len(),
            Self::Write { bytes, .. } => bytes.len(),
            Self::CreateDir(path) | Self::RemoveDir(path) | Self::Remove(path) | Self::Create { path, .. } => {
                path.len()
            }
            Self::Rename { from, to } => from.len() + to.len(),
            Self::Checkpoints(list) => list.len() * size_of::<RetainedCheckpoint>(),
            Self::Paged { .. } => size_of::<PiecePage>(),
            Self::Truncate { .. } | Self::Stored { .. } | Self::Claim { .. } | Self::Resign => 0,
        }
    }

    fn encode(&self, out: &mut RowWriter) {
        match self {
            Self::Rows(commit) => out.u8(0).blob(commit),
            Self::CreateDir(path) => out.u8(1).text(path),
            Self::RemoveDir(path) => out.u8(2).text(path),
            Self::Create { file, path, wall_ms } => out.u8(3).u64(*file).text(path).i64(*wall_ms),
            Self::Rename { from, to } => out.u8(4).text(from).text(to),
            Self::Remove(path) => out.u8(5).text(path),
            Self::Write { file, at, bytes, wall_ms } => out.u8(6).u64(*file).u64(*at).i64(*wall_ms).blob(bytes),
            Self::Truncate { file, length } => out.u8(7).u64(*file).u64(*length),
            Self::Stored { file, used, piece } => {
                piece.encode(used, out.u8(8).u64(*file));
                out
            }
            Self::Paged { file, used, page } => {
                page.encode(used, out.u8(12).u64(*file));
                out
            }
            Self::Claim { node, format } => out.u8(9).i32(*node).u8(*format),
            Self::Resign => out.u8(10),
            Self::Checkpoints(list) => {
                encode_retained(list, out.u8(11));
                out
            }
        };
    }

    fn decode(from: &mut RowReader<'_>, body: &Bytes) -> Option<Self> {
        Some(match from.u8()? {
            0 => Self::Rows(from.blob()?.to_vec()),
            1 => Self::CreateDir(from.text()?.to_owned()),
            2 => Self::RemoveDir(from.text()?.to_owned()),
            3 => Self::Create { file: from.u64()?, path: from.text()?.to_owned(), wall_ms: from.i64()? },
            4 => Self::Rename { from: from.text()?.to_owned(), to: from.text()?.to_owned() },
            5 => Self::Remove(from.text()?.to_owned()),
            6 => Self::Write {
                file: from.u64()?,
                at: from.u64()?,
                wall_ms: from.i64()?,
                bytes: body.slice_ref(from.blob()?),
            },
            7 => Self::Truncate { file: from.u64()?, length: from.u64()? },
            8 => {
                let file = from.u64()?;
                let (used, piece) = Piece::decode(from)?;
                Self::Stored { file, used, piece }
            }
            9 => Self::Claim { node: from.i32()?, format: from.u8()? },
            10 => Self::Resign,
            11 => Self::Checkpoints(decode_list(from, RetainedCheckpoint::decode)?),
            12 => {
                let file = from.u64()?;
                let (used, page) = PiecePage::decode(from)?;
                Self::Paged { file, used, page }
            }
            _ => return None,
        })
    }
}

impl Frame {
    pub(crate) fn encode(&self, at: FramePosition) -> FrameRow {
        let mut out = RowWriter::with_capacity(self.format, 32 + self.entries.iter().map(Entry::size).sum::<usize>());
        out.i64(self.predecessor).i64(self.wall_ms).i64(self.confirmed);
        self.entries.iter().for_each(|entry| entry.encode(&mut out));
        FrameRow { at, body: seal(out, at) }
    }

    pub(crate) fn decode(row: &FrameRow, known: u8) -> Result<Self, StoreError> {
        let decode = |format, mut from: RowReader<'_>| {
            let predecessor = from.i64()?;
            let wall_ms = from.i64()?;
            let confirmed = from.i64()?;
            let mut entries = Vec::new();
            while !from.is_empty() {
                entries.push(Entry::decode(&mut from, &row.body)?);
            }
            Some(Self { format, predecessor, wall_ms, confirmed, entries })
        };
        let frame =
            unseal(&row.body, row.at, known, &|| format!("frame {} of the database's journal", row.at.number), decode)?;
        check_format(LEADER, frame.claimed_format().unwrap_or(0), known).map(|()| frame)
    }

    /// The format of its last claim.
    pub(crate) fn claimed_format(&self) -> Option<u8> {
        let format = |entry: &Entry| if let Entry::Claim { format, .. } = entry { Some(*format) } else { None };
        self.entries.iter().rev().find_map(format)
    }
}

/// It covers the position, so that bytes in the wrong place are noticed too.
fn checksum(bytes: &[u8], at: FramePosition) -> [u8; 4] {
    let position = [at.number, at.writer, at.lap].map(i64::to_be_bytes);
    crc32c::crc32c_append(crc32c::crc32c(position.as_flattened()), bytes).to_be_bytes()
}

/// Ends a frame or a manifest with its checksum.
pub(crate) fn seal(mut out: RowWriter, at: FramePosition) -> Bytes {
    let mut bytes = out.finish();
    bytes.extend_from_slice(&checksum(&bytes, at));
    bytes.into()
}

/// Verifies the checksum and that the format is at most `known`, and decodes what is between them.
pub(crate) fn unseal<'a, T>(
    bytes: &'a [u8],
    at: FramePosition,
    known: u8,
    what: &dyn Fn() -> String,
    decode: impl FnOnce(u8, RowReader<'a>) -> Option<T>,
) -> Result<T, StoreError> {
    let damaged = |why: &str| StoreError::damaged(format!("{} {why}", what()));
    match bytes.split_last_chunk().filter(|(body, sum)| **sum == checksum(body, at)) {
        Some(([format, body @ ..], _)) if (1..=known).contains(format) => {
            decode(*format, RowReader::new(body)).ok_or_else(|| damaged("cannot be decoded"))
        }
        Some((body, _)) => {
            check_format(&what(), body.first().copied().unwrap_or(0), known).and(Err(damaged("cannot be decoded")))
        }
        None => Err(damaged("does not match its checksum")),
    }
}

pub(crate) fn check_format(what: &str, format: u8, known: u8) -> Result<(), StoreError> {
    if format <= known {
        return Ok(());
    }
    Err(StoreError::NewerFormat(format!("{what} has format {format} and this release knows {known}: {UPGRADE}")))
}
