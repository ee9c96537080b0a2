//! Finds out whether the cluster runs on another database than the command's, by watching the bucket.
//!
//! No two machines' clocks are compared. A leader lives if a sign or a checkpoint appears while the command waits.

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use super::survey::Survey;
use crate::restore::heartbeat_objects::LeaderIntervals;
use crate::services::bucket::Bucket;
use crate::{ClusterSetup, CommandProgress};

const POLL_MS: i64 = 500;
/// The command rather asks for `--skip-leader-check` than waits for longer.
const LONGEST_WATCH_MS: i64 = 300_000;

const RUNNING: &str = "a leader of this cluster is running on another database: check cluster.database and cluster.bucket. \
                       To start a new cluster from a copy, use `oncelog cluster restore --into`";
const CUT_OFF: &str = "a leader of this cluster is running, and waits for its database. If that is lost for good, stop all \
                       brokers, so that the leader saves what it has, and then try again";
const UNSIGNED: &str = "the cluster may be running on another database, because its last leader has left no readable \
    sign of life in the bucket (earlier releases write none). Make sure that all its brokers have stopped, and only \
    then add --skip-leader-check";
const TOO_SLOW: &str = "the cluster may be running on another database, because with its checkpoint interval and its lease \
                        a new leader can stay unseen for minutes. Make sure that all its brokers have stopped, and only \
                        then add --skip-leader-check";

/// Each text tells the operator what to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leader {
    Gone,
    Living(&'static str),
    Unknown(&'static str),
}

/// How long to watch, and what it means if nothing appears.
struct Watch {
    ms: i64,
    if_silent: Leader,
}

/// `own_pace` stands in for that of a leader that has left no sign.
pub(super) fn find_leader(
    setup: &ClusterSetup,
    survey: &mut Survey,
    own_pace: LeaderIntervals,
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<Leader, StoreError> {
    let pace = survey.sign.map_or(own_pace, |sign| sign.pace);
    let mut watch = if survey.is_continued { beside_journal(survey, pace)? } else { without_journal(survey, pace) };
    if watch.ms > LONGEST_WATCH_MS {
        watch = Watch { ms: 2 * pace.period_ms(), if_silent: Leader::Unknown(TOO_SLOW) };
    }
    let mut left_ms = watch.ms;
    while !has_news(survey)? {
        if left_ms <= 0 {
            return Ok(watch.if_silent);
        }
        if left_ms == watch.ms {
            progress(CommandProgress::Stage(&format!(
                "watching the bucket for a running leader: {} s",
                left_ms / 1_000
            )));
        }
        setup.timing.pause(POLL_MS.unsigned_abs());
        left_ms -= POLL_MS;
    }
    Ok(Leader::Living(advice(&survey.bucket)?))
}

/// The database has the newest checkpoint and stands still, but so does a copy of an idle cluster's database.
fn beside_journal(survey: &mut Survey, pace: LeaderIntervals) -> Result<Watch, StoreError> {
    let Some(database) = survey.database.as_mut().filter(|_| !is_in(Bug::CopyOfDatabaseTrusted)) else {
        return Ok(Watch { ms: 0, if_silent: Leader::Gone });
    };
    let is_vacant = database.is_vacant()?;
    let is_signed = survey.sign.is_some_and(|sign| sign.at.writer == database.last().writer);
    let ms = match survey.sign {
        Some(sign) if !(is_vacant && database.has_passed(sign.at)?) => pace.silence_ms(),
        Some(_) | None => 0,
    };
    let is_known = is_signed || is_vacant || database.halted.is_some();
    Ok(Watch { ms, if_silent: if is_known { Leader::Gone } else { Leader::Unknown(UNSIGNED) } })
}

/// A leader of an earlier release gives no sign, and while it is idle only one checkpoint in an hour. But it takes its first
/// an interval after the one before. So if the newest checkpoint is not by such a leader, none can hide for longer.
fn without_journal(survey: &Survey, pace: LeaderIntervals) -> Watch {
    let newest = survey.manifests.newest;
    let sign = survey.sign.filter(|sign| sign.at.writer == newest.at.writer || sign.at.number > newest.at.number);
    let known_age_ms = match sign {
        Some(sign) => sign.wall_ms.saturating_sub(newest.wall_ms).max(0),
        None if survey.has_left => return Watch { ms: 0, if_silent: Leader::Gone },
        None if newest.is_root => 0,
        None => return Watch { ms: 0, if_silent: Leader::Unknown(UNSIGNED) },
    };
    let first_checkpoint_ms = pace.checkpoint_interval_ms.saturating_sub(known_age_ms).saturating_add(pace.period_ms());
    Watch { ms: pace.silence_ms().max(first_checkpoint_ms), if_silent: Leader::Gone }
}

/// Whether a sign or a checkpoint has appeared since the survey.
fn has_news(survey: &Survey) -> Result<bool, StoreError> {
    let has_new_sign = survey.bucket.signs()?.iter().any(|name| survey.sign_names.binary_search(name).is_err());
    Ok(has_new_sign || survey.bucket.manifests()?.last() > Some(&survey.manifests.highest))
}

fn advice(bucket: &Bucket) -> Result<&'static str, StoreError> {
    Ok(if bucket.last_sign()?.is_some_and(|sign| sign.is_cut_off) { CUT_OFF } else { RUNNING })
}
