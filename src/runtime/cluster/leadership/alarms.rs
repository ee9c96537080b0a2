//! The warnings that a leader has for the operator.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use oncelog_cluster::SnapshotFate;
use oncelog_cluster::backend::BrokerRoster;
use oncelog_cluster::findings::ServiceFinding;

use super::Leadership;

/// The two jobs that keep the journal from growing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JournalUpkeep {
    Checkpoint,
    Trim,
}

impl JournalUpkeep {
    const ALL: [Self; 2] = [Self::Checkpoint, Self::Trim];

    /// Returns the log messages for when this job begins to fail, and for when the job works again.
    fn phrases(self) -> (&'static str, &'static str) {
        match self {
            Self::Checkpoint => ("a checkpoint cannot go on", "checkpoints work again"),
            Self::Trim => ("trimming fails", "the journal is trimmed again"),
        }
    }
}

#[derive(Default)]
pub(super) struct AlarmState {
    lacks_standby: AtomicBool,
    checkpoint_problem: Mutex<Option<String>>,
    trim_problem: Mutex<Option<String>>,
    /// One warning for each kind of declared object, such as users or ACLs, that this leader could not store at its
    /// take-over.
    skipped: Mutex<Vec<String>>,
}

impl Leadership {
    pub(super) fn check_standby(&self, roster: &BrokerRoster) {
        let lacks = self.wants_standby && !roster.has_synchronous_standby;
        if !self.alarms.lacks_standby.swap(lacks, Ordering::Relaxed) && lacks {
            tracing::warn!("{}", ServiceFinding::NoStandby);
        }
    }

    fn isolated_follower(&self) -> Option<String> {
        let view = self.membership.view();
        let (follower, _) = view.followers().find(|(member, _)| member.condition.is_isolated)?;
        let tunnel = &view.members.iter().find(|member| member.leads)?.contact.as_ref()?.tunnel;
        Some(format!("node {} has not reached this broker at {tunnel} (cluster.advertised)", follower.node))
    }

    fn problem_of(&self, upkeep: JournalUpkeep) -> &Mutex<Option<String>> {
        match upkeep {
            JournalUpkeep::Checkpoint => &self.alarms.checkpoint_problem,
            JournalUpkeep::Trim => &self.alarms.trim_problem,
        }
    }

    pub(in crate::cluster) fn set_problem(&self, upkeep: JournalUpkeep, why: Option<String>) {
        let (fails, works) = upkeep.phrases();
        match (std::mem::replace(&mut *self.problem_of(upkeep).lock(), why.clone()), why) {
            (None, Some(why)) => tracing::warn!(why, "{fails}, and is tried again"),
            (Some(_), None) => tracing::info!("{works}"),
            (None, None) | (Some(_), Some(_)) => {}
        }
    }

    /// Returns the error of this job's last step, if that step has failed.
    pub fn problem(&self, upkeep: JournalUpkeep) -> Option<String> {
        self.problem_of(upkeep).lock().clone()
    }

    pub fn note_skipped(&self, warning: String) {
        tracing::error!("{warning}");
        self.alarms.skipped.lock().push(warning);
    }

    /// Returns the problems of the database and the bucket, one sentence each.
    pub fn problems(&self) -> Vec<String> {
        let standby = self.alarms.lacks_standby.load(Ordering::Relaxed).then(|| ServiceFinding::NoStandby.to_string());
        let rescue = self.writer.waiting_rescue().and_then(|frame| SnapshotFate::Waiting.sentence(frame));
        standby.into_iter().chain(rescue).chain(self.membership.problems()).collect()
    }

    /// Returns the warnings for the operator.
    pub fn alarms(&self) -> Vec<String> {
        let grows = |upkeep: JournalUpkeep| {
            self.problem(upkeep).map(|why| format!("the journal grows, because {}: {why}", upkeep.phrases().0))
        };
        let of_members = self.membership.view().findings().into_iter().chain(self.isolated_follower());
        let of_journal: Vec<String> = match self.writer.replicated_state().missing_checkpoint() {
            Some(why) => vec![format!("the journal is kept, because {why}")],
            None => JournalUpkeep::ALL.into_iter().filter_map(grows).collect(),
        };
        of_journal
            .into_iter()
            .chain(self.problems())
            .chain(of_members)
            .chain(self.alarms.skipped.lock().clone())
            .collect()
    }
}
