//! Turns the `acl.` settings into the engine's policy.

use oncelog_config::Authorizer;
use oncelog_engine::access::{Policy, Principal};

/// Returns `None` unless ACLs are enforced.
pub fn policy_of(settings: &Authorizer) -> Option<Policy> {
    settings.enabled.then(|| Policy {
        super_users: settings.super_users.iter().filter_map(|name| Principal::parse(name)).collect(),
        allow_everyone_if_no_acl_found: settings.allow_everyone_if_no_acl_found,
    })
}
