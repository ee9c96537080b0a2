//! Starts a new journal from a checkpoint, after the database was lost or the cluster was halted.
//!
//! The checkpoint is written again as a *root*, at a position far above all others. Every process of the old journal then
//! finds its position trimmed, and restarts.

use std::sync::Arc;

use super::backend::{Position, SharedJournal};
use super::bucket::{Bucket, BucketUsage};
use super::checkpoint::Checkpoint;
use super::follower::{Claimed, Follower, first_row};
use super::format::{ObjectName, Retained, is_damage};
use super::garbage::KEEP_ALL;
use super::manifest::Manifest;
use super::members::{DRAFT, LEFT, halted_advice};
use super::tails::Moment;
use super::{FIRST_RETRY_MS, Limits, Progress, Setup};
use crate::store::StoreError;

/// No old process can be this many groups ahead of what the database and the bucket show.
pub(super) const LEAP: i64 = 1 << 32;
/// A busy cluster takes a checkpoint each minute, so a younger one suggests that it is running on another database.
const QUIET_MS: i64 = 120_000;
/// How often the journal is watched for a lease, if the database is away meanwhile.
const WATCHES: usize = 5;

#[derive(Debug, Clone, Copy, Default)]
pub struct RestoreRequest {
    /// Chooses the last checkpoint that is not newer than this time.
    pub at_wall_ms: Option<i64>,
    /// Goes on although the newest checkpoint is young, or objects are missing.
    pub force: bool,
    /// How long the journal must stand still.
    pub lease_ms: u64,
    pub checkpoint_interval_ms: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restored {
    pub cluster_id: String,
    /// When the checkpoint was taken.
    pub wall_ms: i64,
    /// Whether it includes all groups that the database still had.
    pub has_journal: bool,
    /// The time of the newest checkpoint, if an earlier one was chosen.
    pub undo_wall_ms: Option<i64>,
    pub live_bytes: u64,
    pub missing_objects: usize,
}

pub(super) fn refused<T>(why: impl Into<String>) -> Result<T, StoreError> {
    Err(StoreError::Busy(why.into()))
}

/// Reports each stage to `progress`. A restore that fails leaves the cluster as it was or halted, and can be repeated.
pub fn restore(
    setup: &Setup,
    request: RestoreRequest,
    progress: &dyn Fn(Progress<'_>),
) -> Result<Restored, StoreError> {
    let mut journal = (setup.connect)();
    match halt_of(&mut *journal)?.as_deref() {
        Some(DRAFT) => return refused(halted_advice(DRAFT)),
        Some(LEFT) if !request.force => {
            return refused(
                "the cluster has left this database: set cluster.database to the new one, or add --force if it never ran there",
            );
        }
        Some(_) | None => {}
    }
    let (bucket, last) = find_idle_cluster(setup, &mut *journal, request.lease_ms, progress)?;
    progress(Progress::Stage("checking that the bucket has all objects"));
    let mut choice = choose(&bucket, request)?;
    let mut is_continued = last.is_some() && choice.is_continued_by(&mut *journal)?;
    if !is_continued && !request.force {
        check_last_resort(&choice, request, setup.timing.now().wall_ms)?;
    }
    if last.is_some() {
        // Otherwise a follower could take over and acknowledge records that the new journal will lack.
        journal.halt("a restore has begun and not finished")?;
    }
    // Also when an earlier time is chosen, so that the choice can be undone.
    if is_continued {
        match checkpoint_journal(setup, progress) {
            Ok(()) => choice = choose(&bucket, request)?,
            Err(error) if !is_damage(&error) => return Err(error),
            Err(_) if request.force => is_continued = false,
            Err(error) => return refused(format!("{error}: add --force to give up what no checkpoint has")),
        }
    }
    let Choice { mut checkpoints, highest, newest, chosen, moment, manifest, usage } = choice;
    let highest = bucket.data()?.last().map_or(0, |(name, _)| name.claim).max(highest.number).max(last.unwrap_or(0));
    let at = Position { number: highest.saturating_add(LEAP), writer: setup.writer, lap: 0 };
    let (wall_ms, floor) =
        (setup.timing.now().wall_ms.max(newest.wall_ms + 1), ObjectName { claim: at.number, ..ObjectName::default() });
    checkpoints.push(Retained { at, wall_ms, floor, is_root: true });
    let mut manifest = moment.manifest(setup, &bucket, manifest, at.number - 1)?;
    manifest.checkpoints = checkpoints;
    progress(Progress::Stage("writing the new journal"));
    bucket.put_manifest(at, &manifest)?;
    journal.recreate(bucket.id(), &first_row(at, wall_ms))?;
    Ok(Restored {
        cluster_id: bucket.id().to_owned(),
        wall_ms: moment.wall_ms,
        has_journal: is_continued && chosen == newest,
        undo_wall_ms: (chosen != newest).then_some(newest.wall_ms),
        live_bytes: usage.live_bytes,
        missing_objects: usage.missing,
    })
}

/// Halts the cluster, and moves all that its database has to the bucket. A forced restore into another database then loses
/// nothing, and no broker can go on with this one. Returns the cluster's id.
pub fn leave(setup: &Setup, request: RestoreRequest, progress: &dyn Fn(Progress<'_>)) -> Result<String, StoreError> {
    let mut journal = (setup.connect)();
    if let Some(reason) = halt_of(&mut *journal)?.filter(|reason| reason != LEFT) {
        return refused(halted_advice(&reason));
    }
    let (bucket, last) = find_idle_cluster(setup, &mut *journal, request.lease_ms, progress)?;
    progress(Progress::Stage("checking that the bucket has all objects"));
    let choice = choose(&bucket, request)?;
    if last.is_none() || !choice.is_continued_by(&mut *journal)? {
        return refused("this database does not continue the bucket's newest checkpoint: check cluster.database");
    }
    journal.halt(LEFT)?;
    checkpoint_journal(setup, progress).map(|()| bucket.id().to_owned())
}

fn halt_of(journal: &mut dyn SharedJournal) -> Result<Option<String>, StoreError> {
    Ok(journal.identity()?.and_then(|identity| identity.halted))
}

pub(super) struct Choice {
    checkpoints: Vec<Retained>,
    /// The position of the newest manifest, and the newest checkpoint from which a broker can start.
    highest: Position,
    newest: Retained,
    chosen: Retained,
    pub(super) moment: Moment,
    pub(super) manifest: Manifest,
    usage: BucketUsage,
}

impl Choice {
    fn is_continued_by(&self, journal: &mut dyn SharedJournal) -> Result<bool, StoreError> {
        Ok(journal.contains(self.newest.at)? && journal.contains(self.highest)?)
    }
}

/// No broker can start without all of `meta.db`, so not even a forced restore accepts that.
fn with_whole_meta(bucket: &Bucket, manifest: Manifest) -> Result<Manifest, StoreError> {
    manifest.meta.all().iter().try_for_each(|span| bucket.piece(&span.value).map(drop))?;
    Ok(manifest)
}

pub(super) fn choose(bucket: &Bucket, request: RestoreRequest) -> Result<Choice, StoreError> {
    if bucket.is_draft()? {
        return refused(halted_advice(DRAFT));
    }
    let positions = bucket.manifests()?;
    let whole = bucket.newest_whole(&positions, |_, manifest| with_whole_meta(bucket, manifest))?;
    let checkpoints = whole.map(|manifest| manifest.checkpoints).unwrap_or_default();
    let Some((&highest, &newest)) = positions.last().zip(checkpoints.last()) else {
        return refused("the bucket has no checkpoint");
    };
    let Some(moment) = Moment::find(bucket, &checkpoints, request.at_wall_ms)? else {
        return refused("no checkpoint is that old: `oncelog cluster status` shows the oldest");
    };
    let chosen = moment.base;
    let manifest = match bucket.manifest(chosen.at).and_then(|manifest| with_whole_meta(bucket, manifest)) {
        Err(error) if is_damage(&error) => return refused(format!("{error}: choose another time")),
        manifest => manifest?,
    };
    let usage = bucket.usage_of(&manifest)?;
    if usage.missing > 0 && !request.force {
        return refused(format!(
            "the bucket lacks {} of this checkpoint's objects: add --force to restore it without their records",
            usage.missing
        ));
    }
    Ok(Choice { checkpoints, highest, newest, chosen, moment, manifest, usage })
}

/// Without the journal, all that is newer than the checkpoint is given up.
fn check_last_resort(choice: &Choice, request: RestoreRequest, now_ms: i64) -> Result<(), StoreError> {
    if choice.highest != choice.newest.at {
        return refused(
            "the newest checkpoint's manifest or meta.db is damaged: put it back, or add --force to use an earlier one",
        );
    }
    if now_ms - choice.newest.wall_ms < QUIET_MS.max(2 * request.checkpoint_interval_ms) {
        return refused(
            "the newest checkpoint is less than two minutes old, or two checkpoint intervals, so the cluster may be running \
             on another database: stop its brokers, then wait or add --force",
        );
    }
    Ok(())
}

/// Returns the cluster in the bucket, and the number of the database's last group if it has one.
fn find_idle_cluster(
    setup: &Setup,
    journal: &mut dyn SharedJournal,
    lease_ms: u64,
    progress: &dyn Fn(Progress<'_>),
) -> Result<(Bucket, Option<i64>), StoreError> {
    let (folders, identity) = (setup.objects.folders()?, journal.identity()?);
    let id = match (&identity, folders.as_slice()) {
        (_, []) => {
            return refused("the bucket is empty, so there is nothing to restore: check cluster.bucket and its prefix");
        }
        (Some(identity), _) if folders.contains(&identity.id) => &identity.id,
        (Some(_), _) => {
            return refused("the database holds another cluster than the bucket: restore into an empty database");
        }
        (None, [only]) => only,
        (None, _) => {
            return refused("the prefix in cluster.bucket has several folders, so it is not that of one cluster");
        }
    };
    let bucket = Bucket::new(Arc::clone(&setup.objects), id);
    if identity.is_none() {
        return Ok((bucket, None));
    }
    progress(Progress::Stage("checking that no broker leads"));
    let last = journal.bounds()?.last;
    for _ in 0..WATCHES {
        setup.timing.pause(lease_ms);
        let asked_mono_ms = setup.timing.now().mono_ms;
        if journal.bounds()?.last != last {
            return refused("a broker is leading this cluster: stop all brokers first");
        }
        // A late answer may have waited for a database that was away, to which no leader could append either.
        if setup.timing.now().mono_ms - asked_mono_ms < FIRST_RETRY_MS.cast_signed() {
            return Ok((bucket, Some(last.number)));
        }
    }
    refused("the database answers too slowly to show whether a broker leads: try again")
}

/// Leads for one checkpoint, which moves the groups after the newest one to the bucket.
fn checkpoint_journal(setup: &Setup, progress: &dyn Fn(Progress<'_>)) -> Result<(), StoreError> {
    // The command's settings may differ from the brokers', so it drops no checkpoint.
    let setup = Setup { limits: Limits { history_ms: KEEP_ALL, ..setup.limits }, ..setup.clone() };
    let mut follower = Box::new(Follower::start(&setup)?);
    while follower.poll()?.groups > 0 {
        progress(Progress::Stage(&format!("reading the journal: group {}", follower.position().number)));
    }
    let writer = loop {
        match follower.claim()? {
            Claimed::Won(writer) => break writer,
            // The claim is in the journal, and its answer was lost.
            Claimed::NotYet(again, None) if again.is_claiming() => follower = again,
            Claimed::NotYet(_, error) => {
                return error.map_or_else(|| refused("a broker has taken over: stop all brokers first"), Err);
            }
        }
    };
    let mut checkpoint = Checkpoint::begin(&writer)?;
    while checkpoint.step(&writer)?.is_none() {
        progress(Progress::Stage(&format!("uploading the journal's records: {} objects left", checkpoint.remaining())));
    }
    Ok(())
}
