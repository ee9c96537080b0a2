//! Which users and ACLs a restore takes back in time. Access that was revoked must not return unnoticed.

use oncelog_engine::access::{AccessRules, Acl};

/// How the restored state differs from the latest one.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccessChanges {
    pub revived_users: Vec<String>,
    /// The users whose earlier password is valid again.
    pub earlier_passwords: Vec<String>,
    pub removed_users: Vec<String>,
    pub revived_acls: Vec<Acl>,
    pub removed_acls: Vec<Acl>,
    /// All that the restored state has. No state shows which of them were revoked in a time that is lost.
    pub users: Vec<String>,
    pub acls: Vec<Acl>,
}

impl AccessChanges {
    pub(super) fn between(restored: &AccessRules, latest: &AccessRules) -> Self {
        let mut changes = Self::default();
        for user in restored.users() {
            let is_current = |(mechanism, credential)| latest.credential(user, mechanism) == Some(credential);
            if latest.credentials(user).next().is_none() {
                changes.revived_users.push(user.to_owned());
            } else if !restored.credentials(user).all(is_current) {
                changes.earlier_passwords.push(user.to_owned());
            }
            changes.users.push(user.to_owned());
        }
        let is_removed = |user: &&str| restored.credentials(user).next().is_none();
        changes.removed_users = latest.users().filter(is_removed).map(str::to_owned).collect();
        changes.revived_acls = restored.acls().filter(|acl| !latest.contains(acl)).cloned().collect();
        changes.removed_acls = latest.acls().filter(|acl| !restored.contains(acl)).cloned().collect();
        changes.acls = restored.acls().cloned().collect();
        changes
    }
}

#[cfg(test)]
mod tests {
    use oncelog_engine::access::{Operation, PatternType, Permission, ResourceType, ScramCredential, ScramMechanism};

    use super::{AccessChanges, AccessRules, Acl};

    fn acl(permission: Permission) -> Acl {
        Acl {
            resource_type: ResourceType::Topic,
            pattern: PatternType::Literal,
            name: "payments".to_owned(),
            principal: "User:kept".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Write,
            permission,
        }
    }

    fn access(permission: Permission, users: &[(&str, ScramMechanism, u8)]) -> AccessRules {
        let credential =
            |key| ScramCredential { iterations: 4_096, salt: vec![1], stored_key: vec![key], server_key: vec![key] };
        let users = users.iter().map(|(user, mechanism, key)| ((*user).to_owned(), *mechanism, credential(*key)));
        AccessRules::of([acl(permission)], users)
    }

    #[test]
    fn all_access_that_a_restore_changes_is_named() {
        use ScramMechanism::{Sha256, Sha512};
        let both = [("kept", Sha256, 1), ("narrowed", Sha512, 1)];
        let earlier = [("deleted", Sha256, 1), ("leaked", Sha256, 1), ("narrowed", Sha256, 1)];
        let later = [("leaked", Sha256, 2), ("new", Sha256, 1)];
        let restored = access(Permission::Allow, &[both.as_slice(), &earlier].concat());
        let latest = access(Permission::Deny, &[both.as_slice(), &later].concat());
        let changes = AccessChanges::between(&restored, &latest);
        assert_eq!(changes.revived_users, ["deleted"]);
        assert_eq!(changes.earlier_passwords, ["leaked", "narrowed"]);
        assert_eq!(changes.removed_users, ["new"]);
        assert_eq!(changes.revived_acls, [acl(Permission::Allow)]);
        assert_eq!(changes.removed_acls, [acl(Permission::Deny)]);
        let unchanged = AccessChanges { users: changes.users, acls: changes.acls, ..AccessChanges::default() };
        assert_eq!(AccessChanges::between(&restored, &restored), unchanged);
    }
}
