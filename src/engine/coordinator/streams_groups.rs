//! Streams groups (KIP-1071): runs the steps of `engine::group::streams`.

use super::CoordinatorState;
use super::groups::{GROUPS_ARE_FULL, GroupEffects};
use crate::group::epochs::HeartbeatError;
use crate::group::streams::{StreamsGroup, StreamsOutcome, StreamsRequest};
use crate::group::{AnyGroup, GroupConfig};
use crate::{GroupId, Now, Refusal};

impl CoordinatorState {
    /// Handles StreamsGroupHeartbeat.
    pub fn streams_heartbeat(
        &mut self,
        id: &GroupId,
        request: &StreamsRequest,
        config: &GroupConfig,
        now: Now,
    ) -> (StreamsOutcome, GroupEffects) {
        let refused = |refusal, message| {
            (StreamsOutcome::Refused(HeartbeatError::new(refusal, message)), GroupEffects::default())
        };
        if id.is_empty() {
            return refused(Refusal::InvalidRequest, "The group id is empty.");
        }
        let settings = self.group_settings(id, config).streams;
        let (outcome, step) = StreamsGroup::heartbeat(self.groups.get(id), request, settings, self.step_context(now));
        let Some(step) = step else { return (outcome, GroupEffects::default()) };
        match self.admit_epoch_step(id, step) {
            Ok(effects) => (outcome, effects),
            // Changelog positions are only advice, so a member that has no room for them goes on without.
            Err(_) if request.offsets.is_some() || request.end_offsets.is_some() => {
                let without_positions = StreamsRequest { offsets: None, end_offsets: None, ..request.clone() };
                self.streams_heartbeat(id, &without_positions, config, now)
            }
            Err(refusal) => refused(refusal, GROUPS_ARE_FULL),
        }
    }

    /// Handles one group of StreamsGroupDescribe (G-810).
    pub fn describe_streams_group(&self, id: &GroupId) -> Result<StreamsGroup, Refusal> {
        if id.is_empty() {
            return Err(Refusal::InvalidGroupId);
        }
        let group = self.groups.get(id).and_then(AnyGroup::streams).ok_or(Refusal::GroupIdNotFound)?;
        Ok(group.seen_with(&self.catalog))
    }
}
