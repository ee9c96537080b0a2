//! What an import brings.

use oncelog_client::TopicMetadata;
use oncelog_engine::catalog::is_internal;
use oncelog_engine::history;

/// The patterns of what an import copies. An empty list stands for everything.
#[derive(Default)]
pub struct ImportSelection {
    pub topics: Vec<String>,
    pub excluded: Vec<String>,
    pub groups: Vec<String>,
    pub transactional_ids: Vec<String>,
    pub without: Vec<OptionalImport>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OptionalImport {
    Acls,
    Quotas,
}

impl ImportSelection {
    /// Kafka's own topics are left out. Their content comes through the requests that describe it. So is a topic with the
    /// name of the history, which would keep the new broker from writing its own.
    pub(super) fn includes(&self, topic: &TopicMetadata) -> bool {
        !topic.internal && self.has_topic(&topic.name)
    }

    pub(super) fn has_topic(&self, name: &str) -> bool {
        !is_internal(name)
            && name != history::TOPIC
            && any_or_all(&self.topics, name)
            && !self.excluded.iter().any(|it| matches(it, name))
    }

    pub(super) fn has_all_topics(&self) -> bool {
        self.topics.is_empty() && self.excluded.is_empty()
    }

    pub(super) fn has_group(&self, name: &str) -> bool {
        any_or_all(&self.groups, name)
    }

    pub(super) fn has_transactional_id(&self, name: &str) -> bool {
        any_or_all(&self.transactional_ids, name)
    }

    pub(super) fn has(&self, part: OptionalImport) -> bool {
        !self.without.contains(&part)
    }
}

fn any_or_all(patterns: &[String], name: &str) -> bool {
    patterns.is_empty() || patterns.iter().any(|pattern| matches(pattern, name))
}

pub(super) fn matches(pattern: &str, name: &str) -> bool {
    let Some((first, more)) = pattern.split_once('*') else { return pattern == name };
    let (middle, last) = more.rsplit_once('*').unwrap_or(("", more));
    let between = name.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
    between.and_then(|rest| middle.split('*').try_fold(rest, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}
