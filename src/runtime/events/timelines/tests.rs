use oncelog_engine::Now;

use super::*;

fn begin(timelines: &TxnTimelines, number: u64, id: &str) {
    let producer = Producer { id: number.cast_signed(), epoch: 0 };
    timelines.record(&Event::Begun { number, id: id.into(), producer, now: Now::default() });
    let addition = TxnAddition::of_parts([PartitionId(1), PartitionId(2)]);
    timelines.record(&Event::Added { producer, addition, offsets: Box::default() });
}

fn commit(timelines: &TxnTimelines, number: u64) {
    let (outcome, cause) = (Outcome::Commit, EndCause::Client);
    let (decision_id, now) = (Some(number), Now::default());
    let decision = TxnDecision { number, decision_id, outcome, cause, partitions: 2, open_ms: 0, sealing_ms: 0, now };
    timelines.record(&Event::Decided { id: &"unused".into(), decision, named: &[] });
    timelines.record(&Event::Finished { number, decision_id: number, all_synced: true, now });
}

#[test]
fn an_open_transaction_outlives_any_number_of_later_ones() {
    let timelines = TxnTimelines::new(Clock::manual(0), usize::MAX);
    begin(&timelines, 0, "hangs");
    for number in 1..30_000 {
        begin(&timelines, number, "busy");
        commit(&timelines, number);
    }
    assert_eq!(timelines.newest(9, |txn| txn.id.as_str() == "hangs").len(), 1);
    let all = timelines.current();
    assert!((MAX_TRANSACTIONS..=MAX_TRANSACTIONS + 1).contains(&all.finished.len()));
    assert_eq!((all.running.len(), all.by_producer.len()), (1, 1));
}

#[test]
fn long_ids_stay_within_the_memory_whether_their_transactions_end_or_not() {
    let id = "x".repeat(30_000);
    for ends in [true, false] {
        let timelines = TxnTimelines::new(Clock::manual(0), 1 << 20);
        for number in 0..500 {
            begin(&timelines, number, &id);
            if ends {
                commit(&timelines, number);
            }
        }
        let all = timelines.current();
        let bytes: usize = all.finished.iter().chain(all.running.values()).map(|txn| txn.bytes()).sum();
        assert!(bytes.abs_diff(1 << 20) < 32_000, "{bytes}");
        assert_eq!(all.bytes, bytes);
    }
}

#[test]
fn fencings_are_bounded_and_a_repeated_one_is_kept_once() {
    for (id_bytes, producers, kept) in [(5, 2_000, MAX_FENCINGS), (32 << 10, 2_000, 8), (5, 3, 3)] {
        let timelines = TxnTimelines::new(Clock::manual(0), 0);
        let id = TransactionalId::from("x".repeat(id_bytes));
        for wall_ms in 0..2_000 {
            let (old, reason) = (Producer { id: wall_ms % producers, epoch: 0 }, FencingReason::StaleEpoch);
            timelines.add_fencing(PastFencing {
                wall_ms,
                id: id.clone(),
                reason,
                old,
                new: old,
                old_client: None,
                client: None,
                operator: None,
            });
        }
        let all = timelines.fencings(None);
        assert_eq!((all.len(), all[0].wall_ms), (kept, 1_999));
    }
}
