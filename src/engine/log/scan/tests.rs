#![expect(clippy::arithmetic_side_effects, reason = "a test may count freely: an overflow fails it")]

use super::*;

fn sealed(base_offset: Offset, leader_epoch: i32, records: i32, payload: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    bytes.extend(base_offset.to_be_bytes());
    bytes.extend(i32::try_from(49 + payload.len()).unwrap().to_be_bytes());
    bytes.extend(leader_epoch.to_be_bytes());
    bytes.push(2);
    bytes.extend([0; 4]);
    bytes.extend(0_i16.to_be_bytes());
    bytes.extend((records - 1).to_be_bytes());
    bytes.extend([0; 16]);
    bytes.extend((-1_i64).to_be_bytes());
    bytes.extend((-1_i16).to_be_bytes());
    bytes.extend((-1_i32).to_be_bytes());
    bytes.extend(records.to_be_bytes());
    bytes.extend(payload);
    let crc = batch::checksum(&bytes);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    bytes
}

const START: ExpectedBatch = ExpectedBatch { next_offset: 7, leader_epoch: 3 };

/// The result of [`scan`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Scanned {
    /// The total size of the leading valid batches.
    sound_bytes: usize,
    /// The offset after them.
    next_offset: Offset,
    /// The first flaw, if the end was not reached.
    flaw: Option<BatchFlaw>,
    verdict: TailVerdict,
}

/// Scans a segment's tail in memory. `bytes` is everything after the synced position.
fn scan(bytes: &[u8], start: ExpectedBatch, witness: Offset) -> Scanned {
    let (mut at, mut expected, mut flaw) = (0_usize, start, None);
    while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
        match check_batch(rest, expected) {
            Ok((header, size)) => {
                at = at.saturating_add(size);
                expected = ExpectedBatch::after(&header);
            }
            Err(found) => {
                flaw = Some(found);
                break;
            }
        }
    }
    let more = flaw.is_some() && has_sound_batch(bytes, at.saturating_add(1), expected.next_offset);
    let verdict = verdict(flaw, expected.next_offset, witness, more);
    Scanned { sound_bytes: at, next_offset: expected.next_offset, flaw, verdict }
}

fn has_sound_batch(bytes: &[u8], start: usize, from: Offset) -> bool {
    let mut at = start;
    for _ in 0..MAX_CANDIDATES {
        let Some((found, header)) = find_candidate(bytes, at, from) else {
            return false;
        };
        let whole = header.size().and_then(|size| bytes.get(found..found.checked_add(size)?));
        if whole.is_some_and(|whole| check_sum(&header, whole).is_ok()) {
            return true;
        }
        at = found.saturating_add(1);
    }
    false
}

#[test]
fn a_torn_tail_at_every_cut() {
    let first = sealed(7, 3, 2, b"first");
    let whole = [first.clone(), sealed(9, 4, 1, b"second")].concat();
    for cut in 0..=whole.len() {
        let found = scan(&whole[..cut], START, 0);
        let (sound, next) = match cut {
            _ if cut == whole.len() => (whole.len(), 10),
            _ if cut >= first.len() => (first.len(), 9),
            _ => (0, 7),
        };
        assert_eq!((found.sound_bytes, found.next_offset), (sound, next), "cut at {cut}");
        let verdict = if sound == cut { TailVerdict::Sound } else { TailVerdict::TornTail };
        assert_eq!(found.verdict, verdict, "2.4: cut at {cut}");
        if next < 10 {
            assert_eq!(scan(&whole[..cut], START, 10).verdict, TailVerdict::Damage, "2.4 witness: cut at {cut}");
        }
    }
}

#[test]
fn every_flipped_bit_is_noticed() {
    let first = sealed(7, 3, 2, b"first");
    let whole = [first.clone(), sealed(9, 4, 1, b"second")].concat();
    for bit in first.len() * 8..whole.len() * 8 {
        let mut bytes = whole.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let found = scan(&bytes, START, 0);
        // An increased leader epoch is the only corruption that the scan cannot detect.
        let in_epoch = (first.len() + 12..first.len() + 16).contains(&(bit / 8));
        let raised = i32::from_be_bytes(bytes[first.len() + 12..first.len() + 16].try_into().unwrap()) >= 3;
        if in_epoch && raised {
            assert_eq!(found.verdict, TailVerdict::Sound, "bit {bit}");
        } else {
            assert_eq!((found.sound_bytes, found.verdict), (first.len(), TailVerdict::TornTail), "bit {bit}");
        }
    }
}

#[test]
fn flawed_batches_are_rejected() {
    let good = sealed(7, 3, 2, b"payload");
    let changed = |at: usize, value: u8| {
        let mut bytes = good.clone();
        bytes[at] = value;
        bytes
    };
    for (bytes, flaw) in [
        (good[..60].to_vec(), BatchFlaw::ShortHeader),
        (good[..61].to_vec(), BatchFlaw::ShortBatch),
        (changed(8, 0x80), BatchFlaw::BadLength),
        (changed(11, 48), BatchFlaw::BadLength),
        (changed(16, 1), BatchFlaw::BadMagic),
        (sealed(8, 3, 2, b""), BatchFlaw::WrongOffset),
        (sealed(6, 3, 2, b""), BatchFlaw::WrongOffset),
        (sealed(7, 2, 2, b""), BatchFlaw::FallingEpoch),
        (sealed(7, 3, 0, b""), BatchFlaw::BadCount),
        (changed(61, 0), BatchFlaw::BadChecksum),
        (vec![0; 100], BatchFlaw::BadLength),
    ] {
        assert_eq!(scan(&bytes, START, 0).flaw, Some(flaw));
    }
}

#[test]
fn sound_batches_after_a_flaw_are_a_hole() {
    let lost = vec![0; 80];
    let later = sealed(20, 3, 2, b"later");
    let old = sealed(3, 3, 2, b"from an earlier life");
    for (rest, verdict) in [(&later, TailVerdict::Hole), (&old, TailVerdict::TornTail)] {
        let bytes = [sealed(7, 3, 2, b""), lost.clone(), rest.clone()].concat();
        let found = scan(&bytes, START, 0);
        assert_eq!((found.sound_bytes, found.verdict), (61, verdict), "2.4");
    }
}

#[test]
fn hostile_bytes_end_the_search() {
    let mut fake = sealed(20, 3, 2, b"");
    fake[17] ^= 1;
    let bytes = [vec![0; 61], fake.repeat(2000), sealed(30, 3, 1, b"")].concat();
    assert_eq!(scan(&bytes, START, 0).verdict, TailVerdict::TornTail, "after {MAX_CANDIDATES} candidates");
}
