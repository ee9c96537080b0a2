//! Groups the batches of partitions by the markers of their transactions.

use std::ops::Range;

use bytes::Bytes;

use oncelog_client::{PartitionName, PartitionRead};
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::outline::BatchHead;
use oncelog_engine::{Outcome, SortedMap};
use oncelog_payload::json_line::{RecordTxn, RecordTxnState};

use super::output::{Grouping, Piece};

/// The most memory for batches that wait for their markers. The rest is fetched again.
pub(super) const MAX_KEPT_BYTES: usize = 64 << 20;

/// Records that can be printed now.
pub(super) enum Ready {
    Kept(Piece),
    /// Its records are those of its producer at these offsets.
    Dropped(PartitionName, RecordTxn, Range<i64>),
}

struct Open {
    offsets: Range<i64>,
    /// `None` if they did not fit into memory.
    batches: Option<Vec<Bytes>>,
}

pub(super) struct Transactions {
    /// By partition and producer id.
    open: SortedMap<(PartitionName, i64), Open>,
    room_bytes: usize,
}

impl Transactions {
    pub(super) fn new(room_bytes: usize) -> Self {
        Self { open: SortedMap::new(), room_bytes }
    }

    /// Takes a `read_uncommitted` fetch as far as `end`, and returns what it completes, in the order of the markers.
    pub(super) fn add(&mut self, read: PartitionRead, end: i64) -> Vec<Ready> {
        let PartitionRead { part, from, batches, hidden, .. } = read;
        let with_head = |batch: Bytes| Some((BatchHead { header: BatchHeader::read(&batch)?, marker: None }, batch));
        let markers = hidden.into_iter().map(|head| (head, Bytes::new()));
        let mut all: Vec<_> = batches.into_iter().filter_map(with_head).chain(markers).collect();
        all.retain(|(head, _)| head.header.base_offset < end && head.header.next_offset() > from);
        all.sort_by_key(|(head, _)| head.header.base_offset);
        let mut ready = Vec::new();
        for (BatchHead { header, marker }, batch) in all {
            let key = (part.clone(), header.producer_id);
            let offsets = header.base_offset.max(from)..header.next_offset();
            match (marker, ready.last_mut()) {
                (Some(outcome), _) => ready.extend(self.end(key, Some((header.base_offset, outcome)))),
                (None, _) if header.is_control() => {}
                (None, _) if header.is_transactional() => self.keep(key, offsets, &batch),
                (None, Some(Ready::Kept(last))) if last.grouping == Grouping::WithoutTransaction => {
                    last.batches.push(batch);
                    last.offsets.end = offsets.end;
                }
                (None, _) => {
                    let batches = vec![batch];
                    let grouping = Grouping::WithoutTransaction;
                    ready.push(Ready::Kept(Piece::new(key.0, batches, offsets, grouping)));
                }
            }
        }
        ready
    }

    /// Returns the transactions whose markers have not been read.
    pub(super) fn still_open(&mut self) -> Vec<Ready> {
        let keys: Vec<_> = self.open.keys().cloned().collect();
        keys.into_iter().filter_map(|key| self.end(key, None)).collect()
    }

    /// Drops the transactions of a topic that was deleted, because their markers never come.
    pub(super) fn forget(&mut self, topic: &str) {
        let keys: Vec<_> = self.open.keys().filter(|(part, _)| &*part.topic == topic).cloned().collect();
        keys.into_iter().for_each(|key| drop(self.end(key, None)));
    }

    fn keep(&mut self, key: (PartitionName, i64), offsets: Range<i64>, batch: &Bytes) {
        let open = self.open.entry(key).or_insert(Open { offsets: offsets.clone(), batches: Some(Vec::new()) });
        open.offsets.end = offsets.end;
        match (&mut open.batches, self.room_bytes.checked_sub(batch.len())) {
            (Some(batches), Some(room)) => {
                // A slice would keep the whole response in memory.
                batches.push(Bytes::copy_from_slice(batch));
                self.room_bytes = room;
            }
            (batches, _) => self.room_bytes += batches.take().iter().flatten().map(Bytes::len).sum::<usize>(),
        }
    }

    fn end(&mut self, key: (PartitionName, i64), marker: Option<(i64, Outcome)>) -> Option<Ready> {
        let Open { offsets, batches } = self.open.remove(&key)?;
        let (part, producer_id) = key;
        self.room_bytes += batches.iter().flatten().map(Bytes::len).sum::<usize>();
        let state = match marker {
            Some((_, Outcome::Commit)) => RecordTxnState::Committed,
            Some((_, Outcome::Abort)) => RecordTxnState::Aborted,
            None => RecordTxnState::Open,
        };
        let marker_offset = marker.map(|(offset, _)| offset);
        let transaction = RecordTxn { producer_id, first_offset: Some(offsets.start), marker_offset, state };
        Some(match batches {
            Some(batches) => Ready::Kept(Piece::new(part, batches, offsets, Grouping::In(transaction))),
            None => Ready::Dropped(part, transaction, offsets),
        })
    }
}

impl Ready {
    /// Whether a `read_committed` consumer gets these records.
    pub(super) fn is_committed(&self) -> bool {
        match self {
            Self::Kept(Piece { grouping: Grouping::In(transaction), .. }) | Self::Dropped(_, transaction, _) => {
                transaction.state == RecordTxnState::Committed
            }
            Self::Kept(_) => true,
        }
    }
}

impl Piece {
    /// Takes one transaction's records below `end` from a `read_uncommitted` fetch.
    pub(crate) fn of_transaction(mut read: PartitionRead, transaction: RecordTxn, end: i64) -> Self {
        read.batches
            .retain(|batch| BatchHeader::read(batch).is_some_and(|it| it.producer_id == transaction.producer_id));
        Self::new(read.part, read.batches, read.from..read.next.min(end), Grouping::In(transaction))
    }
}
