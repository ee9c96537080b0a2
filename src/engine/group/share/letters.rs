//! Which topic gets a share group's dead letters, and what they contain (KIP-1191, G-709).

use std::collections::VecDeque;
use std::sync::Arc;

use super::{DeadLetterRange, GiveUpCause};
use crate::batch::HEADER_BYTES;
use crate::batch::build::UnencodedRecord;
use crate::batch::check::KeyRequirement;
use crate::batch::contents::{BatchContents, StoredRecord};
use crate::catalog::{Catalog, Topic};
use crate::log::epochs::topic_id_text;
use crate::{GroupId, Offset, TopicId, TopicName};

/// The group config that names the topic.
pub const TOPIC_CONFIG: &str = "errors.deadletterqueue.topic.name";
pub const COPY_CONFIG: &str = "errors.deadletterqueue.copy.record.enable";
/// The topic config without which a topic gets no dead letters.
pub const ENABLE_CONFIG: &str = "errors.deadletterqueue.group.enable";

pub const TOPIC_HEADER: &str = "__dlq.errors.topic";
pub const PARTITION_HEADER: &str = "__dlq.errors.partition";
pub const OFFSET_HEADER: &str = "__dlq.errors.offset";
pub const GROUP_HEADER: &str = "__dlq.errors.group";
/// Kafka has no such header. It tells a redrive that the topic was deleted and created again.
pub const TOPIC_ID_HEADER: &str = "__oncelog.topic.id";
const DELIVERIES_HEADER: &str = "__dlq.errors.delivery.count";
const MESSAGE_HEADER: &str = "__dlq.errors.message";

/// The most that the lengths and deltas of a letter with its seven headers take.
const FRAMING_BYTES: usize = 72;

/// The configs of a group that names a dead-letter topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetterConfig {
    pub topic: String,
    /// Whether a letter has the key and value of its record.
    pub copies: bool,
}

/// Why records that were given up reach no topic.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoDeadLetterTopic {
    #[error("the group has no {TOPIC_CONFIG}")]
    NotNamed,
    #[error("the name of the topic {0:?} does not begin with {1:?} (groups.dead_letter_prefix)")]
    WrongPrefix(String, String),
    #[error("the topic {0:?} does not exist")]
    Missing(String),
    #[error("the topic {0:?} does not have {ENABLE_CONFIG}=true")]
    NotEnabled(String),
}

impl DeadLetterConfig {
    pub fn topic<'a>(&self, catalog: &'a Catalog, prefix: &str) -> Result<&'a Arc<Topic>, NoDeadLetterTopic> {
        if !self.topic.starts_with(prefix) {
            return Err(NoDeadLetterTopic::WrongPrefix(self.topic.clone(), prefix.to_owned()));
        }
        let topic = catalog.topic(&self.topic).ok_or_else(|| NoDeadLetterTopic::Missing(self.topic.clone()))?;
        if takes_letters(topic) { Ok(topic) } else { Err(NoDeadLetterTopic::NotEnabled(self.topic.clone())) }
    }
}

pub(crate) fn takes_letters(topic: &Topic) -> bool {
    !topic.is_history() && topic.settings.get(ENABLE_CONFIG).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
}

/// A redrive keeps its position in the group whose id is the share group's with this suffix.
pub const REDRIVE_SUFFIX: &str = ".redrive";

/// The group and the partition whose records were given up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetterOrigin {
    pub group: GroupId,
    pub topic: TopicName,
    pub topic_id: TopicId,
    pub partition: i32,
}

/// The key of a letter that has none, in a compacted topic.
pub fn stand_in_key(group: &str, topic: &str, partition: i32, offset: Offset) -> Vec<u8> {
    format!("{group}:{topic}-{partition}@{offset}").into_bytes()
}

/// What a batch of letters must be like.
#[derive(Debug, Clone, Copy)]
pub struct DeadLetterBatchRules {
    pub max_bytes: usize,
    pub keys: KeyRequirement,
    /// Set for a batch that may be in the log already. It must have the same number of records again.
    pub is_repeated: bool,
}

/// A batch of letters while their records are being read.
#[derive(Debug)]
pub struct DeadLetterBatcher {
    pub origin: DeadLetterOrigin,
    envelope: DeadLetterBatchRules,
    waiting: VecDeque<(Offset, i16, GiveUpCause)>,
    bytes: usize,
    /// The records that `letters` stand for.
    pub runs: Vec<DeadLetterRange>,
    pub letters: Vec<UnencodedRecord>,
    /// How many letters have only headers.
    pub bare: usize,
}

impl DeadLetterBatcher {
    pub fn new(origin: DeadLetterOrigin, runs: &[DeadLetterRange], envelope: DeadLetterBatchRules) -> Self {
        let each = |run: &DeadLetterRange| run.offsets.clone().zip(std::iter::repeat((run.deliveries, run.cause)));
        let waiting = runs.iter().flat_map(each).map(|(offset, (deliveries, cause))| (offset, deliveries, cause));
        let (runs, letters) = Default::default();
        Self { origin, envelope, waiting: waiting.collect(), bytes: HEADER_BYTES, runs, letters, bare: 0 }
    }

    /// Returns the offset of the next record, until the batch is complete.
    pub fn wanted(&self) -> Option<Offset> {
        self.waiting.front().map(|(offset, ..)| *offset)
    }

    /// Adds the letters of the wanted records in `batch`, and at least one. `None` stands for a record that is deleted or
    /// cannot be copied.
    pub fn add_from(&mut self, batch: Option<&BatchContents<'_>>) {
        let first = self.wanted();
        for record in batch.iter().flat_map(|batch| batch.records()).map_while(Result::ok) {
            while self.wanted().is_some_and(|wanted| wanted <= record.offset) {
                self.add(Some(&record).filter(|record| Some(record.offset) == self.wanted()));
            }
        }
        if self.wanted() == first {
            self.add(None);
        }
    }

    /// A record that is too large for the topic gets a letter without a copy, as in Kafka.
    fn add(&mut self, original: Option<&StoredRecord<'_>>) {
        let Some((offset, deliveries, cause)) = self.waiting.pop_front() else { return };
        let DeadLetterBatchRules { max_bytes, keys, is_repeated } = self.envelope;
        let headers = self.headers(offset, deliveries, cause);
        let stand_in = (keys == KeyRequirement::Needed).then(|| {
            stand_in_key(self.origin.group.as_str(), self.origin.topic.as_str(), self.origin.partition, offset)
        });
        let texts = headers.iter().flat_map(|(name, value)| [Some(name), value.as_ref()]).chain([stand_in.as_ref()]);
        let bare_bytes = texts.flatten().map(Vec::len).fold(FRAMING_BYTES, usize::saturating_add);
        let with_copy = |record: &StoredRecord<'_>| {
            [record.key, record.value].into_iter().flatten().map(<[u8]>::len).fold(bare_bytes, usize::saturating_add)
        };
        let before = if is_repeated { self.bytes } else { HEADER_BYTES };
        let copied = original.filter(|record| before.saturating_add(with_copy(record)) <= max_bytes);
        self.bytes = self.bytes.saturating_add(copied.map_or(bare_bytes, with_copy));
        if self.bytes > max_bytes && !is_repeated && !self.letters.is_empty() {
            return self.waiting.clear();
        }
        let key = copied.and_then(|record| record.key).map(<[u8]>::to_vec).or(stand_in);
        let value = copied.and_then(|record| record.value).map(<[u8]>::to_vec);
        self.letters.push(UnencodedRecord { key, value, headers, timestamp_ms: None });
        self.bare = self.bare.saturating_add(copied.is_none().into());
        DeadLetterRange { offsets: offset..offset.saturating_add(1), deliveries, cause }.push(&mut self.runs);
    }

    /// The messages are Kafka's, because applications tell the causes apart by them.
    fn headers(&self, offset: Offset, deliveries: i16, cause: GiveUpCause) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
        let message = match cause {
            GiveUpCause::Rejected => "Offset rejected by client.",
            GiveUpCause::Exhausted => "Offset delivery count exceeded the threshold.",
        };
        let headers = [
            (TOPIC_HEADER, self.origin.topic.to_string()),
            (PARTITION_HEADER, self.origin.partition.to_string()),
            (OFFSET_HEADER, offset.to_string()),
            (GROUP_HEADER, self.origin.group.to_string()),
            (DELIVERIES_HEADER, deliveries.to_string()),
            (MESSAGE_HEADER, message.to_owned()),
            (TOPIC_ID_HEADER, topic_id_text(self.origin.topic_id)),
        ];
        headers.into_iter().map(|(name, value)| (name.into(), Some(value.into_bytes()))).collect()
    }
}
