//! Reads and writes the values of DER, the encoding of certificates.

pub(super) const BOOLEAN: u8 = 0x01;
pub(super) const INTEGER: u8 = 0x02;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OBJECT_ID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;

/// The values that have not been read yet.
#[derive(Clone, Copy)]
pub(super) struct Der<'a>(pub(super) &'a [u8]);

impl<'a> Der<'a> {
    /// The tag and the content of the next value.
    pub(super) fn any(&mut self) -> Option<(u8, &'a [u8])> {
        let (&[tag, first], mut rest) = self.0.split_first_chunk()?;
        let length = match first {
            0..=0x7f => usize::from(first),
            0x81..=0x83 => {
                let bytes = rest.split_off(..usize::from(first & 0x7f))?;
                bytes.iter().fold(0, |length, byte| length << 8 | usize::from(*byte))
            }
            _ => return None,
        };
        let content = rest.split_off(..length)?;
        self.0 = rest;
        Some((tag, content))
    }

    pub(super) fn take(&mut self, wanted: u8) -> Option<Self> {
        self.any().and_then(|(tag, content)| (tag == wanted).then_some(Self(content)))
    }

    /// Reads nothing unless the next value has this tag.
    pub(super) fn optional(&mut self, wanted: u8) -> Option<Self> {
        (self.0.first() == Some(&wanted)).then(|| self.take(wanted))?
    }

    /// The next value with its tag and length.
    pub(super) fn whole(&mut self) -> Option<&'a [u8]> {
        let before = self.0;
        self.any()?;
        before.get(..before.len() - self.0.len())
    }
}

/// Returns one value, whose content is these parts.
pub(super) fn encode(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let digits: Vec<u8> = content.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
    let length = match digits.as_slice() {
        [] => vec![0],
        [short @ ..0x80] => vec![*short],
        long => [&[long.iter().fold(0x80, |count, _| count + 1)], long].concat(),
    };
    [vec![tag], length, content].concat()
}
