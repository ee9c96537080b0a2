//! `oncelog acl`: ACLs on any Kafka broker, written as in the setting `acls`.

use std::io;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use oncelog_client::codes::SECURITY_DISABLED;
use oncelog_client::{ClientError, ClusterClient};
use oncelog_config::{DeclaredAcl, Utf8Reader};

use super::broker::BrokerArgs;
use super::table;

const RULES: &str = "\
A rule is: allow|deny PRINCIPAL OPERATIONS topic|group|transactional-id NAME [from ADDRESS], or cluster without a name.
NAME* is a prefix, and * is every name:
  oncelog acl add allow alice Read,Write topic 'orders-*'
  oncelog acl add allow alice Write transactional-id shop
  oncelog acl remove deny bob All cluster from 10.0.0.7";

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(after_help = RULES)]
pub(crate) struct Acls {
    /// Print JSON
    #[arg(long, short = 'J', global = true)]
    pub json: bool,
    #[command(flatten)]
    pub broker: BrokerArgs,
    #[command(subcommand)]
    pub subcommand: Option<AclCommand>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub(crate) enum AclCommand {
    /// List ACLs, one rule per line (default)
    #[command(alias = "ls")]
    List {
        /// List only the ACLs of this principal
        #[arg(long)]
        principal: Option<String>,
    },
    /// Add the ACLs of a rule
    #[command(alias = "create")]
    Add(Rule),
    /// Remove the ACLs that match a rule exactly
    #[command(aliases = ["delete", "rm"])]
    Remove(Rule),
}

/// A rule as the shell passes it.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(after_help = RULES)]
pub(crate) struct Rule {
    /// One rule as separate words, several rules in one quoted argument, or - to read rules from standard input
    #[arg(value_name = "RULE", required = true)]
    pub words: Vec<String>,
}

impl Rule {
    fn acls(&self) -> Result<Vec<DeclaredAcl>, String> {
        let acls = if self.words == ["-"] {
            let text = io::read_to_string(Utf8Reader::new(io::stdin().lock()));
            let text = text.map_err(|error| format!("standard input cannot be read: {error}"))?;
            DeclaredAcl::read_arguments(&[text])?
        } else {
            DeclaredAcl::read_arguments(&self.words)?
        };
        if acls.is_empty() { Err("the rule is empty".to_owned()) } else { Ok(acls) }
    }
}

impl Acls {
    /// Runs the command and returns its output.
    pub(crate) fn run(&self) -> Result<String, String> {
        let (action, acls) = match &self.subcommand {
            None => return self.list(None),
            Some(AclCommand::List { principal }) => return self.list(principal.as_deref()),
            Some(AclCommand::Add(rule)) => {
                let acls = rule.acls()?;
                acls.iter().try_for_each(DeclaredAcl::check)?;
                self.broker.change(async |cluster| add(cluster, &acls).await)?;
                ("added", acls)
            }
            Some(AclCommand::Remove(rule)) => {
                let acls = rule.acls()?;
                self.broker.change(async |cluster| remove(cluster, &acls).await)?;
                ("removed", acls)
            }
        };
        if self.json {
            return table::json(&json!({"action": action, "acls": rows(&acls)}));
        }
        Ok(acls.iter().map(|acl| format!("{action}: {}", line(acl))).collect())
    }

    fn list(&self, principal: Option<&str>) -> Result<String, String> {
        let principal = principal.map(DeclaredAcl::principal);
        let mut acls =
            self.broker.with_cluster(async |cluster| cluster.acls(principal.as_deref()).await.map_err(explained))?;
        acls.sort_by(|a, b| (&a.principal, a).cmp(&(&b.principal, b)));
        let acls: Vec<_> = acls.into_iter().map(DeclaredAcl).collect();
        if self.json {
            return table::json(&rows(&acls));
        }
        Ok(if acls.is_empty() { "there are no ACLs\n".to_owned() } else { acls.iter().map(line).collect() })
    }
}

/// Adds Deny rules first, so that no intermediate state allows more than the final one.
async fn add(cluster: &mut ClusterClient, acls: &[DeclaredAcl]) -> Result<(), String> {
    let mut acls = acls.to_vec();
    acls.sort_by_key(|acl| acl.0.permission);
    for acl in acls {
        cluster.create_acl(&acl.0).await.map_err(|why| format!("`{acl}` is not added: {}", explained(why)))?;
    }
    Ok(())
}

/// A missing ACL is an error, because another ACL may still grant the access that the user wants to revoke.
async fn remove(cluster: &mut ClusterClient, acls: &[DeclaredAcl]) -> Result<(), String> {
    let mut absent = Vec::new();
    for acl in acls {
        if !cluster.delete_acl(&acl.0).await.map_err(|why| format!("`{acl}` is not removed: {}", explained(why)))? {
            absent.push(format!("`{acl}`"));
        }
    }
    if absent.is_empty() {
        return Ok(());
    }
    let rest = if absent.len() < acls.len() { ", but the rest is removed" } else { "" };
    Err(format!("there is no ACL {}{rest}: `oncelog acl list` lists the existing ACLs", absent.join(" or ")))
}

fn explained(failure: ClientError) -> String {
    let hint =
        if failure.code() == Some(SECURITY_DISABLED) { "; start the broker with acl.enabled = true" } else { "" };
    format!("{failure}{hint}")
}

fn line(acl: &DeclaredAcl) -> String {
    format!("{acl}\n")
}

fn rows(acls: &[DeclaredAcl]) -> Vec<Value> {
    let row = |DeclaredAcl(acl): &DeclaredAcl| {
        json!({
            "permission": acl.permission.name(), "principal": acl.principal, "operation": acl.operation.name(),
            "resource_type": acl.resource_type.name(), "pattern": acl.pattern.name(), "name": acl.name, "host": acl.host,
        })
    };
    acls.iter().map(row).collect()
}
