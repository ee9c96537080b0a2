//! Fetches records and writes them to standard output. A position advances only behind records that are written.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use tokio::time::{sleep, timeout};

use super::group::{Group, HEARTBEAT_INTERVAL};
use super::{Bounds, Consume, Offsets};
use crate::cli::json_record;
use crate::cli::streaming::{Interrupt, retrying};
use crate::client::{ClientError, Cluster, PartitionName, PartitionRead};
use crate::engine::batch::contents::StoredRecord;

const FETCH_WAIT: Duration = Duration::from_millis(500);

/// Text is written when there is this much, and at the end of each fetch.
const WRITE_BYTES: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
enum Stop {
    #[error("{0}")]
    Client(#[from] ClientError),
    #[error("cannot write to standard output: {0}")]
    Output(#[from] io::Error),
}

pub(super) struct Printer<'a> {
    args: &'a Consume,
    cluster: Cluster,
    bounds: Bounds,
    group: Option<Group<'a>>,
    /// The next offset in each partition that this consumer reads.
    positions: Offsets,
    /// How many more records may be printed.
    remaining: u64,
}

impl<'a> Printer<'a> {
    pub(super) fn new(args: &'a Consume, cluster: Cluster, bounds: Bounds) -> Self {
        let group = args.group.as_deref().map(|name| Group::new(name, args.broker.timeout));
        let (positions, remaining) = (bounds.starts.clone(), args.max_records.unwrap_or(u64::MAX));
        Self { args, cluster, bounds, group, positions, remaining }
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
                break;
            }
            if unread.is_empty() {
                // The group has more members than the topic has partitions.
                sleep(FETCH_WAIT).await;
            }
            let fetch = async || self.cluster.read(&unread, self.args.isolation, FETCH_WAIT).await;
            for read in retrying(self.args.broker.timeout, fetch).await? {
                self.print(&read).await?;
            }
        }
        Ok(())
    }

    fn end_of(&self, part: &PartitionName) -> i64 {
        if self.args.follow { i64::MAX } else { self.bounds.ends.get(part).copied().unwrap_or(0) }
    }

    async fn print(&mut self, read: &PartitionRead) -> Result<(), Stop> {
        let (mut text, mut next) = (Vec::new(), read.next.min(self.end_of(&read.part)));
        'batches: for batch in read.batches() {
            let batch = batch?;
            for record in read.records(&batch) {
                let record = record?;
                if record.offset >= next || self.remaining == 0 {
                    next = next.min(record.offset);
                    break 'batches;
                }
                self.format(&read.part, &record, &mut text)?;
                self.remaining -= 1;
                if text.len() >= WRITE_BYTES {
                    self.write(std::mem::take(&mut text), &read.part, record.offset + 1).await?;
                }
            }
        }
        if next > read.from { self.write(text, &read.part, next).await } else { Ok(()) }
    }

    /// A null key or value is printed like an empty one. Only JSON tells them apart.
    fn format(&self, part: &PartitionName, record: &StoredRecord<'_>, text: &mut Vec<u8>) -> io::Result<()> {
        if self.args.json {
            json_record::write(part, record, text)?;
        } else {
            if let Some(separator) = &self.args.key_separator {
                text.extend_from_slice(record.key.unwrap_or_default());
                text.extend_from_slice(separator.as_bytes());
            }
            text.extend_from_slice(record.value.unwrap_or_default());
        }
        text.push(b'\n');
        Ok(())
    }

    /// Writes the text of the records below `next`. Heartbeats go on meanwhile, or a slow reader would cost the consumer
    /// its membership, and it would print the same records again and again.
    async fn write(&mut self, text: Vec<u8>, part: &PartitionName, next: i64) -> Result<(), Stop> {
        let mut writing = tokio::task::spawn_blocking(move || {
            let mut out = io::stdout().lock();
            out.write_all(&text).and_then(|()| out.flush())
        });
        let mut heartbeat = Ok(());
        let written = loop {
            if let (Some(group), Ok(())) = (&mut self.group, &heartbeat) {
                heartbeat = group.heartbeat_if_due(&mut self.cluster).await;
            }
            if let Ok(written) = timeout(HEARTBEAT_INTERVAL, &mut writing).await {
                break written;
            }
        };
        written.map_err(io::Error::other)??;
        self.positions.insert(part.clone(), next);
        self.group.iter_mut().for_each(|group| group.advance(part, next));
        Ok(heartbeat?)
    }
}

/// Whether the reader of a pipe has gone. A consumer that follows a quiet topic would not learn that from a write.
fn is_output_closed() -> bool {
    let out = io::stdout();
    // Errors and hangups are reported without being asked for.
    poll(&mut [PollFd::new(out.as_fd(), PollFlags::empty())], PollTimeout::ZERO).is_ok_and(|ready| ready > 0)
}
