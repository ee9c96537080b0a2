//! The flags for the gaps that a restore leaves in the offsets, and what the commands say about those gaps.

use std::path::Path;

use clap::Args;

use oncelog_clock::Clock;
use oncelog_engine::catalog::check_name;
use oncelog_engine::log::loss::{Certainty, GapSize, LossNote};
use oncelog_engine::log::restore_gaps::MAX_GAP_OFFSETS;

use super::lost_ends::topics_in;

#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub(crate) struct GapFlags {
    /// Skip this many offsets in each partition, so that the offsets of lost records are not reused; 0 reuses them
    #[arg(long, value_name = "OFFSETS", value_parser = clap::value_parser!(i64).range(0..=MAX_GAP_OFFSETS))]
    pub gap: Option<i64>,
    /// Treat this topic as a Kafka Streams changelog, so that a Fetch at a skipped offset fails and the store is
    /// rebuilt; may be repeated
    #[arg(long, value_name = "TOPIC", value_parser = topic)]
    pub changelog: Vec<String>,
}

fn topic(name: &str) -> Result<String, String> {
    check_name(name).map(|()| name.to_owned()).map_err(|_| "no topic can have this name".to_owned())
}

impl GapFlags {
    pub(in crate::cli) fn size(&self) -> GapSize {
        match self.gap {
            None => GapSize::Automatic,
            Some(0) => GapSize::NoGap,
            Some(offsets) => GapSize::Offsets(offsets),
        }
    }

    /// A mistyped name would leave the real changelog with a gap that refuses nobody.
    pub(in crate::cli) fn check_changelogs(&self, root: &Path) -> Result<(), String> {
        let Some(topics) = (!self.changelog.is_empty()).then(|| topics_in(root)).flatten() else { return Ok(()) };
        match self.changelog.iter().find(|name| topics.iter().all(|topic| topic.name.as_str() != *name)) {
            Some(name) => Err(format!("--changelog names {name}, but {} has no such topic", root.display())),
            None => Ok(()),
        }
    }

    /// Returns the note of a restore that can see nothing of what it has lost.
    pub(in crate::cli) fn note(&self) -> LossNote {
        let changelogs = self.changelog.iter().cloned().collect();
        LossNote { size: self.size(), changelogs, ..LossNote::unknown(Clock::system().now().wall_ms) }
    }
}

pub(in crate::cli) fn effect_on_offsets(size: GapSize, ends: Certainty) -> String {
    const CERTAIN: &str = "The end offsets before the restore are known, and new records continue after them.";
    let gaps = match (size, ends) {
        (GapSize::NoGap, _) => {
            return "The lost offsets are used again, as --gap 0 asks. Delete the local state of all Kafka Streams \
                    applications, and reset every position that a reader keeps outside the broker."
                .to_owned();
        }
        (GapSize::Offsets(offsets), _) => {
            format!("New records follow a gap of {offsets} offsets, or the old end offset if that is known and higher.")
        }
        (GapSize::Automatic, Certainty::Certain) => CERTAIN.to_owned(),
        (GapSize::Automatic, Certainty::Partial) => {
            format!("{CERTAIN} An unknown end, as of a topic that had been deleted, gets an estimate.")
        }
        (GapSize::Automatic, Certainty::Estimated) => {
            "New records follow a gap of unused offsets. Its size is an estimate, and --gap sets another.".to_owned()
        }
    };
    format!(
        "{gaps}\n\
         Start producers before consumers. Delete the local state of Kafka Streams' global tables and at-least-once stores.\n\
         Check Spark's checkpoints, and reset the readers of topics that are newer than the restored data.\n\
         Sinks keep the rows of lost records, and Kafka UIs page slowly through a gap. See docs/reference/backup.md."
    )
}
