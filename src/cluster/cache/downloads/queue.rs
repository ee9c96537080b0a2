//! Decides which download runs next, and which others share its request. Nothing here waits or does I/O.

use std::sync::{Arc, OnceLock};

use oncelog_engine::SortedMap;

use crate::TransferLimits;
use crate::checkpoints::packing::are_close;
use crate::journal::format::{ObjectName, Piece};

/// Nothing is read ahead while this many downloads wait.
const MAX_AHEAD: usize = 4_096;

/// Downloads of one priority run in the order of their requests. A reader waits for one at a time, so readers take turns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// For an index, a header, or the opening of a log.
    Urgent,
    /// For a consumer or a scan that waits.
    Sequential,
    /// Nobody waits yet. It leaves a quarter of the threads to the others.
    Ahead,
}

type Location = (ObjectName, u32);
type Turn = (Priority, u64);

struct Download<W, O> {
    piece: Piece,
    wanted: W,
    outcome: Arc<OnceLock<O>>,
    /// `None` while it runs.
    turn: Option<Turn>,
}

/// `W` says what a download is for, and `O` is its outcome.
pub(super) struct Queue<W, O> {
    downloads: SortedMap<Location, Download<W, O>>,
    turns: SortedMap<Turn, Location>,
    added: u64,
    waiting_bytes: u64,
    requests: usize,
    request_bytes: u64,
}

/// The downloads of one request, in the order of their offsets.
pub(super) struct Taken<W> {
    pub(super) wanted: Vec<W>,
    locations: Vec<Location>,
    bytes: u64,
}

impl<W, O> Default for Queue<W, O> {
    fn default() -> Self {
        let downloads = SortedMap::new();
        Self { downloads, turns: SortedMap::new(), added: 0, waiting_bytes: 0, requests: 0, request_bytes: 0 }
    }
}

fn location(piece: &Piece) -> Location {
    (piece.object, piece.offset)
}

impl<W: Clone, O: Clone> Queue<W, O> {
    /// Returns where the outcome will be. A download that is known already can only gain priority.
    pub(super) fn add(&mut self, piece: Piece, wanted: W, priority: Priority) -> Arc<OnceLock<O>> {
        self.added += 1;
        let turn = (priority, self.added);
        let download = self.downloads.entry(location(&piece)).or_insert_with(|| {
            self.waiting_bytes += u64::from(piece.length);
            self.turns.insert(turn, location(&piece));
            Download { piece, wanted, outcome: Arc::default(), turn: Some(turn) }
        });
        if let Some(before) = download.turn.filter(|before| turn < *before) {
            self.turns.remove(&before);
            self.turns.insert(turn, location(&piece));
            download.turn = Some(turn);
        }
        Arc::clone(&download.outcome)
    }

    pub(super) fn is_waiting(&self, piece: &Piece) -> bool {
        self.downloads.get(&location(piece)).is_some_and(|download| download.turn.is_some())
    }

    pub(super) fn waiting(&self) -> usize {
        self.turns.len()
    }

    pub(super) fn is_long(&self) -> bool {
        self.turns.len() >= MAX_AHEAD
    }

    pub(super) fn waiting_bytes(&self) -> u64 {
        self.waiting_bytes
    }

    /// Takes the first download and its waiting neighbors, unless the running requests leave no room for them.
    pub(super) fn take(&mut self, limits: &TransferLimits) -> Option<Taken<W>> {
        let (&(priority, _), &(object, offset)) = self.turns.first_key_value()?;
        let of_object = self.downloads.range((object, 0)..=(object, u32::MAX)).map(|(_, download)| download);
        let waiting: Vec<Piece> = of_object.filter(|it| it.turn.is_some()).map(|it| it.piece).collect();
        let pieces = waiting.chunk_by(are_close).find(|pieces| pieces.iter().any(|piece| piece.offset == offset))?;
        let bytes = pieces.last()?.range_in_object().end - pieces.first()?.range_in_object().start;
        let threads = limits.download_threads;
        let has_thread = priority < Priority::Ahead || self.requests < threads - threads / 4;
        if self.requests > 0 && !(has_thread && self.request_bytes + bytes <= limits.download_bytes) {
            return None;
        }
        self.requests += 1;
        self.request_bytes += bytes;
        let mut taken = Taken { wanted: Vec::new(), locations: pieces.iter().map(location).collect(), bytes };
        for location in &taken.locations {
            let download = self.downloads.get_mut(location)?;
            self.turns.remove(&download.turn.take()?);
            self.waiting_bytes -= u64::from(download.piece.length);
            taken.wanted.push(download.wanted.clone());
        }
        Some(taken)
    }

    pub(super) fn finish(&mut self, taken: &Taken<W>, outcomes: Vec<O>) {
        self.requests -= 1;
        self.request_bytes -= taken.bytes;
        for (location, outcome) in taken.locations.iter().zip(outcomes) {
            self.end(location, outcome);
        }
    }

    pub(super) fn fail_waiting(&mut self, outcome: &O) {
        for location in std::mem::take(&mut self.turns).into_values() {
            self.end(&location, outcome.clone());
        }
        self.waiting_bytes = 0;
    }

    fn end(&mut self, location: &Location, outcome: O) {
        if let Some(download) = self.downloads.remove(location) {
            download.outcome.get_or_init(|| outcome);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Priority::{Ahead, Sequential, Urgent};
    use super::*;

    const LIMITS: TransferLimits =
        TransferLimits { download_threads: 4, download_bytes: 1 << 20, page_bytes: 0, upload_threads: 0 };

    /// Each row lists requests as object, offset and length in KiB, and then the indexes of those that run together.
    #[test]
    fn downloads_run_by_priority_and_neighbors_share_a_request() {
        type Row = (&'static [(i64, u32, u32, Priority)], &'static [&'static [usize]]);
        let rows: [Row; 6] = [
            (&[(1, 0, 9, Ahead), (2, 0, 9, Sequential), (3, 0, 9, Sequential), (4, 0, 9, Urgent)], &[&[3], &[1], &[2]]),
            (&[(1, 0, 9, Sequential), (2, 0, 9, Ahead), (2, 0, 9, Urgent), (2, 0, 9, Ahead)], &[&[1], &[0]]),
            (&[(1, 20, 9, Ahead), (1, 0, 9, Ahead), (1, 500, 9, Ahead), (1, 29, 9, Urgent)], &[&[1, 0, 3], &[2]]),
            (&[(1, 0, 600, Urgent), (2, 0, 600, Urgent), (3, 0, 9, Sequential)], &[&[0]]),
            (&[(1, 0, 2_000, Ahead)], &[&[0]]),
            (&[(1, 0, 9, Ahead), (2, 0, 9, Ahead), (3, 0, 9, Ahead), (4, 0, 9, Ahead)], &[&[0], &[1], &[2]]),
        ];
        for (requests, expected) in rows {
            let mut queue = Queue::default();
            let add = |(index, &(counter, offset, length, priority)): (usize, &(i64, u32, u32, Priority))| {
                let object = ObjectName { counter, ..ObjectName::default() };
                let piece =
                    Piece { at: 0, length: length << 10, crc: 0, object, offset: offset << 10, object_bytes: 0 };
                queue.add(piece, index, priority)
            };
            let outcomes: Vec<_> = requests.iter().enumerate().map(add).collect();
            let running: Vec<Taken<usize>> = std::iter::from_fn(|| queue.take(&LIMITS)).collect();
            assert_eq!(running.iter().map(|it| &it.wanted[..]).collect::<Vec<_>>(), expected, "{requests:?}");
            running.iter().for_each(|taken| queue.finish(taken, vec![true; taken.wanted.len()]));
            queue.fail_waiting(&false);
            assert!(outcomes.iter().all(|outcome| outcome.get().is_some()), "{requests:?}");
            assert_eq!((queue.downloads.len(), queue.waiting_bytes(), queue.requests), (0, 0, 0));
        }
    }
}
