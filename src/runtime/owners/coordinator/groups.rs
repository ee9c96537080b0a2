//! Builds the replies about groups and committed offsets. The rules are in `engine::group` and `engine::coordinator`.

use oncelog_engine::coordinator::OffsetKey;
use oncelog_engine::coordinator::groups::GroupEffects;
use oncelog_engine::coordinator::offsets::OffsetReset;
use oncelog_engine::coordinator::overtaking::OvertakingCommit;
use oncelog_engine::group::GroupReply;
use oncelog_engine::group::consumer::HeartbeatRequest;
use oncelog_engine::group::streams::StreamsRequest;
use oncelog_engine::group::{AnyGroup, ClassicGroup};
use oncelog_engine::history::OffsetMoveCause;
use oncelog_engine::probe::{ProbeObservation, SentOffset};
use oncelog_engine::{GroupId, MemberClaim, Now, PartitionId, Refusal, ReplyTo};

use super::{AfterCommit, Coordinator, Effects, ROWS_PER_TURN};
use crate::audit::CommitterConsumes;
use crate::audit::moved_offsets;
use crate::events::Event;
use crate::messages::{CommitOffsets, Outgoing, Reply};

impl Coordinator {
    pub(super) fn consumer_heartbeat(
        &mut self,
        to: ReplyTo,
        id: &GroupId,
        request: &HeartbeatRequest,
        now: Now,
        effects: &mut Effects,
    ) {
        self.observe_join(id, request.sender.epoch == 0, effects);
        let (outcome, others) = self.state.consumer_heartbeat(id, request, &self.settings.groups, now);
        effects.reply(to, Reply::ConsumerHeartbeat(Box::new(outcome)));
        effects.reply_group(others);
    }

    pub(super) fn streams_heartbeat(
        &mut self,
        to: ReplyTo,
        id: &GroupId,
        request: &StreamsRequest,
        now: Now,
        effects: &mut Effects,
    ) {
        self.observe_join(id, request.sender.epoch == 0, effects);
        let (outcome, others) = self.state.streams_heartbeat(id, request, &self.settings.groups, now);
        effects.reply(to, Reply::StreamsHeartbeat(Box::new(outcome)));
        effects.reply_group(others);
    }

    pub(super) fn commit_offsets(
        &mut self,
        commit: &CommitOffsets,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let CommitOffsets { group, claim, offsets, retention_ms, knows_member_epochs } = commit;
        if *knows_member_epochs {
            self.state.may_commit_with_epochs(group, claim, now)?;
        } else {
            self.state.may_commit_without_epochs(group, claim)?;
        }
        let probed = self.probed_offsets(group, offsets);
        let before = self.state.offsets_before(group, &mut offsets.iter().map(|(part, _)| *part));
        let overtaken = self.state.commit_offsets(group, claim, offsets, *retention_ms, now)?;
        let is_consumer = claim.has_generation()
            || effects.author.as_ref().is_some_and(|author| author.consuming != CommitterConsumes::No);
        self.record_moves(
            before,
            if is_consumer { OffsetMoveCause::Commit } else { OffsetMoveCause::Reset },
            now,
            effects,
        );
        if let Some(sent) = probed
            && claim.has_generation()
        {
            effects.observe(group, None, ProbeObservation::Committed(sent));
        }
        for overtaking in overtaken {
            effects.after_commit.push(AfterCommit::Overtaken(Box::new(overtaking)));
        }
        Ok(())
    }

    pub(super) fn reset_offsets(
        &mut self,
        to: ReplyTo,
        id: &GroupId,
        resets: &[OffsetReset],
        now: Now,
        effects: &mut Effects,
    ) {
        let before = self.state.offsets_before(id, &mut resets.iter().map(|reset| reset.part));
        let reset = self.state.reset_offsets(id, resets, now);
        self.record_moves(before, OffsetMoveCause::Reset, now, effects);
        effects.reply_result(to, reset);
    }

    pub(super) fn on_overtaken(&mut self, overtaking: &OvertakingCommit) {
        let is_first = self.state.note_overtaking(overtaking);
        let Some((topic, index)) = self.state.catalog().part(overtaking.key.part) else { return };
        let client = self.state.client_of(&overtaking.id).map(|last| last.client.clone());
        self.events.emit(&Event::Overtaken {
            overtaking,
            topic: &topic.name,
            index,
            client: client.as_deref(),
            is_first,
        });
        let OvertakingCommit { ref key, committed, sent: offset, .. } = *overtaking;
        let sent =
            SentOffset { part: key.part, topic: topic.name.clone(), index, committed, has_committed: true, offset };
        self.on_observed(&key.group, client, ProbeObservation::Overtaken(sent));
    }

    pub(super) fn fetch_offsets(
        &self,
        group: &GroupId,
        member: Option<&MemberClaim>,
        parts: Option<&[PartitionId]>,
        require_stable: bool,
    ) -> Reply {
        if let Some(Err(refusal)) = member.map(|claim| self.state.may_fetch_offsets(group, claim)) {
            return Reply::Refused(refusal);
        }
        let all;
        let parts = match parts {
            Some(parts) => parts,
            None => {
                all = self.state.parts_with_offsets(group);
                &all
            }
        };
        let lookup = |part: &PartitionId| {
            (*part, self.state.visible_offset(&OffsetKey { group: group.clone(), part: *part }, require_stable))
        };
        Reply::Offsets(parts.iter().map(lookup).collect())
    }

    pub(super) fn describe_groups(&self, ids: &[GroupId]) -> Reply {
        let one = |id: &GroupId| {
            (id.clone(), self.state.groups.get(id).and_then(AnyGroup::classic).map(ClassicGroup::describe))
        };
        Reply::Groups(ids.iter().map(one).collect())
    }

    pub(super) fn list_groups(&self) -> Reply {
        Reply::GroupList(self.state.groups.iter().map(|(id, group)| (id.clone(), group.listing())).collect())
    }

    /// Deletes as many of the groups as fit in a turn, and replies with their results.
    pub(super) fn delete_groups(&mut self, to: ReplyTo, ids: &[GroupId], now: Now, effects: &mut Effects) {
        let mut deleted = Vec::new();
        let most = self.state.rows().len().saturating_add(ROWS_PER_TURN);
        while let Some(id) = ids.get(deleted.len()).filter(|_| self.state.rows().len() < most) {
            deleted.push(self.delete_group(id, now, effects));
        }
        effects.reply(to, Reply::Each(deleted));
    }

    fn delete_group(&mut self, id: &GroupId, now: Now, effects: &mut Effects) -> Result<(), Refusal> {
        let before = self.offsets_in(id, self.state.parts_read_by(id));
        let on_record = self.state.offsets_before(id, &mut before.keys().copied());
        self.state.delete_group(id)?;
        self.record_moves(on_record, OffsetMoveCause::Deletion, now, effects);
        effects.observe(id, None, ProbeObservation::Deleted);
        let moved = moved_offsets(self.state.catalog(), &self.moved_since(id, before));
        effects.audit(|| Some(format!("group deleted: {:?}, offsets [{moved}]", id.as_str())));
        Ok(())
    }

    /// OffsetDelete.
    pub(super) fn delete_offsets(
        &mut self,
        to: ReplyTo,
        id: &GroupId,
        parts: &[PartitionId],
        now: Now,
        effects: &mut Effects,
    ) {
        let before = self.state.offsets_before(id, &mut parts.iter().copied());
        let deleted = self.state.delete_offsets(id, parts);
        self.record_moves(before, OffsetMoveCause::Deletion, now, effects);
        effects.reply(to, deleted.map_or_else(Reply::Refused, Reply::Each));
    }
}

impl Effects {
    pub(super) fn reply_group(&mut self, GroupEffects { replies, departures }: GroupEffects) {
        for (to, reply) in replies {
            let list = if matches!(reply, GroupReply::Heartbeat(_)) { &mut self.heartbeats } else { &mut self.held };
            list.push(Outgoing::Reply(to, Reply::Group(Box::new(reply))));
        }
        let event = |(group, departure)| AfterCommit::Emit(Event::MemberLost { group, departure });
        self.after_commit.extend(departures.into_iter().map(event));
    }
}
