//! `--verify` compares a finished import with its source, one partition at a time. It changes neither side.

use std::io::ErrorKind;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use oncelog_client::{ClusterClient, Isolation, OffsetSpec, PartitionName};
use oncelog_clock::Clock;
use oncelog_engine::catalog::BrokerConfigLevels;
use oncelog_engine::{Offset, SortedMap};
use oncelog_store::StoreError;
use oncelog_store::dir_lock::{self, DirLock};
use oncelog_store::disk::Disk;
use oncelog_store::log::{DirOwner, FindingKind, LogRead, LogReader, ReadMode, ReadOutcome, dir_owner};
use oncelog_store::os_disk::OsDisk;

use super::compare::{Comparison, Difference, MAX_DIFFERENCES, Side};
use super::failure::Failure;
use super::last_pass::lines;
use super::listing::{self, Asked, Selected};
use super::log_copy::{self, Fetched};
use super::passes::fetch;
use super::retries::RetryPolicy;
use super::selection::ImportSelection;
use crate::progress::ProgressLine;
use crate::verify::{self, Checker, Overlay, StoredPartition, VerifyError};

const READ_BYTES: usize = 8 << 20;

pub(super) struct Verifier<'a> {
    pub(super) source: ClusterClient,
    pub(super) selection: &'a ImportSelection,
    pub(super) levels: BrokerConfigLevels,
    pub(super) clock: Clock,
    pub(super) timeout: Duration,
}

/// The files of a partition's copy.
struct CopiedLog {
    /// Absent if the partition was never written.
    reader: Option<LogReader>,
    offsets: Range<Offset>,
    is_compacted: bool,
}

#[derive(Default)]
struct Tally {
    partitions: usize,
    same: u64,
    compacted: u64,
    /// The offsets that only the copy still has, because the source's log start has passed them.
    deleted: i64,
    differences: Vec<String>,
}

impl Verifier<'_> {
    /// Returns the report, and fails if the two sides differ.
    pub(super) async fn run(mut self, root: &Path) -> Result<String, Failure> {
        let unreadable = |error: VerifyError| Failure::Final(error.to_string());
        verify::check_access(root).map_err(unreadable)?;
        let _lock = DirLock::take_shared(root).map_err(|error| {
            Failure::Final(if error.kind() == ErrorKind::WouldBlock {
                format!("{} is in use by {}: stop it first", root.display(), dir_lock::holder(root))
            } else {
                format!("{}: {error}", root.display())
            })
        })?;
        let files = OsDisk::read_only(root).map_err(|error| unreadable(error.into()))?;
        let disk: Arc<dyn Disk> = Arc::new(Overlay::new(files));
        let found = verify::inspect_meta(root, &*disk, &self.clock).map_err(unread)?;
        let checker = Checker::new(&disk, &found).map_err(unread)?;

        let display = ProgressLine::new(self.clock.clone());
        let parts = checker.parts.iter().filter(|part| self.selection.has_topic(part.topic.name.as_str()));
        let parts: Vec<&StoredPartition<'_>> = parts.collect();
        let topics = self.topics(!parts.is_empty(), &display).await?;
        let mut tally = Tally { differences: different_topics(&topics, &parts), ..Tally::default() };
        let clock = self.clock.clone();
        let mut progress = checker.progress(&clock);
        for (done, part) in parts.iter().enumerate() {
            display.share("comparing", done as u64, parts.len() as u64, &format!("{} partitions", parts.len()));
            let Some(row) = part.row else { continue };
            let name = PartitionName::new(part.topic.name.as_str(), row.index);
            if !topics.get(&*name.topic).is_some_and(|listed| listed.topic.parts().any(|it| it == name)) {
                continue;
            }
            // This covers the indexes of aborted transactions, which no batch shows.
            let findings = checker.check(part, &mut progress).map_err(unread)?.findings;
            if let Some(damage) = findings.iter().find(|finding| finding.kind == FindingKind::Damage) {
                tally.differences.push(format!("the copy is damaged: {damage}"));
                continue;
            }
            let reader = match dir_owner(&*disk, &part.dir).map_err(unread)? {
                DirOwner::Absent => None,
                DirOwner::Topic(_) | DirOwner::Unknown => {
                    Some(log_copy::reader(&disk, &part.dir, checker.facts(part, row)).map_err(unread)?)
                }
            };
            let offsets = row.log_start..reader.as_ref().map_or(0, LogReader::written_end);
            let is_compacted = part.topic.settings.cleanup(&self.levels).compacts();
            self.compare(&name, &CopiedLog { reader, offsets, is_compacted }, &display, &mut tally).await?;
        }
        tally.report()
    }

    fn retries(&self) -> RetryPolicy {
        RetryPolicy::new(&self.clock, Some(self.timeout))
    }

    async fn topics(&mut self, expects_some: bool, display: &ProgressLine) -> Result<Selected, Failure> {
        let mut retries = self.retries();
        loop {
            let listed = match self.source.id().await {
                Ok(id) => listing::selected(&mut self.source, &id, self.selection, Asked::AllBrokers).await,
                Err(error) => Err(error.into()),
            };
            let listed = match listed {
                Ok(topics) if expects_some => listing::require_any(&topics).map(|()| topics),
                listed => listed,
            };
            match listed {
                Ok(topics) => return Ok(topics),
                Err(failure) => retries.wait(failure, display).await?,
            }
        }
    }

    async fn compare(
        &mut self,
        name: &PartitionName,
        copy: &CopiedLog,
        display: &ProgressLine,
        tally: &mut Tally,
    ) -> Result<(), Failure> {
        let mut retries = self.retries();
        let source = loop {
            match self.offsets(name).await {
                Ok(offsets) => break offsets,
                Err(failure) => retries.wait(failure, display).await?,
            }
        };
        let shared = source.start.max(copy.offsets.start)..source.end.min(copy.offsets.end);
        let mut comparison = Comparison::new(shared.clone(), if copy.is_compacted { source.end } else { 0 });
        while let Some(side) = comparison.advance()? {
            let offsets = comparison.at()..shared.end;
            let fetched = match side {
                Side::Copy => copy.read(name, &offsets),
                Side::Source => fetch(&mut self.source, name, offsets).await,
            };
            match fetched {
                Ok(fetched) => {
                    retries.renew();
                    let known_end = fetched.end().unwrap_or(shared.end);
                    comparison.feed(side, fetched.into_batches(), known_end);
                }
                Err(failure) => {
                    retries.wait(failure, display).await?;
                    // If this fails too, the next fetch reports it.
                    if let Ok(now) = self.offsets(name).await {
                        comparison.skip_to(now.start);
                    }
                }
            }
        }
        tally.add(name, &source, &copy.offsets, &comparison);
        Ok(())
    }

    /// Also looks the partition's leader up again.
    async fn offsets(&mut self, name: &PartitionName) -> Result<Range<Offset>, Failure> {
        self.source.metadata(Some(&name.topic)).await?;
        let start = self.source.offset(name, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        let end = self.source.offset(name, Isolation::ReadUncommitted, OffsetSpec::End).await?;
        Ok(start..end)
    }
}

fn unread(error: StoreError) -> Failure {
    Failure::Final(format!("the copy cannot be read: {error}"))
}

fn different_topics(topics: &Selected, parts: &[&StoredPartition<'_>]) -> Vec<String> {
    let copied: SortedMap<&str, usize> =
        parts.iter().map(|it| (it.topic.name.as_str(), it.topic.parts.len())).collect();
    let of_source =
        topics.iter().filter_map(|(name, listed)| match (listed.topic.partitions.len(), copied.get(&**name)) {
            (_, None) => Some(format!("the topic {name} is missing from the copy")),
            (theirs, Some(ours)) if theirs == *ours => None,
            (theirs, Some(ours)) => Some(format!("the topic {name} has {theirs} partitions, and its copy {ours}")),
        });
    let only_copied = copied.keys().filter(|name| !topics.contains_key(**name));
    of_source.chain(only_copied.map(|name| format!("the topic {name} is only in the copy"))).collect()
}

impl CopiedLog {
    /// Returns some batches from the first of these offsets on, or none if all that is left of them is empty.
    fn read(&self, name: &PartitionName, offsets: &Range<Offset>) -> Result<Fetched, Failure> {
        let Some(reader) = &self.reader else { return Ok(Fetched::default()) };
        let flawed = |why: &str| Failure::Final(format!("the copy of {}-{} {why}", name.topic, name.index));
        // The log was verified just before, so the length of its first batch can be trusted.
        let read = LogRead {
            from: offsets.start,
            limit: self.offsets.end,
            max_bytes: READ_BYTES,
            at_least_one: true,
            memory_bytes: usize::MAX,
            mode: ReadMode::Block,
        };
        match reader.read(&read).map_err(unread)? {
            ReadOutcome::Bytes { bytes, .. } => Fetched::split(bytes).map_err(|why| flawed(&why)),
            ReadOutcome::TooLarge(_) | ReadOutcome::WouldBlock | ReadOutcome::Gone => {
                Err(flawed(&format!("cannot be read at offset {}", offsets.start)))
            }
        }
    }
}

impl Tally {
    fn add(&mut self, name: &PartitionName, source: &Range<Offset>, copy: &Range<Offset>, comparison: &Comparison) {
        let name = format!("{}-{}", name.topic, name.index);
        self.partitions += 1;
        self.same += comparison.same;
        self.compacted += comparison.compacted;
        self.deleted += (source.start.min(copy.end) - copy.start).max(0);
        if copy.start > source.start {
            self.differences.push(format!("{name} begins at offset {}, and its copy at {}", source.start, copy.start));
        }
        self.differences.extend(comparison.differences.iter().map(|(offset, difference)| match difference {
            Difference::OnlyIn(Side::Source) => format!("{name}: offset {offset} is missing from the copy"),
            Difference::OnlyIn(Side::Copy) => format!("{name}: offset {offset} is only in the copy"),
            Difference::In(part) => format!("{name}: offset {offset} differs in {part}"),
        }));
        if comparison.differences.len() >= MAX_DIFFERENCES {
            self.differences.push(format!("{name} was not compared further"));
        }
        if copy.end != source.end {
            self.differences.push(format!("{name} ends at offset {}, and its copy at {}", source.end, copy.end));
        }
    }

    fn report(self) -> Result<String, Failure> {
        let Self { partitions, same, compacted, deleted, differences } = self;
        if !differences.is_empty() {
            return Err(Failure::Final(format!(
                "the copy differs from the source:\n{}",
                lines(&differences).trim_end()
            )));
        }
        if partitions == 0 {
            return Err(Failure::Final("nothing was compared, because neither side has a selected topic".to_owned()));
        }
        let mut report = format!("verified: {same} records in {partitions} partitions are the same on both sides\n");
        if compacted > 0 {
            report += &format!("  the copy also has {compacted} records that the source has compacted since\n");
        }
        if deleted > 0 {
            report += &format!("  the copy also has {deleted} offsets that the source has deleted since\n");
        }
        Ok(report)
    }
}
