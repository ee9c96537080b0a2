//! `oncelog client-metrics`: shows what clients have pushed, from `/v1/client-metrics`.

use clap::Args;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use oncelog_admin_api::ListPage;
use oncelog_admin_api::client::{AdminEndpoint, AdminRequest, RESPONSE_TIMEOUT, call_admin, parse_body};
use oncelog_admin_api::{ClientReport, DataPoint, ReportingClient};
use oncelog_config::HostPort;

use super::table::{escape, with_header};
use super::{Credentials, values};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct ClientMetrics {
    /// Show the metrics of this client (default: list the clients)
    #[arg(value_name = "INSTANCE_ID")]
    pub instance: Option<String>,
    /// The broker's admin port (default: admin.bind)
    #[arg(long, value_name = "HOST:PORT", allow_hyphen_values = true, value_parser = values::admin)]
    pub admin: Option<HostPort>,
    /// Print the broker's JSON response
    #[arg(long, short = 'J')]
    pub json: bool,
    #[command(flatten)]
    pub credentials: Credentials,
}

/// Runs the command and returns its output.
pub(crate) fn run(args: &ClientMetrics, admin: &AdminEndpoint) -> Result<String, String> {
    let instance = args.instance.as_ref().map(|id| format!("/{}", utf8_percent_encode(id, NON_ALPHANUMERIC)));
    let path = format!("/v1/client-metrics{}", instance.unwrap_or_default());
    let request = AdminRequest { method: "GET", path: &path, operator: None };
    let body = call_admin(admin, &request, RESPONSE_TIMEOUT).map_err(|why| why.to_string())?.success()?;
    Ok(match args.instance {
        _ if args.json => body,
        None => clients(&parse_body(&body)?),
        Some(_) => metrics(&parse_body(&body)?),
    })
}

fn clients(page: &ListPage<ReportingClient>) -> String {
    if page.items.is_empty() {
        return "No client has pushed metrics recently. Clients push only what a subscription asks for; create one \
                with kafka-client-metrics.sh.\n"
            .to_owned();
    }
    let row = |client: &ReportingClient| {
        let software = format!("{} {}", client.software_name, client.software_version);
        let closed = if client.terminating { "yes" } else { "no" };
        let id = &client.client_instance_id;
        let points = client.data_points.to_string();
        [id.as_str(), &client.client_id, &client.principal, &client.address, &software, &points, closed]
            .map(escape)
            .to_vec()
    };
    let names = ["INSTANCE ID", "CLIENT ID", "PRINCIPAL", "ADDRESS", "SOFTWARE", "POINTS", "CLOSED"];
    with_header(&names, page.items.iter().map(row))
}

fn metrics(report: &ClientReport) -> String {
    let row = |point: &DataPoint| {
        let labels: Vec<_> = point.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let value = point.value.map_or_else(|| "-".to_owned(), |value| value.to_string());
        vec![escape(&point.name), escape(&point.kind), value, escape(&labels.join(","))]
    };
    with_header(&["NAME", "KIND", "VALUE", "LABELS"], report.metrics.iter().map(row))
}
