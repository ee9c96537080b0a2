//! Sends a share group's dead letters back to the partitions that their records came from (G-709).
//!
//! One transaction writes the records and commits how far the letters are read, so each letter is sent back once. The
//! transactional id and the group that holds this position are both `GROUP.redrive`.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use oncelog_engine::batch::contents::StoredRecord;
use oncelog_engine::group::share::letters::{
    GROUP_HEADER, OFFSET_HEADER, PARTITION_HEADER, REDRIVE_SUFFIX, TOPIC_CONFIG, TOPIC_HEADER, TOPIC_ID_HEADER,
    stand_in_key,
};
use oncelog_engine::{SortedMap, SortedSet};

use super::codes::{GROUP_ID_NOT_FOUND, MESSAGE_TOO_LARGE, OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC_OR_PARTITION};
use super::{
    ClientError, ClusterClient, Isolation, KafkaProducer, OffsetSpec, PartitionName, PartitionRead, UnencodedRecord,
    decompress,
};

/// Records are sent in batches of about this size.
const BATCH_BYTES: usize = 64 << 10;
/// How many bytes of letters are held before their records are sent.
const LETTER_BYTES: usize = 1 << 20;
/// The records of a *pass* of letters are sent before the time limit is checked again. A pass that takes less than
/// this doubles the number of letters in the next.
const QUICK_PASS: Duration = Duration::from_millis(250);
const FIRST_PASS: usize = 8;
const MAX_LISTED: usize = 20;
/// Where a letter has no topic id, a record that is this much newer is another one, in a topic that was created again.
const CLOCK_SKEW_MS: i64 = 60_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RedriveMode {
    /// Changes nothing, and counts lost records instead of failing.
    Count,
    Send,
}

#[derive(Debug, Clone, Copy)]
pub struct RedriveRequest<'a> {
    pub group: &'a str,
    /// Without it, the group's dead-letter topic is read.
    pub topic: Option<&'a str>,
    pub mode: RedriveMode,
    pub skips_lost: bool,
    pub max_records: u64,
    /// What a count has shown. Only its letters are sent, and nothing is if they have become worse to send.
    pub expected: Option<&'a RedriveResult>,
    /// No more letters are read after this time.
    pub until: Instant,
    pub timeout_ms: i32,
    /// The limit on a fetched batch after decompression.
    pub max_batch_bytes: usize,
}

/// The offsets that a redrive passes in one partition of the dead-letter topic. `to` is the first that it leaves.
#[derive(Debug, Serialize, Deserialize)]
pub struct LetterOffsets {
    pub partition: i32,
    pub from: i64,
    pub to: i64,
}

/// Where the record of a letter was first written.
#[derive(Debug, Serialize, Deserialize)]
pub struct RecordOrigin {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent fields of the JSON output")]
pub struct RedriveResult {
    pub dry_run: bool,
    pub topic: String,
    pub positions: Vec<LetterOffsets>,
    pub records: u64,
    /// The first few of `records`.
    pub origins: Vec<RecordOrigin>,
    /// How many of `records` go to each topic.
    pub targets: SortedMap<String, u64>,
    /// How many of `records` were deleted, and are sent from the copies in their letters, without headers.
    pub from_copies: u64,
    /// Letters without a copy whose records are deleted, and those whose partitions are.
    pub lost: u64,
    /// Letters that name a topic which the group does not read. Anybody who may write letters can forge those.
    pub foreign: u64,
    /// Letters of records that were aborted. Sending those would show them to `read_committed` consumers.
    pub aborted: u64,
    /// Whether a limit left letters unread.
    pub has_more: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum RedriveError {
    #[error("nothing was sent back: {0}")]
    Client(#[from] ClientError),
    #[error("the group has no {TOPIC_CONFIG}")]
    NoTopic,
    #[error("the dead-letter topic {0:?} does not exist, so the records that the group has given up were dropped")]
    MissingTopic(String),
    #[error(
        "nothing was sent back: offset {2} of {0}-{1} is deleted, and its dead-letter record has no copy or its \
         topic is gone; skip lost records to continue"
    )]
    Lost(String, i32, i64),
    #[error(
        "nothing was sent back: a dead-letter record names the topic {0:?}, which the group does not read; if it should, \
         start a member first, and else skip lost records to continue"
    )]
    Foreign(String),
    #[error(
        "nothing was sent back: offset {2} of {0}-{1} waits for an open transaction; try again when that has ended"
    )]
    Undecided(String, i32, i64),
    #[error("nothing was sent back, because the dead-letter records have changed since they were counted")]
    Changed,
    #[error("it is not known whether the records were sent back, and repeating it is safe: {0}")]
    Unconfirmed(ClientError),
}

/// What a letter says about its record.
struct Letter {
    offset: i64,
    written_ms: i64,
    topic_id: Option<String>,
    copy: Option<UnencodedRecord>,
}

/// A partition as it was before the redrive wrote to it.
#[derive(Clone)]
struct Target {
    end: i64,
    /// It is asked for only if a letter has one.
    topic_id: Option<String>,
}

/// A redrive in progress.
struct Run<'a> {
    plan: RedriveRequest<'a>,
    producer: KafkaProducer,
    done: RedriveResult,
    /// The topics in which the group has start offsets. No other topic is written to.
    group_topics: SortedSet<String>,
    /// The letters whose records are not sent yet, by the partition of those records.
    letters: SortedMap<PartitionName, Vec<Letter>>,
    letter_bytes: usize,
    letters_in_pass: usize,
    max_letters_in_pass: usize,
    /// `None` for a partition that does not exist.
    targets: SortedMap<PartitionName, Option<Target>>,
    /// Whether a partition hides aborted records. It is asked only when a record is missing.
    hiding: SortedMap<PartitionName, bool>,
    taken: u64,
    batch: Vec<UnencodedRecord>,
    batch_bytes: usize,
}

impl RedriveRequest<'_> {
    pub async fn run(self, mut cluster: ClusterClient) -> Result<RedriveResult, RedriveError> {
        let topic = match self.topic {
            Some(topic) => topic.to_owned(),
            None => {
                let named = cluster.group_settings(self.group).await?.into_iter().find(|it| it.name == TOPIC_CONFIG);
                named.and_then(|it| it.value).filter(|name| !name.is_empty()).ok_or(RedriveError::NoTopic)?
            }
        };
        if self.expected.is_some_and(|expected| expected.topic != topic) {
            return Err(RedriveError::Changed);
        }
        let id = format!("{}{REDRIVE_SUFFIX}", self.group);
        let parts = match cluster.topic(&topic).await {
            Err(failure) if failure.code() == Some(UNKNOWN_TOPIC_OR_PARTITION) => {
                return Err(RedriveError::MissingTopic(topic));
            }
            found => found?.parts().collect::<Vec<_>>(),
        };
        let group_topics = match cluster.start_offsets(self.group).await {
            Err(failure) if failure.code() == Some(GROUP_ID_NOT_FOUND) => SortedSet::new(),
            starts => starts?.keys().map(|part| part.topic.to_string()).collect(),
        };
        // This ends an earlier redrive, so the position that is read next is final.
        let producer = match self.mode {
            RedriveMode::Send => KafkaProducer::transactional(cluster, &id, self.timeout_ms).await?,
            RedriveMode::Count => KafkaProducer::plain(cluster),
        };
        let done = RedriveResult { dry_run: self.mode == RedriveMode::Count, topic, ..RedriveResult::default() };
        let letters = SortedMap::new();
        let mut run = Run {
            plan: self,
            producer,
            done,
            group_topics,
            letters,
            letter_bytes: 0,
            letters_in_pass: 0,
            max_letters_in_pass: FIRST_PASS,
            targets: SortedMap::new(),
            hiding: SortedMap::new(),
            taken: 0,
            batch: Vec::new(),
            batch_bytes: 0,
        };
        match Box::pin(run.send_all(&id, &parts)).await {
            Ok(true) => run.producer.end(true).await.map_err(RedriveError::Unconfirmed)?,
            Ok(false) => {}
            Err(failure) => {
                if run.producer.is_in_transaction() {
                    // If this fails too, the broker aborts the transaction at its timeout.
                    drop(run.producer.end(false).await);
                }
                return Err(failure);
            }
        }
        Ok(run.done)
    }
}

impl Run<'_> {
    /// Returns whether there is a transaction to commit.
    async fn send_all(&mut self, id: &str, parts: &[PartitionName]) -> Result<bool, RedriveError> {
        let cluster = self.producer.cluster();
        let positions = cluster.all_committed(id).await?;
        let starts = cluster.offsets(parts, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        let mut moved = Vec::new();
        for (part, end) in cluster.offsets(parts, Isolation::ReadCommitted, OffsetSpec::End).await? {
            let from = positions.get(&part).max(starts.get(&part)).copied().unwrap_or(0);
            let reached = self.read_letters(&part, self.wanted(part.index, from..end)?).await?;
            self.done.has_more |= reached < end;
            if reached > from {
                self.done.positions.push(LetterOffsets { partition: part.index, from, to: reached });
                moved.push((part, reached));
            }
        }
        self.send_letters().await?;
        let done = &self.done;
        let is_worse = |shown: &RedriveResult| {
            done.records > shown.records
                || done.from_copies > shown.from_copies
                || done.lost > shown.lost
                || done.foreign > shown.foreign
        };
        if self.plan.expected.is_some_and(is_worse) {
            return Err(RedriveError::Changed);
        }
        let commits = self.plan.mode == RedriveMode::Send && !moved.is_empty();
        if commits {
            self.producer.send_offsets(id, None, &moved).await?;
        }
        Ok(commits)
    }

    /// Narrows the unread offsets of a partition to those that were counted.
    fn wanted(&self, partition: i32, unread: Range<i64>) -> Result<Range<i64>, RedriveError> {
        let Some(expected) = self.plan.expected else { return Ok(unread) };
        match expected.positions.iter().find(|shown| shown.partition == partition) {
            Some(shown) if shown.from == unread.start && shown.to <= unread.end => Ok(shown.from..shown.to),
            Some(_) => Err(RedriveError::Changed),
            None => Ok(unread.start..unread.start),
        }
    }

    fn is_at_limit(&self) -> bool {
        self.taken >= self.plan.max_records || Instant::now() >= self.plan.until
    }

    /// Returns the offset of the first letter that it has not taken.
    async fn read_letters(&mut self, part: &PartitionName, mut left: Range<i64>) -> Result<i64, RedriveError> {
        while !left.is_empty() && !self.is_at_limit() {
            let Some(read) = self.fetch(part, left.start).await? else { continue };
            for batch in &read.batches {
                if let Some(untaken) = self.take_batch(batch, &left).await? {
                    return Ok(untaken);
                }
            }
            left.start = read.next.min(left.end);
        }
        Ok(left.start)
    }

    /// Returns the offset of the next letter if a limit is reached.
    async fn take_batch(&mut self, batch: &Bytes, wanted: &Range<i64>) -> Result<Option<i64>, RedriveError> {
        let contents = decompress(batch, self.plan.max_batch_bytes)?;
        let records: Vec<_> = contents.records().collect::<Result<_, _>>().map_err(ClientError::from)?;
        for record in records.into_iter().filter(|record| wanted.contains(&record.offset)) {
            if self.is_at_limit() {
                return Ok(Some(record.offset));
            }
            self.take(&record);
            if self.letter_bytes >= LETTER_BYTES || self.letters_in_pass >= self.max_letters_in_pass {
                self.send_letters().await?;
            }
        }
        Ok(None)
    }

    /// Returns `None` if a quota has held the records back.
    async fn fetch(&mut self, part: &PartitionName, offset: i64) -> Result<Option<PartitionRead>, ClientError> {
        let from = SortedMap::from([(part.clone(), offset)]);
        Ok(self.producer.cluster().read(&from, Isolation::ReadCommitted, Duration::ZERO).await?.pop())
    }

    /// Ignores records that are not this group's letters, because groups may share a topic.
    fn take(&mut self, record: &StoredRecord<'_>) -> Option<()> {
        let bytes = |wanted: &str| record.headers().find(|(name, _)| *name == wanted.as_bytes())?.1;
        let header = |wanted| bytes(wanted).and_then(|bytes| str::from_utf8(bytes).ok());
        header(GROUP_HEADER).filter(|group| *group == self.plan.group)?;
        let topic = header(TOPIC_HEADER)?;
        let index = header(PARTITION_HEADER)?.parse().ok()?;
        let offset = header(OFFSET_HEADER)?.parse().ok()?;
        let key = record.key.filter(|key| *key != stand_in_key(self.plan.group, topic, index, offset));
        let copy = key.or(record.value).map(|_| UnencodedRecord {
            key: key.map(<[u8]>::to_vec),
            headers: Vec::new(),
            ..to_send(record)
        });
        let letter =
            Letter { offset, written_ms: record.timestamp, topic_id: header(TOPIC_ID_HEADER).map(str::to_owned), copy };
        self.letters_in_pass += 1;
        self.letters.entry(PartitionName::new(topic, index)).or_default().push(letter);
        self.taken += 1;
        self.letter_bytes += record.size;
        Some(())
    }

    async fn send_letters(&mut self) -> Result<(), RedriveError> {
        let began = Instant::now();
        for (part, letters) in std::mem::take(&mut self.letters) {
            match self.target(&part, &letters).await? {
                Some(_) if !self.group_topics.contains(&*part.topic) => self.refuse_foreign(&part, letters.len())?,
                Some(target) => self.send_to(&part, &target, letters).await?,
                None => letters.iter().try_for_each(|letter| self.lose(&part, letter.offset))?,
            }
        }
        let taken = std::mem::take(&mut self.letters_in_pass);
        let limit = self.max_letters_in_pass;
        self.max_letters_in_pass = if began.elapsed() < QUICK_PASS { limit.max(2 * taken) } else { limit.div_ceil(2) };
        self.letter_bytes = 0;
        Ok(())
    }

    async fn target(&mut self, part: &PartitionName, letters: &[Letter]) -> Result<Option<Target>, ClientError> {
        let cluster = self.producer.cluster();
        let mut target = match self.targets.get(part) {
            Some(known) => known.clone(),
            None => match cluster.offset(part, Isolation::ReadUncommitted, OffsetSpec::End).await {
                Err(failure) if failure.code() == Some(UNKNOWN_TOPIC_OR_PARTITION) => None,
                end => Some(Target { end: end?, topic_id: None }),
            },
        };
        if let Some(Target { topic_id: topic_id @ None, .. }) = &mut target
            && letters.iter().any(|letter| letter.topic_id.is_some())
        {
            *topic_id = Some(cluster.topic_id(&part.topic).await?);
        }
        self.targets.insert(part.clone(), target.clone());
        Ok(target)
    }

    async fn send_to(
        &mut self,
        part: &PartitionName,
        target: &Target,
        mut letters: Vec<Letter>,
    ) -> Result<(), RedriveError> {
        letters.sort_by_key(|letter| -letter.offset);
        let may_be_there = |letter: &Letter| {
            letter.offset < target.end && (letter.topic_id.is_none() || letter.topic_id == target.topic_id)
        };
        let (mut letters, mut deleted): (Vec<_>, Vec<_>) = letters.into_iter().partition(may_be_there);
        while !deleted.is_empty() {
            self.send_next(part, &mut deleted, None).await?;
        }
        while let Some(first) = letters.last().map(|letter| letter.offset) {
            match self.fetch(part, first).await {
                Ok(Some(read)) => self.send_from(&read, &mut letters).await?,
                Ok(None) => {}
                Err(failure) if failure.code() == Some(OFFSET_OUT_OF_RANGE) => {
                    self.send_next(part, &mut letters, None).await?;
                }
                Err(failure) => return Err(failure.into()),
            }
        }
        Ok(self.flush(part).await?)
    }

    fn may_skip(&self) -> bool {
        self.plan.skips_lost || self.plan.mode == RedriveMode::Count
    }

    fn lose(&mut self, part: &PartitionName, offset: i64) -> Result<(), RedriveError> {
        self.done.lost += 1;
        if self.may_skip() { Ok(()) } else { Err(RedriveError::Lost(part.topic.to_string(), part.index, offset)) }
    }

    /// Skipping them unasked would lose the letters of a group that was deleted and has not read its topic again.
    fn refuse_foreign(&mut self, part: &PartitionName, letters: usize) -> Result<(), RedriveError> {
        self.done.foreign += letters as u64;
        if self.may_skip() { Ok(()) } else { Err(RedriveError::Foreign(part.topic.to_string())) }
    }

    /// Resolves the letters whose records this fetch has or would have. The next letter is the last in `letters`.
    async fn send_from(&mut self, read: &PartitionRead, letters: &mut Vec<Letter>) -> Result<(), RedriveError> {
        // After a response without records below the end, the caller fetches again.
        if read.next == read.from && read.from >= read.end {
            return Err(RedriveError::Undecided(read.part.topic.to_string(), read.part.index, read.from));
        }
        for batch in &read.batches {
            if letters.last().is_none_or(|letter| letter.offset >= read.next) {
                break;
            }
            let contents = decompress(batch, self.plan.max_batch_bytes)?;
            let records: Vec<_> = contents.records().collect::<Result<_, _>>().map_err(ClientError::from)?;
            for record in records {
                self.resolve_below(record.offset, read, letters).await?;
                while letters.last().is_some_and(|letter| letter.offset == record.offset) {
                    self.send_next(&read.part, letters, Some(&record)).await?;
                }
            }
        }
        self.resolve_below(read.next, read, letters).await
    }

    /// The records of these letters are aborted, or compaction has removed them. A topic that hides aborted records is
    /// asked which.
    async fn resolve_below(
        &mut self,
        end: i64,
        read: &PartitionRead,
        letters: &mut Vec<Letter>,
    ) -> Result<(), RedriveError> {
        while let Some(offset) = letters.last().map(|letter| letter.offset).filter(|offset| *offset < end) {
            let at = read.hidden.partition_point(|head| head.header.next_offset() <= offset);
            let batch = read.hidden.get(at).filter(|head| head.header.base_offset <= offset);
            let is_aborted = match batch {
                Some(head) => !head.header.is_control(),
                None => self.is_hidden(&read.part, offset).await?,
            };
            if is_aborted {
                letters.pop();
                self.done.aborted += 1;
            } else {
                self.send_next(&read.part, letters, None).await?;
            }
        }
        Ok(())
    }

    async fn is_hidden(&mut self, part: &PartitionName, offset: i64) -> Result<bool, ClientError> {
        let cluster = self.producer.cluster();
        let hides = match self.hiding.get(part) {
            Some(known) => *known,
            None => cluster.hides_aborted(part, offset).await?,
        };
        self.hiding.insert(part.clone(), hides);
        Ok(hides && cluster.is_hidden(part, offset).await?)
    }

    /// Sends the record of the next letter. It prefers the original, because a copy has no headers.
    async fn send_next(
        &mut self,
        part: &PartitionName,
        letters: &mut Vec<Letter>,
        found: Option<&StoredRecord<'_>>,
    ) -> Result<(), RedriveError> {
        let Some(Letter { offset, written_ms, topic_id, copy }) = letters.pop() else { return Ok(()) };
        let original = found.filter(|record| match &copy {
            Some(copy) => (record.key, record.value) == (copy.key.as_deref(), copy.value.as_deref()),
            None => topic_id.is_some() || record.timestamp <= written_ms.saturating_add(CLOCK_SKEW_MS),
        });
        let Some(record) = original.map(to_send).or(copy) else { return self.lose(part, offset) };
        let bytes = original.map_or_else(|| record.key.iter().chain(&record.value).map(Vec::len).sum(), |it| it.size);
        if self.batch_bytes + bytes > BATCH_BYTES {
            self.flush(part).await?;
        }
        self.batch.push(record);
        self.batch_bytes += bytes + size_of::<UnencodedRecord>();
        self.done.records += 1;
        if self.done.origins.len() < MAX_LISTED {
            self.done.origins.push(RecordOrigin { topic: part.topic.to_string(), partition: part.index, offset });
        }
        *self.done.targets.entry(part.topic.to_string()).or_default() += 1;
        self.done.from_copies += u64::from(original.is_none());
        Ok(())
    }

    async fn flush(&mut self, part: &PartitionName) -> Result<(), ClientError> {
        let batch = std::mem::take(&mut self.batch);
        self.batch_bytes = 0;
        if batch.is_empty() || self.plan.mode == RedriveMode::Count {
            return Ok(());
        }
        match self.producer.send(part, batch.clone()).await {
            // The topic has taken each of these records before, but not together.
            Err(failure) if failure.code() == Some(MESSAGE_TOO_LARGE) && batch.len() > 1 => {
                for record in batch {
                    self.producer.send(part, vec![record]).await?;
                }
                Ok(())
            }
            sent => sent.map(drop),
        }
    }
}

/// It gets a new timestamp, or retention might delete it before the group has seen it.
fn to_send(record: &StoredRecord<'_>) -> UnencodedRecord {
    let headers = record.headers().map(|(name, value)| (name.to_vec(), value.map(<[u8]>::to_vec))).collect();
    UnencodedRecord {
        key: record.key.map(<[u8]>::to_vec),
        value: record.value.map(<[u8]>::to_vec),
        headers,
        timestamp_ms: None,
    }
}
