use super::*;
use crate::engine::Outcome;
use crate::engine::txn::end::EndCause;

fn begin(history: &History, number: u64, id: &str) {
    let producer = Producer { id: number.cast_signed(), epoch: 0 };
    history.begun(number, id.into(), producer, 0);
    history.added(producer.id, &Addition::Parts([PartitionId(1), PartitionId(2)].into()), 0);
}

fn commit(history: &History, number: u64) {
    let (outcome, cause) = (Outcome::Commit, EndCause::Client);
    history.note(&Moment::Decided { number, debt: Some(number), outcome, cause, places: &[], partitions: 2 });
    history.note(&Moment::Finished { debt: number });
}

#[test]
fn an_open_transaction_outlives_any_number_of_later_ones() {
    let history = History::new(Clock::manual(0), usize::MAX);
    begin(&history, 0, "hangs");
    for number in 1..30_000 {
        begin(&history, number, "busy");
        commit(&history, number);
    }
    assert_eq!(history.timelines(9, |own| own.id.as_str() == "hangs").len(), 1);
    let all = history.current();
    assert!((TRANSACTIONS..=TRANSACTIONS + 1).contains(&all.finished.len()));
    assert_eq!((all.running.len(), all.by_producer.len(), all.by_decision.len()), (1, 1, 0));
}

#[test]
fn long_ids_stay_within_the_memory_whether_their_transactions_end_or_not() {
    let id = "x".repeat(30_000);
    for ends in [true, false] {
        let history = History::new(Clock::manual(0), 1 << 20);
        for number in 0..500 {
            begin(&history, number, &id);
            if ends {
                commit(&history, number);
            }
        }
        let all = history.current();
        let bytes: usize = all.finished.iter().chain(all.running.values()).map(|own| own.bytes()).sum();
        assert!(bytes.abs_diff(1 << 20) < 32_000, "{bytes}");
        assert_eq!(all.bytes, bytes);
    }
}

#[test]
fn fencings_are_bounded_and_a_repeated_one_is_kept_once() {
    for (id_bytes, producers, kept) in [(5, 2_000, FENCINGS), (32 << 10, 2_000, 8), (5, 3, 3)] {
        let history = History::new(Clock::manual(0), 0);
        let id = TransactionalId::from("x".repeat(id_bytes));
        for wall_ms in 0..2_000 {
            let (old, reason) = (Producer { id: wall_ms % producers, epoch: 0 }, FencingReason::StaleEpoch);
            history.add_fencing(PastFencing {
                wall_ms,
                id: id.clone(),
                reason,
                old,
                new: old,
                client: None,
                operator: None,
            });
        }
        let all = history.fencings(None);
        assert_eq!((all.len(), all[0].wall_ms), (kept, 1_999));
    }
}
