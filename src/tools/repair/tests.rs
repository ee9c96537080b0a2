//! Damages the files of a harness, repairs them, and compares what a new start serves with what it would have served.

use std::ops::Range;

use oncelog_engine::batch::{BatchHeader, samples};
use oncelog_engine::dice::{one_seed, repair_seeds};
use oncelog_engine::log::Incarnations;
use oncelog_engine::{Outcome, PartitionId, Producer, SortedMap};
use oncelog_runtime::harness::build::HarnessOptions;
use oncelog_runtime::harness::requests::ReadBatch;
use oncelog_runtime::harness::store::FakeDb;
use oncelog_runtime::harness::{Db, Harness};
use oncelog_store::journal::{JournaledRows, StoredJournal};
use oncelog_store::log::repair::RepairKind;
use oncelog_store::mem_disk::{MemDisk, PowerCut};
use oncelog_store::meta::{BootFacts, CacheTrust, DirContents};
use oncelog_store::names::{EPOCHS_FILE, REPAIR_UNFINISHED, THIS_BOOT, partition_file};
use oncelog_store::this_boot::BootNotes;

use super::*;

const DIR: &str = "t-0";
const NAMES: [&str; 3] = ["a", "b", "c"];

/// The tests that name their seeds get their cases only from this generator.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % end
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Stopped,
    Killed,
    KilledWithoutJournal,
}

const ENDS: [End; 3] = [End::Stopped, End::Killed, End::KilledWithoutJournal];

/// A data directory that no broker runs on.
struct Data {
    disk: MemDisk,
    db: FakeDb,
    options: HarnessOptions,
    incarnation: i32,
    is_clean: bool,
    part: PartitionId,
    /// Each producer with its next sequence. The first has an open transaction.
    producers: Vec<(Producer, i32)>,
}

/// What consumers get once the open transaction is committed.
#[derive(Debug, PartialEq, Eq)]
struct Served {
    all: Vec<ReadBatch>,
    committed: Vec<ReadBatch>,
    end: Offset,
    /// The first offset of the transaction that was open.
    open_from: Offset,
}

impl Served {
    /// The flags that give up what is lost and name the true outcome of the transactions at these offsets.
    fn answer(&self, unknown: &[Offset]) -> RepairOptions {
        let at = |offset: Offset| self.committed.iter().find(|it| it.header.base_offset == offset);
        let open_by = at(self.open_from).map(|it| it.header.producer_id);
        let mut options = give_up();
        for offset in unknown.iter().copied() {
            let list = match at(offset) {
                Some(it) if offset >= self.open_from && Some(it.header.producer_id) == open_by => &mut options.open,
                Some(_) => &mut options.commit,
                None => &mut options.abort,
            };
            list.push((DIR.to_owned(), offset));
        }
        options
    }
}

impl Data {
    /// Writes interleaved transactions and plain records, over several segments and leader epochs.
    fn written(seed: u64, end: End) -> Self {
        let journal_bytes = if end == End::KilledWithoutJournal { 0 } else { 1 << 20 };
        let mut harness =
            Harness::new(HarnessOptions { segment_bytes: 900, journal_bytes, ..HarnessOptions::default() });
        harness.tracing = false;
        let part = harness.topic("t", 1)[0];
        let mut producers = NAMES.map(|name| (harness.init(name), 0)).to_vec();
        let (mut random, mut is_open) = (Random(seed), [false; 3]);
        for step in 0..56 {
            let who = if step < 52 { random.below(4) } else { (55 - step) % 4 };
            if step == 15 || step == 36 {
                harness.stop();
                harness.start(true);
            }
            let Some((producer, sequence)) = producers.get_mut(who) else {
                harness.plain(&"v".repeat(random.below(60)), part).unwrap();
                continue;
            };
            if is_open[who] && if step < 52 { random.below(2) == 0 } else { who > 0 } {
                let outcome = [Outcome::Commit, Outcome::Abort][random.below(2)];
                harness.end(NAMES[who], *producer, outcome).unwrap();
                is_open[who] = false;
            } else if step < 52 || who == 0 {
                harness.add(NAMES[who], *producer, &[part]);
                harness.produce(NAMES[who], (*producer, *sequence), part);
                (*sequence, is_open[who]) = (*sequence + 1, true);
            }
        }
        Self::left_by(harness, end == End::Stopped, part, producers)
    }

    fn left_by(mut harness: Harness, is_clean: bool, part: PartitionId, producers: Vec<(Producer, i32)>) -> Self {
        if is_clean {
            harness.stop();
        }
        assert_eq!(harness.broken, None);
        let Harness { options, incarnation, .. } = harness;
        Self { disk: harness.disk.killed(), db: harness.fake(), options, incarnation, is_clean, part, producers }.copy()
    }

    fn copy(&self) -> Self {
        let db = self.db.after_cut(self.db.may_keep().1);
        Self { disk: self.disk.killed(), db, producers: self.producers.clone(), ..*self }
    }

    fn start(&self) -> Harness {
        let (copy, mut harness) = (self.copy(), Harness::new(self.options));
        (harness.disk, harness.db, harness.incarnation) = (copy.disk, Db::Fake(copy.db), self.incarnation);
        harness.tracing = false;
        harness.start(self.is_clean);
        assert_eq!(harness.broken, None);
        harness
    }

    /// Lets a broker find the damage, as it does before an operator hears of it.
    fn after_a_start(&self) -> Self {
        Self::left_by(self.start(), true, self.part, self.producers.clone())
    }

    fn served(&self) -> Served {
        let mut harness = self.start();
        let open_from = harness.last_stable(self.part);
        harness.end(NAMES[0], self.producers[0].0, Outcome::Commit).unwrap();
        let end = harness.plain("next", self.part).unwrap();
        assert_eq!(harness.last_stable(self.part), end + 1, "a transaction stays open");
        let with_records = |mut batches: Vec<ReadBatch>| {
            batches.retain(|it| it.header.count > 0 && !it.header.is_control() && it.header.base_offset < end);
            batches
        };
        Served {
            all: with_records(harness.read(self.part, false)),
            committed: with_records(harness.read_committed(self.part)),
            end,
            open_from,
        }
    }

    fn files(&self, suffix: &str) -> SortedMap<PathBuf, Vec<u8>> {
        let names =
            self.disk.list(Path::new(DIR)).unwrap_or_default().into_iter().filter(|name| name.ends_with(suffix));
        let paths = names.map(|name| Path::new(DIR).join(name));
        paths.map(|path| (path.clone(), self.disk.content(&path).unwrap())).collect()
    }

    /// Every batch with its file and position.
    fn batches(&self) -> Vec<(PathBuf, Range<usize>, BatchHeader)> {
        let mut found = Vec::new();
        for (path, bytes) in self.files(".log") {
            let mut at = 0;
            while let Some(header) = BatchHeader::read(&bytes[at..]) {
                found.push((path.clone(), at..at + header.size().unwrap(), header));
                at += header.size().unwrap();
            }
        }
        found
    }

    fn flip(&self, path: &Path, bit: usize) {
        self.disk.damage(path, |bytes| bytes[bit / 8] ^= 1 << (bit % 8)).unwrap();
    }

    fn overwrite_batch(&self, offset: Offset) {
        let (path, bytes, _) = self.batches().into_iter().find(|(.., it)| it.base_offset == offset).unwrap();
        self.disk.damage(&path, |found| found[bytes].fill(0xff)).unwrap();
    }

    fn remove(&self, path: &Path) {
        self.disk.remove(path).and_then(|()| self.disk.sync_dir(Path::new(DIR))).unwrap();
    }

    fn inspected(&self) -> InspectedMeta {
        let journal = self.db.journal_id().unwrap().map(|id| StoredJournal::read(&self.disk, id).unwrap());
        let (starts, cluster_id) = (Incarnations::up_to(self.incarnation + 1), String::new());
        InspectedMeta {
            rows: self.db.load(),
            journal: Ok(journal.unwrap_or_default()),
            boot: BootFacts {
                starts,
                clean: self.is_clean,
                found: DirContents::Data,
                cluster_id,
                cache: CacheTrust::Verified,
            },
            notes: BootNotes::read(&self.disk).unwrap(),
            refused: None,
            started: false,
            birth: oncelog_store::meta::MetaOrigin::Same,
            flaws: Vec::new(),
        }
    }

    fn view(&self) -> Arc<dyn Disk> {
        Arc::new(Overlay::new(self.disk.clone()))
    }

    /// Runs the command. The power may fail after `changes` changes to the disk.
    fn repair(&mut self, options: &RepairOptions, backup: Option<&Self>, changes: Option<u64>) -> Repaired {
        let (found, clock) = (self.inspected(), Clock::manual(0));
        let backup = backup.map(|backup| Arc::new(backup.disk.killed()) as Arc<dyn Disk>);
        let plan = Plan::make(&self.view(), &found, backup.as_ref(), options, &clock).unwrap();
        let mends = || plan.logs.iter().flat_map(|log| &log.plan.mends);
        let mut repaired = Repaired {
            text: report::plan(&plan),
            lost: mends().filter(|it| matches!(it.kind, RepairKind::Lost(_))).map(|it| it.offsets.clone()).collect(),
            unknown: plan.logs.iter().flat_map(|log| &log.plan.unknown).map(|it| it.offset).collect(),
            is_done: report::verdict(&plan, Path::new("data"), options).is_ok(),
        };
        if plan.changes_anything() {
            changes.into_iter().for_each(|changes| self.disk.power().off_after(changes));
            let applied = apply::apply(&(Arc::new(self.disk.clone()) as _), &plan, &mut *self);
            if self.disk.power().is_off() {
                repaired.is_done = false;
                return repaired;
            }
            self.disk.power().on();
            applied.unwrap();
            assert_eq!(plan.remaining(&self.view(), &self.inspected(), &clock).unwrap(), [], "{}", repaired.text);
        }
        assert!(
            self.files("").keys().all(|path| partition_file(path.file_name().unwrap().to_str().unwrap()).is_some())
        );
        repaired
    }

    /// Gives up what is lost, and names the true outcome of each transaction that the command asks about.
    fn give_up(&mut self, backup: Option<&Self>, truth: &Served) -> Repaired {
        let first = self.copy().repair(&give_up(), backup, None);
        let repaired = self.repair(&truth.answer(&first.unknown), backup, None);
        Repaired { unknown: first.unknown, ..repaired }
    }
}

impl RowStore for &mut Data {
    fn replay_journal(&mut self) -> Result<(), StoreError> {
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        journal::start(&disk, &DiskSpace::new(Arc::clone(&disk), SpaceLimits::OFF), &mut self.db, 0, 0).map(drop)
    }

    fn finish(self, rows: &ChangedRows) -> Result<(), StoreError> {
        // These flushes let the power fail before the commit and after it.
        let flush = || self.disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync("rows", &error));
        flush()?;
        self.db.clone().commit(rows)?;
        self.db.flush();
        flush()
    }
}

struct Repaired {
    text: String,
    lost: Vec<Range<Offset>>,
    unknown: Vec<Offset>,
    is_done: bool,
}

fn give_up() -> RepairOptions {
    RepairOptions { give_up: true, ..RepairOptions::default() }
}

/// Checks that exactly the lost offsets are missing, that no outcome has changed, and that no offset is used again.
fn check(data: &Data, truth: &Served, repaired: &Repaired, case: &str) {
    let case = format!("{case}\n{}", repaired.text);
    assert!(repaired.is_done, "{case}");
    assert!(!data.disk.exists(Path::new(REPAIR_UNFINISHED)).unwrap(), "{case}");
    let left = |batches: &[ReadBatch]| -> Vec<(Offset, Vec<u8>)> {
        let left = batches.iter().filter(|it| repaired.lost.iter().all(|lost| !lost.contains(&it.header.base_offset)));
        left.map(|it| (it.header.base_offset, it.payload.clone())).collect()
    };
    let served = data.served();
    assert_eq!((left(&served.all), served.all.len()), (left(&truth.all), left(&truth.all).len()), "{case}");
    assert_eq!(left(&served.committed), left(&truth.committed), "{case}");
    assert!(served.end >= truth.end, "offset {} is used again: {case}", served.end);
}

#[test]
fn a_flipped_bit_costs_one_batch_at_most_and_none_with_a_backup() {
    let (mut losses, mut mended) = (0, 0);
    for seed in repair_seeds(3) {
        let (mut random, end) = (Random(seed), ENDS[usize::try_from(seed % 3).unwrap()]);
        let sound = Data::written(seed, end);
        let (truth, batches) = (sound.served(), sound.batches());
        for round in 0..24 {
            // Half of the flips are in the fields that no checksum covers, and some in the last batch.
            let (path, bytes, _) = &batches[if round < 4 { batches.len() - 1 } else { random.below(batches.len()) }];
            let bit = bytes.start * 8 + random.below(if round % 2 == 0 { 17 } else { bytes.len() } * 8);
            let case = format!("seed {seed}, {end:?}, bit {bit} of {}", path.display());
            let mut data = sound.copy();
            data.flip(path, bit);
            if round % 3 == 0 {
                data = data.after_a_start();
            }
            let mut restored = data.copy();
            let repaired = restored.repair(&RepairOptions::default(), Some(&sound), None);
            check(&restored, &truth, &repaired, &case);
            // The next start mends what the journal holds, and writes a torn marker again.
            let is_left_to_start = end != End::Stopped && repaired.text.is_empty();
            assert!(is_left_to_start || restored.files(".log") == sound.files(".log"), "{case}\n{}", repaired.text);

            let repaired = data.repair(&give_up(), None, None);
            check(&data, &truth, &repaired, &case);
            assert!(repaired.lost.iter().map(|lost| lost.end - lost.start).sum::<i64>() <= 1, "{case}");
            assert_eq!(data.served().end, truth.end, "{case}");
            let (mut harness, (producer, sequence)) = (data.start(), data.producers[0]);
            assert_eq!(harness.produce(NAMES[0], (producer, sequence), data.part), truth.end - 1, "{case}");
            (losses, mended) =
                (losses + repaired.lost.len(), mended + usize::from(repaired.text.contains("put right")));
        }
    }
    assert!(losses > 3 && mended > 3, "{losses} batches were lost and {mended} put right");
}

/// Applies one of the kinds of damage that are wider than a bit, and describes it.
fn wreck(data: &Data, kind: usize, random: &mut Random) -> String {
    let logs: Vec<(PathBuf, Vec<u8>)> = data.files(".log").into_iter().collect();
    let (path, bytes) = &logs[if random.below(3) == 0 { logs.len() - 1 } else { random.below(logs.len()) }];
    let start = random.below(bytes.len());
    let end = bytes.len().min(start + 2 + random.below(400));
    match kind {
        0 => data.disk.damage(path, |bytes| bytes[start..end].iter_mut().for_each(|byte| *byte ^= 0x5a)).unwrap(),
        1 => data.disk.damage(path, |bytes| bytes[start..end].fill(0)).unwrap(),
        2 => data.disk.damage(path, |bytes| bytes.truncate(start)).unwrap(),
        3 => data.remove(path),
        4 => {
            data.files("").keys().filter(|file| file.file_stem() == path.file_stem()).for_each(|file| data.remove(file))
        }
        _ => {
            data.files("").keys().for_each(|file| data.remove(file));
            data.disk.remove_dir(Path::new(DIR)).and_then(|()| data.disk.sync_dir(Path::new(""))).unwrap();
        }
    }
    format!("damage {kind} at bytes {start}..{end} of {}", path.display())
}

#[test]
fn wider_damage_changes_no_outcome_and_reuses_no_offset() {
    let (mut markers, mut asked) = (0, 0);
    // Seed 31 loses an abort marker, and has its last snapshot before the same producer's next abort.
    for seed in [31].into_iter().chain(repair_seeds(6)) {
        // Without a journal, nothing proves after a kill that a log was longer.
        let (mut random, end) = (Random(seed), ENDS[usize::try_from(seed % 2).unwrap()]);
        let sound = Data::written(seed, end);
        let truth = sound.served();
        for round in 0..18 {
            let mut data = sound.copy();
            let mut case = format!("seed {seed}, {end:?}, {}", wreck(&data, round % 6, &mut random));
            if round % 6 < 2 && round > 6 {
                case = format!("{case}, {}", wreck(&data, 0, &mut random));
            }
            if round % 4 == 0 {
                data = data.after_a_start();
            }
            let mut restored = data.copy();
            let repaired = restored.give_up(Some(&sound), &truth);
            check(&restored, &truth, &repaired, &case);
            assert!(repaired.lost.iter().all(|lost| lost.start >= truth.end - 1), "{case}\n{}", repaired.text);

            let repaired = data.give_up(None, &truth);
            check(&data, &truth, &repaired, &case);
            let has_indexes = end == End::Stopped && round % 6 < 4;
            assert!(repaired.unknown.is_empty() || !has_indexes, "{case}\n{}", repaired.text);
            (markers, asked) = (markers + repaired.text.matches("marker: ").count(), asked + repaired.unknown.len());
        }
    }
    assert!(markers > 10 && asked > 0, "{markers} markers were written, and {asked} outcomes unknown");
}

fn record(value: &str) -> samples::TestRecord {
    samples::TestRecord { value: Some(value.into()), ..samples::TestRecord::default() }
}

/// A single segment with batches of these numbers of records. The broker restarts after the fourth batch.
fn one_segment(end: End, counts: &[usize], record: &samples::TestRecord) -> Data {
    let journal_bytes = if end == End::KilledWithoutJournal { 0 } else { 1 << 20 };
    let mut harness =
        Harness::new(HarnessOptions { segment_bytes: 1 << 20, journal_bytes, ..HarnessOptions::default() });
    harness.tracing = false;
    let (part, producer) = (harness.topic("t", 1)[0], harness.init(NAMES[0]));
    for (number, count) in counts.iter().copied().enumerate() {
        if number == 4 {
            harness.stop();
            harness.start(true);
        }
        let records = vec![record.clone(); count];
        let batch = samples::assemble(&samples::header(count.try_into().unwrap()), &samples::encode(&records));
        let to = harness.send_batch(batch.into(), None, part);
        harness.run_until_idle();
        harness.produced(to).unwrap();
    }
    harness.add(NAMES[0], producer, &[part]);
    Data::left_by(harness, end == End::Stopped, part, vec![(producer, 0)])
}

/// A batch with an empty value ends in zeros of its own.
#[test]
fn a_flipped_bit_before_sound_zeros_does_not_cost_the_last_batch() {
    let sound = one_segment(End::KilledWithoutJournal, &[1; 6], &record(""));
    let (truth, (path, batch, _)) = (sound.served(), sound.batches().swap_remove(4));
    assert!(sound.files(".log")[&path][batch.clone()].ends_with(&[0, 0]));
    for byte in batch {
        let mut data = sound.copy();
        data.flip(&path, byte * 8);
        let repaired = data.give_up(None, &truth);
        check(&data, &truth, &repaired, &format!("byte {byte}"));
        assert!(repaired.lost.iter().all(|lost| *lost == (4..5)), "byte {byte}\n{}", repaired.text);
    }
}

/// A last byte of zero changes only one bit of the large batch. The last batch is at offset 261, which seven zeros turn into 5.
#[test]
fn the_header_before_zeros_confirms_only_the_true_base_offset() {
    for end in [End::Stopped, End::KilledWithoutJournal] {
        let with_header = samples::TestRecord { headers: vec![("k", Some("v\u{1}"))], ..record("v") };
        let sound = one_segment(end, &[1, 1, 1, 1, 257, 3], &with_header);
        let (truth, batches) = (sound.served(), sound.batches());
        let (path, last, _) = &batches[5];
        let in_header = batches[4].1.start + 23;
        for (zeros, is_kept) in [
            (last.start - 512..last.start, true),
            (last.start - 1..last.start + 7, false),
            (last.start - 2..last.start + 7, false),
            (in_header..last.start + 7, false),
        ] {
            let (mut data, case) = (sound.copy(), format!("{end:?}, zeros at {zeros:?}"));
            data.disk.damage(path, |bytes| bytes[zeros].fill(0)).unwrap();
            let repaired = data.give_up(None, &truth);
            check(&data, &truth, &repaired, &case);
            assert_eq!(repaired.lost.iter().all(|lost| lost.end <= 261), is_kept, "{case}\n{}", repaired.text);
        }
    }
}

#[test]
fn zeros_before_the_last_batch_are_not_taken_for_a_torn_tail_after_a_power_cut() {
    let mut data = one_segment(End::KilledWithoutJournal, &[1; 6], &record("v"));
    let (path, batch, _) = data.batches().swap_remove(4);
    data.disk.damage(&path, |bytes| bytes[batch].fill(0)).unwrap();
    data.disk.remove(Path::new(THIS_BOOT)).unwrap();
    let repaired = data.repair(&give_up(), None, None);
    assert!(repaired.is_done && repaired.text.contains("lost: "), "{}", repaired.text);
}

/// Such a batch keeps its checksum, and claims a lower offset.
#[test]
fn zeros_that_end_in_a_base_offset_move_no_record_and_hide_no_loss() {
    let single_segments = ENDS.map(|end| (one_segment(end, &[1; 260], &record("v")), 257..260));
    for (sound, offsets) in single_segments.into_iter().chain([(Data::written(1, End::Stopped), 1..10)]) {
        let (truth, batches) = (sound.served(), sound.batches());
        for (offset, zeroed) in offsets.flat_map(|offset| [(offset, 7), (offset, 8)]) {
            let case = format!("zeros end {zeroed} bytes into the batch at offset {offset}");
            let (path, batch, _) = &batches[offset];
            let mut data = sound.copy();
            data.disk.damage(path, |bytes| bytes[..batch.start + zeroed].fill(0)).unwrap();
            let mut restored = data.copy();
            let repaired = restored.give_up(Some(&sound), &truth);
            check(&restored, &truth, &repaired, &case);
            // After a kill, the log's end may be unknown, and a gap then follows the last record.
            let is_gap_at_end =
                |lost: &Range<Offset>| !sound.is_clean && lost.start >= batches.last().unwrap().2.next_offset();
            assert!(repaired.lost.iter().all(is_gap_at_end), "{case}\n{}", repaired.text);
            let repaired = data.give_up(None, &truth);
            check(&data, &truth, &repaired, &case);
        }
    }
}

#[test]
fn a_repair_that_is_interrupted_at_any_change_is_finished_by_the_next() {
    let cut_seed = one_seed();
    let mut points = 0;
    for (seed, end, kind, has_backup) in
        [(1, End::Stopped, 1, false), (2, End::Killed, 3, false), (3, End::Killed, 2, true), (4, End::Stopped, 5, true)]
    {
        let (sound, mut random) = (Data::written(seed, end), Random(seed));
        let (truth, damaged, backup) = (sound.served(), sound.copy(), has_backup.then_some(&sound));
        let (active, bytes, _) = damaged.batches().into_iter().rfind(|(.., it)| !it.is_control()).unwrap();
        // This moves the recovery point or the journal's positions.
        damaged.flip(&active, bytes.end * 8 - 9);
        let case = format!("seed {seed}, {}", wreck(&damaged, kind, &mut random));
        let whole = damaged.copy().give_up(backup, &truth);
        let options = truth.answer(&whole.unknown);
        for changes in 1.. {
            let mut cut = damaged.copy();
            if cut.repair(&options, backup, Some(changes)).is_done {
                break;
            }
            let how = if changes % 2 == 0 { PowerCut::LoseAll } else { PowerCut::Seed(cut_seed + changes) };
            for (how, disk) in [cut.disk.killed(), cut.disk.crash(how)].into_iter().enumerate() {
                let (case, mut data) =
                    (format!("{case}, crash {how} at change {changes}"), Data { disk, ..cut.copy() });
                let is_guarded = data.disk.exists(Path::new(REPAIR_UNFINISHED)).unwrap();
                let again = data.repair(&options, backup, None);
                let has_mends = ["lost: ", "put back: "].iter().any(|word| again.text.contains(word));
                let is_changed = cut.files(".removed") != damaged.files(".removed");
                assert!(is_guarded || !is_changed || !has_mends || how > 0, "a broker could have started: {case}");
                check(&data, &truth, &Repaired { lost: whole.lost.clone(), ..again }, &case);
                points += 1;
            }
        }
    }
    println!("{points} crashes");
    assert!(points > 200, "{points}");
}

#[test]
fn an_outcome_that_nothing_tells_is_asked_for_and_not_guessed() {
    for (seed, outcome) in [(1, Outcome::Commit), (2, Outcome::Abort), (3, Outcome::Commit), (4, Outcome::Abort)] {
        let written = Data::written(seed, End::KilledWithoutJournal);
        let (mut harness, part, (producer, sequence)) = (written.start(), written.part, written.producers[1]);
        let mut firsts = Vec::new();
        for (sequence, outcome) in (sequence..).zip([outcome, Outcome::Abort, Outcome::Commit]) {
            harness.add("b", producer, &[part]);
            firsts.push(harness.produce("b", (producer, sequence), part));
            harness.end("b", producer, outcome).unwrap();
        }
        harness.run_for(1_000);
        let mut data = Data::left_by(harness, false, part, written.producers.clone());
        let truth = data.served();
        data.overwrite_batch(firsts[0] + 1);
        let before = data.files("");
        let refused = data.repair(&give_up(), None, None);
        assert!(
            !refused.is_done && refused.text.contains(&format!("--commit {DIR}:{}", firsts[0])),
            "{}",
            refused.text
        );
        assert_eq!(data.files(""), before);
        let repaired = data.give_up(None, &truth);
        check(&data, &truth, &repaired, &format!("seed {seed}"));
    }
}

#[test]
fn a_transaction_that_is_known_to_have_ended_cannot_be_declared_open() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    enum Proof {
        NewEpoch,
        Snapshot,
        Coordinator,
    }
    let mut believed = Vec::new();
    for (proof, outcome) in
        [(Proof::NewEpoch, Outcome::Abort), (Proof::Snapshot, Outcome::Abort), (Proof::Coordinator, Outcome::Commit)]
    {
        let mut harness = Harness::new(HarnessOptions { journal_bytes: 0, ..HarnessOptions::default() });
        let (part, other) = (harness.topic("t", 1)[0], harness.topic("u", 1)[0]);
        let first = harness.init("a");
        harness.add("a", first, &[part]);
        harness.produce("a", (first, 0), part);
        harness.end("a", first, outcome).unwrap();
        harness.plain("v", part).unwrap();
        let (next, next_part) = match proof {
            Proof::NewEpoch => ((harness.init("a"), 0), part),
            Proof::Snapshot => ((first, 1), part),
            Proof::Coordinator => ((first, 0), other),
        };
        harness.add("a", next.0, &[next_part]);
        harness.produce("a", next, next_part);
        harness.run_for(1_000);
        let mut data = Data::left_by(harness, proof == Proof::Snapshot, part, vec![next]);
        let truth = data.served();
        data.overwrite_batch(1);
        data.files(".txnindex").keys().for_each(|path| data.remove(path));
        let before = data.files("");
        let refused = data.repair(&RepairOptions { open: vec![(DIR.to_owned(), 0)], ..give_up() }, None, None);
        if refused.is_done {
            believed.push((proof, refused.text));
            continue;
        }
        assert!(refused.text.contains("--open does not apply"), "{proof:?}: {}", refused.text);
        assert_eq!(data.files(""), before);
        let repaired = data.give_up(None, &truth);
        check(&data, &truth, &repaired, &format!("{proof:?}"));
    }
    assert_eq!(believed, []);
}

#[test]
fn a_backup_of_another_history_gives_nothing() {
    for (seed, width) in [(1, 1), (2, 1), (3, 30), (4, 200)] {
        let common = Data::written(seed, End::Stopped);
        let fork = |value: &str, later: i32| {
            let mut harness = Data { incarnation: common.incarnation + later, ..common.copy() }.start();
            let offsets: Vec<Offset> = (0..8).map(|_| harness.plain(value, common.part).unwrap()).collect();
            (Data::left_by(harness, true, common.part, common.producers.clone()), offsets[0])
        };
        // Two starts within one second have the same leader epoch.
        let ((theirs, _), (mut ours, first)) = (fork("theirs", 0), fork("ours..", i32::from(seed % 2 == 0)));
        let truth = ours.served();
        let (path, bytes, _) = ours.batches().into_iter().find(|(.., it)| it.base_offset == first + 1).unwrap();
        let wreck = |found: &mut Vec<u8>| found.iter_mut().skip(bytes.end - 2).take(width).for_each(|byte| *byte ^= 1);
        ours.disk.damage(&path, wreck).unwrap();
        let before = ours.files("");
        let refused = ours.repair(&RepairOptions::default(), Some(&theirs), None);
        assert!(!refused.is_done && refused.text.contains("another history"), "seed {seed}: {}", refused.text);
        assert_eq!(ours.files(""), before);
        let repaired = ours.give_up(Some(&theirs), &truth);
        check(&ours, &truth, &repaired, &format!("seed {seed}"));
    }
}

#[test]
fn what_an_older_backup_has_is_put_back_even_if_the_rest_is_not_given_up() {
    let old = Data::written(7, End::Stopped);
    let mut harness = old.start();
    (0..20).for_each(|_| assert!(harness.plain("newer", old.part).is_ok()));
    let mut data = Data::left_by(harness, true, old.part, old.producers.clone());
    let (truth, sound, batches) = (data.served(), data.files(".log"), data.batches());
    let (first, last) = (&batches[0], &batches[batches.len() - 1]);
    data.remove(&first.0);
    data.flip(&last.0, last.1.end * 8 - 20);
    let damaged = data.disk.content(&last.0).unwrap();
    assert!(!data.repair(&RepairOptions::default(), Some(&old), None).is_done);
    assert_eq!((&data.files(".log")[&first.0], &data.files(".log")[&last.0]), (&sound[&first.0], &damaged));
    let repaired = data.repair(&give_up(), None, None);
    check(&data, &truth, &repaired, "the rest");
    assert_eq!(repaired.lost.iter().cloned().flatten().collect::<Vec<_>>(), [last.2.base_offset]);
    assert_eq!(data.files(".removed").into_values().collect::<Vec<_>>(), [&damaged[last.1.clone()]]);
}

#[test]
fn a_flipped_bit_in_any_other_file_of_a_log_costs_nothing() {
    let mut found = 0;
    for seed in repair_seeds(2) {
        let (sound, mut random) = (Data::written(seed, End::Stopped), Random(seed));
        let truth = sound.served();
        let mut files = sound.files("");
        files.retain(|path, bytes| !bytes.is_empty() && path.extension().is_none_or(|end| end != "log"));
        for (path, bytes) in files.iter().chain(&files) {
            let (mut data, bit) = (sound.copy(), random.below(bytes.len() * 8));
            data.flip(path, bit);
            let repaired = data.repair(&RepairOptions::default(), None, None);
            check(&data, &truth, &repaired, &format!("seed {seed}, bit {bit} of {}", path.display()));
            found += usize::from(!repaired.text.is_empty());
        }
    }
    assert!(found > 30, "{found}");
}

#[test]
fn a_backup_with_the_same_flipped_leader_epoch_does_not_confirm_it() {
    let mut harness = Harness::new(HarnessOptions { segment_bytes: 900, ..HarnessOptions::default() });
    let part = harness.topic("t", 1)[0];
    harness.stop();
    harness.start(true);
    (0..40).for_each(|_| assert!(harness.plain("v", part).is_ok()));
    let sound = Data::left_by(harness, true, part, Vec::new());
    for (path, bytes, _) in sound.batches().iter().filter(|(_, bytes, _)| bytes.start == 0) {
        for bit in 0..3 {
            let mut data = sound.copy();
            // This is the last byte of the leader epoch.
            data.flip(path, (bytes.start + 15) * 8 + bit);
            let (linked, case) = (data.copy(), format!("bit {bit} of {}", path.display()));
            assert!(data.repair(&RepairOptions::default(), Some(&linked), None).is_done, "{case}");
            assert!(data.files(".log") == sound.files(".log"), "{case}");
        }
    }
}

#[test]
fn a_flipped_digit_in_the_file_of_leader_epochs_changes_no_batch() {
    // The number of batches that each start writes. A start without any has an epoch that no batch has.
    for counts in [[2, 0, 3, 0, 0], [0, 0, 2, 0, 2], [3, 0, 0, 3, 0], [1, 0, 1, 0, 0], [1, 1, 1, 1, 1]] {
        let mut harness = Harness::new(HarnessOptions::default());
        let part = harness.topic("t", 1)[0];
        for count in counts {
            (0..count).for_each(|_| assert!(harness.plain("v", part).is_ok()));
            harness.stop();
            harness.start(true);
        }
        let (sound, path) = (Data::left_by(harness, true, part, Vec::new()), Path::new(DIR).join(EPOCHS_FILE));
        let text = sound.disk.content(&path).unwrap();
        for bit in (0..text.len() * 8).filter(|bit| bit % 8 < 4) {
            let is_epoch = text.get(bit / 8 + 1) == Some(&b' ');
            let is_evident = is_epoch && !counts.contains(&1);
            for backup in [Some(&sound)].into_iter().chain(is_evident.then_some(None)) {
                let case = format!("{counts:?}, bit {bit}, backup: {}", backup.is_some());
                let mut data = sound.copy();
                data.flip(&path, bit);
                assert!(data.repair(&RepairOptions::default(), backup, None).is_done, "{case}");
                assert!(data.files(".log") == sound.files(".log"), "{case}");
            }
        }
    }
}

#[test]
fn the_transactions_that_lose_records_are_named() {
    let sound = Data::written(5, End::Stopped);
    let (truth, mut named) = (sound.served(), 0);
    for (path, bytes, header) in sound.batches().into_iter().filter(|(.., it)| !it.is_control()) {
        let mut data = sound.copy();
        data.flip(&path, bytes.end * 8 - 1);
        let text = data.repair(&give_up(), None, None).text;
        let name = sound.producers.iter().position(|(it, _)| it.id == header.producer_id).map(|at| NAMES[at]);
        let name = name.filter(|_| truth.committed.iter().any(|it| it.header == header));
        let lines: Vec<&str> = text.lines().filter(|line| line.starts_with("incomplete: ")).collect();
        let is_right = |name| matches!(lines[..], [line] if line.contains(&format!("of {name:?} at")) && line.contains("has lost"));
        assert!(name.map_or(lines.is_empty(), is_right), "{header:?}\n{text}");
        named += lines.len();
    }
    assert!(named > 3, "{named}");
}

#[test]
fn transactions_that_are_lost_whole_are_announced_without_their_names() {
    type Harm = fn(&Data, &[PathBuf]);
    let harms: [(&str, Harm); 4] = [
        ("a segment", |data, logs| data.remove(&logs[1])),
        ("the last segment", |data, logs| data.remove(&logs[logs.len() - 1])),
        ("half a segment", |data, logs| data.disk.damage(&logs[0], |bytes| bytes[400..].fill(0)).unwrap()),
        ("all files", |data, _| data.files("").keys().for_each(|path| data.remove(path))),
    ];
    for is_transactional in [true, false] {
        let mut harness = Harness::new(HarnessOptions { segment_bytes: 900, ..HarnessOptions::default() });
        let part = harness.topic("t", 1)[0];
        let producer = harness.init("a");
        for sequence in 0..40 {
            if is_transactional {
                harness.add("a", producer, &[part]);
                harness.produce("a", (producer, sequence), part);
                harness.end("a", producer, Outcome::Commit).unwrap();
            } else {
                harness.plain("v", part).unwrap();
            }
        }
        let sound = Data::left_by(harness, true, part, Vec::new());
        for (what, harm) in harms {
            let mut data = sound.copy();
            harm(&data, &data.files(".log").into_keys().collect::<Vec<_>>());
            let Repaired { text, lost, .. } = data.repair(&give_up(), None, None);
            let announced =
                text.lines().filter(|line| line.contains("transactions that cannot be named")).collect::<Vec<_>>();
            assert!(!lost.is_empty() && announced.len() == usize::from(is_transactional), "{what}:\n{text}");
            let offsets = format!("offsets {} to {}", lost[0].start, lost[0].end - 1);
            assert!(announced.iter().all(|line| line.contains(&offsets)), "{what}:\n{text}");
        }
    }
}
