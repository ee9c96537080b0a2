//! Sends batches from a segment file to a client's socket.

use std::os::fd::AsFd;
use std::sync::Arc;
use std::{fmt, io};

use bytes::Bytes;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use oncelog_engine::{Offset, Refusal};
use oncelog_store::StoreError;
use oncelog_store::damage_notes::RepeatableRead;
use oncelog_store::log::{
    BatchDelivery, BatchSelection, LogRead, LogReader, ReadMode, ReadOutcome, SegmentExtent, SkippedBytes,
};

use super::{DownloadPermit, ReadPortion, ReadRange, ReservedMemory, portion};
use crate::owners::partition::readable::ReadableLog;
use crate::reading::FetchReader;

/// Bytes that are copied at a time where the kernel cannot send them. Each transfer counts as this much memory.
const CHUNK_BYTES: usize = 128 << 10;

/// Batches in memory or in their file.
#[derive(Debug)]
pub enum SelectedBatches {
    /// The result of [`FetchReader::read`].
    Read(ReadPortion),
    /// Whole batches, and the offset after the last of them.
    File(FileTransfer, Offset),
    /// The batches may have to be downloaded, which takes a [`DownloadPermit`].
    Cold,
}

/// Whole batches in an open file, and how far they are sent.
pub struct FileTransfer {
    /// Absent only while the transfer is dropped.
    source: Option<Arc<TransferSource>>,
    sent: usize,
}

struct TransferSource {
    extent: SegmentExtent,
    readable: ReadableLog,
    from: Offset,
    threads: Arc<Semaphore>,
    _permit: Option<OwnedSemaphorePermit>,
    _memory: Option<OwnedSemaphorePermit>,
}

/// The runs that follow those of a response. They are verified while the client works on the response, so that its next
/// Fetch need not wait for that.
#[derive(Default)]
pub struct ReadAhead {
    reads: Vec<(LogReader, LogRead)>,
    threads: Option<Arc<Semaphore>>,
}

impl ReadAhead {
    pub fn add(&mut self, sent: &FileTransfer) {
        if let Some(source) = &sent.source
            && let Some(read) = source.extent.unverified_next()
        {
            self.reads.push(read);
            self.threads = Some(Arc::clone(&source.threads));
        }
    }

    /// Does nothing if all sending threads are busy.
    pub fn start(self) {
        let Some(Ok(permit)) = self.threads.map(Semaphore::try_acquire_owned) else { return };
        drop(crate::waiting::futures::blocking(move || {
            for error in self.reads.iter().filter_map(|(reader, read)| reader.verify_ahead(read).err()) {
                tracing::debug!(%error, "records cannot be verified ahead; the Fetch that reaches them tries again");
            }
            drop(permit);
        }));
    }
}

/// What a Fetch wants of a log, besides its range.
#[derive(Debug, Clone)]
pub struct BatchSelector {
    pub delivery: BatchDelivery,
    /// Present if the topic hides aborted batches.
    pub skipped: Option<Arc<SkippedBytes>>,
}

impl BatchSelector {
    fn select(&self, reader: &LogReader, request: &LogRead) -> Result<BatchSelection, StoreError> {
        match &self.skipped {
            None => reader.select_for(self.delivery, request),
            Some(skipped) => reader.select_committed(self.delivery, request, skipped),
        }
    }
}

impl FetchReader {
    /// Like [`read`](Self::read), but leaves out what the topic hides. It may leave a long run of batches in its file,
    /// using only a small part of `reserved`.
    pub async fn select(
        &self,
        readable: &ReadableLog,
        range: ReadRange,
        mut selector: BatchSelector,
        reserved: &mut ReservedMemory,
        turn: Option<&DownloadPermit>,
    ) -> Result<SelectedBatches, Refusal> {
        let permit = Arc::clone(&self.reads.transfers).try_acquire_owned();
        if permit.is_err() {
            selector.delivery = BatchDelivery::InMemory;
        }
        let from = range.from;
        let at = RepeatableRead::batch(from);
        let cached = selector.select(&readable.reader()?, &range.request(ReadMode::NoWait));
        let mut selection = self.checked(readable, at, cached).await?;
        if matches!(selection, BatchSelection::Read(ReadOutcome::WouldBlock)) {
            if self.reads.cold.is_some() && turn.is_none() {
                return Ok(SelectedBatches::Cold);
            }
            let select = move |reader: &LogReader| selector.select(reader, &range.request(ReadMode::Block));
            selection = self.blocking(readable, at, select).await?;
        }
        let extent = match selection {
            BatchSelection::Read(outcome) => return portion(readable, range, outcome).map(SelectedBatches::Read),
            BatchSelection::Extent(_) if readable.starts_after(from) => return Err(Refusal::OffsetOutOfRange),
            BatchSelection::Extent(extent) => extent,
        };
        let next_offset = extent.next_offset;
        let threads = Arc::clone(&self.reads.sending);
        let memory = reserved.split(CHUNK_BYTES);
        let source =
            TransferSource { extent, readable: readable.clone(), from, threads, _permit: permit.ok(), _memory: memory };
        Ok(SelectedBatches::File(FileTransfer { source: Some(Arc::new(source)), sent: 0 }, next_offset))
    }
}

impl FileTransfer {
    /// Bytes that are not sent yet.
    pub fn remaining(&self) -> usize {
        self.source.as_ref().map_or(0, |source| source.extent.bytes.saturating_sub(self.sent))
    }

    /// Whether the records were deleted meanwhile. They can still be sent, but their disk space is not free until then.
    pub fn is_deleted(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.readable.has_lost(source.from) || source.extent.is_removed())
    }

    /// Sends as much as the socket accepts now, which may be nothing. This runs on another thread, because `sendfile`
    /// blocks on a page that has left the cache. If the future is dropped, the amount sent is unknown.
    ///
    /// # Errors
    /// Nothing was sent. Copying the bytes instead shows whether the socket, the file or its file system is the cause.
    pub async fn send(&mut self, socket: impl AsRef<TcpStream> + Send + 'static) -> io::Result<()> {
        let before = self.sent;
        let send = move |extent: &SegmentExtent| {
            let socket = socket.as_ref();
            let mut sent = before;
            while sent < extent.bytes {
                match socket.try_io(Interest::WRITABLE, || extent.send_to(socket.as_fd(), sent)) {
                    Ok(0) | Err(_) if sent > before => break,
                    Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                    Ok(bytes) => sent = sent.saturating_add(bytes),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                    Err(error) => return Err(error),
                }
            }
            Ok(sent)
        };
        self.sent = self.blocking(send).await?;
        Ok(())
    }

    /// Copies the next bytes, which then count as sent.
    ///
    /// # Errors
    /// The file cannot be read. The partition's records are from then on read before they are promised to a client.
    pub async fn chunk(&mut self) -> io::Result<Bytes> {
        let sent = self.sent;
        let read = move |extent: &SegmentExtent, mode| extent.read(sent, CHUNK_BYTES, mode).map_err(io::Error::other);
        let mut bytes = read(&self.source()?.extent, ReadMode::NoWait)?;
        if bytes.is_empty() {
            drop(bytes);
            bytes = self.blocking(move |extent| read(extent, ReadMode::Block)).await?;
        }
        self.sent = sent.saturating_add(bytes.len());
        Ok(Bytes::from(bytes))
    }

    /// The file of a partition that was reopened may have been cut and written again.
    fn source(&self) -> io::Result<&Arc<TransferSource>> {
        let source = self.source.as_ref().filter(|source| !source.readable.is_replaced());
        source.ok_or_else(|| io::Error::other("the partition was reopened"))
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&SegmentExtent) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let source = Arc::clone(self.source()?);
        let permit = Arc::clone(&source.threads).acquire_owned().await;
        let done = crate::waiting::futures::blocking(move || {
            let done = work(&source.extent);
            drop(permit);
            done
        });
        done.await.map_err(io::Error::other)?
    }
}

impl Drop for FileTransfer {
    /// Closing the last descriptor of a deleted file frees its blocks, which waits for the device.
    fn drop(&mut self) {
        if self.is_deleted()
            && let Ok(runtime) = Handle::try_current()
        {
            let source = self.source.take();
            drop(runtime.spawn_blocking(move || drop(source)));
        }
    }
}

impl fmt::Debug for FileTransfer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Transfer").field("remaining", &self.remaining()).finish_non_exhaustive()
    }
}
