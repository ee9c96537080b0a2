//! Warns about variables that were written for one node of a Kafka cluster. They are not refused, because earlier
//! releases start with them.

use oncelog_engine::SortedMap;

use super::kafka_env::Variable;
use super::sources::{SourceEntries, unquoted};

pub(super) fn warn(given: &SortedMap<String, Variable<'_>>, sources: &mut SourceEntries) {
    let mut names = Vec::new();
    for (property, Variable { name, value, .. }) in given {
        let value = unquoted(value).trim();
        if property == "process.roles" && value == "controller" {
            sources.notes.push(format!(
                "{name} describes a controller alone, but oncelog needs none and runs a whole broker here: remove this node"
            ));
        } else if needs_other_nodes(property, value) {
            names.push(*name);
        }
    }
    if !names.is_empty() {
        sources.single_node_note = Some(format!(
            "several Kafka nodes are described by {}, but this broker runs alone and shares no records with any other: \
             keep one node without these variables, or set cluster.database and cluster.bucket on all of them",
            names.join(", ")
        ));
    }
}

fn needs_other_nodes(property: &str, value: &str) -> bool {
    match property {
        "controller.quorum.voters" | "controller.quorum.bootstrap.servers" => value.trim_matches(',').contains(','),
        "process.roles" => value == "broker",
        // With ZooKeeper, nothing else tells of the other brokers.
        "default.replication.factor"
        | "min.insync.replicas"
        | "offsets.topic.replication.factor"
        | "transaction.state.log.replication.factor" => value.parse::<i32>().is_ok_and(|count| count > 1),
        _ => false,
    }
}
