//! Compares the indexed ACL lookup with a model that scans every ACL.

use std::collections::BTreeSet;
use std::sync::Arc;

use oncelog_engine::access::Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
use oncelog_engine::access::{
    AccessRules, Acl, AclFilter, AclPolicy, Operation, PatternFilter, PatternType, Permission, Permissions, Principal,
    ResourceType,
};

use super::{Choices, Seeds, random_choices};

const TYPES: [ResourceType; 2] = [ResourceType::Topic, ResourceType::TransactionalId];
const OPERATIONS: [Operation; 8] = [All, Read, Write, Delete, Alter, Describe, DescribeConfigs, AlterConfigs];
const CLIENTS: [&str; 4] = ["10.0.0.1", "::ffff:10.0.0.1", "10.0.0.2", "fd00::1"];
/// Hosts of ACLs, and which of the clients each one covers.
const HOSTS: [(&str, &[usize]); 7] = [
    ("*", &[0, 1, 2, 3]),
    ("10.0.0.1", &[0, 1]),
    ("10.0.0.2/31", &[2]),
    ("0.0.0.0/0", &[0, 1, 2]),
    ("fd00:0:0:0:0:0:0:1", &[3]),
    ("fd00::/8", &[3]),
    ("localhost", &[]),
];

struct Model<'a> {
    acls: &'a BTreeSet<Acl>,
    policy: AclPolicy,
    principal: Principal,
    client: usize,
}

impl Model<'_> {
    fn allows(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        let found: Vec<&Acl> = self.acls.iter().filter(|acl| covers(acl, kind, name)).collect();
        let is_own = |acl: &Acl| {
            [self.principal.as_str(), "User:*"].contains(&acl.principal.as_str())
                && HOSTS.iter().any(|(host, clients)| *host == acl.host && clients.contains(&self.client))
        };
        let has = |permission, operations: &[Operation]| {
            found.iter().any(|acl| acl.permission == permission && operations.contains(&acl.operation) && is_own(acl))
        };
        let allowed = has(Permission::Allow, &[All, operation])
            || (operation == Describe && has(Permission::Allow, &[Read, Write, Delete, Alter]))
            || (operation == DescribeConfigs && has(Permission::Allow, &[AlterConfigs]))
            || (found.is_empty() && self.policy.allow_everyone_if_no_acl_found);
        self.policy.super_users.contains(&self.principal) || (allowed && !has(Permission::Deny, &[All, operation]))
    }
}

fn covers(acl: &Acl, kind: ResourceType, name: &str) -> bool {
    let is_named = match acl.pattern {
        PatternType::Literal => acl.name == "*" || acl.name == name,
        PatternType::Prefixed => name.starts_with(&acl.name),
    };
    acl.resource_type == kind && is_named
}

/// The alphabet is small, so that names are often prefixes of each other. Two characters share their first byte.
fn name(choices: &mut Choices<'_>) -> String {
    (0..choices.below(5)).map(|_| choices.pick(&['a', 'a', 'b', '*', 'ä', 'ö', '\0'])).collect()
}

fn acl(choices: &mut Choices<'_>) -> Acl {
    Acl {
        resource_type: choices.pick(&TYPES),
        pattern: choices.pick(PatternType::ALL),
        name: name(choices),
        principal: choices.pick(&["User:a", "User:*", "User:ab", "User:a*", "Group:a"]).to_owned(),
        host: choices.pick(&HOSTS).0.to_owned(),
        operation: choices.pick(&OPERATIONS),
        permission: choices.pick(Permission::ALL),
    }
}

pub(crate) fn check(input: &[u8]) {
    let choices = &mut Choices(input);
    let listed: Vec<Acl> = (0..choices.below(40)).map(|_| acl(choices)).filter(|acl| acl.check().is_ok()).collect();
    let (access, acls) = (Arc::new(AccessRules::of(listed.clone(), [])), &BTreeSet::from_iter(listed));
    assert!(acls.iter().all(|acl| access.matching(&AclFilter::exactly(acl)).eq([acl])));
    let super_users = [Principal::user("root")].into();
    let model = Model {
        acls,
        policy: AclPolicy { super_users, allow_everyone_if_no_acl_found: choices.below(2) == 1 },
        principal: Principal::user(choices.pick(&["a", "ab", "*", "root"])),
        client: choices.below(CLIENTS.len()),
    };
    let address = CLIENTS[model.client].parse().unwrap();
    let real = Permissions::new(Arc::clone(&access), &model.policy, &model.principal, address);
    let (operation, kind, asked) = (choices.pick(&OPERATIONS[1..]), choices.pick(&TYPES), name(choices));
    // No ACL contains a `z`, so these names cover every case that the ACLs can distinguish.
    let names = acls.iter().flat_map(|acl| [acl.name.clone(), format!("{}z", acl.name)]);
    let mut any = false;
    for name in names.chain(["z".to_owned(), asked.clone()]) {
        let expected = model.allows(operation, kind, &name);
        assert_eq!(real.allows(operation, kind, &name), expected, "{operation} {kind} {name:?}: {acls:?}");
        any |= expected;
    }
    assert_eq!(real.allows_any(operation, kind), any, "{operation} {kind}: {acls:?}");
    let (resource_type, name) = (Some(kind), Some(asked.clone()));
    let filter = AclFilter { resource_type, pattern: PatternFilter::Match, name, ..AclFilter::default() };
    assert!(access.matching(&filter).eq(acls.iter().filter(|acl| covers(acl, kind, &asked))));
}

pub(crate) fn seeds() -> Seeds {
    random_choices(40, 400)
}
