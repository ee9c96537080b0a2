//! The log and the count of denied requests. Clients retry, so most denials are only counted (C-105).

use std::net::SocketAddr;

use parking_lot::Mutex;

use oncelog_engine::access::{Operation, Principal, ResourceType};
use oncelog_engine::{SortedMap, SortedSet};
use oncelog_metrics::DeniedResource;

use crate::reading::FetchReader;

#[cfg(test)]
mod tests;

/// The same denial is logged once in this time, in milliseconds.
const WINDOW_MS: i64 = 10_000;
/// The maximum number of lines about one principal in a window, so that it cannot crowd out the others.
const LINES_PER_PRINCIPAL: usize = 10;
/// The maximum number of principals that are logged in a window.
const PRINCIPALS: usize = 20;
/// How much of a name that the client chose is logged.
const NAME_CHARS: usize = 255;

/// A right that a request lacked.
#[derive(Debug, Clone, Copy)]
pub struct Denial<'a> {
    pub principal: &'a Principal,
    pub address: SocketAddr,
    /// Kafka's name of the request.
    pub api: &'a str,
    pub operation: Operation,
    pub resource_type: ResourceType,
    pub name: &'a str,
}

type Right = (Operation, ResourceType, String);

/// The denials that were logged in the current window.
#[derive(Debug, Default)]
pub(crate) struct Denials(Mutex<Window>);

#[derive(Debug, Default)]
struct Window {
    began_ms: i64,
    logged: SortedMap<Principal, SortedSet<Right>>,
    silenced: u64,
}

impl Denials {
    /// If the denial may be logged now, returns how many were suppressed since the last line.
    fn admit(&self, principal: &Principal, right: Right, now_ms: i64) -> Option<u64> {
        let mut window = self.0.lock();
        if now_ms.saturating_sub(window.began_ms) >= WINDOW_MS {
            window.began_ms = now_ms;
            window.logged.clear();
        }
        if window.logged.len() < PRINCIPALS || window.logged.contains_key(principal) {
            let logged = window.logged.entry(principal.clone()).or_default();
            if logged.len() < LINES_PER_PRINCIPAL && logged.insert(right) {
                return Some(std::mem::take(&mut window.silenced));
            }
        }
        window.silenced = window.silenced.saturating_add(1);
        None
    }
}

impl FetchReader {
    /// Counts a denied request, and logs it unless the same denial was logged recently.
    pub fn record_denial(&self, denial: &Denial<'_>) {
        let Denial { principal, address, api, operation, resource_type, name } = *denial;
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
