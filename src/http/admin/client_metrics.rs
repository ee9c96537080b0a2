//! `/v1/client-metrics` shows the last push of each client.

use std::sync::Arc;

use hyper::StatusCode;
use serde::{Deserialize, Serialize};

use oncelog_engine::access::Operation;
use oncelog_engine::client_metrics::Report;
use oncelog_engine::{Refusal, SortedMap};
use oncelog_wire::otlp::{self, SampleKind};

use super::State;
use super::routes::{Call, Right, Route, RouteResult, get, ok};
use crate::ApiError;
use crate::v1::Page;

pub(super) const ROUTES: &[Route] = &[
    get("/v1/client-metrics", Right::OnCluster(Operation::Describe), |call| Box::pin(list(call))),
    get("/v1/client-metrics/{id..}", Right::OnCluster(Operation::Describe), |call| Box::pin(describe(call))),
];

async fn list(call: Call) -> RouteResult {
    let mut items: Vec<_> = reports(&call.state).iter().map(|report| ReportingClient::of(report)).collect();
    items.sort_by(|a, b| a.client_id.cmp(&b.client_id));
    ok(&Page::whole(items))
}

async fn describe(call: Call) -> RouteResult {
    // librdkafka logs its instance id in the other alphabet of base64.
    let id = call.id()?.replace('+', "-").replace('/', "_");
    match reports(&call.state).iter().find(|report| report.client.id == id).map(|report| ClientReport::of(report)) {
        Some(Ok(report)) => ok(&report),
        Some(Err(why)) => {
            Err(ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("the metrics cannot be read: {why}")))
        }
        None => Err(ApiError::unknown("no client with this instance id has pushed metrics recently")),
    }
}

fn reports(state: &State) -> Vec<Arc<Report>> {
    match state {
        State::Running(ops) => ops.broker.client_reports().current(ops.broker.clock().now()),
        State::Waiting { .. } => Vec::new(),
    }
}

/// A client that has pushed its metrics recently.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReportingClient {
    pub client_instance_id: String,
    pub client_id: String,
    pub principal: String,
    pub address: String,
    /// Empty if the client did not name its software.
    pub software_name: String,
    pub software_version: String,
    pub pushed_unix_ms: i64,
    pub interval_ms: i32,
    /// Whether the client said that it is closing.
    pub terminating: bool,
    pub data_points: usize,
}

/// A client and its last push.
#[derive(Debug, Serialize, Deserialize)]
pub struct ClientReport {
    #[serde(flatten)]
    pub client: ReportingClient,
    /// Sorted by name and labels.
    pub metrics: Vec<DataPoint>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct DataPoint {
    pub name: String,
    /// `gauge`, `sum` or `delta`.
    pub kind: String,
    pub labels: SortedMap<String, String>,
    /// `null` if the value is not a finite number.
    pub value: Option<f64>,
}

impl ReportingClient {
    fn of(report: &Report) -> Self {
        let client = &report.client;
        let host = &client.source_address;
        let port = &client.source_port;
        Self {
            client_instance_id: client.id.clone(),
            client_id: client.client_id.clone(),
            principal: report.principal.to_string(),
            address: if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") },
            software_name: client.software_name.clone(),
            software_version: client.software_version.clone(),
            pushed_unix_ms: report.received.wall_ms,
            interval_ms: report.interval_ms,
            terminating: report.is_terminating,
            data_points: report.data_points,
        }
    }
}

impl ClientReport {
    fn of(report: &Report) -> Result<Self, Refusal> {
        let mut metrics = Vec::with_capacity(report.data_points);
        otlp::read(&report.payload, |sample| {
            let kind = match sample.kind {
                SampleKind::Gauge => "gauge",
                SampleKind::Sum => "sum",
                SampleKind::Delta => "delta",
            };
            let value = Some(sample.value).filter(|value| value.is_finite());
            metrics.push(DataPoint { name: sample.name, kind: kind.to_owned(), labels: sample.labels, value });
        })?;
        metrics.sort_by(|a, b| (&a.name, &a.labels).cmp(&(&b.name, &b.labels)));
        Ok(Self { client: ReportingClient::of(report), metrics })
    }
}
