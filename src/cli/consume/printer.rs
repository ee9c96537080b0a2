//! Fetches records and writes them to standard output. A position advances only after records that are written.

use std::io::{self, IsTerminal};
use std::ops::Range;
use std::os::fd::AsFd;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use tokio::time::{Instant, sleep, timeout};

use oncelog_client::codes::{KAFKA_STORAGE_ERROR, UNKNOWN_TOPIC_OR_PARTITION};
use oncelog_client::{ClientError, ClusterClient, Isolation, PartitionName, PartitionRead};
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::outline::BatchHead;
use oncelog_engine::{Outcome, SortedMap, SortedSet};
use oncelog_payload::json_line::{RecordTxn, RecordTxnState};

use super::group::{Group, HEARTBEAT_INTERVAL};
use super::output::{ConsumeStop, Grouping, Output, Piece};
use super::transactions::{MAX_KEPT_BYTES, Ready, Transactions};
use super::{Bounds, Consume, NOWHERE, Offsets, Start, TopicIds};
use crate::streaming::{Interrupt, retrying};
use crate::table::warn;

pub(super) const FETCH_WAIT: Duration = Duration::from_millis(500);
/// A search that takes longer shows its progress: in a terminal, and in a log.
const QUIET_TIME: Duration = Duration::from_secs(1);
const QUIET_TIME_OF_LOGS: Duration = Duration::from_secs(5);

pub(super) struct Printer<'a> {
    args: &'a Consume,
    cluster: ClusterClient,
    bounds: Bounds,
    ids: TopicIds<'a>,
    group: Option<Group<'a>>,
    /// The next offset in each partition that this consumer reads.
    positions: Offsets,
    /// How many more records may be printed.
    remaining: u64,
    /// It is away while it prints.
    output: Option<Output>,
    transactions: Transactions,
    /// The partitions that cannot be read on, with the first offset that is not printed.
    damaged: Offsets,
    /// Whether it has said that plain lines do not mark uncommitted records.
    has_warned: bool,
}

impl<'a> Printer<'a> {
    pub(super) fn new(
        args: &'a Consume,
        cluster: ClusterClient,
        bounds: Bounds,
        ids: TopicIds<'a>,
        output: Output,
    ) -> Self {
        let group = args.group.as_deref().map(|name| Group::new(name, args.broker.timeout));
        let positions = bounds.starts.clone();
        let remaining = args.max_records.unwrap_or(u64::MAX);
        Self {
            args,
            cluster,
            bounds,
            ids,
            group,
            positions,
            remaining,
            output: Some(output),
            transactions: Transactions::new(MAX_KEPT_BYTES),
            damaged: Offsets::new(),
            has_warned: false,
        }
    }

    pub(super) async fn run(mut self) -> Result<(), String> {
        let interrupt = Interrupt::default();
        // Without a group there is nothing to finish, so a signal may end the process.
        if self.group.is_some() {
            interrupt.catch()?;
        }
        if let Some(hidden) = self.open_transactions().filter(|_| self.args.follow) {
            warn(&hidden);
        }
        let printed = self.print_all(&interrupt).await;
        let printed = printed.and(self.output.take().map_or(Ok(()), Output::finish));
        let left = match &mut self.group {
            Some(group) => group.leave(&mut self.cluster).await,
            None => Ok(()),
        };
        match printed {
            Err(ConsumeStop::Client(failure)) => Err(self.args.explain(&failure)),
            Err(ConsumeStop::Unsearched(why) | ConsumeStop::Damaged(why) | ConsumeStop::Incomplete(why)) => Err(why),
            Err(ConsumeStop::Output(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(ConsumeStop::Output(error).to_string())
            }
            Ok(()) | Err(ConsumeStop::Output(_)) => {
                left.map_err(|failure| format!("the group may get the last records again: {failure}"))
            }
        }
    }

    async fn print_all(&mut self, interrupt: &Interrupt) -> Result<(), ConsumeStop> {
        let is_search = self.args.is_search();
        let quiet_time = if io::stderr().is_terminal() { QUIET_TIME } else { QUIET_TIME_OF_LOGS };
        let began = Instant::now();
        while self.remaining > 0 && !interrupt.has_come() && !is_output_closed() {
            let committed = match &mut self.group {
                Some(group) => group.commit(&mut self.cluster).await,
                None => Ok(()),
            };
            if committed.as_ref().is_err_and(is_unknown) && self.renew_topics(self.args.broker.timeout).await? {
                continue;
            }
            if let Some(group) = &mut self.group {
                group.note_rebalance(committed)?;
                group.heartbeat_if_due(&mut self.cluster).await?;
                if group.must_join() {
                    self.positions = group.join(&mut self.cluster, &self.bounds.starts).await?;
                }
            }
            let mut unread = self.positions.clone();
            unread.retain(|part, position| *position < self.end_of(part) && !self.damaged.contains_key(part));
            if unread.is_empty() && !(self.args.follow && self.damaged.is_empty()) {
                let open = self.transactions.still_open();
                self.print_transactions(open).await?;
                self.output.iter().for_each(|output| output.progress.erase());
                self.suggest_tail();
                match self.open_transactions() {
                    Some(hidden) if is_search && self.damaged.is_empty() => {
                        return Err(ConsumeStop::Incomplete(format!("the search is incomplete, because {hidden}")));
                    }
                    Some(hidden) => warn(&hidden),
                    None => {}
                }
                break;
            }
            if unread.is_empty() {
                // The group has more members than the topic has partitions.
                sleep(FETCH_WAIT).await;
            }
            for read in self.fetch_current(unread).await? {
                self.print(read).await?;
            }
            if self.group.is_some() {
                // Printing can take long, and an old position must not be committed for a new topic.
                self.renew_topics(self.args.broker.timeout).await?;
            }
            if is_search && began.elapsed() >= quiet_time {
                self.show_progress();
            }
        }
        if self.damaged.is_empty() { Ok(()) } else { Err(ConsumeStop::Damaged(describe_damage(&self.damaged))) }
    }

    /// A Fetch names its topics, so its records count only if they are still the same topics afterwards.
    async fn fetch_current(&mut self, from: Offsets) -> Result<Vec<PartitionRead>, ConsumeStop> {
        let reads = self.fetch_readable(from).await;
        let has_waited = reads.as_ref().is_err_and(|failure| !is_unknown(failure));
        let patience = if has_waited { Duration::ZERO } else { self.args.broker.timeout };
        match (self.renew_topics(patience).await, reads) {
            (Ok(true), _) => Ok(Vec::new()),
            // One of Kafka's brokers can learn of a new partition later than the others.
            (Ok(false), Err(failure)) if is_unknown(&failure) => {
                sleep(FETCH_WAIT).await;
                Ok(Vec::new())
            }
            (Ok(false) | Err(ConsumeStop::Client(_)), Err(failure)) => Err(failure.into()),
            (Ok(false), Ok(reads)) => Ok(reads),
            (Err(stop), _) => Err(stop),
        }
    }

    /// With `--follow`, new partitions are read from their beginning. Returns whether a topic was created again.
    async fn renew_topics(&mut self, patience: Duration) -> Result<bool, ConsumeStop> {
        let mut is_any_new = false;
        for (name, known_id) in &mut self.ids {
            let first = self.args.first_partition(name);
            let (id, topic) = retrying(patience, async || self.cluster.topic_from_leader(&first).await).await?;
            if std::mem::replace(known_id, id) != id {
                let event = format!("topic {name:?} was deleted and created again");
                let is_other = |part: &PartitionName, _: &mut i64| &*part.topic != *name;
                self.group.iter_mut().for_each(|group| group.forget(name));
                if !self.args.follow {
                    return Err(ConsumeStop::Incomplete(format!("{event} before it was read to its end")));
                }
                warn(&format!("{event}, and is now read from its beginning"));
                for offsets in [&mut self.positions, &mut self.bounds.starts, &mut self.bounds.ends, &mut self.damaged]
                {
                    offsets.retain(is_other);
                }
                self.transactions.forget(name);
                is_any_new = true;
            }
            let selected = &self.args.partitions;
            for part in topic.parts().filter(|part| selected.is_empty() || selected.contains(&part.index)) {
                if !self.args.follow || self.bounds.starts.contains_key(&part) {
                    continue;
                }
                self.bounds.starts.insert(part.clone(), 0);
                match &mut self.group {
                    Some(group) => group.rejoin(),
                    None => drop(self.positions.insert(part, 0)),
                }
            }
        }
        Ok(is_any_new)
    }

    fn show_progress(&self) {
        let [done, total]: [u64; 2] = [&self.positions, &self.bounds.ends].map(|reached| {
            let passed =
                |(part, start): (&PartitionName, &i64)| Some((reached.get(part)? - start).max(0).unsigned_abs());
            self.bounds.starts.iter().filter_map(passed).sum()
        });
        if let Some(output) = self.output.as_ref().filter(|_| done < total) {
            output.progress.share("searching", done, total, &format!("{total} offsets"));
        }
    }

    /// Says which records an open transaction hides, if any.
    fn open_transactions(&self) -> Option<String> {
        let (part, offset) = self.bounds.blocked.first_key_value()?;
        let others = match self.bounds.blocked.len() {
            1 => String::new(),
            all => format!(" ({all} partitions are blocked)"),
        };
        Some(format!(
            "an open transaction hides the records of {}-{} from offset {offset} on{others}; `oncelog txn blocked` names it",
            part.topic, part.index
        ))
    }

    /// On a transactional topic the last offset is a marker, so `--from -1` prints nothing.
    fn suggest_tail(&self) {
        let Start::BeforeEnd(back) = self.args.from else { return };
        let is_filtered = !self.args.filter().is_empty() || self.group.is_some();
        let has_printed = self.remaining < self.args.max_records.unwrap_or(u64::MAX);
        if !is_filtered && !has_printed && self.damaged.is_empty() && self.bounds.starts != self.bounds.ends {
            warn(&format!(
                "nothing was printed, because --from -{back} also counts the offsets of transaction markers and \
                 aborted records; use --tail {back} to count only visible records"
            ));
        }
    }

    /// A partition without a known end is read until it fails.
    fn end_of(&self, part: &PartitionName) -> i64 {
        self.bounds.ends.get(part).copied().filter(|_| !self.args.follow).unwrap_or(i64::MAX)
    }

    /// Sets damaged partitions aside, so that they keep no other record from being printed.
    async fn fetch_readable(&mut self, mut from: Offsets) -> Result<Vec<PartitionRead>, ClientError> {
        let is_damage = |failure: &ClientError| failure.code() == Some(KAFKA_STORAGE_ERROR);
        let mut damaged = from.clone();
        damaged.retain(|_, position| *position == NOWHERE);
        from.retain(|_, position| *position != NOWHERE);
        let reads = match self.fetch(&from).await {
            Err(failure) if is_damage(&failure) => {
                for (part, position) in from {
                    let one = Offsets::from([(part, position)]);
                    let read = self.cluster.read(&one, self.bounds.isolation, Duration::ZERO).await;
                    if read.is_err_and(|failure| is_damage(&failure)) {
                        damaged.extend(one);
                    }
                }
                Vec::new()
            }
            reads => reads?,
        };
        // A partition that has become readable again gives its end only now.
        for read in reads.iter().filter(|read| read.next == read.from) {
            self.bounds.ends.entry(read.part.clone()).or_insert(read.end);
        }
        if self.args.follow && !damaged.is_empty() {
            warn(&describe_damage(&damaged));
        }
        self.damaged.extend(damaged);
        Ok(reads)
    }

    async fn fetch(&mut self, from: &Offsets) -> Result<Vec<PartitionRead>, ClientError> {
        let fetch = async || match self.cluster.read(from, self.bounds.isolation, FETCH_WAIT).await {
            // A topic that was created again may never get this partition.
            Err(failure) if is_unknown(&failure) => Ok(Err(failure)),
            reads => reads.map(Ok),
        };
        retrying(self.args.broker.timeout, fetch).await?
    }

    async fn print(&mut self, read: PartitionRead) -> Result<(), ConsumeStop> {
        let offsets = read.from..read.next.min(self.end_of(&read.part));
        if self.args.by_transaction {
            self.positions.insert(read.part.clone(), offsets.end);
            let ready = self.transactions.add(read, offsets.end);
            return self.print_transactions(ready).await;
        } else if offsets.is_empty() {
            return Ok(());
        }
        let mut piece = Piece::new(read.part, read.batches, offsets, Grouping::None);
        if self.args.isolation == Isolation::ReadUncommitted && !self.has_warned {
            self.mark_uncommitted(&mut piece, &read.hidden).await?;
            if !self.args.json && !piece.uncommitted.is_empty() {
                warn("not all of these records are committed, and only --json marks them for `oncelog produce`");
                self.has_warned = true;
            }
        }
        self.write(piece).await
    }

    /// An export must tell which records are not committed, or reading it back would commit them. Unless its marker came with it, only a
    /// `read_committed` Fetch tells that, so the piece is cut to what one such Fetch covers.
    async fn mark_uncommitted(&mut self, piece: &mut Piece, markers: &[BatchHead]) -> Result<(), ClientError> {
        let headers: Vec<BatchHeader> = piece
            .batches
            .iter()
            .filter_map(|batch| BatchHeader::read(batch))
            .filter(BatchHeader::is_transactional)
            .collect();
        if headers.is_empty() {
            return Ok(());
        }
        let from = Offsets::from([(piece.part.clone(), piece.offsets.start)]);
        let fetch = async || self.cluster.read(&from, Isolation::ReadCommitted, Duration::ZERO).await;
        let Some(stable) = retrying(self.args.broker.timeout, fetch).await?.pop() else {
            piece.offsets.end = piece.offsets.start;
            return Ok(());
        };
        if stable.next < stable.end {
            piece.offsets.end = piece.offsets.end.min(stable.next);
        }
        // Compaction may have removed an aborted batch meanwhile, so only those that came again count as committed.
        let committed: SortedSet<i64> =
            stable.batches.iter().filter_map(|batch| Some(BatchHeader::read(batch)?.base_offset)).collect();
        let aborted: SortedSet<i64> = stable.hidden.iter().map(|head| head.header.base_offset).collect();
        let outcomes = outcomes(&headers, markers);
        for header in headers.iter().filter(|header| !committed.contains(&header.base_offset)) {
            let state = match outcomes.get(&header.base_offset) {
                Some(Outcome::Commit) => continue,
                Some(Outcome::Abort) => RecordTxnState::Aborted,
                None if aborted.contains(&header.base_offset) => RecordTxnState::Aborted,
                None => RecordTxnState::Unstable,
            };
            let transaction =
                RecordTxn { producer_id: header.producer_id, first_offset: None, marker_offset: None, state };
            piece.uncommitted.insert(header.base_offset, transaction);
        }
        Ok(())
    }

    async fn fetch_again(
        &mut self,
        part: &PartitionName,
        transaction: RecordTxn,
        mut left: Range<i64>,
    ) -> Result<(), ConsumeStop> {
        while !left.is_empty() {
            let Some(read) = self.fetch(&Offsets::from([(part.clone(), left.start)])).await?.pop() else { continue };
            left.start = read.next;
            self.write(Piece::of_transaction(read, transaction, left.end)).await?;
        }
        Ok(())
    }

    async fn print_transactions(&mut self, ready: Vec<Ready>) -> Result<(), ConsumeStop> {
        for ready in ready {
            match ready {
                _ if self.remaining == 0 => break,
                _ if self.args.isolation == Isolation::ReadCommitted && !ready.is_committed() => {}
                Ready::Kept(piece) => self.write(piece).await?,
                Ready::Dropped(part, transaction, left) => self.fetch_again(&part, transaction, left).await?,
            }
        }
        Ok(())
    }

    /// Heartbeats go on while it writes, or a slow reader would cost the consumer its membership, and it would print the
    /// same records again and again. A transaction is printed whole, even beyond `--max-records`.
    async fn write(&mut self, piece: Piece) -> Result<(), ConsumeStop> {
        let part = piece.part.clone();
        let grouping = piece.grouping;
        let max_records = if matches!(grouping, Grouping::In(_)) { u64::MAX } else { self.remaining };
        let output = self.output.take().ok_or_else(|| io::Error::other("an earlier write has failed"))?;
        let mut writing = output.print(piece, max_records);
        let mut heartbeat = Ok(());
        let (output, printed, written) = loop {
            if let (Some(group), Ok(())) = (&mut self.group, &heartbeat) {
                heartbeat = group.heartbeat_if_due(&mut self.cluster).await;
            }
            if let Ok(written) = timeout(HEARTBEAT_INTERVAL, &mut writing).await {
                break written.map_err(io::Error::other)?;
            }
        };
        self.output = Some(output);
        self.remaining = self.remaining.saturating_sub(printed.records);
        if grouping == Grouping::None {
            if let Some(group) = &mut self.group {
                group.advance(&part, printed.next);
            }
            self.positions.insert(part, printed.next);
        }
        written.and(heartbeat.map_err(ConsumeStop::from))
    }
}

fn is_unknown(failure: &ClientError) -> bool {
    failure.code() == Some(UNKNOWN_TOPIC_OR_PARTITION)
}

/// Returns the outcome of each batch, by its base offset, whose producer has a marker after it.
fn outcomes(batches: &[BatchHeader], markers: &[BatchHead]) -> SortedMap<i64, Outcome> {
    let place = |header: &BatchHeader| (header.producer_id, header.base_offset);
    let markers: SortedMap<_, _> =
        markers.iter().filter_map(|head| Some((place(&head.header), head.marker?))).collect();
    let outcome = |batch: &BatchHeader| {
        let (_, outcome) = markers.range(place(batch)..=(batch.producer_id, i64::MAX)).next()?;
        Some((batch.base_offset, *outcome))
    };
    batches.iter().filter_map(outcome).collect()
}

fn describe_damage(damaged: &Offsets) -> String {
    let place = |(part, offset): (&PartitionName, &i64)| match *offset {
        NOWHERE => format!("{}-{}", part.topic, part.index),
        offset => format!("{}-{} from offset {offset} on", part.topic, part.index),
    };
    let places = damaged.iter().map(place).collect::<Vec<_>>().join(", ");
    format!(
        "the broker cannot read {places} (its /readyz describes the damage and how to repair it): KAFKA_STORAGE_ERROR (56)"
    )
}

/// Whether the reader of a pipe has gone. A consumer that follows a quiet topic would not learn that from a write.
pub(super) fn is_output_closed() -> bool {
    let out = io::stdout();
    // Errors and hangups are reported without being asked for.
    poll(&mut [PollFd::new(out.as_fd(), PollFlags::empty())], PollTimeout::ZERO).is_ok_and(|ready| ready > 0)
}
