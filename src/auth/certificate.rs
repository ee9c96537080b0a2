//! Parses the fields of an X.509 certificate that the broker uses. Checking signatures and chains is left to rustls.
//!
//! The subject is formatted like Java's `X500Principal`, so that ACLs and mapping rules written for Kafka match
//! (S-801).

use std::ops::RangeInclusive;

use super::AuthError;
use super::der::{BOOLEAN, Der, INTEGER, OBJECT_ID, OCTET_STRING, SEQUENCE, SET};

const BIT_STRING: u8 = 0x03;
const UTF8_STRING: u8 = 0x0c;
const PRINTABLE_STRING: u8 = 0x13;
const TELETEX_STRING: u8 = 0x14;
const IA5_STRING: u8 = 0x16;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const BMP_STRING: u8 = 0x1e;
pub(super) const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;

const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const KEY_USAGE: &[u8] = &[0x55, 29, 15];
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 29, 17];
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 29, 19];
const NAME_CONSTRAINTS: &[u8] = &[0x55, 29, 30];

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

/// Parses a DER certificate. Its signature is not checked.
pub fn parse(der: &[u8]) -> Result<Certificate, AuthError> {
    let parse = || {
        let fields = Fields::of(der)?;
        Some(Certificate { subject: name(fields.subject)?, not_after_s: *fields.validity_s()?.end() })
    };
    parse().ok_or(AuthError::Malformed("certificate"))
}

/// The signed part of a certificate.
pub(super) struct Fields<'a> {
    /// All fields behind the version.
    pub(super) unversioned: &'a [u8],
    pub(super) is_version_1: bool,
    issuer: Der<'a>,
    validity: Der<'a>,
    subject: Der<'a>,
    /// The whole SubjectPublicKeyInfo.
    pub(super) public_key: &'a [u8],
    extensions: Der<'a>,
}

pub(super) struct Extension<'a> {
    pub(super) id: &'a [u8],
    /// The byte that says whether it is critical, if there is one.
    pub(super) critical: Option<&'a u8>,
    value: Der<'a>,
}

impl<'a> Fields<'a> {
    pub(super) fn of(certificate: &'a [u8]) -> Option<Self> {
        Self::of_signed(Der(certificate).take(SEQUENCE)?.0)
    }

    /// Parses bytes that begin with the signed part.
    pub(super) fn of_signed(signed: &'a [u8]) -> Option<Self> {
        let mut fields = Der(signed).take(SEQUENCE)?;
        let is_version_1 = fields.optional(VERSION).is_none();
        let unversioned = fields.0;
        let _serial = fields.take(INTEGER)?;
        let _algorithm = fields.take(SEQUENCE)?;
        let issuer = fields.take(SEQUENCE)?;
        let validity = fields.take(SEQUENCE)?;
        let subject = fields.take(SEQUENCE)?;
        let public_key = fields.whole()?;
        let extensions = std::iter::from_fn(|| fields.any()).find(|(tag, _)| *tag == EXTENSIONS);
        let extensions = extensions.map_or(Some(Der(&[])), |(_, content)| Der(content).take(SEQUENCE))?;
        Some(Self { unversioned, is_version_1, issuer, validity, subject, public_key, extensions })
    }

    /// The first and the last second, as Unix timestamps.
    pub(super) fn validity_s(&self) -> Option<RangeInclusive<i64>> {
        let mut validity = self.validity;
        Some(timestamp(validity.any()?)?..=timestamp(validity.any()?)?)
    }

    pub(super) fn extensions(&self) -> impl Iterator<Item = Extension<'a>> + use<'a> {
        let mut all = self.extensions;
        std::iter::from_fn(move || {
            let mut one = all.take(SEQUENCE)?;
            let id = one.take(OBJECT_ID)?.0;
            let critical = one.optional(BOOLEAN).and_then(|flag| flag.0.first());
            Some(Extension { id, critical, value: one.take(OCTET_STRING)? })
        })
    }

    fn extension(&self, id: &[u8]) -> Option<Der<'a>> {
        self.extensions().find(|extension| extension.id == id).map(|extension| extension.value)
    }

    /// Whether it may vouch for others. A root of version 1 cannot say so, and is known by having issued itself.
    pub(super) fn is_authority(&self) -> bool {
        const SIGNS_CERTIFICATES: u8 = 0x04;
        let is_ca = |mut value: Der<'_>| Some(value.take(SEQUENCE)?.take(BOOLEAN)?.0 != [0]);
        let may_sign = |mut value: Der<'_>| Some(value.take(BIT_STRING)?.0.get(1)? & SIGNS_CERTIFICATES != 0);
        (self.is_version_1 && self.issuer.0 == self.subject.0)
            || (self.extension(BASIC_CONSTRAINTS).and_then(is_ca) == Some(true)
                && self.extension(KEY_USAGE).is_none_or(|value| may_sign(value) == Some(true)))
    }

    /// The issuer of the clients that are admitted because this certificate is trusted.
    pub(super) fn issuer_of_clients(&self) -> &'a [u8] {
        if self.is_authority() { self.subject.0 } else { self.issuer.0 }
    }

    pub(super) fn constrains_names(&self) -> bool {
        self.extension(NAME_CONSTRAINTS).is_some()
    }

    /// Returns the subject's last CN, which names the host if the certificate has no alternative names.
    pub(super) fn host_in_subject(&self) -> Option<String> {
        let mut subject = Some(self.subject).filter(|_| self.extension(ALTERNATIVE_NAMES).is_none())?;
        let attributes = std::iter::from_fn(|| subject.take(SET)?.take(SEQUENCE));
        let common_name = |mut pair: Der<'_>| (pair.take(OBJECT_ID)?.0 == COMMON_NAME).then(|| string(pair.any()?))?;
        attributes.filter_map(common_name).last()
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
