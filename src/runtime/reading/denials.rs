//! The log and the count of denied requests. Clients retry, so most denials are only counted (C-105).

use std::net::SocketAddr;

use oncelog_engine::access::{Operation, Principal, ResourceType};
use oncelog_metrics::DeniedResource;

use crate::reading::FetchReader;
use crate::reading::line_limit::LogLineLimit;

/// How much of a name that the client chose is logged.
const NAME_CHARS: usize = 255;

/// A right that a request lacked.
#[derive(Debug, Clone, Copy)]
pub struct AclDenial<'a> {
    pub principal: &'a Principal,
    pub address: SocketAddr,
    /// Kafka's name of the request.
    pub api: &'a str,
    pub operation: Operation,
    pub resource_type: ResourceType,
    pub name: &'a str,
}

pub(super) type Denials = LogLineLimit<Principal, (Operation, ResourceType, String)>;

impl FetchReader {
    /// Counts a denied request, and logs it unless the same denial was logged recently.
    pub fn record_denial(&self, denial: &AclDenial<'_>) {
        let AclDenial { principal, address, api, operation, resource_type, name } = *denial;
        self.metrics().request_denied(match resource_type {
            ResourceType::Topic => DeniedResource::Topic,
            ResourceType::Group => DeniedResource::Group,
            ResourceType::TransactionalId => DeniedResource::TransactionalId,
            ResourceType::Cluster | ResourceType::DelegationToken | ResourceType::User => DeniedResource::Cluster,
        });
        let resource: String = name.chars().take(NAME_CHARS).collect();
        let right = (operation, resource_type, resource.clone());
        if let Some(silenced) = self.denials.admit(principal, right, self.clock().now().mono_ms) {
            let principal = principal.as_str();
            tracing::warn!(principal, %address, api, %operation, %resource_type, resource, silenced, "request denied");
        }
    }
}
