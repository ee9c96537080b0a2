//! The decision of Kafka's `StandardAuthorizer` (S-862 to S-865).
//!
//! A decision allocates nothing. It takes a few binary searches for each pattern that matches the resource, however
//! many ACLs there are for other resources or other principals.

use core::net::IpAddr;
use std::sync::Arc;

use super::{
    AccessRules, Acl, CLUSTER, Operation, PatternType, Permission, Principal, Resource, ResourceType, WILDCARD,
};
use crate::{SortedSet, history};

/// The principal of an ACL that applies to everyone.
const EVERYONE: &str = "User:*";

/// The settings that take part in a decision.
#[derive(Debug, Clone, Default)]
pub struct AclPolicy {
    /// The principals that ACLs do not apply to.
    pub super_users: SortedSet<Principal>,
    /// Whether a resource is open to all if no ACL matches it, for any principal or operation.
    pub allow_everyone_if_no_acl_found: bool,
}

/// What one principal may do from one address, according to one snapshot. Each request takes its own (S-866).
#[derive(Debug, Clone)]
pub struct Permissions(Option<Restricted>);

#[derive(Debug, Clone)]
struct Restricted {
    access: Arc<AccessRules>,
    principal: Principal,
    address: IpAddr,
    allow_if_no_acl: bool,
    /// The topic whose readers also need Describe on the cluster, so that a rule for all topics reveals no ids (T-634).
    history: Option<&'static str>,
}

impl Permissions {
    pub const fn unrestricted() -> Self {
        Self(None)
    }

    /// The permissions of a principal that connects from `address`.
    pub fn new(access: Arc<AccessRules>, policy: &AclPolicy, principal: &Principal, address: IpAddr) -> Self {
        if principal.is_operator() || policy.super_users.contains(principal) {
            return Self::unrestricted();
        }
        let allow_if_no_acl = policy.allow_everyone_if_no_acl_found;
        let history = Some(history::TOPIC);
        Self(Some(Restricted { access, principal: principal.clone(), address, allow_if_no_acl, history }))
    }

    /// For a broker on which a user's topic has the name of the history.
    #[must_use]
    pub fn without_history(self) -> Self {
        Self(self.0.map(|caller| Restricted { history: None, ..caller }))
    }

    /// Whether ACLs are off or do not apply to this principal.
    pub const fn is_unrestricted(&self) -> bool {
        self.0.is_none()
    }

    /// Returns all that the permissions of a principal depend on, unless they are unrestricted.
    pub fn basis(&self) -> Option<(&Arc<AccessRules>, IpAddr)> {
        self.0.as_ref().map(|caller| (&caller.access, caller.address))
    }

    /// Returns a text that is equal only for callers with the same permissions.
    pub fn viewer(&self) -> String {
        let Some(Restricted { access, principal, address, .. }) = &self.0 else { return String::new() };
        let names_hosts = access.acls_with_hosts > 0;
        format!("{:?} {principal:?}", names_hosts.then_some(address))
    }

    /// Whether the operation is allowed on the resource, which need not exist.
    pub fn allows(&self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        let Some(caller) = &self.0 else { return true };
        let uses_history =
            operation != Operation::Describe && resource_type == ResourceType::Topic && caller.history == Some(name);
        if uses_history && !self.allows(Operation::Describe, ResourceType::Cluster, CLUSTER) {
            return false;
        }
        caller.allows(operation, (resource_type, PatternType::Literal, name))
    }

    /// Whether the operation is allowed on at least one possible resource of this type (KIP-679, C-100).
    pub fn allows_any(&self, operation: Operation, resource_type: ResourceType) -> bool {
        self.0.as_ref().is_none_or(|caller| {
            let mut own = caller.own_acls(resource_type).filter(|acl| acl.covers_operation(operation));
            caller.allows(operation, (resource_type, PatternType::Prefixed, ""))
                || own.any(|acl| caller.allows(operation, acl.resource()))
        })
    }

    /// The authorized operations of KIP-430: bit `n` is set if the operation with code `n` is allowed.
    pub fn operations(&self, resource_type: ResourceType, name: &str) -> i32 {
        let allowed =
            resource_type.operations().iter().filter(|operation| self.allows(**operation, resource_type, name));
        allowed.fold(0, |bits, operation| bits | 1_i32.unbounded_shl(operation.code().unsigned_abs().into()))
    }
}

impl Restricted {
    /// A prefixed resource stands for a name that has this prefix and continues in a way that no ACL mentions.
    fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let mut found = false;
        let mut allowed = false;
        for pattern in self.access.patterns_matching(resource) {
            found = true;
            for acl in self.own_acls_on(pattern).filter(|acl| acl.covers_operation(operation)) {
                match acl.permission {
                    Permission::Deny => return false,
                    Permission::Allow => allowed = true,
                }
            }
        }
        allowed || (!found && self.allow_if_no_acl)
    }

    fn own_acls_on(&self, pattern: Resource<'_>) -> impl Iterator<Item = &Acl> {
        let acls = [self.principal.as_str(), EVERYONE].into_iter().flat_map(move |principal| {
            self.access.acls.equal_range(move |acl| (acl.resource(), acl.principal.as_str()).cmp(&(pattern, principal)))
        });
        acls.filter(|(_, host)| host.contains(self.address)).map(|(acl, _)| &**acl)
    }

    fn own_acls(&self, resource_type: ResourceType) -> impl Iterator<Item = &Acl> {
        let acls = [self.principal.as_str(), EVERYONE].into_iter().flat_map(move |principal| {
            let wanted = (principal, resource_type);
            self.access.by_principal.equal_range(move |(principal, acl)| (&**principal, acl.resource_type).cmp(&wanted))
        });
        acls.filter(|(_, host)| host.contains(self.address)).map(|((_, acl), _)| &**acl)
    }
}

impl AccessRules {
    /// The patterns that match a resource and have at least one ACL.
    fn patterns_matching<'a>(&'a self, resource: Resource<'a>) -> impl Iterator<Item = Resource<'a>> {
        let (resource_type, pattern, name) = resource;
        let own = (pattern == PatternType::Literal).then_some(resource);
        let literal = own.into_iter().chain([(resource_type, PatternType::Literal, WILDCARD)]);
        let literal =
            literal.filter(|pattern| self.acls.equal_range(|acl| acl.resource().cmp(pattern)).next().is_some());
        let prefixed =
            std::iter::successors(self.longest_prefix(resource_type, name.as_bytes()), move |(_, _, prefix)| {
                self.longest_prefix(resource_type, prefix.as_bytes().split_last()?.1)
            });
        literal.chain(prefixed)
    }

    /// The closest pattern that sorts before `name` need not be a prefix of it, and must not hide one that is (C-102).
    /// Any real prefix is within their common prefix, so the search continues from there.
    fn longest_prefix(&self, resource_type: ResourceType, mut name: &[u8]) -> Option<Resource<'_>> {
        let kind = (resource_type, PatternType::Prefixed);
        loop {
            let nearest =
                self.acls.last_key_while(|acl| ((acl.resource_type, acl.pattern), acl.name.as_bytes()) <= (kind, name));
            let nearest = nearest.filter(|acl| (acl.resource_type, acl.pattern) == kind)?;
            let common = nearest.name.bytes().zip(name).take_while(|(ours, theirs)| ours == *theirs).count();
            if common == nearest.name.len() {
                return Some(nearest.resource());
            }
            name = name.get(..common)?;
        }
    }
}
