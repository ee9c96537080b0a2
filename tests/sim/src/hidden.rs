//! A consumer of a topic with `isolation.level=read_committed`. It filters nothing, and must get what a consumer that
//! filters would deliver, and the markers.

use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::marker::is_placeholder;
use oncelog_runtime::harness::requests::{ReadBatch, committed_of, split, try_read_span};
use oncelog_store::StoreError;
use oncelog_store::log::{BatchDelivery, BatchSelection, LogRead, LogReader, ReadMode, ReadOutcome, SkippedBytes};

use crate::dice::Dice;

/// The response to one Fetch.
pub(crate) struct HiddenFetch {
    from: Offset,
    limit: Offset,
    batches: Vec<ReadBatch>,
    /// Where the consumer's next Fetch begins to read.
    pub(crate) next_offset: Offset,
}

impl HiddenFetch {
    /// Fetches with a random size. `from` must be below `limit`, which is the last stable offset.
    pub(crate) fn of(reader: &LogReader, from: Offset, limit: Offset, dice: &mut Dice) -> Result<Self, StoreError> {
        let max_bytes = dice.pick(&[1, 150, 600, 1 << 20]);
        let mut request =
            LogRead { from, limit, max_bytes, at_least_one: true, memory_bytes: usize::MAX, mode: ReadMode::NoWait };
        let skipped = SkippedBytes::default();
        let mut selection = reader.select_committed(BatchDelivery::InMemory, &request, &skipped)?;
        if matches!(selection, BatchSelection::Read(ReadOutcome::WouldBlock)) {
            request.mode = ReadMode::Block;
            selection = reader.select_committed(BatchDelivery::InMemory, &request, &skipped)?;
        }
        let BatchSelection::Read(ReadOutcome::Bytes { bytes, next_offset }) = selection else {
            panic!("nothing at {from}")
        };
        let mut batches = Vec::new();
        if !BatchHeader::read(&bytes).is_some_and(|header| is_placeholder(&header, &bytes)) {
            split(&bytes, &mut batches);
        }
        assert!(next_offset > from, "T-519: a consumer does not get beyond offset {from}");
        Ok(Self { from, limit, batches, next_offset })
    }

    /// Compares it with the log, which must not have changed since. Returns how many batches were left out.
    pub(crate) fn check(&self, reader: &LogReader) -> Result<usize, StoreError> {
        let mut all = try_read_span(reader, self.from, self.limit)?;
        let aborted = reader.aborted(self.from, self.limit, ReadMode::Block)?.expect("it blocks");
        let committed = committed_of(all.clone(), aborted);
        all.retain(|batch| batch.header.base_offset < self.next_offset);
        let passed = all.len();
        all.retain(|batch| batch.header.is_control() || committed.contains(batch));
        all.retain(|batch| batch.header.count > 0 || batch.header.next_offset() >= self.limit);
        let offsets = |batches: &[ReadBatch]| batches.iter().map(|batch| batch.header.base_offset).collect::<Vec<_>>();
        assert!(
            self.batches == all,
            "T-519: from offset {} a topic that hides aborted batches gives {:?} instead of {:?}",
            self.from,
            offsets(&self.batches),
            offsets(&all)
        );
        Ok(passed - all.len())
    }
}
