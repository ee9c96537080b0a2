//! `oncelog cluster history` lists the states that `restore --at` can reach.

use serde::Serialize;

use oncelog_cluster::{RestorePoint, RestorePointKind, reachable_states, timestamp};
use oncelog_config::Config;
use oncelog_server::BackEnds;

use crate::table::{json, with_header};

#[derive(Serialize)]
struct Listing {
    cluster_id: String,
    /// Oldest first.
    states: Vec<State>,
    /// That of the newest checkpoint or rescue of which the bucket has all objects.
    whole_unix_ms: Option<i64>,
    /// Why the journal's states are not listed.
    database_problem: Option<String>,
}

/// `--at` reaches every time from the first to the last.
#[derive(Serialize)]
struct State {
    kind: &'static str,
    first_unix_ms: i64,
    last_unix_ms: i64,
    #[serde(skip)]
    meaning: String,
}

impl State {
    fn of(state: RestorePoint, whole_wall_ms: Option<i64>) -> Self {
        let first = timestamp(state.first_wall_ms);
        let (kind, mut meaning) = match state.kind {
            RestorePointKind::Checkpoint => ("checkpoint", "a checkpoint".to_owned()),
            RestorePointKind::Root => ("restore", "a checkpoint that a restore or a move has written".to_owned()),
            RestorePointKind::Tail => {
                ("deletion", format!("just before a topic's deletion, and any time since {first}"))
            }
            RestorePointKind::Rescue => {
                ("rescue", "a rescue: the state that a leader saved when it could not use its database".to_owned())
            }
            RestorePointKind::Journal => ("journal", format!("the end of the journal, and any time since {first}")),
        };
        let has_manifest = !matches!(state.kind, RestorePointKind::Tail | RestorePointKind::Journal);
        if has_manifest && Some(state.last_wall_ms) > whole_wall_ms {
            meaning.push_str("; the bucket lacks some of its objects");
        }
        Self { kind, first_unix_ms: state.first_wall_ms, last_unix_ms: state.last_wall_ms, meaning }
    }
}

/// The bucket alone is enough, because the database may be what is lost.
pub(super) fn show(config: &Config, as_json: bool) -> Result<String, String> {
    let back_ends = BackEnds::of(&config.cluster)?;
    let mut journal = (back_ends.connect)();
    let database_problem = journal.identity().err().map(|error| error.to_string());
    let journal = database_problem.is_none().then_some(journal);
    let found = reachable_states(&back_ends.objects, journal).map_err(|error| error.to_string())?;
    let states = found.states.iter().map(|state| State::of(*state, found.whole_wall_ms)).collect();
    let listing =
        Listing { cluster_id: found.cluster_id, states, whole_unix_ms: found.whole_wall_ms, database_problem };
    if as_json {
        return json(&listing);
    }
    let rows = listing.states.into_iter().map(|state| vec![timestamp(state.last_unix_ms), state.meaning]);
    let unlisted = listing.database_problem.map(|why| format!("The journal's states are not listed: {why}\n"));
    Ok(with_header(&["TIME", "STATE"], rows) + &unlisted.unwrap_or_default())
}
