//! `oncelog clients`: shows who is connected, from `/v1/clients`.

use clap::Args;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use oncelog_admin_api::ClientPage;
use oncelog_admin_api::MAX_LIMIT;
use oncelog_admin_api::client::{AdminEndpoint, AdminError, AdminRequest, RESPONSE_TIMEOUT, call_admin, parse_body};
use oncelog_config::HostPort;
use oncelog_engine::activity::ClientSummary;

use super::table::{cell, json, warn, with_header};
use super::{Credentials, values};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Clients {
    /// Show only the clients that have written or read this topic in the last ten minutes
    #[arg(long, short, value_name = "TOPIC")]
    pub topic: Option<String>,
    /// The broker's admin port (default: admin.bind)
    #[arg(long, value_name = "HOST:PORT", allow_hyphen_values = true, value_parser = values::admin)]
    pub admin: Option<HostPort>,
    /// Print JSON
    #[arg(long, short = 'J')]
    pub json: bool,
    #[command(flatten)]
    pub credentials: Credentials,
}

/// Runs the command and returns its output.
pub(crate) fn run(args: &Clients, admin: &AdminEndpoint) -> Result<String, String> {
    let topic = args.topic.as_ref().map(|topic| format!("&topic={}", utf8_percent_encode(topic, NON_ALPHANUMERIC)));
    let path = format!("/v1/clients?limit={MAX_LIMIT}{}", topic.unwrap_or_default());
    let request = AdminRequest { method: "GET", path: &path, operator: None };
    let body = call_admin(admin, &request, RESPONSE_TIMEOUT).map_err(AdminError::with_advice)?.success()?;
    let found: ClientPage = parse_body(&body)?;
    if !found.is_complete || found.page.total > found.page.items.len() {
        warn("some clients or some of their topics may be missing");
    }
    if args.json {
        return json(&found);
    }
    if found.page.items.is_empty() {
        let none = if args.topic.is_some() { "no client has lately used that topic" } else { "there are no clients" };
        return Ok(format!("{none}\n"));
    }
    let names = ["CLIENT ID", "USER", "HOST", "SOFTWARE", "VERSION", "CONNECTIONS", "WROTE", "READ"];
    Ok(with_header(&names, found.page.items.iter().map(row)))
}

fn row(ClientSummary { identity, connections, wrote, read }: &ClientSummary) -> Vec<String> {
    let name = identity.software_name.as_deref().unwrap_or_default();
    let version = identity.software_version.as_deref().unwrap_or_default();
    let connections = connections.to_string();
    [
        &*identity.client_id,
        &identity.user,
        &identity.host,
        name,
        version,
        &connections,
        &wrote.join(","),
        &read.join(","),
    ]
    .map(cell)
    .to_vec()
}
