//! The [`Broker`] methods that read and change ACLs and credentials.
//!
//! A change checks no permission: `by` only names its author in the audit log. When the call returns, the change is on
//! disk and in force, in a cluster on every broker. It fails with `KafkaStorageError` if the disk is full, and with `RequestTimedOut` at shutdown, in
//! which case the outcome is unknown.

use crate::messages::{AccessChange, AlteredUsers};
use oncelog_engine::access::{AccessError, Acl, AclFilter, CredentialChange, Permission, SaltSecret};
use oncelog_engine::coordinator::access::select_acls;
use oncelog_engine::{Refusal, SortedSet};

use crate::audit::ChangeAuthor;
use crate::broker::{Broker, expect_reply};
use crate::messages::{Command, Reply};
use crate::waiting::futures::blocking;

/// One commit deletes about this much, by [`Acl::bytes`], so that transactions can commit in between.
const BYTES_PER_TURN: usize = 256 << 10;

impl Broker {
    /// Creates ACLs in one commit, and returns a result for each. An ACL that already exists is not an error.
    pub async fn create_acls(
        &self,
        by: &ChangeAuthor,
        acls: Vec<Acl>,
    ) -> Result<Vec<Result<(), AccessError>>, Refusal> {
        expect_reply!(Reply::AclsCreated, self.change_access(by, AccessChange::CreateAcls(acls)).await?)
    }

    /// Deletes ACLs, and returns those that each filter matched. Too many broad filters are a `PolicyViolation`. Those
    /// that deny go last, so that a deletion that takes several commits allows nothing meanwhile that it should not.
    pub async fn delete_acls(&self, by: &ChangeAuthor, filters: Vec<AclFilter>) -> Result<Vec<Vec<Acl>>, Refusal> {
        let access = self.access();
        let selected = blocking(move || select_acls(&access, &filters)).await.map_err(|_| Refusal::RequestTimedOut)?;
        let matched = selected.ok_or(Refusal::PolicyViolation)?;
        for some in in_turns(&matched) {
            self.change_access(by, AccessChange::DeleteAcls(some.into_iter().cloned().collect())).await?;
        }
        Ok(matched)
    }

    /// Sets and deletes credentials in one commit. The changes of one user succeed or fail together.
    pub async fn alter_credentials(
        &self,
        by: &ChangeAuthor,
        changes: Vec<CredentialChange>,
    ) -> Result<AlteredUsers, Refusal> {
        expect_reply!(
            Reply::UsersAltered,
            self.change_access(by, AccessChange::AlterCredentials(changes, new_secret())).await?
        )
    }

    /// Admin clients do not expect a coordinator's error from these requests.
    pub(crate) async fn change_access(&self, by: &ChangeAuthor, change: AccessChange) -> Result<Reply, Refusal> {
        let reply = self.request(Command::ChangeAccess(change).by(Some(by))).await;
        let reply = reply
            .map_err(|refusal| if refusal == Refusal::NotCoordinator { Refusal::RequestTimedOut } else { refusal })?;
        if Box::pin(self.await_rules_in_force()).await { Ok(reply) } else { Err(Refusal::RequestTimedOut) }
    }
}

/// Splits the distinct ACLs into commits, with those that deny at the end.
fn in_turns(matched: &[Vec<Acl>]) -> Vec<Vec<&Acl>> {
    let ordered: SortedSet<_> = matched.iter().flatten().map(|acl| (acl.permission == Permission::Deny, acl)).collect();
    let mut turns = Vec::<Vec<&Acl>>::new();
    let mut bytes = 0_usize;
    for (_, acl) in ordered {
        match turns.last_mut() {
            Some(turn) if bytes < BYTES_PER_TURN => turn.push(acl),
            Some(_) | None => {
                turns.push(vec![acl]);
                bytes = 0;
            }
        }
        bytes = bytes.saturating_add(acl.bytes());
    }
    turns
}

/// Two random UUIDs hold 244 bits from the system's generator.
fn new_secret() -> SaltSecret {
    let mut secret = [0; 32];
    secret.chunks_exact_mut(16).for_each(|half| half.copy_from_slice(uuid::Uuid::new_v4().as_bytes()));
    SaltSecret(secret)
}

#[cfg(test)]
mod tests {
    use oncelog_engine::access::samples::acl;

    use super::*;

    #[test]
    fn a_large_deletion_takes_several_commits_and_ends_with_the_acls_that_deny() {
        for (count, commits) in [(0, 0), (1, 1), (300, 1), (3_000, 10)] {
            let pair =
                |number| ["deny", "allow"].map(|permission| acl(&format!("{permission} u Read topic t{number}")));
            let all: Vec<Acl> = (0..count).flat_map(pair).collect();
            let matched = [all.clone(), all];
            let turns = in_turns(&matched);
            assert_eq!((turns.len(), turns.concat().len()), (commits, 2 * count));
            assert!(turns.concat().is_sorted_by_key(|acl| acl.permission == Permission::Deny));
        }
    }
}
