//! Which Kafka broker a command talks to.

use clap::{ArgAction, Args};

use oncelog_config::HostPort;

use super::table::warn;
use super::values;

const VARIABLE: &str = "ONCELOG_CLIENT_BOOTSTRAP";

#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub(crate) struct Servers {
    /// The bootstrap servers (default: ONCELOG_CLIENT_BOOTSTRAP, or else localhost:9092 for every command except
    /// `demo`)
    #[arg(long = "bootstrap", short = 'b', aliases = ["bootstrap-server", "bootstrap-servers", "brokers"], global = true)]
    #[arg(value_name = "HOST:PORT,…", action = ArgAction::Set, value_delimiter = ',', allow_hyphen_values = true)]
    #[arg(value_parser = values::bootstrap)]
    pub given: Vec<HostPort>,
}

impl Servers {
    pub(super) fn addresses(&self) -> Result<Vec<HostPort>, String> {
        if !self.given.is_empty() {
            return Ok(self.given.clone());
        }
        let Some(list) = variable() else { return Ok(vec![HostPort::new("localhost", 9092)]) };
        list.split(',').map(values::bootstrap).collect::<Result<_, _>>().map_err(|why| format!("{VARIABLE}: {why}"))
    }

    pub(super) fn is_default(&self) -> bool {
        self.given.is_empty() && variable().is_none()
    }

    /// Call this before a change. Another Kafka may listen at the default address.
    pub(super) fn announce(&self) {
        if self.is_default() {
            warn(&format!("using the broker at localhost:9092; select another broker with --bootstrap or {VARIABLE}"));
        }
    }
}

pub(crate) fn variable() -> Option<String> {
    std::env::var(VARIABLE).ok().filter(|list| !list.trim().is_empty())
}
