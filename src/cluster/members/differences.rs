//! Compares the members of a cluster, and says what an operator should mend.

use oncelog_engine::{SortedMap, SortedSet};

use crate::members::{BrokerDescription, LeadEligibility, PREVIOUS_RELEASE};

/// Returns one sentence for each setting in which the members differ, and for each address that two of them advertise.
pub fn differences(members: &[BrokerDescription]) -> Vec<String> {
    let published: Vec<_> = members.iter().filter_map(|member| Some((member.node, member.settings()?))).collect();
    let keys: SortedSet<&String> = published.iter().flat_map(|(_, settings)| settings.values.keys()).collect();
    let mut found = Vec::new();
    for key in keys {
        let mut nodes_by_value: SortedMap<&str, Vec<String>> = SortedMap::new();
        for (node, settings) in &published {
            let value = settings.values.get(key).map_or("not set", String::as_str);
            nodes_by_value.entry(value).or_default().push(node.to_string());
        }
        if nodes_by_value.len() > 1 {
            let sides: Vec<String> =
                nodes_by_value.iter().map(|(value, nodes)| format!("{value} on node {}", nodes.join(", "))).collect();
            found.push(format!("the members differ in {key}: {}", sides.join("; ")));
        }
    }
    found.extend(shared_addresses(members));
    found.extend(old_member(members));
    found
}

/// Names a member that is too old to run beside this release, and the step to take.
pub fn old_member(members: &[BrokerDescription]) -> Option<String> {
    let BrokerDescription { node, release, .. } = members.iter().find(|member| member.is_too_old())?;
    let (major, minor) = PREVIOUS_RELEASE;
    Some(format!(
        "node {node} runs oncelog {release}, which is too old to run beside {}: upgrade all brokers to {major}.{minor} \
         first, or stop all brokers of the old release",
        env!("CARGO_PKG_VERSION")
    ))
}

/// Returns one sentence for each member that must not lead, or could not.
pub fn unfit_members(members: &[BrokerDescription]) -> Vec<String> {
    let ineligible = members.iter().filter(|member| member.condition.eligibility != LeadEligibility::Eligible);
    ineligible
        .map(|member| format!("node {} is not ready, because {}", member.node, member.condition.eligibility.as_str()))
        .collect()
}

/// Clients that are told one address for two node ids may never reach the leader.
fn shared_addresses(members: &[BrokerDescription]) -> Vec<String> {
    let mut owners = SortedMap::new();
    let mut found = Vec::new();
    for (node, contact) in members.iter().filter_map(|member| Some((member.node, member.contact.as_ref()?))) {
        for (name, address) in &contact.listeners {
            let first = *owners.entry(address.to_string()).or_insert(node);
            if first != node {
                found.push(format!(
                    "nodes {first} and {node} both advertise {address}: give each its own listeners.{name}.advertised"
                ));
            }
        }
    }
    found
}
