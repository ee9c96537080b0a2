//! A pass brings the copy's topics and logs up to the ends that the source had when the pass began.

use std::ops::Range;
use std::time::Duration;

use oncelog_client::{ClusterClient, Isolation, OffsetSpec, PartitionName};
use oncelog_clock::Clock;
use oncelog_engine::catalog::{BrokerConfigLevels, LogSettings};
use oncelog_engine::partition::OpenTransaction;
use oncelog_engine::{Offset, SortedMap, SortedSet};
use oncelog_store::StoreError;

use super::failure::Failure;
use super::listing::{self, Asked, Obsolete, Selected};
use super::log_copy::{Fetched, LogCopy};
use super::retries::RetryPolicy;
use super::selection::ImportSelection;
use super::target::Target;
use super::topics;
use crate::progress::ProgressLine;
use crate::size;

/// After this much, a log is flushed and gets a recovery point.
const RECOVERY_POINT_BYTES: u64 = 512 << 20;
/// A shorter pass shows no progress.
const QUIET_MS: i64 = 1_000;
/// How many producers of a partition are kept for the report.
const NAMED_PRODUCERS: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    /// Only new topics and the logs that have grown are looked at.
    Quick,
    /// All brokers are asked for the topics, all configs are read, and the last batch of every log is compared with the source's.
    Thorough,
}

/// What the last pass has found in a partition.
#[derive(Default)]
pub(super) struct Copied {
    /// The source's log start, and the copy's end.
    pub(super) offsets: Range<Offset>,
    pub(super) epoch: i32,
    pub(super) open: Vec<OpenTransaction>,
    /// Some producers of the batches that this pass has copied; -1 stands for those without an id.
    pub(super) writers: SortedSet<i64>,
}

pub(super) struct Copier<'a> {
    pub(super) source: ClusterClient,
    pub(super) target: Target,
    pub(super) selection: &'a ImportSelection,
    levels: BrokerConfigLevels,
    pub(super) clock: Clock,
    /// How long passes may fail without progress.
    timeout: Option<Duration>,
    pub(super) display: ProgressLine,
    pub(super) copied: SortedMap<PartitionName, Copied>,
    /// The configs of each topic that cannot be set here.
    pub(super) refused_configs: SortedMap<String, Vec<String>>,
    /// All that this run has copied.
    pub(super) bytes: u64,
    progress: Progress,
}

/// How many offsets a pass has to copy.
#[derive(Default)]
struct Progress {
    began_mono_ms: i64,
    total: u64,
    in_later_logs: u64,
}

/// Why the copy of a log has stopped short of its end.
enum Stop {
    RecoveryPoint,
    /// It must begin again, for this reason.
    Outdated(&'static str),
}

impl<'a> Copier<'a> {
    pub(super) fn new(
        source: ClusterClient,
        target: Target,
        selection: &'a ImportSelection,
        levels: BrokerConfigLevels,
        clock: Clock,
        timeout: Option<Duration>,
    ) -> Self {
        let display = ProgressLine::new(clock.clone());
        let (copied, refused_configs, bytes, progress) = Default::default();
        Self { source, target, selection, levels, clock, timeout, display, copied, refused_configs, bytes, progress }
    }

    /// Tries until a pass is complete.
    pub(super) async fn pass(&mut self, depth: Depth) -> Result<(), Failure> {
        self.copied.values_mut().for_each(|copied| copied.writers.clear());
        let mut retries = self.retries();
        loop {
            let began = self.clock.now();
            let bytes_before = self.bytes;
            let failure = match Box::pin(self.try_pass(depth)).await {
                Ok(()) => return Ok(self.target.set_fresh(began.wall_ms)?),
                Err(failure) => failure,
            };
            if self.bytes > bytes_before {
                retries.renew();
            }
            retries.wait(failure, &self.display).await?;
        }
    }

    pub(super) fn retries(&self) -> RetryPolicy {
        RetryPolicy::new(&self.clock, self.timeout)
    }

    async fn try_pass(&mut self, depth: Depth) -> Result<(), Failure> {
        let topics = self.topics(depth).await?;
        self.remove_obsolete(&topics).await?;
        self.put_topics(&topics, depth).await?;
        let parts: Vec<PartitionName> = topics.values().flat_map(|listed| listed.topic.parts()).collect();
        let starts = self.source.offsets(&parts, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        let mut ends = self.source.offsets(&parts, Isolation::ReadUncommitted, OffsetSpec::End).await?;
        let hiding: Vec<PartitionName> = parts.iter().filter(|part| self.hides_aborted(&part.topic)).cloned().collect();
        if !hiding.is_empty() {
            ends.retain(|part, _| !self.hides_aborted(&part.topic));
            ends.extend(self.source.offsets(&hiding, Isolation::ReadCommitted, OffsetSpec::End).await?);
        }
        let mut due = Vec::new();
        for part in parts {
            let unlisted = || Failure::Unsure(format!("it gives no offsets for {}-{}", part.topic, part.index));
            let offsets = *starts.get(&part).ok_or_else(unlisted)?..*ends.get(&part).ok_or_else(unlisted)?;
            let known = self.copied.get_mut(&part).filter(|copied| copied.offsets.end == offsets.end);
            match known.filter(|_| depth == Depth::Quick) {
                Some(copied) => copied.offsets = offsets,
                None => due.push((part, offsets)),
            }
        }
        let total = due.iter().map(|(part, offsets)| self.missing(part, offsets)).sum();
        self.progress = Progress { began_mono_ms: self.clock.mono_ms(), total, in_later_logs: total };
        for (part, offsets) in due {
            self.progress.in_later_logs -= self.missing(&part, &offsets);
            self.copy_log(&part, &offsets).await?;
        }
        Ok(())
    }

    /// Whether the source's topic gives out neither aborted nor open records.
    pub(super) fn hides_aborted(&self, topic: &str) -> bool {
        self.target.catalog.topic(topic).is_some_and(|topic| topics::hides_aborted(&topic.settings))
    }

    /// How many offsets the copy lacks, as far as this run knows.
    fn missing(&self, part: &PartitionName, offsets: &Range<Offset>) -> u64 {
        let from = self.copied.get(part).map_or(offsets.start, |copied| copied.offsets.end.max(offsets.start));
        u64::try_from(offsets.end - from).unwrap_or(0)
    }

    fn show_progress(&self, left_in_log: Offset) {
        let Progress { began_mono_ms, total, in_later_logs } = self.progress;
        if self.clock.mono_ms() < began_mono_ms + QUIET_MS {
            return;
        }
        let done = total.saturating_sub(in_later_logs + u64::try_from(left_in_log).unwrap_or(0));
        self.display.share("copying", done, total, &format!("{total} offsets, {} so far", size::decimal(self.bytes)));
    }

    /// One broker's word is enough for a quick pass that removes nothing.
    async fn topics(&mut self, depth: Depth) -> Result<Selected, Failure> {
        let Self { source, target, selection, .. } = self;
        if depth == Depth::Quick {
            let topics = listing::selected(source, &target.source_id, selection, Asked::OneBroker).await?;
            if target.catalog.iter().all(|copy| matches!(listing::obsolete(copy, &topics, selection), Ok(None))) {
                return Ok(topics);
            }
        }
        listing::selected(source, &target.source_id, selection, Asked::AllBrokers).await
    }

    async fn remove_obsolete(&mut self, topics: &Selected) -> Result<(), Failure> {
        for old in self.target.catalog.iter().cloned().collect::<Vec<_>>() {
            let Some(why) = listing::obsolete(&old, topics, self.selection)? else { continue };
            if why == Obsolete::Deleted {
                listing::confirm_deleted(&mut self.source, old.name.as_str()).await?;
            }
            self.display.stage(&format!("removing the copy of {}, which {}", old.name, why.describe()));
            self.target.remove_topic(&old)?;
            self.copied.retain(|part, _| *part.topic != *old.name.as_str());
            self.refused_configs.remove(old.name.as_str());
        }
        Ok(())
    }

    async fn put_topics(&mut self, topics: &Selected, depth: Depth) -> Result<(), Failure> {
        for (name, listed) in topics {
            let partitions = listed.topic.partitions.len();
            let known = self.target.catalog.topic(name).map(|topic| topic.parts.len());
            if depth == Depth::Thorough || known != Some(partitions) {
                let (settings, refused) = topics::settings(&mut self.source, name, &self.levels).await?;
                self.target.put_topic(name, listed.id, partitions, settings)?;
                self.refused_configs.insert(name.clone(), refused);
            }
        }
        Ok(())
    }

    async fn copy_log(&mut self, part: &PartitionName, offsets: &Range<Offset>) -> Result<(), Failure> {
        let settings = self.target.catalog.topic(&part.topic).map(|topic| topic.settings.in_effect(&self.levels));
        let is_due = offsets.end > 0 || self.target.has_log(part)?;
        let Some(settings) = settings.filter(|_| is_due) else {
            self.copied.insert(part.clone(), Copied::default());
            return Ok(());
        };
        let mut writers = self.copied.remove(part).map(|copied| copied.writers).unwrap_or_default();
        // When the copy was last known to be up to date.
        let mut fresh = self.target.fresh_wall_ms;
        let mut restarts = 0;
        loop {
            let now_ms = self.clock.now().wall_ms;
            let stop = match self.target.open_log(part, &settings, now_ms) {
                Err(Failure::Store(StoreError::Damaged(_))) => Stop::Outdated("its copy is damaged"),
                opened => {
                    let copy = opened?;
                    fresh = if copy.end() == 0 { now_ms } else { fresh };
                    let (copy, stop) = self.extend(copy, part, offsets, &settings, fresh, &mut writers).await?;
                    let offsets = offsets.start..copy.end();
                    let epoch = copy.epoch();
                    let open = copy.open_transactions();
                    self.target.close_log(part, copy)?;
                    let Some(stop) = stop else {
                        self.copied.insert(part.clone(), Copied { offsets, epoch, open, writers });
                        return Ok(());
                    };
                    stop
                }
            };
            if let Stop::Outdated(why) = stop {
                restarts += 1;
                if restarts > 1 {
                    return Err(Failure::Final(format!("{}-{} cannot be copied: {why}", part.topic, part.index)));
                }
                self.display
                    .stage(&format!("copying {}-{} again from its start, because {why}", part.topic, part.index));
                self.target.remove_log(part)?;
            }
        }
    }

    /// Appends until the copy has reached the end of `offsets`. The next batches are fetched while the last are written.
    async fn extend(
        &mut self,
        mut copy: LogCopy,
        part: &PartitionName,
        offsets: &Range<Offset>,
        settings: &LogSettings,
        fresh_wall_ms: i64,
        writers: &mut SortedSet<i64>,
    ) -> Result<(LogCopy, Option<Stop>), Failure> {
        let outdated = |copy, why| Ok((copy, Some(Stop::Outdated(why))));
        if (1..offsets.start).contains(&copy.end()) {
            return outdated(copy, "the source has deleted records that were not copied yet");
        }
        if copy.end() > offsets.end {
            self.confirm_truncated(part, copy.end()).await?;
            return outdated(copy, "the source has lost records");
        }
        let mut at = copy.end().max(offsets.start);
        let mut fetched = fetch(&mut self.source, part, (at - 1).max(offsets.start)..offsets.end).await?;
        if !fetched.continue_from(&copy) {
            return outdated(copy, "the source has replaced records");
        }
        if fetched.end().is_none() {
            fetched = fetch(&mut self.source, part, at..offsets.end).await?;
        }
        while copy.end() < offsets.end {
            // Tombstones and markers stay for `delete.retention.ms`. A reader that takes longer may miss one.
            let is_late = self.clock.now().wall_ms - fresh_wall_ms > settings.delete_retention_ms;
            if settings.cleanup.compacts() && is_late && at > offsets.start && fetched.is_compacted(at) {
                return outdated(
                    copy,
                    "reading it took longer than the topic's delete.retention.ms, which may be raised",
                );
            }
            let next = fetched.end().unwrap_or(offsets.end);
            let producers = fetched.producers();
            self.target.reserve_producer_id(producers.last().copied().unwrap_or(0))?;
            writers.extend(producers.into_iter().take(NAMED_PRODUCERS.saturating_sub(writers.len())));
            self.bytes += fetched.bytes();
            let written = tokio::task::spawn_blocking(move || copy.append(fetched, next).map(|()| copy));
            let (written, more) = tokio::join!(written, fetch(&mut self.source, part, next..offsets.end));
            copy =
                written.map_err(|_| Failure::Final("the thread that writes has ended with a panic".to_owned()))??;
            fetched = more?;
            at = next;
            self.show_progress(offsets.end - at);
            if at < offsets.end && copy.unverified_bytes() >= RECOVERY_POINT_BYTES {
                return Ok((copy, Some(Stop::RecoveryPoint)));
            }
        }
        Ok((copy, None))
    }

    /// Fails unless the source says that it no longer has the copy's last records.
    async fn confirm_truncated(&mut self, part: &PartitionName, copy_end: Offset) -> Result<(), Failure> {
        match self.source.reaches(part, copy_end).await? {
            true => Err(Failure::Unsure(format!("it serves less of {}-{} than it has", part.topic, part.index))),
            false => Ok(()),
        }
    }
}

/// Returns nothing for an empty range. Compaction keeps a log's last batch, so an empty answer is never taken for a gap.
pub(super) async fn fetch(
    source: &mut ClusterClient,
    part: &PartitionName,
    offsets: Range<Offset>,
) -> Result<Fetched, Failure> {
    while !offsets.is_empty() {
        let stored = source.stored_batches(part, offsets.start).await.map_err(topics::may_not_read(&part.topic))?;
        let Some(bytes) = stored else { continue };
        let fetched =
            Fetched::split(bytes).map_err(|why| Failure::Final(format!("{}-{} {why}", part.topic, part.index)))?;
        let advances = fetched.end().is_some_and(|end| end > offsets.start);
        if advances {
            return Ok(fetched);
        }
        require_hidden_stretch(source, part, offsets.start).await?;
    }
    Ok(Fetched::default())
}

/// Fails unless an empty answer means that the source is crossing hidden batches, for which release 0.3.0 sends no placeholder.
async fn require_hidden_stretch(
    source: &mut ClusterClient,
    part: &PartitionName,
    offset: Offset,
) -> Result<(), Failure> {
    if !source.shows_only_committed(&part.topic).await? {
        return Err(Failure::Unread(part.clone(), offset));
    }
    let from = SortedMap::from([(part.clone(), offset)]);
    let reads = source.read(&from, Isolation::ReadCommitted, Duration::ZERO).await?;
    if reads.iter().any(|read| read.end <= offset) { Err(Failure::HeldBack(part.clone(), offset)) } else { Ok(()) }
}
