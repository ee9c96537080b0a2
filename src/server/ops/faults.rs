//! Injects and lifts the faults that `/v1/faults` requests.

use super::Ops;
use crate::engine::TransactionalId;
use crate::http::faults::{FaultRequest, FaultResponse, FaultView, ResetReport};
use crate::http::v1::{OpsError, Page, Requester};
use crate::metrics::FaultKind;
use crate::runtime::faults::{FaultSpec, MAX_FAULTS};
use crate::server::declared::planned;

impl Ops {
    pub(super) fn active_faults(&self) -> Option<Page<FaultView>> {
        let now = self.broker.clock().now();
        let active = self.broker.faults()?.active(now);
        Some(Page { total: active.len(), items: active.into_iter().map(|active| FaultView::of(active, now)).collect() })
    }

    /// Executes the request, and writes it and its result to the audit log.
    pub(super) async fn execute_fault(
        &self,
        request: FaultRequest,
        requester: Requester,
    ) -> Result<FaultResponse, OpsError> {
        let Requester { operator, address } = requester;
        let fault = request.name();
        tracing::warn!(target: "oncelog::audit", fault, ?operator, address, "fault requested");
        let result = self.apply_fault(request, operator.clone()).await;
        match &result {
            Ok(FaultResponse::Added(FaultView { number, api, error, transactional_id, client_id, .. })) => {
                tracing::warn!(
                    target: "oncelog::audit", number, fault, api, error, ?transactional_id, ?client_id, ?operator,
                    "fault active"
                )
            }
            Ok(FaultResponse::Acted(acted)) => tracing::warn!(
                target: "oncelog::audit", fault, transactional_id = ?acted.transaction.transactional_id, ?operator,
                "the fault has taken effect"
            ),
            Ok(FaultResponse::Emptied(_) | FaultResponse::Lifted(_)) => {
                tracing::warn!(target: "oncelog::audit", fault, ?operator, "done");
            }
            Err(why) => tracing::warn!(target: "oncelog::audit", fault, ?operator, ?why, "the fault is refused"),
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
                let fencing = self.broker.fence_producer(TransactionalId::from(id.as_str()), self.max_timeout_ms());
                let acted = self.run_action(&id, "fence", fencing).await?;
                metrics.fault(FaultKind::Fence);
                Ok(FaultResponse::Acted(Box::new(acted)))
            }
            FaultRequest::Reset => self.reset_broker().await.map(FaultResponse::Emptied),
            FaultRequest::Inject { fault, count, lasts_ms } => {
                let (now, spec) =
                    (self.broker.clock().now(), FaultSpec { fault, count, duration_ms: lasts_ms, operator });
                let added = self.broker.faults().and_then(|faults| faults.add(spec, now));
                let full = || OpsError::Conflict(format!("{MAX_FAULTS} faults are active already: lift some"));
                added.map(|added| FaultResponse::Added(FaultView::of(added, now))).ok_or_else(full)
            }
            FaultRequest::Lift(number) => {
                let lifted = self.broker.remove_faults(number).await.map_err(super::transactions::unavailable)?;
                if let Some(number) = number.filter(|_| lifted.is_empty()) {
                    return Err(OpsError::Conflict(format!("no fault {number} is active: it may have ended")));
                }
                let now = self.broker.clock().now();
                let items = lifted.into_iter().map(|lifted| FaultView::of(lifted, now)).collect::<Vec<_>>();
                Ok(FaultResponse::Lifted(Page { total: items.len(), items }))
            }
        }
    }

    async fn reset_broker(&self) -> Result<ResetReport, OpsError> {
        let clock = self.broker.clock();
        let began = clock.exact();
        let declared = planned(&self.broker, &self.config.create_topics);
        let declared = declared.map_err(|error| OpsError::Conflict(format!("nothing is reset: {error}")))?;
        let emptied = self.broker.reset(declared).await.map_err(super::transactions::unavailable)?;
        let took = clock.exact().saturating_sub(began);
        self.broker.metrics().fault(FaultKind::Reset);
        Ok(ResetReport {
            topics: emptied.topics,
            partitions: emptied.parts.len(),
            groups: emptied.groups,
            open_transactions: emptied.open.len(),
            took_ms: took.as_secs_f64() * 1_000.0,
        })
    }
}
