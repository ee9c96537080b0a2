//! `/v1/faults` injects and lifts faults for testing applications.

use oncelog_admin_api::ListPage;
use oncelog_admin_api::{BrokerResetReport, FaultResponse, FaultView, ProbeReport};
use oncelog_engine::TransactionalId;
use oncelog_engine::access::Operation;
use oncelog_engine::coordinator::describe::TxnPrecondition;
use oncelog_metrics::FaultKind;
use oncelog_monitoring::{fault_view, probe_report};
use oncelog_runtime::broker::declared::planned;
use oncelog_runtime::owners::faults::{FaultSpec, MAX_FAULTS};

use super::BrokerOps;
use super::fault_request::FaultRequest;
use super::transactions::unavailable;
use crate::ApiResult;
use crate::caller::Requester;
use crate::response::OpsError;
use crate::routes::{ADMIN, Audit, HttpRoute, Sent, Site, bounded, change, read};
use crate::{ApiError, Caller};

/// Kafka has no such requests, so faults need Alter on the cluster, which can grant all other rights.
pub(super) const ROUTES: &[HttpRoute] = &[
    ADMIN.get("/v1/faults", |site, caller, _, _| {
        bounded(caller.needs_on_cluster(Operation::Alter), async { site.reply(ListPage::whole(active(site)?)) })
    }),
    ADMIN.get("/v1/faults/probe", |site, caller, _, _| read(caller.needs_on_cluster(Operation::Alter), verdicts(site))),
    ADMIN.post("/v1/faults/{name..}", |site, caller, [name, ..], sent| {
        let audit = Audit::new("fault", name).only_if_denied();
        change(audit, caller.needs_on_cluster(Operation::Alter), inject(site, name, sent, caller))
    }),
];

/// The error message when fault injection is disabled.
const DISABLED: &str = "fault injection is disabled: start a broker for tests with faults.enabled = true \
    (ONCELOG_FAULTS__ENABLED=true)";
const NOT_ARMED: &str = "the probe is not armed: run `oncelog fault probe` before the tests";

async fn verdicts(site: &Site) -> ApiResult {
    active(site)?;
    site.reply(site.ops()?.verdicts().await.map_err(|why| site.refused(why))?)
}

async fn inject(site: &Site, name: &str, sent: Sent<'_>, caller: &Caller) -> ApiResult {
    active(site)?;
    let request = FaultRequest::of(name, sent.query()?).map_err(ApiError::invalid)?;
    let mut done = site.ops()?.execute_fault(request, sent.requester.clone()).await.map_err(|why| site.refused(why))?;
    if let FaultResponse::Acted(acted) = &mut done {
        caller.redact(&mut acted.transaction);
    }
    site.reply(done)
}

/// Fails if fault injection is disabled.
fn active(site: &Site) -> Result<Vec<FaultView>, ApiError> {
    let Ok(ops) = site.ops() else { return Ok(Vec::new()) };
    let faults = ops.broker.faults().ok_or_else(|| ApiError::forbidden(DISABLED))?;
    let now = ops.broker.clock().now();
    Ok(faults.active(now).into_iter().map(|active| fault_view(active, now)).collect())
}

impl BrokerOps {
    async fn verdicts(&self) -> Result<ProbeReport, OpsError> {
        probe_report(&self.broker).await.map_err(unavailable)?.ok_or_else(|| OpsError::Conflict(NOT_ARMED.to_owned()))
    }

    /// Executes the request, and writes it and its result to the audit log.
    async fn execute_fault(&self, request: FaultRequest, requester: Requester) -> Result<FaultResponse, OpsError> {
        let Requester { operator, address } = requester;
        let fault = request.name();
        tracing::warn!(target: "oncelog::audit", fault, operator, address, "fault requested");
        let result = self.apply_fault(request, operator.clone()).await;
        match &result {
            Ok(FaultResponse::Added(FaultView { number, api, error, transactional_id, client_id, .. })) => {
                tracing::warn!(
                    target: "oncelog::audit", number, fault, api, error, transactional_id, client_id, operator,
                    "fault active"
                )
            }
            Ok(FaultResponse::Acted(acted)) => tracing::warn!(
                target: "oncelog::audit", fault, transactional_id = acted.transaction.transactional_id, operator,
                "the fault has taken effect"
            ),
            Ok(FaultResponse::Emptied(_) | FaultResponse::Lifted(_) | FaultResponse::Armed(_)) => {
                tracing::warn!(target: "oncelog::audit", fault, operator, "done");
            }
            Err(why) => tracing::warn!(target: "oncelog::audit", fault, operator, ?why, "the fault is refused"),
        }
        result
    }

    async fn apply_fault(&self, request: FaultRequest, operator: String) -> Result<FaultResponse, OpsError> {
        let metrics = self.broker.metrics();
        match request {
            FaultRequest::TimeOut(id) => {
                let timing_out = self.broker.time_out_txn(TransactionalId::from(id.as_str()));
                let acted = self.run_action(&id, "timeout", timing_out).await?;
                metrics.fault(FaultKind::Timeout);
                Ok(FaultResponse::Acted(Box::new(acted)))
            }
            FaultRequest::Fence(id) => {
                let max_timeout_ms = self.config.transactions.max_timeout_ms_of(&id);
                let fencing = self.broker.fence_producer(
                    None,
                    TransactionalId::from(id.as_str()),
                    TxnPrecondition::default(),
                    max_timeout_ms,
                );
                let acted = self.run_action(&id, "fence", fencing).await?;
                metrics.fault(FaultKind::Fence);
                Ok(FaultResponse::Acted(Box::new(acted)))
            }
            FaultRequest::Probe(exempt) => {
                self.broker.faults().ok_or_else(|| OpsError::Forbidden(DISABLED.to_owned()))?.arm_probe(exempt);
                self.verdicts().await.map(FaultResponse::Armed)
            }
            FaultRequest::Reset => self.reset_broker().await.map(FaultResponse::Emptied),
            FaultRequest::Inject { fault, count, lasts_ms } => {
                let now = self.broker.clock().now();
                let spec = FaultSpec { fault, count, duration_ms: lasts_ms, operator };
                let added = self.broker.faults().and_then(|faults| faults.add(spec, now));
                let full = || OpsError::Conflict(format!("{MAX_FAULTS} faults are active already: lift some"));
                added.map(|added| FaultResponse::Added(fault_view(added, now))).ok_or_else(full)
            }
            FaultRequest::Lift(number) => {
                let lifted = self.broker.remove_faults(number).await.map_err(unavailable)?;
                if let Some(number) = number.filter(|_| lifted.is_empty()) {
                    return Err(OpsError::Conflict(format!("no fault {number} is active: it may have ended")));
                }
                let now = self.broker.clock().now();
                let items = lifted.into_iter().map(|lifted| fault_view(lifted, now));
                Ok(FaultResponse::Lifted(ListPage::whole(items.collect())))
            }
        }
    }

    async fn reset_broker(&self) -> Result<BrokerResetReport, OpsError> {
        let clock = self.broker.clock();
        let began = clock.exact();
        let declared = planned(&self.broker, &self.config.create_topics);
        let declared = declared.map_err(|error| OpsError::Conflict(format!("nothing is reset: {error}")))?;
        let emptied = self.broker.reset(declared).await.map_err(unavailable)?;
        self.broker.store_declarations(&self.config.create_topics).await.map_err(unavailable)?;
        let took = clock.exact().saturating_sub(began);
        self.broker.metrics().fault(FaultKind::Reset);
        Ok(BrokerResetReport {
            topics: emptied.topics,
            partitions: emptied.partitions,
            groups: emptied.groups,
            open_transactions: emptied.open.len(),
            took_ms: took.as_secs_f64() * 1_000.0,
        })
    }
}
