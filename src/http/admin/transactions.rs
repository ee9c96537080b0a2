//! Lists, aborts and fences transactions for operators.

use std::sync::Arc;

use hyper::StatusCode;

use oncelog_admin_api::{
    AbortCause, Action, ActionReport, BlockedPartition, Client, Holder, Page, PastAbort, TakenOver, TopicPartition,
    Transaction,
};
use oncelog_engine::access::{Operation, Permissions, ResourceType};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::coordinator::clients::{LastAbort, LastClient, TxnClient};
use oncelog_engine::coordinator::describe::{SeenTxn, TxnDescription, TxnFilter};
use oncelog_engine::txn::end::EndCause;
use oncelog_engine::{Now, PartitionId, Producer, Refusal, SortedMap, SortedSet, TransactionalId};
use oncelog_metrics::{FencingReason, OperatorAction};
use oncelog_runtime::audit::Author;
use oncelog_runtime::events::timelines::PastFencing;
use oncelog_runtime::owners::partition::published::{OldestOpen, Published};

use super::Ops;
use super::gauges::{held_ms, holds_back};
use crate::ApiResult;
use crate::caller::Requester;
use crate::response::{OpsError, SHUTTING_DOWN};
use crate::routes::{Audit, BOTH, Change, FILTERED, Route, Sent, Site, change, read};
use crate::{ApiError, Caller, rights};

/// The maximum number of blocked partitions that are listed. The others are only counted.
const MAX_BLOCKED_LISTED: usize = 1_000;

pub(super) const ROUTES: &[Route] = &[
    BOTH.get("/v1/transactions", |site, caller, _, given| {
        let filter = given.filter()?;
        read(FILTERED, async move { site.reply(site.ops()?.list_transactions(filter, caller).await?) })
    }),
    BOTH.get("/v1/transactions/{id}", |site, caller, [id, ..], _| {
        read(caller.needs(Operation::Describe, ResourceType::TransactionalId, id), describe(site, id.clone(), caller))
    }),
    BOTH.post("/v1/transactions/{id}/abort", |site, caller, [id, ..], sent| act(site, caller, Action::Abort, id, sent)),
    BOTH.post("/v1/transactions/{id}/fence", |site, caller, [id, ..], sent| act(site, caller, Action::Fence, id, sent)),
    BOTH.get("/v1/partitions/blocked", |site, caller, _, _| {
        read(FILTERED, async move { site.reply(site.ops()?.blocked(caller).await?) })
    }),
];

async fn describe(site: &Site, id: String, caller: &Caller) -> ApiResult {
    if let Site::Console(console) = site {
        return console.get_transaction(id, caller).await;
    }
    let mut transaction = site.ops()?.describe_transaction(id).await.map_err(|why| site.refused(why))?;
    caller.redact(&mut transaction);
    site.reply(transaction)
}

fn act<'a>(
    site: &'a Site,
    caller: &'a Caller,
    action: Action,
    id: &'a str,
    sent: Sent<'a>,
) -> Result<Change<'a>, ApiError> {
    let seen: SeenTxn = sent.json()?;
    let work = async move {
        let acted = site.ops()?.execute_action(action, id.to_owned(), seen, sent.requester.clone(), caller).await;
        let acted = acted.map_err(|why| site.refused(why))?;
        site.reply_with(status_of(&acted), acted)
    };
    // An action that is allowed writes its own audit lines.
    change(Audit::new(action.name(), id).only_if_denied(), rights::to_act(caller, action, id), work)
}

impl Ops {
    /// Lists transactional ids, with the oldest open transaction first.
    async fn list_transactions(&self, filter: TxnFilter, caller: &Caller) -> Result<Page<Transaction>, ApiError> {
        let find = TxnFilter { visible_to: Some(caller.permissions.clone()), ..filter };
        let (total, found) = self.broker.find_txns(find).await.map_err(|_| self.no_reply_error(caller))?;
        let catalog = self.broker.catalog();
        let now = self.broker.serving_time();
        let mut items: Vec<_> = found.iter().map(|described| self.transaction_of(described, &catalog, now)).collect();
        items.iter_mut().for_each(|transaction| caller.redact(transaction));
        Ok(Page { total, items })
    }

    /// Explains why the coordinator does not reply. A storage error names files, so it needs the same right as the
    /// reasons in `/readyz`.
    fn no_reply_error(&self, caller: &Caller) -> ApiError {
        let why = self.broker.router().failure().filter(|_| caller.may_on_cluster(Operation::Describe));
        ApiError::unavailable(why.unwrap_or(SHUTTING_DOWN))
    }

    pub(crate) async fn describe_transaction(&self, id: String) -> Result<Transaction, OpsError> {
        let ids = vec![TransactionalId::from(id.as_str())];
        let described = self.broker.describe_txns(ids).await.map_err(unavailable)?.into_iter().next();
        let described = described.and_then(Result::ok).ok_or(OpsError::Unknown)?;
        Ok(self.transaction_of(&described, &self.broker.catalog(), self.broker.serving_time()))
    }

    pub(super) fn transaction_of(&self, described: &TxnDescription, catalog: &Catalog, now: Now) -> Transaction {
        let open = described.deadline_mono_ms;
        let started = Some(described.started_wall_ms).filter(|started| *started >= 0);
        Transaction {
            transactional_id: described.id.to_string(),
            state: described.state.name().to_owned(),
            producer_id: described.producer.id,
            producer_epoch: described.producer.epoch,
            client: described.client.as_ref().map(client_of),
            taken_over: described.client.as_ref().and_then(taken_over),
            last_abort: described.last_abort.map(|abort| past_abort(abort, now)),
            started_unix_ms: started,
            age_ms: open.and(started).map(|started| now.wall_ms.saturating_sub(started).max(0)),
            timeout_ms: described.timeout_ms,
            time_left_ms: open.map(|deadline| deadline.saturating_sub(now.mono_ms).max(0)),
            partitions: described.parts.iter().filter_map(|part| named(catalog, *part)).collect(),
            groups: described.groups.iter().map(ToString::to_string).collect(),
        }
    }

    /// Lists the partitions whose `read_committed` consumers are blocked, with the longest blocked first.
    pub async fn blocked(&self, caller: &Caller) -> Result<Page<BlockedPartition>, ApiError> {
        self.blocked_partitions(&caller.permissions).await.ok_or_else(|| self.no_reply_error(caller))
    }

    /// Lists the blocked partitions, each with the oldest open transaction in its published view. Returns `None` if the
    /// coordinator does not reply.
    pub(super) async fn blocked_partitions(&self, permissions: &Permissions) -> Option<Page<BlockedPartition>> {
        let catalog = self.broker.catalog();
        let mut held: Vec<(PartitionId, Published)> = (self.broker.router().partitions.all().into_iter())
            .map(|(part, slot)| (part, slot.shared.published()))
            .filter(|(part, view)| holds_back(view) && is_visible(permissions, &catalog, *part))
            .collect();
        let since = |view: &Published| view.oldest_open.map_or(i64::MAX, |open| open.started_wall_ms);
        held.sort_by_key(|(part, view)| (since(view), *part));
        let total = held.len();
        held.truncate(MAX_BLOCKED_LISTED);
        let producers: SortedSet<i64> =
            held.iter().filter_map(|(_, view)| view.oldest_open.map(|open| open.producer.id)).collect();
        let owners = self.broker.describe_owners(producers.into_iter().collect()).await.ok()?;
        let owners: SortedMap<i64, TxnDescription> =
            owners.into_iter().map(|described| (described.producer.id, described)).collect();
        let catalog = self.broker.catalog();
        let now = self.broker.serving_time();
        let items = held.into_iter().filter_map(|(part, view)| {
            let location = named(&catalog, part)?;
            let holder = view.oldest_open.map(|open| {
                // If the id's current transaction does not include this partition, the one in the log is hanging.
                let described = owners.get(&open.producer.id).filter(|described| described.parts.contains(&part));
                Self::holder(open, described, now).redacted(permissions, &location.topic)
            });
            Some(BlockedPartition {
                location,
                last_stable_offset: view.last_stable,
                watermark: view.high_watermark,
                high_watermark: view.high_watermark,
                held_records: view.held_records(&self.broker.router().partitions.slot(part)?.shared.unused()),
                held_ms: held_ms(&view, now.wall_ms),
                holder,
            })
        });
        Some(Page { total, items: items.collect() })
    }

    fn holder(open: OldestOpen, described: Option<&TxnDescription>, now: Now) -> Holder {
        let began = described.map(|described| described.started_wall_ms).filter(|began| *began >= 0);
        let started = began.unwrap_or(open.started_wall_ms);
        let deadline = described.and_then(|described| described.deadline_mono_ms);
        Holder {
            hidden: false,
            transactional_id: described.map(|described| described.id.to_string()),
            state: described.map(|described| described.state.name().to_owned()),
            producer_id: open.producer.id,
            producer_epoch: open.producer.epoch,
            client: described.and_then(|described| described.client.as_ref()).map(client_of),
            started_unix_ms: started,
            age_ms: now.wall_ms.saturating_sub(started).max(0),
            timeout_ms: described.map(|described| described.timeout_ms),
            time_left_ms: deadline.map(|deadline| deadline.saturating_sub(now.mono_ms).max(0)),
        }
    }

    /// Executes the action, and writes it and its result to the audit log. The future must run to completion even if
    /// the client disconnects.
    pub(crate) async fn execute_action(
        &self,
        action: Action,
        id: String,
        seen: SeenTxn,
        requester: Requester,
        caller: &Caller,
    ) -> Result<ActionReport, OpsError> {
        let name = action.name();
        let author = caller.author(&requester);
        let Requester { operator, address } = requester;
        tracing::warn!(
            target: "oncelog::audit", action = name, transactional_id = id, operator, address,
            "requested by an operator"
        );
        let result = self.act_on(action, &id, seen, &author, caller).await;
        match &result {
            Ok(ActionReport { fenced, done, transaction, .. }) => {
                let producer_id = transaction.producer_id;
                let epoch = transaction.producer_epoch;
                tracing::warn!(
                    target: "oncelog::audit", action = name, transactional_id = id, operator, address, producer_id,
                    epoch, fenced, done, "operator action executed"
                );
            }
            Err(why) => tracing::warn!(
                target: "oncelog::audit", action = name, transactional_id = id, operator, address, ?why,
                "operator action refused"
            ),
        }
        result
    }

    async fn act_on(
        &self,
        action: Action,
        id: &str,
        seen: SeenTxn,
        author: &Author,
        caller: &Caller,
    ) -> Result<ActionReport, OpsError> {
        let before = self.describe_transaction(id.to_owned()).await?;
        rights::to_end(caller, &before).map_err(|why| OpsError::Forbidden(why.sentence))?;
        let key = TransactionalId::from(id);
        let (mut acted, counted) = match action {
            Action::Abort => (
                self.run_action(id, action.name(), self.broker.abort_txn(Some(author), key, seen)).await?,
                OperatorAction::Abort,
            ),
            Action::Fence => {
                let fencing =
                    self.broker.fence_producer(Some(author), key, seen, self.config.transactions.max_timeout_ms_of(id));
                (self.run_action(id, action.name(), fencing).await?, OperatorAction::Fence)
            }
        };
        self.broker.metrics().operator_acted(counted);
        if let Some(timelines) = self.timelines.as_ref().filter(|_| acted.fenced) {
            let [old, new] =
                [&before, &acted.transaction].map(|txn| Producer { id: txn.producer_id, epoch: txn.producer_epoch });
            let wall_ms = self.broker.clock().now().wall_ms;
            let reason = FencingReason::Admin;
            let operator = author.operator.clone();
            let old_client = before.client.map(|it| Arc::new(TxnClient::new(it.client_id.as_deref(), it.address)));
            timelines.add_fencing(PastFencing {
                wall_ms,
                id: id.into(),
                reason,
                old,
                new,
                old_client,
                client: None,
                operator,
            });
        }
        caller.redact(&mut acted.transaction);
        Ok(acted)
    }

    pub fn max_timeout_ms(&self) -> i32 {
        i32::try_from(self.config.transactions.max_timeout_ms).unwrap_or(i32::MAX)
    }

    /// Runs an action on a transactional id, and compares the producer before and after it.
    pub(super) async fn run_action(
        &self,
        id: &str,
        action: &'static str,
        work: impl Future<Output = Result<(), Refusal>>,
    ) -> Result<ActionReport, OpsError> {
        let before = self.describe_transaction(id.to_owned()).await?;
        let result = work.await;
        let after = self.describe_transaction(id.to_owned()).await?;
        let fenced = (after.producer_id, after.producer_epoch) != (before.producer_id, before.producer_epoch);
        match result {
            Ok(()) => {}
            Err(Refusal::ProducerFenced) => {
                let now = format!("another transaction or another producer, with the epoch {}", after.producer_epoch);
                return Err(OpsError::Conflict(format!("Nothing was done, because the id now has {now}.")));
            }
            // The decision is stored, so its markers will be written eventually even though the request stopped
            // waiting.
            Err(Refusal::ConcurrentTransactions | Refusal::KafkaStorageError) if fenced => {}
            Err(Refusal::NotCoordinator) if self.broker.is_disk_full() => {
                let why = format!("the disk is full: the {action} cannot be stored");
                return Err(OpsError::Unavailable(why));
            }
            Err(refusal) => return Err(action_error(action, refusal)),
        }
        Ok(ActionReport { action: action.to_owned(), fenced, done: result.is_ok(), transaction: after })
    }
}

pub(super) fn status_of(acted: &ActionReport) -> StatusCode {
    if acted.done { StatusCode::OK } else { StatusCode::ACCEPTED }
}

fn client_of(last: &LastClient) -> Client {
    let known = &last.client;
    let client_id = known.client_id.clone();
    let address = known.address.clone();
    Client { client_id, address, last_joined_unix_ms: last.seen_wall_ms }
}

fn past_abort(abort: LastAbort, now: Now) -> PastAbort {
    let cause = match abort.cause {
        EndCause::Client => AbortCause::Client,
        EndCause::NewOwner => AbortCause::Fenced,
        EndCause::Timeout => AbortCause::Timeout,
        EndCause::Admin => AbortCause::Admin,
    };
    PastAbort { cause, open_ms: abort.open_ms, ago_ms: now.wall_ms.saturating_sub(abort.at_wall_ms).max(0) }
}

fn taken_over(last: &LastClient) -> Option<TakenOver> {
    let taken = last.takeover.as_ref()?;
    let from_client_id = taken.from.client_id.clone();
    let from_address = taken.from.address.clone();
    Some(TakenOver { from_client_id, from_address, at_unix_ms: taken.at_wall_ms })
}

pub(super) fn unavailable(refusal: Refusal) -> OpsError {
    OpsError::Unavailable(format!("the coordinator does not respond: {refusal}"))
}

fn action_error(action: &str, refusal: Refusal) -> OpsError {
    if refusal == Refusal::TransactionalIdNotFound {
        OpsError::Unknown
    } else if refusal == Refusal::InvalidTxnState {
        OpsError::Conflict(format!("no transaction is open: there is nothing to {action}"))
    } else if refusal == Refusal::ConcurrentTransactions {
        OpsError::Conflict("the transaction is already being ended, and has not completed yet".to_owned())
    } else {
        OpsError::Unavailable(format!("the coordinator refused: {refusal}"))
    }
}

pub(crate) fn named(catalog: &Catalog, part: PartitionId) -> Option<TopicPartition> {
    let (topic, partition) = catalog.part(part)?;
    Some(TopicPartition { topic: Arc::clone(topic).name.to_string(), partition })
}

/// Whether the partition's topic may be described. A deleted topic has no name left for an ACL to match.
pub(crate) fn is_visible(permissions: &Permissions, catalog: &Catalog, part: PartitionId) -> bool {
    let describes = |name: &str| permissions.allows(Operation::Describe, ResourceType::Topic, name);
    permissions.is_unrestricted() || catalog.part(part).is_some_and(|(topic, _)| describes(topic.name.as_str()))
}
