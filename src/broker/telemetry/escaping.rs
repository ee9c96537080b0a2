//! JSON needs escapes only for ASCII's control characters. A name that a client has chosen can hold others, which act on
//! a terminal, end a line for some readers, or turn the text around. The JSON log escapes all that the text log does.

use std::io::{self, Write};

/// Each write must be whole characters of JSON, as a log line is.
pub(super) struct EscapedJson<W>(pub(super) W);

impl<W: Write> Write for EscapedJson<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut escaped = Vec::with_capacity(line.len());
        for character in String::from_utf8_lossy(line).chars() {
            if character > '~' && character.escape_debug().len() > 1 {
                for unit in character.encode_utf16(&mut [0; 2]) {
                    write!(escaped, "\\u{unit:04x}")?;
                }
            } else {
                escaped.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            }
        }
        self.0.write_all(&escaped).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_text_log_escapes_is_escaped() {
        for (line, expected) in [
            ("\"Müller 注文 🙂 \\n\"\n", "\"Müller 注文 🙂 \\n\"\n"),
            ("\u{7f}\u{85}\u{9b}", r"\u007f\u0085\u009b"),
            ("\u{2028}\u{202e}\u{200b}\u{feff}", r"\u2028\u202e\u200b\ufeff"),
            ("\u{e0041}", r"\udb40\udc41"),
        ] {
            let mut log = EscapedJson(Vec::new());
            log.write_all(line.as_bytes()).unwrap();
            assert_eq!(String::from_utf8(log.0).unwrap(), expected);
        }
    }
}
