//! Batches that did not get in, of producers of which nothing is known here.
//!
//! Such a producer may begin at any sequence, for its state may have expired. But where it sent two batches at once and
//! the first was refused for now, the second must not begin: the first is on its way again, and would come too late
//! for good (KAFKA-14920). OUT_OF_ORDER_SEQUENCE_NUMBER makes clients send both again, in order.
//!
//! Only what was sent before the client learned of the refusal can overtake. So little is held back, and not for long:
//! a client that gives the first batch up must be able to go on.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use super::RETAINED_BATCHES;
use crate::engine::batch::{Header, add_sequence};
use crate::engine::{Epoch, Now};

/// Producers that are remembered.
const MAX_PRODUCERS: usize = 1000;

/// What was on its way at the refusal has arrived by then, or its client has closed the connection and sends everything
/// again in order: `request.timeout.ms` is half a minute by default.
const RETRY_WINDOW_MS: i64 = 30_000;

/// Batches that can be on their way behind the one that was refused: a producer with sequences has no more than five
/// requests in flight. What comes after them was sent by a client that knows of the refusal.
const MAX_HELD_BACK: usize = RETAINED_BATCHES.saturating_sub(1);

/// The earliest batch of each producer that did not get in.
#[derive(Debug, Clone, Default)]
pub struct PendingRetries(BTreeMap<i64, RefusedBatch>);

#[derive(Debug, Clone, Copy)]
struct RefusedBatch {
    epoch: Epoch,
    sequence: i32,
    missed: Now,
    /// Later batches of its epoch that were held back since.
    held_back: usize,
}

impl RefusedBatch {
    /// Whether it comes before a batch that begins with `sequence`. Sequences wrap (T-351), so the nearer way counts.
    fn is_before(&self, sequence: i32) -> bool {
        (1..=i32::MAX / 2).contains(&add_sequence(sequence, self.sequence.wrapping_neg()))
    }

    fn is_expired(&self, now: Now) -> bool {
        now.mono_ms.saturating_sub(self.missed.mono_ms) >= RETRY_WINDOW_MS
    }
}

impl PendingRetries {
    /// Notes a batch that was refused, though its producer will send it again. A batch that its client gives up is not to be
    /// noted: those behind it would wait for nothing.
    pub fn record(&mut self, header: &Header, now: Now) {
        let Some(producer) = header.producer().filter(|_| header.base_sequence >= 0) else { return };
        let mut sequence = header.base_sequence;
        if let Some(known) = self.0.get(&producer.id).filter(|known| !known.is_expired(now)) {
            match known.epoch.cmp(&producer.epoch) {
                Ordering::Greater => return,
                Ordering::Equal if known.is_before(sequence) => return,
                Ordering::Equal => {}
                // The new epoch begins with 0, which is still to come.
                Ordering::Less => sequence = 0,
            }
        }
        self.evict_if_full(producer.id, now);
        self.0.insert(producer.id, RefusedBatch { epoch: producer.epoch, sequence, missed: now, held_back: 0 });
    }

    /// Adds what another one knows.
    pub fn merge(&mut self, other: Self) {
        for (id, first) in other.0 {
            self.0.entry(id).or_insert(first);
        }
    }

    /// Whether the batch must wait, for an earlier one of its producer is still to come. A higher epoch begins with sequence 0,
    /// as that of a producer that is known (T-354).
    pub(super) fn holds_back(&mut self, header: &Header, now: Now) -> bool {
        let Some(first) = self.0.get_mut(&header.producer_id).filter(|first| !first.is_expired(now)) else {
            return false;
        };
        match first.epoch.cmp(&header.producer_epoch) {
            Ordering::Greater => false,
            Ordering::Less => header.base_sequence != 0,
            Ordering::Equal => {
                let waits = first.held_back < MAX_HELD_BACK && first.is_before(header.base_sequence);
                first.held_back = first.held_back.saturating_add(usize::from(waits));
                waits
            }
        }
    }

    /// Something of the producer is stored: its sequence is known from now on.
    pub(super) fn remove(&mut self, producer_id: i64) {
        if !self.0.is_empty() {
            self.0.remove(&producer_id);
        }
    }

    fn evict_if_full(&mut self, producer_id: i64, now: Now) {
        if self.0.len() < MAX_PRODUCERS || self.0.contains_key(&producer_id) {
            return;
        }
        self.0.retain(|_, first| !first.is_expired(now));
        let oldest = self.0.iter().min_by_key(|(_, first)| first.missed.mono_ms).map(|(id, _)| *id);
        if let Some(oldest) = oldest.filter(|_| self.0.len() >= MAX_PRODUCERS) {
            self.0.remove(&oldest);
        }
    }
}
