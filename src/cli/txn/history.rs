//! `oncelog txn history` and `oncelog txn show --input`: past transactions, printed page by page.

use std::io::{self, Write};
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;

use oncelog_clock::Clock;
use oncelog_engine::history::{Cause, Entry, Span, Spans};
use oncelog_http::admin::history::summary::Summary;
use oncelog_http::admin_client::{AdminPort, AdminRequest, parse_body};
use oncelog_http::v1::{ClientSummary, HistoryPage, HistoryScan, HistoryState, HistorySummary, PastTransaction};

use super::whole::RecordArg;
use super::{Txn, response_body};
use crate::cli::progress::Display;
use crate::cli::table::{escape, instant, json, table, time, warn, with_header};
use crate::cli::values;

/// A request waits for the latest entries and for other scans before its own.
pub(super) const SCAN_TIMEOUT: Duration = Duration::from_secs(15);
const PAGE_ITEMS: u64 = 1_000;
const CAUSES: [Cause; 5] = [Cause::Client, Cause::Timeout, Cause::Fenced, Cause::Admin, Cause::Restore];

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(crate) struct History {
    /// Show only this transactional id
    #[arg(value_name = "TRANSACTIONAL_ID", value_parser = NonEmptyStringValueParser::new())]
    id: Option<String>,
    /// Show only aborted transactions
    #[arg(long)]
    aborted: bool,
    /// Show only transactions that ended since a time such as 2026-12-24T18:00:00Z, or since an age such as 12h
    #[arg(long, value_name = "TIME", value_parser = values::time_or_age)]
    since: Option<i64>,
    /// Show only transactions that ended until this time or age
    #[arg(long, value_name = "TIME", value_parser = values::time_or_age)]
    until: Option<i64>,
    /// Show the newest N transactions; 0 shows all
    #[arg(long, short = 'n', value_name = "N", default_value = "1000", conflicts_with = "summary")]
    limit: u64,
    /// For each client id, count the commits and the aborts by cause, and show the median and p99 of the duration
    #[arg(long)]
    summary: bool,
}

/// The pages of one search.
struct Search<'a> {
    admin: &'a AdminPort,
    /// The path with its filters.
    path: String,
    /// That of the last page, with the entries of all pages so far.
    scanned: Option<HistoryScan>,
    display: Display,
}

impl History {
    pub(super) fn run(&self, txn: &Txn, admin: &AdminPort) -> Result<String, String> {
        let filters = [
            ("id", self.id.as_deref().map(encoded)),
            ("prefix", txn.prefix.as_deref().map(encoded)),
            ("outcome", self.aborted.then(|| "aborted".to_owned())),
            ("since_unix_ms", self.since.map(|ms| ms.to_string())),
            ("until_unix_ms", self.until.map(|ms| ms.to_string())),
        ];
        let query: String =
            filters.into_iter().filter_map(|(name, value)| Some(format!("{name}={}&", value?))).collect();
        let route = if self.summary { "history-summary" } else { "history" };
        let mut search = Search::new(admin, format!("/v1/{route}?{query}"));
        let output = if self.summary {
            search.summarize(txn.json)?
        } else {
            let limit = if self.limit == 0 { u64::MAX } else { self.limit };
            let head = ["NUMBER", "ENDED", "TRANSACTIONAL ID", "OUTCOME", "OPEN FOR", "CLIENT"];
            search.print(txn.json, limit, &head, &|PastTransaction { entry, .. }| {
                vec![time(Some(entry.duration_ms())), client(entry)]
            })?
        };
        search.mention_beginning(self.since);
        Ok(output)
    }
}

pub(super) fn readers_of(record: &RecordArg, txn: &Txn, admin: &AdminPort) -> Result<String, String> {
    let prefix = encoded(txn.prefix.as_deref().unwrap_or_default());
    let mut search = Search::new(admin, format!("/v1/history?input={}&prefix={prefix}&", encoded(&record.to_string())));
    let head = ["NUMBER", "ENDED", "TRANSACTIONAL ID", "OUTCOME", "READ", "WROTE"];
    let output = search.print(txn.json, u64::MAX, &head, &|past| {
        let read = past.entry.read.iter().map(|(group, spans)| format!("{}: {}", escape(group), places(past, spans)));
        if past.entry.cut {
            return vec!["not known: the entry is cut".to_owned(), "-".to_owned()];
        }
        vec![read.collect::<Vec<_>>().join("; "), places(past, &past.entry.wrote)]
    })?;
    if !output.is_empty() {
        search.mention_beginning(Some(0));
    }
    Ok(output)
}

fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

impl<'a> Search<'a> {
    fn new(admin: &'a AdminPort, path: String) -> Self {
        Self { admin, path, scanned: None, display: Display::new(Clock::system()) }
    }

    fn is_finished(&self) -> bool {
        self.scanned.as_ref().is_some_and(|scanned| scanned.next.is_none())
    }

    fn next_page<T: DeserializeOwned>(&self, limit: u64) -> Result<T, String> {
        let from = self.scanned.as_ref().and_then(|scanned| scanned.next.as_deref()).unwrap_or_default();
        let path = format!("{}limit={}&from={from}", self.path, limit.min(PAGE_ITEMS));
        parse_body(&response_body(
            self.admin,
            &AdminRequest { method: "GET", path: &path, operator: None },
            SCAN_TIMEOUT,
        )?)
    }

    /// Tells what a page says about the history itself.
    fn note(&mut self, mut scanned: HistoryScan) {
        match (&self.scanned, scanned.state) {
            (Some(_), _) | (None, HistoryState::Current) => {}
            (None, HistoryState::Behind) => warn(
                "the latest transactions are missing, because the history cannot be written now; the broker's log says why",
            ),
            (None, HistoryState::Off) => {
                warn(
                    "the broker writes no history: transactions.history is off, or another topic is named __transactions",
                );
            }
        }
        for gap in &scanned.gaps {
            let at = gap.at_unix_ms.map(|ms| format!(" ({})", instant(ms))).unwrap_or_default();
            warn(&format!(
                "transactions may be missing at number {}{at}, because {}",
                gap.number,
                gap.gap.explanation()
            ));
        }
        scanned.entries += self.scanned.as_ref().map_or(0, |before| before.entries);
        self.scanned = Some(scanned);
    }

    fn show_progress(&self) {
        let Some(HistoryScan { entries, left, .. }) = self.scanned else { return };
        let total = entries + left.unsigned_abs();
        self.display.share("searching", entries, total, &format!("{total} entries"));
    }

    /// Prints up to `limit` transactions. `cells` has the columns after the outcome. Returns what is left to say.
    fn print(
        &mut self,
        as_json: bool,
        mut limit: u64,
        head: &[&str],
        cells: &dyn Fn(&PastTransaction) -> Vec<String>,
    ) -> Result<String, String> {
        let mut has_head = false;
        while !self.is_finished() {
            if limit == 0 {
                let reached = self.scanned.as_ref().and_then(|scanned| scanned.reached_unix_ms).unwrap_or(0);
                warn(&format!("the list ends at {}; --limit 0 shows all earlier transactions too", instant(reached)));
                break;
            }
            let HistoryPage { items, scanned } = self.next_page(limit)?;
            let row = |past: &PastTransaction| {
                let entry = &past.entry;
                let first = [past.number.to_string(), instant(entry.ended_unix_ms), escape(&entry.id), outcome(entry)];
                first.into_iter().chain(cells(past)).collect()
            };
            let text = match items.as_slice() {
                _ if as_json => {
                    let lines = items.iter().map(|past| serde_json::to_string(past).map(|line| line + "\n"));
                    lines.collect::<Result<_, _>>().map_err(|error| error.to_string())?
                }
                [] => String::new(),
                _ if std::mem::replace(&mut has_head, true) => table(&items.iter().map(row).collect::<Vec<_>>()),
                _ => with_header(head, items.iter().map(row)),
            };
            self.display.end_line();
            match io::stdout().write_all(text.as_bytes()) {
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(String::new()),
                written => written.map_err(|error| format!("cannot write to standard output: {error}"))?,
            }
            self.note(scanned);
            let count = items.len() as u64;
            if count < limit.min(PAGE_ITEMS) && !self.is_finished() {
                self.show_progress();
            }
            limit = limit.saturating_sub(count);
        }
        Ok(if has_head || as_json { String::new() } else { "no such transaction is in the history\n".to_owned() })
    }

    fn summarize(&mut self, as_json: bool) -> Result<String, String> {
        let mut summary = Summary::default();
        while !self.is_finished() {
            self.show_progress();
            let HistorySummary { clients, scanned } = self.next_page(PAGE_ITEMS)?;
            clients.into_iter().for_each(|client| summary.merge(client));
            self.note(scanned);
        }
        let clients = summary.into_clients();
        if as_json {
            return json(&clients);
        }
        let row = |it: &ClientSummary| {
            let ms = |ms: u64| time(ms.try_into().ok());
            let cause = |cause: &Cause| Some(format!("{} {}", cause.name(), it.aborts.get(cause)?));
            vec![
                it.client.as_deref().map_or_else(|| "-".to_owned(), escape),
                it.commits.to_string(),
                it.aborts.values().sum::<u64>().to_string(),
                ms(it.median_ms),
                ms(it.p99_ms),
                CAUSES.iter().filter_map(cause).collect::<Vec<_>>().join(", "),
            ]
        };
        Ok(with_header(&["CLIENT", "COMMITS", "ABORTS", "MEDIAN", "P99", "ABORTS BY CAUSE"], clients.iter().map(row)))
    }

    /// Says so if the search has ended at the history's first entry, and not at the time that was asked for.
    fn mention_beginning(&self, since_ms: Option<i64>) {
        self.display.end_line();
        if let (Some(HistoryScan { oldest_unix_ms: Some(oldest_ms), next: None, .. }), Some(since_ms)) =
            (&self.scanned, since_ms)
            && since_ms < *oldest_ms
        {
            warn(&format!("the history begins at {}", instant(*oldest_ms)));
        }
    }
}

pub(super) fn outcome(entry: &Entry) -> String {
    let name = entry.outcome.name();
    entry.cause.map_or_else(|| name.to_owned(), |cause| format!("{name} ({})", cause.name()))
}

pub(super) fn client(entry: &Entry) -> String {
    let known = [&entry.client, &entry.address, &entry.user].into_iter().flatten();
    known.map(|text| escape(text)).collect::<Vec<_>>().join(" ")
}

fn places(past: &PastTransaction, spans: &Spans) -> String {
    let mut places = Vec::new();
    for (topic, spans) in spans {
        places.extend(
            spans.iter().map(|span| format!("{}-{} {}", escape(topic), span.partition, offsets(past, topic, span))),
        );
    }
    if places.is_empty() { "nothing".to_owned() } else { places.join(", ") }
}

/// Describes a span, and what is deleted of it.
pub(super) fn offsets(past: &PastTransaction, topic: &str, span: &Span) -> String {
    let range = match (span.first, span.end.map(|end| end.saturating_sub(1))) {
        (Some(first), Some(last)) if first == last => first.to_string(),
        (Some(first), Some(last)) => format!("{first}-{last}"),
        (None, Some(last)) => format!("up to {last}"),
        (_, None) => "at unknown offsets".to_owned(),
    };
    match past.gone.iter().find(|gone| gone.topic == topic && gone.partition == span.partition) {
        None => range,
        Some(gone) => match gone.below_offset {
            Some(start) => format!("{range} (deleted below {start})"),
            None => format!("{range} (the topic was deleted)"),
        },
    }
}
