//! One ACL, and the filters that select ACLs.

use std::fmt;

use super::host::Host;
use super::{
    ANY, AccessError, CLUSTER, MAX_FIELD_BYTES, Operation, PatternType, Permission, Resource, ResourceType, WILDCARD,
};
use crate::Refusal;

/// Kafka's code of [`PatternFilter::Match`].
const MATCH: i8 = 2;

/// What Kafka calls an ACL binding. Lookups depend on the order of the first four fields.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    pub resource_type: ResourceType,
    pub pattern: PatternType,
    /// A name or a prefix. The literal name `*` matches all names.
    pub name: String,
    /// A principal such as `User:alice`, or `User:*` for all.
    pub principal: String,
    /// A client address, a CIDR range, or `*` for all.
    pub host: String,
    pub operation: Operation,
    pub permission: Permission,
}

impl Acl {
    /// Validates a new ACL. Fails with `InvalidRequest` (S-871).
    pub fn check(&self) -> Result<(), AccessError> {
        let why = if self.name.is_empty() {
            "The resource name is empty.".to_owned()
        } else if self.resource_type == ResourceType::Cluster && self.name != CLUSTER {
            format!("The name of the cluster resource must be {CLUSTER}.")
        } else if !self.principal.contains(':') {
            "The principal needs a type and a name, such as User:alice.".to_owned()
        } else if Host::parse(&self.host).is_none() {
            "The host must be *, an IP address or a CIDR range.".to_owned()
        } else if [&self.name, &self.principal, &self.host].iter().any(|text| text.len() > MAX_FIELD_BYTES) {
            format!("The resource name, the principal and the host may each have at most {MAX_FIELD_BYTES} bytes.")
        } else {
            return Ok(());
        };
        Err((Refusal::InvalidRequest, why))
    }

    /// Estimates its memory, with both indexes.
    pub fn bytes(&self) -> usize {
        let texts = [&self.name, &self.principal, &self.host];
        texts.iter().map(|text| text.len().saturating_mul(2)).fold(384, usize::saturating_add)
    }

    /// The type, pattern and name, by which DescribeAcls groups its response (S-874).
    pub fn resource(&self) -> (ResourceType, PatternType, &str) {
        (self.resource_type, self.pattern, &self.name)
    }

    /// Only an Allow implies other operations (S-863, S-864).
    pub(super) fn covers_operation(&self, requested: Operation) -> bool {
        use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
        let implied = matches!(
            (self.operation, requested),
            (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
        );
        self.operation == All || self.operation == requested || (implied && self.permission == Permission::Allow)
    }

    fn covers_name(&self, name: &str) -> bool {
        match self.pattern {
            PatternType::Literal => self.name == name || self.name == WILDCARD,
            PatternType::Prefixed => name.starts_with(&self.name),
        }
    }
}

/// Text that a client chose is escaped, so the result is safe in a log line.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { resource_type, pattern, name, principal, host, operation, permission } = self;
        write!(f, "{permission} {principal:?} {operation} on {resource_type} {pattern} {name:?} from {host:?}")
    }
}

/// How a filter's name is compared with ACLs (S-872).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PatternFilter {
    /// The ACL has this name, with either pattern type.
    #[default]
    Any,
    /// The ACL applies to a resource of this name.
    Match,
    /// The ACL has this name and this pattern type.
    Is(PatternType),
}

impl PatternFilter {
    pub const fn code(self) -> i8 {
        match self {
            Self::Any => ANY,
            Self::Match => MATCH,
            Self::Is(pattern) => pattern.code(),
        }
    }

    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            ANY => Some(Self::Any),
            MATCH => Some(Self::Match),
            _ => PatternType::from_code(code).map(Self::Is),
        }
    }
}

/// Selects ACLs. A field that is `None` matches all values, so the default matches every ACL (S-872).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AclFilter {
    pub resource_type: Option<ResourceType>,
    pub pattern: PatternFilter,
    pub name: Option<String>,
    /// The principal, exactly as the ACL has it.
    pub principal: Option<String>,
    /// The host, exactly as the ACL has it.
    pub host: Option<String>,
    /// `All` matches only the ACLs whose operation is `All`.
    pub operation: Option<Operation>,
    pub permission: Option<Permission>,
}

impl AclFilter {
    /// The filter that matches only this ACL.
    pub fn exactly(acl: &Acl) -> Self {
        Self {
            resource_type: Some(acl.resource_type),
            pattern: PatternFilter::Is(acl.pattern),
            name: Some(acl.name.clone()),
            principal: Some(acl.principal.clone()),
            host: Some(acl.host.clone()),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
        }
    }

    pub fn matches(&self, acl: &Acl) -> bool {
        let name = self.name.as_deref();
        let named = match self.pattern {
            PatternFilter::Any => name.is_none_or(|name| name == acl.name),
            PatternFilter::Match => name.is_none_or(|name| acl.covers_name(name)),
            PatternFilter::Is(pattern) => pattern == acl.pattern && name.is_none_or(|name| name == acl.name),
        };
        named
            && self.resource_type.is_none_or(|resource_type| resource_type == acl.resource_type)
            && self.principal.as_ref().is_none_or(|principal| *principal == acl.principal)
            && self.host.as_ref().is_none_or(|host| *host == acl.host)
            && self.operation.is_none_or(|operation| operation == acl.operation)
            && self.permission.is_none_or(|permission| permission == acl.permission)
    }

    /// The resource, if the filter names exactly one.
    pub(super) fn resource(&self) -> Option<Resource<'_>> {
        let PatternFilter::Is(pattern) = self.pattern else { return None };
        Some((self.resource_type?, pattern, self.name.as_deref()?))
    }
}
