//! `oncelog cluster handover` and `upgrade`. They ask the leader, through the admin port of any broker.

use std::time::Duration;

use clap::Args;
use serde::de::DeserializeOwned;

use oncelog_admin_api::client::{AdminEndpoint, AdminError, AdminRequest, call_admin, parse_body};
use oncelog_admin_api::{ClusterView, HandoverReport, UpgradeReport};
use oncelog_clock::Clock;
use oncelog_config::HostPort;

use crate::{Credentials, values};

/// A follower holds a request for eight seconds while no broker leads.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct ViaAdmin {
    /// The admin port of any broker (default: admin.bind)
    #[arg(long, value_name = "HOST:PORT", allow_hyphen_values = true, value_parser = values::admin)]
    pub admin: Option<HostPort>,
    #[command(flatten)]
    pub credentials: Credentials,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct HandOver {
    /// The node id of the new leader, a follower whose cache is warm (default: the warm follower nearest to the
    /// database)
    #[arg(long, value_name = "NODE_ID", value_parser = clap::value_parser!(i32).range(0..))]
    pub to: Option<i32>,
    #[command(flatten)]
    pub via: ViaAdmin,
}

fn call<T: DeserializeOwned>(port: &AdminEndpoint, method: &str, path: &str, operator: &str) -> Result<T, String> {
    let response = call_admin(port, &AdminRequest { method, path, operator: Some(operator) }, REQUEST_TIMEOUT);
    parse_body(&response.map_err(AdminError::with_advice)?.success()?)
}

/// Returns once another broker serves as the leader.
pub(crate) fn hand_over(port: &AdminEndpoint, operator: &str, to: Option<i32>) -> Result<String, String> {
    let query = to.map(|node| format!("?to={node}")).unwrap_or_default();
    let HandoverReport { from, .. } = call(port, "POST", &format!("/v1/cluster/handover{query}"), operator)?;
    let clock = Clock::system();
    loop {
        // If this is the old leader's port, it answers again when that broker follows.
        let why = match call(port, "GET", "/v1/cluster", operator) {
            Ok(ClusterView { leader, .. }) if leader != from => {
                return match to.filter(|named| *named != leader) {
                    Some(named) => Err(format!("node {from} has handed over, but node {leader} leads and not {named}")),
                    None => Ok(format!("Node {from} has handed over, and node {leader} leads.\n")),
                };
            }
            Ok(_) => format!("node {from} leads"),
            Err(why) => why,
        };
        if clock.exact() > HANDOVER_TIMEOUT {
            return Err(format!("the handover has begun, but no other leader was seen within a minute: {why}"));
        }
        std::thread::sleep(POLL);
    }
}

pub(crate) fn upgrade(port: &AdminEndpoint, operator: &str) -> Result<String, String> {
    Ok(match call(port, "POST", "/v1/cluster/upgrade", operator)? {
        UpgradeReport { previous_format, format } if previous_format == format => {
            format!("The cluster writes format {format}, and its brokers know no newer one.\n")
        }
        UpgradeReport { format, .. } => {
            format!("The cluster now writes format {format}. Releases without it can no longer join.\n")
        }
    })
}
