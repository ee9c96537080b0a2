//! Changes of ACLs and credentials, and the rows that store them.

use std::sync::Arc;

use super::CoordinatorState;
use super::memory::{STATE_IS_FULL, StateKind};
use super::rows::{RowKey, RowValue};
use crate::access::{AccessError, AccessRules, Acl, AclFilter, CredentialChange, DeclaredAccess, SaltSecret};
use crate::{Refusal, SortedMap, SortedSet};

/// Comparisons that one DeleteAcls may take beyond one for each ACL.
const EXTRA_COMPARISONS: usize = 5_000_000;
/// Matches that one DeleteAcls may report beyond one for each ACL. Overlapping filters multiply the response.
const EXTRA_MATCHES: usize = 10_000;

impl CoordinatorState {
    /// Returns ACLs and credentials, including this turn's changes. A change yields a different `Arc`.
    pub fn access(&self) -> &Arc<AccessRules> {
        self.next_access.as_ref().unwrap_or(&self.access)
    }

    pub(super) fn access_mut(&mut self) -> &mut AccessRules {
        Arc::make_mut(self.next_access.get_or_insert_with(|| Arc::clone(&self.access)))
    }

    pub(super) fn admit_access(&mut self, bytes: usize, name: &str) -> Result<(), AccessError> {
        self.admit(StateKind::Access, bytes, name).map_err(|refusal| (refusal, STATE_IS_FULL.to_owned()))
    }

    /// Creates an ACL and returns whether it is new.
    ///
    /// # Errors
    /// `InvalidRequest` (S-871), or `PolicyViolation` at the limit.
    pub fn create_acl(&mut self, acl: &Acl) -> Result<bool, AccessError> {
        acl.check()?;
        if self.access().contains(acl) {
            return Ok(false);
        }
        let limit = self.limits.acls;
        if limit > 0 && self.access().acl_count() >= limit {
            return Err((Refusal::PolicyViolation, format!("The limit of {limit} ACLs (acl.max_acls) is reached.")));
        }
        self.admit_access(acl.bytes(), &acl.name)?;
        let acl = Arc::new(acl.clone());
        self.rows.put(RowKey::Acl(Arc::clone(&acl)), Some(RowValue::Acl));
        self.access_mut().insert_acl(acl);
        Ok(true)
    }

    /// Deletes an ACL and returns whether it existed.
    pub fn delete_acl(&mut self, acl: &Acl) -> bool {
        let acl = Arc::new(acl.clone());
        let exists = self.access().contains(&acl);
        if exists {
            self.access_mut().remove_acl(&acl);
            self.rows.put(RowKey::Acl(acl), None);
        }
        exists
    }

    /// Applies all changes of one user, or none. `fresh_secret` is stored if there is no secret yet.
    ///
    /// # Errors
    /// Those of A-372, except that each mechanism may be changed once. `PolicyViolation` at the limit.
    pub fn alter_user(&mut self, changes: &[&CredentialChange], fresh_secret: SaltSecret) -> Result<(), AccessError> {
        let mut mechanisms = SortedSet::new();
        if !changes.iter().all(|change| mechanisms.insert(change.mechanism)) {
            return Err((Refusal::DuplicateResource, "The same credential is changed more than once.".to_owned()));
        }
        changes.iter().try_for_each(|change| self.check_credential(change))?;
        for CredentialChange { user, mechanism, credential } in changes {
            let sizes = [self.access().credential(user, *mechanism), credential.as_ref()];
            let [before, after] = sizes.map(|credential| credential.map_or(0, |credential| credential.bytes(user)));
            self.admit_access(after.saturating_sub(before), user)?;
        }
        if self.access().secret().is_empty() {
            self.rows.put(RowKey::SaltSecret, Some(RowValue::SaltSecret(fresh_secret)));
            self.access_mut().set_secret(Some(fresh_secret));
        }
        for CredentialChange { user, mechanism, credential } in changes {
            self.rows.put(RowKey::Credential(user.clone(), *mechanism), credential.clone().map(RowValue::Credential));
            self.access_mut().set_credential(user, *mechanism, credential.clone());
        }
        Ok(())
    }

    pub fn store_declared_access(&mut self, declared: &DeclaredAccess) {
        self.rows.put(RowKey::DeclaredAccess, Some(RowValue::DeclaredAccess(declared.clone())));
        self.access_mut().declared = declared.clone();
    }

    pub fn store_lifetimes(&mut self, lifetimes: &SortedMap<String, String>) {
        for (key, value) in lifetimes {
            self.rows.put(RowKey::Lifetime(key.clone()), Some(RowValue::Lifetime(value.clone())));
        }
        Arc::make_mut(&mut self.access_mut().lifetimes).extend(lifetimes.clone());
    }

    fn check_credential(&self, change: &CredentialChange) -> Result<(), AccessError> {
        change.check()?;
        let access = self.access();
        let limit = self.limits.users;
        if change.credential.is_none() && access.credential(&change.user, change.mechanism).is_none() {
            return Err((Refusal::ResourceNotFound, "The user has no such credential.".to_owned()));
        }
        let is_new = access.credentials(&change.user).next().is_none();
        if is_new && limit > 0 && access.user_count() >= limit {
            return Err((Refusal::PolicyViolation, format!("The limit of {limit} users (sasl.max_users) is reached.")));
        }
        Ok(())
    }
}

/// Lists each ACL under every filter of a DeleteAcls that matches it (S-875). Returns `None` if there are too many broad
/// filters. A single filter always passes.
pub fn select_acls(access: &AccessRules, filters: &[AclFilter]) -> Option<Vec<Vec<Acl>>> {
    let mut comparisons_left = access.acl_count().saturating_add(EXTRA_COMPARISONS);
    let mut matches_left = access.acl_count().saturating_add(EXTRA_MATCHES);
    let one = |filter: &AclFilter| {
        let mut matched = Vec::new();
        for acl in access.candidates(filter) {
            comparisons_left = comparisons_left.checked_sub(1)?;
            if filter.matches(acl) {
                matches_left = matches_left.checked_sub(1)?;
                matched.push(acl.clone());
            }
        }
        Some(matched)
    };
    filters.iter().map(one).collect()
}
