//! Creates development certificates and the declared users and ACLs before clients are served. A change that cannot be
//! stored is an error, because it may have been meant to revoke access.

use oncelog_auth::{dev_certs, scram};
use oncelog_config::{Config, DeclaredAcl};
use oncelog_engine::access::{AclFilter, CredentialChange, Permission, ScramMechanism};
use oncelog_engine::{Refusal, SortedSet};
use oncelog_runtime::audit::ChangeAuthor;
use oncelog_runtime::broker::Broker;
use oncelog_runtime::policy::withdrawn;

use super::StartError;

/// How many undeclared users or ACLs the log names.
const NAMED: usize = 20;

/// Creates the development certificates if they are enabled.
pub(super) fn certificates(config: &Config) -> Result<(), StartError> {
    if config.dev_certs.is_some() {
        let written = dev_certs::ensure(&config.data_dir, &dev_certs::hosts(config)).map_err(StartError)?;
        tracing::info!(?written, "development certificates are used: clients must trust certs/ca.crt of data_dir");
    }
    Ok(())
}

/// Finds the users and ACLs that can never be stored.
pub(super) fn check_each(config: &Config) -> Result<(), StartError> {
    for user in &config.users {
        let change = CredentialChange { user: user.name.clone(), mechanism: ScramMechanism::Sha256, credential: None };
        change.check().map_err(|(_, why)| unusable_user(&user.name, &why))?;
    }
    config.acls.iter().try_for_each(|acl| acl.0.check().map_err(|(_, why)| unusable_acl(acl, &why)))
}

/// Also finds the declarations that would stop the first startup.
pub(super) fn check(config: &Config) -> Result<(), StartError> {
    check_each(config)?;
    let acls: SortedSet<String> = config.acls.iter().map(ToString::to_string).collect();
    let counts = [
        (config.users.len(), config.sasl.max_users, "sasl.max_users"),
        (acls.len(), config.acl.max_acls, "acl.max_acls"),
    ];
    match counts.into_iter().find(|(declared, most, _)| declared > most) {
        Some((declared, most, key)) => {
            Err(StartError(format!("{declared} are declared, but {key} is {most}: raise it")))
        }
        None => Ok(()),
    }
}

fn unusable_user(user: &str, why: &str) -> StartError {
    StartError(format!("the user {user:?} cannot be set as declared: {why}"))
}

fn unusable_acl(acl: &DeclaredAcl, why: &str) -> StartError {
    StartError(format!("acls declares `{acl}`, which cannot be stored: {why}"))
}

/// A lost setting must not open the broker to everybody.
pub(super) fn refuse_unenforced(broker: &Broker, config: &Config) -> Result<(), StartError> {
    let count = broker.access().acl_count();
    if count == 0 || config.acl.enabled || config.given.contains("acl.enabled") || config.cluster.relax_acls {
        return Ok(());
    }
    Err(StartError(format!(
        "ACLs are stored ({count}) and would not be enforced, so clients could do everything: set acl.enabled = true, \
         or acl.enabled = false if you mean that"
    )))
}

/// Stores the differences from the declaration, or as many as it can. An unchanged declaration writes nothing.
pub(super) async fn declare(broker: &Broker, config: &Config) -> Result<(), StartError> {
    let removed = withdraw(broker, config).await;
    let users = declare_users(broker, config).await;
    let acls = declare_acls(broker, config).await;
    warn_of_undeclared(broker, config);
    removed.and(users).and(acls)
}

async fn declare_users(broker: &Broker, config: &Config) -> Result<(), StartError> {
    let access = broker.access();
    let mut changes = Vec::new();
    for user in &config.users {
        let password = user.password.expose().as_bytes();
        for &mechanism in ScramMechanism::ALL {
            if !access
                .credential(&user.name, mechanism)
                .is_some_and(|stored| scram::matches(mechanism, stored, password))
            {
                let credential = Some(scram::credential(mechanism, password, scram::DEFAULT_ITERATIONS));
                changes.push(CredentialChange { user: user.name.clone(), mechanism, credential });
            }
        }
    }
    alter(broker, changes).await
}

async fn declare_acls(broker: &Broker, config: &Config) -> Result<(), StartError> {
    let access = broker.access();
    let mut missing: Vec<_> = config.acls.iter().filter(|acl| !access.contains(&acl.0)).collect();
    // If the limit is reached on the way, nothing is allowed that a missing rule was to deny.
    missing.sort_by_key(|acl| acl.0.permission != Permission::Deny);
    if !missing.is_empty() {
        let created = broker
            .create_acls(&ChangeAuthor::settings(), missing.iter().map(|acl| acl.0.clone()).collect())
            .await
            .map_err(unstored)?;
        for (acl, result) in missing.iter().zip(created) {
            result.map_err(|(_, why)| unusable_acl(acl, &why))?;
        }
    }
    if !config.acl.enabled && broker.access().acls().next().is_some() {
        tracing::warn!("ACLs are stored but not enforced, so clients may do everything: set acl.enabled = true");
    }
    Ok(())
}

/// An operator who declares users and ACLs may assume that no others exist.
fn warn_of_undeclared(broker: &Broker, config: &Config) {
    let access = broker.access();
    let names: SortedSet<_> = config.users.iter().map(|user| user.name.as_str()).collect();
    let rules: SortedSet<_> = config.acls.iter().map(|acl| &acl.0).collect();
    let users: Vec<_> = access.users().filter(|user| !names.contains(user)).collect();
    let acls: Vec<_> = access.acls().filter(|acl| !rules.contains(acl)).collect();
    if !names.is_empty() && !users.is_empty() {
        let first: Vec<_> = users.iter().take(NAMED).collect();
        tracing::warn!(
            count = users.len(),
            ?first,
            "users that are not declared stay, unless remove_undeclared is set"
        );
    }
    if !rules.is_empty() && !acls.is_empty() {
        let first: Vec<_> = acls.iter().take(NAMED).map(|acl| DeclaredAcl((*acl).clone()).to_string()).collect();
        tracing::warn!(count = acls.len(), ?first, "ACLs that are not declared stay, unless remove_undeclared is set");
    }
}

/// Deletes the users and ACLs that the settings no longer declare, and stores which they declare now.
async fn withdraw(broker: &Broker, config: &Config) -> Result<(), StartError> {
    let access = broker.access();
    let (users, acls) = withdrawn(&access, config);
    if !acls.is_empty() {
        broker
            .delete_acls(&ChangeAuthor::settings(), acls.into_iter().map(AclFilter::exactly).collect())
            .await
            .map_err(unstored)?;
    }
    let mut deletions = Vec::new();
    for user in users {
        let deletion = |(mechanism, _)| CredentialChange { user: user.to_owned(), mechanism, credential: None };
        deletions.extend(access.credentials(user).map(deletion));
    }
    alter(broker, deletions).await?;
    broker.store_declared_access(config).await.map_err(unstored)
}

async fn alter(broker: &Broker, changes: Vec<CredentialChange>) -> Result<(), StartError> {
    if !changes.is_empty() {
        for (user, result) in broker.alter_credentials(&ChangeAuthor::settings(), changes).await.map_err(unstored)? {
            result.map_err(|(_, why)| unusable_user(&user, &why))?;
        }
    }
    Ok(())
}

fn unstored(refusal: Refusal) -> StartError {
    StartError(format!("the declared users and ACLs cannot be stored: {refusal:?}"))
}
