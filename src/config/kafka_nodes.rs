//! Finds variables that were written for one node of a Kafka cluster. Without cluster mode, each such node would be a
//! broker of its own with a part of the records. Several voters prove that there are other nodes, so they are refused.

use oncelog_engine::SortedMap;

use super::ConfigError;
use super::kafka_env::Variable;
use super::sources::{SourceEntries, unquoted};

pub(super) fn check(given: &SortedMap<String, Variable<'_>>, sources: &mut SourceEntries) {
    let mut names = Vec::new();
    let mut is_certain = false;
    for (property, Variable { name, value, .. }) in given {
        let value = unquoted(value).trim();
        if property == "process.roles" && value == "controller" {
            sources.notes.push(format!(
                "{name} describes a controller alone, but oncelog needs none and runs a whole broker here: remove this node"
            ));
        } else if has_several_voters(property, value) {
            names.push(*name);
            is_certain = true;
        } else if needs_other_nodes(property, value) {
            names.push(*name);
        }
    }
    if !names.is_empty() {
        let text = format!(
            "several Kafka nodes are described by {}, but this broker runs alone and shares no records with any other: \
             keep one node without these variables, or set cluster.database and cluster.bucket on all of them",
            names.join(", ")
        );
        sources.on_single_node = Some(if is_certain { Err(ConfigError(text)) } else { Ok(text) });
    }
}

fn has_several_voters(property: &str, value: &str) -> bool {
    matches!(property, "controller.quorum.voters" | "controller.quorum.bootstrap.servers")
        && value.trim_matches(',').contains(',')
}

fn needs_other_nodes(property: &str, value: &str) -> bool {
    match property {
        "process.roles" => value == "broker",
        // With ZooKeeper, nothing else tells of the other brokers.
        "default.replication.factor"
        | "min.insync.replicas"
        | "offsets.topic.replication.factor"
        | "transaction.state.log.replication.factor" => value.parse::<i32>().is_ok_and(|count| count > 1),
        _ => false,
    }
}
