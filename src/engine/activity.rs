//! Who a client is, and what it has lately written and read. No decision depends on it, and none of it is stored.

use serde::{Deserialize, Serialize};

use crate::catalog::Topic;
use crate::{Offset, PartitionId, SortedMap, TopicId, TopicName};

/// A topic counts as written or read for this long.
const LATELY_MS: i64 = 600_000;
/// The most topics, and the most partitions, that are noted for one connection.
const MAX_NOTED: usize = 128;
/// A consumer that gets no records has its topics noted this often, because it may ask for thousands.
const POLL_NOTE_MS: i64 = 5_000;
/// A rebalance or a single abort explains fewer rewinds than this.
const MIN_REWINDS: u32 = 3;
/// Rewinds are over after this time without another. A program may wait five minutes between its tries.
const REWINDS_END_MS: i64 = 360_000;
/// A summary in JSON without its texts.
const SUMMARY_BYTES: usize = 160;

/// What one connection has done.
#[derive(Debug, Default)]
pub struct ClientActivity {
    topics: SortedMap<TopicId, TopicUse>,
    sent: SortedMap<PartitionId, Sent>,
    /// When a topic was last left out for lack of room.
    left_out_mono_ms: Option<i64>,
    next_poll_mono_ms: i64,
}

#[derive(Debug)]
struct TopicUse {
    name: TopicName,
    wrote_mono_ms: Option<i64>,
    read_mono_ms: Option<i64>,
}

/// How far a partition's records were sent, and how often in a row the consumer has gone back to one offset.
#[derive(Debug, Default)]
struct Sent {
    end: Offset,
    rewound_to: Offset,
    rewinds: u32,
    rewound_mono_ms: i64,
}

impl Sent {
    fn rewinds_at(&self, mono_ms: i64) -> u32 {
        if mono_ms.saturating_sub(self.rewound_mono_ms) < REWINDS_END_MS { self.rewinds } else { 0 }
    }
}

/// A consumer keeps going back to one offset. A program that fails on a record before it has sent anything shows the
/// broker nothing else, because its client aborts an empty transaction without a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerRewind {
    pub part: PartitionId,
    pub offset: Offset,
    pub times: u32,
}

fn is_recent(at_mono_ms: Option<i64>, mono_ms: i64) -> bool {
    at_mono_ms.is_some_and(|at| mono_ms.saturating_sub(at) < LATELY_MS)
}

impl ClientActivity {
    pub fn wrote(&mut self, topic: &Topic, mono_ms: i64) {
        self.note(topic, mono_ms, |used| &mut used.wrote_mono_ms);
    }

    pub fn read(&mut self, topic: &Topic, mono_ms: i64) {
        self.note(topic, mono_ms, |used| &mut used.read_mono_ms);
    }

    #[inline]
    fn note(&mut self, topic: &Topic, mono_ms: i64, time: fn(&mut TopicUse) -> &mut Option<i64>) {
        if let Some(used) = self.topics.get_mut(&topic.id) {
            *time(used) = Some(mono_ms);
            return;
        }
        self.topics.retain(|_, used| is_recent(used.wrote_mono_ms.max(used.read_mono_ms), mono_ms));
        if self.topics.len() < MAX_NOTED {
            let used = TopicUse { name: topic.name.clone(), wrote_mono_ms: None, read_mono_ms: None };
            *time(self.topics.entry(topic.id).or_insert(used)) = Some(mono_ms);
        } else {
            self.left_out_mono_ms = Some(mono_ms);
        }
    }

    /// Whether the topics that a consumer asks for should be noted now. If so, the next time is some seconds later.
    pub fn takes_poll(&mut self, mono_ms: i64) -> bool {
        let is_due = mono_ms >= self.next_poll_mono_ms;
        if is_due {
            self.next_poll_mono_ms = mono_ms.saturating_add(POLL_NOTE_MS);
        }
        is_due
    }

    /// Whether its summary has every topic.
    pub fn is_complete(&self, mono_ms: i64) -> bool {
        !is_recent(self.left_out_mono_ms, mono_ms)
    }

    /// Notes that the records from the offset `from` up to `end` were fetched. Returns whether that is a [`ConsumerRewind`].
    pub fn fetched(&mut self, part: PartitionId, from: Offset, end: Offset, mono_ms: i64) -> bool {
        if self.sent.len() >= MAX_NOTED && !self.sent.contains_key(&part) {
            let mut room = 0..MAX_NOTED / 2;
            self.sent.retain(|_, sent| sent.rewinds > 0 && room.next().is_some());
        }
        let sent = self.sent.entry(part).or_default();
        let goes_back = from < sent.end;
        sent.end = end;
        if goes_back {
            sent.rewinds = if sent.rewound_to == from { sent.rewinds_at(mono_ms).saturating_add(1) } else { 1 };
            sent.rewound_mono_ms = mono_ms;
            sent.rewound_to = from;
        }
        goes_back && sent.rewinds >= MIN_REWINDS
    }

    pub fn rewinds(&self, mono_ms: i64) -> impl Iterator<Item = ConsumerRewind> {
        let repeated = self.sent.iter().filter(move |(_, sent)| sent.rewinds_at(mono_ms) >= MIN_REWINDS);
        repeated.map(|(part, sent)| ConsumerRewind { part: *part, offset: sent.rewound_to, times: sent.rewinds })
    }

    pub fn has_topics(&self) -> bool {
        !self.topics.is_empty()
    }

    /// Returns the summary of a client that has only this connection, or had it.
    pub fn summary(&self, identity: ClientIdentity, is_open: bool, mono_ms: i64) -> ClientSummary {
        let names = |time: fn(&TopicUse) -> Option<i64>| {
            let recent = self.topics.values().filter(|used| is_recent(time(used), mono_ms));
            recent.map(|used| used.name.to_string()).collect()
        };
        let wrote = names(|used| used.wrote_mono_ms);
        let read = names(|used| used.read_mono_ms);
        ClientSummary { identity, connections: is_open.into(), wrote, read }
    }
}

/// Connections with the same identity count as one client.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClientIdentity {
    pub client_id: String,
    pub user: String,
    pub host: String,
    /// These two are `None` if the client does not name its software (KIP-511).
    pub software_name: Option<String>,
    pub software_version: Option<String>,
}

/// A follower sends these to its leader, so later releases may only add optional fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientSummary {
    #[serde(flatten)]
    pub identity: ClientIdentity,
    /// It is 0 for a client that has disconnected.
    pub connections: u32,
    pub wrote: Vec<String>,
    pub read: Vec<String>,
}

impl ClientSummary {
    /// Returns the most bytes that it takes in JSON, where a control character takes six.
    fn json_bytes(&self) -> usize {
        let ClientIdentity { client_id, user, host, software_name, software_version } = &self.identity;
        let free = [client_id, user].into_iter().flat_map(|text| text.bytes());
        let free = free.map(|byte| if byte < b' ' || b"\"\\".contains(&byte) { 6 } else { 1 });
        let plain =
            [host].into_iter().chain(software_name).chain(software_version).chain(&self.wrote).chain(&self.read);
        free.chain(plain.map(|text| text.len().saturating_add(3))).fold(SUMMARY_BYTES, usize::saturating_add)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientList {
    /// They are sorted by identity.
    pub items: Vec<ClientSummary>,
    /// Whether no client and no topic of one may be missing.
    pub is_complete: bool,
    /// Only a follower's report has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rewinds: Vec<(ClientIdentity, Vec<ConsumerRewind>)>,
}

impl ClientList {
    /// Merges the summaries of each client. The list takes at most `max_bytes` in JSON.
    pub fn of(summaries: impl Iterator<Item = ClientSummary>, max_bytes: usize) -> Self {
        let mut all: SortedMap<ClientIdentity, ClientSummary> = SortedMap::new();
        let mut bytes = 0_usize;
        let mut is_complete = true;
        for mut summary in summaries {
            let known = all.get(&summary.identity);
            if let Some(known) = known {
                summary.connections = summary.connections.saturating_add(known.connections);
                summary.wrote.extend_from_slice(&known.wrote);
                summary.read.extend_from_slice(&known.read);
            }
            for topics in [&mut summary.wrote, &mut summary.read] {
                topics.sort();
                topics.dedup();
            }
            let next =
                bytes.saturating_add(summary.json_bytes()).saturating_sub(known.map_or(0, ClientSummary::json_bytes));
            if next > max_bytes {
                is_complete = false;
                break;
            }
            bytes = next;
            all.insert(summary.identity.clone(), summary);
        }
        Self { items: all.into_values().collect(), is_complete, rewinds: Vec::new() }
    }

    pub fn encode(&self) -> String {
        serde_json::json!(self).to_string()
    }

    pub fn decode(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_going_back_to_one_offset_three_times_is_a_rewind() {
        for (what, fetches, expected) in [
            ("reads on", &[(0, 5), (5, 9), (9, 12), (12, 13)][..], None),
            ("goes back twice", &[(4, 9), (4, 9), (4, 9)], None),
            ("goes back three times", &[(0, 9), (4, 9), (4, 9), (9, 12), (4, 12)], Some((4, 3))),
            ("goes back to later and later offsets", &[(0, 9), (1, 9), (2, 9), (3, 9)], None),
        ] {
            let mut activity = ClientActivity::default();
            for (from, end) in fetches {
                activity.fetched(PartitionId(1), *from, *end, 0);
            }
            assert_eq!(activity.rewinds(0).next().map(|it| (it.offset, it.times)), expected, "{what}");
            assert_eq!(activity.rewinds(REWINDS_END_MS).count(), 0, "{what}, and has recovered");
            for part in 2..1_000 {
                activity.fetched(PartitionId(part), 0, 1, 0);
            }
            assert!(
                activity.sent.len() <= MAX_NOTED && activity.rewinds(0).count() == expected.iter().count(),
                "{what}"
            );
        }
    }

    #[test]
    fn a_list_stays_within_its_bytes_whatever_the_names_are() {
        let summary = |number: u32| {
            let client_id = format!("{number}{}", "\u{1}".repeat(100));
            let identity = ClientIdentity {
                client_id,
                user: "\"".into(),
                host: "::1".into(),
                software_name: None,
                software_version: None,
            };
            ClientSummary { identity, connections: 1, wrote: vec!["t".into()], read: Vec::new() }
        };
        let few = ClientList::of([1, 2, 1].map(summary).into_iter(), 10_000);
        assert_eq!(
            (few.items.len(), few.items[0].connections, few.items[0].wrote.len(), few.is_complete),
            (2, 2, 1, true)
        );
        let many = ClientList::of((0..100).map(summary), 10_000);
        assert!(!many.is_complete && (5_000..10_000).contains(&many.encode().len()));
        assert_eq!(ClientList::decode(&many.encode()), Some(many));
    }
}
