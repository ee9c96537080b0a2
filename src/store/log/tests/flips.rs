//! A read returns the bytes that were written or fails, whatever bit of whatever file has changed.

use super::compact::{Act, Compacted};
use super::*;
use crate::disk::Disk;
use crate::faults::{DiskFault, DiskFaultRule, Operation};

/// The logs to damage, with the offset of each of their batches.
struct Sample {
    disk: MemDisk,
    point: Option<RecoveryPoint>,
    batches: Vec<Vec<u8>>,
    aborted: Vec<(i64, Offset)>,
    end: Offset,
}

impl Sample {
    fn of(mut rig: Rig) -> Self {
        rig.log.close_time_index();
        rig.write_recovery_point();
        let (reader, end) = (rig.log.reader(), rig.log.next_offset());
        let aborted = reader.aborted(0, end, ReadMode::Block).unwrap().unwrap();
        let logs = paths(&rig.disk, ".log").into_iter().flat_map(|path| rig.disk.content(&path).unwrap());
        Self { batches: split(&logs.collect::<Vec<_>>()), disk: rig.disk, point: rig.point, aborted, end }
    }

    /// Transactions in three segments and two leader epochs.
    fn plain() -> Self {
        let mut rig = Rig::new();
        busy(&mut rig, 30, 3);
        rig.epoch = 3;
        busy(&mut rig, 30, 4);
        Self::of(rig)
    }

    /// A compacted segment with gaps of many widths, and an active one.
    fn compacted() -> Self {
        let mut log = Compacted::on(Rig::new());
        for key in [1, 2, 1, 1, 3, 1, 1, 1, 1, 4, 1, 1, 1, 5, 7, 1] {
            log.play(&Act::Write(None, 0, vec![(key, true)]));
        }
        [Act::Roll, Act::Compact(1 << 16), Act::Write(None, 0, vec![(8, true)])].iter().for_each(|act| log.play(act));
        assert_eq!(paths(&log.rig.disk, ".gaps").len(), 1);
        Self::of(log.rig)
    }

    fn facts(&self) -> LogFacts<'static> {
        clean_facts(self.point)
    }

    /// Opens a copy, and calls `change` before that or after it. A damaged log is opened up to its damage.
    fn changed(&self, when: When, change: impl Fn(&MemDisk)) -> (LogReader, Offset) {
        let disk = self.disk.killed();
        if when == When::Stopped {
            change(&disk);
        }
        let opened = match open(&disk, self.facts()) {
            Ok((log, ..)) => (log.reader(), self.end),
            Err(error) => {
                assert!(matches!(error, StoreError::Damaged(_)), "{error}");
                let (disk, dir) = (Arc::new(disk.clone()), Path::new(DIR));
                let salvaged = Log::open_damaged(disk, dir, SETTINGS, self.facts(), &mut State::new()).unwrap();
                (salvaged.reader, salvaged.end)
            }
        };
        if when == When::Running {
            opened.0.close_sealed_files();
            change(&disk);
        }
        opened
    }

    /// The batches that a read from `from` must begin with.
    fn from(&self, from: Offset) -> Vec<u8> {
        self.batches
            .iter()
            .filter(|batch| BatchHeader::read(batch).unwrap().last_offset() >= from)
            .flatten()
            .copied()
            .collect()
    }

    /// Calls `check` for some bits of each batch, with the offsets of that batch. They include all that no checksum covers.
    fn each_batch_flip(&self, mut check: impl FnMut(&dyn Fn(&MemDisk), BatchHeader, String)) {
        for path in paths(&self.disk, ".log") {
            let mut pos = 0;
            for batch in split(&self.disk.content(&path).unwrap()) {
                let header = BatchHeader::read(&batch).unwrap();
                let turn = usize::try_from(header.base_offset).unwrap();
                // The low bits of a number give the values that look most plausible.
                let low = [7, 11, 15, 26, 60].into_iter().flat_map(|byte| byte * 8..byte * 8 + 4);
                for bit in low.chain((turn % 61..batch.len() * 8).step_by(61)) {
                    let what = format!("{}, batch at {}, bit {bit}", path.display(), header.base_offset);
                    check(&|disk| flip(disk, &path, pos * 8 + bit), header, what);
                }
                pos += batch.len();
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum When {
    Stopped,
    Running,
}

fn paths(disk: &MemDisk, suffix: &str) -> Vec<std::path::PathBuf> {
    let names = disk.list(Path::new(DIR)).unwrap();
    names.iter().filter(|name| name.ends_with(suffix)).map(|name| Path::new(DIR).join(name)).collect()
}

fn flip(disk: &MemDisk, path: &Path, bit: usize) {
    disk.damage(path, |bytes| bytes[bit / 8] ^= 1 << (bit % 8)).unwrap();
}

/// Reads up to `end`, and returns the bytes and whether damage ended the reads.
fn consume(reader: &LogReader, mut from: Offset, end: Offset) -> (Vec<u8>, bool) {
    let mut all = Vec::new();
    while from < end {
        match reader.read(&request(from, end)) {
            Ok(ReadOutcome::Bytes { bytes, next_offset }) if next_offset > from => {
                all.extend(bytes);
                from = next_offset;
            }
            Err(StoreError::Damaged(_)) => return (all, true),
            other => panic!("at {from}: {other:?}"),
        }
    }
    (all, false)
}

fn scrub(mut scrub: SegmentScrub) -> Result<u64, StoreError> {
    std::iter::from_fn(|| scrub.step(500).transpose()).sum()
}

#[test]
fn a_consumer_gets_the_batches_before_a_flipped_bit_and_then_an_error() {
    for sample in [Sample::plain(), Sample::compacted()] {
        let all = sample.from(0);
        sample.each_batch_flip(|change, header, what| {
            let when = [When::Stopped, When::Running][what.len() % 2];
            let (reader, end) = sample.changed(when, change);
            let (bytes, has_failed) = consume(&reader, 0, end);
            assert!(has_failed || end < sample.end, "{what}, {when:?}");
            assert!(bytes == all[..all.len() - sample.from(header.base_offset).len()], "{what}, {when:?}");
        });
    }
}

#[test]
fn a_consumer_that_seeks_near_a_flipped_bit_gets_no_wrong_batch_and_no_gap() {
    for sample in [Sample::plain(), Sample::compacted()] {
        sample.each_batch_flip(|change, header, what| {
            let (reader, end) = sample.changed(When::Running, change);
            for from in
                [header.base_offset, header.last_offset(), header.next_offset()].into_iter().filter(|it| *it < end)
            {
                match reader.read(&LogRead { max_bytes: 1, ..request(from, end) }) {
                    Ok(ReadOutcome::Bytes { bytes, .. }) => {
                        assert!(!bytes.is_empty() && sample.from(from).starts_with(&bytes), "{what}, from {from}");
                    }
                    other => assert!(matches!(other, Err(StoreError::Damaged(_))), "{what}, from {from}: {other:?}"),
                }
            }
        });
    }
}

#[test]
fn damage_before_a_marker_does_not_make_startup_forget_its_abort() {
    let mut rig = Rig::new();
    rig.append_data(1, 10, Some(7));
    let length_at = rig.batches[0].len() + 9;
    rig.append_data(1, 10, Some(7));
    rig.append(rig.end(7, Outcome::Abort));
    // Startup finds the batch after the snapshot through the offset index, and so does not meet the damage.
    (0..4).for_each(|_| rig.append_data(1, 300, None));
    rig.write_recovery_point();
    rig.append_data(1, 10, None);
    rig.sync();
    let disk = rig.disk.killed();
    flip(&disk, &paths(&disk, ".log")[0], length_at * 8);
    let (log, ..) = rig.reopened(&disk, 0).unwrap();
    assert_eq!(consume(&log.reader(), 0, log.next_offset()), (rig.batches[0].clone(), true));
    assert_eq!(log.reader().aborted(0, 1, ReadMode::Block).unwrap().unwrap(), [(7, 0)]);
}

#[test]
fn the_scrub_finds_every_flipped_bit_and_nothing_else() {
    for sample in [Sample::plain(), Sample::compacted()] {
        let unopened = |disk: &MemDisk| {
            scrub(SegmentScrub::of_unopened(Arc::new(disk.clone()), Path::new(DIR), &sample.facts(), 0)?)
        };
        assert_eq!(unopened(&sample.disk).unwrap(), sample.from(0).len() as u64);
        sample.each_batch_flip(|change, _, what| {
            let disk = sample.disk.killed();
            change(&disk);
            let found = unopened(&disk);
            assert!(
                matches!(&found, Err(StoreError::Damaged(damage)) if damage.why.contains(".log at byte")),
                "{what}: {found:?}"
            );
        });
        for path in paths(&sample.disk, ".log") {
            let disk = sample.disk.killed();
            disk.remove(&path).unwrap();
            assert!(matches!(unopened(&disk), Err(StoreError::Damaged(_))), "without {}", path.display());
        }
    }
}

#[test]
fn retention_between_two_steps_of_the_scrub_is_not_damage() {
    for steps in 1..=3 {
        let sample = Sample::plain();
        let (mut log, ..) = open(&sample.disk, sample.facts()).unwrap();
        let (second, mut begun) = (log.extents()[1].base, SegmentScrub::new(log.reader(), 0, sample.end));
        (0..steps).for_each(|_| assert!(begun.step(500).unwrap().is_some()));
        log.drop_below(second);
        log.unlink(1).unwrap();
        // A direct read opens the file by name, so it would fail now.
        sample.disk.faults().add(DiskFaultRule::always(Operation::Read, &format!("{:020}.log", 0), DiskFault::Io));
        assert_eq!(scrub(begun).unwrap(), sample.from(second).len() as u64, "after {steps} steps");
    }
}

#[test]
fn a_transaction_index_of_an_earlier_release_gets_its_checksum() {
    let sample = Sample::plain();
    let counts = paths(&sample.disk, COUNTS_FILE).remove(0);
    let with_sums = sample.disk.content(&counts).unwrap();
    let first_sum = String::from_utf8(with_sums.clone()).unwrap().find("crc32c").unwrap();
    sample.disk.damage(&counts, |bytes| bytes.truncate(first_sum)).unwrap();
    let (log, opened, state) = open(&sample.disk, sample.facts()).unwrap();
    log.close(&state.0.snapshot()).unwrap();
    assert_eq!((opened.aborted, sample.disk.content(&counts).unwrap()), (TxnIndexes::Intact, with_sums));
}

#[test]
fn a_flipped_bit_in_an_index_changes_no_answer() {
    let search = |reader: &LogReader, end| {
        let find = |wanted| reader.offset_for_timestamp(wanted, 0..end, CodecBudget::INLINE).unwrap();
        (1000..1000 + end).step_by(9).map(find).collect::<Vec<_>>()
    };
    for (sample, suffix) in
        [(Sample::plain(), ".index"), (Sample::plain(), ".timeindex"), (Sample::compacted(), ".gaps")]
    {
        let (path, end) = (paths(&sample.disk, suffix).remove(0), sample.end);
        let found = search(&sample.changed(When::Stopped, |_| {}).0, end);
        for bit in (0..sample.disk.content(&path).unwrap().len() * 8).step_by(3) {
            let when = [When::Stopped, When::Running][bit % 2];
            let (reader, _) = sample.changed(when, |disk| flip(disk, &path, bit));
            assert_eq!(search(&reader, end), found, "{suffix}, bit {bit}");
            for from in (0..end).rev().step_by(11) {
                let Ok(ReadOutcome::Bytes { bytes, .. }) = reader.read(&LogRead { max_bytes: 1, ..request(from, end) })
                else {
                    panic!("{suffix}, bit {bit}, from {from}")
                };
                assert!(!bytes.is_empty() && sample.from(from).starts_with(&bytes), "{suffix}, bit {bit}, from {from}");
            }
        }
    }
}

#[test]
fn a_flipped_bit_never_hides_an_aborted_transaction() {
    let sample = Sample::plain();
    assert!(sample.aborted.len() > 3);
    for path in [paths(&sample.disk, ".txnindex"), paths(&sample.disk, COUNTS_FILE)].concat() {
        for bit in 0..sample.disk.content(&path).unwrap().len() * 8 {
            for when in [When::Stopped, When::Running] {
                let (reader, end) = sample.changed(when, |disk| flip(disk, &path, bit));
                match reader.aborted(0, end, ReadMode::Block) {
                    Ok(found) => {
                        assert_eq!(found.as_ref(), Some(&sample.aborted), "{}, bit {bit}, {when:?}", path.display())
                    }
                    Err(error) => assert_eq!(when, When::Running, "a start rebuilds the index: {error}"),
                }
            }
        }
    }
}

#[test]
fn a_long_transaction_index_is_verified_wherever_a_read_begins() {
    let mut rig = Rig::new();
    rig.log.set_settings(SegmentSettings { segment_bytes: 1 << 20, ..SETTINGS });
    for round in 0..600 {
        rig.append_data(1, 1, Some(1));
        rig.append(rig.end(1, Outcome::Abort));
        if round % 250 == 0 {
            rig.write_recovery_point();
        }
    }
    rig.write_recovery_point();
    let path = paths(&rig.disk, ".txnindex").remove(0);
    for entry in [0, 255, 256, 300, 511, 512, 599] {
        // The bits are the lowest of the producer id, and two of the marker's offset, by which the search goes.
        for bit in [9 * 8, 25 * 8 + 1, 24 * 8 + 1].map(|bit| entry * 34 * 8 + bit) {
            flip(&rig.disk, &path, bit);
            for from in (0..1200).step_by(37).chain([i64::try_from(entry * 2).unwrap()]) {
                let found = rig.log.reader().aborted(from, from + 4, ReadMode::Block);
                let right = aborted_oracle(&rig.aborted, from, from + 4);
                assert!(found.is_err() || found.unwrap() == Some(right), "entry {entry}, bit {bit}, from {from}");
            }
            flip(&rig.disk, &path, bit);
        }
    }
    assert_eq!(rig.log.reader().aborted(0, 1200, ReadMode::Block).unwrap().unwrap().len(), 600);
}

#[test]
fn a_file_that_vanishes_from_an_open_log_is_damage() {
    let sample = Sample::plain();
    let is_damage =
        |error: Option<StoreError>| matches!(error, Some(StoreError::Damaged(damage)) if damage.why.contains(DIR));
    let mut sealed = paths(&sample.disk, ".log");
    sealed.pop();
    assert!(sealed.len() >= 2);
    for path in sealed {
        let base: Offset = path.file_stem().unwrap().to_str().unwrap().parse().unwrap();
        let (reader, end) = sample.changed(When::Running, |disk| disk.remove(&path).unwrap());
        let (bytes, has_failed) = consume(&reader, 0, end);
        assert!(has_failed && bytes.len() == sample.from(0).len() - sample.from(base).len(), "{base}");
        assert!(is_damage(reader.read(&request(base + 1, end)).err()), "a seek into {base}");
        assert!(is_damage(reader.heads(&(0..end), usize::MAX).err()), "the console at {base}");
        assert!(is_damage(reader.offset_for_timestamp(1001 + base, base..end, CodecBudget::INLINE).err()), "{base}");
        assert!(is_damage(scrub(SegmentScrub::new(reader, 0, end)).err()), "the scrub at {base}");
    }
    for path in paths(&sample.disk, ".txnindex") {
        let (reader, end) = sample.changed(When::Running, |disk| disk.remove(&path).unwrap());
        assert!(is_damage(reader.aborted(0, end, ReadMode::Block).err()), "{}", path.display());
    }
}

#[test]
fn a_damaged_marker_does_not_change_an_outcome_when_snapshots_are_lost() {
    let sample = Sample::plain();
    sample.each_batch_flip(|change, header, what| {
        if header.is_control() {
            let (reader, end) = sample.changed(When::Stopped, |disk| {
                change(disk);
                paths(disk, ".snapshot").iter().for_each(|path| disk.remove(path).unwrap());
            });
            let found = reader.aborted(0, end, ReadMode::Block).unwrap().unwrap();
            assert!(found.iter().all(|txn| sample.aborted.contains(txn)), "{what}");
            assert!(end < sample.end || found == sample.aborted, "{what}");
        }
    });
}

#[test]
fn the_next_run_is_verified_ahead_unless_it_is_damaged() {
    const VALUE_BYTES: usize = 300 << 10;
    for flipped in [None, Some(VALUE_BYTES * 3 / 2), Some(VALUE_BYTES * 2)] {
        let (mut rig, disk) = (Rig::new(), MemDisk::default());
        let settings = SegmentSettings { segment_bytes: 1 << 30, ..SETTINGS };
        rig.log = Log::create(Arc::new(disk.clone()), Path::new(DIR), TOPIC, 1, settings).unwrap();
        (0..4).for_each(|_| rig.append_data(1, VALUE_BYTES, None));
        let (.., point) = rig.close();
        flipped.into_iter().for_each(|byte| flip(&disk, &paths(&disk, ".log")[0], byte * 8));
        let reader = open(&disk, clean_facts(Some(point))).unwrap().0.reader();
        let first = LogRead { max_bytes: VALUE_BYTES + 1000, ..request(0, 4) };
        let Ok(BatchSelection::Extent(run)) = reader.select(&first) else { panic!("the first run is sound") };
        let (_, next) = run.unverified_next().unwrap();
        let is_ready =
            || matches!(reader.select(&LogRead { mode: ReadMode::NoWait, ..next }), Ok(BatchSelection::Extent(_)));
        assert!(next.from == 1 && !is_ready());
        reader.verify_ahead(&next).unwrap();
        assert_eq!(is_ready(), flipped.is_none(), "{flipped:?}");
        assert_eq!(matches!(reader.select(&next), Err(StoreError::Damaged(_))), flipped.is_some(), "{flipped:?}");
    }
}
