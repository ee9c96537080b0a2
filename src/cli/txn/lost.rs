//! `oncelog txn lost`, `replay` and `dismiss`: the commits that arrived after a timeout or an operator had aborted their transaction.

use std::time::Duration;

use clap::Args;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use oncelog_admin_api::client::{AdminEndpoint, AdminError, AdminRequest, RESPONSE_TIMEOUT, call_admin, parse_body};
use oncelog_admin_api::{ListPage, LostCommit, LostCommitPartition, LostCommitState};
use oncelog_clock::Clock;
use oncelog_tools::size;

use super::{Id, more, partition_name, response_body};
use crate::table::{escape, json, table, time};

/// The broker reads all records before it answers, and sets no limit on the time that a replay takes.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(7 * 86_400);

const CAUTION: &str = "Replay only for an application that does not write these records again, such as Flink. Most \
    other applications resend the records, so a replay would duplicate them. Replayed records are appended after \
    everything that was written since.";

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Chosen {
    #[command(flatten)]
    id: Id,
    /// Select only the lost commit with this number in `txn lost` (default: all lost commits of the id, oldest first)
    #[arg(long, value_name = "N")]
    number: Option<u64>,
    /// Make the change (default: only show what would be done)
    #[arg(long, short)]
    pub yes: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(after_long_help = CAUTION)]
pub(crate) struct Replay {
    #[command(flatten)]
    pub chosen: Chosen,
    /// Replay a transaction even if it included consumer offsets; the offsets are not committed
    #[arg(long)]
    force: bool,
}

pub(super) struct LostCommits<'a> {
    pub(super) admin: &'a AdminEndpoint,
    pub(super) operator: &'a str,
    pub(super) json: bool,
}

impl LostCommits<'_> {
    pub(super) fn list(&self, prefix: &str) -> Result<String, String> {
        let path = format!("/v1/lost-commits?prefix={}", utf8_percent_encode(prefix, NON_ALPHANUMERIC));
        let body = self.get(&path, RESPONSE_TIMEOUT)?;
        if self.json {
            return Ok(body);
        }
        let page: ListPage<LostCommit> = parse_body(&body)?;
        if page.total == 0 {
            return Ok("no commit is lost\n".to_owned());
        }
        let head = ["TRANSACTIONAL ID", "NUMBER", "ARRIVED", "OFFSETS", "PARTITIONS"].map(str::to_owned);
        let mut rows = vec![head.to_vec()];
        rows.extend(page.items.iter().map(|lost| {
            vec![
                escape(&lost.transactional_id),
                lost.number.to_string(),
                ago(lost.commit_unix_ms),
                if lost.has_offsets { "yes" } else { "no" }.to_owned(),
                lost.partitions.iter().map(|part| partition_name(&part.location)).collect::<Vec<_>>().join(" "),
            ]
        }));
        Ok(table(&rows) + &more(&page))
    }

    pub(super) fn replay(&self, Replay { chosen, force }: &Replay) -> Result<String, String> {
        let lost = match self.find(chosen)? {
            Choice::Lost(lost) => lost,
            Choice::Replayed(last) => return self.replayed_already(&last),
        };
        if let Some(first) = lost.iter().find(|lost| lost.has_offsets && chosen.yes && !force) {
            return Err(format!(
                "lost commit {} carried offsets, so its application has most likely read its input again, and a \
                 replay would duplicate the records; --force writes them anyway",
                first.number
            ));
        }
        let ask = |number| match chosen.yes {
            true => self.post(&format!("/v1/lost-commits/{number}/replay?force={force}")),
            false => self.get(&format!("/v1/lost-commits/{number}"), REPLAY_TIMEOUT),
        };
        let needs_force = if lost.iter().any(|lost| lost.has_offsets) { " --force" } else { "" };
        match chosen.yes {
            true => self.each(&lost, "is replayed", "", ask),
            false => self.each(
                &lost,
                "would write",
                &format!("{CAUTION}\nNothing is written without --yes{needs_force}.\n"),
                ask,
            ),
        }
    }

    pub(super) fn dismiss(&self, chosen: &Chosen) -> Result<String, String> {
        let lost = match self.find(chosen)? {
            Choice::Lost(lost) => lost,
            Choice::Replayed(last) => return self.replayed_already(&last),
        };
        if chosen.yes {
            return self
                .each(&lost, "is dismissed", "", |number| self.post(&format!("/v1/lost-commits/{number}/dismiss")));
        }
        self.output(
            &lost,
            "would be dismissed",
            "It cannot be replayed afterwards. Nothing is dismissed without --yes.\n",
        )
    }

    fn find(&self, Chosen { id: Id { id }, number, .. }: &Chosen) -> Result<Choice, String> {
        let path = format!("/v1/lost-commits?transactional_id={}", utf8_percent_encode(id, NON_ALPHANUMERIC));
        let mut all = parse_body::<ListPage<LostCommit>>(&self.get(&path, RESPONSE_TIMEOUT)?)?.items;
        all.retain(|kept| number.is_none_or(|number| number == kept.number));
        let lost: Vec<LostCommit> = all.extract_if(.., |kept| kept.state == LostCommitState::Lost).collect();
        let why = match all.pop() {
            _ if !lost.is_empty() => return Ok(Choice::Lost(lost)),
            Some(last @ LostCommit { state: LostCommitState::Replayed, .. }) => return Ok(Choice::Replayed(last)),
            Some(LostCommit { state: LostCommitState::Restored, .. }) => {
                "a restore has aborted its transaction, and may have removed some of its records"
            }
            Some(_) => "its transaction is aborted, but its producer has not tried to commit it",
            None => "`oncelog txn lost` lists all lost commits",
        };
        let which = number.map(|number| format!(" with the number {number}")).unwrap_or_default();
        Err(format!("{id:?} has no lost commit{which}: {why}"))
    }

    /// Stops at the first failure, so that the commits of an id keep their order.
    fn each(
        &self,
        lost: &[LostCommit],
        verb: &str,
        ending: &str,
        ask: impl Fn(u64) -> Result<String, String>,
    ) -> Result<String, String> {
        let mut done: Vec<LostCommit> = Vec::new();
        for LostCommit { number, .. } in lost {
            match ask(*number).and_then(|body| parse_body(&body)) {
                Ok(answer) => done.push(answer),
                Err(why) if lost.len() == 1 => return Err(why),
                Err(why) => {
                    let before: String = done.iter().map(|done| describe(done, verb)).collect();
                    return Err(format!("lost commit {number}: {why}; --number chooses another\n{before}")
                        .trim_end()
                        .to_owned());
                }
            }
        }
        self.output(&done, verb, ending)
    }

    fn replayed_already(&self, last: &LostCommit) -> Result<String, String> {
        if self.json {
            return self.output(&[], "", "");
        }
        let id = escape(&last.transactional_id);
        Ok(format!(
            "lost commit {} of {id} was replayed {}; nothing is left to do\n",
            last.number,
            ago(last.replayed_unix_ms)
        ))
    }

    fn output(&self, all: &[LostCommit], verb: &str, ending: &str) -> Result<String, String> {
        if self.json {
            return json(&all);
        }
        Ok(all.iter().map(|lost| describe(lost, verb)).collect::<String>() + ending)
    }

    fn get(&self, path: &str, timeout: Duration) -> Result<String, String> {
        response_body(self.admin, &AdminRequest { method: "GET", path, operator: None }, timeout)
    }

    fn post(&self, path: &str) -> Result<String, String> {
        let request = AdminRequest { method: "POST", path, operator: Some(self.operator) };
        match call_admin(self.admin, &request, REPLAY_TIMEOUT) {
            Ok(response) => response.success(),
            Err(AdminError::Refused(why)) => Err(why),
            Err(AdminError::Unreachable(_)) => {
                Err("the broker has stopped responding, so the result is unknown; repeating the command cannot write \
                    anything twice"
                    .to_owned())
            }
        }
    }
}

/// What an id has to replay.
enum Choice {
    Lost(Vec<LostCommit>),
    /// Nothing, because its last one is replayed.
    Replayed(LostCommit),
}

fn describe(lost: &LostCommit, verb: &str) -> String {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let row = |part: &LostCommitPartition| {
        vec![
            partition_name(&part.location),
            or_dash(part.records.map(|records| records.to_string())),
            or_dash(part.bytes.map(size::decimal)),
            or_dash(part.first_offset.zip(part.last_offset).map(|(first, last)| format!("{first} to {last}"))),
        ]
    };
    let head = ["PARTITION", "RECORDS", "SIZE", "ABORTED AT OFFSETS"].map(str::to_owned).to_vec();
    let rows: Vec<Vec<String>> = std::iter::once(head).chain(lost.partitions.iter().map(row)).collect();
    let id = escape(&lost.transactional_id);
    format!(
        "lost commit {} of {id}, which arrived {}, {verb}:\n{}",
        lost.number,
        ago(lost.commit_unix_ms),
        table(&rows)
    )
}

fn ago(unix_ms: Option<i64>) -> String {
    let age_ms = unix_ms.map(|unix_ms| Clock::system().now().wall_ms.saturating_sub(unix_ms).max(0));
    format!("{} ago", time(age_ms))
}
