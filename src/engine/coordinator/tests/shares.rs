//! The limits of share groups, and what startup makes of their rows.

use crate::coordinator::OffsetKey;
use crate::group::share::ShareSessionKey;
use bytes::Bytes;

use super::super::recover::LoadedRows;
use super::super::rows::{PartitionRow, RowKey};
use super::super::share_fetches::{BegunShareFetch, SessionRequest, ShareEffects, ShareTurn};
use super::super::{CoordinatorLimits, CoordinatorState};
use crate::group::share::{AckBatch, AcquireAllowance, ShareOffer, ShareSessionEpoch, ShareWindowRow};
use crate::group::{GroupConfig, GroupRow, StoredGroupState};
use crate::{Now, PartitionId, Refusal, TopicId};

pub(super) const BROKER: GroupConfig = GroupConfig {
    min_session_timeout_ms: 0,
    max_session_timeout_ms: 0,
    initial_rebalance_delay_ms: 0,
    max_size: 1,
    consumer_session_timeout_ms: 45_000,
    consumer_heartbeat_interval_ms: 5_000,
    tuning: crate::group::GroupTuning::DEFAULT,
};
const PART: PartitionId = PartitionId(1);

fn turn() -> ShareTurn<'static> {
    ShareTurn { broker: &BROKER, now: Now::default(), effects: ShareEffects::default() }
}

/// Loads one partition, a classic group `classic`, and these windows at offset 0.
fn loaded(windows: impl IntoIterator<Item = (crate::GroupId, PartitionId)>) -> CoordinatorState {
    let windows = windows.into_iter().map(|(group, part)| OffsetKey { group, part });
    let part = PartitionRow { topic: TopicId([1; 16]), index: 0, log_start: 0, transactional: false, point: None };
    let classic = GroupRow { generation: 1, protocol_type: None, state: StoredGroupState::Empty { since_ms: 0 } };
    let rows = LoadedRows {
        parts: vec![(PART, part)],
        groups: vec![("classic".into(), classic)],
        windows: windows.into_iter().map(|key| (key, ShareWindowRow::default())).collect(),
        ..LoadedRows::default()
    };
    let limits = CoordinatorLimits { groups: 100, ..CoordinatorLimits::default() };
    CoordinatorState::load(rows, &BROKER, Now::default()).with_limits(limits)
}

fn request(state: &mut CoordinatorState, id: u64, epoch: i32, codes: &[u8]) -> Result<BegunShareFetch, Refusal> {
    let batch = AckBatch { first: 0, last: 1_999, codes: Bytes::copy_from_slice(codes) };
    let request = SessionRequest {
        key: ShareSessionKey { group: id.to_string().into(), member: "m".into() },
        epoch: ShareSessionEpoch::of(epoch),
        connection: id,
        added: vec![PART],
        forgotten: Vec::new(),
        acks: Vec::from_iter((!codes.is_empty()).then(|| (PART, vec![batch]))),
    };
    state.share_request(&request, &mut turn())
}

#[test]
fn startup_deletes_the_windows_that_an_earlier_release_has_orphaned() {
    let state = loaded([("kept".into(), PART), ("gone".into(), PartitionId(2)), ("classic".into(), PART)]);
    let deleted: Vec<_> = state.rows().changes().map(|(key, row)| (key.clone(), row.is_none())).collect();
    let window = |group: &str, part| (RowKey::Window(group.into(), PartitionId(part)), true);
    assert_eq!(deleted, [window("classic", 1), window("gone", 2)]);
    assert_eq!(["kept", "gone", "classic"].map(|id| state.share_group(&id.into()).is_ok()), [true, false, false]);
}

#[test]
fn sessions_are_limited_and_a_closed_connection_makes_room() {
    let mut state = loaded([]);
    (0..2_000).for_each(|id| drop(request(&mut state, id, 0, &[]).unwrap()));
    assert_eq!(request(&mut state, 2_000, 0, &[]), Err(Refusal::ShareSessionLimitReached));
    assert!(request(&mut state, 7, 0, &[]).is_ok(), "a member may replace its own session");
    state.end_sessions_of(7, &mut turn());
    assert!(request(&mut state, 2_000, 0, &[]).is_ok());
}

#[test]
fn fragments_are_limited_and_acknowledging_in_order_still_works() {
    let mut state = loaded((0..17).map(|id| (id.to_string().into(), PART)));
    let offers = [(PART, ShareOffer { covered: 0..2_000, batches: vec![0..1_000, 1_000..2_000] })];
    let release_and_accept = [2, 1].repeat(1_000);
    for id in 0..17 {
        let ticket = request(&mut state, id, 0, &[]).unwrap().ticket;
        state.acquire(&ticket, &offers, AcquireAllowance::of(2_000, true), &mut turn());
        let expected = if id < 16 { Ok(()) } else { Err(Refusal::KafkaStorageError) };
        assert_eq!(request(&mut state, id, 1, &release_and_accept).unwrap().acks, [expected], "group {id}");
    }
    assert_eq!(request(&mut state, 16, 2, &[1]).unwrap().acks, [Ok(())]);
}
