//! Encodes and decodes the `body` columns. docs/contributing/format.md describes each field.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::bytes::{BodyReader, BodyWriter};
use crate::engine::coordinator::clients::{ClientRowState, IdTakeover, LastClient, TxnClient};
use crate::engine::coordinator::offsets::StoredOffset;
use crate::engine::group::GroupOverrides;
use crate::engine::group::share::WindowRow;
use crate::engine::txn::end::{MarkerState, PendingMarker, PendingMarkers};
use crate::engine::txn::{ConsumerOffset, Ongoing, StagedOffset, Txn, TxnState};
use crate::engine::{GroupId, Outcome, PartitionId, Producer, TransactionalId};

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
pub(super) fn window_bytes(window: &WindowRow) -> Vec<u8> {
    let mut out = BodyWriter::new(WINDOW);
    out.long(window.at_wall_ms).long(window.end).count(window.runs.len());
    for (first, deliveries) in &window.runs {
        out.long(*first).short(deliveries.unwrap_or(-1));
    }
    out.finish()
}

pub(super) fn window(body: &[u8]) -> Option<WindowRow> {
    let mut from = BodyReader::new(body, WINDOW)?;
    let (at_wall_ms, end, count) = (from.long()?, from.long()?, from.count()?);
    let run = |_| Some((from.long()?, Some(from.short()?).filter(|deliveries| *deliveries >= 0)));
    let runs: Vec<_> = (0..count).map(run).collect::<Option<_>>()?;
    let bounds = [-1].into_iter().chain(runs.iter().map(|(first, _)| *first)).chain([end]);
    bounds.is_sorted_by(|one, next| one < next).then_some(WindowRow { runs, end, at_wall_ms })
}

pub(super) fn group_configs_bytes(configs: &GroupOverrides) -> Vec<u8> {
    let mut out = BodyWriter::new(GROUP_CONFIGS);
    out.count(configs.configs().len());
    for (key, value) in configs.configs() {
        out.text(key).text(value);
    }
    out.finish()
}

pub(super) fn group_configs(body: &[u8]) -> Option<GroupOverrides> {
    let mut from = BodyReader::new(body, GROUP_CONFIGS)?;
    (0..from.count()?)
        .map(|_| Some((from.text()?, from.text()?)))
        .collect::<Option<_>>()
        .map(GroupOverrides::from_stored)
}

/// Encodes the state of a transactional id. Its staged offsets are separate rows.
pub(super) fn txn_bytes(txn: &Txn) -> Vec<u8> {
    let mut out = BodyWriter::new(TXN);
    out.long(txn.producer.id).short(txn.producer.epoch).short(txn.last_epoch).long(txn.previous_producer_id);
    out.int(txn.timeout_ms).long(txn.updated_wall_ms);
    match &txn.state {
        TxnState::Empty => out.byte(0),
        TxnState::Ongoing(ongoing) => {
            out.byte(1).ulong(ongoing.number).long(ongoing.started_wall_ms).count(ongoing.parts.len());
            for part in ongoing.parts.iter() {
                out.long(part.0);
            }
            out.count(ongoing.groups.len());
            for group in ongoing.groups.iter() {
                out.text(group.as_str());
            }
            &mut out
        }
        TxnState::Ended { outcome, started_wall_ms } => out.byte(2).byte(outcome_byte(*outcome)).long(*started_wall_ms),
    };
    out.finish()
}

pub(super) fn txn(body: &[u8]) -> Option<Txn> {
    let mut from = BodyReader::new(body, TXN)?;
    let producer = Producer { id: from.long()?, epoch: from.short()? };
    let (last_epoch, previous_producer_id) = (from.short()?, from.long()?);
    let (timeout_ms, updated_wall_ms) = (from.int()?, from.long()?);
    let state = match from.byte()? {
        0 => TxnState::Empty,
        1 => TxnState::Ongoing(ongoing(&mut from)?),
        2 => TxnState::Ended { outcome: outcome(from.byte()?)?, started_wall_ms: from.long()? },
        _ => return None,
    };
    Some(Txn { producer, last_epoch, previous_producer_id, timeout_ms, state, updated_wall_ms })
}

fn ongoing(from: &mut BodyReader<'_>) -> Option<Ongoing> {
    let (number, started_wall_ms) = (from.ulong()?, from.long()?);
    let mut parts = BTreeSet::new();
    for _ in 0..from.count()? {
        parts.insert(PartitionId(from.long()?));
    }
    let mut groups = BTreeSet::new();
    for _ in 0..from.count()? {
        groups.insert(GroupId::from(from.text()?));
    }
    Some(Ongoing {
        number,
        parts: Arc::new(parts),
        groups: Arc::new(groups),
        staged: Arc::default(),
        started_wall_ms,
        since_mono_ms: 0,
    })
}

fn put_position(out: &mut BodyWriter, position: &ConsumerOffset) {
    out.long(position.offset).int(position.leader_epoch).text(&position.metadata);
}

fn position(from: &mut BodyReader<'_>) -> Option<ConsumerOffset> {
    Some(ConsumerOffset { offset: from.long()?, leader_epoch: from.int()?, metadata: from.text()? })
}

pub(super) fn staged_bytes(staged: &StagedOffset) -> Vec<u8> {
    let mut out = BodyWriter::new(STAGED);
    out.ulong(staged.order);
    put_position(&mut out, &staged.position);
    out.finish()
}

pub(super) fn staged(body: &[u8]) -> Option<StagedOffset> {
    let mut from = BodyReader::new(body, STAGED)?;
    Some(StagedOffset { order: from.ulong()?, position: position(&mut from)? })
}

pub(super) fn committed_bytes(committed: &StoredOffset) -> Vec<u8> {
    let mut out = BodyWriter::new(COMMITTED);
    out.ulong(committed.order).long(committed.at_wall_ms).long(committed.expires_wall_ms.unwrap_or(-1));
    put_position(&mut out, &committed.position);
    out.finish()
}

pub(super) fn committed(body: &[u8]) -> Option<StoredOffset> {
    let mut from = BodyReader::new(body, COMMITTED)?;
    let (order, at_wall_ms, expires) = (from.ulong()?, from.long()?, from.long()?);
    let expires_wall_ms = (expires >= 0).then_some(expires);
    Some(StoredOffset { order, at_wall_ms, expires_wall_ms, position: position(&mut from)? })
}

pub(super) fn pending_markers_bytes(markers: &PendingMarkers) -> Vec<u8> {
    let mut out = BodyWriter::new(PENDING_MARKERS);
    out.text(markers.id.as_str()).ulong(markers.number).long(markers.marker.id).short(markers.marker.epoch);
    out.byte(outcome_byte(markers.outcome)).count(markers.parts.len());
    for (part, state) in &markers.parts {
        out.long(part.0).long(state.sealed_end);
    }
    // This field comes last because older releases stop reading after the list.
    out.long(markers.decided_wall_ms);
    out.finish()
}

pub(super) fn pending_markers(body: &[u8]) -> Option<PendingMarkers> {
    let mut from = BodyReader::new(body, PENDING_MARKERS)?;
    let (id, number) = (TransactionalId::from(from.text()?), from.ulong()?);
    let marker = Producer { id: from.long()?, epoch: from.short()? };
    let outcome = outcome(from.byte()?)?;
    let mut parts = BTreeMap::new();
    for _ in 0..from.count()? {
        let part = PartitionId(from.long()?);
        parts.insert(
            part,
            PendingMarker { sealed_end: from.long()?, state: MarkerState::Due { at_mono_ms: 0, tries: 0 } },
        );
    }
    let decided_wall_ms = if from.is_empty() { -1 } else { from.long()? };
    Some(PendingMarkers { id, number, marker, outcome, parts, offsets: Vec::new(), since_mono_ms: 0, decided_wall_ms })
}

fn put_client(out: &mut BodyWriter, client: &TxnClient) {
    out.byte(u8::from(client.client_id.is_some())).text(client.client_id.as_deref().unwrap_or_default());
    out.text(&client.address);
}

fn named_client(from: &mut BodyReader<'_>) -> Option<TxnClient> {
    let (has_name, name) = (from.byte()? == 1, from.text()?);
    Some(TxnClient { client_id: has_name.then_some(name), address: from.text()? })
}

pub(super) fn client_bytes(last: &LastClient) -> Vec<u8> {
    let mut out = BodyWriter::new(CLIENT);
    put_client(&mut out, &last.client);
    out.long(last.seen_wall_ms).byte(u8::from(last.owns_id)).byte(u8::from(last.takeover.is_some()));
    if let Some(takeover) = &last.takeover {
        put_client(&mut out, &takeover.from);
        out.long(takeover.at_wall_ms);
    }
    out.finish()
}

pub(super) fn client(body: &[u8]) -> Option<LastClient> {
    let mut from = BodyReader::new(body, CLIENT)?;
    let client = Arc::new(named_client(&mut from)?);
    let (seen_wall_ms, owns_id, has_takeover) = (from.long()?, from.byte()? == 1, from.byte()? == 1);
    let takeover = if has_takeover {
        Some(Arc::new(IdTakeover { from: named_client(&mut from)?, at_wall_ms: from.long()? }))
    } else {
        None
    };
    Some(LastClient { client, seen_wall_ms, owns_id, takeover, row_state: ClientRowState::Stored })
}
