//! Parses the subject and the expiry of an X.509 certificate. Checking trust is left to rustls.
//!
//! The subject is formatted like Java's `X500Principal`, so that ACLs and mapping rules written for Kafka match
//! (S-801).

use super::AuthError;

const INTEGER: u8 = 0x02;
const OBJECT_ID: u8 = 0x06;
const UTF8_STRING: u8 = 0x0c;
const PRINTABLE_STRING: u8 = 0x13;
const TELETEX_STRING: u8 = 0x14;
const IA5_STRING: u8 = 0x16;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const BMP_STRING: u8 = 0x1e;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
const VERSION: u8 = 0xa0;

/// The attributes that RFC 2253 has names for.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The fields of a certificate that the broker uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The distinguished name in the form of RFC 2253.
    pub subject: String,
    /// The end of its validity as a Unix timestamp.
    pub not_after_s: i64,
}

/// Parses a DER certificate. Fields after the subject are not validated.
pub fn parse(der: &[u8]) -> Result<Certificate, AuthError> {
    let parse = || {
        let mut fields = Der(der).take(SEQUENCE)?.take(SEQUENCE)?;
        if fields.0.first() == Some(&VERSION) {
            fields.any()?;
        }
        let (_serial, _algorithm, _issuer) = (fields.take(INTEGER)?, fields.take(SEQUENCE)?, fields.take(SEQUENCE)?);
        let mut validity = fields.take(SEQUENCE)?;
        let (_not_before, not_after) = (validity.any()?, validity.any()?);
        Some(Certificate { subject: name(fields.take(SEQUENCE)?)?, not_after_s: timestamp(not_after)? })
    };
    parse().ok_or(AuthError::Malformed("certificate"))
}

/// The DER values that have not been read yet.
struct Der<'a>(&'a [u8]);

impl<'a> Der<'a> {
    /// The tag and the content of the next value.
    fn any(&mut self) -> Option<(u8, &'a [u8])> {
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

    fn take(&mut self, wanted: u8) -> Option<Self> {
        self.any().and_then(|(tag, content)| (tag == wanted).then_some(Self(content)))
    }
}

fn timestamp((tag, content): (u8, &[u8])) -> Option<i64> {
    let text = std::str::from_utf8(content).ok()?;
    let century = match tag {
        UTC_TIME if text < "50" => "20",
        UTC_TIME => "19",
        GENERALIZED_TIME => "",
        _ => return None,
    };
    // A `Timestamp` cannot be used here: certificates that never expire have a date beyond its range.
    let time = jiff::civil::DateTime::strptime("%Y%m%d%H%M%SZ", format!("{century}{text}")).ok()?;
    Some(time.duration_since(jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0)).as_secs())
}

fn name(mut sequence: Der<'_>) -> Option<String> {
    let mut parts = Vec::new();
    while !sequence.0.is_empty() {
        let mut set = sequence.take(SET)?;
        let mut attributes = vec![attribute(set.take(SEQUENCE)?)?];
        while !set.0.is_empty() {
            attributes.push(attribute(set.take(SEQUENCE)?)?);
        }
        parts.push(attributes.join("+"));
    }
    parts.reverse();
    Some(parts.join(","))
}

fn attribute(mut pair: Der<'_>) -> Option<String> {
    let id = object_id(pair.take(OBJECT_ID)?.0)?;
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == id).map(|(_, keyword)| *keyword);
    let encoded = pair.0;
    let value = match keyword.and(string(pair.any()?)) {
        Some(text) => escape(&text),
        None => encoded.iter().fold("#".to_owned(), |hex, byte| hex + &format!("{byte:02x}")),
    };
    pair.0.is_empty().then(|| format!("{}={value}", keyword.unwrap_or(&id)))
}

fn object_id(bytes: &[u8]) -> Option<String> {
    let mut arcs = bytes.split_inclusive(|byte| *byte < 0x80).map(|arc| {
        let number = arc.iter().try_fold(0_u128, |sum, byte| Some(sum.checked_mul(128)? | u128::from(byte & 0x7f)))?;
        (*arc.first()? != 0x80 && *arc.last()? < 0x80).then_some(number)
    });
    let first = arcs.next()??;
    let root = (first / 40).min(2);
    arcs.try_fold(format!("{root}.{}", first - root * 40), |id, arc| Some(id + &format!(".{}", arc?)))
}

/// Decodes a string without loss, because two different names must not become one principal.
fn string((tag, content): (u8, &[u8])) -> Option<String> {
    match tag {
        UTF8_STRING | PRINTABLE_STRING | IA5_STRING => String::from_utf8(content.to_vec()).ok(),
        TELETEX_STRING => Some(content.iter().copied().map(char::from).collect()),
        BMP_STRING => {
            let (units, []) = content.as_chunks() else { return None };
            char::decode_utf16(units.iter().copied().map(u16::from_be_bytes)).map(Result::ok).collect()
        }
        _ => None,
    }
}

fn escape(value: &str) -> String {
    const BLANKS: [char; 2] = [' ', '\r'];
    let inside = value.len() - value.trim_start_matches(BLANKS).len()..value.trim_end_matches(BLANKS).len();
    let mut escaped = String::new();
    for (at, character) in value.char_indices() {
        match character {
            '\0' => escaped.push_str("\\00"),
            _ if ",=+<>#;\"\\".contains(character) || !inside.contains(&at) => escaped.extend(['\\', character]),
            _ => escaped.push(character),
        }
    }
    escaped
}
