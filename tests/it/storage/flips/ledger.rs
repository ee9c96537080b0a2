//! Writes transactions, remembers what was acknowledged, and compares a broker's answers with that.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use oncelog_test_support::error_codes::{OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC_OR_PARTITION};

use super::{Dice, below};
use crate::raw::Client;
use crate::raw::admin::{offset_fetch_request, offset_fetched};
use crate::raw::batch::{Batch, Pid, Stored};
use crate::raw::data::{Appended, Fetched, Isolation, fetch_request, produce_request};
use crate::raw::txn::{Member, add_partitions_request, end_txn_request};

/// The last one is compacted.
const PARTS: [(&str, i32); 3] = [("plain", 0), ("plain", 1), ("table", 0)];
const IDS: [&str; 2] = ["one", "two"];

/// What clients have noticed of the damage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    Right,
    Error,
    /// The broker did not start.
    Refused,
}

#[derive(Default)]
struct Log {
    /// The key and value of each committed record.
    committed: BTreeMap<i64, (usize, String)>,
    /// The batches as they were before any damage or compaction.
    batches: BTreeMap<i64, Stored>,
    /// No offset below this one may be assigned again.
    end: i64,
    /// In how many bits a batch's leader epoch may differ from its original.
    epoch_bits: u32,
}

/// The partition, offset, key and value of each record of a transaction.
type Written = Vec<(usize, i64, usize, String)>;

pub(super) struct Ledger {
    logs: [Log; 3],
    owners: [Pid; 2],
    /// A fenced producer of the first id.
    zombie: Pid,
    sequences: BTreeMap<(usize, usize), i32>,
    open: [Written; 2],
    group_offset: i64,
    serial: usize,
}

impl Ledger {
    pub(super) fn new(client: &mut Client) -> Self {
        let configs = [
            ("internal.segment.bytes", "1500"),
            ("index.interval.bytes", "200"),
            ("retention.ms", "-1"),
            ("segment.ms", "9000000000000"),
            ("min.cleanable.dirty.ratio", "0"),
        ];
        assert_eq!(client.create_topic_with("plain", 2, &configs), 0);
        assert_eq!(client.create_topic_with("table", 1, &configs), 0);
        let (zombie, owners) = (client.owner(IDS[0]), IDS.map(|id| client.owner(id)));
        let (logs, sequences, open) = Default::default();
        Self { logs, owners, zombie, sequences, open, group_offset: -1, serial: 0 }
    }

    /// Interleaves the transactions of both producers, and ends them all.
    pub(super) fn write(&mut self, client: &mut Client, dice: &mut Dice) {
        for _ in 0..14 {
            let who = below(dice, 2);
            (0..PARTS.len()).for_each(|part| self.append(client, who, part, dice));
            if below(dice, 3) > 0 {
                self.end(client, who, below(dice, 3) > 0);
            }
        }
        (0..2).for_each(|who| self.end(client, who, true));
    }

    /// May leave a transaction open. Then it remembers all batches, and turns compaction on.
    pub(super) fn finish(&mut self, client: &mut Client, dice: &mut Dice) {
        if below(dice, 4) == 0 {
            (0..PARTS.len()).for_each(|part| self.append(client, 1, part, dice));
        }
        for (log, (topic, index)) in self.logs.iter_mut().zip(PARTS) {
            log.end = 0;
            while let batches @ [.., last] =
                &client.fetch(topic, index, log.end, Isolation::ReadUncommitted).batches()[..]
            {
                log.end = last.last_offset + 1;
                log.batches.extend(batches.iter().map(|batch| (batch.base_offset, batch.clone())));
            }
        }
        assert_eq!(client.set_topic("table", &[("cleanup.policy", "compact")]), 0);
    }

    fn batch(&mut self, mut batch: Batch, keys: &[usize]) -> (Batch, Vec<String>) {
        let values: Vec<_> = (0..keys.len()).map(|at| format!("cents={}", 1000 + self.serial + at)).collect();
        self.serial += keys.len();
        let record =
            |(key, value): (&usize, &String)| (Some(key.to_string().into_bytes()), Some(value.clone().into_bytes()));
        batch.records = keys.iter().zip(&values).map(record).collect();
        (batch, values)
    }

    fn append(&mut self, client: &mut Client, who: usize, part: usize, dice: &mut Dice) {
        let (id, owner, (topic, index)) = (IDS[who], self.owners[who], PARTS[part]);
        let keys: Vec<_> = (0..=below(dice, 3)).map(|_| below(dice, 20)).collect();
        let sequence = self.sequences.entry((who, part)).or_insert(0);
        let batch = Batch::transactional(owner, *sequence, 1);
        *sequence += i32::try_from(keys.len()).unwrap();
        let (batch, values) = self.batch(batch, &keys);
        assert_eq!(client.add_partitions(id, owner, &[(topic, index)]), [0]);
        let appended = client.produce(topic, index, Some(id), &batch);
        assert_eq!(appended.code, 0);
        let records = (appended.base_offset..).zip(keys).zip(values);
        self.open[who].extend(records.map(|((offset, key), value)| (part, offset, key, value)));
    }

    fn end(&mut self, client: &mut Client, who: usize, commit: bool) {
        let (id, owner) = (IDS[who], self.owners[who]);
        let offset = i64::try_from(self.serial).unwrap();
        assert_eq!(client.add_offsets(id, owner, "group"), 0);
        assert_eq!(client.txn_offset_commit(id, owner, "group", &Member::default(), ("plain", 0, offset)), 0);
        client.end_txn_surely(id, owner, commit);
        if commit {
            self.group_offset = offset;
            self.commit(who);
        }
        self.open[who].clear();
    }

    fn commit(&mut self, who: usize) {
        for (part, offset, key, value) in std::mem::take(&mut self.open[who]) {
            self.logs[part].committed.insert(offset, (key, value));
        }
    }

    /// Panics on any wrong answer.
    pub(super) fn check(&mut self, address: SocketAddr) -> Outcome {
        let mut is_right = self.end_open_txn(address).is_some() & self.check_coordinator(address).is_some();
        for (part, name) in PARTS.iter().enumerate() {
            let (missing, is_complete) = self.consume(address, part);
            assert_eq!(missing, BTreeSet::new(), "a silent gap in {:?}", name);
            is_right &= is_complete & self.append_plain(address, part).is_some();
        }
        if is_right { Outcome::Right } else { Outcome::Error }
    }

    /// Without a backup, a repair cannot always tell whether `leader-epoch-checkpoint` or a batch has the flipped bit.
    pub(super) fn allow_flipped_epoch(&mut self) {
        self.logs.iter_mut().for_each(|log| log.epoch_bits = 1);
    }

    /// Everything must work again, and at most `lost_batches` may be missing.
    pub(super) fn check_repaired(&mut self, address: SocketAddr, lost_batches: usize) {
        assert!(self.end_open_txn(address).and(self.check_coordinator(address)).is_some(), "the coordinator refuses");
        let mut lost = BTreeSet::new();
        for (part, name) in PARTS.iter().enumerate() {
            assert!(self.append_plain(address, part).is_some(), "{name:?} refuses records");
            let (missing, is_complete) = self.consume(address, part);
            assert!(is_complete, "{name:?} cannot be read");
            let batch_of = |offset: i64| self.logs[part].batches.range(..=offset).next_back().map(|(base, _)| *base);
            lost.extend(missing.into_iter().map(|offset| (part, batch_of(offset))));
        }
        assert!(lost.len() <= lost_batches, "these batches are lost: {lost:?}");
    }

    fn end_open_txn(&mut self, address: SocketAddr) -> Option<()> {
        if !self.open[1].is_empty() {
            let request = end_txn_request(IDS[1], self.owners[1], true);
            (Client::try_connect(address).ok()?.try_call(3, &request).ok()?.error_code == 0).then_some(())?;
            self.commit(1);
        }
        Some(())
    }

    fn check_coordinator(&self, address: SocketAddr) -> Option<()> {
        let mut client = Client::try_connect(address).ok()?;
        let added = client.try_call(3, &add_partitions_request(IDS[0], self.zombie, &[PARTS[0]])).ok()?;
        let code = added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code;
        assert_ne!(code, 0, "the zombie may write");
        let (code, offset) =
            offset_fetched(&client.try_call(8, &offset_fetch_request("group", "plain", 0, true)).ok()?);
        (code == 0).then(|| assert_eq!(offset, self.group_offset, "the group's offset"))
    }

    fn append_plain(&mut self, address: SocketAddr, part: usize) -> Option<()> {
        let (key, (topic, index)) = (100 + self.serial, PARTS[part]);
        let (batch, mut values) = self.batch(Batch::plain(1), &[key]);
        let request = produce_request(topic, index, None, batch.bytes());
        let appended = Appended::of(&Client::try_connect(address).ok()?.try_call(9, &request).ok()?);
        let log = &mut self.logs[part];
        (appended.code == 0).then(|| {
            assert!(appended.base_offset >= log.end, "offset {} of {topic}-{index} is reused", appended.base_offset);
            log.end = appended.base_offset + 1;
            log.committed.insert(appended.base_offset, (key, values.remove(0)));
        })
    }

    /// Reads a partition as a read_committed consumer. Returns the offsets of the committed records that it passed without
    /// getting them, and whether it met no error.
    fn consume(&self, address: SocketAddr, part: usize) -> (BTreeSet<i64>, bool) {
        let (log, (topic, index)) = (&self.logs[part], PARTS[part]);
        let latest: BTreeMap<_, _> = log.committed.iter().map(|(offset, (key, _))| (key, *offset)).collect();
        let mut missing: BTreeSet<_> = log.committed.keys().copied().collect();
        missing.retain(|offset| topic == "plain" || latest.values().any(|latest| latest == offset));
        let undecided = || self.open[1].iter().filter(|written| written.0 == part);
        let (mut client, mut from, mut retries) = (Client::try_connect(address).ok(), 0, 0..100);
        loop {
            let request = fetch_request(topic, index, from, Isolation::ReadCommitted);
            let fetched =
                client.as_mut().and_then(|client| client.try_call(12, &request).ok()).map(|it| Fetched::of(&it));
            let code = fetched.as_ref().map(|fetched| fetched.code);
            // These make a consumer move on, or wait for a topic that it takes to be absent.
            assert!(
                ![Some(OFFSET_OUT_OF_RANGE), Some(UNKNOWN_TOPIC_OR_PARTITION)].contains(&code),
                "{topic}-{index} at {from}: {code:?}"
            );
            let Some(fetched) = fetched.filter(|fetched| fetched.code == 0) else {
                missing.retain(|offset| *offset < from);
                return (missing, false);
            };
            log.assert_unchanged(&fetched);
            for (offset, value) in fetched.shown(Isolation::ReadCommitted) {
                let unanswered = undecided().find(|written| written.1 == offset);
                let written = log.committed.get(&offset).map(|(_, value)| value).or(unanswered.map(|it| &it.3));
                assert_eq!(Some(&value), written, "offset {offset} of {topic}-{index}");
                // A commit can take effect without an answer, and compaction then removes what it has replaced.
                if let Some((_, _, key, _)) = unanswered.filter(|_| topic != "plain") {
                    missing.retain(|earlier| log.committed[earlier].0 != *key);
                }
                missing.remove(&offset);
            }
            let Some(last) = fetched.batches().last().map(|batch| batch.last_offset) else {
                // A Fetch that overlaps a swap of compaction gets no records.
                if from < fetched.last_stable && retries.next().is_some() {
                    continue;
                }
                missing.retain(|offset| undecided().next().is_none_or(|first| *offset < first.1));
                return (missing, true);
            };
            assert!(last >= from, "{topic}-{index} goes back from {from} to {last}");
            from = last + 1;
        }
    }
}

impl Log {
    /// A right checksum and the fields that it leaves out cover every byte of a batch.
    fn assert_unchanged(&self, fetched: &Fetched) {
        let mut rest = &fetched.records[..];
        for batch in fetched.batches() {
            let field = |at: usize| u32::from_be_bytes(rest[at..at + 4].try_into().unwrap());
            let (bytes, after) = rest.split_at(12 + usize::try_from(field(8)).unwrap());
            assert_eq!((bytes[16], field(17)), (2, crc32c::crc32c(&bytes[21..])), "the batch at {}", batch.base_offset);
            let is_old = self.batches.last_key_value().is_some_and(|(_, last)| batch.base_offset <= last.last_offset);
            if is_old && (batch.marker.is_some() || !batch.records.is_empty()) {
                let fields = |it: &Stored| (it.last_offset, it.producer, it.marker);
                let original = self.batches.get(&batch.base_offset);
                assert_eq!(Some(fields(&batch)), original.map(fields), "the batch at {}", batch.base_offset);
                let bits = (batch.leader_epoch ^ original.unwrap().leader_epoch).count_ones();
                assert!(bits <= self.epoch_bits, "the leader epoch of the batch at {}", batch.base_offset);
            }
            rest = after;
        }
    }
}
