//! Takes the byte order mark off the input, and turns UTF-16 into UTF-8 as it arrives.

use std::io::{self, Cursor, Read};

use crate::cli::table::warn;

const UTF_8: &[u8] = b"\xef\xbb\xbf";
const UTF_16_LE: &[u8] = b"\xff\xfe";
const UTF_16_BE: &[u8] = b"\xfe\xff";
const UTF_32_LE: &[u8] = b"\xff\xfe\0\0";
const UTF_32_BE: &[u8] = b"\0\0\xfe\xff";
const PIECE_BYTES: usize = 64 << 10;

pub(super) const RAW: &str = "--raw keeps every byte";

/// Decides by the first four bytes. A shorter first line does not wait for the second.
pub(in crate::cli) fn decoded(mut input: impl Read + 'static) -> io::Result<Box<dyn Read>> {
    let mut start = Vec::new();
    while start.len() < UTF_32_LE.len()
        && !start.ends_with(b"\n")
        && input.by_ref().take(1).read_to_end(&mut start)? > 0
    {}
    if start == UTF_32_LE || start == UTF_32_BE {
        return Err(unusable("it is UTF-32: save it as UTF-8"));
    }
    let is_text = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    if matches!(start.as_slice(), [one, 0, other, 0] | [0, one, 0, other] if is_text(one) && is_text(other)) {
        return Err(unusable(&format!("it looks like UTF-16 without a byte order mark: save it as UTF-8; {RAW}")));
    }
    let mark = [UTF_8, UTF_16_LE, UTF_16_BE].into_iter().find(|mark| start.starts_with(mark));
    let rest = Cursor::new(start.split_off(mark.map_or(0, <[u8]>::len))).chain(input);
    let unit = match mark {
        Some(UTF_16_LE) => u16::from_le_bytes,
        Some(UTF_16_BE) => u16::from_be_bytes,
        Some(_) => {
            warn(&format!("the input's byte order mark is left out; {RAW}"));
            return Ok(Box::new(rest));
        }
        None => return Ok(Box::new(rest)),
    };
    warn(&format!("the input is UTF-16, and is stored as UTF-8; {RAW}"));
    Ok(Box::new(Utf16 { input: rest, unit, undecoded: Vec::new(), text: Cursor::default() }))
}

fn unusable(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

struct Utf16<R> {
    input: R,
    unit: fn([u8; 2]) -> u16,
    /// A character that has not arrived whole, or all from an invalid one on.
    undecoded: Vec<u8>,
    text: Cursor<Vec<u8>>,
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.text.read(into)?;
            if count > 0 || into.is_empty() {
                return Ok(count);
            }
            let invalid = || unusable(&format!("it begins as UTF-16, but is not valid as that; {RAW}"));
            // The longest character has four bytes.
            if self.undecoded.len() >= 4 {
                return Err(invalid());
            }
            let mut piece = vec![0; PIECE_BYTES];
            let count = self.input.read(&mut piece)?;
            if count == 0 {
                return if self.undecoded.is_empty() { Ok(0) } else { Err(invalid()) };
            }
            self.undecoded.extend(piece.iter().take(count));
            let (pairs, _) = self.undecoded.as_chunks();
            let text: String = char::decode_utf16(pairs.iter().copied().map(self.unit)).map_while(Result::ok).collect();
            self.undecoded.drain(..2 * text.encode_utf16().count());
            self.text = Cursor::new(text.into_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives one byte at a time, as a slow pipe may.
    struct Trickle(Cursor<Vec<u8>>);

    impl Read for Trickle {
        fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
            self.0.by_ref().take(1).read(into)
        }
    }

    #[test]
    fn a_character_may_arrive_in_parts() {
        let text = "aü\n😀\u{a00}\n";
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes = format!("\u{feff}{text}").encode_utf16().flat_map(unit).collect();
            assert_eq!(io::read_to_string(decoded(Trickle(Cursor::new(bytes))).unwrap()).unwrap(), text);
        }
    }
}
