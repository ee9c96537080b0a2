//! Authorization of requests (S-901 to S-931, T-901 to T-922).
//!
//! [`table`] has a row for every API. [`denial`] checks the rights for the whole request before its handler runs. The
//! handler checks the rights for each topic, group or transactional id before it looks up that name.

mod denied;
mod table;

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use oncelog_engine::Refusal;
use oncelog_engine::access::{CLUSTER, Operation, Permissions, ResourceType, WILDCARD};
use oncelog_engine::catalog::ResourceKind;
use oncelog_runtime::reading::FetchReader;
use oncelog_runtime::reading::denials::AclDenial;

use super::ctx::{Call, CloseConnection, Codes, Ctx};
use super::service::HandledRequest;

/// The error message for a denial, in responses that have a message field.
pub(super) const DENIED: &str = "Authorization failed.";

/// Allowed, or the code of the denial.
pub(super) type Verdict = Result<(), Refusal>;

/// The authorization state of one request.
#[derive(Default)]
pub(super) struct RightsCache {
    /// All checks of a request see the same ACLs.
    permissions: OnceLock<Permissions>,
    /// Cached because it costs more than one ACL check, and a request may list many topic ids.
    uses_topic_ids: OnceLock<bool>,
    /// Only the first denial of a request is logged and counted.
    denial_logged: AtomicBool,
}

/// The rights of one request's principal. Methods that return a [`Verdict`] log and count a denial. The others are for
/// filtering, and are silent (S-931).
#[derive(Clone, Copy)]
pub(super) struct Rights<'a> {
    reader: &'a FetchReader,
    call: &'a Call,
    permissions: &'a Permissions,
}

impl Call {
    pub(super) fn rights<'a>(&'a self, ctx: &'a Ctx) -> Rights<'a> {
        self.rights_in(ctx.broker.reader())
    }

    pub(super) fn rights_in<'a>(&'a self, reader: &'a FetchReader) -> Rights<'a> {
        static ALL: Permissions = Permissions::unrestricted();
        let current = || reader.permissions(self.peer.principal(), self.peer.address.ip());
        let permissions = if reader.authorizes() { self.checked.permissions.get_or_init(current) } else { &ALL };
        Rights { reader, call: self, permissions }
    }
}

impl Rights<'_> {
    pub(super) fn permissions(&self) -> &Permissions {
        self.permissions
    }

    /// Whether ACLs are off, or the principal is a super user.
    pub(super) fn are_unrestricted(self) -> bool {
        self.permissions.is_unrestricted()
    }

    pub(super) fn allow(self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        self.permissions.allows(operation, resource_type, name)
    }

    pub(super) fn allow_on_cluster(self, operation: Operation) -> bool {
        self.allow(operation, ResourceType::Cluster, CLUSTER)
    }

    pub(super) fn may_describe(self, resource_type: ResourceType, name: &str) -> bool {
        self.allow(Operation::Describe, resource_type, name)
    }

    /// Whether any resource of this type could be visible. If not, callers skip the list, as timing would leak its
    /// size.
    pub(super) fn may_describe_any(self, resource_type: ResourceType) -> bool {
        self.permissions.allows_any(Operation::Describe, resource_type)
    }

    /// An authorized-operations field (M-215).
    pub(super) fn operations(self, resource_type: ResourceType, name: &str) -> i32 {
        self.permissions.operations(resource_type, name)
    }

    /// The cluster's authorized-operations field, which is empty without Describe (M-215).
    pub(super) fn cluster_operations(self) -> i32 {
        if self.allow_on_cluster(Operation::Describe) { self.operations(ResourceType::Cluster, CLUSTER) } else { 0 }
    }

    pub(super) fn topic(self, operation: Operation, name: &str) -> Verdict {
        self.need(operation, ResourceType::Topic, name)
    }

    /// Returns a check for the topics of a partition list. Consecutive entries of one topic share a decision.
    pub(super) fn topics<'n>(self, operation: Operation) -> impl FnMut(&'n str) -> Verdict {
        let mut last: Option<(&str, Verdict)> = None;
        move |name| match last {
            Some((known, verdict)) if std::ptr::eq(known, name) || known == name => verdict,
            Some(_) | None => {
                let verdict = self.topic(operation, name);
                last = Some((name, verdict));
                verdict
            }
        }
    }

    /// Unlike Kafka, hides whether a topic id exists from a principal that may describe or delete no topic (S-930).
    pub(super) fn topic_ids(self) -> Verdict {
        let on_any = |operation| self.permissions.allows_any(operation, ResourceType::Topic);
        if *self.call.checked.uses_topic_ids.get_or_init(|| on_any(Operation::Describe) || on_any(Operation::Delete)) {
            return Ok(());
        }
        Err(self.deny(Operation::Describe, ResourceType::Topic, WILDCARD))
    }

    /// Create and Delete on the cluster cover every topic (S-904, S-905).
    pub(super) fn cluster_or_topic(self, operation: Operation, name: &str) -> Verdict {
        if self.allow_on_cluster(operation) { Ok(()) } else { self.topic(operation, name) }
    }

    pub(super) fn group(self, operation: Operation, name: &str) -> Verdict {
        self.need(operation, ResourceType::Group, name)
    }

    pub(super) fn transactional_id(self, operation: Operation, name: &str) -> Verdict {
        self.need(operation, ResourceType::TransactionalId, name)
    }

    pub(super) fn cluster(self, operation: Operation) -> Verdict {
        self.need(operation, ResourceType::Cluster, CLUSTER)
    }

    /// Checks access to a resource's settings (S-907, S-908). An unknown type passes, and is refused later as invalid.
    pub(super) fn configs(self, operation: Operation, kind: i8, name: &str) -> Verdict {
        match ResourceKind::from_code(kind) {
            Some(ResourceKind::Topic) => self.topic(operation, name),
            Some(ResourceKind::Group) => self.group(operation, name),
            Some(ResourceKind::Broker | ResourceKind::BrokerLogger | ResourceKind::ClientMetrics) => {
                self.cluster(operation)
            }
            None => Ok(()),
        }
    }

    fn need(self, operation: Operation, resource_type: ResourceType, name: &str) -> Verdict {
        if self.allow(operation, resource_type, name) { Ok(()) } else { Err(self.deny(operation, resource_type, name)) }
    }

    /// Logs and counts the denial, and returns its refusal.
    fn deny(self, operation: Operation, resource_type: ResourceType, name: &str) -> Refusal {
        let Self { reader, call, .. } = self;
        if !call.checked.denial_logged.swap(true, Ordering::Relaxed) {
            let principal = call.peer.principal();
            let address = call.peer.address;
            let api = call.api.name();
            reader.record_denial(&AclDenial { principal, address, api, operation, resource_type, name });
        }
        match resource_type {
            ResourceType::Topic => Refusal::TopicAuthorizationFailed,
            ResourceType::Group => Refusal::GroupAuthorizationFailed,
            ResourceType::TransactionalId => Refusal::TransactionalIdAuthorizationFailed,
            ResourceType::Cluster | ResourceType::DelegationToken | ResourceType::User => {
                Refusal::ClusterAuthorizationFailed
            }
        }
    }
}

/// Checks the rights for the request as a whole, and returns the response if it is denied.
pub(super) fn denial(ctx: &Ctx, call: &Call) -> Result<Option<HandledRequest>, CloseConnection> {
    let rights = call.rights(ctx);
    if rights.are_unrestricted() {
        return Ok(None);
    }
    let Some((check, response)) = table::needs(call.api).whole else { return Ok(None) };
    let Err(refusal) = check(rights)? else { return Ok(None) };
    response(ctx, call, Codes::new(ctx, call).of(Some(refusal))).map(Some)
}

/// Whether the principal has the rights for everything that an admitted request names.
pub(super) fn allows_all(ctx: &Ctx, call: &Call) -> bool {
    let rights = call.rights(ctx);
    rights.are_unrestricted() || table::needs(call.api).each.is_none_or(|check| matches!(check(rights), Ok(Ok(()))))
}

/// Splits entries into the allowed ones and the denied ones with their reasons, and keeps their order.
pub(super) fn split<T, E>(
    entries: impl IntoIterator<Item = T>,
    mut check: impl FnMut(&T) -> Result<(), E>,
) -> (Vec<T>, Vec<(T, E)>) {
    let mut allowed = Vec::new();
    let mut denied = Vec::new();
    for entry in entries {
        match check(&entry) {
            Ok(()) => allowed.push(entry),
            Err(why) => denied.push((entry, why)),
        }
    }
    (allowed, denied)
}
