//! `oncelog group redrive`: sends a share group's dead letters back, on any Kafka broker.

use std::time::Duration;

use clap::Args;
use tokio::time::Instant;

use oncelog_client::redrive::{self, RedriveError, RedriveMode, RedriveResult};

use super::broker::{BrokerArgs, block_on};
use super::table::{done, escape};

const TRANSACTION_TIMEOUT_MS: i32 = 60_000;
/// What is sent by then is committed, well before the transaction's timeout.
const SEND_TIME: Duration = Duration::from_secs(40);

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(crate) struct Redrive {
    /// The group id
    #[arg(value_name = "GROUP")]
    name: String,
    /// Read the dead-letter records from TOPIC (default: the group's dead-letter topic)
    #[arg(long, value_name = "TOPIC")]
    from: Option<String>,
    /// Process at most N dead-letter records
    #[arg(long, short = 'n', value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_records: Option<u64>,
    /// Skip a dead-letter record if its original is deleted and it holds no copy of it, or if the group does not read its
    /// topic (default: fail)
    #[arg(long)]
    skip_lost: bool,
    /// Only count what would be sent back
    #[arg(long)]
    dry_run: bool,
}

impl Redrive {
    /// `--timeout-s` limits each request, because the whole may take longer.
    pub(super) fn run(&self, broker: &BrokerArgs, as_json: bool) -> Result<String, String> {
        if !self.dry_run {
            broker.servers.announce();
        }
        let sent = block_on(async {
            let plan = redrive::RedriveRequest {
                group: &self.name,
                topic: self.from.as_deref(),
                mode: if self.dry_run { RedriveMode::Count } else { RedriveMode::Send },
                skips_lost: self.skip_lost,
                max_records: self.max_records.unwrap_or(u64::MAX),
                expected: None,
                until: Instant::now() + SEND_TIME,
                timeout_ms: TRANSACTION_TIMEOUT_MS,
                max_batch_bytes: usize::MAX,
            };
            Box::pin(plan.run(broker.connect(broker.timeout).await?)).await.map_err(|failure| match failure {
                RedriveError::NoTopic => format!("{failure}: name the topic with --from"),
                RedriveError::MissingTopic(_) => format!("{failure}: create it, or name another with --from"),
                RedriveError::Lost(..) | RedriveError::Foreign(_) => format!("{failure} (--skip-lost)"),
                RedriveError::Client(_)
                | RedriveError::Undecided(..)
                | RedriveError::Changed
                | RedriveError::Unconfirmed(_) => failure.to_string(),
            })
        })??;
        done(as_json, &sent, &self.sentences(&sent))
    }

    fn sentences(&self, sent: &RedriveResult) -> String {
        let records = if sent.records == 1 { "1 record".to_owned() } else { format!("{} records", sent.records) };
        let verb = if self.dry_run { "would be sent back" } else { "sent back in one transaction" };
        let notes = [
            (sent.from_copies, "deleted, and sent from their copies, without headers"),
            (sent.lost, "deleted, and lost, because their dead-letter records have no copies or their topics are gone"),
            (sent.foreign, "of topics that the group does not read, and not sent"),
            (sent.aborted, "aborted by their producers, and not sent"),
        ];
        let mut lines = vec![match sent.records {
            0 => format!("{} has no record of group {} to send back", escape(&sent.topic), escape(&self.name)),
            _ => format!("{records} from {} {verb}", escape(&sent.topic)),
        }];
        lines.extend(sent.targets.iter().map(|(topic, count)| format!("to {}: {count}", escape(topic))));
        lines.extend(notes.iter().filter(|(count, _)| *count > 0).map(|(count, note)| format!("{note}: {count}")));
        if sent.has_more {
            lines.push("more dead-letter records may be left: run the command again".to_owned());
        }
        lines.join("\n")
    }
}
