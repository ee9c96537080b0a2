//! The few series that name a transactional id: the oldest open transactions, and the ids that are fenced repeatedly.

use std::cmp::Reverse;
use std::hash::{DefaultHasher, Hash, Hasher};

use parking_lot::Mutex;
use prometheus::{Error, Gauge, GaugeVec};

use oncelog_engine::{Producer, SortedMap, SortedSet, TopicName, TransactionalId};

use super::pairs::PairFamily;
use super::series::Registrar;
use super::{Metrics, seconds};

/// The limit on the series of each metric.
pub const MAX_NAMED_IDS: usize = 10;
const MAX_LABEL_CHARS: usize = 200;
/// Each takes less than 1 KiB.
const MAX_COUNTED_IDS: usize = 256;
/// A deployment and its rollback fence an id twice.
const MIN_FENCINGS: u32 = 3;
/// An id that is not fenced for this long is forgotten. OncelogFencingPersistent ends at the same rate.
const QUIET_MS: i64 = 120_000;
const MINUTE_MS: i64 = 60_000;

/// A transaction that has been open for long enough to be named.
#[derive(Debug)]
pub struct OldTransaction {
    pub id: TransactionalId,
    pub client_id: String,
    pub age_ms: i64,
    pub time_left_ms: i64,
    /// The sum over the partitions in which it is the oldest open transaction.
    pub held_records: i64,
    /// The topics of those partitions.
    pub topics: SortedSet<TopicName>,
}

#[derive(Debug)]
pub(super) struct Ids {
    age: PairFamily<Gauge>,
    time_left: PairFamily<Gauge>,
    held: PairFamily<Gauge>,
    blocks: PairFamily<Gauge>,
    fencings: GaugeVec,
    /// The key is the id's label. The coordinator takes this lock, so it is not held while a scrape is gathered.
    counted: Mutex<SortedMap<String, RecentFencings>>,
    /// It keeps a scrape from seeing a partial update.
    lock: Mutex<()>,
}

#[derive(Debug)]
struct RecentFencings {
    last_producer: Producer,
    last_mono_ms: i64,
    /// The minute of the last fencing comes first.
    by_minute: [u32; 5],
}

impl RecentFencings {
    fn is_over(&self, mono_ms: i64) -> bool {
        mono_ms.saturating_sub(self.last_mono_ms) >= QUIET_MS
    }

    /// Returns the counts with the minute of `mono_ms` first.
    fn at(&self, mono_ms: i64) -> [u32; 5] {
        let passed = usize::try_from(mono_ms / MINUTE_MS - self.last_mono_ms / MINUTE_MS).unwrap_or(0);
        let mut counts = [0; 5];
        for (moved, count) in counts.iter_mut().skip(passed).zip(self.by_minute) {
            *moved = count;
        }
        counts
    }
}

impl Ids {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        let labels = ["transactional_id", "client_id"];
        let age = "Age of each of the ten oldest transactions that have been open for more than ten seconds";
        let time_left = "Time until an old transaction times out";
        let held = "Records that an old transaction holds back from read_committed consumers";
        let blocks = "1 for the oldest of the old transactions that block a topic, for up to ten topics";
        let fencings = "Producers fenced in the last five minutes, for up to ten ids that are fenced repeatedly";
        Ok(Self {
            age: registrar.open_pairs("old_transaction_age_seconds", age, labels, Gauge::with_opts)?,
            time_left: registrar.open_pairs(
                "old_transaction_time_left_seconds",
                time_left,
                labels,
                Gauge::with_opts,
            )?,
            held: registrar.open_pairs("old_transaction_held_records", held, labels, Gauge::with_opts)?,
            blocks: registrar.open_pairs(
                "old_transaction_blocks_topic",
                blocks,
                ["transactional_id", "topic"],
                Gauge::with_opts,
            )?,
            fencings: registrar.open_gauges("transactional_id_recent_fencings", fencings, &["transactional_id"])?,
            counted: Mutex::default(),
            lock: Mutex::default(),
        })
    }

    pub(super) fn with_lock<T>(&self, read: impl FnOnce() -> T) -> T {
        let _held = self.lock.lock();
        read()
    }

    fn most_fenced(&self, mono_ms: i64) -> Vec<(String, u32)> {
        let mut found = Vec::new();
        for (id, recent) in self.counted.lock().iter() {
            let count: u32 = recent.at(mono_ms).iter().sum();
            if count >= MIN_FENCINGS && !recent.is_over(mono_ms) {
                found.push((id.clone(), count));
            }
        }
        found.sort_by_key(|(_, count)| Reverse(*count));
        found.truncate(MAX_NAMED_IDS);
        found
    }
}

impl Metrics {
    /// Counts a producer that has lost its id. It counts once, however many of its requests are refused.
    pub fn id_fenced(&self, id: &TransactionalId, producer: Producer, mono_ms: i64) {
        let id = label(id.as_str());
        let mut counted = self.ids.counted.lock();
        counted.retain(|_, recent| !recent.is_over(mono_ms));
        let mut by_minute = match counted.get(&id) {
            Some(recent) if producer <= recent.last_producer => return,
            Some(recent) => recent.at(mono_ms),
            // If new ids replaced old ones, none would be named while very many are fenced in turn.
            None if counted.len() >= MAX_COUNTED_IDS => return,
            None => [0; 5],
        };
        let [this_minute, ..] = &mut by_minute;
        *this_minute = this_minute.saturating_add(1);
        counted.insert(id, RecentFencings { last_producer: producer, last_mono_ms: mono_ms, by_minute });
    }

    /// Replaces all series that name an id. `old` begins with the oldest transaction.
    #[expect(clippy::cast_precision_loss, reason = "a gauge is a float")]
    pub fn set_named_ids(&self, old: &[OldTransaction], mono_ms: i64) -> Result<(), Error> {
        let ids = &self.ids;
        let _held = ids.lock.lock();
        for family in [&ids.age, &ids.time_left, &ids.held, &ids.blocks] {
            family.retain(|_| false);
        }
        ids.fencings.reset();
        let mut topics = SortedSet::new();
        for txn in old.iter().take(MAX_NAMED_IDS) {
            let id = label(txn.id.as_str());
            for topic in txn.topics.iter() {
                if topics.len() < MAX_NAMED_IDS && topics.insert(topic.clone()) {
                    ids.blocks.get([id.as_str(), topic.as_str()])?.set(1.0);
                }
            }
            let client_id = label(&txn.client_id);
            let labels = [id.as_str(), client_id.as_str()];
            ids.age.get(labels)?.set(seconds(txn.age_ms));
            ids.time_left.get(labels)?.set(seconds(txn.time_left_ms));
            ids.held.get(labels)?.set(txn.held_records as f64);
        }
        for (id, count) in ids.most_fenced(mono_ms) {
            ids.fencings.get_metric_with_label_values(&[id.as_str()])?.set(f64::from(count));
        }
        Ok(())
    }
}

/// Clients choose these names freely, and one label that is too long or cannot be parsed fails a whole scrape. A name that
/// has to be changed ends with its hash, so that two names never share a label.
fn label(name: &str) -> String {
    let mut label = String::new();
    for (position, character) in name.chars().enumerate() {
        if position == MAX_LABEL_CHARS {
            label.push('…');
            break;
        }
        label.push(if character.is_control() { char::REPLACEMENT_CHARACTER } else { character });
    }
    if label != name {
        let mut hasher = DefaultHasher::new();
        name.hash(&mut hasher);
        label = format!("{label} #{:016x}", hasher.finish());
    }
    label
}
