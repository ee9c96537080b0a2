//! The command line: what can be written, and what is read from it.
//!
//! Each group of commands has a file, which holds its flags as `clap` reads them; what they say in `///` is their help.
//! [`settings`] has the flags that change the broker's settings.

mod acl;
mod backup;
mod broker;
mod completions;
mod credentials;
mod demo;
mod dev_certs;
mod doctor;
mod errors;
pub mod fault;
mod group;
mod reset;
mod settings;
mod table;
mod topic;
pub mod txn;
mod user;
pub(crate) mod values;
mod verify;

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::config::{ConfigError, Flags};

pub use acl::{AclCommand, Acls, Rule};
pub use backup::{Backup, Restore};
pub use completions::Completions;
pub use credentials::Credentials;
pub use demo::Demo;
pub use dev_certs::DevCerts;
pub use doctor::Doctor;
pub use fault::{Fault, FaultCommand};
pub use group::{Group, GroupCommand};
pub use reset::{Reset, ResetPosition, TopicArg};
pub use topic::{Topic, TopicCommand};
pub use txn::{Txn, TxnCommand};
pub use user::{NewPassword, User, UserCommand};
pub use verify::Verify;

const AFTER_HELP: &str = "\
Settings come from oncelog.toml, then the environment (ONCELOG_TOPICS__AUTO_CREATE is topics.auto_create), then flags.
`oncelog COMMAND --help` says more of a command.";

/// A Kafka-protocol broker whose heart is exactly-once transactions
#[derive(Debug, Parser)]
#[command(name = "oncelog", version, propagate_version = true, args_override_self = true, after_help = AFTER_HELP)]
struct CommandLine {
    #[command(subcommand)]
    command: Option<Command>,
}

/// What the program is asked to do.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum Command {
    /// Run the broker (when no command is given)
    Serve,
    /// Print every setting, its value and where it came from
    Config,
    /// Ask the broker at admin.bind whether it is ready; exit 0 if it is
    Healthcheck(Credentials),
    /// List, show, make, change and delete topics
    Topic(Topic),
    /// List and show groups with their lag; reset their offsets, delete them
    Group(Group),
    /// List users, set their passwords, delete them
    User(User),
    /// List, add and remove ACLs
    Acl(Acls),
    /// Make a CA, a server certificate and a client certificate for tests, in the data directory
    DevCerts(DevCerts),
    /// See a broker's transactions and who holds readers back; abort and fence
    Txn(Txn),
    /// Copy the data of a running broker, all as of one moment, to a new directory
    Backup(Backup),
    /// Put a backup into an empty directory, for a broker to be started on
    Restore(Restore),
    /// Have a broker for tests fail: time out, fence, lose answers, refuse; empty it
    Fault(Fault),
    /// Find out what clients of a broker are told, and whether they can connect there; exit 0 if they can
    Doctor(Doctor),
    /// Put a load on a broker that commits, aborts, hangs and is fenced, until it is told to stop
    Demo(Demo),
    /// Read a data directory or a backup whole, and say whether it is sound
    Verify(Verify),
    /// Print a script that completes commands and flags in your shell
    Completions(Completions),
    /// Print the version
    #[command(hide = true)]
    Version,
    /// Print how to use the program, or one of its commands.
    #[command(skip)]
    Help(String),
}

/// Commands that ask a broker from outside, as any client does, and read no settings.
const CLIENT_COMMANDS: &[&str] = &["doctor", "demo", "topic", "group", "user", "acl"];

/// Reads the command line, the program's own name left out.
///
/// # Errors
/// What is not understood, in one sentence.
pub fn parse(words: impl IntoIterator<Item = OsString>) -> Result<(Command, Flags), ConfigError> {
    let words = std::iter::once(OsString::from("oncelog")).chain(words);
    let matches = match grammar().try_get_matches_from(words) {
        Ok(matches) => matches,
        Err(help) if help.kind() == ErrorKind::DisplayHelp => {
            return Ok((Command::Help(help.to_string()), Flags::default()));
        }
        Err(version) if version.kind() == ErrorKind::DisplayVersion => {
            return Ok((Command::Version, Flags::default()));
        }
        Err(error) => return Err(errors::sentence(&error)),
    };
    let line = CommandLine::from_arg_matches(&matches).map_err(|error| errors::sentence(&error))?;
    let flags = settings::read(&matches);
    let name = matches.subcommand_name().filter(|name| CLIENT_COMMANDS.contains(name));
    match (name, line.command.unwrap_or(Command::Serve)) {
        (Some(name), _) if flags != Flags::default() => Err(ConfigError(format!(
            "oncelog {name} asks a broker from outside: it reads no settings, so --config, --data-dir and --set mean \
             nothing to it"
        ))),
        (_, Command::Txn(txn)) => Ok((Command::Txn(txn.with_states(&matches)), flags)),
        (_, command) => Ok((command, flags)),
    }
}

/// All that can be written.
fn grammar() -> clap::Command {
    let own = CommandLine::command().mut_subcommand("txn", txn::grammar);
    settings::add(own)
}

#[cfg(test)]
mod tests;
