//! The routes for probes and scrapers.

use hyper::StatusCode;

use oncelog_engine::access::Operation;
use oncelog_monitoring::render;
use oncelog_runtime::events::readiness::Readiness;

use super::AdminState;
use crate::Caller;
use crate::response::{FullResponse, build_response, text};
use crate::routes::{ADMIN, HttpRoute, Target};

pub(super) const ROUTES: &[HttpRoute] = &[
    ADMIN.route("GET", "/livez", Target::Live),
    ADMIN.route("GET", "/readyz", Target::Ready),
    ADMIN.route("GET", "/metrics", Target::Metrics),
];

/// Reasons name partitions and paths, so they need the right of DescribeLogDirs.
pub(crate) fn redacted(mut readiness: Readiness, caller: Option<&Caller>) -> Readiness {
    if !readiness.reasons.is_empty() && !caller.is_some_and(|caller| caller.may_on_cluster(Operation::Describe)) {
        readiness.reasons = vec![
            "the broker needs attention; seeing the reasons needs the Describe permission on the cluster".to_owned(),
        ];
    }
    readiness
}

/// Liveness depends on nothing else, because a broker must not be restarted for not being ready. A relay also asks whether
/// the ports for clients have opened. They stay open while the broker waits for its database.
pub(super) fn live(state: &AdminState, query: Option<&str>) -> FullResponse {
    let is_listening = match state {
        AdminState::Running(_) => true,
        AdminState::Waiting { member, .. } => member.as_ref().is_some_and(|(membership, ..)| membership.view().is_open),
    };
    if query == Some("listening") && !is_listening {
        return text(StatusCode::SERVICE_UNAVAILABLE, "alive, but the ports for clients are not open yet\n");
    }
    text(StatusCode::OK, "alive\n")
}

/// Returns 200 if clients can be served and 503 otherwise, with one line for each reason or warning.
pub(super) fn ready(state: &AdminState, caller: Option<&Caller>) -> FullResponse {
    let readiness = match state {
        AdminState::Running(ops) => ops.readiness(),
        AdminState::Waiting { member: Some((membership, keys, _)), .. } => {
            membership.readiness().with_warning(keys.problem())
        }
        AdminState::Waiting { why, .. } => Readiness { ready: false, reasons: vec![why.lock().clone()] },
    };
    let readiness = redacted(readiness, caller);
    let (status, first) =
        if readiness.ready { (StatusCode::OK, "ready\n") } else { (StatusCode::SERVICE_UNAVAILABLE, "not ready\n") };
    let reasons = readiness.reasons.iter().flat_map(|reason| ["- ", reason, "\n"]);
    text(status, &std::iter::once(first).chain(reasons).collect::<String>())
}

pub(super) async fn scrape(state: &AdminState) -> FullResponse {
    let rendered = match state {
        AdminState::Running(ops) => ops.monitor.scrape().await,
        AdminState::Waiting { metrics, member, .. } => {
            if let Some((membership, _, connected)) = &member {
                connected.clients.set_gauges(metrics);
                membership.set_gauges(metrics);
            }
            render(metrics)
        }
    };
    match rendered {
        Ok(body) => build_response(StatusCode::OK, oncelog_metrics::CONTENT_TYPE, body),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, &format!("metrics cannot be rendered: {error}\n")),
    }
}
