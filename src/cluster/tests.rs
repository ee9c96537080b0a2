//! The encodings and the plans. The simulator tests everything that has state.

use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::fields::RowWriter;

use crate::cache::chunks::Local;
use crate::checkpoints::history::{MAX_TAILS, read_history, retain};
use crate::checkpoints::manifest::{ListedFile, Manifest, MetaLayers};
use crate::checkpoints::packing::{new_ranges, pack, sparse_objects};
use crate::checkpoints::pages::due_runs;
use crate::checkpoints::tails::Reaches;
use crate::journal::format::{
    BucketPlace, Entry, FORMAT, Frame, ObjectName, Page, Piece, PiecePage, RetainedCheckpoint, seal,
};
use crate::restore::LEAP;
use crate::services::backend::{FramePosition, FrameRow};
use crate::services::bucket::Bucket;
use crate::services::memory::MemObjects;
use crate::state::file::Content;
use crate::state::spans::ByteSpans;
use oncelog_store::StoreError;

const AT: FramePosition = FramePosition { number: 7, writer: 8, lap: 9 };

fn piece(counter: i64, range: std::ops::Range<u64>, object_bytes: u32) -> Piece {
    let (object, length) =
        (ObjectName { claim: 1, counter, writer: 3 }, u32::try_from(range.end - range.start).unwrap());
    Piece { at: range.start, length, crc: 4, object, offset: 5, object_bytes }
}

fn pieces(all: impl IntoIterator<Item = Piece>) -> ByteSpans<BucketPlace> {
    let mut pieces = ByteSpans::default();
    all.into_iter().for_each(|piece| pieces.put(piece.range(), BucketPlace::Piece(piece)));
    pieces
}

fn retained(wall_ms: i64, is_root: bool) -> RetainedCheckpoint {
    RetainedCheckpoint { at: AT, wall_ms, floor: ObjectName { claim: 1, counter: 2, writer: 3 }, is_root }
}

fn frame() -> Frame {
    let entries = vec![
        Entry::Claim { node: 1, format: 1 },
        Entry::Rows(vec![1, 2]),
        Entry::CreateDir("t-0".to_owned()),
        Entry::Create { file: 3, path: "t-0/a".to_owned(), wall_ms: 4 },
        Entry::Write { file: 3, at: 0, bytes: Bytes::from_static(b"abc"), wall_ms: 5 },
        Entry::Truncate { file: 3, length: 2 },
        Entry::Stored { file: 3, used: 0..2, piece: piece(2, 0..3, 9) },
        Entry::Rename { from: "t-0/a".to_owned(), to: "t-0/b".to_owned() },
        Entry::Remove("t-0/b".to_owned()),
        Entry::RemoveDir("t-0".to_owned()),
        Entry::Checkpoints(vec![retained(6, true)]),
        Entry::Resign,
    ];
    Frame { format: 1, predecessor: 10, wall_ms: 11, confirmed: 6, entries }
}

fn file(number: u64, inline: &'static [u8], all: ByteSpans<BucketPlace>) -> ListedFile {
    ListedFile {
        path: format!("t-0/{number}"),
        number,
        modified_ms: 5,
        inline: Bytes::from_static(inline),
        pieces: Arc::new(all),
    }
}

fn manifest() -> Manifest {
    let files =
        vec![file(1, b"small", ByteSpans::default()), file(2, b"", pieces([piece(1, 0..3, 9), piece(2, 3..8, 9)]))];
    let checkpoints = vec![retained(6, false)];
    let dirs = vec!["t-0".to_owned()];
    let mut manifest = Manifest { format: 1, checkpoints, next_file: 3, dirs, files, ..Manifest::default() };
    manifest.put(None, piece(3, 0..9, 9));
    manifest
}

fn page(counter: i64, length: u64) -> Page {
    Page { piece: piece(counter, 0..length, 900), copy: piece(counter + 1, 0..0, 0).object }
}

fn piece_page(counter: i64, covered: std::ops::Range<u64>) -> Arc<PiecePage> {
    Arc::new(PiecePage {
        page: page(counter, 900),
        covered,
        objects: piece(1, 0..0, 0).object..=piece(2, 0..0, 0).object,
    })
}

fn paged_frame() -> Frame {
    Frame { format: 2, entries: vec![Entry::Paged { file: 3, used: 8..20, page: piece_page(4, 8..30) }], ..frame() }
}

fn paged_manifest() -> Manifest {
    let meta_layers = MetaLayers { bytes: 2_048, pages: vec![page(6, 900)] };
    let mut manifest = Manifest { format: 2, meta: ByteSpans::default(), meta_layers, ..manifest() };
    Arc::make_mut(&mut manifest.files[1].pieces).put(8..20, BucketPlace::Page(piece_page(4, 8..30)));
    manifest
}

fn decode(bytes: &[u8], at: FramePosition) -> Result<Manifest, StoreError> {
    Manifest::decode(bytes, at, FORMAT, &|page| panic!("{page:?} is read"))
}

/// Databases and buckets hold these bytes, so every later release must read them.
#[test]
fn format_1_stays_readable() {
    let (frame_bytes, manifest_bytes) = (include_bytes!("tests/group-1.bin"), include_bytes!("tests/manifest-1.bin"));
    assert_eq!(Frame::decode(&FrameRow { at: AT, body: Bytes::from_static(frame_bytes) }, FORMAT).unwrap(), frame());
    assert_eq!(decode(manifest_bytes, AT).unwrap(), manifest());
    assert_eq!((&*frame().encode(AT).body, &*manifest().encode(AT, &[])), (&frame_bytes[..], &manifest_bytes[..]));
}

#[test]
fn format_2_stays_readable() {
    let (frame_bytes, manifest_bytes) = (include_bytes!("tests/frame-2.bin"), include_bytes!("tests/manifest-2.bin"));
    assert_eq!(
        Frame::decode(&FrameRow { at: AT, body: Bytes::from_static(frame_bytes) }, FORMAT).unwrap(),
        paged_frame()
    );
    assert_eq!(decode(manifest_bytes, AT).unwrap(), paged_manifest());
    assert_eq!(&*paged_frame().encode(AT).body, frame_bytes);
    assert_eq!(&*paged_manifest().encode(AT, &[]), manifest_bytes);
}

#[test]
fn a_history_that_is_rebuilt_from_an_older_manifest_keeps_a_root() {
    let checkpoint =
        |number, is_root| RetainedCheckpoint { at: FramePosition { number, ..AT }, ..retained(0, is_root) };
    let (old, root, later) = (checkpoint(1, false), checkpoint(LEAP + 1, true), checkpoint(LEAP + 2, false));
    let last = checkpoint(LEAP + 3, false);
    for (listed_before, expected) in
        [(vec![old, root, later], vec![root, later, last]), (vec![old], vec![old, checkpoint(LEAP + 3, true)])]
    {
        let bucket = Bucket::new(Arc::new(MemObjects::default()), "id");
        // A manifest that does not list itself is damaged.
        bucket.put_manifest(last.at, &manifest(), &[]).unwrap();
        let at = listed_before.last().unwrap().at;
        bucket.put_manifest(at, &Manifest { checkpoints: listed_before, ..manifest() }, &[]).unwrap();
        assert_eq!(read_history(&bucket, last, &[at]).unwrap(), expected);
    }
}

#[test]
fn long_runs_of_pieces_and_parts_of_pages_become_pages() {
    let sizes = crate::ClusterSizes { active_page_pieces: 3, sealed_page_pieces: 2, ..crate::ClusterSizes::REAL };
    // Each character is ten bytes: a piece, a whole page, or a part of one.
    for (layout, is_sealed, expected) in [
        ("pp", false, "[]"),
        ("pp", true, "[0..20]"),
        ("pppWppWppp", false, "[0..30, 70..100]"),
        ("WfpfW", false, "[10..40]"),
        ("WWW", false, "[]"),
        ("WWW", true, "[0..30]"),
    ] {
        let mut spans = ByteSpans::default();
        for (start, character) in (0..).step_by(10).zip(layout.chars()) {
            let place = match character {
                'p' => BucketPlace::Piece(piece(1, start..start + 10, 10)),
                'W' => BucketPlace::Page(piece_page(4, start..start + 10)),
                _ => BucketPlace::Page(piece_page(4, 0..100)),
            };
            spans.put(start..start + 10, place);
        }
        let runs = due_runs(&[file(0, b"", spans)], &|_| is_sealed, &oncelog_engine::SortedSet::new(), &sizes);
        assert_eq!(format!("{:?}", runs.iter().map(|run| &run.range).collect::<Vec<_>>()), expected, "{layout}");
    }
}

#[test]
fn a_flipped_bit_a_cut_and_another_position_are_damage() {
    let decodes = |body: &[u8], at| {
        Frame::decode(&FrameRow { at, body: Bytes::copy_from_slice(body) }, FORMAT).is_ok() || decode(body, at).is_ok()
    };
    for whole in [frame().encode(AT).body, manifest().encode(AT, &[]), paged_manifest().encode(AT, &[])] {
        assert!(decodes(&whole, AT) && !decodes(&whole, FramePosition { lap: 0, ..AT }));
        for at in 0..whole.len() {
            let mut flipped = whole.to_vec();
            flipped.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= 1 << (at % 8));
            assert!(!decodes(&flipped, AT) && !decodes(&whole.slice(..at), AT), "byte {at}");
        }
    }
}

#[test]
fn a_newer_format_is_named() {
    let claim = Frame { entries: vec![Entry::Claim { node: 1, format: u8::MAX }], ..frame() }.encode(AT);
    for row in [claim, FrameRow { at: AT, body: seal(RowWriter::versioned(u8::MAX), AT) }] {
        assert!(Frame::decode(&row, FORMAT).unwrap_err().to_string().ends_with("start a newer release"));
    }
}

#[test]
fn a_span_replaces_what_it_overlaps() {
    let mut spans = ByteSpans::default();
    let listed = |spans: &ByteSpans<char>| {
        spans.all().iter().map(|span| format!("{}{:?} ", span.value, span.range)).collect::<String>()
    };
    for (range, value, expected) in [
        (0..10, 'a', "a0..10 "),
        (4..6, 'b', "a0..4 b4..6 a6..10 "),
        (12..14, 'c', "a0..4 b4..6 a6..10 c12..14 "),
        (3..13, 'd', "a0..3 d3..13 c13..14 "),
        (5..5, 'e', "a0..3 d3..13 c13..14 "),
    ] {
        spans.put(range, value);
        assert_eq!(listed(&spans), expected);
    }
    spans.remove(2..4);
    spans.cut(12);
    assert_eq!((listed(&spans).as_str(), spans.gaps(&(1..13))), ("a0..2 d4..12 ", vec![2..4, 12..13]));
}

const SMALL: crate::ClusterSizes =
    crate::ClusterSizes { object_bytes: 700, tolerated_waste_bytes: 1, ..crate::ClusterSizes::REAL };

#[test]
fn small_cached_pieces_are_uploaded_again_with_the_new_bytes() {
    for (ends, cached_from, sent, expected) in [
        (&[][..], 0, 1_500, "[0..500, 500..1000, 1000..1500]"),
        (&[100], 0, 100, "[]"),
        (&[100], 0, 150, "[100..150]"),
        (&[200, 300], 0, 400, "[0..400]"),
        (&[200, 300], 200, 400, "[200..400]"),
        (&[100, 200, 300], 0, 400, "[200..400]"),
        (&[400], 0, 1_000, "[400..1000]"),
    ] {
        let starts = std::iter::once(0).chain(ends.iter().copied());
        let pieces = Arc::new(pieces(starts.zip(ends).map(|(start, end)| piece(1, start..*end, 700))));
        let mut content = Content { sent, pieces, ..Content::default() };
        content.local.put(cached_from..sent, Local::Memory(Bytes::new()));
        assert_eq!(format!("{:?}", new_ranges(&content, &SMALL)), expected, "{ends:?}");
    }
}

#[test]
fn an_object_holds_exactly_its_pieces() {
    let packed = |bytes: &[u8]| pack(ObjectName::default(), bytes, [7..9, 0..3]);
    let places = packed(b"abcde").unwrap().iter().map(|piece| (piece.range(), piece.offset)).collect::<Vec<_>>();
    assert_eq!(places, [(7..9, 0), (0..3, 2)]);
    assert!(packed(b"abcd").is_err() && packed(b"abcdef").is_err());
}

#[test]
fn the_emptiest_objects_are_repacked_until_little_is_wasted() {
    for (used, expected) in
        [(&[700, 700, 650][..], &[][..]), (&[700, 100, 600, 700], &[1]), (&[300, 100, 700], &[0, 1])]
    {
        let files: Vec<_> =
            (0..).zip(used).map(|(object, used)| file(0, b"", pieces([piece(object, 0..*used, 700)]))).collect();
        assert_eq!(
            sparse_objects(&files, &SMALL).iter().map(|name| name.counter).collect::<Vec<_>>(),
            expected,
            "{used:?}"
        );
    }
}

/// The times are minutes, and a negative one is a root.
#[test]
fn checkpoints_thin_out_with_age() {
    for (history, list, expected) in [
        (60, &[1, 2, 11, 12, 25, 31, 32, 40][..], &[1, 11, 25, 31, 32, 40][..]),
        (20, &[1, 2, 11, 21, 25, 31, 40], &[21, 31, 40]),
        (1, &[1, 2, 3, 4, 90], &[3, 4, 90]),
        (1_440, &[1, 11, 21, 22, 5_000], &[1, 11, 21, 22, 5_000]),
        (60, &[11, 12, 13, -14, 39, 40], &[11, 13, -14, 39, 40]),
        (60, &[11, -12, 13, 39, 40], &[11, -12, 39, 40]),
        (20, &[11, -12, 21, 31, 39, 40], &[21, 31, 39, 40]),
    ] {
        let of =
            |list: &[i64]| list.iter().map(|minute| retained(minute.abs() * 60_000, *minute < 0)).collect::<Vec<_>>();
        let mut kept = of(list);
        retain(&mut kept, history * 60_000, &Reaches::new());
        assert_eq!(kept, of(expected), "{list:?}");
    }
}

/// The times are minutes, and a checkpoint's time is its number too.
#[test]
fn the_base_of_a_tail_stays_while_its_deletion_is_within_the_history() {
    let thinned = |history: i64, list: &[i64], tails: &[(i64, i64)]| {
        let at = |minute: &i64| RetainedCheckpoint {
            at: FramePosition { number: *minute, ..AT },
            ..retained(minute * 60_000, false)
        };
        let mut kept = list.iter().map(at).collect();
        retain(&mut kept, history * 60_000, &tails.iter().map(|(base, minute)| (*base, minute * 60_000)).collect());
        kept.iter().map(|checkpoint| checkpoint.at.number).collect::<Vec<i64>>()
    };
    assert_eq!(thinned(60, &[1, 2, 3, 4, 39, 40], &[(3, 3)]), [1, 3, 39, 40]);
    assert_eq!(thinned(20, &[15, 24, 32, 39, 40], &[(15, 20)]), [15, 24, 32, 39, 40]);
    assert_eq!(thinned(20, &[15, 24, 32, 39, 40], &[(15, 19)]), [24, 32, 39, 40]);
    let all: Vec<i64> = (0..1_000).collect();
    let kept = thinned(1_440, &all, &all.iter().map(|minute| (*minute, *minute)).collect::<Vec<_>>());
    assert_eq!(kept.len(), MAX_TAILS + (all.len() - MAX_TAILS) / 10);
}
