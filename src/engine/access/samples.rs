//! ACLs and credentials for tests.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a panic fails the test that calls it")]

use super::{Acl, Operation, PatternType, Permission, ResourceType, ScramCredential, ScramMechanism, WILDCARD};

/// Reads `allow alice Read topic NAME [HOST]`. A name that ends in `+` is a prefix.
pub fn acl(rule: &str) -> Acl {
    let words: Vec<&str> = rule.split(' ').collect();
    Acl {
        resource_type: ResourceType::parse(words[3]).unwrap(),
        pattern: if words[4].ends_with('+') { PatternType::Prefixed } else { PatternType::Literal },
        name: words[4].trim_end_matches('+').to_owned(),
        principal: if words[1].contains(':') { words[1].to_owned() } else { format!("User:{}", words[1]) },
        host: words.get(5).copied().unwrap_or(WILDCARD).to_owned(),
        operation: Operation::parse(words[2]).unwrap(),
        permission: Permission::parse(words[0]).unwrap(),
    }
}

pub fn credential(mechanism: ScramMechanism, iterations: u32) -> ScramCredential {
    let key = |byte| vec![byte; mechanism.key_bytes()];
    ScramCredential { iterations, salt: vec![201; 16], stored_key: key(202), server_key: key(203) }
}
