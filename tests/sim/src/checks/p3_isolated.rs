//! P3: a consumer that starts after the run reads the same records as one that followed the log.

use crate::reader::Readers;
use crate::runtime::harness::Harness;

pub fn check(harness: &Harness, readers: &Readers) {
    for part in harness.parts.keys() {
        readers.read_again(harness, *part);
    }
}
