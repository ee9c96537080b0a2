//! `oncelog cluster status`. It shows whichever of the database and the bucket answers, and fails if neither does.

use serde::Serialize;

use oncelog_clock::Clock;
use oncelog_cluster::backend::{HaltReason, SharedJournal, Unavailable};
use oncelog_cluster::findings::ServiceFinding;
use oncelog_cluster::members::differences::{differences, unfit_members};
use oncelog_cluster::members::{BrokerContact, BrokerDescription};
use oncelog_cluster::{Bucket, BucketUsage, PossibleLoss};
use oncelog_config::Config;
use oncelog_server::{BackEnds, open_database};
use oncelog_tools::size;

use super::agreement::{Disagreement, disagreements};
use super::timestamp;
use crate::table::{json, table};

#[derive(Serialize)]
struct Status {
    cluster_id: Option<String>,
    database: Option<Database>,
    bucket: Option<Stored>,
    /// What needs an operator, one sentence each.
    problems: Vec<String>,
    /// What could be better.
    notes: Vec<String>,
}

#[derive(Serialize)]
struct Database {
    #[serde(serialize_with = "as_reason")]
    halted: Option<HaltReason>,
    has_synchronous_standby: bool,
    first_group: i64,
    last_group: i64,
    journal_bytes: u64,
    members: Vec<Member>,
    #[serde(skip)]
    findings: Vec<String>,
    #[serde(skip)]
    possible_losses: Vec<PossibleLoss>,
}

fn as_reason<S: serde::Serializer>(halted: &Option<HaltReason>, to: S) -> Result<S::Ok, S::Error> {
    halted.as_ref().map(HaltReason::reason).serialize(to)
}

#[derive(Serialize)]
struct Member {
    node_id: i32,
    is_leader: bool,
    release: String,
    group: i64,
    /// `warm`, `cold`, `isolated`, `joining` or `refused`.
    state: &'static str,
    lag_ms: i64,
    /// To the database, if a follower tells it.
    round_trip_us: Option<i64>,
    /// The highest format that its release knows.
    format: u8,
    rack: Option<String>,
    addresses: Vec<String>,
}

impl Member {
    fn of(member: BrokerDescription) -> Self {
        let BrokerDescription { node: node_id, leads: is_leader, position: group, release, format, condition, .. } =
            member;
        let BrokerContact { rack, listeners, .. } = member.contact.unwrap_or_default();
        let state = condition.as_str();
        let lag_ms = condition.lag_ms;
        let addresses = listeners.iter().map(|(_, address)| address.to_string()).collect();
        Self {
            node_id,
            is_leader,
            release,
            group,
            state,
            lag_ms,
            round_trip_us: condition.round_trip_us,
            format,
            rack,
            addresses,
        }
    }

    fn text(&self) -> String {
        let Self { node_id, is_leader, release, group, state, lag_ms, round_trip_us, format, rack, addresses } = self;
        let mut parts = vec![format!("node {node_id}, oncelog {release}, at frame {group}")];
        if !is_leader {
            parts.push(format!("{state}, {lag_ms} ms behind"));
        }
        parts.extend(round_trip_us.map(|us| format!("{}.{} ms from the database", us / 1_000, us % 1_000 / 100)));
        parts.push(format!("knows format {format}"));
        parts.extend(rack.iter().map(|rack| format!("rack {rack}")).chain(addresses.iter().cloned()));
        parts.join(", ")
    }
}

#[derive(Serialize)]
struct Stored {
    /// The times of the retained checkpoints, oldest first.
    checkpoints_unix_ms: Vec<i64>,
    /// For each checkpoint that deletions have followed, the time just before the last of them.
    before_deletions_unix_ms: Vec<i64>,
    live_bytes: u64,
    stored_bytes: u64,
    missing_objects: usize,
    /// When a leader last gave a sign of life, by its own clock.
    sign_unix_ms: Option<i64>,
    /// The time of a state beyond the newest checkpoint that a leader has saved without its database.
    rescue_unix_ms: Option<i64>,
}

pub(super) fn show(config: &Config, as_json: bool) -> Result<String, String> {
    let back_ends = BackEnds::of(&config.cluster)?;
    let mut problems = Vec::new();
    let mut notes = Vec::new();
    let mut journal = (back_ends.connect)();
    let database = database(&mut *journal);
    let (cluster_id, mut database) = noted(database, &mut problems).unzip();
    let folders = noted(back_ends.objects.folders(), &mut problems);
    let cluster_id = cluster_id.or_else(|| {
        let clusters = Bucket::clusters_among(&back_ends.objects, folders.as_ref()?);
        noted(clusters, &mut problems)?.first().cloned()
    });
    let own = cluster_id.as_ref().filter(|_| folders.is_some()).map(|id| Bucket::new(back_ends.objects, id));
    let usage = own.as_ref().and_then(|own| noted(own.usage(), &mut problems));
    if let (Some(own), Some(_)) = (&own, &database) {
        for found in noted(disagreements(own, &mut *journal), &mut problems).unwrap_or_default() {
            match found {
                Disagreement::DatabaseBehind(why) | Disagreement::BucketBehind(why) => problems.push(why),
                Disagreement::KeptRescue(why) => notes.push(why),
            }
        }
    }
    let outdated = usage.as_ref().and_then(|usage| oncelog_cluster::outdated_format(usage.format?));
    notes.extend(outdated.map(|warning| format!("as of its last checkpoint, {warning}")));
    let mut losses = Vec::from_iter(usage.as_ref().and_then(|usage| usage.possible_loss));
    if let Some(database) = &database {
        losses.extend(&database.possible_losses);
    }
    problems.extend(loss_report(&losses, Clock::system().wall_ms()));
    let bucket = own.zip(usage).and_then(|(own, usage)| noted(stored(&own, usage, &mut problems), &mut problems));
    if database.is_none() && bucket.is_none() {
        return Err(problems.join("; "));
    }
    if let Some(Database { halted, members, findings, .. }) = &database {
        problems.extend_from_slice(findings);
        let has_leader = members.iter().any(|member| member.is_leader);
        problems.extend(
            halted.as_ref().map(HaltReason::advice).or_else(|| (!has_leader).then(|| "no broker leads".to_owned())),
        );
    }
    if let Some(database) = &mut database
        && let Some(facts) = noted(open_database(&config.cluster)?.inspect(), &mut problems)
    {
        for finding in facts.findings(oncelog_server::database_needs(&config.cluster)) {
            database.has_synchronous_standby &= finding != ServiceFinding::StandbyAway;
            let list = if finding.is_problem() { &mut problems } else { &mut notes };
            list.push(finding.to_string());
        }
    }
    let missing = bucket.as_ref().map(|bucket| bucket.missing_objects).filter(|count| *count > 0);
    problems.extend(missing.map(|count| format!("the bucket lacks {count} of the objects of the newest checkpoint")));
    let status = Status { cluster_id, database, bucket, problems, notes };
    if as_json { json(&status) } else { Ok(status.text()) }
}

/// A follower or the newest checkpoint may still have an earlier one than the leader.
fn loss_report(losses: &[PossibleLoss], now_wall_ms: i64) -> Option<String> {
    let loss = losses.iter().max_by_key(|loss| loss.found_wall_ms)?;
    if !loss.is_reported_at(now_wall_ms) {
        return None;
    }
    Some(format!(
        "commits that were acknowledged from {} to {} may be lost, because a leader has failed together with its \
         database: unless a synchronous standby has taken over, have the applications check them. This is reported until {}",
        timestamp(loss.since_wall_ms),
        timestamp(loss.found_wall_ms),
        timestamp(loss.reported_until_wall_ms())
    ))
}

fn noted<T>(answer: Result<T, impl ToString>, problems: &mut Vec<String>) -> Option<T> {
    answer.inspect_err(|why| problems.push(why.to_string())).ok()
}

fn database(journal: &mut dyn SharedJournal) -> Result<(String, Database), Unavailable> {
    let identity = journal.identity()?.ok_or_else(|| Unavailable::new("the database holds no cluster".to_owned()))?;
    let roster = journal.announce(None, false)?;
    let bounds = journal.bounds()?;
    let members = BrokerDescription::all(&roster);
    let database = Database {
        findings: [unfit_members(&members), differences(&members)].concat(),
        possible_losses: members.iter().filter_map(|member| member.condition.possible_loss).collect(),
        members: members.into_iter().map(Member::of).collect(),
        halted: roster.halted,
        has_synchronous_standby: roster.has_synchronous_standby,
        first_group: bounds.first.number,
        last_group: bounds.last.number,
        journal_bytes: bounds.bytes,
    };
    Ok((identity.id, database))
}

fn stored(bucket: &Bucket, usage: BucketUsage, problems: &mut Vec<String>) -> Result<Stored, Unavailable> {
    let BucketUsage { checkpoints, live_bytes, stored_bytes, missing, .. } = usage;
    let before_deletions_unix_ms = bucket.times_before_deletions(&checkpoints)?;
    let checkpoints_unix_ms = checkpoints.iter().map(|checkpoint| checkpoint.wall_ms).collect();
    let sign_unix_ms = noted(bucket.last_sign(), problems).flatten().map(|sign| sign.wall_ms);
    let rescue_unix_ms = noted(bucket.rescued_wall_ms(), problems).flatten();
    let unreadable = noted(bucket.still_unreadable(), problems);
    problems.extend(unreadable.into_iter().flatten());
    Ok(Stored {
        checkpoints_unix_ms,
        before_deletions_unix_ms,
        live_bytes,
        stored_bytes,
        missing_objects: missing,
        sign_unix_ms,
        rescue_unix_ms,
    })
}

impl Status {
    fn text(&self) -> String {
        let mut rows = Vec::new();
        // A value may quote a server, and its own quotation marks must stay readable.
        let mut row =
            |name: &str, value: String| rows.push(vec![name.to_owned(), value.replace(char::is_control, " ")]);
        if let Some(id) = &self.cluster_id {
            row("cluster", id.clone());
        }
        if let Some(Database { members, first_group, last_group, journal_bytes, has_synchronous_standby, .. }) =
            &self.database
        {
            members.iter().for_each(|member| row(if member.is_leader { "leader" } else { "follower" }, member.text()));
            row("journal", format!("frames {first_group} to {last_group}, {}", size::decimal(*journal_bytes)));
            row("standby", if *has_synchronous_standby { "synchronous" } else { "none is synchronous" }.to_owned());
        }
        if let Some(Stored { checkpoints_unix_ms: times, before_deletions_unix_ms, live_bytes, stored_bytes, .. }) =
            &self.bucket
        {
            let span = times.first().zip(times.last()).map(|(first, last)| [*first, *last].map(timestamp));
            row(
                "checkpoints",
                span.map_or("none".to_owned(), |[first, last]| format!("{}, from {first} to {last}", times.len())),
            );
            if let Some(last) = before_deletions_unix_ms.last() {
                row("deletions", format!("the states before them are saved, the last as of {}", timestamp(*last)));
            }
            row(
                "bucket",
                format!(
                    "{} stored, {} of it in the newest checkpoint",
                    size::decimal(*stored_bytes),
                    size::decimal(*live_bytes)
                ),
            );
        }
        if let Some(wall_ms) = self.bucket.as_ref().and_then(|bucket| bucket.sign_unix_ms) {
            row("sign", format!("a leader was alive at {}", timestamp(wall_ms)));
        }
        if let Some(wall_ms) = self.bucket.as_ref().and_then(|bucket| bucket.rescue_unix_ms) {
            row("rescue", format!("a leader has saved all that was acknowledged up to {}", timestamp(wall_ms)));
        }
        self.problems.iter().for_each(|problem| row("problem", problem.clone()));
        self.notes.iter().for_each(|note| row("note", note.clone()));
        table(&rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_loss_is_reported_until_the_time_that_it_states() {
        let losses = [2_000, 5_000, 3_000].map(|found_wall_ms| PossibleLoss { since_wall_ms: 1_000, found_wall_ms });
        let report = loss_report(&losses, 86_404_999).unwrap();
        assert!(report.contains("from 1970-01-01T00:00:01.000Z to 1970-01-01T00:00:05.000Z"), "{report}");
        assert!(report.ends_with("until 1970-01-02T00:00:05.000Z"), "{report}");
        assert_eq!(loss_report(&losses, 86_405_000), None);
    }
}
