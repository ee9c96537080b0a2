//! Connection flags and error messages for the commands that act as Kafka clients.

use std::io;
use std::pin::{Pin, pin};
use std::time::Duration;

use clap::Args;
use tokio::time::timeout;

use oncelog_client::codes::{GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP, UNKNOWN_MEMBER_ID, UNKNOWN_TOPIC_OR_PARTITION};
use oncelog_client::{ClientError, ClusterClient, PartitionName, TopicMetadata};
use oncelog_engine::SortedMap;

use super::servers::Servers;
use super::{Credentials, values};

/// With the client id of `oncelog consume`, the audit log could take a reset of offsets for a consumer's commit.
const ADMIN_CLIENT_ID: &str = "oncelog-admin";

pub(super) type Offsets = SortedMap<PartitionName, i64>;

/// The flags that select a Kafka broker.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(next_help_heading = "Broker")]
pub(crate) struct BrokerArgs {
    #[command(flatten)]
    pub servers: Servers,
    /// Give up after N seconds, or after a duration such as 2m
    #[arg(
        long = "timeout-s",
        alias = "timeout",
        value_name = "N",
        global = true,
        default_value = "10",
        allow_hyphen_values = true
    )]
    #[arg(value_parser = values::seconds)]
    pub timeout: Duration,
    #[command(flatten)]
    pub credentials: Credentials,
}

impl BrokerArgs {
    /// Connects and runs `work`, both within `--timeout-s`.
    pub(super) fn with_cluster<T>(
        &self,
        work: impl AsyncFnOnce(&mut ClusterClient) -> Result<T, String>,
    ) -> Result<T, String> {
        // The client times out first, so that its error can name the step that it was waiting for.
        let task = async { work(&mut self.connect_as(ADMIN_CLIENT_ID, self.timeout.mul_f64(0.9)).await?).await };
        let task: Pin<Box<dyn Future<Output = Result<T, String>> + '_>> = Box::pin(task);
        let result = block_on(async { timeout(self.timeout, task).await })?;
        let at = self.servers.addresses()?.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        result.unwrap_or_else(|_| Err(format!("{at} has not responded within {:?} (--timeout-s)", self.timeout)))
    }

    /// The same for work that changes something.
    pub(super) fn change<T>(
        &self,
        work: impl AsyncFnOnce(&mut ClusterClient) -> Result<T, String>,
    ) -> Result<T, String> {
        self.servers.announce();
        self.with_cluster(work)
    }

    pub(super) async fn connect(&self, request_timeout: Duration) -> Result<ClusterClient, String> {
        self.connect_as("oncelog", request_timeout).await
    }

    pub(super) async fn connect_as(&self, client_id: &str, request_timeout: Duration) -> Result<ClusterClient, String> {
        let bootstrap = self.credentials.bootstrap(&self.servers.addresses()?)?;
        ClusterClient::connect(&bootstrap, client_id, request_timeout).await.map_err(connect_error)
    }
}

/// Runs a task on this thread.
pub(super) fn block_on<T>(task: impl Future<Output = T>) -> Result<T, String> {
    run_to_end(pin!(task)).map_err(|error| format!("no connection can be made: {error}"))
}

/// Runs a task whose type is hidden. Otherwise each layer of the runtime would be compiled with a copy of the task.
pub(super) fn run_to_end<T>(task: Pin<&mut dyn Future<Output = T>>) -> io::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(task);
    // A normal shutdown would wait for a pending DNS lookup.
    runtime.shutdown_background();
    Ok(result)
}

/// Returns the partitions with these indexes, or all if there are no indexes.
pub(super) fn select_partitions(topic: &TopicMetadata, indexes: &[i32]) -> Result<Vec<PartitionName>, String> {
    if let Some(index) = indexes.iter().find(|index| topic.partitions.iter().all(|one| one.index != **index)) {
        let last = topic.partitions.len().saturating_sub(1);
        return Err(format!("topic {:?} has no partition {index}; its last is {last}", topic.name));
    }
    Ok(topic.parts().filter(|part| indexes.is_empty() || indexes.contains(&part.index)).collect())
}

/// Returns `offset` for each partition in `ends`, or an error if one of their logs does not reach it.
pub(super) fn offset_in_each(offset: i64, starts: &Offsets, ends: &Offsets) -> Result<Offsets, String> {
    let check = |(part, end): (&PartitionName, &i64)| match starts.get(part) {
        Some(start) if !(*start..=*end).contains(&offset) => Err(format!(
            "offset {offset} is not in {}-{}, which starts at {start} and ends at {end}",
            part.topic, part.index
        )),
        Some(_) | None => Ok((part.clone(), offset)),
    };
    ends.iter().map(check).collect()
}

fn connect_error(failure: ClientError) -> String {
    if failure.is_about_security() {
        return failure.to_string();
    }
    format!("no Kafka broker responds (set its address with --bootstrap HOST:PORT): {failure}")
}

/// Describes a failure on a topic or group in one sentence that includes Kafka's error name.
pub(super) fn explain(what: &str, name: &str, failure: &ClientError) -> String {
    let meaning = match failure.code() {
        Some(UNKNOWN_TOPIC_OR_PARTITION | GROUP_ID_NOT_FOUND) => {
            format!("there is no {what} {name:?} (`oncelog {what} list` shows those that exist)")
        }
        Some(NON_EMPTY_GROUP | UNKNOWN_MEMBER_ID) => format!("{what} {name:?} is active: stop its members first"),
        Some(_) | None => return failure.to_string(),
    };
    let error = failure.name().map(|error| format!(": {error}"));
    meaning + &error.unwrap_or_default()
}
