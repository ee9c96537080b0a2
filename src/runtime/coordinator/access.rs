//! The steps that change ACLs and credentials.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{AfterCommit, Coordinator, CoordinatorTurn, Effects, FlushLevel};
use crate::engine::ReplyTo;
use crate::engine::access::{Access, Acl, CredentialChange, Principal, SaltSecret};
use crate::runtime::access::AccessChange;
use crate::runtime::events::Event;
use crate::runtime::messages::{Outgoing, Reply};

impl Coordinator {
    /// The audit lines are written by the owner, so a client that disconnects before the answer cannot avoid them.
    pub(super) fn change_access(&mut self, to: ReplyTo, by: &Principal, change: &AccessChange, effects: &mut Effects) {
        let mut audit =
            |change| effects.after_commit.push(AfterCommit::Emit(Event::AccessChanged { by: by.clone(), change }));
        let answer = match change {
            AccessChange::CreateAcls(acls) => self.create_acls(acls, audit),
            AccessChange::DeleteAcls(filters) => {
                let matched = self.state.delete_acls(filters);
                let deleted: BTreeSet<&Acl> = matched.iter().flatten().flatten().collect();
                deleted.into_iter().for_each(|acl| audit(format!("ACL deleted: {acl}")));
                matched.map_or_else(Reply::Refused, Reply::AclsDeleted)
            }
            AccessChange::AlterCredentials(changes, secret) => self.alter_users(changes, *secret, audit),
        };
        effects.reply(to, answer);
    }

    /// Publishes the snapshot ahead of the turn's answers if it has changed. It waits for the disk even with relaxed
    /// durability, because a power cut must not bring back a right or a password that was revoked.
    pub(super) fn publish_access(&self, before: &Arc<Access>, turn: &mut CoordinatorTurn) {
        if !Arc::ptr_eq(before, self.state.access()) {
            turn.needs = FlushLevel::Disk;
            turn.held.push(Outgoing::Access(Arc::clone(self.state.access())));
        }
    }

    fn create_acls(&mut self, acls: &[Acl], mut audit: impl FnMut(String)) -> Reply {
        let results = acls.iter().map(|acl| {
            if self.state.create_acl(acl)? {
                audit(format!("ACL created: {acl}"));
            }
            Ok(())
        });
        Reply::AclsCreated(results.collect())
    }

    fn alter_users(
        &mut self,
        changes: &[CredentialChange],
        secret: SaltSecret,
        mut audit: impl FnMut(String),
    ) -> Reply {
        let mut by_user: BTreeMap<&str, Vec<&CredentialChange>> = BTreeMap::new();
        changes.iter().for_each(|change| by_user.entry(&change.user).or_default().push(change));
        let results = by_user.into_iter().map(|(user, changes)| {
            let result = self.state.alter_user(&changes, secret);
            for change in changes.iter().filter(|_| result.is_ok()) {
                let verb = if change.credential.is_some() { "set" } else { "deleted" };
                audit(format!("credential {verb}: {} of user {user:?}", change.mechanism));
            }
            (user.to_owned(), result)
        });
        Reply::UsersAltered(results.collect())
    }
}
