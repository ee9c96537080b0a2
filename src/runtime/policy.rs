//! Turns the settings of ACLs and users into the engine's policy and declaration.

use oncelog_config::{Authorizer, Config};
use oncelog_engine::access::{AccessRules, Acl, AclPolicy, DeclaredAccess, Principal};

/// Returns `None` unless ACLs are enforced.
pub fn policy_of(settings: &Authorizer) -> Option<AclPolicy> {
    settings.enabled.then(|| AclPolicy {
        super_users: settings.super_users.iter().filter_map(|name| Principal::parse(name)).collect(),
        allow_everyone_if_no_acl_found: settings.allow_everyone_if_no_acl_found,
    })
}

pub(crate) fn declared_access(config: &Config) -> DeclaredAccess {
    DeclaredAccess::of(config.users.iter().map(|user| user.name.as_str()), config.acls.iter().map(|acl| &acl.0))
}

/// The stored users and ACLs that a startup with this configuration deletes.
pub fn withdrawn<'a>(access: &'a AccessRules, config: &Config) -> (Vec<&'a str>, Vec<&'a Acl>) {
    let declared = declared_access(config);
    let earlier = &access.declared;
    let takes_all = config.remove_undeclared;
    if !takes_all && *earlier == declared {
        return Default::default();
    }
    let users = access.users().filter(|user| (takes_all || earlier.has_user(user)) && !declared.has_user(user));
    let acls = access.acls().filter(|acl| (takes_all || earlier.has_acl(acl)) && !declared.has_acl(acl));
    (users.collect(), acls.collect())
}
