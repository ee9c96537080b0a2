//! Reads records, and says why some are missing. [`LineageReader::scan`] goes through a long range once, and
//! [`LineageReader::read_span`] serves the many short ranges that entries of the history name.

use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use oncelog_client::codes::{
    KAFKA_STORAGE_ERROR, OFFSET_OUT_OF_RANGE, TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION,
};
use oncelog_client::history::{HistoryError, HistoryReader, OffsetSpanReader, ReadProgress, WantedOffsets};
use oncelog_client::{ClientError, ClusterClient, Isolation, OffsetSpec, PartitionName, PartitionRead, retrying};
use oncelog_engine::batch::contents::{BatchContents, StoredRecord};
use oncelog_engine::batch::{BatchHeader, RecordsError};
use oncelog_engine::history::HistoryEntry;
use oncelog_engine::log::restore_gaps::UnusedOffsets;
use oncelog_engine::{Offset, Producer, SortedMap};
use oncelog_payload::{RecordPart, RegistryClient, SchemaDecoder, ShownRecord};

const FETCH_WAIT: Duration = Duration::from_millis(500);
const REGISTRY_PATIENCE: Duration = Duration::from_secs(30);

pub(crate) type VisitRecord<'a> = dyn FnMut(&BatchHeader, &ShownRecord<'_>) -> ControlFlow<()> + 'a;

/// What one audit or trace may use.
#[derive(Debug, Clone)]
pub struct LineageSpaceLimits {
    pub memory_bytes: usize,
    /// Where an audit sorts the ids that do not fit into memory. Its files have no names.
    pub spill_dir: PathBuf,
    /// The most bytes of ids. The files take up to three times as much.
    pub spill_bytes: u64,
}

impl LineageSpaceLimits {
    /// Returns the limits within a broker, where the files must leave the logs their room.
    pub fn in_data_dir(data_dir: &Path, memory_bytes: usize) -> std::io::Result<Self> {
        const MAX_SPILL_BYTES: u64 = 256 << 20;
        let space = rustix::fs::statvfs(data_dir)?;
        let spill_bytes = MAX_SPILL_BYTES.min(space.f_bavail.saturating_mul(space.f_frsize) / 16);
        Ok(Self { memory_bytes, spill_dir: data_dir.to_owned(), spill_bytes })
    }
}

/// Why records were not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UnreadCause {
    Deleted,
    Denied,
    /// Their topic hides aborted records, or an open transaction holds them back.
    Hidden,
    Damaged,
    TooMany,
}

impl UnreadCause {
    /// Completes a sentence about records.
    pub(crate) fn predicate(self) -> &'static str {
        match self {
            Self::Deleted => "are deleted or compacted away",
            Self::Denied => "are in a topic that you may not read",
            Self::Hidden => "are hidden by their topic or by an open transaction",
            Self::Damaged => "are in a damaged partition",
            Self::TooMany => "are too many to compare",
        }
    }

    fn of(failure: ClientError) -> Result<Self, ClientError> {
        match failure.code() {
            Some(TOPIC_AUTHORIZATION_FAILED) => Ok(Self::Denied),
            Some(KAFKA_STORAGE_ERROR) => Ok(Self::Damaged),
            Some(OFFSET_OUT_OF_RANGE | UNKNOWN_TOPIC_OR_PARTITION) => Ok(Self::Deleted),
            Some(_) | None => Err(failure),
        }
    }

    /// Returns why the entry does not name all that its transaction wrote.
    pub(crate) fn of_results(entry: &HistoryEntry) -> Option<Self> {
        let is_unknown = entry.wrote.values().flatten().any(|span| span.first.is_none() || span.end.is_none());
        entry.cut.then_some(Self::TooMany).or(is_unknown.then_some(Self::Damaged))
    }
}

/// A range of one partition, which [`LineageReader::scan`] reads, and what it has found missing.
#[derive(Default)]
pub(crate) struct PartitionScan<'a> {
    part: PartitionName,
    left: Range<Offset>,
    /// The parts of each record that are decoded.
    decoded: &'a [RecordPart],
    pub(crate) isolation: Isolation,
    /// With it, the records of other producers are passed over.
    pub(crate) writer: Option<Producer>,
    /// With these, the scan notes the offsets that hold nothing, and are not among them.
    pub(crate) unused: Option<&'a UnusedOffsets>,
    /// Where the last hole ends.
    pub(crate) hole_end: Option<Offset>,
    /// The highest timestamp among the first eight records after the last hole, or of the scan. One record may be a late event.
    pub(crate) whole_from_ms: Option<i64>,
    dated_records: u8,
    hides_aborted: Option<bool>,
}

impl<'a> PartitionScan<'a> {
    pub(crate) fn new(part: &PartitionName, offsets: Range<Offset>, decoded: &'a [RecordPart]) -> Self {
        Self { part: part.clone(), left: offsets, decoded, ..Self::default() }
    }
}

pub struct LineageReader {
    pub(crate) cluster: ClusterClient,
    pub(crate) limits: LineageSpaceLimits,
    spans: OffsetSpanReader,
    decoder: SchemaDecoder,
}

impl LineageReader {
    /// Connect with the client id of the history's readers, and call this within the runtime.
    pub fn new(cluster: ClusterClient, registry: Option<&Arc<RegistryClient>>, limits: LineageSpaceLimits) -> Self {
        let spans = OffsetSpanReader::new(limits.memory_bytes / 8);
        Self { cluster, limits, spans, decoder: SchemaDecoder::new(registry, REGISTRY_PATIENCE) }
    }

    /// Returns `None` if the broker has no history that this user may read.
    pub(crate) async fn history(&mut self) -> Result<Option<HistoryReader>, HistoryError> {
        match HistoryReader::open(&mut self.cluster).await {
            Err(HistoryError::Absent | HistoryError::Foreign | HistoryError::Denied) => Ok(None),
            Err(HistoryError::Client(failure)) => Ok(UnreadCause::of(failure).map(|_| None)?),
            opened => opened.map(Some),
        }
    }

    /// Returns the id and the partitions of a topic.
    pub(crate) async fn topic(
        &mut self,
        name: &str,
    ) -> Result<Result<(String, Vec<PartitionName>), UnreadCause>, ClientError> {
        let found =
            async { Ok((self.cluster.topic_id(name).await?, self.cluster.topic(name).await?.parts().collect())) };
        found.await.map(Ok).or_else(|failure| UnreadCause::of(failure).map(Err))
    }

    /// Visits the records in their order, and returns why it could not reach the end. What retention deletes meanwhile is a hole.
    pub(crate) async fn scan(
        &mut self,
        scan: &mut PartitionScan<'_>,
        visit: &mut VisitRecord<'_>,
    ) -> Result<Option<UnreadCause>, ClientError> {
        while !scan.left.is_empty() {
            let from = SortedMap::from([(scan.part.clone(), scan.left.start)]);
            let timeout = self.cluster.request_timeout();
            let fetch = async || match self.cluster.read(&from, scan.isolation, FETCH_WAIT).await {
                Ok(mut reads) => Ok(Ok(reads.pop())),
                Err(failure) => UnreadCause::of(failure).map(Err),
            };
            match retrying(timeout, fetch).await? {
                Ok(Some(read)) if read.next <= read.from && read.end <= read.from => {
                    return Ok(Some(UnreadCause::Hidden));
                }
                Ok(Some(read)) => match self.visit_read(&read, scan, visit).await {
                    Ok(ControlFlow::Break(cause)) => return Ok(cause),
                    Ok(ControlFlow::Continue(())) => {}
                    Err(failure) => return UnreadCause::of(failure).map(Some),
                },
                // A quota has held the response back.
                Ok(None) => {}
                Err(UnreadCause::Deleted) => {
                    let start = self.cluster.offset(&scan.part, scan.isolation, OffsetSpec::Start).await?;
                    if start <= scan.left.start {
                        return Ok(Some(UnreadCause::Deleted));
                    }
                    scan.left.start = start;
                    scan.hole_end = Some(start);
                    scan.whole_from_ms = None;
                }
                Err(cause) => return Ok(Some(cause)),
            }
        }
        Ok(None)
    }

    async fn visit_read(
        &mut self,
        read: &PartitionRead,
        scan: &mut PartitionScan<'_>,
        visit: &mut VisitRecord<'_>,
    ) -> Result<ControlFlow<Option<UnreadCause>>, ClientError> {
        for batch in &read.batches {
            let header = BatchHeader::read(batch).ok_or(RecordsError::Record)?;
            let contents = match BatchContents::of(batch, self.limits.memory_bytes / 2) {
                Err(RecordsError::OverBudget) => return Ok(ControlFlow::Break(Some(UnreadCause::TooMany))),
                contents => contents?,
            };
            for record in contents.records() {
                let record = record?;
                if !scan.left.contains(&record.offset) || scan.writer.is_some_and(|it| header.producer() != Some(it)) {
                    continue;
                } else if record.offset > scan.left.start {
                    self.skip_to(record.offset, read, scan).await?;
                }
                scan.left.start = record.offset + 1;
                scan.dated_records = scan.whole_from_ms.map_or(1, |_| scan.dated_records.saturating_add(1));
                scan.whole_from_ms = scan.whole_from_ms.max(Some(record.timestamp).filter(|_| scan.dated_records <= 8));
                if visit(&header, &self.show(&scan.part.topic, &record, scan.decoded).await).is_break() {
                    return Ok(ControlFlow::Break(None));
                }
            }
        }
        self.skip_to(read.next.min(scan.left.end), read, scan).await?;
        Ok(ControlFlow::Continue(()))
    }

    async fn show<'a>(&mut self, topic: &str, record: &'a StoredRecord<'a>, parts: &[RecordPart]) -> ShownRecord<'a> {
        let mut shown = ShownRecord { record, key: None, value: None };
        if let Some(key) = record.key.filter(|_| parts.contains(&RecordPart::Key)) {
            shown.key = self.decoder.decode_part(topic, RecordPart::Key, key).await;
        }
        if let Some(value) = record.value.filter(|_| parts.contains(&RecordPart::Value)) {
            shown.value = self.decoder.decode_part(topic, RecordPart::Value, value).await;
        }
        shown
    }

    /// Passes offsets without a visible record. Markers, aborted records and the gap of a restore are no hole.
    async fn skip_to(
        &mut self,
        end: Offset,
        read: &PartitionRead,
        scan: &mut PartitionScan<'_>,
    ) -> Result<(), ClientError> {
        let mut next = std::mem::replace(&mut scan.left.start, end);
        let Some(unused) = scan.unused else { return Ok(()) };
        let passed = read.hidden.partition_point(|head| head.header.next_offset() <= next);
        let hidden = read.hidden.iter().skip(passed).map(|head| head.header.base_offset..head.header.next_offset());
        for filled in hidden.take_while(|offsets| offsets.start < end).chain(std::iter::once(end..end)) {
            if unused.used_in(next..filled.start) > 0 {
                if scan.hides_aborted.is_none() {
                    scan.hides_aborted = Some(Box::pin(self.cluster.hides_aborted(&scan.part, next)).await?);
                }
                if scan.hides_aborted == Some(false) || !Box::pin(self.cluster.is_hidden(&scan.part, next)).await? {
                    scan.hole_end = Some(filled.start);
                    scan.whole_from_ms = None;
                }
            }
            next = filled.end;
        }
        Ok(())
    }

    /// Visits the records in their order, and returns why some are missing. Those after a break count as too many.
    pub(crate) async fn read_span<'a>(
        &mut self,
        wanted: &WantedOffsets<'_>,
        mut upcoming: impl Iterator<Item = WantedOffsets<'a>>,
        visit: &mut dyn FnMut(&BatchHeader, &StoredRecord<'_>) -> ControlFlow<()>,
    ) -> Result<Option<UnreadCause>, ClientError> {
        let max_bytes = self.limits.memory_bytes / 2;
        let mut left = wanted.clone();
        loop {
            let mut next = left.offsets.start;
            let mut visit_batch = |batch: &Bytes| {
                let header = BatchHeader::read(batch).ok_or(RecordsError::Record)?;
                next = header.next_offset();
                visit_records(&BatchContents::of(batch, max_bytes)?, &left.offsets, &mut |record| {
                    visit(&header, record)
                })
            };
            let mut failure = None;
            let mut take = |batch: &Bytes| {
                visit_batch(batch).unwrap_or_else(|error| {
                    failure = Some(error).filter(|error| !matches!(error, RecordsError::OverBudget));
                    ControlFlow::Break(())
                })
            };
            let reached = self.spans.read(&mut self.cluster, &left, &mut upcoming, &mut take).await;
            failure.map_or(Ok(()), Err)?;
            match reached {
                Ok(ReadProgress::End) => return Ok((left != *wanted).then_some(UnreadCause::Deleted)),
                Ok(ReadProgress::Stopped) => return Ok(Some(UnreadCause::TooMany)),
                Ok(ReadProgress::Hidden | ReadProgress::Open) => return Ok(Some(UnreadCause::Hidden)),
                Ok(ReadProgress::Compacted) => return Ok(Some(UnreadCause::Deleted)),
                Err(failure) => return UnreadCause::of(failure).map(Some),
                Ok(ReadProgress::Gone) => {
                    let part = PartitionName::new(wanted.topic, wanted.partition);
                    match self.cluster.offset(&part, Isolation::ReadUncommitted, OffsetSpec::Start).await {
                        Ok(start) if start > next => left.offsets.start = start,
                        Ok(_) => return Ok(Some(UnreadCause::Deleted)),
                        Err(failure) => return UnreadCause::of(failure).map(Some),
                    }
                }
            }
        }
    }
}

fn visit_records(
    batch: &BatchContents<'_>,
    offsets: &Range<Offset>,
    visit: &mut dyn FnMut(&StoredRecord<'_>) -> ControlFlow<()>,
) -> Result<ControlFlow<()>, RecordsError> {
    for record in batch.records() {
        let record = record?;
        if offsets.contains(&record.offset) && visit(&record).is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}
