//! How long, and within how much memory, timed-out transactions are kept.

use super::*;
use crate::txn::lost::{AbortedBy, LostCommitStage, ReplayRefusal, TxnRecordRange, replay_id};

type GroupOffset = (&'static str, PartitionId, Offset);

impl Bench {
    /// Lets a transaction with records at offsets 3 to 9 time out.
    fn time_out(&mut self, id: &str) -> Producer {
        self.time_out_with(id, &[])
    }

    fn time_out_with(&mut self, id: &str, offsets: &[GroupOffset]) -> Producer {
        let producer = self.init(id);
        let number = self.add(id, producer, &[P], &[]);
        for &(group, part, offset) in offsets {
            self.add(id, producer, &[], &[group]);
            self.stage(id, producer, group, (part, offset));
        }
        self.time_out_open(id, number);
        producer
    }

    fn time_out_open(&mut self, id: &str, number: u64) {
        let before = self.coordinator.txn(&id.into()).unwrap().clone();
        self.decide_with(id, number, Outcome::Abort, EndCause::Timeout, &SortedMap::from([(P, Some(10))]));
        let records = |_| TxnRecordRange::Between { first: 3, last: 9 };
        self.coordinator.keep_unfinished(
            &id.into(),
            &before,
            LostCommitStage::Aborted(AbortedBy::Timeout),
            &records,
            now(self.ms),
        );
        self.coordinator.commit();
    }

    fn commit_late(&mut self, id: &str, producer: Producer) -> bool {
        let lost = self.coordinator.note_refused_commit(TxnClaim { id: &id.into(), producer }, now(self.ms));
        self.coordinator.commit();
        lost.is_some()
    }

    fn kept(&self) -> String {
        self.coordinator.all_unfinished().map(|kept| kept.txn.id.to_string()).collect()
    }
}

#[test]
fn at_the_limit_the_oldest_makes_room_unless_its_commit_is_lost() {
    let mut bench = Bench::new();
    let first = bench.time_out("a");
    let each = bench.coordinator.unfinished_bytes();
    bench.coordinator.limits.state_bytes = 16 * 3 * each;
    assert!(bench.commit_late("a", first));
    let [second, third, fourth] = ["b", "c", "d"].map(|id| bench.time_out(id));
    assert_eq!(bench.kept(), "acd", "T-620");
    assert!(!bench.commit_late("b", second));
    assert!(bench.commit_late("c", third) && bench.commit_late("d", fourth));
    bench.time_out("e");
    assert_eq!((bench.kept().as_str(), bench.coordinator.unfinished_bytes()), ("acd", 3 * each));
}

#[test]
fn a_transaction_that_lacks_records_is_not_kept_for_a_replay() {
    let mut bench = Bench::new();
    let producer = bench.init("a");
    let number = bench.add("a", producer, &[P], &[]);
    bench.coordinator.forbid_commit(&"a".into(), number);
    bench.time_out_open("a", number);
    assert!(!bench.commit_late("a", producer), "T-352a");
}

#[test]
fn a_commit_must_name_the_id_and_the_epoch() {
    let mut bench = Bench::new();
    let producer = bench.time_out("a");
    assert!(!bench.commit_late("b", producer));
    assert!(!bench.commit_late("a", Producer { epoch: producer.epoch + 1, ..producer }));
    assert!(bench.commit_late("a", producer), "T-621");
}

#[test]
fn it_is_kept_while_any_record_exists_or_it_is_young() {
    for (log_start, age_ms, kept) in [(9, 5_000, "a"), (10, 999, "a"), (10, 1_000, "")] {
        let mut bench = Bench::new();
        bench.time_out("a");
        let row = *bench.coordinator.part(P).unwrap();
        bench.coordinator.put_part(P, rows::PartitionRow { log_start, ..row });
        bench.coordinator.expire_unfinished(1_000, now(age_ms));
        assert_eq!(bench.kept(), kept, "T-620: the log starts at {log_start} after {age_ms} ms");
    }
}

#[test]
fn what_a_restore_has_aborted_is_never_replayed() {
    let mut bench = Bench::new();
    let producer = bench.init("a");
    bench.add("a", producer, &[P], &[]);
    bench.coordinator.replace_producer(&"a".into(), now(0)).unwrap();
    assert!(!bench.commit_late("a", producer));
    assert!(bench.coordinator.was_aborted_by_restore(TxnClaim { id: &"a".into(), producer }));
    let kept = bench.coordinator.all_unfinished().next().unwrap();
    assert_eq!(kept.txn.check_replay(true), Err(ReplayRefusal::Restored), "T-622");
}

#[test]
fn a_lost_commit_with_offsets_makes_room() {
    let mut bench = Bench::new();
    let producer = bench.time_out_with("a", &[("g", P, 5)]);
    assert!(bench.commit_late("a", producer));
    bench.coordinator.limits.state_bytes = 16 * 2 * bench.coordinator.unfinished_bytes();
    for id in ["b", "c"] {
        let producer = bench.time_out(id);
        assert!(bench.commit_late(id, producer));
    }
    assert_eq!(bench.kept(), "bc", "T-620");
}

#[test]
fn a_dismissal_and_a_replay_exclude_each_other() {
    for has_begun in [false, true] {
        let mut bench = Bench::new();
        let lost = bench.time_out("a");
        assert!(bench.commit_late("a", lost));
        let number = bench.coordinator.all_unfinished().next().unwrap().number;
        let id = replay_id(number);
        let producer = bench.init(id.as_str());
        let add = |bench: &mut Bench| {
            bench.coordinator.add_to_txn(TxnClaim { id: &id, producer }, &TxnAddition::of_parts([P]), now(0)).map(drop)
        };
        if has_begun {
            assert_eq!(add(&mut bench), Ok(()));
            assert_eq!(bench.coordinator.dismiss_lost_commit(number), Err(Refusal::ConcurrentTransactions));
        } else {
            assert_eq!(bench.coordinator.dismiss_lost_commit(number), Ok(()));
            assert_eq!(add(&mut bench), Err(Refusal::InvalidTxnState), "T-623");
        }
    }
}

#[test]
fn it_goes_when_its_groups_have_committed_its_offsets() {
    const FIVE: GroupOffset = ("g", P, 5);
    for (what, before, staged, after, kept) in [
        ("the same offset", &[][..], &[FIVE][..], &[FIVE][..], ""),
        ("further, in steps", &[], &[FIVE], &[("g", P, 2), ("g", P, 8)], ""),
        ("two groups", &[], &[FIVE, ("h", Q, 1)], &[("h", Q, 1), FIVE], ""),
        ("a partition without new input", &[("g", Q, 1)], &[FIVE, ("g", Q, 1)], &[FIVE], ""),
        ("not far enough", &[], &[FIVE], &[("g", P, 4)], "a"),
        ("one of two partitions", &[], &[FIVE, ("g", Q, 1)], &[FIVE], "a"),
        ("another group", &[], &[FIVE], &[("h", P, 5)], "a"),
        ("it had gone back to old input", &[("g", P, 9)], &[FIVE], &[], "a"),
        ("no offsets", &[], &[], &[FIVE], "a"),
    ] {
        let mut bench = Bench::new();
        before.iter().for_each(|&(group, part, offset)| bench.plain(group, part, offset));
        let producer = bench.time_out_with("a", staged);
        after.iter().for_each(|&(group, part, offset)| bench.plain(group, part, offset));
        assert_eq!(bench.commit_late("a", producer), kept == "a", "T-624: {what}");
        bench.coordinator.expire_unfinished(1_000, now(0));
        assert_eq!(bench.kept(), kept, "T-624: {what}");
    }
}

/// The ids in upper case carry offsets, and there is room for three transactions.
#[test]
fn those_with_offsets_give_way_first_and_without_a_warning() {
    for (ids, kept, warned_of) in
        [("aBCDE", "aDE", None), ("aBcd", "acd", None), ("abcD", "abc", None), ("aBcde", "cde", Some("a"))]
    {
        let mut bench = Bench::new();
        bench.coordinator.limits.state_bytes = 16 * 1_700;
        for id in ids.chars() {
            bench.time_out_with(&id.to_string(), if id.is_uppercase() { &[("g", P, 5)] } else { &[] });
        }
        let warning = bench.coordinator.take_reached_limit().map(|(_, id)| id);
        assert_eq!((bench.kept().as_str(), warning.as_deref()), (kept, warned_of), "T-620: {ids}");
    }
}

#[test]
fn compaction_removes_its_records_like_retention() {
    for (part, clean_end, age_ms, kept) in
        [(P, 10, 1_000, ""), (P, 9, 5_000, "a"), (P, 10, 999, "a"), (Q, 10, 5_000, "a")]
    {
        let mut bench = Bench::new();
        bench.time_out("a");
        bench.coordinator.note_clean_ends(vec![(part, clean_end)]);
        bench.coordinator.expire_unfinished(1_000, now(age_ms));
        assert_eq!(bench.kept(), kept, "T-620: {part:?} is compacted up to {clean_end} after {age_ms} ms");
    }
}
