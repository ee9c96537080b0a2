//! The formats of `leader-epoch-checkpoint` and `partition.metadata`.

use std::ops::Range;

use crate::{Offset, TopicId};

/// A log's leader epochs with their start offsets. Both are strictly increasing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaderEpochs(Vec<(i32, Offset)>);

impl LeaderEpochs {
    /// Records a batch of `epoch` at `start`. Returns true if it is the epoch's first.
    pub fn record(&mut self, epoch: i32, start: Offset) -> bool {
        if self.0.last().is_some_and(|(last, _)| *last >= epoch) {
            return false;
        }
        // An epoch without records is dropped when a later one starts at the same offset.
        self.0.retain(|(_, earlier)| *earlier < start);
        self.0.push((epoch, start));
        true
    }

    /// Drops the epochs that start at or above `end`, after a truncation. Returns true if there were any.
    pub fn cut(&mut self, end: Offset) -> bool {
        let before = self.0.len();
        self.0.retain(|(_, start)| *start < end);
        self.0.len() != before
    }

    pub fn latest(&self) -> Option<i32> {
        self.0.last().map(|(epoch, _)| *epoch)
    }

    /// Returns the epoch in which `offset` was written, and all offsets of that epoch.
    pub fn at(&self, offset: Offset) -> Option<(i32, Range<Offset>)> {
        let after = self.0.partition_point(|(_, start)| *start <= offset);
        let (epoch, start) = self.0.get(after.checked_sub(1)?)?;
        Some((*epoch, *start..self.0.get(after).map_or(Offset::MAX, |(_, next)| *next)))
    }

    /// The entries, oldest first.
    pub fn entries(&self) -> &[(i32, Offset)] {
        &self.0
    }

    /// Returns the epoch and end offset for OffsetForLeaderEpoch (F-752), or (-1, -1) for a negative or future epoch.
    /// `current` is the leader's epoch and `end` is the log end offset.
    pub fn end_of(&self, requested: i32, current: i32, end: Offset) -> (i32, Offset) {
        if requested == current {
            return (current, end);
        }
        if requested > current || requested < 0 {
            return (-1, -1);
        }
        let after = self.0.partition_point(|(epoch, _)| *epoch <= requested);
        let next_start = self.0.get(after).map_or(end, |(_, start)| *start);
        let epoch = after.checked_sub(1).and_then(|at| self.0.get(at)).map_or(requested, |(epoch, _)| *epoch);
        (epoch, next_start)
    }

    /// Formats `leader-epoch-checkpoint`.
    pub fn to_text(&self) -> String {
        let mut text = format!("0\n{}\n", self.0.len());
        for (epoch, start) in &self.0 {
            text.push_str(&format!("{epoch} {start}\n"));
        }
        text
    }

    /// Parses `leader-epoch-checkpoint`. Returns `None` if it is malformed or incomplete.
    pub fn from_text(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        if lines.next()? != "0" {
            return None;
        }
        let count: usize = lines.next()?.parse().ok()?;
        let mut entries: Vec<(i32, Offset)> = Vec::new();
        for line in lines {
            let (epoch, start) = line.split_once(' ')?;
            let epoch = epoch.parse().ok()?;
            let start = start.parse().ok()?;
            if entries.last().is_some_and(|(last_epoch, last_start)| *last_epoch >= epoch || *last_start >= start) {
                return None;
            }
            entries.push((epoch, start));
        }
        (entries.len() == count).then_some(Self(entries))
    }
}

/// Formats `partition.metadata`, which has no trailing newline.
pub fn partition_metadata(topic: TopicId) -> String {
    format!("version: 0\ntopic_id: {}", topic_id_text(topic))
}

/// Parses `partition.metadata`. Returns `None` if it is malformed or has an unknown version.
pub fn read_partition_metadata(text: &str) -> Option<TopicId> {
    let mut lines = text.lines();
    if lines.next()? != "version: 0" {
        return None;
    }
    read_topic_id(lines.next()?.strip_prefix("topic_id: ")?)
}

/// Parses the output of [`topic_id_text`].
pub fn read_topic_id(text: &str) -> Option<TopicId> {
    let six = |byte: u8| ALPHABET.iter().position(|known| *known == byte).and_then(|at| u128::try_from(at).ok());
    let mut bits = 0_u128;
    for (at, byte) in text.bytes().enumerate() {
        bits = if at == 21 { bits << 2 | six(byte)? >> 4 } else { bits << 6 | six(byte)? };
    }
    let topic = TopicId(bits.to_be_bytes());
    (topic_id_text(topic) == text).then_some(topic)
}

/// Topic ids are random, so one that differs from ours in a single character is ours with damage.
pub fn is_nearly(found: TopicId, ours: TopicId) -> bool {
    topic_id_text(found).bytes().zip(topic_id_text(ours).bytes()).filter(|(found, ours)| found != ours).count() <= 1
}

const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// A topic id as Kafka's tools print it: 22 characters of URL-safe base64 without padding.
pub fn topic_id_text(topic: TopicId) -> String {
    // 128 bits are 21 groups of six and one of two, which base64 fills up with zeros.
    let bits = u128::from_be_bytes(topic.0);
    let letter = |at: u32| {
        let six = if at == 21 { bits << 4 } else { bits >> 122_u32.saturating_sub(at.saturating_mul(6)) };
        let index = usize::try_from(six & 63).ok()?;
        ALPHABET.get(index).map(|byte| char::from(*byte))
    };
    let mut text = String::with_capacity(22);
    text.extend((0..22).filter_map(letter));
    text
}

#[cfg(test)]
mod tests;
