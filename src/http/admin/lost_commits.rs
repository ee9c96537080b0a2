//! Lists, replays and dismisses lost commits for operators.

use serde::Deserialize;

use oncelog_admin_api::{DEFAULT_LIMIT, ListPage, LostCommit, LostCommitPartition, LostCommitState};
use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::coordinator::unfinished::NumberedTxn;
use oncelog_engine::txn::lost::{AbortedBy, LostCommitStage, ReplayRefusal, TxnRecordRange, replay_id};
use oncelog_engine::{PartitionId, Refusal, SortedMap};
use oncelog_metrics::OperatorAction;
use oncelog_monitoring::named;
use oncelog_runtime::replay::{CommitReplay, LostRecords, ReplayError};

use super::BrokerOps;
use super::transactions::unavailable;
use crate::caller::Requester;
use crate::query::Query;
use crate::routes::{Audit, BOTH, Change, FILTERED, HttpRoute, Sent, Site, change, read};
use crate::{ApiError, Caller};

pub(super) const ROUTES: &[HttpRoute] = &[
    BOTH.get("/v1/lost-commits", |site, caller, _, given| {
        let prefix = given.text("prefix")?;
        let id = Some(given.text("transactional_id")?).filter(|id| !id.is_empty());
        read(FILTERED, async move { site.reply(site.ops()?.lost_commits(id.as_deref(), &prefix, caller).await?) })
    }),
    BOTH.get("/v1/lost-commits/{number}", |site, caller, [name, ..], _| {
        let number = number(name)?;
        read(FILTERED, async move { site.reply(site.ops()?.inspect_lost_commit(number, caller).await?) })
    }),
    BOTH.post("/v1/lost-commits/{number}/replay", |site, caller, [name, ..], sent| {
        let Options { force } = Sent { query: "", ..sent }.json()?;
        let mut query = Query::of(sent.query);
        let forced = query.parsed("force", "true or false")?.unwrap_or(force);
        query.finish()?;
        remedy(site, caller, name, Remedy::Replay { forced }, sent)
    }),
    BOTH.post("/v1/lost-commits/{number}/dismiss", |site, caller, [name, ..], sent| {
        sent.no_fields()?;
        remedy(site, caller, name, Remedy::Dismiss, sent)
    }),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    #[serde(default)]
    force: bool,
}

/// What an operator does with a lost commit.
#[derive(Debug, Clone, Copy)]
enum Remedy {
    Replay { forced: bool },
    Dismiss,
}

impl Remedy {
    fn name(self) -> &'static str {
        match self {
            Self::Replay { .. } => "replay",
            Self::Dismiss => "dismiss",
        }
    }
}

fn remedy<'a>(
    site: &'a Site,
    caller: &'a Caller,
    name: &str,
    remedy: Remedy,
    sent: Sent<'a>,
) -> Result<Change<'a>, ApiError> {
    let number = number(name)?;
    let work = async move { site.reply(site.ops()?.remedy_lost_commit(number, remedy, sent.requester, caller).await?) };
    // The rights depend on the lost commit, so the work checks them and writes its own audit lines.
    change(Audit::new(remedy.name(), name).only_if_denied(), FILTERED, work)
}

fn number(text: &str) -> Result<u64, ApiError> {
    text.parse().map_err(|_| ApiError::invalid(format!("{text:?} is not the number of a lost commit")))
}

impl BrokerOps {
    /// Lists the commits that are lost, oldest first. For one id, it lists all its transactions that are kept.
    async fn lost_commits(
        &self,
        id: Option<&str>,
        prefix: &str,
        caller: &Caller,
    ) -> Result<ListPage<LostCommit>, ApiError> {
        let mut all = self.broker.unfinished_txns().await.map_err(unavailable)?;
        all.retain(|kept| id.map_or(kept.txn.is_lost(), |id| kept.txn.id.as_str() == id));
        all.retain(|kept| kept.txn.id.as_str().starts_with(prefix) && caller.sees_transaction(kept.txn.id.as_str()));
        let total = all.len();
        if total > DEFAULT_LIMIT {
            // An id that often times out must not crowd out its lost commits.
            all.retain(|kept| kept.txn.is_lost());
        }
        let catalog = self.broker.catalog();
        let items = all.iter().take(DEFAULT_LIMIT).map(|kept| view(kept, &[], &catalog, caller)).collect();
        Ok(ListPage { total, items })
    }

    /// Reads the records that a replay would write. It needs the same rights as the replay.
    async fn inspect_lost_commit(&self, number: u64, caller: &Caller) -> Result<LostCommit, ApiError> {
        let lost = self.find_lost_commit(number, caller).await?;
        self.may_replay(&lost, caller)?;
        let found =
            CommitReplay::new(&*self.broker, &lost).inspect().await.map_err(|error| self.replay_error(error))?;
        Ok(view(&lost, &found, &self.broker.catalog(), caller))
    }

    /// Writes the request and its result to the audit log. The future must run to completion even if the client disconnects.
    async fn remedy_lost_commit(
        &self,
        number: u64,
        remedy: Remedy,
        Requester { operator, address }: &Requester,
        caller: &Caller,
    ) -> Result<LostCommit, ApiError> {
        let action = remedy.name();
        let forced = matches!(remedy, Remedy::Replay { forced: true });
        tracing::warn!(target: "oncelog::audit", action, number, forced, operator, address, "requested by an operator");
        let result = self.apply_remedy(number, remedy, caller).await;
        match &result {
            Ok(LostCommit { transactional_id, partitions, .. }) => {
                let records: Option<u64> = partitions.iter().map(|partition| partition.records).sum();
                tracing::warn!(
                    target: "oncelog::audit", action, number, transactional_id, records, operator, address,
                    "operator action executed"
                );
            }
            Err(ApiError { sentence: why, .. }) => {
                tracing::warn!(target: "oncelog::audit", action, number, operator, address, why, "operator action refused");
            }
        }
        result
    }

    async fn apply_remedy(&self, number: u64, remedy: Remedy, caller: &Caller) -> Result<LostCommit, ApiError> {
        let lost = self.find_lost_commit(number, caller).await?;
        let Remedy::Replay { forced } = remedy else {
            caller.needs(Operation::Write, ResourceType::TransactionalId, lost.txn.id.as_str())?;
            lost.txn.check_replay(true).map_err(|why| self.replay_error(ReplayError::Refused(why)))?;
            let dismissed = self.broker.dismiss_lost_commit(number).await;
            if dismissed == Err(Refusal::ConcurrentTransactions) {
                let advice = format!("`oncelog txn abort {}` stops it", replay_id(number));
                return Err(ApiError::conflict(format!("a replay of this commit is in progress; {advice}")));
            }
            dismissed.map_err(|refusal| self.replay_error(refusal.into()))?;
            self.broker.metrics().operator_acted(OperatorAction::Dismiss);
            return Ok(view(&lost, &[], &self.broker.catalog(), caller));
        };
        self.may_replay(&lost, caller)?;
        let found = self.run_replay(&lost, forced).await?;
        self.broker.metrics().operator_acted(OperatorAction::Replay);
        // It is replayed even if it has been forgotten since.
        let replayed = self.find_lost_commit(number, caller).await.unwrap_or(lost);
        Ok(LostCommit { state: LostCommitState::Replayed, ..view(&replayed, &found, &self.broker.catalog(), caller) })
    }

    async fn run_replay(&self, lost: &NumberedTxn, forced: bool) -> Result<Vec<LostRecords>, ApiError> {
        let running = self.monitor.replays.begin(lost);
        let result = CommitReplay::new(&*self.broker, lost).run(forced).await;
        drop(running);
        if result == Err(ReplayError::Overtaken) && !self.monitor.replays.any(|other| other.number == lost.number) {
            let all = self.broker.unfinished_txns().await.map_err(unavailable)?;
            if all.iter().any(|kept| kept.number == lost.number && kept.txn.is_lost()) {
                return Err(ApiError::conflict(format!(
                    "the replay's transaction {} was aborted, so the commit is still lost; the broker's log says why, and \
                     replaying it again cannot write anything twice",
                    replay_id(lost.number)
                )));
            }
        }
        result.map_err(|error| self.replay_error(error))
    }

    async fn find_lost_commit(&self, number: u64, caller: &Caller) -> Result<NumberedTxn, ApiError> {
        let all = self.broker.unfinished_txns().await.map_err(unavailable)?;
        let found = all.into_iter().find(|kept| kept.number == number && caller.sees_transaction(kept.txn.id.as_str()));
        found.ok_or_else(|| ApiError::unknown(format!("there is no lost commit with the number {number}")))
    }

    /// The caller must be allowed to write the same records with the same transactional id.
    fn may_replay(&self, lost: &NumberedTxn, caller: &Caller) -> Result<(), ApiError> {
        caller.needs(Operation::Write, ResourceType::TransactionalId, lost.txn.id.as_str())?;
        let catalog = self.broker.catalog();
        for (topic, _) in lost.txn.parts.iter().filter_map(|(part, _)| catalog.part(*part)) {
            if !caller.sees_topic(topic.name.as_str()) {
                return Err(ApiError::forbidden("You need the Write permission on every topic of this transaction."));
            }
            caller.needs_on_topic(Operation::Write, topic.name.as_str())?;
        }
        Ok(())
    }

    fn replay_error(&self, error: ReplayError) -> ApiError {
        let conflict = match error {
            ReplayError::Failed(Refusal::KafkaStorageError) => {
                return ApiError::unavailable("a partition cannot be read or written now; see /readyz, and try again");
            }
            ReplayError::Failed(refusal) => {
                return ApiError::unavailable(format!(
                    "it has failed with {refusal}; trying again cannot write anything twice"
                ));
            }
            ReplayError::Overtaken => "another request has replayed or dismissed this commit, or is doing so",
            ReplayError::Refused(ReplayRefusal::Restored) => {
                "a restore has aborted this transaction, and may have removed some of its records"
            }
            ReplayError::Refused(ReplayRefusal::NoCommit) => {
                "this transaction is aborted, but its producer has not tried to commit it"
            }
            ReplayError::Refused(ReplayRefusal::Replayed) => "this commit is replayed already",
            ReplayError::Refused(ReplayRefusal::HasOffsets) => {
                "this transaction carried offsets, so its application has most likely read its input again, and a \
                 replay would duplicate the records; only a forced replay writes them"
            }
            ReplayError::Refused(ReplayRefusal::Gone(part)) => return ApiError::conflict(self.gone(part)),
        };
        ApiError::conflict(conflict)
    }

    fn gone(&self, part: PartitionId) -> String {
        let why = match named(&self.broker.catalog(), part) {
            Some(place) => {
                format!("some of its records in {}-{} are deleted, compacted or damaged", place.topic, place.partition)
            }
            None => "one of its topics is deleted".to_owned(),
        };
        format!("this commit cannot be replayed whole, because {why}")
    }
}

fn view(
    NumberedTxn { number, txn }: &NumberedTxn,
    found: &[LostRecords],
    catalog: &Catalog,
    caller: &Caller,
) -> LostCommit {
    let (state, commit_unix_ms, replayed_unix_ms) = match txn.stage {
        LostCommitStage::Restored => (LostCommitState::Restored, None, None),
        LostCommitStage::Aborted(AbortedBy::Timeout) => (LostCommitState::TimedOut, None, None),
        LostCommitStage::Aborted(AbortedBy::Operator) => (LostCommitState::Aborted, None, None),
        LostCommitStage::Lost { commit_wall_ms } => (LostCommitState::Lost, Some(commit_wall_ms), None),
        LostCommitStage::Replayed { commit_wall_ms, replayed_wall_ms } => {
            (LostCommitState::Replayed, Some(commit_wall_ms), Some(replayed_wall_ms))
        }
    };
    let found: SortedMap<PartitionId, &LostRecords> = found.iter().map(|found| (found.part, found)).collect();
    let partition = |(part, records): &(PartitionId, TxnRecordRange)| {
        let (first_offset, last_offset) = match *records {
            TxnRecordRange::Between { first, last } => (Some(first), Some(last)),
            TxnRecordRange::None | TxnRecordRange::Unknown => (None, None),
        };
        Some(LostCommitPartition {
            location: named(catalog, *part).filter(|place| caller.sees_topic(&place.topic))?,
            first_offset,
            last_offset,
            records: found.get(part).map(|found| found.records),
            bytes: found.get(part).map(|found| found.bytes),
        })
    };
    LostCommit {
        number: *number,
        transactional_id: txn.id.to_string(),
        state,
        started_unix_ms: txn.started_wall_ms,
        aborted_unix_ms: txn.aborted_wall_ms,
        commit_unix_ms,
        replayed_unix_ms,
        has_offsets: txn.has_offsets,
        partitions: txn.parts.iter().filter_map(partition).collect(),
    }
}
