//! The clients that are connected, and the metrics that they have pushed.

use serde::{Deserialize, Serialize};

use oncelog_engine::SortedMap;
use oncelog_engine::activity::ClientSummary;

use crate::ListPage;

#[derive(Debug, Serialize, Deserialize)]
pub struct ClientPage {
    #[serde(flatten)]
    pub page: ListPage<ClientSummary>,
    /// It is false if the brokers have more clients than they have room to list or count.
    pub is_complete: bool,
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
