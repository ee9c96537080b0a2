//! The offsets that a log has left unused after a restore, because lost records may have had them (T-753 to T-755).
//!
//! In the segments, batches without records take up a gap, so that every release and Kafka's tools can read the log. A marker
//! follows them, and carries readers to the gap's end unless the gap is hidden. These gaps are unrelated to those of compaction and of a repair.

use std::ops::Range;

use crate::Offset;
use crate::fields::RowReader;

/// No gap is wider. The batches that take up such a gap have 32 MB.
pub const MAX_GAP_OFFSETS: Offset = 1 << 50;

/// What a Fetch inside a gap gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreGapKind {
    /// It gets the marker. A refusal would reset or fail readers that have lost nothing, such as Spark's.
    Open,
    /// It is refused, so that Kafka Streams rebuilds the store that has the lost records.
    Refusing,
    /// It waits for the next record, and no reader gets the marker. A client that has never met a transaction may take a
    /// marker for a record, or wait forever for a record at its offset.
    Hidden,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestoreGap {
    /// The first offset that no reader gets.
    pub start: Offset,
    /// The offset of the marker, which ends the gap.
    pub marker: Offset,
    /// The [number](super::loss::RestoreLossNote::number) of the restore's note.
    pub note: i64,
    pub kind: RestoreGapKind,
}

impl RestoreGap {
    /// The first offset after the gap that a reader gets.
    fn end(&self) -> Offset {
        match self.kind {
            RestoreGapKind::Open | RestoreGapKind::Refusing => self.marker,
            RestoreGapKind::Hidden => self.marker.saturating_add(1),
        }
    }
}

/// A log's gaps in ascending order. Most logs have none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RestoreGaps(Vec<RestoreGap>);

impl RestoreGaps {
    pub fn of(mut gaps: Vec<RestoreGap>) -> Self {
        gaps.sort_by_key(|gap| gap.start);
        Self(gaps)
    }

    pub fn all(&self) -> &[RestoreGap] {
        &self.0
    }

    /// Returns the first offsets from `from` on that are in no gap. They end where the next gap starts.
    pub fn stretch_from(&self, mut from: Offset) -> Range<Offset> {
        for gap in &self.0 {
            if from < gap.start {
                return from..gap.start;
            }
            from = from.max(gap.end());
        }
        from..Offset::MAX
    }

    /// Whether no reader gets the batch at this offset.
    pub fn contains(&self, offset: Offset) -> bool {
        self.stretch_from(offset).start != offset
    }

    /// Moves an end back over the hidden gaps that lead up to it, because no batch would take a reader there (T-756).
    pub fn visible_end(&self, mut end: Offset, log_start: Offset) -> Offset {
        for gap in self.0.iter().rev() {
            if gap.kind == RestoreGapKind::Hidden && end <= gap.end() {
                end = end.min(gap.start.max(log_start));
            }
        }
        end
    }

    /// Whether a reader at this position has state from records that the restore has taken back (T-754). A reader of
    /// this log never gets there. The log start is never refused, because a refused reader begins again there.
    pub fn refuses(&self, position: Offset, log_start: Offset) -> bool {
        let holds =
            |gap: &RestoreGap| gap.kind == RestoreGapKind::Refusing && gap.start < position && position < gap.marker;
        position != log_start && self.0.iter().any(holds)
    }

    pub fn unused(&self) -> UnusedOffsets {
        UnusedOffsets(self.0.iter().map(|gap| gap.start..gap.marker.saturating_add(1)).collect())
    }
}

/// The offsets of a log's gaps and their markers, in ascending order. Lags and counts leave them out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnusedOffsets(Vec<Range<Offset>>);

impl UnusedOffsets {
    /// The tagged field with which oncelog's commands ask ListOffsets for these, and in which they get them.
    pub const TAG: i32 = 0x6F6E;

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the offset that the next record gets in a log with this high watermark. A hidden gap lies between the two.
    pub fn next_offset(&self, high_watermark: Offset) -> Offset {
        match self.0.last() {
            Some(last) => high_watermark.max(last.end),
            None => high_watermark,
        }
    }

    /// Counts the other offsets in the range.
    pub fn used_in(&self, offsets: Range<Offset>) -> i64 {
        let within =
            |part: &Range<Offset>| part.end.min(offsets.end).saturating_sub(part.start.max(offsets.start)).max(0);
        within(&offsets).saturating_sub(self.0.iter().map(within).sum())
    }

    /// Returns the offset from which `count` other offsets lead to `end`. It can be below the log start.
    pub fn back_from(&self, end: Offset, count: i64) -> Offset {
        let mut from = end.saturating_sub(count);
        for unused in self.0.iter().rev().filter(|unused| unused.start < end) {
            if from < unused.end.min(end) {
                from = from.saturating_sub(unused.end.min(end).saturating_sub(unused.start));
            }
        }
        from
    }

    pub fn encode(&self) -> Vec<u8> {
        self.0.iter().flat_map(|unused| [unused.start, unused.end]).flat_map(Offset::to_be_bytes).collect()
    }

    pub fn decode(bytes: &[u8]) -> Self {
        let mut reader = RowReader::new(bytes);
        Self(std::iter::from_fn(|| Some(reader.i64()?..reader.i64()?)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gaps() -> RestoreGaps {
        let gap = |start, marker, kind| RestoreGap { start, marker, note: 0, kind };
        RestoreGaps::of(vec![
            gap(200, 300, RestoreGapKind::Refusing),
            gap(10, 100, RestoreGapKind::Open),
            gap(301, 400, RestoreGapKind::Open),
        ])
    }

    #[test]
    fn a_reader_passes_from_a_gap_to_its_marker() {
        for (from, stretch) in [(0, 0..10), (10, 100..200), (99, 100..200), (100, 100..200), (250, 300..301)] {
            assert_eq!(gaps().stretch_from(from), stretch, "T-754: from {from}");
        }
        assert_eq!(gaps().stretch_from(301), 400..Offset::MAX);
    }

    #[test]
    fn hidden_gaps_give_no_marker_and_do_not_end_a_log() {
        let hidden = |start, marker| RestoreGap { start, marker, note: 0, kind: RestoreGapKind::Hidden };
        let all = RestoreGaps::of([gaps().all(), &[hidden(401, 500), hidden(501, 600), hidden(610, 700)]].concat());
        assert_eq!([400, 401, 600].map(|from| all.stretch_from(from)), [400..401, 601..610, 601..610]);
        for (end, log_start, visible) in [
            (101, 0, 101),
            (401, 0, 401),
            (500, 0, 401),
            (601, 0, 401),
            (601, 450, 450),
            (601, 601, 601),
            (602, 0, 602),
            (701, 0, 610),
        ] {
            assert_eq!(all.visible_end(end, log_start), visible, "T-756: {log_start}..{end}");
        }
    }

    #[test]
    fn only_a_position_inside_a_refusing_gap_is_refused() {
        for (position, log_start, is_refused) in
            [(50, 0, false), (200, 0, false), (201, 0, true), (299, 0, true), (300, 0, false), (250, 250, false)]
        {
            assert_eq!(gaps().refuses(position, log_start), is_refused, "T-754: at {position}");
        }
    }

    #[test]
    fn counts_leave_out_gaps_and_their_markers() {
        let unused = UnusedOffsets::decode(&gaps().unused().encode());
        for (offsets, count) in [(0..10, 10), (10..101, 0), (5..105, 9), (50..60, 0), (0..410, 118)] {
            assert_eq!(unused.used_in(offsets.clone()), count, "{offsets:?}");
        }
        assert_eq!(unused.used_in(Range { start: 500, end: 0 }), 0);
        for (end, count, from) in [(105, 4, 101), (105, 5, 9), (50, 1, 9), (402, 3, 198), (10, 20, -10)] {
            assert_eq!(unused.back_from(end, count), from, "{count} before {end}");
        }
    }
}
