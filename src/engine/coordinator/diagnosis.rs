//! Says why a group does not get on. The console, `oncelog group show` and the metrics all take the answer from here.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::causes::Evidence;
use super::groups::AssignmentMode;
use super::offsets::GroupProgress;
use crate::access::{Operation, Permissions, ResourceType};
use crate::catalog::Catalog;
use crate::fields::{RowReader, RowWriter};
use crate::group::share::letters::REDRIVE_SUFFIX;
use crate::txn::{OngoingTxn, TxnMetadata};
use crate::{Now, Offset, PartitionId, SortedMap, SortedSet, TopicName, TransactionalId};

/// Every healthy transaction holds readers back for a moment. From this age on, it is named as a cause.
pub const LONG_HELD_MS: i64 = 1_000;
/// A group is late if its next readable record is older than this.
pub(super) const SLOW_MS: i64 = 60_000;
/// A partition with a smaller lag keeps up.
const REPLAY_RECORDS: u64 = 100;
/// The most transactions, and the most members, that are named for one group.
pub(super) const MAX_NAMED: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Diagnosis {
    Dropping,
    /// A streams group has members and no tasks.
    NotReady,
    /// The group only keeps the position of a redrive.
    Redrive,
    Stopped,
    Rebalancing,
    /// An open transaction carries the group's offsets, or hides all records that it has left to read.
    Held,
    /// It is late, and its members make progress wherever it is late.
    Slow,
    Idle,
    Well,
    Aborting,
    Away,
    /// A rebalance waits for a member.
    Waiting,
    Unassigned,
    /// Records were deleted before the group had committed them.
    Missed,
    /// It is late, and nothing says why.
    Unknown,
    /// A member keeps going back to the same offset.
    Retrying,
    /// It keeps losing its last member, and makes no progress.
    Restarting,
    /// An offset lies beyond the end of its log.
    Ahead,
    /// Retention will soon delete records that it has not read.
    Expiring,
}

/// A finding about a group. One whose diagnosis is [`Diagnosis::Well`] is only a remark.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiagnosisCause {
    pub diagnosis: Diagnosis,
    pub message: String,
    /// The static member that is away.
    pub instance_id: Option<String>,
}

impl DiagnosisCause {
    pub(super) fn new(diagnosis: Diagnosis, message: String) -> Self {
        Self { diagnosis, message, instance_id: None }
    }
}

impl Diagnosis {
    /// [`GroupStatus`] sends the position in this list, so a new one goes at the end, here and in the enum.
    const ALL: [Self; 19] = [
        Self::Dropping,
        Self::NotReady,
        Self::Redrive,
        Self::Stopped,
        Self::Rebalancing,
        Self::Held,
        Self::Slow,
        Self::Idle,
        Self::Well,
        Self::Aborting,
        Self::Away,
        Self::Waiting,
        Self::Unassigned,
        Self::Missed,
        Self::Unknown,
        Self::Retrying,
        Self::Restarting,
        Self::Ahead,
        Self::Expiring,
    ];
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Unknown values are `None`.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct PartitionLag {
    pub lag_stable: Option<u64>,
    pub lag_high_watermark: Option<u64>,
    /// `lag_stable` without markers and aborted records.
    pub left_records: Option<u64>,
    #[serde(skip)]
    pub next_age_ms: Option<i64>,
    /// Whether a transaction has hidden records from the group for long enough to say so.
    #[serde(skip)]
    pub is_held: bool,
    /// The offsets between the committed one and the log start, unless they are known to have held no record.
    #[serde(skip)]
    pub deleted_offsets: i64,
    /// The high watermark, if the committed offset lies beyond it.
    #[serde(skip)]
    pub passed_end: Option<Offset>,
    /// The age at which the topic's retention deletes a record.
    #[serde(skip)]
    pub retention_ms: Option<i64>,
}

impl PartitionLag {
    pub(super) fn readable(&self) -> Option<u64> {
        self.left_records.or(self.lag_stable)
    }

    /// Whether the next record is in the last fifth of its retention. One that is older still has a timestamp of long ago, or is
    /// in the active segment, so nothing says when it goes.
    pub(super) fn is_expiring(&self) -> bool {
        let is_late = |(age_ms, kept_ms): (i64, i64)| (kept_ms.saturating_sub(kept_ms / 5)..=kept_ms).contains(&age_ms);
        self.next_age_ms > Some(SLOW_MS) && self.next_age_ms.zip(self.retention_ms).is_some_and(is_late)
    }

    /// Returns the age of the next committed record, or 0 if there is none.
    pub fn age_ms(&self) -> Option<i64> {
        if self.readable() == Some(0) { Some(0) } else { self.next_age_ms.map(|age_ms| age_ms.max(0)) }
    }
}

pub type PartitionLags = SortedMap<PartitionId, PartitionLag>;

/// Returns the age of a group's oldest unread record, if that is known in every partition.
pub fn lag_age_ms(lags: &PartitionLags) -> Option<i64> {
    lags.values().try_fold(0, |oldest, lag| Some(lag.age_ms()?.max(oldest)))
}

/// An open transaction that carries offsets of a group. No consumer can start on their partitions until it ends (T-821).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct PendingTxn {
    pub age_ms: i64,
    /// These two are `None` for a caller who may not describe the id.
    pub transactional_id: Option<String>,
    pub time_left_ms: Option<i64>,
}

impl PendingTxn {
    pub(super) fn of(id: &TransactionalId, txn: &TxnMetadata, open: &OngoingTxn, now: Now) -> Self {
        let time_left_ms = txn.deadline_mono_ms().map(|deadline| deadline.saturating_sub(now.mono_ms).max(0));
        Self { age_ms: open.age_ms(now), transactional_id: Some(id.to_string()), time_left_ms }
    }
}

impl GroupProgress {
    /// Removes what the caller may not describe (T-914). This must precede any sum or diagnosis.
    pub fn redact(&mut self, permissions: &Permissions, catalog: &Catalog) {
        let sees_topic = |name: &str| permissions.allows(Operation::Describe, ResourceType::Topic, name);
        let sees = |part: &PartitionId| catalog.part(*part).is_some_and(|(topic, _)| sees_topic(topic.name.as_str()));
        self.offsets.retain(|part, _| sees(part));
        self.pending.retain(|part, _| sees(part));
        self.reads.topics.retain(|topic| sees_topic(topic.as_str()));
        let signs = &mut self.signs;
        signs.moving.retain(sees);
        for run in
            signs.aborts.values_mut().chain(signs.aborts_of_committer.values_mut()).chain(&mut signs.aborts_of_client)
        {
            run.id.take_if(|id| !permissions.allows(Operation::Describe, ResourceType::TransactionalId, id.as_str()));
        }
        let sees_txn = |txn: &PendingTxn| {
            let id = txn.transactional_id.as_deref().unwrap_or_default();
            permissions.allows(Operation::Describe, ResourceType::TransactionalId, id)
        };
        signs.own_transactions.retain(sees_txn);
        for txn in self.pending.values_mut().filter(|txn| !sees_txn(txn)) {
            *txn = Arc::new(PendingTxn { age_ms: txn.age_ms, transactional_id: None, time_left_ms: None });
        }
    }

    /// Returns the topics of which it reads all partitions. Only a group that assigns partitions to its members has any.
    pub fn whole_topics(&self, catalog: &Catalog) -> SortedSet<TopicName> {
        if self.reads.assigned != AssignmentMode::ByGroup {
            return SortedSet::new();
        }
        let mut topics = self.reads.topics.clone();
        for (topic, _) in self.offsets.keys().chain(self.pending.keys()).filter_map(|part| catalog.part(*part)) {
            if !topics.contains(&topic.name) {
                topics.insert(topic.name.clone());
            }
        }
        topics
    }

    /// Subscribers read all partitions of a topic, and other consumers those that they commit offsets for.
    pub fn parts_read(&self, catalog: &Catalog) -> SortedSet<PartitionId> {
        if self.reads.assigned != AssignmentMode::ByGroup {
            return self.offsets.keys().chain(self.pending.keys()).copied().collect();
        }
        let topics = self.whole_topics(catalog);
        topics.iter().filter_map(|name| catalog.topic(name.as_str())).flat_map(|topic| &topic.parts).copied().collect()
    }

    /// Returns the old transactions that carry its offsets, the oldest first.
    fn held_by(&self) -> Vec<PendingTxn> {
        let mut old: Vec<&PendingTxn> =
            self.pending.values().map(Arc::as_ref).filter(|txn| txn.age_ms >= LONG_HELD_MS).collect();
        old.sort_unstable();
        old.dedup();
        old.into_iter().rev().take(MAX_NAMED).cloned().collect()
    }

    /// Whether consumers that assign their partitions themselves seem to be at work.
    pub(super) fn commits_without_members(&self) -> bool {
        self.reads.assigned == AssignmentMode::ByMember && !self.reads.has_members && !self.signs.moving.is_empty()
    }

    pub fn is_running(&self) -> bool {
        self.reads.has_members || self.commits_without_members()
    }

    pub fn diagnose(&self, all_lags: &PartitionLags, catalog: &Catalog) -> GroupStatus {
        let (former, remark) = Evidence { group: self, lags: all_lags, catalog }.former_parts();
        let mut lags = Cow::Borrowed(all_lags);
        for part in &former {
            lags.to_mut().remove(part);
        }
        let lags = &*lags;
        let is_redrive = !self.reads.has_members && self.id.as_str().ends_with(REDRIVE_SUFFIX);
        let mut causes = if is_redrive { Vec::new() } else { Evidence { group: self, lags, catalog }.causes() };
        let held_by = self.held_by();
        let any = |applies: fn(&PartitionLag) -> bool| lags.values().any(applies);
        let first_of =
            |kinds: &[Diagnosis]| kinds.iter().copied().find(|kind| causes.iter().any(|it| it.diagnosis == *kind));
        let is_running = self.is_running();
        let diagnosis = if self.streams.as_ref().is_some_and(|own| own.not_ready().is_some()) {
            Diagnosis::NotReady
        } else if is_redrive {
            Diagnosis::Redrive
        } else if !held_by.is_empty() {
            // Consumers that cannot start often give up or restart, so this cause comes before those symptoms.
            Diagnosis::Held
        } else if let Some(found) = first_of(&[
            Diagnosis::Aborting,
            Diagnosis::Retrying,
            Diagnosis::Restarting,
            Diagnosis::Away,
            Diagnosis::Waiting,
            Diagnosis::Ahead,
        ]) {
            found
        } else if !is_running && self.is_batch_job {
            Diagnosis::Idle
        } else if !is_running && any(|lag| lag.readable() > Some(0)) {
            Diagnosis::Stopped
        } else if self.keeps_rebalancing {
            Diagnosis::Rebalancing
        } else if any(|lag| lag.is_held && lag.readable() == Some(0) && lag.lag_high_watermark > lag.lag_stable) {
            Diagnosis::Held
        } else if let Some(found) =
            first_of(&[Diagnosis::Unassigned, Diagnosis::Missed, Diagnosis::Expiring, Diagnosis::Unknown])
        {
            found
        } else if any(|lag| lag.next_age_ms > Some(SLOW_MS)) {
            Diagnosis::Slow
        } else if is_running {
            Diagnosis::Well
        } else {
            Diagnosis::Idle
        };
        if diagnosis != Diagnosis::Unknown {
            causes.retain(|cause| cause.diagnosis != Diagnosis::Unknown);
        }
        causes.extend(remark);
        GroupStatus { diagnosis, held_by, causes, lag: None, lag_age_ms: None, finished: Vec::new() }
    }

    /// Returns the partitions in which records wait, and in which the group should therefore make progress now.
    pub fn due_parts(&self, lags: &PartitionLags, diagnosis: Diagnosis, catalog: &Catalog) -> SortedSet<PartitionId> {
        // A program that fails may restart again and again, and may never have committed.
        let fails = [Diagnosis::Aborting, Diagnosis::Retrying, Diagnosis::Restarting].contains(&diagnosis);
        // In a replay, a consumer may work through one partition for long while the others wait their turn.
        // Old timestamps alone are no replay, since a topic of events can always have them.
        let is_replayed = |lag: &PartitionLag| lag.next_age_ms > Some(SLOW_MS) && lag.readable() > Some(REPLAY_RECORDS);
        let catches_up = || self.signs.moving.iter().any(|part| lags.get(part).is_some_and(is_replayed));
        if self.is_batch_job || !fails && (!self.reads.has_members || diagnosis == Diagnosis::Away || catches_up()) {
            return SortedSet::new();
        }
        let topics = &self.reads.topics;
        let is_subscribed = |part: &PartitionId| {
            topics.is_empty() || catalog.part(*part).is_some_and(|(topic, _)| topics.contains(&topic.name))
        };
        // A consumer that began at the end of an idle topic has no offset, and nothing to do.
        let waiting =
            lags.iter().filter(|(part, lag)| lag.readable() > Some(0) && (fails || self.offsets.contains_key(*part)));
        waiting.map(|(part, _)| *part).filter(is_subscribed).collect()
    }
}

/// The diagnosis as oncelog's commands get it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct GroupStatus {
    pub diagnosis: Diagnosis,
    pub held_by: Vec<PendingTxn>,
    pub causes: Vec<DiagnosisCause>,
    /// The lag to the last stable offset, and the age of the oldest record in it.
    pub lag: Option<u64>,
    pub lag_age_ms: Option<i64>,
    /// The topic and the index of each partition in which the group has no record left to read.
    #[serde(skip)]
    pub finished: Vec<(String, i32)>,
}

impl GroupStatus {
    /// The tagged field with which they ask OffsetFetch for it, and in which they get it.
    pub const TAG: i32 = 0x6F6E;
    /// The field of the response with `causes` and `finished`, as a JSON array. Earlier releases neither send nor read it.
    pub const DETAILS_TAG: i32 = 0x6F6F;
    /// The field with `lag` and `lag_age_ms`, in the same form.
    pub const LAG_TAG: i32 = 0x6F70;
    /// The most groups of one request that get a status.
    pub const MAX_GROUPS: usize = 64;
    const VERSION: u8 = 1;

    /// Adds the figures that only the commands need.
    #[must_use]
    pub fn with_lags(mut self, lags: &PartitionLags, catalog: &Catalog) -> Self {
        self.lag = lags.values().map(|lag| lag.lag_stable).sum();
        self.lag_age_ms = lag_age_ms(lags);
        for (part, _) in lags.iter().filter(|(_, lag)| lag.lag_stable == Some(0)) {
            self.finished.extend(catalog.part(*part).map(|(topic, index)| (topic.name.to_string(), index)));
        }
        self
    }

    pub fn encode_lag(&self) -> Vec<u8> {
        serde_json::json!([self.lag, self.lag_age_ms]).to_string().into_bytes()
    }

    pub fn encode_details(&self) -> Vec<u8> {
        serde_json::json!([self.causes, self.finished]).to_string().into_bytes()
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = RowWriter::versioned(Self::VERSION);
        out.u8(self.diagnosis as u8);
        for txn in &self.held_by {
            out.i64(txn.age_ms).optional_text(txn.transactional_id.as_deref()).i64(txn.time_left_ms.unwrap_or(-1));
        }
        out.finish()
    }

    pub fn decode(bytes: &[u8], details: Option<&[u8]>, lag: Option<&[u8]>) -> Option<Self> {
        let mut from = RowReader::versioned(bytes, Self::VERSION)?;
        let diagnosis = *Diagnosis::ALL.get(usize::from(from.u8()?))?;
        let mut held_by = Vec::new();
        while !from.is_empty() {
            held_by.push(PendingTxn {
                age_ms: from.i64()?,
                transactional_id: from.optional_text()?.map(str::to_owned),
                time_left_ms: Some(from.i64()?).filter(|ms| *ms >= 0),
            });
        }
        let (causes, finished) = match details {
            Some(details) => serde_json::from_slice(details).ok()?,
            None => (Vec::new(), Vec::new()),
        };
        let (lag, lag_age_ms) = lag.map_or(Ok((None, None)), serde_json::from_slice).ok()?;
        Some(Self { diagnosis, held_by, causes, lag, lag_age_ms, finished })
    }
}
