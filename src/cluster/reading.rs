//! The reads of a replicated file, on the leader and on followers alike.

use std::io::{self, ErrorKind};
use std::os::fd::BorrowedFd;
use std::sync::Arc;

use super::backend::Unavailable;
use super::cache::{Local, as_usize};
use super::mirror::Mirror;
use super::node::{ReplicatedFile, Source};

/// A read of this size is taken for that of a consumer or a scan.
const SEQUENTIAL_BYTES: usize = 32 << 10;

/// Each method is the one of [`File`](oncelog_store::disk::File) with its name.
impl Mirror {
    /// A failure of the cache is no damage of a log. The process restarts soon, and the read can then be repeated.
    fn as_read_error(&self, error: io::Error) -> io::Error {
        if self.cache.check().is_err() { io::Error::other(Unavailable::new(error.to_string())) } else { error }
    }

    pub(super) fn read_at(&self, node: &Arc<ReplicatedFile>, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        if buf.len() >= SEQUENTIAL_BYTES {
            self.read_ahead(node, pos);
        }
        self.read(node, buf, pos).map_err(|error| self.as_read_error(error))
    }

    pub(super) fn read_at_nowait(
        &self,
        node: &Arc<ReplicatedFile>,
        buf: &mut [u8],
        pos: u64,
    ) -> io::Result<Option<usize>> {
        if buf.len() >= SEQUENTIAL_BYTES {
            self.read_ahead(node, pos);
        }
        let mut filled = 0;
        while let Some(rest) = buf.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            let at = pos.saturating_add(filled as u64);
            let (local, end) = match node.locate(at)? {
                Source::Local(local, end) => (local, end),
                Source::Bucket(..) => return Ok((filled > 0).then_some(filled)),
                Source::End => break,
            };
            let part = rest.split_at_mut(rest.len().min(as_usize(end - at))).0;
            let read = match &local {
                Local::Memory(_) => local.read(part, at).map(|()| Some(part.len())),
                Local::Chunk(chunk) => {
                    chunk.file_if_open().map_or(Ok(None), |file| file.read_at_nowait(part, at - chunk.at))
                }
            };
            let read = read.map_err(|error| self.as_read_error(self.cache.failed(error)))?.unwrap_or(0);
            filled += read;
            if read < part.len() {
                return Ok((filled > 0).then_some(filled));
            }
        }
        Ok(Some(filled))
    }

    pub(super) fn send_to(
        &self,
        node: &Arc<ReplicatedFile>,
        socket: BorrowedFd<'_>,
        pos: u64,
        len: usize,
    ) -> io::Result<usize> {
        self.read_ahead(node, pos);
        let Source::Local(Local::Chunk(chunk), end) = node.locate(pos)? else {
            return Err(ErrorKind::Unsupported.into());
        };
        chunk.file()?.send_to(socket, pos - chunk.at, len.min(as_usize(end - pos)))
    }
}
