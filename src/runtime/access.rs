//! The [`Broker`] methods that read and change ACLs and credentials.
//!
//! A change checks no permission: `by` only names its author in the audit log. When the call returns, the change is on
//! disk and in force. It fails with `KafkaStorageError` if the disk is full, and with `RequestTimedOut` at shutdown, in
//! which case the outcome is unknown.

use std::net::IpAddr;
use std::sync::Arc;

use crate::config::Authorizer;
use crate::engine::access::{
    Access, AccessError, Acl, AclFilter, CredentialChange, Permissions, Policy, Principal, SaltSecret,
};
use crate::engine::quota::QuotaChange;
use crate::engine::{CollectBTree, Refusal};
use crate::runtime::broker::{Broker, expect_reply};
use crate::runtime::messages::{Command, Reply};

#[derive(Debug, Clone)]
pub enum AccessChange {
    CreateAcls(Vec<Acl>),
    DeleteAcls(Vec<AclFilter>),
    /// AlterUserScramCredentials, with the secret to store if there is none yet.
    AlterCredentials(Vec<CredentialChange>, SaltSecret),
    AlterQuotas {
        changes: Vec<QuotaChange>,
        validate_only: bool,
    },
}

/// The result for each user, sorted by name.
pub type AlteredUsers = Vec<(String, Result<(), AccessError>)>;

impl Broker {
    /// Enforces ACLs if these settings enable them.
    #[must_use]
    pub fn with_authorizer(mut self, settings: &Authorizer) -> Self {
        self.policy = settings.enabled.then(|| Policy {
            super_users: settings.super_users.iter().filter_map(|name| Principal::parse(name)).collect_btree(),
            allow_everyone_if_no_acl_found: settings.allow_everyone_if_no_acl_found,
        });
        self
    }

    /// Returns the ACLs and credentials as they are on disk.
    pub fn access(&self) -> Arc<Access> {
        self.router().access()
    }

    /// Whether ACLs are enforced.
    pub fn authorizes(&self) -> bool {
        self.policy.is_some()
    }

    /// Returns the current permissions of a principal that connects from this address.
    pub fn permissions(&self, principal: &Principal, address: IpAddr) -> Permissions {
        match &self.policy {
            Some(policy) => Permissions::new(self.access(), policy, principal, address),
            None => Permissions::unrestricted(),
        }
    }

    /// Creates ACLs in one commit, and returns a result for each. An ACL that already exists is not an error.
    pub async fn create_acls(&self, by: &Principal, acls: Vec<Acl>) -> Result<Vec<Result<(), AccessError>>, Refusal> {
        expect_reply!(Reply::AclsCreated, self.change_access(by, AccessChange::CreateAcls(acls)).await?)
    }

    /// Deletes ACLs in one commit, and returns those that each filter matched. Too many broad filters are a
    /// `PolicyViolation`.
    pub async fn delete_acls(&self, by: &Principal, filters: Vec<AclFilter>) -> Result<Vec<Vec<Acl>>, Refusal> {
        expect_reply!(Reply::AclsDeleted, self.change_access(by, AccessChange::DeleteAcls(filters)).await?)
    }

    /// Sets and deletes credentials in one commit. The changes of one user succeed or fail together.
    pub async fn alter_credentials(
        &self,
        by: &Principal,
        changes: Vec<CredentialChange>,
    ) -> Result<AlteredUsers, Refusal> {
        expect_reply!(
            Reply::UsersAltered,
            self.change_access(by, AccessChange::AlterCredentials(changes, new_secret())).await?
        )
    }

    /// Admin clients do not expect a coordinator's error from these requests.
    pub(super) async fn change_access(&self, by: &Principal, change: AccessChange) -> Result<Reply, Refusal> {
        let reply = self.request(Command::ChangeAccess(by.clone(), change)).await;
        reply.map_err(|refusal| if refusal == Refusal::NotCoordinator { Refusal::RequestTimedOut } else { refusal })
    }
}

/// Two random UUIDs hold 244 bits from the system's generator.
fn new_secret() -> SaltSecret {
    let mut secret = [0; 32];
    secret.chunks_exact_mut(16).for_each(|half| half.copy_from_slice(uuid::Uuid::new_v4().as_bytes()));
    SaltSecret(secret)
}
