//! `oncelog user`: SCRAM credentials, on any Kafka broker.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, value_parser};
use serde_json::json;

use oncelog_client::{ClientError, ClusterClient};
use oncelog_config::Secret;
use oncelog_engine::access::{MAX_ITERATIONS, MIN_ITERATIONS, ScramMechanism};

use super::broker::BrokerArgs;
use super::table::{self, done, escape, with_header};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct User {
    /// Print JSON
    #[arg(long, short = 'J', global = true)]
    pub json: bool,
    #[command(flatten)]
    pub broker: BrokerArgs,
    #[command(subcommand)]
    pub subcommand: Option<UserCommand>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub(crate) enum UserCommand {
    /// List the users that have a password (default)
    #[command(alias = "ls")]
    List,
    /// Add a user, or change its password
    #[command(aliases = ["add", "create"])]
    Set(NewPassword),
    /// Delete a user's password and keep its ACLs
    #[command(aliases = ["remove", "rm"])]
    Delete {
        /// The user's name
        #[arg(value_parser = name)]
        name: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct NewPassword {
    /// The user's name
    #[arg(value_parser = name)]
    pub name: String,
    /// Read the new password from FILE, not from standard input
    #[arg(long, value_name = "FILE")]
    pub new_password_file: Option<PathBuf>,
    /// Store the password only for SCRAM-SHA-256 or only for SCRAM-SHA-512, and delete the other mechanism's credential
    #[arg(long, value_name = "MECHANISM", value_parser = scram)]
    pub only: Option<ScramMechanism>,
    /// The number of PBKDF2 iterations
    #[arg(long, value_name = "N", default_value = "4096")]
    #[arg(value_parser = value_parser!(u16).range(i64::from(MIN_ITERATIONS)..=i64::from(MAX_ITERATIONS)))]
    pub iterations: u16,
}

impl User {
    /// Runs the command and returns its output.
    pub(crate) fn run(&self) -> Result<String, String> {
        match self.subcommand.as_ref().unwrap_or(&UserCommand::List) {
            UserCommand::List => self.broker.with_cluster(async |cluster| self.list(cluster).await),
            UserCommand::Set(new) => {
                let password = read_password(new.new_password_file.as_deref())?;
                self.broker
                    .change(async |cluster| new.store(cluster, &password).await.map_err(|why| why.to_string()))?;
                let sentence = format!("the password of {} is set", escape(&new.name));
                done(self.json, &json!({"user": new.name, "action": "set"}), &sentence)
            }
            UserCommand::Delete { name } => {
                self.broker.change(async |cluster| delete(cluster, name).await)?;
                let sentence = format!("user {} is deleted; its ACLs stay", escape(name));
                done(self.json, &json!({"user": name, "action": "deleted"}), &sentence)
            }
        }
    }

    async fn list(&self, cluster: &mut ClusterClient) -> Result<String, String> {
        let all = cluster.credentials().await.map_err(|failure| failure.to_string())?;
        if self.json {
            let rows =
                all.iter().map(|(user, hash, n)| json!({"user": user, "mechanism": hash.name(), "iterations": n}));
            return table::json(&rows.collect::<Vec<_>>());
        }
        if all.is_empty() {
            return Ok("there are no users\n".to_owned());
        }
        let rows =
            all.iter().map(|(user, hash, iterations)| vec![escape(user), hash.to_string(), iterations.to_string()]);
        Ok(with_header(&["USER", "MECHANISM", "ITERATIONS"], rows))
    }
}

impl NewPassword {
    /// A credential that is not replaced is deleted, or the old password would still work.
    async fn store(&self, cluster: &mut ClusterClient, password: &Secret) -> Result<(), ClientError> {
        let (kept, others): (Vec<ScramMechanism>, Vec<ScramMechanism>) =
            ScramMechanism::ALL.iter().partition(|hash| self.only.is_none_or(|only| only == **hash));
        for hash in kept {
            cluster.set_credential(&self.name, hash, password, self.iterations).await?;
        }
        for hash in others {
            cluster.delete_credential(&self.name, hash).await?;
        }
        Ok(())
    }
}

async fn delete(cluster: &mut ClusterClient, name: &str) -> Result<(), String> {
    let mut existed = false;
    for hash in ScramMechanism::ALL {
        existed |= cluster.delete_credential(name, *hash).await.map_err(|failure| failure.to_string())?;
    }
    if existed { Ok(()) } else { Err(format!("there is no user {name:?}")) }
}

fn read_password(file: Option<&Path>) -> Result<Secret, String> {
    const ADVICE: &str = "pipe the new password in, or give --new-password-file";
    if let Some(file) = file {
        return Secret::from_file(file);
    }
    if io::stdin().is_terminal() {
        return Err(format!("a terminal would show what you type: {ADVICE}"));
    }
    let text = io::read_to_string(io::stdin()).map_err(|error| format!("standard input cannot be read: {error}"))?;
    Secret::from_line(&text).map_err(|why| format!("standard input {why}: {ADVICE}"))
}

pub(super) fn name(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    Some(text.strip_prefix("User:").unwrap_or(text).to_owned()).filter(|name| !name.is_empty()).ok_or("write a name")
}

fn scram(text: &str) -> Result<ScramMechanism, &'static str> {
    ScramMechanism::parse(text).ok_or("write SCRAM-SHA-256 or SCRAM-SHA-512")
}
