//! Fetches records and writes them to standard output. A position advances only behind records that are written.

use std::io;
use std::ops::Range;
use std::os::fd::AsFd;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use tokio::time::{sleep, timeout};

use oncelog_client::{ClientError, Cluster, Isolation, PartitionName, PartitionRead};
use oncelog_payload::json_line::Transaction;

use super::group::{Group, HEARTBEAT_INTERVAL};
use super::output::{Grouping, Output, Piece, Stop};
use super::transactions::{MAX_KEPT_BYTES, Ready, Transactions};
use super::{Bounds, Consume, Offsets};
use crate::cli::streaming::{Interrupt, retrying};

const FETCH_WAIT: Duration = Duration::from_millis(500);

pub(super) struct Printer<'a> {
    args: &'a Consume,
    cluster: Cluster,
    bounds: Bounds,
    group: Option<Group<'a>>,
    /// The next offset in each partition that this consumer reads.
    positions: Offsets,
    /// How many more records may be printed.
    remaining: u64,
    /// It is away while it prints.
    output: Option<Output>,
    transactions: Transactions,
}

impl<'a> Printer<'a> {
    pub(super) fn new(args: &'a Consume, cluster: Cluster, bounds: Bounds, output: Output) -> Self {
        let group = args.group.as_deref().map(|name| Group::new(name, args.broker.timeout));
        let positions = bounds.starts.clone();
        let remaining = args.max_records.unwrap_or(u64::MAX);
        Self {
            args,
            cluster,
            bounds,
            group,
            positions,
            remaining,
            output: Some(output),
            transactions: Transactions::new(MAX_KEPT_BYTES),
        }
    }

    pub(super) async fn run(mut self) -> Result<(), String> {
        let interrupt = Interrupt::default();
        // Without a group there is nothing to finish, so a signal may end the process.
        if self.group.is_some() {
            interrupt.catch()?;
        }
        let printed = self.print_all(&interrupt).await;
        let left = match &mut self.group {
            Some(group) => group.leave(&mut self.cluster).await,
            None => Ok(()),
        };
        match printed {
            Err(Stop::Client(failure)) => Err(self.args.explain(&failure)),
            Err(Stop::Unsearched(why)) => Err(why),
            Err(Stop::Output(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(Stop::Output(error).to_string())
            }
            Ok(()) | Err(Stop::Output(_)) => {
                left.map_err(|failure| format!("the group may get the last records again: {failure}"))
            }
        }
    }

    async fn print_all(&mut self, interrupt: &Interrupt) -> Result<(), Stop> {
        while self.remaining > 0 && !interrupt.has_come() && !is_output_closed() {
            if let Some(group) = &mut self.group {
                let committed = group.commit(&mut self.cluster).await;
                group.note_rebalance(committed)?;
                group.heartbeat_if_due(&mut self.cluster).await?;
                if group.must_join() {
                    self.positions = group.join(&mut self.cluster, &self.bounds.starts).await?;
                }
            }
            let mut unread = self.positions.clone();
            unread.retain(|part, position| *position < self.end_of(part));
            if unread.is_empty() && !self.args.follow {
                let open = self.transactions.still_open();
                return self.print_transactions(open).await;
            }
            if unread.is_empty() {
                // The group has more members than the topic has partitions.
                sleep(FETCH_WAIT).await;
            }
            for read in self.fetch(&unread).await? {
                self.print(read).await?;
            }
        }
        Ok(())
    }

    fn end_of(&self, part: &PartitionName) -> i64 {
        if self.args.follow { i64::MAX } else { self.bounds.ends.get(part).copied().unwrap_or(0) }
    }

    async fn fetch(&mut self, from: &Offsets) -> Result<Vec<PartitionRead>, ClientError> {
        let fetch = async || self.cluster.read(from, self.args.fetched_isolation(), FETCH_WAIT).await;
        retrying(self.args.broker.timeout, fetch).await
    }

    async fn print(&mut self, read: PartitionRead) -> Result<(), Stop> {
        let offsets = read.from..read.next.min(self.end_of(&read.part));
        if self.args.by_transaction {
            self.positions.insert(read.part.clone(), offsets.end);
            let ready = self.transactions.add(read, offsets.end);
            return self.print_transactions(ready).await;
        } else if offsets.is_empty() {
            return Ok(());
        }
        self.write(Piece { part: read.part, batches: read.batches, offsets, grouping: Grouping::None }).await
    }

    async fn fetch_again(
        &mut self,
        part: &PartitionName,
        transaction: Transaction,
        mut left: Range<i64>,
    ) -> Result<(), Stop> {
        while !left.is_empty() {
            let Some(read) = self.fetch(&Offsets::from([(part.clone(), left.start)])).await?.pop() else { continue };
            left.start = read.next;
            self.write(Piece::of_transaction(read, transaction, left.end)).await?;
        }
        Ok(())
    }

    async fn print_transactions(&mut self, ready: Vec<Ready>) -> Result<(), Stop> {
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
    async fn write(&mut self, piece: Piece) -> Result<(), Stop> {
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
            self.group.iter_mut().for_each(|group| group.advance(&part, printed.next));
            self.positions.insert(part, printed.next);
        }
        written.and(heartbeat.map_err(Stop::from))
    }
}

/// Whether the reader of a pipe has gone. A consumer that follows a quiet topic would not learn that from a write.
fn is_output_closed() -> bool {
    let out = io::stdout();
    // Errors and hangups are reported without being asked for.
    poll(&mut [PollFd::new(out.as_fd(), PollFlags::empty())], PollTimeout::ZERO).is_ok_and(|ready| ready > 0)
}
