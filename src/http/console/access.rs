//! Users and rules. A rule stands for the ACLs that differ only in their operation.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};

use oncelog_auth::scram::{DEFAULT_ITERATIONS, credential};
use oncelog_config::DeclaredAcl;
use oncelog_engine::access::{
    AccessError, Acl, AclFilter, CredentialChange, Operation, PatternType, Permission, Principal, ResourceType,
    ScramMechanism,
};
use oncelog_engine::{Refusal, SortedMap};
use oncelog_runtime::audit::ChangeAuthor;

use super::{ApiError, ApiResult, Console};
use crate::caller::resource_words;
use crate::parameters::Listing;
use crate::routes::{Audit, CONSOLE, HttpRoute, change, read};

const MAX_PASSWORD_BYTES: usize = 1_024;

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE.get("/v1/access", |console, caller, _, given| {
        let listing = given.listing()?;
        let list = async move { console.blocking(move |console| console.get_access(&listing)).await? };
        read(caller.needs_on_cluster(Operation::Describe), list)
    }),
    CONSOLE.on("PUT", "/v1/users/{user}", |console, caller, [user, ..], sent| {
        // The parser's own message could quote the password.
        let new: NewPassword = sent.json().map_err(|_| ApiError::invalid("The body needs the string password."))?;
        let allowed = caller.needs_on_cluster(Operation::Alter);
        change(Audit::of_refusal("set password", user), allowed, console.set_password(user, new.password, sent.author))
    }),
    CONSOLE.on("DELETE", "/v1/users/{user}", |console, caller, [user, ..], sent| {
        sent.no_fields()?;
        let allowed = caller.needs_on_cluster(Operation::Alter);
        change(Audit::of_refusal("remove user", user), allowed, console.remove_user(user, sent.author))
    }),
    CONSOLE.on("POST", "/v1/rules", |console, caller, _, sent| {
        let rule: Rule = sent.json()?;
        change(rule.audit("add rule"), caller.needs_on_cluster(Operation::Alter), console.add_rule(rule, sent.author))
    }),
    CONSOLE.on("DELETE", "/v1/rules", |console, caller, _, sent| {
        let rule: Rule = sent.json()?;
        change(
            rule.audit("remove rule"),
            caller.needs_on_cluster(Operation::Alter),
            console.remove_rule(rule, sent.author),
        )
    }),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewPassword {
    password: String,
}

/// ACLs that differ only in their operation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Rule {
    principal: String,
    allow: bool,
    operations: Vec<String>,
    resource: String,
    pattern: String,
    name: String,
    host: String,
}

impl Rule {
    fn audit(&self, action: &'static str) -> Audit {
        let Self { principal, allow, operations, resource, pattern, name, host } = self;
        let permission = if *allow { "allow" } else { "deny" };
        let operations = operations.join(",");
        Audit::of_refusal(action, principal)
            .details(&format!("{permission} {operations} on {pattern} {resource} {name} from {host}"))
    }
}

impl Console {
    /// Lists the users and rules whose user name starts with `prefix`. There may be very many ACLs, so call it on a
    /// blocking thread.
    fn get_access(&self, Listing { prefix, limit }: &Listing) -> ApiResult {
        let config = &self.ops.config;
        let access = self.broker.access();
        if !config.is_secured() {
            return self.reply(json!({ "users": null, "rules": null }));
        }
        let mut rules = SortedMap::<_, Vec<&str>>::new();
        let mut counts = SortedMap::<&str, usize>::new();
        for acl in
            access.acls().filter(|acl| acl.principal.split_once(':').is_some_and(|(_, name)| name.starts_with(prefix)))
        {
            let key = (&acl.principal, acl.resource_type, &acl.name, acl.pattern, acl.permission, &acl.host);
            let operations = rules.entry(key).or_default();
            *counts.entry(&acl.principal).or_default() += usize::from(operations.is_empty());
            operations.push(acl.operation.name());
        }
        let views = rules.iter().take(*limit).map(|((principal, kind, name, pattern, permission, host), operations)| {
            json!({
                "principal": principal, "allow": *permission == Permission::Allow, "operations": operations,
                "resource": resource_words(*kind), "pattern": pattern.name().to_lowercase(), "name": name, "host": host,
            })
        });
        let names: Vec<&str> = access.users().filter(|name| name.starts_with(prefix)).collect();
        let users = names.iter().take(*limit).map(|name| {
            json!({
                "name": name,
                "mechanisms": access.credentials(name).map(|(mechanism, _)| mechanism.name()).collect::<Value>(),
                "rules": counts.get(Principal::user(name).as_str()).unwrap_or(&0),
                "declared": config.users.iter().any(|user| user.name == *name),
            })
        });
        self.reply(json!({
            "users": users.collect::<Value>(),
            "total_users": names.len(),
            "rules": config.acl.enabled.then(|| views.collect::<Value>()),
            "total_rules": rules.len(),
            "super_users": config.acl.super_users,
            "allow_everyone_if_no_acl_found": config.acl.allow_everyone_if_no_acl_found,
        }))
    }

    async fn set_password(self: &Arc<Self>, user: &str, password: String, by: &ChangeAuthor) -> ApiResult {
        if !(1..=MAX_PASSWORD_BYTES).contains(&password.len()) {
            return Err(ApiError::invalid("A password has between 1 and 1,024 bytes."));
        } else if (user == "*" || user.trim() != user) && self.broker.access().credentials(user).next().is_none() {
            return Err(ApiError::invalid(
                "A user's name cannot begin or end with a space, or be *, which means everyone in a rule.",
            ));
        }
        let user = user.to_owned();
        let changes = ScramMechanism::ALL.iter().map(move |mechanism| CredentialChange {
            user: user.clone(),
            mechanism: *mechanism,
            credential: Some(credential(*mechanism, password.as_bytes(), DEFAULT_ITERATIONS)),
        });
        self.alter_user(self.blocking(|_| changes.collect()).await?, by).await
    }

    async fn remove_user(&self, user: &str, by: &ChangeAuthor) -> ApiResult {
        let removal = |(mechanism, _)| CredentialChange { user: user.to_owned(), mechanism, credential: None };
        let access = self.broker.access();
        let changes: Vec<_> = access.credentials(user).map(removal).collect();
        if changes.is_empty() {
            return Err(ApiError::unknown(format!("There is no user {user}.")));
        }
        self.alter_user(changes, by).await
    }

    async fn alter_user(&self, changes: Vec<CredentialChange>, by: &ChangeAuthor) -> ApiResult {
        if !self.ops.config.is_secured() {
            return Err(ApiError::conflict("This broker asks for no password, so users cannot be changed here."));
        }
        self.broker
            .alter_credentials(by, changes)
            .await?
            .into_iter()
            .try_for_each(|(_, result)| result.map_err(refused))?;
        self.done()
    }

    async fn add_rule(&self, rule: Rule, by: &ChangeAuthor) -> ApiResult {
        let acls = self.acls_of(&rule)?;
        let checked = acls.iter().try_for_each(|acl| DeclaredAcl(acl.clone()).check());
        checked.map_err(|why| ApiError::invalid(format!("The rule is not added: {}.", why.trim_end_matches('.'))))?;
        self.broker.create_acls(by, acls).await?.into_iter().try_for_each(|result| result.map_err(refused))?;
        self.done()
    }

    async fn remove_rule(&self, rule: Rule, by: &ChangeAuthor) -> ApiResult {
        let filters = self.acls_of(&rule)?.iter().map(AclFilter::exactly).collect();
        if self.broker.delete_acls(by, filters).await?.iter().all(Vec::is_empty) {
            return Err(ApiError::unknown("There is no such rule."));
        }
        self.done()
    }

    fn acls_of(&self, rule: &Rule) -> Result<Vec<Acl>, ApiError> {
        if !self.broker.reader().authorizes() {
            return Err(ApiError::conflict("This broker has no rules: acl.enabled is not set."));
        } else if !(1..=Operation::ALL.len()).contains(&rule.operations.len()) {
            return Err(ApiError::invalid("Name at least one operation, and each only once."));
        }
        let unknown = |what: &str, word: &str| ApiError::invalid(format!("There is no {what} {word:?}."));
        let resource_type = ResourceType::parse(&rule.resource.replace(' ', ""));
        let acl = |operation: &String| {
            Ok(Acl {
                resource_type: resource_type.ok_or_else(|| unknown("resource type", &rule.resource))?,
                pattern: PatternType::parse(&rule.pattern).ok_or_else(|| unknown("pattern type", &rule.pattern))?,
                name: rule.name.clone(),
                principal: rule.principal.clone(),
                host: rule.host.clone(),
                operation: Operation::parse(operation).ok_or_else(|| unknown("operation", operation))?,
                permission: if rule.allow { Permission::Allow } else { Permission::Deny },
            })
        };
        rule.operations.iter().map(acl).collect()
    }
}

pub(super) fn refused((refusal, message): AccessError) -> ApiError {
    if refusal == Refusal::PolicyViolation { ApiError::conflict(message) } else { ApiError::invalid(message) }
}
