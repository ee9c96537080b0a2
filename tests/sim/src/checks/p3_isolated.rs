//! P3: a consumer that begins in the end is given what one was given that read all along.

use crate::reader::Readers;
use crate::runtime::harness::Harness;

/// Every partition.
pub fn check(harness: &Harness, readers: &Readers) {
    for part in harness.parts.keys() {
        readers.read_again(harness, *part);
    }
}
