//! Past transactions, from the topic `__transactions`.
//!
//! There is no index. A request scans for a limited time, and returns the numbers that are left as a cursor.

pub(crate) mod query;
mod scan;
pub mod summary;

use std::ops::ControlFlow;
use std::sync::Arc;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::history::{Entry, Spans, TOPIC};
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_engine::{Offset, SortedSet};

use super::Ops;
use crate::routes::{BOTH, FILTERED, Route, read, search};
use crate::v1::{GoneRecords, HistoryPage, HistorySummary, PastTransaction};
use crate::{ApiError, Caller};
use query::HistoryQuery;
pub(super) use scan::MAX_SCANS;
use summary::Summary;

/// A page ends with the entry that takes it to this size.
const PAGE_BYTES: usize = 1 << 20;

pub(super) const ROUTES: &[Route] = &[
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
    pub(super) fn needs_history(&self) -> Result<(), ApiError> {
        self.needs_on_cluster(Operation::Describe)?;
        self.needs_on_topic(Operation::Read, TOPIC)
    }

    /// Removes the groups and topics that the caller may not see, and returns whether there were none.
    fn redact_entry(&self, entry: &mut Entry) -> bool {
        if self.is_unrestricted() {
            return true;
        }
        let count = |entry: &Entry| entry.wrote.len() + entry.read.values().map(Spans::len).sum::<usize>();
        let before = count(entry);
        entry.wrote.retain(|topic, _| self.may(Operation::Read, ResourceType::Topic, topic));
        entry.read.retain(|group, topics| {
            topics.retain(|topic, _| self.sees_topic(topic));
            self.sees_group(group) && !topics.is_empty()
        });
        let Entry { read, wrote, topic_ids, .. } = entry;
        topic_ids.retain(|topic, _| wrote.contains_key(topic) || read.values().any(|it| it.contains_key(topic)));
        count(entry) == before
    }
}

impl Ops {
    pub(crate) async fn past_transactions(
        self: &Arc<Self>,
        query: HistoryQuery,
        caller: &Caller,
    ) -> Result<HistoryPage, ApiError> {
        let limit = query.limit;
        let add = move |(items, bytes): &mut (Vec<scan::Found>, usize), found: scan::Found| {
            *bytes += found.bytes;
            items.push(found);
            if items.len() < limit && *bytes < PAGE_BYTES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        let ((found, _), scanned) = self.search_history(query, caller, (Vec::new(), 0), add).await?;
        let catalog = self.broker.catalog();
        let items = found.into_iter().map(|found| self.past(found, &catalog)).collect();
        Ok(HistoryPage { items, scanned })
    }

    pub(crate) async fn summarize_history(
        self: &Arc<Self>,
        query: HistoryQuery,
        caller: &Caller,
    ) -> Result<HistorySummary, ApiError> {
        let add = |summary: &mut Summary, found: scan::Found| {
            summary.add(&found.entry);
            ControlFlow::Continue(())
        };
        let (summary, scanned) = self.search_history(query, caller, Summary::default(), add).await?;
        Ok(HistorySummary { clients: summary.into_clients(), scanned })
    }

    fn past(&self, scan::Found { number, entry, is_whole, .. }: scan::Found, catalog: &Catalog) -> PastTransaction {
        let mut gone = SortedSet::new();
        for (name, spans) in entry.read.values().chain([&entry.wrote]).flatten() {
            let topic = catalog.topic(name).filter(|topic| entry.means(name, &topic_id_text(topic.id)));
            for span in spans {
                let start: Option<Offset> =
                    topic.and_then(|topic| topic.part(span.partition)).map(|part| self.broker.log_start(part));
                let first = span.first.or(span.end.map(|end| end.saturating_sub(1)));
                if start.is_none_or(|start| first.is_some_and(|first| first < start)) {
                    gone.insert(GoneRecords { topic: name.clone(), partition: span.partition, below_offset: start });
                }
            }
        }
        let is_complete = is_whole && !entry.cut;
        PastTransaction { number, entry, gone: gone.into_iter().collect(), is_complete }
    }
}
