//! Builds the replies about groups and committed offsets. The rules are in `engine::group` and `engine::coordinator`.

use super::{AfterCommit, Coordinator, Effects};
use crate::engine::coordinator::groups::GroupEffects;
use crate::engine::coordinator::offsets::OffsetLookup;
use crate::engine::{GroupId, PartitionId, ReplyTo};
use crate::runtime::events::Event;
use crate::runtime::messages::{Outgoing, Reply};

impl Coordinator {
    pub(super) fn fetch_offsets(
        &self,
        group: &GroupId,
        parts: Option<&[PartitionId]>,
        require_stable: bool,
    ) -> Vec<(PartitionId, OffsetLookup)> {
        let all;
        let parts = match parts {
            Some(parts) => parts,
            None => {
                all = self.state.parts_with_offsets(group);
                &all
            }
        };
        let lookup = |part: &PartitionId| (*part, self.state.visible_offset(&(group.clone(), *part), require_stable));
        parts.iter().map(lookup).collect()
    }

    pub(super) fn describe_groups(&self, ids: &[GroupId]) -> Reply {
        let one = |id: &GroupId| (id.clone(), self.state.groups.get(id).map(|group| group.describe()));
        Reply::Groups(ids.iter().map(one).collect())
    }

    pub(super) fn list_groups(&self) -> Reply {
        Reply::GroupList(self.state.groups.iter().map(|(id, group)| (id.clone(), group.listing())).collect())
    }

    pub(super) fn delete_groups(&mut self, to: ReplyTo, ids: &[GroupId], effects: &mut Effects) {
        let deleted = ids.iter().map(|id| self.state.delete_group(id)).collect();
        effects.reply(to, Reply::Each(deleted));
    }

    /// OffsetDelete.
    pub(super) fn delete_offsets(&mut self, to: ReplyTo, id: &GroupId, parts: &[PartitionId], effects: &mut Effects) {
        let deleted = self.state.delete_offsets(id, parts);
        effects.reply(to, deleted.map_or_else(Reply::Refused, Reply::Each));
    }
}

impl Effects {
    pub(super) fn reply_group(&mut self, GroupEffects { replies, departures }: GroupEffects) {
        let outgoing = |(to, reply)| Outgoing::Reply(to, Reply::Group(Box::new(reply)));
        self.held.extend(replies.into_iter().map(outgoing));
        let event = |(group, departure)| AfterCommit::Emit(Event::MemberLost { group, departure });
        self.after_commit.extend(departures.into_iter().map(event));
    }
}
