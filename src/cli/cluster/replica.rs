//! `oncelog cluster replica` says how old the newest whole state in a replica of the bucket is. It needs no database.

use std::io::Write;
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use oncelog_clock::Clock;
use oncelog_cluster::{BucketReplicaState, inspect_replica, timestamp};
use oncelog_config::{Cluster, Config};
use oncelog_server::open_bucket;

use crate::doctor::DoctorError;
use crate::table::{json, table, time};
use crate::values;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Replica {
    /// The replica, such as s3://NAME/PREFIX; it is only read, with the endpoint, region and keys of the cluster settings
    #[arg(value_name = "BUCKET")]
    pub bucket: String,
    /// Exit with 1 if the replica's newest complete state is older than this duration
    #[arg(long, value_name = "AGE", default_value = "15m", value_parser = values::seconds)]
    pub max_age: Duration,
    /// Print JSON
    #[arg(long, short = 'J')]
    pub json: bool,
}

/// All times are absent if the replica has no whole state.
#[derive(Serialize, Default)]
struct Report {
    cluster_id: Option<String>,
    /// What `cluster restore --at` takes to restore the newest whole state.
    restore_at: Option<String>,
    whole_unix_ms: Option<i64>,
    /// That state has all that was acknowledged before this time.
    current_unix_ms: Option<i64>,
    age_ms: Option<i64>,
    max_age_ms: i64,
    /// That of a later checkpoint whose objects have not all arrived.
    incomplete_unix_ms: Option<i64>,
    /// Why the command fails.
    problem: Option<String>,
}

impl Report {
    fn of(state: BucketReplicaState, now_ms: i64, max_age_ms: i64) -> Self {
        let whole_unix_ms = state.whole.map(|whole| whole.wall_ms);
        let current_unix_ms = state.whole.map(|whole| whole.current_wall_ms);
        // The leader's clock may be ahead of this machine's.
        let age_ms = current_unix_ms.map(|wall_ms| now_ms.saturating_sub(wall_ms).max(0));
        let problem = match age_ms {
            None => Some("the replica has no state with all its objects".to_owned()),
            Some(ms) if ms > max_age_ms => Some(format!(
                "the replica's newest whole state is {} old, and --max-age is {}",
                time(age_ms),
                time(Some(max_age_ms))
            )),
            Some(_) => None,
        };
        Self {
            cluster_id: Some(state.cluster_id),
            restore_at: whole_unix_ms.map(timestamp),
            whole_unix_ms,
            current_unix_ms,
            age_ms,
            max_age_ms,
            incomplete_unix_ms: Some(state.newest_wall_ms).filter(|newest| Some(*newest) > whole_unix_ms),
            problem,
        }
    }

    fn text(&self) -> String {
        let current = self.current_unix_ms.map(timestamp);
        let incomplete = self.incomplete_unix_ms.map(timestamp);
        let rows = [
            ("cluster", self.cluster_id.clone()),
            ("whole", current.map(|time| format!("all that was acknowledged before {time}"))),
            ("age", self.age_ms.map(|ms| time(Some(ms)))),
            ("restore", self.restore_at.as_ref().map(|time| format!("--at {time}"))),
            ("incomplete", incomplete.map(|time| format!("the checkpoint of {time} lacks objects"))),
        ];
        let rows = rows.into_iter().filter_map(|(name, value)| Some(vec![name.to_owned(), value?]));
        table(&rows.collect::<Vec<_>>())
    }
}

impl Replica {
    pub(super) fn run(&self, config: &Config, out: &mut dyn Write) -> Result<(), DoctorError> {
        let max_age_ms = i64::try_from(self.max_age.as_millis()).unwrap_or(i64::MAX);
        // The listing can take long, and the replication goes on meanwhile.
        let now_ms = Clock::system().wall_ms();
        let objects = open_bucket(&Cluster { bucket: Some(self.bucket.clone()), ..config.cluster.clone() });
        let report = match objects.and_then(|objects| inspect_replica(&objects).map_err(|error| error.to_string())) {
            Ok(state) => Report::of(state, now_ms, max_age_ms),
            Err(why) => {
                let problem = Some(format!("a restore with this replica as cluster.bucket would fail: {why}"));
                Report { max_age_ms, problem, ..Report::default() }
            }
        };
        let text = if self.json { json(&report).map_err(DoctorError::Problem)? } else { report.text() };
        out.write_all(text.as_bytes())?;
        report.problem.map_or(Ok(()), |why| Err(DoctorError::Problem(why)))
    }
}

#[cfg(test)]
mod tests {
    use oncelog_cluster::{BucketReplicaState, CompleteCheckpoint};

    use super::Report;

    #[test]
    fn a_replica_fails_beyond_the_age_and_without_a_whole_state() {
        let whole = |wall_ms, current_wall_ms| Some(CompleteCheckpoint { wall_ms, current_wall_ms });
        for (name, whole, age_ms, is_incomplete, fails) in [
            ("at the limit", whole(9_000, 9_000), Some(1_000), false, false),
            ("behind its newest manifest", whole(8_999, 8_999), Some(1_001), true, true),
            ("idle", whole(9_000, 9_900), Some(100), false, false),
            ("ahead of this clock", whole(11_000, 11_000), Some(0), false, false),
            ("without a whole state", None, None, true, true),
        ] {
            let state = BucketReplicaState { cluster_id: "id".to_owned(), newest_wall_ms: 9_000, whole };
            let report = Report::of(state, 10_000, 1_000);
            let found = (report.age_ms, report.incomplete_unix_ms.is_some(), report.problem.is_some());
            assert_eq!(found, (age_ms, is_incomplete, fails), "{name}");
        }
    }
}
