//! Tracking of the client that uses a transactional id.

use super::*;
use crate::coordinator::clients::{ClientRowState, TxnClient};

fn client(name: &str, port: u16) -> Arc<TxnClient> {
    Arc::new(TxnClient::new(Some(name), format!("10.0.0.1:{port}")))
}

/// Counts the client rows that this turn has changed.
fn stored(bench: &Bench) -> usize {
    bench.coordinator.rows().changes().filter(|(key, _)| matches!(key, RowKey::Client(_))).count()
}

#[test]
fn a_client_is_stored_with_the_next_commit_that_is_made_anyway() {
    let mut bench = Bench::new();
    let (id, a) = (TransactionalId::from("a"), client("a", 1));
    let owner = bench.init("a");
    bench.coordinator.record_client(&id, &a, now(1));
    assert!(bench.coordinator.rows().is_empty(), "no commit is made for it");
    bench.coordinator.commit();
    let parts = TxnAddition::of_parts([P]);
    bench.coordinator.add_to_txn(TxnClaim { id: &id, producer: owner }, &parts, now(2)).unwrap();
    bench.coordinator.record_client(&id, &a, now(2));
    assert_eq!(stored(&bench), 1, "the first partition's commit takes it along");
    bench.coordinator.commit();
    bench.coordinator.add_to_txn(TxnClaim { id: &id, producer: owner }, &TxnAddition::of_parts([Q]), now(3)).unwrap();
    bench.coordinator.record_client(&id, &a, now(3));
    assert_eq!(stored(&bench), 0, "nothing is new but the time");
    bench.coordinator.discard();
    let seen = bench.coordinator.client_of(&id).map(|known| known.seen_wall_ms);
    assert_eq!(seen, Some(now(3).wall_ms), "the client was there, even if its request was refused");
}

#[test]
fn the_previous_client_is_kept_until_the_next_takeover() {
    let mut bench = Bench::new();
    let id = TransactionalId::from("a");
    bench.init("a");
    let mut take = |client: &Arc<TxnClient>, ms| {
        let before = bench
            .coordinator
            .record_takeover(&id, client, &|_| false, now(ms))
            .map(|before| before.client.address.clone());
        bench.coordinator.commit();
        let taken = bench.coordinator.client_of(&id).and_then(|known| known.takeover.clone());
        (before, taken.map(|taken| (taken.from.address.clone(), taken.at_wall_ms - now(0).wall_ms)))
    };
    let at = |port: u16| format!("10.0.0.1:{port}");
    assert_eq!(take(&client("a", 1), 1), (None, None));
    assert_eq!(take(&client("a", 1), 2), (None, None), "the same connection");
    assert_eq!(take(&client("a", 2), 3), (Some(at(1)), None), "a reconnect is no takeover");
    assert_eq!(take(&client("b", 3), 4), (Some(at(2)), Some((at(2), 4))));
    assert_eq!(take(&client("b", 4), 5), (Some(at(3)), Some((at(2), 4))), "the last takeover is kept");
    bench.coordinator.record_fenced(&id);
    assert_eq!(
        bench.coordinator.client_of(&id).map(|known| (known.owns_id, known.row_state)),
        Some((false, ClientRowState::InMemory))
    );
}

#[test]
fn a_client_expires_with_its_id() {
    let mut bench = Bench::new();
    let id = TransactionalId::from("a");
    bench.init("a");
    bench.coordinator.record_client(&id, &client("a", 1), now(1));
    bench.coordinator.commit();
    assert_eq!(bench.coordinator.expire_ids(0, now(10)), std::slice::from_ref(&id));
    assert_eq!(stored(&bench), 1, "its row is removed");
    bench.coordinator.commit();
    assert_eq!(bench.coordinator.client_of(&id), None);
}
