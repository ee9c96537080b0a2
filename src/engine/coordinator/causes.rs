//! Finds the causes of a group's standstill that name a member, a partition or a transactional id, and puts each into
//! sentences that say what the broker has seen and what it only suspects.

use super::diagnosis::{Diagnosis, DiagnosisCause, MAX_NAMED, PartitionLag, PartitionLags, PendingTxn, SLOW_MS};
use super::groups::AssignmentMode;
use super::offsets::GroupProgress;
use super::signs::AbortRun;
use crate::catalog::Catalog;
use crate::group::{AwaitedMember, GroupWait, MemberWait};
use crate::{PartitionId, SortedMap, SortedSet};

/// A sentence names at most this many partitions.
const MAX_PLACES: usize = 4;
/// So few deleted offsets may all have been markers. Each producer leaves one after its last record.
const FEW_OFFSETS: i64 = 16;

/// A group with what is known of its partitions.
pub(super) struct Evidence<'a> {
    pub(super) group: &'a GroupProgress,
    pub(super) lags: &'a PartitionLags,
    pub(super) catalog: &'a Catalog,
}

impl Evidence<'_> {
    pub(super) fn causes(&self) -> Vec<DiagnosisCause> {
        let mut causes: Vec<DiagnosisCause> =
            self.aborts().or_else(|| self.retries()).or_else(|| self.restarts()).into_iter().collect();
        causes.extend(self.group.signs.waits.iter().take(MAX_NAMED).map(awaited_member));
        let unassigned = self.unassigned_parts(true);
        if !unassigned.is_empty() {
            let mut message =
                format!("No member is assigned {}.", self.places(unassigned.into_iter(), |_| String::new()));
            if self.group.description.members.iter().any(|member| member.instance.is_some()) {
                message += " If a static member has changed its subscription, its restart causes no rebalance: remove \
                            that member, and it joins again.";
            }
            causes.push(DiagnosisCause::new(Diagnosis::Unassigned, message));
        }
        if causes.is_empty() {
            causes.extend(self.standstill());
        }
        causes.extend(self.deletions());
        causes.extend(self.threats());
        causes.extend(self.group.signs.own_transactions.iter().map(own_transaction));
        causes
    }

    fn aborts(&self) -> Option<DiagnosisCause> {
        let signs = &self.group.signs;
        if signs.aborts.is_empty() && signs.aborts_of_committer.is_empty() && signs.aborts_of_client.is_none() {
            return None;
        }
        let unread: Vec<PartitionId> = self.parts_where(|lag| lag.readable() > Some(0)).collect();
        let longest = |runs: &SortedMap<PartitionId, AbortRun>| {
            let run = unread.iter().filter_map(|part| runs.get(part)).max_by_key(|run| run.count)?;
            Some((run.clone(), unread.iter().copied().filter(|part| runs.contains_key(part)).collect()))
        };
        let still: Vec<PartitionId> = unread.iter().copied().filter(|part| !signs.moving.contains(part)).collect();
        let ((run, parts), sign) = if let Some(found) = longest(&signs.aborts) {
            (found, "They carried the group's offsets")
        } else if let Some(found) = longest(&signs.aborts_of_committer) {
            (found, "That id was the last to commit the group's offsets")
        } else {
            let run = signs.aborts_of_client.clone().filter(|_| !still.is_empty())?;
            (
                (run, still),
                "That producer seems to work for the group, because it has the client id and the host of a member",
            )
        };
        let id = match &run.id {
            Some(id) => format!("the transactional id {:?}", id.as_str()),
            None => "a transactional id that you may not see".to_owned(),
        };
        let message = format!(
            "{} transactions have aborted in a row, the last with {id}. {sign}. The group stands at {}. The application \
             may fail on the same record each time, so look at its log.",
            run.count,
            self.positions(parts.into_iter())
        );
        Some(DiagnosisCause::new(Diagnosis::Aborting, message))
    }

    fn retries(&self) -> Option<DiagnosisCause> {
        let rewinds = &self.group.signs.rewinds;
        let unread =
            || rewinds.values().filter(|it| self.lags.get(&it.part).is_some_and(|lag| lag.readable() > Some(0)));
        let times = unread().map(|rewind| rewind.times).max()?;
        let offset =
            |part| rewinds.get(&part).map(|rewind| format!("offset {} of ", rewind.offset)).unwrap_or_default();
        let message = format!(
            "A consumer with the client id and the host of a member has gone back {times} times to {}, and the group has \
             not committed beyond that. The application may fail each time on that record or on one soon after it, so \
             look at its log.",
            self.places(unread().map(|rewind| rewind.part), offset)
        );
        Some(DiagnosisCause::new(Diagnosis::Retrying, message))
    }

    fn restarts(&self) -> Option<DiagnosisCause> {
        let exits = self.group.signs.exits.filter(|_| !self.group.is_batch_job)?;
        let mut unread = self.parts_where(|lag| lag.readable() > Some(0)).peekable();
        unread.peek()?;
        let message = format!(
            "The group has lost its last member {exits} times in a row, and no offset has moved meanwhile. It stands at {}. The \
             application may fail on the same record each time, so look at its log.",
            self.positions(unread)
        );
        Some(DiagnosisCause::new(Diagnosis::Restarting, message))
    }

    /// Returns what is about to cost the group some input.
    fn threats(&self) -> Vec<DiagnosisCause> {
        let mut causes = Vec::new();
        let beyond: Vec<PartitionId> = self.parts_where(|lag| lag.passed_end.is_some()).collect();
        if let Some(end) = beyond.first().and_then(|part| self.lags.get(part)?.passed_end) {
            let message = format!(
                "The group stands beyond the end of its log, at {}. The first of these logs ends at {end}. A consumer that \
                 starts there goes on where auto.offset.reset says, and can skip records, so reset the offsets.",
                self.positions(beyond.into_iter())
            );
            causes.push(DiagnosisCause::new(Diagnosis::Ahead, message));
        }
        let mut expiring =
            self.parts_where(PartitionLag::is_expiring).filter(|part| self.group.offsets.contains_key(part)).peekable();
        if expiring.peek().is_some() {
            let message = format!(
                "Retention will soon delete records that the group has not read. The next ones, at {}, have less than a \
                 fifth of their topic's retention.ms left.",
                self.positions(expiring)
            );
            causes.push(DiagnosisCause::new(Diagnosis::Expiring, message));
        }
        causes
    }

    /// Returns the partitions that the group has read before and no longer subscribes to, and a remark if records are left there.
    pub(super) fn former_parts(&self) -> (Vec<PartitionId>, Option<DiagnosisCause>) {
        let former = self.unassigned_parts(false);
        let unread: Vec<PartitionId> =
            self.parts_where(|lag| lag.readable() > Some(0)).filter(|part| former.contains(part)).collect();
        let remark = (!unread.is_empty()).then(|| {
            let places = self.places(unread.into_iter(), |_| String::new());
            DiagnosisCause::new(
                Diagnosis::Well,
                format!("The group has a lag in {places}, to which no member subscribes any more."),
            )
        });
        (former, remark)
    }

    /// Returns the partitions that no member of a stable group holds, among those to which it subscribes or among the others.
    fn unassigned_parts(&self, subscribed: bool) -> Vec<PartitionId> {
        let GroupProgress { description, reads, .. } = self.group;
        if description.state != "Stable" || reads.assigned != AssignmentMode::ByGroup {
            return Vec::new();
        }
        let mut held = SortedSet::new();
        for member in description.members.iter().filter(|member| !member.assignment.is_empty()) {
            let Some(assigned) = member.assigned() else { return Vec::new() };
            for (topic, indexes) in assigned {
                held.extend(indexes.into_iter().filter_map(|index| self.catalog.part_id(topic, index)));
            }
        }
        let mut unassigned = Vec::new();
        for part in self.lags.keys().filter(|part| !held.contains(part)) {
            let is_subscribed = self.catalog.part(*part).is_some_and(|(topic, _)| reads.topics.contains(&topic.name));
            if is_subscribed == subscribed {
                unassigned.push(*part);
            }
        }
        unassigned
    }

    /// Admits that nothing explains why old records are unread.
    fn standstill(&self) -> Option<DiagnosisCause> {
        let group = self.group;
        if !group.reads.has_members && !group.commits_without_members() {
            return None;
        }
        let old: Vec<PartitionId> = self.parts_where(|lag| lag.next_age_ms > Some(SLOW_MS)).collect();
        let still: Vec<PartitionId> = old.iter().copied().filter(|part| !group.signs.moving.contains(part)).collect();
        let message = if group.reads.has_members && !still.is_empty() {
            format!(
                "The cause is unknown. The group stands at {}, with records that are more than a minute old, and the broker \
                 has seen no progress there for a minute. A consumer may be stuck on a record, have just begun, or commit seldom.",
                self.positions(still.into_iter())
            )
        } else if group.commits_without_members() && !old.is_empty() {
            format!(
                "The cause is unknown. The group stands at {}, with records that are more than a minute old. It has no \
                 members, but its offsets move, so its consumers may assign their partitions themselves.",
                self.positions(old.into_iter())
            )
        } else {
            return None;
        };
        Some(DiagnosisCause::new(Diagnosis::Unknown, message))
    }

    fn deletions(&self) -> Vec<DiagnosisCause> {
        let deleted = |part| self.lags.get(&part).map_or(0, |lag| lag.deleted_offsets);
        let may_be_markers =
            |part: &PartitionId| self.group.signs.with_markers.contains(part) && deleted(*part) <= FEW_OFFSETS;
        let (doubtful, certain): (Vec<_>, Vec<_>) =
            self.parts_where(|lag| lag.deleted_offsets > 0).partition(may_be_markers);
        let consequence = if certain.iter().any(|part| self.group.signs.with_markers.contains(part)) {
            "Some or all may have been markers or aborted records. Its consumers go on where auto.offset.reset says."
        } else {
            "Its consumers go on where auto.offset.reset says."
        };
        let mut causes = Vec::new();
        for (parts, diagnosis, meaning) in [
            (certain, Diagnosis::Missed, consequence),
            (
                doubtful,
                Diagnosis::Well,
                "The broker cannot tell whether these were records or only transaction markers.",
            ),
        ] {
            if !parts.is_empty() {
                let places = self.places(parts.into_iter(), |part| format!("{} of ", deleted(part)));
                let message = format!(
                    "Retention or DeleteRecords has deleted offsets before the group had committed them: {places}. {meaning}"
                );
                causes.push(DiagnosisCause::new(diagnosis, message));
            }
        }
        causes
    }

    fn parts_where(&self, applies: fn(&PartitionLag) -> bool) -> impl Iterator<Item = PartitionId> {
        self.lags.iter().filter(move |(_, lag)| applies(lag)).map(|(part, _)| *part)
    }

    fn positions(&self, parts: impl Iterator<Item = PartitionId>) -> String {
        self.places(parts, |part| match self.group.offsets.get(&part) {
            Some(seen) => format!("offset {} of ", seen.offset),
            None => "the start of ".to_owned(),
        })
    }

    fn places(&self, parts: impl Iterator<Item = PartitionId>, prefix: impl Fn(PartitionId) -> String) -> String {
        let mut found = parts.filter_map(|part| Some((part, self.catalog.part(part)?)));
        let mut named = Vec::new();
        for (part, (topic, index)) in found.by_ref().take(MAX_PLACES) {
            named.push(format!("{}{}-{index}", prefix(part), topic.name));
        }
        match found.count() {
            0 => named.join(", "),
            more => format!("{} and {more} more", named.join(", ")),
        }
    }
}

fn own_transaction(txn: &PendingTxn) -> DiagnosisCause {
    let message = format!(
        "The transaction of {:?} has been open for {} s, and has sent no offsets yet. That id was the last to commit the group's \
         offsets, or its producer has the client id and the host of a member.",
        txn.transactional_id.as_deref().unwrap_or_default(),
        txn.age_ms / 1_000
    );
    DiagnosisCause::new(Diagnosis::Well, message)
}

fn awaited_member(AwaitedMember { instance, client_id, client_host, wait }: &AwaitedMember) -> DiagnosisCause {
    let client = format!("client {client_id:?} at {}", client_host.trim_start_matches('/'));
    let who = match instance {
        Some(instance) => format!("static member {:?} ({client})", instance.as_str()),
        None => format!("member with {client}"),
    };
    let MemberWait { awaited, waited_ms, left_ms } = *wait;
    let [waited, left] = [waited_ms, left_ms].map(|ms| ms / 1_000);
    let away = |sign: String| {
        let message =
            format!("The {who} {sign}. It keeps its partitions for another {left} s, unless it is back before.");
        DiagnosisCause {
            instance_id: instance.as_ref().map(ToString::to_string),
            ..DiagnosisCause::new(Diagnosis::Away, message)
        }
    };
    let waiting = |step: &str| {
        let message = format!(
            "The rebalance has waited {waited} s for the {who} to {step}, and waits another {left} s. That consumer may be \
             stuck between two polls or in a rebalance listener."
        );
        DiagnosisCause::new(Diagnosis::Waiting, message)
    };
    match awaited {
        GroupWait::Return => away("has stopped, and is away".to_owned()),
        GroupWait::Heartbeat => away(format!("has sent no heartbeat for {waited} s, and seems to be away")),
        GroupWait::Join => waiting("join again"),
        GroupWait::Sync => waiting("ask for its assignment"),
        GroupWait::Revocation => waiting("give up partitions"),
    }
}
