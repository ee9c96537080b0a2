//! `oncelog txn show --record`: what one transaction has read and written.

use std::fmt;
use std::io::{self, Write};
use std::time::Duration;

use crate::servers::Servers;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use oncelog_admin_api::{PastTransaction, TxnOffsetView, WholeTransaction, WrittenPartition};
use oncelog_client::{ClusterClient, Isolation, OffsetSpec, PartitionName};
use oncelog_config::ConfigFlags;
use oncelog_engine::RecordLocation;
use oncelog_payload::json_line::{RecordTxn, RecordTxnState};

use super::{Show, Txn, history, partition_name, producer};
use crate::broker::{BrokerArgs, Offsets, block_on};
use crate::consume::hidden_records;
use crate::consume::output::{ConsumeStop, Form, Output, Piece, Registered};
use crate::table::{escape, instant, or_dash, table, time, warn, with_header};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const FETCH_WAIT: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RecordArg {
    topic: String,
    partition: u32,
    offset: u64,
}

pub(super) fn record(text: &str) -> Result<RecordArg, String> {
    let RecordLocation { topic, partition, offset } = text.parse::<RecordLocation>()?;
    Ok(RecordArg { topic, partition: partition.unsigned_abs(), offset: offset.unsigned_abs() })
}

impl fmt::Display for RecordArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.topic, self.partition, self.offset)
    }
}

impl RecordArg {
    pub(super) fn path(&self) -> String {
        let Self { topic, partition, offset } = self;
        let topic = utf8_percent_encode(topic, NON_ALPHANUMERIC);
        format!("/v1/transaction-of-record?topic={topic}&partition={partition}&offset={offset}")
    }
}

pub(super) fn describe(txn: &WholeTransaction) -> String {
    let mut facts = vec![
        ("transactional id", escape(&txn.transactional_id)),
        ("state", escape(&txn.state)),
        ("producer", producer(txn.producer_id, txn.producer_epoch)),
        ("began", instant(txn.began_unix_ms)),
    ];
    facts.extend(
        txn.decided.iter().map(|outcome| ("decided", format!("{}; its markers are not all written", escape(outcome)))),
    );
    if let Some(PastTransaction { number, entry, .. }) = &txn.entry {
        facts.extend(entry.cause.map(|cause| ("cause", cause.name().to_owned())));
        facts.push(("open for", time(Some(entry.duration_ms()))));
        facts.push(("client", history::client(entry)));
        facts.push(("number", number.to_string()));
    }
    let written = |it: &WrittenPartition| {
        vec![format!("{}-{}", escape(&it.topic), it.partition), or_dash(it.records), offsets(it)]
    };
    let mut parts = vec![
        table(&facts.into_iter().map(|(name, value)| vec![name.to_owned(), value]).collect::<Vec<_>>()),
        with_header(&["PARTITION", "RECORDS", "OFFSETS"], txn.partitions.iter().map(written)),
    ];
    let sent = |it: &TxnOffsetView| vec![escape(&it.group_id), partition_name(&it.location), it.offset.to_string()];
    let offset = if txn.state == "committed" { "COMMITTED OFFSET" } else { "OFFSET, NOT COMMITTED" };
    parts.extend(
        (!txn.offsets.is_empty()).then(|| with_header(&["GROUP", "PARTITION", offset], txn.offsets.iter().map(sent))),
    );
    parts.extend(txn.entry.iter().flat_map(|past| input(past).into_iter().chain(gone(past))));
    parts.extend(txn.problems.iter().map(|problem| escape(problem) + "\n"));
    if txn.problems.is_empty() && txn.partitions.iter().any(|it| it.records.is_none()) {
        parts.push(
            "records are not counted where some are deleted or compacted away, or lie among too many batches\n"
                .to_owned(),
        );
    }
    let cut = "this list may be incomplete: the transaction began before the broker started, is larger than the \
        history keeps, or has parts that are deleted or that you may not read\n";
    if !txn.is_complete {
        parts.push(cut.to_owned());
    }
    parts.join("\n")
}

fn input(past: &PastTransaction) -> Option<String> {
    let mut rows = Vec::new();
    for (group, topics) in &past.entry.read {
        for (topic, span) in topics.iter().flat_map(|(topic, spans)| spans.iter().map(move |span| (topic, span))) {
            let expired = past.entry.expired.get(group).and_then(|topics| topics.get(topic)).into_iter().flatten();
            let expired = expired.filter(|it| it.partition == span.partition).find_map(|it| it.end);
            let doubt = expired.map(|end| format!("; those below {end} were deleted before it ended, perhaps unread"));
            rows.push(vec![
                escape(group),
                format!("{}-{}", escape(topic), span.partition),
                history::offsets(past, topic, span) + &doubt.unwrap_or_default(),
            ]);
        }
    }
    (!rows.is_empty()).then(|| with_header(&["GROUP", "PARTITION", "READ IN THIS TRANSACTION"], rows.into_iter()))
}

fn gone(past: &PastTransaction) -> Option<String> {
    let written = past.gone.iter().filter(|gone| past.entry.wrote.contains_key(&gone.topic));
    let lines = written.map(|gone| match gone.below_offset {
        Some(start) => {
            format!("the records of {}-{} below offset {start} are deleted\n", escape(&gone.topic), gone.partition)
        }
        None => format!("its records in {}-{} were deleted with their topic\n", escape(&gone.topic), gone.partition),
    });
    Some(lines.collect::<String>()).filter(|lines| !lines.is_empty())
}

fn offsets(written: &WrittenPartition) -> String {
    let range = |[first, last]: &[i64; 2]| if first == last { first.to_string() } else { format!("{first}-{last}") };
    match &written.ranges {
        Some(ranges) => ranges.iter().map(range).collect::<Vec<_>>().join(" "),
        None => format!("between {} and {}", written.first_offset, written.last_offset),
    }
}

/// Prints the description and then the records. With `--json`, it prints only the records, as `oncelog consume` does.
pub(super) fn print_records(
    args: &Txn,
    show: &Show,
    txn: &WholeTransaction,
    flags: &ConfigFlags,
) -> Result<(), String> {
    let registry = if show.raw {
        Ok(Registered::Unwanted)
    } else {
        Registered::find(show.schema_registry.as_deref(), flags.clone())
    };
    let registry = registry.map_err(|error| error.to_string())?;
    let form =
        if args.json { Form::Json } else { Form::Text { key_separator: Some("\t".to_owned()), names_topic: false } };
    let broker = BrokerArgs {
        servers: Servers { given: show.bootstrap.clone() },
        timeout: REQUEST_TIMEOUT,
        credentials: args.credentials.clone(),
    };
    let heading = if args.json { String::new() } else { describe(txn) + "\n" };
    block_on(async {
        let mut cluster = broker.connect(REQUEST_TIMEOUT).await?;
        let output = Output::new(form, registry, &oncelog_payload::SearchFilter::default())?;
        match print(&mut cluster, output, &heading, txn).await {
            Err(ConsumeStop::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            printed => printed.map_err(|stop| stop.to_string()),
        }
    })?
}

async fn print(
    cluster: &mut ClusterClient,
    mut output: Output,
    heading: &str,
    txn: &WholeTransaction,
) -> Result<(), ConsumeStop> {
    io::stdout().write_all(heading.as_bytes())?;
    let state = [RecordTxnState::Committed, RecordTxnState::Aborted]
        .into_iter()
        .find(|state| state.name() == txn.state)
        .unwrap_or(RecordTxnState::Open);
    for written in &txn.partitions {
        let part = PartitionName::new(&written.topic, written.partition);
        if state != RecordTxnState::Committed && cluster.shows_only_committed(&part.topic).await? {
            warn(&hidden_records(&part.topic));
            continue;
        }
        let mut left = written.first_offset..written.last_offset + 1;
        let transaction =
            RecordTxn { producer_id: txn.producer_id, first_offset: Some(left.start), marker_offset: None, state };
        let start = cluster.offset(&part, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        if start > left.start {
            warn(&format!("the records of {}-{} below offset {start} are deleted", part.topic, part.index));
            left.start = start;
        }
        while !left.is_empty() {
            let from = Offsets::from([(part.clone(), left.start)]);
            let Some(read) = cluster.read(&from, Isolation::ReadUncommitted, FETCH_WAIT).await?.pop() else { continue };
            left.start = read.next;
            let printing = output.print(Piece::of_transaction(read, transaction, left.end), u64::MAX);
            let written;
            (output, _, written) = printing.await.map_err(io::Error::other)?;
            written?;
        }
    }
    Ok(())
}
