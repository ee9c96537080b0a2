//! ACLs, authorization decisions and SCRAM credentials.
//!
//! An [`AccessRules`] is a snapshot. The coordinator builds the next one, stores the difference and publishes it after the
//! flush. Snapshots share their unchanged parts.

mod acl;
mod credential;
mod declared;
mod host;
mod kinds;
mod permissions;
mod principal;
#[cfg(any(test, feature = "testing"))]
pub mod samples;

use std::sync::Arc;

pub use acl::{Acl, AclFilter, PatternFilter};
pub use credential::{CredentialChange, MAX_ITERATIONS, MIN_ITERATIONS, SaltSecret, ScramCredential};
pub use declared::DeclaredAccess;
pub use kinds::{Operation, PatternType, Permission, ResourceType, ScramMechanism};
pub use permissions::{AclPolicy, Permissions};
pub use principal::Principal;

use crate::client_metrics::MetricsSubscriptions;
use crate::counts::without;
use crate::quota::Quotas;
use crate::shared_map::SharedMap;
use crate::{Refusal, SortedMap};
use host::Host;

/// The only name that the cluster resource has.
pub const CLUSTER: &str = "kafka-cluster";
/// The literal resource name, or the host, that matches all.
pub const WILDCARD: &str = "*";
/// The code with which a filter asks for any value of a field (S-861).
pub const ANY: i8 = 1;
/// The longest name, principal, host or salt that is stored, in bytes.
const MAX_FIELD_BYTES: usize = 4_096;

/// An error code and its message.
pub type AccessError = (Refusal, String);

/// The resources that an ACL is about.
type Resource<'a> = (ResourceType, PatternType, &'a str);

/// A snapshot of all ACLs and credentials, and of the other rules that operators set for clients.
#[derive(Debug, Clone, Default)]
pub struct AccessRules {
    /// Sorted by resource, then by principal.
    acls: SharedMap<Arc<Acl>, Host>,
    /// The same ACLs, sorted by principal first.
    by_principal: SharedMap<(Arc<str>, Arc<Acl>), Host>,
    /// The estimated memory of ACLs and credentials.
    bytes: usize,
    /// The number of ACLs that do not apply to every host.
    acls_with_hosts: usize,
    /// Every user in here has at least one credential.
    users: SharedMap<Arc<str>, Arc<[(ScramMechanism, ScramCredential)]>>,
    secret: Option<SaltSecret>,
    pub declared: DeclaredAccess,
    /// The values in force of the settings that delete data, by key.
    pub(crate) lifetimes: Arc<SortedMap<String, String>>,
    pub quotas: Quotas,
    pub subscriptions: MetricsSubscriptions,
}

impl AccessRules {
    /// Returns `None` for data that no broker has stored them in yet.
    pub fn lifetimes(&self) -> Option<&SortedMap<String, String>> {
        Some(&*self.lifetimes).filter(|stored| !stored.is_empty())
    }

    /// A snapshot of these ACLs and credentials, which are not checked.
    pub fn of(
        acls: impl IntoIterator<Item = Acl>,
        credentials: impl IntoIterator<Item = (String, ScramMechanism, ScramCredential)>,
    ) -> Self {
        let mut access = Self::default();
        for acl in acls {
            access.insert_acl(Arc::new(acl));
        }
        for (user, mechanism, credential) in credentials {
            access.set_credential(&user, mechanism, Some(credential));
        }
        access
    }

    /// Returns all ACLs, grouped by resource.
    pub fn acls(&self) -> impl Iterator<Item = &Acl> {
        self.acls.iter().map(|(acl, _)| &**acl)
    }

    /// The ACLs that match a filter, in the same order.
    pub fn matching<'a>(&'a self, filter: &AclFilter) -> impl Iterator<Item = &'a Acl> {
        self.candidates(filter).filter(|acl| filter.matches(acl))
    }

    pub fn contains(&self, acl: &Acl) -> bool {
        self.acls.get(acl).is_some()
    }

    pub fn acl_count(&self) -> usize {
        self.acls.len()
    }

    /// Estimates the memory of ACLs, credentials, their declaration and quotas.
    pub fn bytes(&self) -> usize {
        self.bytes.saturating_add(self.declared.as_bytes().len()).saturating_add(self.quotas.bytes())
    }

    pub fn credential(&self, user: &str, mechanism: ScramMechanism) -> Option<&ScramCredential> {
        self.credentials(user).find(|(stored, _)| *stored == mechanism).map(|(_, credential)| credential)
    }

    /// All credentials of a user, by mechanism.
    pub fn credentials<'a>(
        &'a self,
        user: &str,
    ) -> impl Iterator<Item = (ScramMechanism, &'a ScramCredential)> + use<'a> {
        self.users
            .get(user)
            .into_iter()
            .flat_map(|all| all.iter())
            .map(|(mechanism, credential)| (*mechanism, credential))
    }

    /// The users that have a credential, by name.
    pub fn users(&self) -> impl Iterator<Item = &str> {
        self.users.iter().map(|(user, _)| &**user)
    }

    pub fn has_user(&self, user: &str) -> bool {
        self.credentials(user).next().is_some()
    }

    /// The number of users that have a credential.
    pub fn user_count(&self) -> usize {
        self.users.len()
    }

    /// The bytes of the [`SaltSecret`]. They are empty until the first credential is stored.
    pub fn secret(&self) -> &[u8] {
        self.secret.as_ref().map_or(&[], |secret| &secret.0)
    }

    /// The ACLs that a filter has to be compared with: all of them, unless it names one resource.
    pub(super) fn candidates<'a>(&'a self, filter: &AclFilter) -> impl Iterator<Item = &'a Acl> {
        let resource = filter.resource();
        let principal = filter.principal.as_deref();
        let order = move |acl: &Acl| {
            resource.map_or(std::cmp::Ordering::Equal, |resource| {
                (acl.resource(), principal.map(|_| acl.principal.as_str())).cmp(&(resource, principal))
            })
        };
        self.acls.equal_range(move |acl| order(acl)).map(|(acl, _)| &**acl)
    }

    pub(super) fn insert_acl(&mut self, acl: Arc<Acl>) {
        if !self.contains(&acl) {
            self.bytes = self.bytes.saturating_add(acl.bytes());
            self.acls_with_hosts = self.acls_with_hosts.saturating_add((acl.host != "*").into());
        }
        let host = Host::parse(&acl.host).unwrap_or(Host::Name);
        self.by_principal.insert((acl.principal.as_str().into(), Arc::clone(&acl)), host);
        self.acls.insert(acl, host);
    }

    pub(super) fn remove_acl(&mut self, acl: &Arc<Acl>) {
        if self.contains(acl) {
            self.bytes = without(self.bytes, acl.bytes());
            self.acls_with_hosts = self.acls_with_hosts.saturating_sub((acl.host != "*").into());
        }
        self.by_principal.remove(&(Arc::from(acl.principal.as_str()), Arc::clone(acl)));
        self.acls.remove(acl);
    }

    pub(super) fn set_credential(
        &mut self,
        user: &str,
        mechanism: ScramMechanism,
        credential: Option<ScramCredential>,
    ) {
        let sizes = [self.credential(user, mechanism), credential.as_ref()];
        let [before, after] = sizes.map(|credential| credential.map_or(0, |credential| credential.bytes(user)));
        self.bytes = without(self.bytes, before).saturating_add(after);
        let mut all = self.users.get(user).map(|all| all.to_vec()).unwrap_or_default();
        all.retain(|(stored, _)| *stored != mechanism);
        all.extend(credential.map(|credential| (mechanism, credential)));
        all.sort_by_key(|(mechanism, _)| *mechanism);
        if all.is_empty() {
            self.users.remove(user);
        } else {
            self.users.insert(user.into(), all.into());
        }
    }

    pub(super) fn set_secret(&mut self, secret: Option<SaltSecret>) {
        self.secret = secret;
    }
}

#[cfg(test)]
mod tests;
