//! The command line. It parses flags and prints results, and must leave the work to the crates below it.
//!
//! Each group of commands has one file or folder. `clap` prints the doc comments of its flags and subcommands as their help
//! texts. [`settings`] has the flags that override the broker's settings, and [`dispatch`] runs each command.

mod acl;
mod audit;
mod broker;
mod client_metrics;
mod clients;
mod cluster;
mod completions;
mod configure;
mod consume;
mod credentials;
mod demo;
mod dev_certs;
mod dispatch;
mod doctor;
mod errors;
mod fault;
mod group;
mod import;
mod log_level;
mod names;
mod produce;
mod question;
mod quota;
mod redrive;
mod reset;
mod retention;
mod run;
mod servers;
mod serving;
mod settings;
mod skipped;
mod storage;
mod stored_rules;
mod streaming;
mod table;
mod topic;
mod trace;
mod txn;
mod user;
mod values;

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use oncelog_config::{ConfigError, ConfigFlags, HostPort};

pub(crate) use credentials::Credentials;
pub use dispatch::main;
pub use serving::ProgramHooks;
use table::warn;

const AFTER_HELP: &str = "\
Settings come from oncelog.toml, then the environment (ONCELOG_TOPICS__AUTO_CREATE is topics.auto_create), then flags.
`oncelog COMMAND --help` describes a command.";

/// A Kafka-protocol broker built for exactly-once transactions
#[derive(Debug, Parser)]
#[command(name = "oncelog", version, propagate_version = true, args_override_self = true, after_help = AFTER_HELP)]
struct CommandLine {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub(crate) enum Command {
    /// Run the broker (default)
    Serve,
    /// Run a command, such as a test suite, against a temporary broker on free ports, with fault injection enabled
    Run(run::Run),
    /// Clean up after `oncelog run`
    #[command(hide = true)]
    RunCleanup,
    /// Print every setting, its value and where it came from
    Config,
    /// Check whether the broker is ready; exit 0 if it is
    Healthcheck {
        /// The broker's admin port (default: admin.bind)
        #[arg(long, value_name = "HOST:PORT", allow_hyphen_values = true, value_parser = values::admin)]
        admin: Option<HostPort>,
        #[command(flatten)]
        credentials: Credentials,
    },
    /// Write the lines of standard input to a topic, with or without a transaction
    Produce(produce::Produce),
    /// Print the records of a topic
    Consume(consume::Consume),
    /// List, show, create, configure and delete topics, and add partitions
    #[command(alias = "topics")]
    Topic(topic::Topic),
    /// List, show, audit, configure and delete groups, reset their offsets, and redrive dead-letter records
    #[command(aliases = ["groups", "consumer-groups"])]
    Group(group::Group),
    /// Follow a record through all services, forward or back
    Trace(trace::Trace),
    /// List users, set their passwords, delete them
    #[command(alias = "users")]
    User(user::User),
    /// List, add and remove ACLs
    #[command(alias = "acls")]
    Acl(acl::Acls),
    /// List, set and remove the quotas of users and client ids
    #[command(alias = "quotas")]
    Quota(quota::Quota),
    /// Create a CA, a server certificate and a client certificate for tests, in the data directory
    DevCerts(dev_certs::DevCerts),
    /// List transactions, find those that block consumers, abort them and fence producers
    #[command(alias = "transactions")]
    Txn(txn::Txn),
    /// List the connected clients, with their users, software and the topics that they write and read
    Clients(clients::Clients),
    /// Show the metrics that clients have pushed
    ClientMetrics(client_metrics::ClientMetrics),
    /// Show a running broker's log level, or change it for a limited time
    LogLevel(log_level::LogLevel),
    /// Write a consistent backup of a running broker to a new directory
    Backup(storage::Backup),
    /// Restore a backup into an empty data directory
    Restore(storage::Restore),
    /// Mark a data directory as restored from a snapshot or a copy, so that the next startup fences existing clients
    MarkRestored(storage::MarkRestored),
    /// Copy a running Kafka cluster into a data directory, with its offsets, groups, transactional ids, ACLs and quotas
    Import(import::Import),
    /// Inspect, upgrade and restore a high-availability cluster, and hand over its leadership
    Cluster(cluster::Cluster),
    /// Inject faults into a test broker: timeouts, fencing, lost responses, errors, a reset
    Fault(fault::Fault),
    /// Check that a broker's advertised addresses are reachable; exit 0 if they are
    Doctor(doctor::Doctor),
    /// Generate demo load with committed, aborted, hanging and fenced transactions
    Demo(demo::Demo),
    /// Check a data directory or a backup for corruption
    Verify(storage::Verify),
    /// Repair the damaged logs of a stopped broker, from a backup or by accepting the loss of the damaged records
    Repair(storage::Repair),
    /// Print a shell completion script
    Completions(completions::Completions),
    /// Print the version
    #[command(hide = true)]
    Version,
    /// Holds the help text to print.
    #[command(skip)]
    Help(String),
}

/// The commands that act as ordinary Kafka clients and read no settings.
const CLIENT_COMMANDS: &[&str] = &["doctor", "demo", "produce", "topic", "group", "trace", "user", "acl", "quota"];

/// Parses the arguments that follow the program name.
pub(crate) fn parse(words: impl IntoIterator<Item = OsString>) -> Result<(Command, ConfigFlags), ConfigError> {
    let words = std::iter::once(OsString::from("oncelog")).chain(words);
    let matches = match grammar().try_get_matches_from(words) {
        Ok(matches) => matches,
        Err(help) if help.kind() == ErrorKind::DisplayHelp => {
            return Ok((Command::Help(help.to_string()), ConfigFlags::default()));
        }
        Err(version) if version.kind() == ErrorKind::DisplayVersion => {
            return Ok((Command::Version, ConfigFlags::default()));
        }
        Err(error) => return Err(errors::sentence(&error)),
    };
    let line = CommandLine::from_arg_matches(&matches).map_err(|error| errors::sentence(&error))?;
    let flags = settings::read(&matches);
    let name = matches.subcommand_name().filter(|name| CLIENT_COMMANDS.contains(name));
    match (name, line.command.unwrap_or(Command::Serve)) {
        (Some(name), _) if flags != ConfigFlags::default() => Err(ConfigError(format!(
            "oncelog {name} is a Kafka client and reads no settings, so it does not accept --config, --data-dir or --set"
        ))),
        // The demo writes without end, so it never guesses its broker.
        (_, Command::Demo(demo)) if demo.servers.is_default() => {
            Err(ConfigError("the demo needs --bootstrap HOST:PORT, or ONCELOG_CLIENT_BOOTSTRAP".to_owned()))
        }
        (_, Command::Txn(txn)) => Ok((Command::Txn(txn.with_filters(&matches)), flags)),
        (_, command) => Ok((command, flags)),
    }
}

/// Builds the complete clap definition.
fn grammar() -> clap::Command {
    let command = CommandLine::command().mut_subcommand("txn", txn::grammar);
    settings::add(command)
}

#[cfg(test)]
mod tests;
