//! A leader shows that it lives by putting a heartbeat object into the bucket every few seconds. Stored names and messages call it
//! a *sign* of life.
//!
//! Each sign has a new name. A command that sees a new name appear knows that a leader lives, without its database and without
//! comparing clocks.

use std::sync::atomic::Ordering;

use bytes::Bytes;

use oncelog_engine::fields;
use oncelog_store::StoreError;

use crate::journal::format::{ObjectName, seal, unseal};
use crate::journal::writer::LeaderWriter;
use crate::services::backend::{FramePosition, Unavailable};

const VERSION: u8 = 1;
const SHORTEST_PERIOD_MS: i64 = 1_000;
const LONGEST_PERIOD_MS: i64 = 10_000;
/// After an outage of the database, a cold follower waits this many leases before it claims.
const TAKE_OVER_LEASES: i64 = 4;

/// The settings of a leader that say how soon the bucket shows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderIntervals {
    pub checkpoint_interval_ms: i64,
    pub lease_ms: i64,
}

impl LeaderIntervals {
    /// The pause between two signs.
    pub fn period_ms(self) -> i64 {
        self.checkpoint_interval_ms.clamp(SHORTEST_PERIOD_MS, LONGEST_PERIOD_MS)
    }

    /// A running cluster gives a sign within this time, even if one is lost or its leader has just died.
    pub(crate) fn silence_ms(self) -> i64 {
        self.lease_ms.saturating_mul(TAKE_OVER_LEASES).saturating_add(2 * self.period_ms())
    }
}

/// What a leader has said about itself. Later releases may add fields at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeartbeatObject {
    pub node: i32,
    /// Its last confirmed frame.
    pub at: FramePosition,
    pub wall_ms: i64,
    pub pace: LeaderIntervals,
    /// Whether it has not reached its database for a lease.
    pub is_cut_off: bool,
    /// The number of its last frame that has changed a file or a row. Earlier releases do not say it.
    last_change: Option<i64>,
}

/// The checksum covers the name.
fn place(name: ObjectName) -> FramePosition {
    FramePosition { number: name.claim, writer: name.writer, lap: name.counter }
}

impl HeartbeatObject {
    /// Whether the state at this position had all that was acknowledged when the sign was given. A leader that is cut off
    /// cannot know that, because another may have taken over.
    pub(crate) fn is_unchanged_since(&self, at: FramePosition) -> bool {
        !self.is_cut_off && at.writer == self.at.writer && self.last_change.is_some_and(|number| number <= at.number)
    }

    /// Such a leader notes no timeline, so the one in its journal may be that of a database from long ago.
    pub fn is_of_earlier_release(&self) -> bool {
        self.last_change.is_none()
    }

    fn encode(&self, name: ObjectName) -> Bytes {
        let mut out = fields::RowWriter::versioned(VERSION);
        out.i32(self.node).i64(self.at.number).i64(self.at.writer).i64(self.at.lap).i64(self.wall_ms);
        out.i64(self.pace.checkpoint_interval_ms).i64(self.pace.lease_ms).u8(self.is_cut_off.into());
        if let Some(number) = self.last_change {
            out.i64(number);
        }
        seal(out, place(name))
    }

    pub(crate) fn decode(bytes: &[u8], name: ObjectName) -> Result<Self, StoreError> {
        unseal(bytes, place(name), VERSION, &|| format!("the sign {name} in the bucket"), |_, mut from| {
            Some(Self {
                node: from.i32()?,
                at: FramePosition { number: from.i64()?, writer: from.i64()?, lap: from.i64()? },
                wall_ms: from.i64()?,
                pace: LeaderIntervals { checkpoint_interval_ms: from.i64()?, lease_ms: from.i64()? },
                is_cut_off: from.u8()? != 0,
                last_change: from.i64(),
            })
        })
    }
}

impl LeaderWriter {
    /// Whether the bucket has a sign of a leader that came after this one.
    pub fn has_later_sign(&self) -> Result<bool, Unavailable> {
        Ok(self.replicated_state.bucket.signs()?.iter().any(|name| name.claim > self.floor().claim))
    }
}

/// Writes the signs of one leader.
pub struct HeartbeatWriter {
    pace: LeaderIntervals,
    next_counter: i64,
    /// The sign that the next one replaces.
    last: Option<ObjectName>,
}

impl HeartbeatWriter {
    pub fn new(pace: LeaderIntervals) -> Self {
        Self { pace, next_counter: 0, last: None }
    }

    pub fn pace(&self) -> LeaderIntervals {
        self.pace
    }

    /// Puts the next sign, and then deletes the one before. Garbage collection deletes what a failure leaves.
    pub fn sign(&mut self, writer: &LeaderWriter, is_cut_off: bool) -> Result<(), Unavailable> {
        let replicated_state = &writer.replicated_state;
        let name = ObjectName { counter: self.next_counter, ..writer.floor() };
        self.next_counter += 1;
        let wall_ms = replicated_state.now().wall_ms;
        let state = replicated_state.state.lock();
        let at = state.unconfirmed.last_confirmed();
        let last_change = Some(state.queue.last_change);
        drop(state);
        let sign = HeartbeatObject {
            node: replicated_state.setup.node,
            at,
            wall_ms,
            pace: self.pace,
            is_cut_off,
            last_change,
        };
        replicated_state.bucket.put_sign(name, sign.encode(name))?;
        replicated_state.counters.sign_wall_ms.store(sign.wall_ms, Ordering::Relaxed);
        replicated_state.bucket.delete_signs(self.last.replace(name).as_slice())
    }
}
