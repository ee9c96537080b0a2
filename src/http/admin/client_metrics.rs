//! `/v1/client-metrics` shows the last push of each client.

use std::sync::Arc;

use hyper::StatusCode;

use oncelog_admin_api::ListPage;
use oncelog_admin_api::{ClientReport, DataPoint, ReportingClient};
use oncelog_engine::Refusal;
use oncelog_engine::access::Operation;
use oncelog_engine::client_metrics::MetricsReport;
use oncelog_wire::otlp::{self, SampleKind};

use crate::ApiError;
use crate::ApiResult;
use crate::routes::{ADMIN, HttpRoute, Site, read};

pub(super) const ROUTES: &[HttpRoute] = &[
    ADMIN
        .get("/v1/client-metrics", |site, caller, _, _| read(caller.needs_on_cluster(Operation::Describe), list(site))),
    ADMIN.get("/v1/client-metrics/{id..}", |site, caller, [id, ..], _| {
        read(caller.needs_on_cluster(Operation::Describe), describe(site, id))
    }),
];

async fn list(site: &Site) -> ApiResult {
    let mut items: Vec<_> = reports(site).iter().map(|report| reporting_client(report)).collect();
    items.sort_by(|a, b| a.client_id.cmp(&b.client_id));
    site.reply(ListPage::whole(items))
}

async fn describe(site: &Site, id: &str) -> ApiResult {
    // librdkafka logs its instance id in the other alphabet of base64.
    let id = id.replace('+', "-").replace('/', "_");
    match reports(site).iter().find(|report| report.client.id == id).map(|report| client_report(report)) {
        Some(Ok(report)) => site.reply(report),
        Some(Err(why)) => {
            Err(ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("the metrics cannot be read: {why}")))
        }
        None => Err(ApiError::unknown("no client with this instance id has pushed metrics recently")),
    }
}

fn reports(site: &Site) -> Vec<Arc<MetricsReport>> {
    site.ops().map_or_else(|_| Vec::new(), |ops| ops.broker.client_reports().current(ops.broker.clock().now()))
}

fn reporting_client(report: &MetricsReport) -> ReportingClient {
    let client = &report.client;
    let host = &client.source_address;
    let port = &client.source_port;
    ReportingClient {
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

fn client_report(report: &MetricsReport) -> Result<ClientReport, Refusal> {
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
    Ok(ClientReport { client: reporting_client(report), metrics })
}
