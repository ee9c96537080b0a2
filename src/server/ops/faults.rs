//! Faults on demand, carried out for whoever tests an application.

use super::Ops;
use crate::engine::TransactionalId;
use crate::http::faults::{FaultRequest, FaultResponse, FaultView, ResetReport};
use crate::http::v1::{OpsError, Page, Requester};
use crate::metrics::FaultKind;
use crate::runtime::faults::{FaultSpec, MAX_FAULTS};
use crate::server::declared::planned;

impl Ops {
    pub(super) fn faults_shown(&self) -> Option<Page<FaultView>> {
        let now = self.broker.clock().now();
        let active = self.broker.faults()?.active(now);
        Some(Page { total: active.len(), items: active.into_iter().map(|active| FaultView::of(active, now)).collect() })
    }

    /// Does it, and says who asked for it, and what came of it.
    pub(super) async fn carry_out_fault(
        &self,
        wanted: FaultRequest,
        who: Requester,
    ) -> Result<FaultResponse, OpsError> {
        let Requester { operator, address } = who;
        let fault = wanted.name();
        tracing::warn!(target: "oncelog::audit", fault, ?operator, address, "a fault is asked for");
        let result = self.cause(wanted, operator.clone()).await;
        match &result {
            Ok(FaultResponse::Added(FaultView { number, api, error, transactional_id, client_id, .. })) => {
                tracing::warn!(
                    target: "oncelog::audit", number, fault, api, error, ?transactional_id, ?client_id, ?operator,
                    "the fault waits or lasts"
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

    async fn cause(&self, wanted: FaultRequest, operator: String) -> Result<FaultResponse, OpsError> {
        let metrics = self.broker.metrics();
        match wanted {
            FaultRequest::TimeOut(id) => {
                let timing_out = self.broker.time_out_txn(TransactionalId::from(id.as_str()));
                let acted = self.done_to(&id, "timeout", timing_out).await?;
                metrics.fault(FaultKind::Timeout);
                Ok(FaultResponse::Acted(Box::new(acted)))
            }
            FaultRequest::Fence(id) => {
                let fencing = self.broker.fence_producer(TransactionalId::from(id.as_str()), self.max_timeout_ms());
                let acted = self.done_to(&id, "fence", fencing).await?;
                metrics.fault(FaultKind::Fence);
                Ok(FaultResponse::Acted(Box::new(acted)))
            }
            FaultRequest::Reset => self.empty().await.map(FaultResponse::Emptied),
            FaultRequest::Inject { fault, count, lasts_ms } => {
                let (now, wish) =
                    (self.broker.clock().now(), FaultSpec { fault, count, duration_ms: lasts_ms, operator });
                let added = self.broker.faults().and_then(|faults| faults.add(wish, now));
                let full = || OpsError::Conflict(format!("{MAX_FAULTS} faults wait or last already: lift some"));
                added.map(|added| FaultResponse::Added(FaultView::of(added, now))).ok_or_else(full)
            }
            FaultRequest::Lift(number) => {
                let lifted = self.broker.remove_faults(number).await.map_err(super::transactions::unavailable)?;
                if let Some(number) = number.filter(|_| lifted.is_empty()) {
                    return Err(OpsError::Conflict(format!("no fault {number} waits or lasts: it may have ended")));
                }
                let now = self.broker.clock().now();
                let items = lifted.into_iter().map(|lifted| FaultView::of(lifted, now)).collect::<Vec<_>>();
                Ok(FaultResponse::Lifted(Page { total: items.len(), items }))
            }
        }
    }

    async fn empty(&self) -> Result<ResetReport, OpsError> {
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
