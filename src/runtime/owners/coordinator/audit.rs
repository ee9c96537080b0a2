//! Collects the audit lines of a command that has an author. They are held like its reply, and written before it.

use std::sync::Arc;

use oncelog_engine::{GroupId, Now, Offset, PartitionId, ReplyTo, SortedMap};

use super::{AfterCommit, Coordinator, Effects};
use crate::audit::{AuditLines, ChangeAuthor, CommitterConsumes, MovedOffset, moved_offsets};
use crate::messages::{Command, ShareCommand};

impl Effects {
    /// Notes a change, if the command has an author.
    pub(super) fn audit(&mut self, change: impl FnOnce() -> Option<String>) {
        if let Some(changes) = &mut self.audited {
            changes.extend(change());
        }
    }
}

/// Returns the group and the partitions whose offsets the command may change.
fn offsets_of(command: &Command) -> Option<(&GroupId, Vec<PartitionId>)> {
    if let Command::CommitOffsets(commit) = command {
        return Some((&commit.group, commit.offsets.iter().map(|(part, _)| *part).collect()));
    }
    if let Command::ResetOffsets(group, resets) = command {
        return Some((group, resets.iter().map(|reset| reset.part).collect()));
    }
    if let Command::DeleteOffsets(group, parts) = command {
        return Some((group, parts.clone()));
    }
    let Command::Share(share) = command else { return None };
    if let ShareCommand::SetStarts(group, starts) = &**share {
        return Some((group, starts.iter().map(|(part, _)| *part).collect()));
    }
    let ShareCommand::DeleteStarts(group, parts) = &**share else { return None };
    Some((group, parts.clone()))
}

impl Coordinator {
    pub(super) fn run_audited(
        &mut self,
        to: ReplyTo,
        author: &ChangeAuthor,
        command: &Arc<Command>,
        now: Now,
        effects: &mut Effects,
    ) {
        let held_before = effects.held.len();
        let actions_before = effects.after_commit.len();
        let offsets = offsets_of(command).map(|(group, parts)| (group, self.offsets_in(group, parts)));
        effects.audited = Some(Vec::new());
        effects.author = Some(Box::new(author.clone()));
        self.dispatch(to, command, now, effects);
        effects.author = None;
        if let Some((group, before)) = offsets {
            let moved = self.moved_since(group, before);
            let is_notable =
                |moved: &MovedOffset| author.consuming != CommitterConsumes::Yes || moved.after < moved.before;
            if moved.iter().any(is_notable) {
                let moved = moved_offsets(self.state.catalog(), &moved);
                effects.audit(|| Some(format!("offsets changed: group {:?}, {moved}", group.as_str())));
            }
        }
        if let Some(changes) = effects.audited.take().filter(|changes| !changes.is_empty()) {
            let lines = Box::new(AuditLines { author: author.clone(), changes, before_wall_ms: None });
            let deletes_topics = matches!(**command, Command::DeleteTopics(_));
            let replies = effects.held.split_off(held_before);
            effects.after_commit.insert(actions_before, AfterCommit::Audit { lines, deletes_topics, replies });
        }
    }

    /// Call it after the commit of these effects, and before the next.
    pub(super) fn date_deletions(&self, effects: &mut Effects) {
        for action in &mut effects.after_commit {
            if let AfterCommit::Audit { lines, deletes_topics: true, .. } = action {
                lines.before_wall_ms = self.store.before_deletion_wall_ms();
            }
        }
    }

    /// Sorts the partitions, and leaves out repeated ones.
    pub(super) fn offsets_in(&self, group: &GroupId, parts: Vec<PartitionId>) -> Offsets {
        parts.into_iter().map(|part| (part, self.state.committed(group, part))).collect()
    }

    pub(super) fn moved_since(&self, group: &GroupId, before: Offsets) -> Vec<MovedOffset> {
        let moved = |(part, before)| MovedOffset { part, before, after: self.state.committed(group, part) };
        before.into_iter().map(moved).filter(|moved| moved.before != moved.after).collect()
    }
}

type Offsets = SortedMap<PartitionId, Option<Offset>>;
