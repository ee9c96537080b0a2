//! Counts past transactions by client id. The broker counts one page, and a command adds the pages up.

use oncelog_engine::SortedMap;
use oncelog_engine::history::{HistoryEntry, RecordedAbortCause, RecordedOutcome};

use crate::ClientTxnStats;

/// Further client ids share one row.
const MAX_CLIENTS: usize = 500;
const OTHER_CLIENTS: &str = "(other)";

#[derive(Default)]
pub struct TxnStatsByClient(SortedMap<Option<String>, ClientTxnStats>);

impl TxnStatsByClient {
    pub fn add(&mut self, entry: &HistoryEntry) {
        let row = self.row(&entry.client);
        match entry.outcome {
            RecordedOutcome::Committed => row.commits += 1,
            RecordedOutcome::Aborted => {
                *row.aborts.entry(entry.cause.unwrap_or(RecordedAbortCause::Client)).or_default() += 1
            }
        }
        *row.durations_ms.entry(rounded(entry.duration_ms().unsigned_abs())).or_default() += 1;
    }

    pub fn merge(&mut self, page: ClientTxnStats) {
        let row = self.row(&page.client);
        row.commits += page.commits;
        for (cause, count) in page.aborts {
            *row.aborts.entry(cause).or_default() += count;
        }
        for (ms, count) in page.durations_ms {
            *row.durations_ms.entry(ms).or_default() += count;
        }
    }

    fn row(&mut self, client: &Option<String>) -> &mut ClientTxnStats {
        let has_room = self.0.len() < MAX_CLIENTS || self.0.contains_key(client);
        self.0.entry(if has_room { client.clone() } else { Some(OTHER_CLIENTS.to_owned()) }).or_default()
    }

    pub fn into_clients(self) -> Vec<ClientTxnStats> {
        let complete = |(client, row): (Option<String>, ClientTxnStats)| ClientTxnStats {
            client,
            median_ms: percentile(&row.durations_ms, 50),
            p99_ms: percentile(&row.durations_ms, 99),
            ..row
        };
        self.0.into_iter().map(complete).collect()
    }
}

/// Keeps two digits, so that any number of transactions has few different durations.
fn rounded(ms: u64) -> u64 {
    let unit = 10_u64.pow(ms.checked_ilog10().unwrap_or(0).saturating_sub(1));
    ms / unit * unit
}

fn percentile(counts: &SortedMap<u64, u64>, percent: u64) -> u64 {
    let rank = (counts.values().sum::<u64>() * percent).div_ceil(100);
    let mut passed = 0;
    for (ms, count) in counts {
        passed += count;
        if passed >= rank {
            return *ms;
        }
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_keep_two_digits() {
        assert_eq!([0, 7, 99, 100, 109, 1_234, 987_654].map(rounded), [0, 7, 99, 100, 100, 1_200, 980_000]);
    }

    #[test]
    fn pages_add_up_and_clients_beyond_the_limit_share_a_row() {
        let page = |client: usize, ms, commits| ClientTxnStats {
            client: Some(format!("c{client:04}")),
            commits,
            durations_ms: [(ms, commits)].into(),
            ..ClientTxnStats::default()
        };
        let mut summary = TxnStatsByClient::default();
        (0..MAX_CLIENTS + 3).for_each(|client| summary.merge(page(client, 5, 98)));
        summary.merge(page(0, 900, 2));
        let rows = summary.into_clients();
        let figures = |row: &ClientTxnStats| (row.client.clone().unwrap(), row.commits, row.median_ms, row.p99_ms);
        assert_eq!(figures(&rows[0]), (OTHER_CLIENTS.to_owned(), 3 * 98, 5, 5));
        assert_eq!(figures(&rows[1]), ("c0000".to_owned(), 100, 5, 900));
    }
}
