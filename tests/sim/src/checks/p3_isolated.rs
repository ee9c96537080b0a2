//! P3: a consumer that starts after the run reads the same records as one that followed the log.

use oncelog_runtime::harness::Harness;

use crate::reader::Readers;

pub fn check(harness: &Harness, readers: &Readers) {
    for part in harness.parts.keys() {
        readers.read_again(harness, *part);
    }
}
