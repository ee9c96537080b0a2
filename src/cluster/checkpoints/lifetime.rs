//! Tells records that are kept for very different times apart. An object that has both is uploaded again when the first expire.

use oncelog_engine::catalog::LogSettings;

use crate::journal::writer::LeaderWriter;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum RecordRetention {
    /// Compaction or the size of the log ends it, or the topic is not known.
    #[default]
    Unknown,
    /// The logarithm of `retention.ms` to the base 8.
    Limited(u32),
    Endless,
}

/// Returns the lifetime of a topic's records.
pub type RetentionLookup = Box<dyn Fn(&str) -> Option<RecordRetention> + Send + Sync>;

impl RecordRetention {
    pub fn of(settings: &LogSettings) -> Self {
        if settings.cleanup.compacts() || settings.retention_bytes.is_some() {
            return Self::Unknown;
        }
        match settings.retention_ms {
            Some(retention_ms) if settings.cleanup.deletes() => Self::Limited(retention_ms.max(1).ilog(8)),
            Some(_) | None => Self::Endless,
        }
    }
}

impl LeaderWriter {
    /// Until this is called, all lifetimes are unknown.
    pub fn learn_lifetimes(&self, lifetimes: RetentionLookup) {
        self.lifetimes.get_or_init(|| lifetimes);
    }

    /// A partition's files have paths of the form `TOPIC-INDEX/NAME`.
    pub(crate) fn lifetime_at(&self, path: &str) -> RecordRetention {
        topic_at(path).and_then(|topic| self.lifetimes.get()?(topic)).unwrap_or(RecordRetention::Unknown)
    }
}

/// Returns the topic to which a file of a log belongs.
pub(crate) fn topic_at(path: &str) -> Option<&str> {
    let (dir, _) = path.split_once('/')?;
    Some(dir.rsplit_once('-')?.0)
}
