//! The targets that need the broker's crates.

mod acls;
mod batches;
mod config;
mod frames;
mod journal;
mod meta;
mod names;
mod requests;
mod sasl;
mod segments;

use crate::{Seeds, Target};

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "frames", seeds: frames::seeds, check: frames::check },
    Target { name: "requests", seeds: requests::seeds, check: requests::check },
    Target { name: "batches", seeds: batches::seeds, check: batches::check },
    Target { name: "sasl", seeds: sasl::seeds, check: sasl::check },
    Target { name: "names", seeds: names::seeds, check: names::check },
    Target { name: "acls", seeds: acls::seeds, check: acls::check },
    Target { name: "segments", seeds: segments::seeds, check: segments::check },
    Target { name: "meta", seeds: meta::seeds, check: meta::check },
    Target { name: "journal", seeds: journal::seeds, check: journal::check },
    Target { name: "config", seeds: config::seeds, check: config::check },
];

/// An input that is read as a series of choices. After its end, every choice is 0.
struct Choices<'a>(&'a [u8]);

impl<'a> Choices<'a> {
    fn bytes(&mut self, most: usize) -> &'a [u8] {
        self.0.split_off(..most.min(self.0.len())).unwrap()
    }

    fn byte(&mut self) -> u8 {
        self.bytes(1).first().copied().unwrap_or(0)
    }

    fn below(&mut self, bound: usize) -> usize {
        let width = if bound > 256 { 3 } else { 1 };
        self.bytes(width).iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte)) % bound.max(1)
    }

    fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())].clone()
    }

    /// Damages a file as a disk or a crash might.
    fn damage(&mut self, file: &mut Vec<u8>) {
        let (at, length) = (self.below(file.len()), self.below(16) + 1);
        match self.below(6) {
            0 => file.truncate(at),
            1 => file.extend(self.bytes(length * 8)),
            2 => file.iter_mut().skip(at).take(512).for_each(|byte| *byte = 0),
            3 => file.extend_from_within(at..),
            4 => file[at..].iter_mut().zip(self.bytes(length)).for_each(|(byte, new)| *byte = *new),
            _ => file[at..].iter_mut().zip(self.bytes(length)).for_each(|(byte, bits)| *byte ^= bits),
        }
    }
}

/// Seeds for a target that reads its input as [`Choices`].
fn random_choices(count: u32, length: u32) -> Seeds {
    let byte = |number: u32| (crc32c::crc32c(&number.to_be_bytes()).wrapping_mul(0x9e37_79b1) >> 24) as u8;
    (0..count).map(|seed| (seed * length..(seed + 1) * length).map(byte).collect()).collect()
}
