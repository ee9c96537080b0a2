//! An erasure leaves no record and no row in the journal or the write-ahead log, whatever earlier processes have left there.

use std::path::Path;

use oncelog_runtime::harness::Harness;
use oncelog_store::journal::{BLOCK_BYTES, FILES};
use oncelog_store::names::META_WAL;

/// These follow docs/contributing/format.md: a frame's header, and the size and front of an entry that is only a log's end.
const HEADER_BYTES: usize = 44;
const END_BYTES: usize = 37;
const END_FRONT: [u8; 5] = [2, 0, 0, 0, 32];

/// The broker must be a single node without work or faults.
pub fn check(harness: &mut Harness) {
    harness.erase_all();
    assert_eq!(harness.broken, None, "P8: an erasure ends the process");
    let wal = harness.disk.content(Path::new(META_WAL)).unwrap();
    assert!(wal.iter().all(|byte| *byte == 0), "{META_WAL} is not erased");
    for name in FILES {
        // Some runs have no journal.
        let Ok(content) = harness.disk.content(Path::new(name)) else { continue };
        for (at, block) in content.chunks(BLOCK_BYTES).enumerate() {
            let mut rest = if block.starts_with(b"OnJn") { &block[HEADER_BYTES..] } else { block };
            while rest.starts_with(&END_FRONT) {
                rest = &rest[END_BYTES..];
            }
            assert!(rest.iter().all(|byte| *byte == 0), "block {at} of {name} is not erased");
        }
    }
}
