//! Fetches records and filters them by isolation level.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{BrokerId, FetchRequest, FetchResponse};
use tokio::time::{Instant, sleep};

use oncelog_engine::batch::contents::{BatchContents, StoredRecord};
use oncelog_engine::batch::{RecordsError, marker};
use oncelog_engine::log::outline::BatchHead;
use oncelog_engine::{Outcome, SortedMap, SortedSet};

use super::cluster::{RETRY_BACKOFF, RequestRecipient, text};
use super::codes::{FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH, NOT_LEADER_OR_FOLLOWER};
use super::{ClientError, ClusterClient, PartitionName, records};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Isolation {
    ReadUncommitted,
    /// Only non-transactional records and those of committed transactions are visible.
    #[default]
    ReadCommitted,
}

/// The offset that ListOffsets is to look up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetSpec {
    Start,
    /// The high watermark, or the last stable offset for `read_committed`.
    End,
    /// The first record with at least this timestamp, in Unix milliseconds.
    Since(i64),
}

/// The result of a fetch from one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionRead {
    pub part: PartitionName,
    /// The offset that was asked for.
    pub from: i64,
    /// The offset for the next fetch.
    pub next: i64,
    /// The high watermark, or the last stable offset for `read_committed`.
    pub end: i64,
    /// The number of records that a consumer receives.
    pub visible: u64,
    /// The visible batches as they were fetched. The first may begin before `from`.
    pub batches: Vec<Bytes>,
    /// The markers, and for `read_committed`, the aborted batches.
    pub hidden: Vec<BatchHead>,
}

/// The limit on the records of one batch after decompression.
const MAX_DECOMPRESSED_BYTES: usize = 256 << 20;

impl PartitionRead {
    /// Decompresses the visible batches, one at a time.
    pub fn batches(&self) -> impl Iterator<Item = Result<BatchContents<'_>, ClientError>> {
        self.batches.iter().map(|batch| decompress(batch, usize::MAX))
    }

    /// Returns the records of one of [`Self::batches`], without those before the offset that was asked for.
    pub fn records<'a>(
        &self,
        batch: &'a BatchContents<'_>,
    ) -> impl Iterator<Item = Result<StoredRecord<'a>, ClientError>> {
        let is_early = |record: &StoredRecord<'_>| record.offset < self.from;
        batch
            .records()
            .map(|record| record.map_err(ClientError::from))
            .skip_while(move |record| record.as_ref().is_ok_and(is_early))
    }

    /// Returns the offsets of the visible records, with their values as text.
    pub fn values(&self) -> Result<Vec<(i64, String)>, ClientError> {
        let mut values = Vec::new();
        for batch in self.batches() {
            for record in self.records(&batch?) {
                let StoredRecord { offset, value, .. } = record?;
                values.push((offset, String::from_utf8_lossy(value.unwrap_or_default()).into_owned()));
            }
        }
        Ok(values)
    }
}

/// Decompresses a batch, unless its records are larger than `max_bytes` or the client's own limit.
pub fn decompress(batch: &[u8], max_bytes: usize) -> Result<BatchContents<'_>, ClientError> {
    let max_bytes = max_bytes.min(MAX_DECOMPRESSED_BYTES);
    BatchContents::of(batch, max_bytes).map_err(|error| match error {
        RecordsError::OverBudget => {
            ClientError::protocol("Fetch", format!("a batch decompresses to more than {} MiB", max_bytes >> 20))
        }
        RecordsError::UnknownCodec | RecordsError::Compression | RecordsError::Record => error.into(),
    })
}

impl From<RecordsError> for ClientError {
    fn from(error: RecordsError) -> Self {
        let why = match error {
            RecordsError::UnknownCodec => "a batch has an unknown compression codec",
            RecordsError::Compression | RecordsError::OverBudget => "a batch cannot be decompressed",
            RecordsError::Record => "a record goes beyond its batch",
        };
        Self::protocol("Fetch", why)
    }
}

/// The id and the epoch of a fetch session.
type SessionEpoch = (i32, i32);

/// The fetch session (KIP-227) on each node that keeps one.
#[derive(Debug, Default)]
pub struct ClientFetchSessions(SortedMap<i32, SessionEpoch>);

impl ClientFetchSessions {
    /// Makes the next fetch from each node a full one. Call this when the set of partitions changes.
    pub fn renew(&mut self) {
        self.0.values_mut().for_each(|(_, epoch)| *epoch = 0);
    }

    /// Returns the session id and epoch for the next request to `node`.
    fn of(&self, node: i32) -> SessionEpoch {
        self.0.get(&node).copied().unwrap_or((0, 0))
    }

    fn advance(&mut self, node: i32, response: &FetchResponse) {
        let (_, epoch) = self.of(node);
        match response.session_id {
            0 => self.0.remove(&node),
            // The epoch wraps to 1, because 0 would start a new session.
            id => self.0.insert(node, (id, epoch.checked_add(1).unwrap_or(1))),
        };
    }
}

/// The session id and epoch of a full fetch without a session.
const NO_SESSION: SessionEpoch = (0, -1);

/// From the next version of Fetch on, a leader may name a follower instead of sending records.
pub(super) const LAST_VERSION: i16 = 10;

/// The size limit for a response, and for each partition in it.
const MAX_BYTES: i32 = 1 << 20;

impl Isolation {
    pub(super) const fn level(self) -> i8 {
        match self {
            Self::ReadUncommitted => 0,
            Self::ReadCommitted => 1,
        }
    }
}

impl ClusterClient {
    pub async fn offset(
        &mut self,
        part: &PartitionName,
        isolation: Isolation,
        at: OffsetSpec,
    ) -> Result<i64, ClientError> {
        let found = self.offsets(std::slice::from_ref(part), isolation, at).await?;
        found.get(part).copied().ok_or_else(|| ClientError::protocol("ListOffsets", "the partition has no such offset"))
    }

    /// Fetches from these offsets. Each leader waits up to `wait` for new records. A throttled one omits its partitions.
    /// One that cannot read the records yet is asked again, up to the timeout (F-738).
    pub async fn read(
        &mut self,
        from: &SortedMap<PartitionName, i64>,
        isolation: Isolation,
        wait: Duration,
    ) -> Result<Vec<PartitionRead>, ClientError> {
        self.read_up_to(from, isolation, wait, usize::MAX).await
    }

    /// Works like [`Self::read`], with a lower limit for each partition. The first partition gets a batch of any size.
    pub(super) async fn read_up_to(
        &mut self,
        from: &SortedMap<PartitionName, i64>,
        isolation: Isolation,
        wait: Duration,
        partition_bytes: usize,
    ) -> Result<Vec<PartitionRead>, ClientError> {
        let partition_bytes = i32::try_from(partition_bytes).unwrap_or(MAX_BYTES).clamp(1, MAX_BYTES);
        let deadline = Instant::now() + self.request_timeout;
        loop {
            match self.read_once(from, isolation, wait, partition_bytes).await {
                Err(failure) if failure.code() == Some(NOT_LEADER_OR_FOLLOWER) && Instant::now() < deadline => {
                    sleep(RETRY_BACKOFF).await;
                }
                result => return result,
            }
        }
    }

    async fn read_once(
        &mut self,
        from: &SortedMap<PartitionName, i64>,
        isolation: Isolation,
        wait: Duration,
        partition_bytes: i32,
    ) -> Result<Vec<PartitionRead>, ClientError> {
        let mut all = Vec::new();
        for (leader, offsets) in self.by_leader(from).await? {
            let fetch = limited(request(&offsets, isolation, wait, NO_SESSION), partition_bytes);
            let response = self.call_node(leader, 4..=LAST_VERSION, &fetch).await?;
            check_code(response.error_code)?;
            self.mute(leader, response.throttle_time_ms);
            for (part, offset) in offsets {
                match self.partition_result(part, offset, isolation, &response)? {
                    Some(read) => all.push(read),
                    None if response.throttle_time_ms > 0 => {}
                    None => return Err(ClientError::protocol("Fetch", "the response omits a partition")),
                }
            }
        }
        Ok(all)
    }

    /// Whether the partition's topic hides aborted records. Only such a topic answers `read_uncommitted` with a list of
    /// aborted transactions. Unlike [`ClusterClient::shows_only_committed`], it needs no right but Read.
    pub async fn hides_aborted(&mut self, part: &PartitionName, offset: i64) -> Result<bool, ClientError> {
        Ok(self.probe(part, offset).await?.aborted_transactions.is_some())
    }

    /// Whether the record at this offset is aborted and hidden by its topic. It is not if compaction has removed it.
    pub async fn is_hidden(&mut self, part: &PartitionName, offset: i64) -> Result<bool, ClientError> {
        Ok(self.probe(part, offset).await?.aborted_transactions.is_some_and(|listed| !listed.is_empty()))
    }

    /// Fetches with `read_uncommitted` and a limit of 0 bytes (T-519).
    async fn probe(&mut self, part: &PartitionName, offset: i64) -> Result<PartitionData, ClientError> {
        let recipient = RequestRecipient::Leader(part.clone());
        let fetch = limited(request(&[(part, offset)], Isolation::ReadUncommitted, Duration::ZERO, NO_SESSION), 0);
        let code = |response: &FetchResponse| {
            let found = response.responses.iter().flat_map(|topic| &topic.partitions).next();
            found.map_or(response.error_code, |partition| partition.error_code)
        };
        loop {
            let response = self.call_with_retry(&recipient, 4..=LAST_VERSION, &fetch, code).await?;
            let leader = self.find(&recipient).await?;
            self.mute(leader, response.throttle_time_ms);
            match response.responses.into_iter().flat_map(|topic| topic.partitions).next() {
                Some(found) => return Ok(found),
                None if response.throttle_time_ms > 0 => {}
                None => return Err(ClientError::protocol("Fetch", "the response omits a partition")),
            }
        }
    }

    /// Works like [`ClusterClient::read`], but uses fetch sessions. Unchanged partitions are omitted from the result.
    pub async fn read_in_session(
        &mut self,
        session: &mut ClientFetchSessions,
        from: &SortedMap<PartitionName, i64>,
        isolation: Isolation,
        wait: Duration,
    ) -> Result<Vec<PartitionRead>, ClientError> {
        let mut all = Vec::new();
        for (leader, offsets) in self.by_leader(from).await? {
            let fetch = request(&offsets, isolation, wait, session.of(leader));
            let response = self.call_node(leader, 7..=LAST_VERSION, &fetch).await?;
            if matches!(response.error_code, FETCH_SESSION_ID_NOT_FOUND | INVALID_FETCH_SESSION_EPOCH) {
                session.0.remove(&leader);
                continue;
            }
            check_code(response.error_code)?;
            session.advance(leader, &response);
            for (part, offset) in offsets {
                all.extend(self.partition_result(part, offset, isolation, &response)?);
            }
        }
        Ok(all)
    }

    async fn by_leader<'a>(
        &mut self,
        from: &'a SortedMap<PartitionName, i64>,
    ) -> Result<SortedMap<i32, Vec<(&'a PartitionName, i64)>>, ClientError> {
        let mut by_leader: SortedMap<i32, Vec<(&PartitionName, i64)>> = SortedMap::new();
        for (part, offset) in from {
            let leader = self.find(&RequestRecipient::Leader(part.clone())).await?;
            by_leader.entry(leader).or_default().push((part, *offset));
        }
        Ok(by_leader)
    }

    /// Extracts one partition's result. Returns `None` if the response omits the partition.
    fn partition_result(
        &mut self,
        part: &PartitionName,
        offset: i64,
        isolation: Isolation,
        response: &FetchResponse,
    ) -> Result<Option<PartitionRead>, ClientError> {
        let topics = response.responses.iter().filter(|topic| topic.topic.as_str() == &*part.topic);
        let partition =
            topics.flat_map(|topic| &topic.partitions).find(|partition| partition.partition_index == part.index);
        let Some(partition) = partition else { return Ok(None) };
        check_code(partition.error_code).inspect_err(|_| self.forget(&RequestRecipient::Leader(part.clone())))?;
        let end = match isolation {
            Isolation::ReadUncommitted => partition.high_watermark,
            Isolation::ReadCommitted => partition.last_stable_offset,
        };
        let mut read = PartitionRead {
            part: part.clone(),
            from: offset,
            next: offset,
            end,
            visible: 0,
            batches: Vec::new(),
            hidden: Vec::new(),
        };
        collect_visible(partition, isolation, &mut read).map_err(|why| ClientError::protocol("Fetch", why))?;
        Ok(Some(read))
    }
}

fn check_code(code: i16) -> Result<(), ClientError> {
    if code == 0 { Ok(()) } else { Err(ClientError::Refused { what: "Fetch", code }) }
}

fn request(
    offsets: &[(&PartitionName, i64)],
    isolation: Isolation,
    wait: Duration,
    (session_id, session_epoch): SessionEpoch,
) -> FetchRequest {
    let topic = |(part, offset): &(&PartitionName, i64)| {
        let partition = FetchPartition::default().with_partition(part.index).with_fetch_offset(*offset);
        let partition = partition.with_partition_max_bytes(MAX_BYTES);
        FetchTopic::default().with_topic(text(&part.topic).into()).with_partitions(vec![partition])
    };
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(i32::try_from(wait.as_millis()).unwrap_or(i32::MAX))
        .with_min_bytes(1)
        .with_max_bytes(MAX_BYTES)
        .with_isolation_level(isolation.level())
        .with_session_id(session_id)
        .with_session_epoch(session_epoch)
        .with_topics(offsets.iter().map(topic).collect())
}

fn limited(mut fetch: FetchRequest, partition_bytes: i32) -> FetchRequest {
    for partition in fetch.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        partition.partition_max_bytes = partition_bytes;
    }
    fetch
}

/// Adds the records to `read`, skipping markers and, for `read_committed`, aborted records (KIP-98).
fn collect_visible(
    partition: &PartitionData,
    isolation: Isolation,
    read: &mut PartitionRead,
) -> Result<(), &'static str> {
    let listed = partition.aborted_transactions.iter().flatten();
    let mut begins: Vec<(i64, i64)> = listed.map(|txn| (txn.first_offset, txn.producer_id.0)).collect();
    begins.sort();
    let mut begins = begins.into_iter().peekable();
    let mut aborting = SortedSet::new();
    let mut bytes: Bytes = partition.records.clone().unwrap_or_default();
    while let Some((header, batch)) = records::next(&mut bytes)? {
        while let Some((_, producer)) = begins.next_if(|(first, _)| *first <= header.last_offset()) {
            aborting.insert(producer);
        }
        read.next = read.next.max(header.next_offset());
        if marker::is_placeholder(&header, &batch) {
            continue;
        }
        let marker = marker::read(&batch).filter(|_| header.is_control()).and_then(|marker| marker.outcome);
        if marker == Some(Outcome::Abort) {
            aborting.remove(&header.producer_id);
        }
        let aborted = header.is_transactional() && aborting.contains(&header.producer_id);
        if header.is_control() || aborted && isolation == Isolation::ReadCommitted {
            read.hidden.push(BatchHead { header, marker });
            continue;
        }
        // The broker returns whole batches, so the first one may start before the fetch offset.
        let new = header.next_offset().saturating_sub(read.from.max(header.base_offset));
        let count = new.min(i64::from(header.count));
        read.visible = read.visible.saturating_add(u64::try_from(count).unwrap_or(0));
        read.batches.push(batch);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
