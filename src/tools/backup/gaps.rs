//! The gaps that a restore leaves in the offsets, and what the commands say about them.

use std::path::Path;

use oncelog_clock::Clock;
use oncelog_engine::log::loss::{EndCertainty, RestoreGapSize, RestoreLossNote};

use super::lost_ends::topics_in;

/// What the user says about the gaps of a restore.
#[derive(Default, PartialEq, Eq)]
pub struct GapOptions {
    pub gap: Option<i64>,
    pub changelog: Vec<String>,
}

impl GapOptions {
    pub fn size(&self) -> RestoreGapSize {
        match self.gap {
            None => RestoreGapSize::Automatic,
            Some(0) => RestoreGapSize::NoGap,
            Some(offsets) => RestoreGapSize::Offsets(offsets),
        }
    }

    /// A mistyped name would leave the real changelog with a gap that refuses nobody.
    pub fn check_changelogs(&self, root: &Path) -> Result<(), String> {
        let Some(topics) = (!self.changelog.is_empty()).then(|| topics_in(root)).flatten() else { return Ok(()) };
        match self.changelog.iter().find(|name| topics.iter().all(|topic| topic.name.as_str() != *name)) {
            Some(name) => Err(format!("--changelog names {name}, but {} has no such topic", root.display())),
            None => Ok(()),
        }
    }

    /// Returns the note of a restore that can see nothing of what it has lost.
    pub fn note(&self) -> RestoreLossNote {
        let changelogs = self.changelog.iter().cloned().collect();
        RestoreLossNote { size: self.size(), changelogs, ..RestoreLossNote::unknown(Clock::system().now().wall_ms) }
    }
}

pub fn effect_on_offsets(size: RestoreGapSize, ends: EndCertainty) -> String {
    const CERTAIN: &str = "The end offsets before the restore are known, and new records continue after them.";
    let gaps = match (size, ends) {
        (RestoreGapSize::NoGap, _) => {
            return "The lost offsets are used again, as --gap 0 asks. Delete the local state of all Kafka Streams \
                    applications, and reset every position that a reader keeps outside the broker."
                .to_owned();
        }
        (RestoreGapSize::Offsets(offsets), _) => {
            format!("New records follow a gap of {offsets} offsets, or the old end offset if that is known and higher.")
        }
        (RestoreGapSize::Automatic, EndCertainty::Certain) => CERTAIN.to_owned(),
        (RestoreGapSize::Automatic, EndCertainty::Partial) => {
            format!("{CERTAIN} An unknown end, as of a topic that had been deleted, gets an estimate.")
        }
        (RestoreGapSize::Automatic, EndCertainty::Estimated) => {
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
