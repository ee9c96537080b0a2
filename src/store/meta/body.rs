//! Encodes and decodes the `body` columns. docs/contributing/format.md describes each field.

use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::coordinator::OffsetKey;
use oncelog_engine::coordinator::clients::{ClientRowState, IdTakeover, LastClient, TxnClient};
use oncelog_engine::coordinator::history::HistoryRow;
use oncelog_engine::coordinator::offsets::StoredOffset;
use oncelog_engine::fields::{RowReader, RowWriter};
use oncelog_engine::group::GroupOverrides;
use oncelog_engine::group::share::{
    DeadLetterRange, GiveUpCause, GiveUpFate, GivenUpCounts, PendingDeadLetters, ShareWindowRow,
};
use oncelog_engine::history::UnwrittenHistoryRow;
use oncelog_engine::txn::end::{MarkerState, PendingMarker, PendingMarkers};
use oncelog_engine::txn::lost::{AbortedBy, AbortedOffset, LostCommitStage, TxnRecordRange, UnfinishedTxn};
use oncelog_engine::txn::{
    ConsumerOffset, EarlierPlainCommit, LaterPlainCommit, OngoingTxn, OvertakenOffset, StagedOffset, TxnMetadata,
    TxnState,
};
use oncelog_engine::{GroupId, Outcome, PartitionId, Producer, SortedMap, SortedSet, TransactionalId};

const TXN: u8 = 1;
const STAGED: u8 = 1;
const COMMITTED: u8 = 1;
const PENDING_MARKERS: u8 = 1;
const CLIENT: u8 = 1;
const WINDOW: u8 = 1;
const GROUP_CONFIGS: u8 = 1;

fn outcome_byte(outcome: Outcome) -> u8 {
    match outcome {
        Outcome::Abort => 0,
        Outcome::Commit => 1,
    }
}

fn outcome(byte: u8) -> Option<Outcome> {
    match byte {
        0 => Some(Outcome::Abort),
        1 => Some(Outcome::Commit),
        _ => None,
    }
}

/// Encodes a share group's progress in a partition. A run that is done has -1 deliveries.
pub(super) fn window_bytes(window: &ShareWindowRow) -> Vec<u8> {
    let mut out = RowWriter::versioned(WINDOW);
    out.i64(window.at_wall_ms).i64(window.end).count(window.runs.len());
    for (first, deliveries) in &window.runs {
        out.i64(*first).i16(deliveries.unwrap_or(-1));
    }
    // Older releases stop reading here.
    if !window.dead.is_empty() || *window.given_up != GivenUpCounts::default() {
        put_dead_runs(&mut out, window.dead.iter());
        put_given_up(&mut out, &window.given_up);
    }
    out.finish()
}

fn put_dead_runs<'a>(out: &mut RowWriter, runs: impl ExactSizeIterator<Item = &'a DeadLetterRange>) {
    out.count(runs.len());
    for DeadLetterRange { offsets, deliveries, cause } in runs {
        out.i64(offsets.start).i64(offsets.end).i16(*deliveries).u8(u8::from(*cause == GiveUpCause::Exhausted));
    }
}

fn dead_runs(from: &mut RowReader<'_>) -> Option<Vec<DeadLetterRange>> {
    let runs = (0..from.count()?).map(|_| {
        let offsets = from.i64()?..from.i64()?;
        let deliveries = from.i16()?;
        let cause = *[GiveUpCause::Rejected, GiveUpCause::Exhausted].get(usize::from(from.u8()?))?;
        (0 <= offsets.start && !offsets.is_empty()).then_some(DeadLetterRange { offsets, deliveries, cause })
    });
    runs.collect()
}

fn put_given_up(out: &mut RowWriter, GivenUpCounts { lettered, dropped, latest, pending_batch }: &GivenUpCounts) {
    out.i64(*lettered).i64(*dropped);
    put_dead_runs(out, latest.iter().map(|(run, _)| run));
    for (_, fate) in latest {
        out.u8(u8::from(*fate == GiveUpFate::Dropped));
    }
    out.u8(u8::from(pending_batch.is_some()));
    if let Some(PendingDeadLetters { to, producer, runs }) = pending_batch {
        out.i64(to.0).i64(producer.id).i16(producer.epoch);
        put_dead_runs(out, runs.iter());
    }
}

fn given_up(from: &mut RowReader<'_>) -> Option<GivenUpCounts> {
    let lettered = from.i64()?;
    let dropped = from.i64()?;
    let runs = dead_runs(from)?;
    let with_fate = |run| Some((run, *[GiveUpFate::Lettered, GiveUpFate::Dropped].get(usize::from(from.u8()?))?));
    let latest = runs.into_iter().map(with_fate).collect::<Option<_>>()?;
    let mut pending_batch = None;
    if from.u8()? == 1 {
        let to = PartitionId(from.i64()?);
        let producer = Producer { id: from.i64()?, epoch: from.i16()? };
        pending_batch = Some(PendingDeadLetters { to, producer, runs: dead_runs(from)? });
    }
    Some(GivenUpCounts { lettered, dropped, latest, pending_batch })
}

pub(super) fn window(body: &[u8]) -> Option<ShareWindowRow> {
    let mut from = RowReader::versioned(body, WINDOW)?;
    let at_wall_ms = from.i64()?;
    let end = from.i64()?;
    let count = from.count()?;
    let run = |_| Some((from.i64()?, Some(from.i16()?).filter(|deliveries| *deliveries >= 0)));
    let runs: Vec<_> = (0..count).map(run).collect::<Option<_>>()?;
    let bounds = [-1].into_iter().chain(runs.iter().map(|(first, _)| *first)).chain([end]);
    let (dead, given_up) =
        if from.is_empty() { Default::default() } else { (dead_runs(&mut from)?, Arc::new(given_up(&mut from)?)) };
    bounds.is_sorted_by(|one, next| one < next).then_some(ShareWindowRow { runs, end, at_wall_ms, dead, given_up })
}

pub(super) fn group_configs_bytes(configs: &GroupOverrides) -> Vec<u8> {
    let mut out = RowWriter::versioned(GROUP_CONFIGS);
    out.count(configs.configs().len());
    for (key, value) in configs.configs() {
        out.text(key).text(value);
    }
    out.finish()
}

pub(super) fn group_configs(body: &[u8]) -> Option<GroupOverrides> {
    let mut from = RowReader::versioned(body, GROUP_CONFIGS)?;
    (0..from.count()?)
        .map(|_| Some((from.text()?.to_owned(), from.text()?.to_owned())))
        .collect::<Option<_>>()
        .map(GroupOverrides::from_stored)
}

/// Encodes the state of a transactional id. Its staged offsets are separate rows.
pub(super) fn put_txn(out: &mut RowWriter, txn: &TxnMetadata) {
    out.u8(TXN);
    out.i64(txn.producer.id).i16(txn.producer.epoch).i16(txn.last_epoch).i64(txn.previous_producer_id);
    out.i32(txn.timeout_ms).i64(txn.updated_wall_ms);
    match &txn.state {
        TxnState::Empty => out.u8(0),
        TxnState::Ongoing(ongoing) => {
            out.u8(1).u64(ongoing.number).i64(ongoing.started_wall_ms).count(ongoing.parts.len());
            for part in ongoing.parts.iter() {
                out.i64(part.0);
            }
            out.count(ongoing.groups.len());
            for group in ongoing.groups.iter() {
                out.text(group.as_str());
            }
            // This field comes last because release 0.7.0 stops reading after the groups.
            if ongoing.lacks_records { out.u8(1) } else { out }
        }
        TxnState::Ended { outcome, started_wall_ms } => out.u8(2).u8(outcome_byte(*outcome)).i64(*started_wall_ms),
    };
}

pub(super) fn txn(body: &[u8]) -> Option<TxnMetadata> {
    let mut from = RowReader::versioned(body, TXN)?;
    let producer = Producer { id: from.i64()?, epoch: from.i16()? };
    let last_epoch = from.i16()?;
    let previous_producer_id = from.i64()?;
    let timeout_ms = from.i32()?;
    let updated_wall_ms = from.i64()?;
    let state = match from.u8()? {
        0 => TxnState::Empty,
        1 => TxnState::Ongoing(ongoing(&mut from)?),
        2 => TxnState::Ended { outcome: outcome(from.u8()?)?, started_wall_ms: from.i64()? },
        _ => return None,
    };
    Some(TxnMetadata { producer, last_epoch, previous_producer_id, timeout_ms, state, updated_wall_ms })
}

fn ongoing(from: &mut RowReader<'_>) -> Option<OngoingTxn> {
    let number = from.u64()?;
    let started_wall_ms = from.i64()?;
    let mut parts = SortedSet::new();
    for _ in 0..from.count()? {
        parts.insert(PartitionId(from.i64()?));
    }
    let mut groups = SortedSet::new();
    for _ in 0..from.count()? {
        groups.insert(GroupId::from(from.text()?));
    }
    Some(OngoingTxn {
        number,
        parts: Arc::new(parts),
        groups: Arc::new(groups),
        staged: Arc::default(),
        started_wall_ms,
        since_mono_ms: 0,
        lacks_records: !from.is_empty() && from.u8()? == 1,
    })
}

fn put_position(out: &mut RowWriter, position: &ConsumerOffset) {
    out.i64(position.offset).i32(position.leader_epoch).text(&position.metadata);
}

fn position(from: &mut RowReader<'_>) -> Option<ConsumerOffset> {
    Some(ConsumerOffset { offset: from.i64()?, leader_epoch: from.i32()?, metadata: from.text()?.to_owned() })
}

pub(super) fn put_staged(out: &mut RowWriter, staged: &StagedOffset) {
    out.u8(STAGED);
    out.u64(staged.order);
    put_position(out, &staged.position);
    // These fields come last because release 0.7.0 stops reading after the position.
    let Some(OvertakenOffset { earlier, later }) = staged.overtaken.as_deref() else { return };
    out.u8(u8::from(earlier.is_some()));
    if let Some(EarlierPlainCommit { order, from }) = earlier {
        out.u64(*order).i64(*from);
    }
    if let Some(LaterPlainCommit { order, generation, position }) = later {
        out.u64(*order).i32(*generation);
        put_position(out, position);
    }
}

pub(super) fn staged(body: &[u8]) -> Option<StagedOffset> {
    let mut from = RowReader::versioned(body, STAGED)?;
    let mut staged = StagedOffset::new(from.u64()?, position(&mut from)?);
    if !from.is_empty() {
        staged.overtaken = Some(Box::new(overtaken(&mut from)?));
    }
    Some(staged)
}

fn overtaken(from: &mut RowReader<'_>) -> Option<OvertakenOffset> {
    let mut overtaken = OvertakenOffset::default();
    if from.u8()? == 1 {
        overtaken.earlier = Some(EarlierPlainCommit { order: from.u64()?, from: from.i64()? });
    }
    if !from.is_empty() {
        overtaken.later =
            Some(LaterPlainCommit { order: from.u64()?, generation: from.i32()?, position: position(from)? });
    }
    Some(overtaken)
}

pub(super) fn put_committed(out: &mut RowWriter, committed: &StoredOffset) {
    out.u8(COMMITTED);
    out.u64(committed.order).i64(committed.at_wall_ms).i64(committed.expires_wall_ms.unwrap_or(-1));
    put_position(out, &committed.position);
}

pub(super) fn committed(body: &[u8]) -> Option<StoredOffset> {
    let mut from = RowReader::versioned(body, COMMITTED)?;
    let order = from.u64()?;
    let at_wall_ms = from.i64()?;
    let expires = from.i64()?;
    let expires_wall_ms = (expires >= 0).then_some(expires);
    Some(StoredOffset {
        last_move: Default::default(),
        order,
        at_wall_ms,
        expires_wall_ms,
        position: position(&mut from)?,
    })
}

pub(super) fn put_pending_markers(out: &mut RowWriter, markers: &PendingMarkers) {
    out.u8(PENDING_MARKERS);
    out.text(markers.id.as_str()).u64(markers.number).i64(markers.marker.id).i16(markers.marker.epoch);
    out.u8(outcome_byte(markers.outcome)).count(markers.parts.len());
    for (part, state) in &markers.parts {
        out.i64(part.0).i64(state.sealed_end);
    }
    // This field comes last because older releases stop reading after the list.
    out.i64(markers.decided_wall_ms);
}

fn pending_markers(from: &mut RowReader<'_>) -> Option<PendingMarkers> {
    let id = TransactionalId::from(from.text()?);
    let number = from.u64()?;
    let marker = Producer { id: from.i64()?, epoch: from.i16()? };
    let outcome = outcome(from.u8()?)?;
    let mut parts = SortedMap::new();
    for _ in 0..from.count()? {
        let part = PartitionId(from.i64()?);
        parts.insert(
            part,
            PendingMarker { sealed_end: from.i64()?, state: MarkerState::Due { at_mono_ms: 0, tries: 0 } },
        );
    }
    let decided_wall_ms = if from.is_empty() { -1 } else { from.i64()? };
    Some(PendingMarkers { id, number, marker, outcome, parts, offsets: Vec::new(), since_mono_ms: 0, decided_wall_ms })
}

fn put_client(out: &mut RowWriter, client: &TxnClient) {
    out.u8(u8::from(client.client_id.is_some())).text(client.client_id.as_deref().unwrap_or_default());
    out.text(&client.address);
}

fn named_client(from: &mut RowReader<'_>) -> Option<TxnClient> {
    let has_name = from.u8()? == 1;
    let name = from.text()?;
    Some(TxnClient { client_id: has_name.then(|| name.to_owned()), address: from.text()?.to_owned(), user: None })
}

pub(super) fn client_bytes(last: &LastClient) -> Vec<u8> {
    let mut out = RowWriter::versioned(CLIENT);
    put_client(&mut out, &last.client);
    out.i64(last.seen_wall_ms).u8(u8::from(last.owns_id)).u8(u8::from(last.takeover.is_some()));
    if let Some(takeover) = &last.takeover {
        put_client(&mut out, &takeover.from);
        out.i64(takeover.at_wall_ms);
    }
    // This field comes last because older releases stop reading after the takeover.
    if let Some(user) = &last.client.user {
        out.text(user);
    }
    out.finish()
}

pub(super) fn client(body: &[u8]) -> Option<LastClient> {
    let mut from = RowReader::versioned(body, CLIENT)?;
    let mut client = named_client(&mut from)?;
    let seen_wall_ms = from.i64()?;
    let owns_id = from.u8()? == 1;
    let has_takeover = from.u8()? == 1;
    let takeover = if has_takeover {
        Some(Arc::new(IdTakeover { from: named_client(&mut from)?, at_wall_ms: from.i64()? }))
    } else {
        None
    };
    if !from.is_empty() {
        client.user = Some(from.text()?.to_owned());
    }
    Some(LastClient { client: Arc::new(client), seen_wall_ms, owns_id, takeover, row_state: ClientRowState::Stored })
}

/// A row of the table `owed`.
pub(super) enum Owed {
    Markers(PendingMarkers),
    Unfinished(UnfinishedTxn),
    History(HistoryRow),
}

/// The id in the rows of the history. A client's decision under that id differs by having markers.
const HISTORY_ID: &str = "__transactions";

/// Begins a row like a decision without markers. A release that does not know the row reads only that, and deletes it.
fn put_no_markers(out: &mut RowWriter, id: &str, producer: Producer, wall_ms: i64) {
    out.u8(PENDING_MARKERS).text(id).u64(0).i64(producer.id).i16(producer.epoch);
    out.u8(outcome_byte(Outcome::Abort)).count(0).i64(wall_ms);
}

/// Entries are much alike, and SQLite writes a row's bytes three times before it is gone. So they are compressed.
pub(super) fn put_history(out: &mut RowWriter, row: &HistoryRow) {
    let nobody = Producer { id: -1, epoch: -1 };
    match row {
        HistoryRow::Waiting(record) => {
            put_no_markers(out, HISTORY_ID, nobody, record.wall_ms);
            out.u8(0).i32(record.incarnation).blob_of(|out| put_lz4(out, &record.json));
        }
        HistoryRow::Unbroken { is_relaxed } => {
            put_no_markers(out, HISTORY_ID, nobody, 0);
            out.u8(1).u8(u8::from(*is_relaxed));
        }
        HistoryRow::Group(group) => {
            put_no_markers(out, HISTORY_ID, nobody, 0);
            out.u8(2).text(group.as_str());
        }
    }
}

/// Writes the length and one block. A single entry hardly shrinks, and compressing it would take a tenth of a transaction's
/// instructions, as `bench counts` shows. So a short block is one run of literals.
fn put_lz4(out: &mut RowWriter, json: &[u8]) {
    const SHORT_BYTES: Range<usize> = 15..512;
    if !SHORT_BYTES.contains(&json.len()) {
        out.raw(&lz4_flex::compress_prepend_size(json));
        return;
    }
    // The token stands for the first 15 literals. Further bytes add to that count, until one is below 255.
    out.raw(&u32::try_from(json.len()).unwrap_or(u32::MAX).to_le_bytes()).u8(0xf0);
    for counted in (SHORT_BYTES.start..=json.len()).step_by(255) {
        out.u8(u8::try_from(json.len() - counted).unwrap_or(u8::MAX));
    }
    out.raw(json);
}

fn history(from: &mut RowReader<'_>, order: u64, wall_ms: i64) -> Option<HistoryRow> {
    match from.u8()? {
        0 => {
            let incarnation = from.i32()?;
            let json = lz4_flex::decompress_size_prepended(from.blob()?).ok()?.into();
            Some(HistoryRow::Waiting(Arc::new(UnwrittenHistoryRow { order, incarnation, wall_ms, json })))
        }
        1 => Some(HistoryRow::Unbroken { is_relaxed: from.u8()? == 1 }),
        2 => Some(HistoryRow::Group(GroupId::from(from.text()?))),
        _ => None,
    }
}

pub(super) fn put_unfinished(out: &mut RowWriter, txn: &UnfinishedTxn) {
    put_no_markers(out, "", txn.producer, txn.aborted_wall_ms);
    out.text(txn.id.as_str()).i64(txn.started_wall_ms).u8(u8::from(txn.has_offsets)).count(txn.parts.len());
    for (part, records) in &txn.parts {
        match *records {
            TxnRecordRange::Between { first, last } => out.i64(part.0).i64(first).i64(last),
            TxnRecordRange::None | TxnRecordRange::Unknown => out.i64(part.0).i64(-1).i64(-1),
        };
    }
    match txn.stage {
        LostCommitStage::Restored => out.u8(0),
        LostCommitStage::Aborted(AbortedBy::Timeout) => out.u8(1),
        LostCommitStage::Aborted(AbortedBy::Operator) => out.u8(4),
        LostCommitStage::Lost { commit_wall_ms } => out.u8(2).i64(commit_wall_ms),
        LostCommitStage::Replayed { commit_wall_ms, replayed_wall_ms } => {
            out.u8(3).i64(commit_wall_ms).i64(replayed_wall_ms)
        }
    };
    // This list comes last because release 0.3.0 stops reading after the stage.
    if !txn.offsets.is_empty() {
        out.count(txn.offsets.len());
        for AbortedOffset { key, offset, order } in &txn.offsets {
            out.text(key.group.as_str()).i64(key.part.0).i64(*offset).u64(*order);
        }
    }
}

pub(super) fn owed(number: u64, body: &[u8]) -> Option<Owed> {
    let mut from = RowReader::versioned(body, PENDING_MARKERS)?;
    let decision = pending_markers(&mut from)?;
    if decision.id.as_str() == HISTORY_ID && decision.parts.is_empty() {
        return history(&mut from, number, decision.decided_wall_ms).map(Owed::History);
    }
    if !decision.id.is_empty() {
        return Some(Owed::Markers(decision));
    }
    let id = TransactionalId::from(from.text()?);
    let started_wall_ms = from.i64()?;
    let has_offsets = from.u8()? == 1;
    let mut parts = Vec::new();
    for _ in 0..from.count()? {
        let part = PartitionId(from.i64()?);
        let first = from.i64()?;
        let last = from.i64()?;
        parts.push((part, if first < 0 { TxnRecordRange::Unknown } else { TxnRecordRange::Between { first, last } }));
    }
    let stage = match from.u8()? {
        0 => LostCommitStage::Restored,
        1 => LostCommitStage::Aborted(AbortedBy::Timeout),
        2 => LostCommitStage::Lost { commit_wall_ms: from.i64()? },
        3 => LostCommitStage::Replayed { commit_wall_ms: from.i64()?, replayed_wall_ms: from.i64()? },
        4 => LostCommitStage::Aborted(AbortedBy::Operator),
        _ => return None,
    };
    let mut offsets = Vec::new();
    if !from.is_empty() {
        for _ in 0..from.count()? {
            let key = OffsetKey { group: from.text()?.into(), part: PartitionId(from.i64()?) };
            offsets.push(AbortedOffset { key, offset: from.i64()?, order: from.u64()? });
        }
    }
    let producer = decision.marker;
    let aborted_wall_ms = decision.decided_wall_ms;
    Some(Owed::Unfinished(UnfinishedTxn {
        id,
        producer,
        started_wall_ms,
        aborted_wall_ms,
        has_offsets,
        offsets,
        parts,
        stage,
    }))
}
