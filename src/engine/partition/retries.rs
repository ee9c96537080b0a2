//! Keeps a producer's batches in order when one of them gets a retriable error.
//!
//! An unknown producer may start at any sequence, because its state may have expired. If it has two batches in flight
//! and only the second is accepted, the retry of the first can never succeed (KAFKA-14920). So the second gets
//! OUT_OF_ORDER_SEQUENCE_NUMBER, which makes clients resend both in order.
//!
//! Only batches sent before the client saw the error can overtake. The hold is therefore limited in count and time,
//! which lets a client continue after it gives up on the first batch.
//!
//! If the batch was refused with KAFKA_STORAGE_ERROR, the later ones get that error too, also those of a known producer.
//! librdkafka answers OUT_OF_ORDER_SEQUENCE_NUMBER with a new epoch. It then sends the unacknowledged batches of all its
//! partitions again under that epoch, and no broker can tell that some of them are stored already.

use std::cmp::Ordering;

use super::RETAINED_BATCHES;
use crate::batch::{BatchHeader, add_sequence};
use crate::{Epoch, Now, SortedMap};

const MAX_PRODUCERS: usize = 1000;

/// The default of `request.timeout.ms`. After this time, the batches in flight have arrived, or the client has
/// reconnected and resends them in order.
const RETRY_WINDOW_MS: i64 = 30_000;

/// An idempotent producer has at most five requests in flight, so at most four follow the refused one. The client sends
/// any further batch after it has seen the error.
const MAX_HELD_BACK: usize = RETAINED_BATCHES.saturating_sub(1);

/// Why a batch must be sent again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryCause {
    /// It got KAFKA_STORAGE_ERROR, as on a full disk.
    Storage,
    Other,
}

/// The earliest refused batch of each producer id.
#[derive(Debug, Clone, Default)]
pub struct PendingRetries(SortedMap<i64, RefusedBatch>);

#[derive(Debug, Clone, Copy)]
struct RefusedBatch {
    epoch: Epoch,
    sequence: i32,
    cause: RetryCause,
    refused_at: Now,
    /// The number of later batches of this epoch that were held back.
    held_back: usize,
}

impl RefusedBatch {
    /// Whether this batch precedes `sequence`. Sequences wrap (T-351), so the shorter distance counts.
    fn is_before(&self, sequence: i32) -> bool {
        (1..=i32::MAX / 2).contains(&add_sequence(sequence, self.sequence.wrapping_neg()))
    }

    fn is_expired(&self, now: Now) -> bool {
        now.mono_ms.saturating_sub(self.refused_at.mono_ms) >= RETRY_WINDOW_MS
    }
}

impl PendingRetries {
    /// Records a batch that got a retriable error. A batch that will not be retried must not be recorded, because later
    /// ones would be held back in vain.
    pub fn record(&mut self, header: &BatchHeader, cause: RetryCause, now: Now) {
        let Some(producer) = header.producer().filter(|_| header.base_sequence >= 0) else { return };
        let mut sequence = header.base_sequence;
        if let Some(known) = self.0.get(&producer.id).filter(|known| !known.is_expired(now)) {
            match known.epoch.cmp(&producer.epoch) {
                Ordering::Greater => return,
                Ordering::Equal if known.is_before(sequence) => return,
                Ordering::Equal => {}
                // A new epoch starts at sequence 0, which has not been stored yet.
                Ordering::Less => sequence = 0,
            }
        }
        self.evict_if_full(producer.id, now);
        let refused = RefusedBatch { epoch: producer.epoch, sequence, cause, refused_at: now, held_back: 0 };
        self.0.insert(producer.id, refused);
    }

    /// Adds the entries of `other` for producers that have none here.
    pub fn merge(&mut self, other: Self) {
        for (id, first) in other.0 {
            self.0.entry(id).or_insert(first);
        }
    }

    /// Whether the batch must be refused because an earlier one is still to be retried. A higher epoch must start at
    /// sequence 0, as for a known producer (T-354).
    pub(super) fn holds_back(&mut self, header: &BatchHeader, now: Now) -> bool {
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

    /// Whether an earlier batch of this producer and epoch got a storage error, and is still to be retried.
    pub(super) fn follows_storage_error(&self, header: &BatchHeader, now: Now) -> bool {
        let Some(first) = self.0.get(&header.producer_id) else { return false };
        first.cause == RetryCause::Storage
            && first.epoch == header.producer_epoch
            && first.is_before(header.base_sequence)
            && !first.is_expired(now)
    }

    /// Ends the hold once a batch of the producer is accepted. The normal sequence check applies from then on.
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
        let oldest = self.0.iter().min_by_key(|(_, first)| first.refused_at.mono_ms).map(|(id, _)| *id);
        if let Some(oldest) = oldest.filter(|_| self.0.len() >= MAX_PRODUCERS) {
            self.0.remove(&oldest);
        }
    }
}
