//! What operators see of a window.

use std::ops::Range;
use std::sync::Arc;

use super::{GivenUpCounts, RecordState, ShareWindow, length};
use crate::{MemberId, Offset};

/// Records that a member holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcquisitionLock {
    pub offsets: Range<Offset>,
    pub member: MemberId,
    /// Includes this delivery.
    pub deliveries: i16,
    pub until_mono_ms: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareWindowView {
    /// The number of locked records, and the first of their locks.
    pub in_flight: i64,
    pub locks: Vec<AcquisitionLock>,
    /// The number of records whose dead letters are not written yet.
    pub owed: i64,
    pub given_up: Arc<GivenUpCounts>,
}

impl ShareWindow {
    pub fn view(&self, max_locks: usize) -> ShareWindowView {
        let mut view =
            ShareWindowView { in_flight: 0, locks: Vec::new(), owed: 0, given_up: Arc::clone(&self.given_up) };
        for (offsets, state) in self.runs_in(self.start()..self.end) {
            match *state {
                RecordState::Acquired { deliveries, ref member, until_mono_ms } => {
                    view.in_flight = view.in_flight.saturating_add(length(&offsets));
                    if view.locks.len() < max_locks {
                        view.locks.push(AcquisitionLock { offsets, member: member.clone(), deliveries, until_mono_ms });
                    }
                }
                RecordState::Dead { .. } => view.owed = view.owed.saturating_add(length(&offsets)),
                RecordState::Available { .. } | RecordState::Done { .. } => {}
            }
        }
        view
    }
}
