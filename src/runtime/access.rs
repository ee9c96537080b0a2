//! ACLs and credentials for the layers above: the published snapshot, and changes through the coordinator.
//!
//! A change checks no permission; `by` only names its author in the audit log. When the call returns, the change is on
//! disk and in force.

use std::net::IpAddr;
use std::sync::Arc;

use crate::config::Authorizer;
use crate::engine::Refusal;
use crate::engine::access::{
    Access, AccessError, Acl, AclFilter, CredentialChange, Permissions, Policy, Principal, SaltSecret,
};
use crate::runtime::broker::{Broker, unexpected_reply};
use crate::runtime::messages::{Command, Reply};

/// A change that the coordinator is asked for.
#[derive(Debug, Clone)]
pub enum AccessChange {
    /// CreateAcls.
    CreateAcls(Vec<Acl>),
    /// DeleteAcls.
    DeleteAcls(Vec<AclFilter>),
    /// AlterUserScramCredentials, with the secret to store if there is none yet.
    AlterCredentials(Vec<CredentialChange>, SaltSecret),
}

/// The result for each user, sorted by name.
pub type AlteredUsers = Vec<(String, Result<(), AccessError>)>;

impl Broker {
    /// The same broker, which enforces ACLs if these settings enable them.
    #[must_use]
    pub fn with_authorizer(mut self, settings: &Authorizer) -> Self {
        self.policy = settings.enabled.then(|| Policy {
            super_users: settings.super_users.iter().filter_map(|name| Principal::parse(name)).collect(),
            allow_everyone_if_no_acl_found: settings.allow_everyone_if_no_acl_found,
        });
        self
    }

    /// ACLs and credentials as they are on disk.
    #[must_use]
    pub fn access(&self) -> Arc<Access> {
        self.router().access()
    }

    /// Whether ACLs are enforced.
    #[must_use]
    pub fn authorizes(&self) -> bool {
        self.policy.is_some()
    }

    /// What a principal may do from this address now.
    #[must_use]
    pub fn permissions(&self, principal: &Principal, address: IpAddr) -> Permissions {
        match &self.policy {
            Some(policy) => Permissions::new(self.access(), policy, principal, address),
            None => Permissions::unrestricted(),
        }
    }

    /// Creates ACLs in one commit, and gives a result for each. It is no error if one exists already.
    ///
    /// # Errors
    /// `KafkaStorageError` if the disk is full. `RequestTimedOut` if the broker stops; the outcome is unknown then.
    pub async fn create_acls(&self, by: &Principal, acls: Vec<Acl>) -> Result<Vec<Result<(), AccessError>>, Refusal> {
        let answer = self.change_access(by, AccessChange::CreateAcls(acls)).await?;
        if let Reply::AclsCreated(results) = answer { Ok(results) } else { Err(unexpected_reply()) }
    }

    /// Deletes ACLs in one commit, and gives those that each filter matched.
    ///
    /// # Errors
    /// Those of [`Broker::create_acls`], and `PolicyViolation` for too many broad filters.
    pub async fn delete_acls(&self, by: &Principal, filters: Vec<AclFilter>) -> Result<Vec<Vec<Acl>>, Refusal> {
        let answer = self.change_access(by, AccessChange::DeleteAcls(filters)).await?;
        if let Reply::AclsDeleted(matched) = answer { Ok(matched) } else { Err(unexpected_reply()) }
    }

    /// Sets and deletes credentials in one commit. The changes of one user succeed or fail together.
    ///
    /// # Errors
    /// Those of [`Broker::create_acls`].
    pub async fn alter_credentials(
        &self,
        by: &Principal,
        changes: Vec<CredentialChange>,
    ) -> Result<AlteredUsers, Refusal> {
        let answer = self.change_access(by, AccessChange::AlterCredentials(changes, fresh_secret())).await?;
        if let Reply::UsersAltered(results) = answer { Ok(results) } else { Err(unexpected_reply()) }
    }

    /// Admin clients do not expect a coordinator's error from these requests.
    async fn change_access(&self, by: &Principal, change: AccessChange) -> Result<Reply, Refusal> {
        let answer = self.request(Command::ChangeAccess(by.clone(), change)).await;
        answer.map_err(|refusal| if refusal == Refusal::NotCoordinator { Refusal::RequestTimedOut } else { refusal })
    }
}

/// Two random UUIDs hold 244 bits from the system's generator.
fn fresh_secret() -> SaltSecret {
    let mut secret = [0; 32];
    secret.chunks_exact_mut(16).for_each(|half| half.copy_from_slice(uuid::Uuid::new_v4().as_bytes()));
    SaltSecret(secret)
}
