//! Which broker a command asks, and how its answers are told.

use std::time::Duration;

use clap::{ArgAction, Args};
use tokio::time::timeout;

use super::{Credentials, values};
use crate::client::{ClientError, Cluster};
use crate::config::HostPort;

/// Any Kafka broker, and how it is spoken to.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(next_help_heading = "Broker")]
pub struct BrokerArgs {
    /// Where clients connect first
    #[arg(long, value_name = "HOST:PORT,…", global = true, default_value = "localhost:9092")]
    #[arg(action = ArgAction::Set, value_delimiter = ',', allow_hyphen_values = true, value_parser = values::bootstrap)]
    pub bootstrap: Vec<HostPort>,
    /// Give up after N seconds
    #[arg(long = "timeout-s", value_name = "N", global = true, default_value = "10", allow_hyphen_values = true)]
    #[arg(value_parser = values::seconds)]
    pub timeout: Duration,
    /// TLS and authentication.
    #[command(flatten)]
    pub credentials: Credentials,
}

impl BrokerArgs {
    /// Connects, does the work, and gives what it gives.
    ///
    /// # Errors
    /// What went wrong, in one sentence.
    pub(super) fn with_cluster<T>(
        &self,
        work: impl AsyncFnOnce(&mut Cluster) -> Result<T, String>,
    ) -> Result<T, String> {
        let bootstrap = self.credentials.bootstrap(&self.bootstrap)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| format!("no connection can be made: {error}"))?;
        // A little less than all of it, so that it can be said what was waited for.
        let patience = self.timeout.mul_f64(0.9);
        let asked = async {
            let mut cluster = Cluster::connect(&bootstrap, "oncelog", patience).await.map_err(connect_error)?;
            work(&mut cluster).await
        };
        let answered = runtime.block_on(async { timeout(self.timeout, asked).await });
        // A name that is still being looked up would be waited for otherwise.
        runtime.shutdown_background();
        let at = self.bootstrap.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        answered.unwrap_or_else(|_| Err(format!("{at} has not answered within {:?} (--timeout-s)", self.timeout)))
    }
}

fn connect_error(failure: ClientError) -> String {
    if matches!(failure, ClientError::Tls(_) | ClientError::Sasl(_)) {
        return failure.to_string();
    }
    format!("no Kafka broker answers (--bootstrap HOST:PORT says where one is): {failure}")
}

const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const UNKNOWN_MEMBER_ID: i16 = 25;
pub(super) const NON_EMPTY_GROUP: i16 = 68;
pub(super) const GROUP_ID_NOT_FOUND: i16 = 69;

/// What a failure means for the topic or group of this name, in one sentence with Kafka's name of the error.
pub(super) fn explain(what: &str, name: &str, failure: &ClientError) -> String {
    let meaning = match failure.code() {
        Some(UNKNOWN_TOPIC_OR_PARTITION | GROUP_ID_NOT_FOUND) => format!("there is no {what} {name:?}"),
        Some(NON_EMPTY_GROUP | UNKNOWN_MEMBER_ID) => format!("{what} {name:?} is active: stop its members first"),
        Some(_) | None => return failure.to_string(),
    };
    let error = failure.name().map(|error| format!(": {error}"));
    meaning + &error.unwrap_or_default()
}
