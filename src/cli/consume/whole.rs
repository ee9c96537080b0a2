//! `oncelog consume --whole-transactions`: prints each committed transaction as one line, in the order of the decisions.
//!
//! It follows the history, and fetches each entry's ranges uncommitted, so no open transaction holds it up. A line is printed
//! whole or not at all.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use bytes::Bytes;

use oncelog_client::codes::{OFFSET_OUT_OF_RANGE, TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION};
use oncelog_client::{ClientError, Cluster, Isolation, OffsetSpec, PartitionName, PartitionRead};
use oncelog_engine::batch::Header;
use oncelog_engine::history::{self, Ended, Entry, Gap, Record, Span};
use oncelog_engine::txn::lost::BatchPicker;
use oncelog_engine::{Producer, SortedMap};

use super::output::{Grouping, MAX_LINE_BYTES, Output, Piece, Stop};
use super::printer::{FETCH_WAIT, is_output_closed};
use super::{Consume, Offsets, Start};
use crate::cli::broker::explain;
use crate::cli::streaming::retrying;
use crate::cli::table::warn;

/// The latest fetch of this many partitions is kept, because the next transaction is mostly in it too.
const KEPT_FETCHES: usize = 32;

/// Why a transaction is not printed.
enum Unprintable {
    Gone(PartitionName),
    TooLarge,
    Failed(Stop),
}

impl From<ClientError> for Unprintable {
    fn from(failure: ClientError) -> Self {
        Self::Failed(failure.into())
    }
}

pub(super) struct WholeReader<'a> {
    args: &'a Consume,
    cluster: Cluster,
    history: PartitionName,
    /// The number of the next record of the history.
    position: i64,
    /// The fetched batches of the history, and the records of the first of them.
    unread: VecDeque<Bytes>,
    records: VecDeque<(i64, Record)>,
    /// The present id of each selected topic.
    topic_ids: SortedMap<String, String>,
    fetched: SortedMap<PartitionName, PartitionRead>,
}

impl<'a> WholeReader<'a> {
    pub(super) async fn open(args: &'a Consume) -> Result<Self, String> {
        let mut cluster = args.broker.connect_as(history::READER_CLIENT_ID, args.broker.timeout).await?;
        let mut topic_ids = SortedMap::new();
        for name in std::iter::once(&*args.topic).chain(args.more_topics.iter().map(String::as_str)) {
            let id = cluster.topic_id(name).await.map_err(|failure| explain("topic", name, &failure))?;
            topic_ids.insert(name.to_owned(), id);
        }
        let history = PartitionName::new(history::TOPIC, 0);
        let (unread, records, fetched) = Default::default();
        Ok(Self { args, cluster, history, position: 0, unread, records, topic_ids, fetched })
    }

    pub(super) async fn run(mut self, output: Output) -> Result<(), String> {
        match self.print_all(output).await {
            Err(Stop::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            printed => printed.map_err(|stop| stop.to_string()),
        }
    }

    async fn print_all(&mut self, mut output: Output) -> Result<(), Stop> {
        self.await_history().await?;
        let first = self.offset(&self.history.clone(), OffsetSpec::Start).await?;
        let end = self.offset(&self.history.clone(), OffsetSpec::End).await?;
        let start = self.start(first..end).await?;
        self.seek(start);
        // Only a fetch shows what compaction has removed.
        let mut may_skip = self.args.from == Start::Lookup(OffsetSpec::Start);
        let mut has_skipped = false;
        let mut remaining = self.args.max_records.unwrap_or(u64::MAX);
        while remaining > 0 {
            let Some((number, record)) = self.next(if self.args.follow { i64::MAX } else { end }).await? else {
                return self.check_on().await;
            };
            let stop = |why: &str| Stop::Incomplete(format!("{why}; --from {} continues after it", self.position));
            let entry = match record {
                Record::Gap(gap) => {
                    return Err(stop(&format!(
                        "the history has a gap at number {number}, because {}",
                        gap.explanation()
                    )));
                }
                Record::Entry(entry) if self.selects(&entry) => entry,
                Record::Entry(_) | Record::Moved(_) | Record::Fenced(_) => continue,
            };
            let printed = match self.fetch_whole(&entry).await {
                Ok(pieces) => {
                    let written;
                    (output, written) = output.print_line(number, &entry, pieces).await.map_err(io::Error::other)?;
                    written?.then_some(()).ok_or(Unprintable::TooLarge)
                }
                Err(why) => Err(why),
            };
            let why = match printed {
                Ok(()) => {
                    may_skip = false;
                    remaining -= 1;
                    continue;
                }
                Err(Unprintable::Gone(_)) if may_skip && number < end => {
                    if !std::mem::replace(&mut has_skipped, true) {
                        warn(&format!(
                            "transaction {number} has lost records; starting at the first whole one after it"
                        ));
                    }
                    continue;
                }
                Err(Unprintable::Gone(part)) => format!("has lost records in {}-{}", part.topic, part.index),
                Err(Unprintable::TooLarge) if entry.cut => "has too many partitions for the history".to_owned(),
                Err(Unprintable::TooLarge) => format!("is too large for one line of {} MiB", MAX_LINE_BYTES >> 20),
                Err(Unprintable::Failed(stop)) => return Err(stop),
            };
            return Err(Stop::Incomplete(format!(
                "transaction {number} {why}; --from {} continues after it",
                number + 1
            )));
        }
        Ok(())
    }

    /// The topic appears with the first decision.
    async fn await_history(&mut self) -> Result<(), Stop> {
        let absent = "the broker has no history: no transaction has ended yet, transactions.history is off, the broker is \
            not oncelog, or its log says why";
        let mut has_warned = false;
        loop {
            match self.cluster.topic_id(history::TOPIC).await {
                Ok(id) if history::is_topic_id_text(&id) => return Ok(()),
                Ok(_) => {
                    return Err(Stop::Incomplete(format!("the topic {} is not oncelog's history", history::TOPIC)));
                }
                Err(failure) if failure.code() != Some(UNKNOWN_TOPIC_OR_PARTITION) => return Err(self.explain(failure)),
                Err(_) if !self.args.follow => return Err(Stop::Incomplete(absent.to_owned())),
                Err(_) if !std::mem::replace(&mut has_warned, true) => warn(&format!("{absent}; waiting for it")),
                Err(_) => tokio::time::sleep(FETCH_WAIT).await,
            }
        }
    }

    /// Call this at the end of the history. Its topic is internal only while the broker writes it.
    async fn check_on(&mut self) -> Result<(), Stop> {
        let topic = retrying(self.args.broker.timeout, async || self.cluster.topic(history::TOPIC).await).await;
        if topic.map_err(|failure| self.explain(failure))?.internal {
            return Ok(());
        }
        Err(Stop::Incomplete(format!(
            "the history ends at number {}, because transactions.history is off",
            self.position
        )))
    }

    /// Takes the failure of a request for the history's topic.
    fn explain(&self, failure: ClientError) -> Stop {
        Stop::Incomplete(match failure.code() {
            Some(OFFSET_OUT_OF_RANGE | UNKNOWN_TOPIC_OR_PARTITION) => {
                format!("the history no longer has number {}, because its entries were deleted", self.position)
            }
            Some(TOPIC_AUTHORIZATION_FAILED) => {
                format!("the history needs Read on the topic {} and Describe on the cluster", history::TOPIC)
            }
            Some(_) | None => return failure.into(),
        })
    }

    async fn start(&mut self, all: Range<i64>) -> Result<i64, Stop> {
        let history = [self.history.clone()];
        match self.args.from {
            Start::Lookup(OffsetSpec::Start) => self.oldest_whole(all).await,
            Start::Lookup(at) => {
                let found = self.cluster.offsets(&history, Isolation::ReadUncommitted, at).await?;
                let number = found.into_values().next().unwrap_or(all.end);
                if matches!(at, OffsetSpec::Since(_)) && number == all.start && number > 0 {
                    return Err(Stop::Incomplete(format!(
                        "the history may not go back to that time; --from {number} starts at its oldest entry"
                    )));
                }
                Ok(number)
            }
            Start::Offset(number) if (all.start..=all.end).contains(&number) => Ok(number),
            Start::Offset(number) => Err(Stop::Incomplete(format!(
                "the history has no number {number}: it starts at {} and ends at {}",
                all.start, all.end
            ))),
            Start::BeforeEnd(_) | Start::Tail(_) => Err(Stop::Incomplete(
                "with --whole-transactions, --from takes a number, a time, beginning or end".to_owned(),
            )),
        }
    }

    /// Returns the number after the last gap, and after the last transaction whose records are deleted.
    async fn oldest_whole(&mut self, all: Range<i64>) -> Result<i64, Stop> {
        let mut parts = Vec::new();
        for name in self.topic_ids.keys() {
            parts.extend(self.cluster.topic(name).await?.parts());
        }
        let starts = self.cluster.offsets(&parts, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        let mut oldest = all.start;
        self.seek(all.start);
        while let Some((_, record)) = self.next(all.end).await? {
            let is_whole = match &record {
                Record::Gap(_) => false,
                Record::Moved(_) | Record::Fenced(_) => true,
                Record::Entry(entry) if entry.outcome == Ended::Aborted => true,
                Record::Entry(entry) => self
                    .written(entry)
                    .all(|(part, span)| self.is_present(entry, &part) && span.first >= starts.get(&part).copied()),
            };
            if !is_whole {
                oldest = self.position;
            }
        }
        if oldest > 0 {
            warn(&format!(
                "starting at number {oldest}, because earlier transactions have left the history, lie before a gap, or \
                 have lost records"
            ));
        }
        Ok(oldest)
    }

    fn seek(&mut self, number: i64) {
        self.position = number;
        self.unread.clear();
        self.records.clear();
    }

    /// Returns the history's next record below `end`. Numbers that a repair has given up come as a gap.
    async fn next(&mut self, end: i64) -> Result<Option<(i64, Record)>, Stop> {
        while self.position < end {
            match self.records.front() {
                Some((number, _)) if *number == self.position => {
                    self.position += 1;
                    return Ok(self.records.pop_front());
                }
                Some(&(number, _)) => {
                    if let Some(gap) = self.skip_to(number).await? {
                        return Ok(Some(gap));
                    }
                }
                None if !self.unread.is_empty() => self.decode_batch()?,
                None if is_output_closed() => break,
                None => {
                    let read = self.fetch(&self.history.clone(), self.position).await;
                    let Some(read) = read.map_err(|failure| self.explain(failure))?.filter(|it| it.next > it.from)
                    else {
                        self.check_on().await?;
                        continue;
                    };
                    self.unread.extend(
                        read.batches.into_iter().filter(|batch| Header::read(batch).is_some_and(|it| it.count > 0)),
                    );
                    if self.unread.is_empty()
                        && let Some(gap) = self.skip_to(read.next).await?
                    {
                        return Ok(Some(gap));
                    }
                }
            }
        }
        Ok(None)
    }

    /// Passes numbers without a record. Those that a restore has left unused are no gap by themselves.
    async fn skip_to(&mut self, number: i64) -> Result<Option<(i64, Record)>, ClientError> {
        let skipped = std::mem::replace(&mut self.position, number)..number;
        if skipped.is_empty() {
            return Ok(None);
        }
        let unused = self.cluster.unused_offsets(std::slice::from_ref(&self.history)).await?;
        let is_lost = unused.get(&self.history).is_none_or(|unused| unused.used_in(skipped.clone()) > 0);
        Ok(is_lost.then_some((skipped.start, Record::Gap(Gap::Repair))))
    }

    fn decode_batch(&mut self) -> Result<(), ClientError> {
        let Some(batch) = self.unread.pop_front() else { return Ok(()) };
        for record in oncelog_client::decompress(&batch, MAX_LINE_BYTES)?.records() {
            let record = record?;
            if record.offset >= self.position {
                self.records.push_back((record.offset, Record::read(record.value.unwrap_or_default())));
            }
        }
        Ok(())
    }

    /// An entry that is cut may have written to any topic.
    fn selects(&self, entry: &Entry) -> bool {
        entry.outcome == Ended::Committed && (entry.cut || self.written(entry).next().is_some())
    }

    /// Iterates over what the entry has written to the selected topics.
    fn written<'e>(&'e self, entry: &'e Entry) -> impl Iterator<Item = (PartitionName, Span)> + 'e {
        let selected = entry.wrote.iter().filter(|(topic, _)| self.topic_ids.contains_key(*topic));
        selected.flat_map(|(topic, spans)| spans.iter().map(|span| (PartitionName::new(topic, span.partition), *span)))
    }

    fn is_present(&self, entry: &Entry, part: &PartitionName) -> bool {
        self.topic_ids.get(&*part.topic).is_some_and(|id| entry.means(&part.topic, id))
    }

    async fn fetch_whole(&mut self, entry: &Entry) -> Result<Vec<Piece>, Unprintable> {
        if entry.cut {
            return Err(Unprintable::TooLarge);
        }
        let mut pieces = Vec::new();
        let mut room = MAX_LINE_BYTES;
        for (part, span) in self.written(entry).collect::<Vec<_>>() {
            if !self.is_present(entry, &part) {
                self.look_up(&part).await?;
            }
            let (Some(first), Some(end), true) = (span.first, span.end, self.is_present(entry, &part)) else {
                return Err(Unprintable::Gone(part));
            };
            let batches = self.fetch_batches(&part, entry.producer(), first..end, &mut room).await?;
            // A fetch names its topic, which may have been created again meanwhile.
            if !self.is_present(entry, &part) {
                return Err(Unprintable::Gone(part));
            }
            pieces.push(Piece::new(part, batches, first..end, Grouping::None));
        }
        Ok(pieces)
    }

    async fn fetch_batches(
        &mut self,
        part: &PartitionName,
        producer: Producer,
        mut left: Range<i64>,
        room: &mut usize,
    ) -> Result<Vec<Bytes>, Unprintable> {
        let mut picker = BatchPicker::new(producer, left.start, left.end - 1);
        let mut batches = Vec::new();
        while !left.is_empty() {
            let Some(read) = self.fetched.get(part).filter(|read| (read.from..read.next).contains(&left.start)) else {
                self.renew(part, left.start).await?;
                continue;
            };
            let from = read
                .batches
                .partition_point(|batch| Header::read(batch).is_some_and(|it| it.next_offset() <= left.start));
            for batch in read.batches.iter().skip(from) {
                let Some(header) = Header::read(batch).filter(|header| header.base_offset < left.end) else { break };
                if picker.picks(&header) {
                    *room = room.checked_sub(batch.len()).ok_or(Unprintable::TooLarge)?;
                    // A slice would keep the whole response in memory.
                    batches.push(Bytes::copy_from_slice(batch));
                }
            }
            left.start = read.next;
        }
        if picker.has_all() { Ok(batches) } else { Err(Unprintable::Gone(part.clone())) }
    }

    /// Fetches the partition from this offset on. A topic that hides aborted records gives nothing while an earlier transaction is open.
    async fn renew(&mut self, part: &PartitionName, offset: i64) -> Result<(), Unprintable> {
        let is_gone =
            |failure: &ClientError| matches!(failure.code(), Some(OFFSET_OUT_OF_RANGE | UNKNOWN_TOPIC_OR_PARTITION));
        let mut has_warned = false;
        let read = loop {
            let read = match self.fetch(part, offset).await {
                Err(failure) if is_gone(&failure) => return Err(Unprintable::Gone(part.clone())),
                read => read?,
            };
            if let Some(read) = read.filter(|read| read.next > offset) {
                break read;
            } else if !self.cluster.hides_aborted(part, offset).await? {
                if self.offset(part, OffsetSpec::End).await? <= offset {
                    return Err(Unprintable::Gone(part.clone()));
                }
            } else if !std::mem::replace(&mut has_warned, true) {
                warn(&format!(
                    "waiting for an open transaction, because the topic {} has isolation.level=read_committed",
                    part.topic
                ));
            }
        };
        self.look_up(part).await?;
        if self.fetched.len() >= KEPT_FETCHES && !self.fetched.contains_key(part) {
            let any = self.fetched.keys().next().cloned();
            drop(any.and_then(|any| self.fetched.remove(&any)));
        }
        self.fetched.insert(part.clone(), read);
        Ok(())
    }

    /// Renews the topic's id, and forgets the records of an earlier topic of that name.
    async fn look_up(&mut self, part: &PartitionName) -> Result<(), ClientError> {
        let id = match retrying(self.args.broker.timeout, async || self.cluster.topic_id(&part.topic).await).await {
            Err(failure) if failure.code() == Some(UNKNOWN_TOPIC_OR_PARTITION) => String::new(),
            id => id?,
        };
        if self.topic_ids.insert(part.topic.to_string(), id.clone()) != Some(id) {
            self.fetched.clear();
        }
        Ok(())
    }

    async fn fetch(&mut self, part: &PartitionName, offset: i64) -> Result<Option<PartitionRead>, ClientError> {
        let from = Offsets::from([(part.clone(), offset)]);
        let fetch = async || self.cluster.read(&from, Isolation::ReadUncommitted, FETCH_WAIT).await;
        Ok(retrying(self.args.broker.timeout, fetch).await?.pop())
    }

    async fn offset(&mut self, part: &PartitionName, at: OffsetSpec) -> Result<i64, ClientError> {
        self.cluster.offset(part, Isolation::ReadUncommitted, at).await
    }
}
