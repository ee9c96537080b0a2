//! Plays random services against the ledger, with crashes that go back to its checkpoint, and with too little room.

use oncelog_engine::SortedMap;
use oncelog_engine::dice::{self, Dice};

use super::*;

const ROUND_MS: i64 = 10;
const WITHIN_MS: i64 = 30;
const ROOMY: usize = 10_000;

/// Partition 0 has the results, and partition 1 the inputs.
#[derive(Default)]
struct World {
    logs: [Vec<(u64, RecordRole)>; 2],
    committed: usize,
    /// The inputs below it have had their results made, which may be on their way.
    processed: usize,
    in_flight: Vec<(i64, u64)>,
    now_ms: i64,
    missing: u64,
    extra: u64,
}

#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are drawn independently")]
struct Traits {
    expect: ExpectedResults,
    is_faulty: bool,
    repeats_ids: bool,
    most_ids: usize,
    stored_ids: usize,
}

impl World {
    /// Results come long before their offsets, or up to `WITHIN_MS` after them.
    fn work(&mut self, traits: Traits, dice: &mut Dice) {
        for _ in 0..dice.roll(12) {
            let id = if traits.repeats_ids { dice.roll(4) } else { dice.draw() };
            self.logs[1].push((id, if dice.once_in(6) { RecordRole::Exempt } else { RecordRole::Input }));
        }
        let end = self.logs[1].len().min(self.processed + dice.index(14));
        for (id, role) in self.logs[1][self.processed..end].iter().copied() {
            let mut results = match (role, traits.expect) {
                (RecordRole::Exempt, _) | (_, ExpectedResults::AtMostOne) => dice.roll(2),
                (_, ExpectedResults::Some) => 1 + dice.roll(3),
                (_, ExpectedResults::One) => 1,
            };
            match dice.roll(if traits.is_faulty && role == RecordRole::Input { 12 } else { 1 }) {
                1 if traits.expect != ExpectedResults::AtMostOne => {
                    results = 0;
                    self.missing += 1;
                }
                2 if traits.expect != ExpectedResults::Some => {
                    results = 2;
                    self.extra += 1;
                }
                _ => {}
            }
            self.in_flight.extend((0..results).map(|_| (self.now_ms + dice.pick(&[0, 0, WITHIN_MS]), id)));
        }
        self.processed = end;
        if dice.once_in(3) {
            self.committed = end;
        }
    }

    fn round(&mut self, mut ledger: AuditLedger, traits: Traits, has_waiting: bool) -> AuditLedger {
        self.now_ms += ROUND_MS;
        let now_ms = self.now_ms;
        let landed = self.in_flight.extract_if(.., |(at_ms, _)| *at_ms <= now_ms);
        self.logs[0].extend(landed.map(|(_, id)| (id, RecordRole::Result)));
        let [results, inputs] = self.logs.each_ref().map(|log| log.len() as Offset);
        let ends = [(results, results), (self.committed as Offset, inputs)];
        let has_older = ledger.needs_older_results(now_ms - WITHIN_MS);
        let mut tallies = Vec::new();
        for (partition, log) in self.logs.iter().enumerate() {
            let from = if has_older && partition == 0 { 0 } else { ledger.partitions[partition].position };
            let read = from..if has_waiting { ends[partition].1 } else { ends[partition].0 };
            let new = (0..).zip(log).filter(|(offset, _)| read.contains(offset));
            tallies.extend(new.map(|(offset, (id, role))| (*id, *role, Tally { partition, offset, role: *role })));
        }
        tallies.sort();
        let Traits { expect, most_ids, .. } = traits;
        let mut round = ledger.begin_round(RoundTerms {
            expect,
            within_ms: WITHIN_MS,
            now_ms,
            ends: &ends,
            has_waiting,
            has_older,
            most_ids,
        });
        tallies.into_iter().for_each(|(id, _, tally)| round.add(id, tally));
        ledger = round.finish();
        assert!(ledger.ids.len() <= most_ids);
        ledger
    }
}

fn new_ledger() -> AuditLedger {
    let partition = |side| LedgerPartition {
        side,
        topic: String::new(),
        topic_id: String::new(),
        last_found: None,
        index: 0,
        position: 0,
        owed_from: 0,
        safe_from: 0,
    };
    AuditLedger::new([0; 16], [AuditSide::Results, AuditSide::Inputs].map(partition).into())
}

fn totals(ledger: &AuditLedger) -> [u64; 2] {
    [FindingVerdict::Missing, FindingVerdict::Extra].map(|verdict| ledger.total(verdict))
}

#[test]
fn no_finding_is_false_and_with_room_none_is_left_out() {
    let mut found: SortedMap<bool, u64> = SortedMap::new();
    for seed in dice::seeds(400) {
        let mut dice = Dice::new(seed);
        let most_ids = dice.pick(&[8, 40, ROOMY]);
        let is_faulty = dice.once_in(2);
        let traits = Traits {
            expect: dice.pick(&[
                ExpectedResults::One,
                ExpectedResults::One,
                ExpectedResults::Some,
                ExpectedResults::AtMostOne,
            ]),
            is_faulty,
            repeats_ids: !is_faulty && dice.once_in(2),
            most_ids,
            stored_ids: dice.pick(&[4, most_ids]),
        };
        let (mut world, mut ledger) = (World::default(), new_ledger());
        let mut stored = serde_json::to_string(&ledger).unwrap();
        for round in 0..60 {
            match round {
                ..40 => world.work(traits, &mut dice),
                _ => world.committed = world.processed,
            }
            ledger = world.round(ledger, traits, round >= 50 || dice.once_in(2));
            let [missing, extra] = totals(&ledger);
            assert!(
                missing <= world.missing && extra <= world.extra,
                "seed {seed}, round {round}, {traits:?}: {ledger:?}"
            );
            if !dice.once_in(4) {
                let checkpoint = ledger.checkpoint(traits.stored_ids, traits.expect, WITHIN_MS);
                assert_eq!(totals(&checkpoint), [missing, extra], "seed {seed}");
                stored = serde_json::to_string(&checkpoint).unwrap();
            }
            if round < 45 && dice.once_in(8) {
                ledger = serde_json::from_str(&stored).unwrap();
            }
        }
        let has_room = traits.stored_ids == ROOMY;
        assert!(!has_room || totals(&ledger) == [world.missing, world.extra], "seed {seed}, {traits:?}: {ledger:?}");
        let is_honest = ledger.unchecked > 0 || totals(&ledger)[0] == world.missing;
        assert!(is_honest, "seed {seed}, {traits:?}: a loss is passed over in silence");
        *found.entry(has_room).or_default() += totals(&ledger).iter().sum::<u64>();
    }
    assert!(found.values().all(|count| *count > 100), "too little is found: {found:?}");
}

#[test]
fn findings_beyond_the_room_are_counted_and_their_copies_end_them() {
    let traits =
        Traits { expect: ExpectedResults::One, is_faulty: true, repeats_ids: false, most_ids: 40, stored_ids: 4 };
    let (mut world, mut ledger) = (World::default(), new_ledger());
    let mut pass = |ledger: AuditLedger, ids: std::ops::Range<u64>, role| {
        world.logs[1].extend(ids.clone().map(|id| (id, role)));
        world.logs[0].extend(ids.filter(|_| role == RecordRole::Copy).map(|id| (id, RecordRole::Result)));
        world.committed = world.logs[1].len();
        (0..5).fold(ledger, |ledger, _| world.round(ledger, traits, true))
    };
    ledger = pass(ledger, 0..30, RecordRole::Input).checkpoint(traits.stored_ids, traits.expect, 0);
    assert_eq!((totals(&ledger), ledger.findings(50).len()), ([30, 0], 4));
    ledger = pass(ledger, 0..29, RecordRole::Copy);
    assert_eq!(totals(&ledger), [1, 0]);
    ledger.accept(Some(0), &|_, _| false);
    assert_eq!(totals(&ledger), [1, 0], "the finding is later than the acceptance");
    ledger.accept(Some(1_000), &|_, _| false);
    assert_eq!(totals(&pass(ledger, 29..30, RecordRole::Copy)), [0, 0]);
}
