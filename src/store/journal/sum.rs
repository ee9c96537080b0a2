//! Computes the CRC-32C of a group without reading its batches a second time.
//!
//! Each batch carries the CRC-32C of nearly all its bytes, which was verified when it arrived. The checksum of two pieces
//! is that of the first, multiplied by x to the power of the second's length in bits, plus that of the second.
//! `crc32c::crc32c_combine` does the same, but takes longer than reading 64 KiB.

use super::SMALL_BYTES;
use crate::engine::batch::CHECKSUMMED_FROM;

/// In this bit order, the highest bit is the coefficient of x⁰.
const POLYNOMIAL: u32 = 0x82F6_3B78;
const ONE: u32 = 1 << 31;
/// A length is split into steps of this many bytes and a rest.
const STEP_BYTES: usize = 128;
/// A shorter batch is quicker to read.
const MIN_BYTES: usize = if cfg!(simulator) { STEP_BYTES } else { 8 * STEP_BYTES };

/// The factor for each number of steps.
#[expect(clippy::indexing_slicing, reason = "the compiler evaluates it")]
static FACTORS: [u32; SMALL_BYTES / STEP_BYTES + 1] = {
    let (mut factors, mut factor, mut steps) = ([0; _], ONE, 0);
    while steps < factors.len() {
        factors[steps] = factor;
        let mut bits = 0;
        while bits < 8 * STEP_BYTES {
            (factor, bits) = ((factor >> 1) ^ (POLYNOMIAL * (factor & 1)), bits + 1);
        }
        steps += 1;
    }
    factors
};

/// Multiplies two polynomials without reducing the product. Each integer product uses every fourth bit of its factors, so
/// that the carries stay in the bits between them.
fn multiply(left: u32, right: u32) -> u64 {
    let (fourth, mut product) = (|shift: u32| 0x1111_1111_1111_1111_u64 << (shift % 4), 0);
    for one in 0..4 {
        for other in 0..4 {
            let partial = (u64::from(left) & fourth(one)).wrapping_mul(u64::from(right) & fourth(other));
            product ^= partial & fourth(one + other);
        }
    }
    product << 1
}

/// The checksum of a buffer that grows.
pub struct GroupSum {
    checksum: u32,
    /// Where the bytes end that it covers so far.
    end: usize,
}

impl GroupSum {
    pub(super) fn from(start: usize) -> Self {
        Self { checksum: 0, end: start }
    }

    /// Takes the buffer's last bytes, from `start` on, as a batch with a valid checksum.
    pub(super) fn add_batch(&mut self, buffer: &[u8], start: usize) {
        let Some((front, covered)) = buffer.split_at_checked(start + CHECKSUMMED_FROM) else { return };
        // Taking the checksum of the product reduces it, and also multiplies it as four more bytes would.
        let Some(length) = covered.len().checked_sub(4).filter(|_| covered.len() >= MIN_BYTES) else { return };
        // A batch's checksum stands right before the bytes that it covers.
        let (Some(factor), Some(known)) = (FACTORS.get(length / STEP_BYTES), front.last_chunk()) else { return };
        let mut padded = [0; 8 + STEP_BYTES];
        padded[..8].copy_from_slice(&multiply(self.finish(front), *factor).to_le_bytes());
        // CRC-32C inverts its first and last value, which is undone here.
        let shifted = !crc32c::crc32c_append(!0, padded.split_at(8 + length % STEP_BYTES).0);
        (self.checksum, self.end) = (shifted ^ u32::from_be_bytes(*known), buffer.len());
    }

    pub(super) fn finish(&self, buffer: &[u8]) -> u32 {
        crc32c::crc32c_append(self.checksum, buffer.split_at(self.end).1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::batch::checksum;

    #[test]
    fn the_sum_is_that_of_all_bytes_for_batches_of_any_length() {
        let lengths = (0..MIN_BYTES + 3 * STEP_BYTES).chain(SMALL_BYTES - STEP_BYTES..SMALL_BYTES + 2 * STEP_BYTES);
        for length in lengths {
            let (mut buffer, mut sum) = (vec![7; 11], GroupSum::from(3));
            for length in [length, 5_000] {
                let mut batch: Vec<u8> = (0..=250).cycle().skip(length % 9).take(CHECKSUMMED_FROM + length).collect();
                let known = checksum(&batch).to_be_bytes();
                batch[CHECKSUMMED_FROM - 4..CHECKSUMMED_FROM].copy_from_slice(&known);
                buffer.extend(&batch);
                sum.add_batch(&buffer, buffer.len() - batch.len());
            }
            assert_eq!(sum.end, buffer.len(), "the last batch is not read");
            buffer.extend(b"rows");
            assert_eq!(sum.finish(&buffer), crc32c::crc32c(&buffer[3..]), "{length}");
        }
    }
}
