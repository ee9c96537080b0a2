//! Decodes text, which Notepad and PowerShell may have saved as UTF-16 or with a byte order mark.

use std::io::{self, BufRead, Cursor, Read};
use std::path::Path;

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

/// Gives UTF-8 as the input arrives. It fails with [`io::ErrorKind::InvalidData`] after the last valid character.
pub struct Utf8Reader<R> {
    input: R,
    decoder: Decoder,
    text: Cursor<String>,
    after_text: Next,
}

#[derive(Clone, Copy)]
enum Next {
    More,
    End,
    Invalid(&'static str),
}

impl<R: BufRead> Utf8Reader<R> {
    pub fn new(input: R) -> Self {
        Self { input, decoder: UTF_8.new_decoder(), text: Cursor::default(), after_text: Next::More }
    }

    fn decode_more(&mut self) -> io::Result<()> {
        let bytes = self.input.fill_buf()?;
        let has_ended = bytes.is_empty();
        // The decoder stops when the text is full, and needs room for at least one character.
        let mut text = String::with_capacity(bytes.len() + 16);
        let (result, read) = self.decoder.decode_to_string_without_replacement(bytes, &mut text, has_ended);
        self.input.consume(read);
        // No text has a NUL, but UTF-32 and unmarked UTF-16 decode to many.
        if let Some(nul) = text.find('\0') {
            text.truncate(nul);
            self.after_text =
                Next::Invalid("it has a NUL, so it is binary, UTF-32 or unmarked UTF-16: save it as UTF-8");
        } else if matches!(result, DecoderResult::Malformed(..)) {
            self.after_text = Next::Invalid("it is neither UTF-8 nor UTF-16 with a byte order mark: save it as UTF-8");
        } else if has_ended {
            self.after_text = Next::End;
        }
        self.text = Cursor::new(text);
        Ok(())
    }
}

impl<R: BufRead> Read for Utf8Reader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.text.fill_buf()?.is_empty() {
            match self.after_text {
                Next::More => self.decode_more()?,
                Next::End => break,
                Next::Invalid(why) => return Err(io::Error::new(io::ErrorKind::InvalidData, why)),
            }
        }
        self.text.read(into)
    }
}

pub(super) fn read(path: &Path) -> io::Result<String> {
    #[expect(clippy::disallowed_methods, reason = "a file of settings is not in the data directory")]
    let bytes = std::fs::read(path)?;
    decode(&bytes).map_err(io::Error::other)
}

pub(super) fn decode(bytes: &[u8]) -> Result<String, String> {
    let mut text = String::new();
    match Utf8Reader::new(bytes).read_to_string(&mut text) {
        Ok(_) => Ok(text),
        Err(error) => Err(format!("line {}: {error}", text.matches('\n').count() + 1)),
    }
}

/// Decodes ISO 8859-1, which is Java's own encoding for properties.
pub(super) fn latin_1(bytes: &[u8]) -> Option<String> {
    (Encoding::for_bom(bytes).is_none() && !bytes.contains(&0)).then(|| bytes.iter().copied().map(char::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_character_may_arrive_in_parts() {
        let text = "a\u{fc}\n\u{1f600}\u{a00}\n";
        let marked = format!("\u{feff}{text}");
        let utf_16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect::<Vec<_>>();
        for bytes in [text.into(), marked.clone().into(), utf_16(u16::to_le_bytes), utf_16(u16::to_be_bytes)] {
            let trickle = io::BufReader::with_capacity(1, bytes.as_slice());
            assert_eq!(io::read_to_string(Utf8Reader::new(trickle)).unwrap(), text);
        }
    }
}
