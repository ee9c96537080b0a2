//! Past transactions, from the topic `__transactions`.
//!
//! There is no index. A request scans for a limited time, and returns the numbers that are left as a cursor.

pub(crate) mod query;
mod scan;

use std::ops::ControlFlow;
use std::sync::Arc;

use oncelog_admin_api::TxnStatsByClient;
use oncelog_admin_api::{GoneRecords, HistoryPage, HistorySummary, InputDoubt, PastTransaction};
use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::history::{HistoryEntry, TOPIC, TopicSpans};
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_engine::{Offset, SortedMap, SortedSet};
use oncelog_runtime::broker::Broker;

use super::BrokerOps;
use crate::routes::{BOTH, FILTERED, HttpRoute, read, search};
use crate::{ApiError, Caller};
use query::{HistoryQuery, Kinds, Subject, doubt_in};
use scan::Found;
pub(super) use scan::MAX_SCANS;

/// A page ends with the record that takes its response to about this size.
const PAGE_BYTES: usize = 2 << 20;
/// What an item takes in an indented response beside its names, and what each of its partitions takes.
const ITEM_BYTES: usize = 1 << 10;
const PARTITION_BYTES: usize = 128;

pub(super) const ROUTES: &[HttpRoute] = &[
    BOTH.get("/v1/history", |site, caller, _, given| {
        let query = given.history()?;
        search(async move { site.reply(site.ops()?.past_transactions(query, caller).await?) })
    }),
    BOTH.get("/v1/history-summary", |site, caller, _, given| {
        let query = given.history()?;
        search(async move { site.reply(site.ops()?.summarize_history(query, caller).await?) })
    }),
    BOTH.get("/v1/history/{number}", |site, caller, [number, ..], _| {
        read(FILTERED, async move { site.reply(site.ops()?.numbered_transaction(number, caller).await?) })
    }),
];

impl Caller {
    /// The rights with which a Kafka client reads the topic (T-634).
    pub(crate) fn needs_history(&self) -> Result<(), ApiError> {
        self.needs_on_cluster(Operation::Describe)?;
        self.needs_on_topic(Operation::Read, TOPIC)
    }

    /// Removes the groups and topics that the caller may not see, and returns whether there were none.
    fn redact_entry(&self, entry: &mut HistoryEntry) -> bool {
        if self.is_unrestricted() {
            return true;
        }
        let by_group = |groups: &SortedMap<String, TopicSpans>| groups.values().map(TopicSpans::len).sum::<usize>();
        let count =
            |it: &HistoryEntry| it.wrote.len() + by_group(&it.read) + by_group(&it.moved) + by_group(&it.expired);
        let before = count(entry);
        let HistoryEntry { read, moved, expired, wrote, topic_ids, .. } = entry;
        wrote.retain(|topic, _| self.may(Operation::Read, ResourceType::Topic, topic));
        let mut inputs = [read, moved, expired];
        for groups in &mut inputs {
            groups.retain(|group, topics| {
                topics.retain(|topic, _| self.sees_topic(topic));
                self.sees_group(group) && !topics.is_empty()
            });
        }
        let is_input = |topic: &str| inputs.iter().flat_map(|groups| groups.values()).any(|it| it.contains_key(topic));
        topic_ids.retain(|topic, _| wrote.contains_key(topic) || is_input(topic));
        count(entry) == before
    }
}

impl BrokerOps {
    pub(crate) async fn past_transactions(
        self: &Arc<Self>,
        query: HistoryQuery,
        caller: &Caller,
    ) -> Result<HistoryPage, ApiError> {
        let HistoryQuery { limit, kinds, .. } = query;
        let input = match &query.subject {
            Subject::Input(place) => Some(place.clone()),
            Subject::Any | Subject::Output { .. } => None,
        };
        let broker = Arc::clone(&self.broker);
        let place = input.clone();
        let add = move |(page, bytes): &mut (HistoryPage, usize), found: Found| {
            *bytes += ITEM_BYTES;
            match found {
                Found::Transaction { number, entry, is_whole } => {
                    let doubt = place.as_ref().and_then(|place| doubt_in(place, &entry));
                    let gone = gone(&entry, &broker);
                    *bytes += bytes_of_entry(&entry);
                    *bytes += gone.iter().map(|it| it.topic.len() + PARTITION_BYTES).sum::<usize>();
                    let is_complete = is_whole && !entry.cut;
                    page.items.push(PastTransaction { number, entry: *entry, gone, is_complete, doubt });
                }
                Found::Fencing(found) => {
                    *bytes += found.fencing.id.len();
                    page.fencings.push(*found);
                }
                Found::Move(moved) => {
                    *bytes += moved.group.len() + bytes_of_spans(&moved.offsets);
                    page.moves.push(*moved);
                }
            }
            let count = if kinds == Kinds::Fencings { page.fencings.len() } else { page.items.len() };
            if count < limit && *bytes < PAGE_BYTES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        let ((mut page, _), scanned) = self.search_history(query, caller, Default::default(), add).await?;
        if let Some(place) = input.filter(|_| !page.items.is_empty())
            && self.is_hidden(&place).await?
        {
            page.items.iter_mut().for_each(|past| past.doubt = Some(InputDoubt::Hidden));
        }
        Ok(HistoryPage { scanned, ..page })
    }

    pub(crate) async fn summarize_history(
        self: &Arc<Self>,
        query: HistoryQuery,
        caller: &Caller,
    ) -> Result<HistorySummary, ApiError> {
        let add = |summary: &mut TxnStatsByClient, found: Found| {
            if let Found::Transaction { entry, .. } = found {
                summary.add(&entry);
            }
            ControlFlow::Continue(())
        };
        let (summary, scanned) = self.search_history(query, caller, TxnStatsByClient::default(), add).await?;
        Ok(HistorySummary { clients: summary.into_clients(), scanned })
    }
}

fn gone(entry: &HistoryEntry, broker: &Broker) -> Vec<GoneRecords> {
    let catalog = broker.catalog();
    let mut gone = SortedSet::new();
    for (name, spans) in entry.read.values().chain([&entry.wrote]).flatten() {
        let topic = catalog.topic(name).filter(|topic| entry.means(name, &topic_id_text(topic.id)));
        for span in spans {
            let start: Option<Offset> =
                topic.and_then(|topic| topic.part(span.partition)).map(|part| broker.log_start(part));
            let first = span.first.or(span.end.map(|end| end.saturating_sub(1)));
            if start.is_none_or(|start| first.is_some_and(|first| first < start)) {
                gone.insert(GoneRecords { topic: name.clone(), partition: span.partition, below_offset: start });
            }
        }
    }
    gone.into_iter().collect()
}

fn bytes_of_entry(entry: &HistoryEntry) -> usize {
    let groups = entry.read.iter().chain(&entry.moved).chain(&entry.expired);
    let inputs: usize = groups.map(|(group, spans)| group.len() + bytes_of_spans(spans)).sum();
    entry.id.len() + inputs + bytes_of_spans(&entry.wrote)
}

/// A topic's name also stands beside its id.
fn bytes_of_spans(spans: &TopicSpans) -> usize {
    spans.iter().map(|(topic, spans)| 2 * topic.len() + spans.len() * PARTITION_BYTES).sum()
}
