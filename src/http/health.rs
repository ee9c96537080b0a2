//! The responses of `/livez` and `/readyz`.

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::{Response, StatusCode};

use super::{Caller, Readiness, text};
use crate::engine::access::Operation;

impl Readiness {
    /// Reasons name partitions and paths, so they need the right of DescribeLogDirs.
    pub(crate) fn redacted_for(mut self, caller: Option<&Caller>) -> Self {
        if !self.reasons.is_empty() && !caller.is_some_and(|caller| caller.may_on_cluster(Operation::Describe)) {
            self.reasons =
                vec!["the broker needs attention; the reasons need the right Describe on the cluster".to_owned()];
        }
        self
    }
}

/// Liveness depends on nothing else, because a broker must not be restarted for not being ready.
pub(super) fn live() -> Response<Full<Bytes>> {
    text(StatusCode::OK, "alive\n")
}

/// Returns 200 if clients can be served and 503 otherwise, with one line for each reason or warning.
pub(super) fn ready(readiness: &Readiness) -> Response<Full<Bytes>> {
    let (status, first) =
        if readiness.ready { (StatusCode::OK, "ready\n") } else { (StatusCode::SERVICE_UNAVAILABLE, "not ready\n") };
    let reasons = readiness.reasons.iter().flat_map(|reason| ["- ", reason, "\n"]);
    text(status, &std::iter::once(first).chain(reasons).collect::<String>())
}
