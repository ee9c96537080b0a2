//! The changes of ACLs, credentials, quotas and subscriptions that the coordinator stores.

use oncelog_config::RetentionSettings;
use oncelog_engine::access::{AccessError, Acl, CredentialChange, DeclaredAccess, SaltSecret};
use oncelog_engine::quota::QuotaChange;

#[derive(Debug, Clone)]
pub enum AccessChange {
    CreateAcls(Vec<Acl>),
    DeleteAcls(Vec<Acl>),
    /// AlterUserScramCredentials, with the secret to store if there is none yet.
    AlterCredentials(Vec<CredentialChange>, SaltSecret),
    /// A cluster in an earlier format must not get it.
    StoreDeclared(DeclaredAccess),
    /// Nor this.
    StoreLifetimes(RetentionSettings),
    AlterQuotas {
        changes: Vec<QuotaChange>,
        validate_only: bool,
    },
}

/// The result for each user, sorted by name.
pub type AlteredUsers = Vec<(String, Result<(), AccessError>)>;
