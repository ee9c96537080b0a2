//! The sender of an HTTP request, and what it may see and do. The rights are those of the corresponding Kafka requests.

use std::net::SocketAddr;
use std::sync::Weak;

use hyper::header::HeaderMap;

use oncelog_admin_api::OPERATOR_HEADER;
use oncelog_admin_api::TxnView;
use oncelog_engine::access::{CLUSTER, Operation, Permissions, Principal, ResourceType};
use oncelog_runtime::audit::ChangeAuthor;
use oncelog_runtime::broker::Broker;

use super::ApiError;
use super::sessions::Session;

/// The maximum length of an operator's name. Longer names are truncated.
const OPERATOR_CHARS: usize = 128;

/// An admitted sender, with its rights at the time of the request.
#[derive(Clone)]
pub struct Caller {
    pub(super) identity: Identity,
    pub address: SocketAddr,
    pub permissions: Permissions,
}

/// Why a request was admitted.
#[derive(Clone)]
pub(super) enum Identity {
    /// The port requires no credential.
    Unchecked,
    Loopback,
    Token,
    /// The token in a data directory.
    LocalToken,
    /// A password or a client certificate.
    User(Principal),
    SignedIn(Principal, Weak<Session>),
}

impl Caller {
    /// `None` if no ACLs apply to the caller.
    pub fn principal(&self) -> Option<&Principal> {
        match &self.identity {
            Identity::Unchecked | Identity::Loopback | Identity::Token | Identity::LocalToken => None,
            Identity::User(principal) | Identity::SignedIn(principal, _) => Some(principal),
        }
    }

    /// The principal in whose name the broker acts for the caller.
    pub(crate) fn acting_as(&self) -> Principal {
        self.principal().cloned().unwrap_or_else(Principal::operator)
    }

    pub(super) fn author(&self, requester: &Requester) -> ChangeAuthor {
        ChangeAuthor { operator: Some(requester.operator.clone()), ..ChangeAuthor::new(self.acting_as(), self.address) }
    }

    /// Returns the caller with its current rights. Fails if its session has ended.
    pub fn renewed(&self, broker: &Broker) -> Result<Self, ApiError> {
        if let Identity::SignedIn(_, session) = &self.identity {
            let is_valid = session.upgrade().is_some_and(|session| session.is_valid(broker));
            is_valid.then_some(()).ok_or_else(|| ApiError::unauthorized("The session has ended. Sign in again."))?;
        }
        let permissions = self.principal().map(|principal| broker.reader().permissions(principal, self.address.ip()));
        Ok(Self { permissions: permissions.unwrap_or_else(Permissions::unrestricted), ..self.clone() })
    }

    /// The name for the audit log. The header is only a claim, so a known principal replaces it.
    pub(super) fn requester(&self, headers: &HeaderMap) -> Result<Requester, String> {
        let claimed = claimed_operator(headers)?;
        let operator = match &self.identity {
            Identity::Unchecked => claimed,
            Identity::Loopback => format!("loopback:{claimed}"),
            Identity::Token | Identity::LocalToken => format!("token:{claimed}"),
            Identity::User(principal) | Identity::SignedIn(principal, _) => principal.to_string(),
        };
        Ok(Requester { operator, address: self.address.to_string() })
    }

    pub fn is_unrestricted(&self) -> bool {
        self.permissions.is_unrestricted()
    }

    pub fn may(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        self.permissions.allows(operation, kind, name)
    }

    pub(crate) fn may_on_cluster(&self, operation: Operation) -> bool {
        self.may(operation, ResourceType::Cluster, CLUSTER)
    }

    /// The right of WriteTxnMarkers (T-909), with which any transaction can be aborted.
    pub(crate) fn may_write_markers(&self) -> bool {
        self.may_on_cluster(Operation::Alter) || self.may_on_cluster(Operation::ClusterAction)
    }

    pub(crate) fn sees_topic(&self, name: &str) -> bool {
        self.may(Operation::Describe, ResourceType::Topic, name)
    }

    pub(crate) fn sees_group(&self, id: &str) -> bool {
        self.may(Operation::Describe, ResourceType::Group, id)
    }

    pub(crate) fn sees_transaction(&self, id: &str) -> bool {
        self.may(Operation::Describe, ResourceType::TransactionalId, id)
    }

    /// Requires a right. The error is the same whether or not the resource exists.
    pub fn needs(&self, operation: Operation, kind: ResourceType, name: &str) -> Result<(), ApiError> {
        if self.may(operation, kind, name) {
            return Ok(());
        }
        let name = if kind == ResourceType::Cluster { String::new() } else { format!(" {name}") };
        Err(ApiError::forbidden(format!("You need the {operation} permission on the {}{name}.", resource_words(kind))))
    }

    pub(crate) fn needs_on_cluster(&self, operation: Operation) -> Result<(), ApiError> {
        self.needs(operation, ResourceType::Cluster, CLUSTER)
    }

    pub(crate) fn needs_on_topic(&self, operation: Operation, name: &str) -> Result<(), ApiError> {
        self.needs(operation, ResourceType::Topic, name)
    }

    /// The operations on a resource that the caller lacks, so that a page need not offer them.
    pub fn denied(&self, kind: ResourceType, name: &str) -> Vec<&'static str> {
        kind.operations()
            .iter()
            .filter(|operation| !self.may(**operation, kind, name))
            .map(|operation| operation.name())
            .collect()
    }

    /// Removes the partitions and groups that the caller may not describe (T-917).
    pub(crate) fn redact(&self, transaction: &mut TxnView) {
        transaction.partitions.retain(|partition| self.sees_topic(&partition.topic));
        transaction.groups.retain(|group| self.sees_group(group));
    }
}

/// The sender of a change, for the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Requester {
    /// The authenticated principal, or else the name that the request gives.
    pub(crate) operator: String,
    pub(crate) address: String,
}

/// Returns the name of a resource type for use in a sentence.
pub(crate) fn resource_words(kind: ResourceType) -> &'static str {
    match kind {
        ResourceType::Topic => "topic",
        ResourceType::Group => "group",
        ResourceType::Cluster => "cluster",
        ResourceType::TransactionalId => "transactional id",
        ResourceType::DelegationToken => "delegation token",
        ResourceType::User => "user",
    }
}

/// Returns the operator named in the request's header, which is required.
pub(super) fn claimed_operator(headers: &HeaderMap) -> Result<String, String> {
    let named = headers.get(OPERATOR_HEADER).map(|name| String::from_utf8_lossy(name.as_bytes())).unwrap_or_default();
    match named.trim() {
        "" => Err(format!("name the operator in the header {OPERATOR_HEADER}, for the audit log")),
        name => Ok(name.chars().take(OPERATOR_CHARS).collect()),
    }
}
