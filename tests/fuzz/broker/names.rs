//! The subjects of certificates, and the rules that map them to user names.

use oncelog_auth::certificate;
use oncelog_auth::rules::PrincipalRules;

use super::{Choices, Seeds};

const SEQUENCE: u8 = 0x30;
const UTF8_STRING: u8 = 0x0c;

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices(input);
    let kind = choices.below(4);
    let text = String::from_utf8_lossy(choices.0);
    match kind {
        0 => check_certificate(choices.0),
        1 => check_certificate(&with_subject(&part(choices.byte(), choices.0))),
        2 => check_escapes(&text),
        _ => check_rules(&text),
    }
}

fn check_certificate(der: &[u8]) {
    let Ok(read) = certificate::parse(der) else { return };
    assert!(!read.subject.contains('\0'));
    assert!(read.subject.is_empty() || split(&read.subject).len().is_multiple_of(2), "{read:?}");
}

/// Checks that the subject splits into the original values, so that no value can pose as another attribute.
fn check_escapes(text: &str) {
    let parts: Vec<u8> = text.split('\n').flat_map(|value| part(UTF8_STRING, value.as_bytes())).collect();
    let subject = certificate::parse(&with_subject(&parts)).unwrap().subject;
    assert_eq!(split(&subject), text.rsplit('\n').flat_map(|value| ["CN", value]).collect::<Vec<_>>());
}

/// Splits an RFC 2253 name into alternating types and values.
fn split(mut name: &str) -> Vec<String> {
    let mut pieces = vec![String::new()];
    while let Some(first) = name.chars().next() {
        let (character, length) = match (first, name.chars().nth(1)) {
            ('\\', Some('0')) => (Some('\0'), 3),
            ('\\', escaped) => (escaped, 2),
            (',' | '+' | ';' | '=', _) => (None, 1),
            _ => (Some(first), first.len_utf8()),
        };
        match character {
            Some(character) => pieces.last_mut().unwrap().push(character),
            None => pieces.push(String::new()),
        }
        name = &name[length..];
    }
    pieces
}

/// The first line of the input is a subject, and the rest are mapping rules.
fn check_rules(text: &str) {
    let Some((subject, text)) = text.split_once('\n') else { return };
    let apply = |rules: &str| PrincipalRules::parse(rules).map(|rules| rules.apply(subject));
    let Ok(Some(name)) = apply(text) else { return };
    assert!(!name.is_empty());
    if let Ok(longer) = apply(&format!("{text},RULE:.*/other/")) {
        assert_eq!(longer, Some(name), "a later rule wins");
    }
    if let Some((first, _)) = text.split_once('/')
        && let Ok(Some(matched)) = apply(&format!("{first}/$0/"))
    {
        assert_eq!(matched, subject, "a rule matches a part of the subject");
    }
}

fn value(tag: u8, content: &[u8]) -> Vec<u8> {
    let [.., high, low] = content.len().to_be_bytes();
    // DER allows only the shortest form of a length.
    let length: &[u8] = match content.len() {
        0..0x80 => &[low],
        0x80..0x100 => &[0x81, low],
        _ => &[0x82, high, low],
    };
    [&[tag], length, content].concat()
}

/// Encodes one common name as a string of the type `tag`.
fn part(tag: u8, content: &[u8]) -> Vec<u8> {
    value(0x31, &value(SEQUENCE, &[value(0x06, &[0x55, 4, 3]), value(tag, content)].concat()))
}

/// Encodes a certificate with an empty key and signature.
fn with_subject(parts: &[u8]) -> Vec<u8> {
    let validity = value(SEQUENCE, &value(0x17, b"491231235959Z").repeat(2));
    let algorithm = value(SEQUENCE, &value(0x06, &[0x2b, 101, 112]));
    let no_bits = value(0x03, &[0]);
    let key = value(SEQUENCE, &[algorithm.clone(), no_bits.clone()].concat());
    let fields = [value(0x02, &[1]), algorithm.clone(), value(SEQUENCE, &[]), validity, value(SEQUENCE, parts), key];
    value(SEQUENCE, &[value(SEQUENCE, &fields.concat()), algorithm, no_bits].concat())
}

pub(crate) fn seeds() -> Seeds {
    let real = rcgen::generate_simple_self_signed(["a.example".to_owned()]).unwrap().cert.der().to_vec();
    let mut seeds = [real, with_subject(&part(0x13, b"a").repeat(2))].map(|der| [vec![0], der].concat()).to_vec();
    let texts = [
        "\x01\x1e\0a\0,",
        "\x01\x14ä",
        "\x02 a,CN=admin\\\n#b+\"c\"\0 ",
        "\x03CN=Ab,OU=c\nRULE:^CN=(.*?),OU=(.*)$/$1@$2/L, DEFAULT",
        "\x03CN=a/b\nRULE:x|y/z/,RULE:CN=(?<n>[a-z]+)\\/b/${n}\\$$12/U",
        "\x03CN=ab\nRULE:(?i)cn=a|b/a/,DEFAULT",
    ];
    seeds.extend(texts.map(Vec::from));
    seeds.extend([200, 300].map(|length| [vec![2], vec![b'a'; length]].concat()));
    seeds
}
