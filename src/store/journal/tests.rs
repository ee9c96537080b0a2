//! The journal's files and queue on the simulated disk.

use super::*;
use crate::mem_disk::{MemDisk, PowerCut, SECTOR_BYTES};

const FIRST_BYTES: usize = StoreSizes::REAL.new_half_bytes;
const SMALL_BYTES: usize = StoreSizes::REAL.entry_bytes;
const ID: u64 = 7;
const END: LogPosition = LogPosition { base: 1, pos: 2, offset: 3 };

struct Fixture {
    disk: MemDisk,
    journal: Journal,
}

impl Fixture {
    /// Each half may grow to `growth` times its first size.
    fn new(growth: usize) -> Self {
        let disk = MemDisk::default();
        let halves = Halves::open(&disk, ID, (2 * growth * FIRST_BYTES) as u64, false).unwrap();
        Self { disk, journal: Journal { halves: Some(halves), ..Journal::default() } }
    }

    /// Writes all frames that fit, and returns whether the queue is then empty.
    fn drain(&mut self) -> bool {
        while let Some(frame) = self.journal.next_frame() {
            frame.write(&mut Vec::new()).unwrap();
            self.journal.written(&frame);
        }
        self.journal.last_taken() == self.journal.last_entry()
    }

    fn commit(&mut self, redo: &[u8]) -> bool {
        self.journal.add_rows(Some(redo.to_vec()));
        self.drain()
    }

    fn settle(&mut self) {
        let settlement = self.journal.next_settlement().unwrap();
        self.journal.settled(&settlement);
    }

    /// Commits until one stays in the queue, and returns those before it.
    fn fill(&mut self) -> Vec<Vec<u8>> {
        (0..1_000_u16).map(|n| n.to_be_bytes().to_vec()).take_while(|redo| self.commit(redo)).collect()
    }

    fn damaged(&self, name: &str, change: impl FnOnce(&mut Vec<u8>)) -> MemDisk {
        let disk = self.disk.crash(PowerCut::LoseAll);
        disk.damage(Path::new(name), change).unwrap();
        disk
    }

    fn recovered(&self) -> Vec<Vec<u8>> {
        commits(&self.disk.crash(PowerCut::LoseAll))
    }

    fn recovered_ends(&self) -> SortedMap<PartitionId, LogPosition> {
        let mut ends = SortedMap::new();
        let mut note = |entry: JournalEntry<&[u8]>| {
            if let JournalEntry::Log { part, end, .. } = entry {
                ends.insert(part, end);
            }
            Ok(())
        };
        StoredJournal::read(&self.disk.crash(PowerCut::LoseAll), ID).unwrap().each(&mut note).unwrap();
        ends
    }
}

/// Returns the commits that are not settled.
fn commits(disk: &MemDisk) -> Vec<Vec<u8>> {
    let mut found = Vec::new();
    let mut note = |entry: JournalEntry<&[u8]>| {
        if let JournalEntry::Rows(redo) = entry {
            found.push(redo.to_vec());
        }
        Ok(())
    };
    StoredJournal::read(disk, ID).unwrap().each(&mut note).unwrap();
    found
}

fn refusal(disk: &MemDisk) -> String {
    let Err(StoreError::Damaged(why)) = StoredJournal::read(disk, ID) else { panic!("the damage was not reported") };
    why.to_string()
}

#[test]
fn a_last_frame_that_is_cut_anywhere_is_dropped_whole() {
    let mut fixture = Fixture::new(1);
    fixture.commit(b"first");
    fixture.journal.add_rows(Some(b"second".to_vec()));
    fixture.commit(&[9; BLOCK_BYTES]);
    assert_eq!(fixture.recovered().len(), 3);
    let end = fixture.disk.content(Path::new(FILES[0])).unwrap().iter().rposition(|byte| *byte != 0).unwrap() + 1;
    let tails = (BLOCK_BYTES..end).map(|at| at..end);
    let sectors = (BLOCK_BYTES..end).step_by(SECTOR_BYTES).map(|at| at..at + SECTOR_BYTES);
    let (whole, file) = (fixture.disk.content(Path::new(FILES[0])).unwrap(), fixture.disk.open(Path::new(FILES[0])));
    let file = file.unwrap();
    for lost in tails.chain(sectors) {
        let mut torn = whole[..3 * BLOCK_BYTES].to_vec();
        torn[lost.clone()].fill(0);
        file.write_through(&torn, 0).unwrap();
        assert_eq!(commits(&fixture.disk), [b"first"], "{lost:?}");
    }
}

#[test]
fn a_damaged_earlier_frame_is_refused_with_file_and_byte() {
    let mut fixture = Fixture::new(1);
    let per_half = fixture.fill().len() / 2;
    for frame in [0, 1, per_half - 1, per_half, 2 * per_half - 2] {
        for byte in (0..HEADER_BYTES + 7).step_by(5) {
            let disk =
                fixture.damaged(FILES[frame / per_half], |file| file[frame % per_half * BLOCK_BYTES + byte] ^= 1);
            let (why, next) = (refusal(&disk), frame + 1);
            let prefix = format!("{} at byte {}: frame {next},", FILES[next / per_half], next % per_half * BLOCK_BYTES);
            assert!(why.starts_with(&prefix), "{prefix} {why}");
        }
    }
}

#[test]
fn a_missing_or_shortened_file_is_refused() {
    for name in FILES {
        let fixture = Fixture::new(1);
        let short = fixture.damaged(name, |file| file.truncate(BLOCK_BYTES));
        fixture.disk.remove(Path::new(name)).unwrap();
        for why in [refusal(&short), refusal(&fixture.disk)] {
            assert!(why.starts_with(name) && why.contains("--accept-copy"), "{why}");
        }
    }
}

#[test]
fn a_record_shaped_like_a_frame_counts_only_with_the_secret_id() {
    for (id, believed) in [(ID + 1, 0), (ID, 1)] {
        let mut record = vec![1; BLOCK_BYTES - HEADER_BYTES - JournalEntry::Rows(b"").size()];
        let header = FrameHeader { id, number: 1, first: 1, settled: 0 };
        record.extend(format::encode(header, &[JournalEntry::Rows(b"forged")], &mut Vec::new()));
        let mut fixture = Fixture::new(1);
        fixture.commit(&record);
        assert_eq!(commits(&fixture.damaged(FILES[0], |file| file[..SECTOR_BYTES].fill(0))).len(), believed);
    }
}

#[test]
fn a_full_journal_stalls_until_it_is_settled() {
    let mut fixture = Fixture::new(1);
    let written = fixture.fill();
    assert!(fixture.journal.is_settlement_due());
    let settlement = fixture.journal.next_settlement().unwrap();
    assert!(settlement.flushes_rows && !fixture.drain());
    assert_eq!(fixture.recovered(), written);
    fixture.journal.settled(&settlement);
    assert!(fixture.drain());
    assert_eq!(fixture.recovered().len(), 1, "the other commits are settled");
    let torn = fixture.damaged(FILES[0], |file| file[HEADER_BYTES] ^= 1);
    assert!(commits(&torn).is_empty(), "the frame that the torn one overwrote is not missed");
}

#[test]
fn halves_grow_to_the_limit_and_still_work_if_they_cannot() {
    for (has_space, times) in [(true, 6), (false, 1)] {
        let mut fixture = Fixture::new(6);
        assert!(fixture.journal.next_extension().is_none(), "an idle journal stays small");
        if !has_space {
            fixture.disk.set_capacity(fixture.disk.used_bytes());
        }
        for n in 0..80 {
            let redo = vec![n; SMALL_BYTES / 2];
            assert!(fixture.commit(&redo));
            assert!(commits(&fixture.disk) == [redo], "commit {n}");
            fixture.settle();
            while let Some(extension) = fixture.journal.next_extension() {
                fixture.journal.extended(extension.write().is_ok().then_some(&extension));
            }
        }
        assert_eq!(FILES.map(|name| fixture.disk.size(Path::new(name)).unwrap()), [times * FIRST_BYTES as u64; 2]);
    }
}

#[test]
fn a_half_is_not_used_while_it_grows() {
    let mut fixture = Fixture::new(2);
    fixture.fill();
    fixture.settle();
    let extension = fixture.journal.next_extension().unwrap();
    assert!(!fixture.drain());
    extension.write().unwrap();
    fixture.journal.extended(Some(&extension));
    assert!(fixture.drain());
}

#[test]
fn tracked_ends_match_replay_even_with_too_many_partitions() {
    let mut fixture = Fixture::new(1);
    let parts: Vec<PartitionId> = (0..).map(PartitionId).take(FIRST_BYTES / END_BYTES).collect();
    for part in &parts {
        fixture.journal.add_end(*part, END);
    }
    assert!(!fixture.journal.tracks_end(parts[0]), "its end is only queued");
    assert!(fixture.drain());
    assert_eq!(fixture.recovered_ends().len(), parts.len());
    let later = LogPosition { offset: 4, ..END };
    fixture.journal.add_end(parts[0], later);
    fixture.journal.forget(parts[1]);
    for _ in 0..4 {
        fixture.settle();
        assert!(fixture.commit(&vec![1; SMALL_BYTES]), "the largest entry fits after the ends");
    }
    let (ends, known) = (fixture.recovered_ends(), parts.iter().filter(|part| fixture.journal.tracks_end(**part)));
    assert!(ends.keys().eq(known));
    assert_eq!((ends.len(), ends[&parts[0]], ends.get(&parts[1])), (parts.len() / 4 - 1, later, None));
}

#[test]
fn the_queue_is_bounded_and_what_it_declines_is_flushed_in_its_own_file() {
    let mut fixture = Fixture::new(1);
    assert!(fixture.journal.accepts(SMALL_BYTES) && !fixture.journal.accepts(SMALL_BYTES + 1));
    for _ in 0..100 {
        fixture.journal.add_rows(Some(vec![1; SMALL_BYTES]));
    }
    assert!(fixture.journal.queued_bytes < QUEUED_ENTRIES * SMALL_BYTES + SMALL_BYTES && !fixture.journal.accepts(1));
    let mut flushes = Vec::new();
    while let Some(frame) = fixture.journal.next_frame() {
        flushes.extend(frame.flushes_rows.then_some(frame.last_entry));
        fixture.journal.written(&frame);
        fixture.settle();
    }
    assert_eq!(flushes, [100]);
    assert!(fixture.journal.accepts(SMALL_BYTES));
}

#[test]
fn halves_grow_even_if_each_is_full_before_the_other_is_settled() {
    let mut fixture = Fixture::new(16);
    for _ in 0..4 {
        while fixture.commit(&vec![1; SMALL_BYTES]) {}
        while let Some(extension) = fixture.journal.next_extension() {
            extension.write().unwrap();
            fixture.journal.extended(Some(&extension));
        }
        fixture.settle();
        assert!(fixture.drain());
    }
    let sizes = FILES.map(|name| fixture.disk.size(Path::new(name)).unwrap());
    assert!(sizes.contains(&(16 * FIRST_BYTES as u64)), "{sizes:?}");
}

#[test]
fn an_erasure_overwrites_every_earlier_frame_and_keeps_what_replay_needs() {
    const MARK: &[u8] = b"card-4111";
    let per_half = FIRST_BYTES / BLOCK_BYTES - 1;
    for marked in [1, per_half - 1, per_half, per_half + 1, 2 * per_half - 1, 2 * per_half + 3] {
        for is_busy in [false, true] {
            let what = format!("{marked} frames, busy: {is_busy}");
            let mut fixture = Fixture::new(2);
            let has_mark = |fixture: &Fixture| {
                let files = FILES.map(|name| fixture.disk.content(Path::new(name)).unwrap()).concat();
                files.windows(MARK.len()).any(|bytes| bytes == MARK)
            };
            fixture.journal.add_end(PartitionId(1), END);
            for _ in 0..marked {
                assert!(fixture.commit(MARK));
                fixture.settle();
            }
            assert!(has_mark(&fixture));
            fixture.journal.begin_erasure();
            for step in 0..8 {
                let zeros = fixture.journal.next_erasure();
                assert!(if is_busy { fixture.commit(&[step]) } else { fixture.drain() }, "{what}: a commit waits");
                if let Some(zeros) = zeros {
                    zeros.write().unwrap();
                    fixture.journal.erased(Some(&zeros));
                }
                assert!(!is_busy || fixture.recovered().last() == Some(&vec![step]), "{what}");
                assert_eq!(fixture.recovered_ends()[&PartitionId(1)], END, "{what}");
                if fixture.journal.is_settlement_due() {
                    fixture.settle();
                }
            }
            assert!(!fixture.journal.is_erasing() && !has_mark(&fixture), "{what}");
            if marked == 1 {
                assert!(fixture.journal.next_extension().is_none(), "an erasure does not grow the journal");
                fixture.journal.begin_erasure();
                assert_eq!(fixture.journal.is_erasing(), is_busy, "an idle journal is erased once");
            }
        }
    }
}

#[test]
fn pressure_rises_only_while_the_other_half_is_not_settled() {
    use super::JournalPressure::{Full, High, Low};
    let mut fixture = Fixture::new(1);
    fixture.journal.halves.as_mut().unwrap().sizes.entry_bytes = 4_000;
    let mut seen = Vec::new();
    while fixture.commit(&[1; 3_000]) {
        seen.push(fixture.journal.pressure());
    }
    fixture.settle();
    seen.push(fixture.journal.pressure());
    seen.dedup();
    assert_eq!(seen, [Low, High, Full, Low]);
}
