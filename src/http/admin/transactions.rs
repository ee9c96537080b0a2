//! Lists, aborts and fences transactions for operators.

use std::sync::Arc;

use hyper::StatusCode;

use oncelog_admin_api::{ActionReport, BlockedPartition, ListPage, TxnAction, TxnView};
use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::coordinator::describe::{TxnFilter, TxnPrecondition};
use oncelog_engine::{Producer, Refusal, TransactionalId};
use oncelog_metrics::{FencingReason, OperatorAction};
use oncelog_runtime::audit::ChangeAuthor;
use oncelog_runtime::events::timelines::PastFencing;

use super::BrokerOps;
use crate::ApiResult;
use crate::caller::Requester;
use crate::response::{OpsError, SHUTTING_DOWN};
use crate::routes::{Audit, BOTH, Change, FILTERED, HttpRoute, Sent, Site, change, read};
use crate::{ApiError, Caller, rights};

pub(super) const ROUTES: &[HttpRoute] = &[
    BOTH.get("/v1/transactions", |site, caller, _, given| {
        let filter = given.filter()?;
        read(FILTERED, async move { site.reply(site.ops()?.list_transactions(filter, caller).await?) })
    }),
    BOTH.get("/v1/transactions/{id}", |site, caller, [id, ..], _| {
        read(caller.needs(Operation::Describe, ResourceType::TransactionalId, id), describe(site, id.clone(), caller))
    }),
    BOTH.post("/v1/transactions/{id}/abort", |site, caller, [id, ..], sent| {
        act(site, caller, TxnAction::Abort, id, sent)
    }),
    BOTH.post("/v1/transactions/{id}/fence", |site, caller, [id, ..], sent| {
        act(site, caller, TxnAction::Fence, id, sent)
    }),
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
    action: TxnAction,
    id: &'a str,
    sent: Sent<'a>,
) -> Result<Change<'a>, ApiError> {
    let seen: TxnPrecondition = sent.json()?;
    let work = async move {
        let acted = site.ops()?.execute_action(action, id.to_owned(), seen, sent.requester.clone(), caller).await;
        let acted = acted.map_err(|why| site.refused(why))?;
        site.reply_with(status_of(&acted), acted)
    };
    // An action that is allowed writes its own audit lines.
    change(Audit::new(action.name(), id).only_if_denied(), rights::to_act(caller, action, id), work)
}

impl BrokerOps {
    /// Lists transactional ids, with the oldest open transaction first.
    async fn list_transactions(&self, filter: TxnFilter, caller: &Caller) -> Result<ListPage<TxnView>, ApiError> {
        let find = TxnFilter { visible_to: Some(caller.permissions.clone()), ..filter };
        let (total, found) = self.broker.find_txns(find).await.map_err(|_| self.no_reply_error(caller))?;
        let catalog = self.broker.catalog();
        let now = self.broker.serving_time();
        let mut items: Vec<_> =
            found.iter().map(|described| self.monitor.transaction_of(described, &catalog, now)).collect();
        items.iter_mut().for_each(|transaction| caller.redact(transaction));
        Ok(ListPage { total, items })
    }

    /// Explains why the coordinator does not reply. A storage error names files, so it needs the same right as the
    /// reasons in `/readyz`.
    fn no_reply_error(&self, caller: &Caller) -> ApiError {
        let why = self.broker.router().failure().filter(|_| caller.may_on_cluster(Operation::Describe));
        ApiError::unavailable(why.unwrap_or(SHUTTING_DOWN))
    }

    pub(crate) async fn describe_transaction(&self, id: String) -> Result<TxnView, OpsError> {
        let ids = vec![TransactionalId::from(id.as_str())];
        let described = self.broker.describe_txns(ids).await.map_err(unavailable)?.into_iter().next();
        let described = described.and_then(Result::ok).ok_or(OpsError::Unknown)?;
        Ok(self.monitor.transaction_of(&described, &self.broker.catalog(), self.broker.serving_time()))
    }

    /// Lists the partitions whose `read_committed` consumers are blocked, with the longest blocked first.
    pub async fn blocked(&self, caller: &Caller) -> Result<ListPage<BlockedPartition>, ApiError> {
        self.monitor.blocked_partitions(&caller.permissions).await.ok_or_else(|| self.no_reply_error(caller))
    }

    /// Executes the action, and writes it and its result to the audit log. The future must run to completion even if
    /// the client disconnects.
    pub(crate) async fn execute_action(
        &self,
        action: TxnAction,
        id: String,
        seen: TxnPrecondition,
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
        action: TxnAction,
        id: &str,
        seen: TxnPrecondition,
        author: &ChangeAuthor,
        caller: &Caller,
    ) -> Result<ActionReport, OpsError> {
        let before = self.describe_transaction(id.to_owned()).await?;
        rights::to_end(caller, &before).map_err(|why| OpsError::Forbidden(why.sentence))?;
        let key = TransactionalId::from(id);
        let (mut acted, counted) = match action {
            TxnAction::Abort => (
                self.run_action(id, action.name(), self.broker.abort_txn(Some(author), key, seen)).await?,
                OperatorAction::Abort,
            ),
            TxnAction::Fence => {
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
