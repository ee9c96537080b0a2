//! The retention thread. It periodically sends `ApplyRetention` to partitions that seem to have expired segments,
//! or segments that DeleteRecords has left. With each such check, it has the journal and `meta.db` erase their old copies.
//!
//! The sweep uses the published view of a loaded partition, and file names and sizes otherwise, so it neither loads nor
//! wakes idle partitions. The owner decides what to delete when it handles the message.
//!
//! The thread also closes the sealed segments that readers have opened, and lets verified batches and idle producers expire.
//! While the process is short of files, it has idle partitions close theirs too.

use std::sync::mpsc::{Receiver, RecvTimeoutError};

use crate::waiting::sleeper::SweepMessage;
use oncelog_clock::Clock;
use oncelog_engine::catalog::BrokerConfigLevels;
use oncelog_engine::log::RetentionLimits;
use oncelog_engine::{Now, PartitionId};
use oncelog_store::StoreError;
use oncelog_store::log::{LogReader, has_deleted_segment, may_expire};

use crate::messages::{CoordinatorMessage, Outgoing, PartitionMessage};
use crate::owners::partition::published::Availability;
use crate::scheduler::router::Router;

/// How often the sealed segments that readers have opened are closed. Without this, a broker with many segments would
/// reach its limit of open files and stay there, unable to write a marker that needs a new file.
const CLOSE_INTERVAL_MS: i64 = 5_000;

/// How long verified batches are sent without another check at most. A page that another program has loaded from the
/// device meanwhile looks like the one that was verified.
const FORGET_INTERVAL_MS: i64 = 60_000;

/// An erasure takes several flushes, so checks that are more frequent than this share one.
const ERASE_INTERVAL_MS: i64 = 5_000;

/// The pause between two partitions of a sweep. Their flushes and removals would stop commits if they came all at once.
const PACE_MS: i64 = 100;
/// The pauses of one sweep add up to at most this, and to at most half of the interval.
const SPREAD_MS: i64 = 10_000;

/// Returns the partitions that seem to have expired segments, and drops the counters of deleted topics. The only error
/// is `Broken`.
fn sweep(router: &Router, levels: &BrokerConfigLevels, now: Now) -> Result<Vec<PartitionId>, StoreError> {
    let mut found = Vec::new();
    let catalog = router.catalog();
    router.metrics().keep_topics(|name| catalog.topic(name.as_str()).is_some());
    for topic in catalog.iter() {
        let retention = RetentionLimits::of(&topic.settings.in_effect(levels));
        for part in &topic.parts {
            let expired = match has_expired(router, *part, retention.as_ref(), now) {
                Ok(expired) => expired,
                Err(error) if error.is_fatal() => return Err(error),
                Err(error) => {
                    tracing::warn!(part = part.0, %error, "retention cannot find the expired segments and will retry");
                    false
                }
            };
            if expired {
                found.push(*part);
            }
        }
    }
    Ok(found)
}

/// Has the partitions apply retention one by one, within `spread_ms`. A message ends the pauses, and is returned.
fn apply_gradually(
    parts: &[PartitionId],
    spread_ms: i64,
    messages: &Receiver<SweepMessage>,
    clock: &Clock,
    router: &Router,
) -> Option<SweepMessage> {
    let count = i64::try_from(parts.len()).unwrap_or(i64::MAX);
    let pause_ms = spread_ms.checked_div(count)?.min(PACE_MS);
    let mut interruption = None;
    for part in parts {
        router.deliver(Outgoing::Partition(*part, PartitionMessage::ApplyRetention));
        if interruption.is_none()
            && let Some(pause) = clock.sleep_until(clock.mono_ms().saturating_add(pause_ms))
            && let Ok(message) = messages.recv_timeout(pause)
        {
            interruption = Some(message);
        }
    }
    interruption
}

fn has_expired(
    router: &Router,
    part: PartitionId,
    retention: Option<&RetentionLimits>,
    now: Now,
) -> Result<bool, StoreError> {
    let Some(slot) = router.partitions.slot(part) else { return Ok(false) };
    let view = slot.shared.published();
    match view.availability {
        Availability::Open => match (slot.shared.reader(), retention) {
            (Some(reader), _) if reader.has_deleted_segment(view.log_start) => Ok(true),
            (Some(reader), Some(retention)) => reader
                .expired(retention, view.last_stable, view.high_watermark, now.wall_ms)
                .map(|expired| expired.is_some()),
            (None, _) | (_, None) => Ok(false),
        },
        Availability::Unloaded => match (router.partitions.unopened(&slot), retention) {
            (Some(source), _) if has_deleted_segment(&*source.disk, &source.dir, source.row.log_start)? => Ok(true),
            (Some(source), Some(retention)) => may_expire(&*source.disk, &source.dir, retention, now.wall_ms),
            (None, _) | (_, None) => Ok(false),
        },
        Availability::Damaged | Availability::Gone => Ok(false),
    }
}

/// Asks each partition that has not used its file since the previous call to close it.
fn close_idle_files(router: &Router) {
    for (part, slot) in router.partitions.all() {
        if slot.shared.reader().is_some_and(|reader| reader.has_idle_file()) {
            router.partitions.send_background(part, PartitionMessage::CloseFile, router);
        }
    }
}

/// Sweeps after every `interval_ms` and on request, until it receives `Stop`.
pub fn drive(
    messages: &Receiver<SweepMessage>,
    levels: &BrokerConfigLevels,
    interval_ms: i64,
    clock: &Clock,
    router: &Router,
    are_files_short: fn() -> bool,
) {
    let mut due_mono_ms = clock.now().mono_ms.saturating_add(interval_ms);
    let mut forget_mono_ms = clock.now().mono_ms.saturating_add(FORGET_INTERVAL_MS);
    let mut expired_mono_ms = clock.now().mono_ms;
    let mut erase_mono_ms = clock.now().mono_ms.saturating_add(ERASE_INTERVAL_MS);
    let mut interruption = None;
    loop {
        let wait = clock.sleep_until(due_mono_ms.min(clock.now().mono_ms.saturating_add(CLOSE_INTERVAL_MS)));
        let message = match (interruption.take(), wait) {
            (Some(message), _) => Ok(message),
            (None, Some(wait)) => messages.recv_timeout(wait),
            (None, None) => messages.recv().map_err(RecvTimeoutError::from),
        };
        // Only a disk that runs out of space asks for a sweep, and it cannot wait.
        let spread_ms = if matches!(message, Ok(SweepMessage::Now)) { 0 } else { SPREAD_MS.min(interval_ms / 2) };
        match message {
            Ok(SweepMessage::Stop) | Err(RecvTimeoutError::Disconnected) => return,
            Ok(SweepMessage::Now) => due_mono_ms = clock.now().mono_ms,
            Ok(SweepMessage::Wake) | Err(RecvTimeoutError::Timeout) => {}
        }
        let readers: Vec<_> =
            router.partitions.all().into_iter().filter_map(|(_, slot)| slot.shared.reader()).collect();
        readers.iter().for_each(LogReader::close_sealed_files);
        let now = clock.now();
        if now.mono_ms >= forget_mono_ms {
            readers.iter().for_each(LogReader::forget_checks);
            forget_mono_ms = now.mono_ms.saturating_add(FORGET_INTERVAL_MS);
        }
        drop(readers);
        if !router.partitions.commits().is_replicated() && are_files_short() {
            close_idle_files(router);
        }
        if router.partitions.expire_producers(now.mono_ms.saturating_sub(expired_mono_ms), router) {
            expired_mono_ms = now.mono_ms;
        }
        if now.mono_ms < due_mono_ms {
            continue;
        }
        match sweep(router, levels, now) {
            Ok(parts) => interruption = apply_gradually(&parts, spread_ms, messages, clock, router),
            Err(error) => return router.broken(&error),
        }
        if now.mono_ms >= erase_mono_ms && !router.partitions.commits().is_replicated() {
            router.partitions.commits().request_erasure(now.wall_ms);
            router.to_coordinator(CoordinatorMessage::Erase);
            erase_mono_ms = now.mono_ms.saturating_add(ERASE_INTERVAL_MS);
        }
        due_mono_ms = now.mono_ms.saturating_add(interval_ms);
    }
}
