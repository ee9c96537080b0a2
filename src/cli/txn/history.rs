//! `oncelog txn history` and `oncelog txn show --input`: past transactions, printed page by page.

use std::io::{self, Write};
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;

use oncelog_admin_api::TxnStatsByClient;
use oncelog_admin_api::client::{AdminEndpoint, AdminRequest, parse_body};
use oncelog_admin_api::{
    ClientTxnStats, HistoryPage, HistoryScan, HistoryState, HistorySummary, InputDoubt, PastOffsetMove, PastTransaction,
};
use oncelog_client::history::HistorySelection;
use oncelog_clock::Clock;
use oncelog_config::HostPort;
use oncelog_engine::history::{
    FenceCause, FencingRecord, HistoryClient, HistoryEntry, OffsetSpan, RecordedAbortCause, RecordedOutcome, TopicSpans,
};
use oncelog_lineage::touched::InputsOrResults;
use oncelog_tools::progress::ProgressLine;

use super::whole::RecordArg;
use super::{Txn, response_body};
use crate::broker::BrokerArgs;
use crate::servers::Servers;
use crate::table::{escape, instant, json, table, time, warn, with_header};
use crate::values;

/// A request waits for the latest entries and for other scans before its own.
pub(super) const SCAN_TIMEOUT: Duration = Duration::from_secs(15);
const PAGE_ITEMS: u64 = 1_000;
/// How many fencings `txn show ID` lists.
const SHOWN_FENCINGS: usize = 5;
const CAUSES: [RecordedAbortCause; 5] = [
    RecordedAbortCause::Client,
    RecordedAbortCause::Timeout,
    RecordedAbortCause::Fenced,
    RecordedAbortCause::Admin,
    RecordedAbortCause::Restore,
];

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(crate) struct History {
    /// Show only this transactional id
    #[arg(value_name = "TRANSACTIONAL_ID", value_parser = NonEmptyStringValueParser::new())]
    id: Option<String>,
    /// Show only aborted transactions
    #[arg(long)]
    aborted: bool,
    /// Show only committed transactions
    #[arg(long, conflicts_with = "aborted")]
    committed: bool,
    /// Show only transactions that sent offsets of this group
    #[arg(long, short, value_parser = NonEmptyStringValueParser::new())]
    group: Option<String>,
    /// Show only transactions that read or wrote this topic, and with --inputs or --results only its records
    #[arg(long, short, value_parser = NonEmptyStringValueParser::new())]
    topic: Option<String>,
    /// Show only transactions of this client id
    #[arg(long, value_name = "CLIENT_ID", value_parser = NonEmptyStringValueParser::new())]
    client: Option<String>,
    /// Show only these numbers of the history, such as 1200-1350, 1200- or 1200
    #[arg(long, value_name = "FIRST-LAST", value_parser = numbers)]
    numbers: Option<(i64, Option<i64>)>,
    /// Show only transactions that ended since a time such as 2026-12-24T18:00:00Z, or since an age such as 12h
    #[arg(long, alias = "from", value_name = "TIME", value_parser = values::time_or_age)]
    since: Option<i64>,
    /// Show only transactions that ended until this time or age
    #[arg(long, value_name = "TIME", value_parser = values::time_or_age)]
    until: Option<i64>,
    /// Show the newest N transactions; 0 shows all
    #[arg(
        long,
        short = 'n',
        alias = "max-records",
        value_name = "N",
        default_value = "1000",
        conflicts_with = "summary"
    )]
    limit: u64,
    /// For each client id, count the commits and the aborts by cause, and show the median and p99 of the duration
    #[arg(long)]
    summary: bool,
    /// Print the records that the committed transactions read, oldest first, as JSON for `oncelog produce --json`; with
    /// --aborted, those of the aborted ones
    #[arg(long, group = "records", conflicts_with_all = ["summary", "limit"])]
    inputs: bool,
    /// The same for the records that they wrote
    #[arg(long, group = "records", conflicts_with_all = ["summary", "limit"])]
    results: bool,
    /// With --inputs or --results: the bootstrap servers (default: ONCELOG_CLIENT_BOOTSTRAP, or else localhost:9092)
    #[arg(long, short, value_name = "HOST:PORT,…")]
    #[arg(value_delimiter = ',', value_parser = values::bootstrap)]
    bootstrap: Vec<HostPort>,
}

fn numbers(text: &str) -> Result<(i64, Option<i64>), &'static str> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.parse(), Some(last).filter(|last| !last.is_empty()).map(str::parse).transpose()) {
        (Ok(first), Ok(last)) if last.is_none_or(|last: i64| first <= last) => Ok((first, last)),
        _ => Err("write numbers such as 1200-1350, 1200- or 1200"),
    }
}

/// The pages of one search.
struct Search<'a> {
    admin: &'a AdminEndpoint,
    /// The path with its filters.
    path: String,
    /// That of the last page, with the entries of all pages so far.
    scanned: Option<HistoryScan>,
    is_newest_first: bool,
    display: ProgressLine,
}

impl History {
    fn selection(&self, txn: &Txn) -> HistorySelection {
        let is_committed = self.committed || self.touched().is_some();
        HistorySelection {
            id: self.id.clone(),
            prefix: txn.prefix.clone().unwrap_or_default(),
            client: self.client.clone(),
            outcome: if self.aborted {
                Some(RecordedOutcome::Aborted)
            } else {
                is_committed.then_some(RecordedOutcome::Committed)
            },
            group: self.group.clone(),
            topic: self.topic.clone(),
            since_ms: self.since,
            until_ms: self.until,
            first_number: self.numbers.map(|(first, _)| first),
            last_number: self.numbers.and_then(|(_, last)| last),
        }
    }

    fn touched(&self) -> Option<InputsOrResults> {
        self.inputs.then_some(InputsOrResults::Inputs).or(self.results.then_some(InputsOrResults::Results))
    }

    /// Returns `None` if the list is wanted. Records come through the Kafka port alone.
    pub(crate) fn print_records(&self, txn: &Txn) -> Option<Result<(), String>> {
        let Some(touched) = self.touched() else {
            let cure = "the list comes from the admin port, so name the broker with --admin; --bootstrap is for --inputs and --results";
            return (!self.bootstrap.is_empty()).then(|| Err(cure.to_owned()));
        };
        let servers = Servers { given: self.bootstrap.clone() };
        if txn.admin.is_some() && servers.is_default() {
            return Some(Err("records come through the Kafka port, so name the broker with --bootstrap".to_owned()));
        }
        let broker = BrokerArgs { servers, timeout: SCAN_TIMEOUT, credentials: txn.credentials.clone() };
        Some(super::touched::print(&broker, &self.selection(txn), touched))
    }

    pub(super) fn run(&self, txn: &Txn, admin: &AdminEndpoint) -> Result<String, String> {
        let selection = self.selection(txn);
        let text = |text: &Option<String>| text.as_deref().map(encoded);
        let number = |number: Option<i64>| number.map(|number| number.to_string());
        let filters = [
            ("id", text(&selection.id)),
            ("prefix", text(&txn.prefix)),
            ("client", text(&selection.client)),
            ("outcome", selection.outcome.map(|outcome| outcome.name().to_owned())),
            ("group", text(&selection.group)),
            ("topic", text(&selection.topic)),
            ("since_unix_ms", number(selection.since_ms)),
            ("until_unix_ms", number(selection.until_ms)),
            ("first_number", number(selection.first_number)),
            ("last_number", number(selection.last_number)),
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

pub(super) fn readers_of(record: &RecordArg, txn: &Txn, admin: &AdminEndpoint) -> Result<String, String> {
    let prefix = encoded(txn.prefix.as_deref().unwrap_or_default());
    let mut search = Search::new(admin, format!("/v1/history?input={}&prefix={prefix}&", encoded(&record.to_string())));
    search.is_newest_first = false;
    let head = ["NUMBER", "ENDED", "TRANSACTIONAL ID", "OUTCOME", "READ", "WROTE"];
    let output = search.print(txn.json, u64::MAX, &head, &|past| {
        let read = past.entry.read.iter().map(|(group, spans)| format!("{}: {}", escape(group), places(past, spans)));
        if past.entry.cut {
            return vec!["not known: the entry is cut".to_owned(), "-".to_owned()];
        }
        vec![read.collect::<Vec<_>>().join("; "), places(past, &past.entry.wrote)]
    })?;
    search.mention_beginning((!output.is_empty()).then_some(0));
    Ok(output)
}

/// Returns the rows of `txn show ID` that survive a restart. The id's state is shown even if the history cannot be read.
pub(super) fn facts_of(id: &str, lacks_abort: bool, admin: &AdminEndpoint) -> Vec<(&'static str, String)> {
    let mut facts = Vec::new();
    if let Err(why) = add_facts(id, lacks_abort, admin, &mut facts) {
        warn(&format!("earlier aborts and fencings are not shown: {why}"));
    }
    facts
}

fn add_facts(
    id: &str,
    lacks_abort: bool,
    admin: &AdminEndpoint,
    facts: &mut Vec<(&'static str, String)>,
) -> Result<(), String> {
    let page = |filter: &str| {
        let path = format!("/v1/history?id={}&{filter}", encoded(id));
        let request = AdminRequest { method: "GET", path: &path, operator: None };
        parse_body::<HistoryPage>(&response_body(admin, &request, SCAN_TIMEOUT)?)
    };
    let none_yet = |scanned: &HistoryScan| {
        let since = scanned.next.as_ref().and(scanned.reached_unix_ms)?;
        Some(format!("none since {}; `oncelog txn history` looks further back", instant(since)))
    };
    if lacks_abort {
        let HistoryPage { items, scanned, .. } = page("outcome=aborted&limit=1")?;
        let abort = items.first().map(|PastTransaction { entry, .. }| {
            let cause = aborted_by(entry.cause.unwrap_or(RecordedAbortCause::Client));
            format!("{}: {cause} after {}", instant(entry.ended_unix_ms), time(Some(entry.duration_ms())))
        });
        facts.extend(abort.or_else(|| none_yet(&scanned)).map(|abort| ("last abort", abort)));
    }
    let HistoryPage { fencings, scanned, .. } = page(&format!("kind=fencing&limit={SHOWN_FENCINGS}"))?;
    facts.extend(none_yet(&scanned).filter(|_| fencings.is_empty()).map(|text| ("fenced", text)));
    facts.extend(
        fencings.iter().map(|it| ("fenced", format!("{}: {}", instant(it.fencing.at_unix_ms), fencing(&it.fencing)))),
    );
    Ok(())
}

pub(super) fn aborted_by(cause: RecordedAbortCause) -> &'static str {
    match cause {
        RecordedAbortCause::Client => "its producer aborted it",
        RecordedAbortCause::Fenced => "a producer initialized the id again",
        RecordedAbortCause::Timeout => "it timed out",
        RecordedAbortCause::Admin => "an operator aborted it",
        RecordedAbortCause::Restore => "a restore aborted it",
    }
}

fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

impl<'a> Search<'a> {
    fn new(admin: &'a AdminEndpoint, path: String) -> Self {
        Self { admin, path, scanned: None, is_newest_first: true, display: ProgressLine::new(Clock::system()) }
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

    /// Prints up to `limit` transactions, and as text also the fencings and moves between them. `cells` has the columns after the outcome. Returns what is left to say.
    fn print(
        &mut self,
        as_json: bool,
        mut limit: u64,
        head: &[&str],
        cells: &dyn Fn(&PastTransaction) -> Vec<String>,
    ) -> Result<String, String> {
        let mut has_head = false;
        let mut has_transaction = false;
        while !self.is_finished() {
            if limit == 0 {
                let reached = self.scanned.as_ref().and_then(|scanned| scanned.reached_unix_ms).unwrap_or(0);
                warn(&format!("the list ends at {}; --limit 0 shows all earlier transactions too", instant(reached)));
                break;
            }
            let page: HistoryPage = self.next_page(limit)?;
            let items = &page.items;
            has_transaction |= !items.is_empty();
            let row = |past: &PastTransaction| {
                let entry = &past.entry;
                let first = [past.number.to_string(), instant(entry.ended_unix_ms), escape(&entry.id), outcome(entry)];
                first.into_iter().chain(cells(past)).collect()
            };
            let mut rows: Vec<(i64, Vec<String>)> = items.iter().map(|past| (past.number, row(past))).collect();
            let other = |number: i64, unix_ms, id: String, sentence| {
                (number, vec![number.to_string(), instant(unix_ms), id, sentence])
            };
            rows.extend(
                page.fencings
                    .iter()
                    .map(|it| other(it.number, it.fencing.at_unix_ms, escape(&it.fencing.id), fencing(&it.fencing))),
            );
            rows.extend(page.moves.iter().map(|it| other(it.number, it.at_unix_ms, "-".to_owned(), moved(it))));
            rows.sort_by_key(|(number, _)| if self.is_newest_first { -number } else { *number });
            let text = if as_json {
                let lines = items.iter().map(|past| serde_json::to_string(past).map(|line| line + "\n"));
                lines.collect::<Result<_, _>>().map_err(|error| error.to_string())?
            } else if rows.is_empty() {
                String::new()
            } else if std::mem::replace(&mut has_head, true) {
                table(&rows.into_iter().map(|(_, row)| row).collect::<Vec<_>>())
            } else {
                with_header(head, rows.into_iter().map(|(_, row)| row))
            };
            self.display.end_line();
            match io::stdout().write_all(text.as_bytes()) {
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(String::new()),
                written => written.map_err(|error| format!("cannot write to standard output: {error}"))?,
            }
            items.iter().for_each(mention_doubt);
            let count = items.len() as u64;
            self.note(page.scanned);
            if count < limit.min(PAGE_ITEMS) && !self.is_finished() {
                self.show_progress();
            }
            limit = limit.saturating_sub(count);
        }
        Ok(if has_transaction || as_json {
            String::new()
        } else {
            "no such transaction is in the history\n".to_owned()
        })
    }

    fn summarize(&mut self, as_json: bool) -> Result<String, String> {
        let mut summary = TxnStatsByClient::default();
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
        let row = |it: &ClientTxnStats| {
            let ms = |ms: u64| time(ms.try_into().ok());
            let cause = |cause: &RecordedAbortCause| Some(format!("{} {}", cause.name(), it.aborts.get(cause)?));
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

    /// Says so if the search has ended at the history's first entry, and earlier ones were wanted or have left the history.
    fn mention_beginning(&self, since_ms: Option<i64>) {
        self.display.end_line();
        let Some(HistoryScan { oldest_unix_ms, oldest_number, next: None, .. }) = self.scanned else { return };
        let lacking = if oldest_number > 0 { ", and earlier transactions have left it" } else { "" };
        match oldest_unix_ms {
            Some(oldest_ms) if since_ms.map_or(oldest_number > 0, |since_ms| since_ms < oldest_ms) => {
                warn(&format!("the history begins at {}{lacking}", instant(oldest_ms)));
            }
            None if oldest_number > 0 => warn(&format!("the history is empty{lacking}")),
            Some(_) | None => {}
        }
    }
}

fn mention_doubt(PastTransaction { number, doubt, .. }: &PastTransaction) {
    let why = match doubt {
        None => return,
        Some(InputDoubt::Hidden) => "it is aborted or a marker, which a read_committed consumer does not get",
        Some(InputDoubt::Expired) => "it was deleted before the transaction ended",
        Some(InputDoubt::UnknownStart) => "the start of its input is not known",
        Some(InputDoubt::Cut) => "its entry is cut",
    };
    warn(&format!("transaction {number} may not have read this record, because {why}"));
}

fn fencing(fenced: &FencingRecord) -> String {
    let old = who(fenced.old.as_ref());
    let by = who(fenced.by.as_ref());
    let mut text = match fenced.fenced {
        FenceCause::Takeover => format!("{by} took over from {old}"),
        FenceCause::Admin => format!("the operator {by} fenced {old}"),
    };
    if fenced.connected {
        text.push_str(", which was still connected");
    }
    if let Some(until_ms) = fenced.unlisted_until_unix_ms {
        text += &format!("; further takeovers until {} are not listed", instant(until_ms));
    }
    text
}

fn moved(moved: &PastOffsetMove) -> String {
    let offset = |offset: Option<i64>| offset.map_or_else(|| "none".to_owned(), |offset| offset.to_string());
    let spans = moved.offsets.iter().flat_map(|(topic, spans)| spans.iter().map(move |span| (topic, span)));
    let change = |(topic, span): (&String, &OffsetSpan)| {
        format!("{}-{} from {} to {}", escape(topic), span.partition, offset(span.first), offset(span.end))
    };
    let changes = spans.map(change).collect::<Vec<_>>().join(", ");
    let by = moved.by.as_ref().map(|by| format!(" by {}", who(Some(by)))).unwrap_or_default();
    let run = if moved.cause == "commit" && moved.by.is_none() { "; later forward commits are not listed" } else { "" };
    format!("group {} moved {changes} ({}{by}{run})", escape(&moved.group), escape(&moved.cause))
}

fn who(client: Option<&HistoryClient>) -> String {
    let known = client.into_iter().flat_map(|it| [&it.operator, &it.client, &it.address, &it.user]).flatten();
    let known: Vec<String> = known.map(|text| escape(text)).collect();
    if known.is_empty() { "an unknown client".to_owned() } else { known.join(" ") }
}

pub(super) fn outcome(entry: &HistoryEntry) -> String {
    let name = entry.outcome.name();
    entry.cause.map_or_else(|| name.to_owned(), |cause| format!("{name} ({})", cause.name()))
}

pub(super) fn client(entry: &HistoryEntry) -> String {
    let known = [&entry.client, &entry.address, &entry.user].into_iter().flatten();
    known.map(|text| escape(text)).collect::<Vec<_>>().join(" ")
}

fn places(past: &PastTransaction, spans: &TopicSpans) -> String {
    let mut places = Vec::new();
    for (topic, spans) in spans {
        places.extend(
            spans.iter().map(|span| format!("{}-{} {}", escape(topic), span.partition, offsets(past, topic, span))),
        );
    }
    if places.is_empty() { "nothing".to_owned() } else { places.join(", ") }
}

/// Describes a span, and what is deleted of it.
pub(super) fn offsets(past: &PastTransaction, topic: &str, span: &OffsetSpan) -> String {
    let range = match (span.first, span.end.map(|end| end.saturating_sub(1))) {
        (Some(first), Some(last)) if first == last => first.to_string(),
        (Some(first), Some(last)) => format!("{first}-{last}"),
        (None, Some(last)) => format!("up to {last} (start not known)"),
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
