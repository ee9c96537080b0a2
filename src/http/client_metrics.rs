//! The JSON types of `/v1/client-metrics`, which shows the last push of each client.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::engine::Refusal;
use crate::engine::client_metrics::Report;
use crate::wire::otlp::{self, SampleKind};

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
    pub labels: BTreeMap<String, String>,
    /// `null` if the value is not a finite number.
    pub value: Option<f64>,
}

impl ReportingClient {
    pub(super) fn of(report: &Report) -> Self {
        let client = &report.client;
        let (host, port) = (&client.source_address, &client.source_port);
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
    pub(super) fn of(report: &Report) -> Result<Self, Refusal> {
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
