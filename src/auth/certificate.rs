//! What the broker needs to know of an X.509 certificate. Checking signatures and chains is left to rustls.
//!
//! The subject is formatted like Java's `X500Principal`, so that ACLs and mapping rules written for Kafka match
//! (S-801).

use std::ops::RangeInclusive;

use x509_parser::asn1_rs::{Any, Class, FromDer, Oid, Sequence, Tag, ToDer};
use x509_parser::certificate::{TbsCertificate, TbsCertificateParser, X509CertificateParser};
use x509_parser::extensions::X509Extension;
use x509_parser::nom::Parser;
use x509_parser::oid_registry::{
    OID_X509_COMMON_NAME, OID_X509_EXT_BASIC_CONSTRAINTS, OID_X509_EXT_KEY_USAGE, OID_X509_EXT_NAME_CONSTRAINTS,
    OID_X509_EXT_SUBJECT_ALT_NAME,
};
use x509_parser::x509::{AttributeTypeAndValue, X509Name, X509Version};

use super::AuthError;
use super::der::{BOOLEAN, OBJECT_ID, SEQUENCE, SET, encode};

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
        Some(Certificate { subject: name(&fields.signed.subject)?, not_after_s: *fields.validity_s().end() })
    };
    parse().ok_or(AuthError::Malformed("certificate"))
}

/// The signed part of a certificate. Anybody may have sent it, so an extension is decoded only when it is needed.
pub(super) struct Fields<'a> {
    pub(super) signed: TbsCertificate<'a>,
}

impl<'a> Fields<'a> {
    pub(super) fn of(certificate: &'a [u8]) -> Option<Self> {
        let (_, certificate) =
            X509CertificateParser::new().with_deep_parse_extensions(false).parse(certificate).ok()?;
        Some(Self { signed: certificate.tbs_certificate })
    }

    /// Parses bytes that begin with the signed part.
    pub(super) fn of_signed(signed: &'a [u8]) -> Option<Self> {
        let (_, signed) = TbsCertificateParser::new().with_deep_parse_extensions(false).parse(signed).ok()?;
        Some(Self { signed })
    }

    /// The first and the last second, as Unix timestamps.
    pub(super) fn validity_s(&self) -> RangeInclusive<i64> {
        let validity = &self.signed.validity;
        validity.not_before.timestamp()..=validity.not_after.timestamp()
    }

    pub(super) fn extension(&self, id: &Oid<'_>) -> Option<&X509Extension<'a>> {
        self.signed.extensions().iter().find(|extension| extension.oid == *id)
    }

    /// Whether it may vouch for others. A root of version 1 cannot say so, and is known by having issued itself.
    pub(super) fn is_authority(&self) -> bool {
        let signed = &self.signed;
        if signed.version == X509Version::V1 && whole(&signed.issuer).is_some_and(|it| it == signed.subject.as_raw()) {
            return true;
        }
        // The library's own readers of these two refuse CAs that OpenSSL accepts, for bits that do not matter here.
        const SIGNS_CERTIFICATES: u8 = 0x04;
        let is_ca = |found: &X509Extension<'_>| {
            Sequence::from_der(found.value).is_ok_and(|(_, it)| matches!(*it.content, [BOOLEAN, 1, 1..=0xff, ..]))
        };
        let may_sign = |found: &X509Extension<'_>| {
            let Ok((_, bits)) = Any::from_der(found.value) else { return false };
            bits.tag() == Tag::BitString && bits.data.get(1).is_some_and(|first| first & SIGNS_CERTIFICATES != 0)
        };
        self.extension(&OID_X509_EXT_BASIC_CONSTRAINTS).is_some_and(is_ca)
            && self.extension(&OID_X509_EXT_KEY_USAGE).is_none_or(may_sign)
    }

    /// The encoded name of the issuer of the clients that are admitted because this certificate is trusted.
    pub(super) fn issuer_of_clients(&self) -> Option<&[u8]> {
        whole(if self.is_authority() { &self.signed.subject } else { &self.signed.issuer })
    }

    pub(super) fn constrains_names(&self) -> bool {
        self.extension(&OID_X509_EXT_NAME_CONSTRAINTS).is_some()
    }

    /// Returns the subject's last CN, which names the host if the certificate has no alternative names.
    pub(super) fn host_in_subject(&self) -> Option<String> {
        if self.extension(&OID_X509_EXT_SUBJECT_ALT_NAME).is_some() {
            return None;
        }
        let leading = self.signed.subject.iter().filter_map(|part| part.iter().next());
        leading
            .filter(|pair| *pair.attr_type() == OID_X509_COMMON_NAME)
            .filter_map(|name| string(name.attr_value()))
            .last()
    }
}

/// Returns a name's encoding, unless the parser has cut it off at a part that it could not read.
fn whole<'a>(name: &'a X509Name<'_>) -> Option<&'a [u8]> {
    Sequence::from_der(name.as_raw()).is_ok().then(|| name.as_raw())
}

/// The parser passes over what it cannot read at the end of a name or an attribute. Two subjects would then become one
/// principal, so what it has read must add up to the whole name.
fn name(name: &X509Name<'_>) -> Option<String> {
    let mut parts = Vec::new();
    let mut read = Vec::new();
    for part in name.iter() {
        let attributes: Vec<Attribute> = part.iter().map(attribute).collect::<Option<_>>()?;
        read.extend(encode(SET, &attributes.iter().map(|it| it.encoded.as_slice()).collect::<Vec<_>>()));
        parts.push(attributes.into_iter().map(|it| it.text).collect::<Vec<_>>().join("+"));
    }
    parts.reverse();
    (encode(SEQUENCE, &[&read]) == name.as_raw()).then(|| parts.join(","))
}

struct Attribute {
    text: String,
    encoded: Vec<u8>,
}

fn attribute(pair: &AttributeTypeAndValue<'_>) -> Option<Attribute> {
    let id_bytes = pair.attr_type().as_bytes();
    let id = object_id(id_bytes)?;
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == id).map(|(_, keyword)| *keyword);
    let value_bytes = pair.attr_value().to_der_vec().ok()?;
    let value = match keyword.and(string(pair.attr_value())) {
        Some(text) => escape(&text),
        None => value_bytes.iter().fold("#".to_owned(), |hex, byte| hex + &format!("{byte:02x}")),
    };
    let encoded = encode(SEQUENCE, &[&encode(OBJECT_ID, &[id_bytes]), &value_bytes]);
    Some(Attribute { text: format!("{}={value}", keyword.unwrap_or(&id)), encoded })
}

/// The library's own text is wrong for a second number above 39, and takes padded numbers.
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
fn string(value: &Any<'_>) -> Option<String> {
    if value.class() != Class::Universal || value.header.is_constructed() {
        return None;
    }
    let content = value.data;
    match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String => String::from_utf8(content.to_vec()).ok(),
        Tag::TeletexString => Some(content.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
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
