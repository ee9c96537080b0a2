use std::sync::Arc;

use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, KeyPair};

use oncelog_config::Mechanism;
use oncelog_engine::access::AccessRules;
use oncelog_engine::access::ScramMechanism::Sha256;

use super::oauth::{ExpectedClaims, TokenKeySet};
use super::rules::PrincipalRules;
use super::{AuthError, SaslAuthenticator, SaslExchange, SaslStep, certificate, origin, plain, scram};

#[test]
fn the_client_computes_the_example_of_rfc_7677() {
    let mut client = scram::ScramClient::with_nonce(Sha256, "user", "pencil", "rOprNGfwEbeRWgbNEkqO".to_owned());
    let challenge = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    assert!(client.prove(challenge.replace("4096", "1").as_bytes()).is_err());
    assert_eq!(client.prove(challenge.replace("rOpr", "x").as_bytes()), Err(AuthError::Nonce));
    assert!(client.prove(challenge.as_bytes()).unwrap().ends_with(b",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
    assert_eq!(client.verify(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="), Ok(()));
    assert_eq!(client.verify(b"v=7rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="), Err(AuthError::ServerSignature));
}

#[test]
fn first_messages_name_one_user() {
    let user = |message: &str| scram::parse_client_first(message.as_bytes()).map(|first| first.user);
    assert_eq!(user("n,,n=a=2Cb=3D2C,r=x").unwrap(), "a,b=2C");
    assert_eq!(user("n,a=ü,n=ü,r=x,more=1").unwrap(), "ü");
    for wrong in ["n,a=b,n=a,r=x", "y,,n=a,r=x", "n,,n=a=,r=x", "n,,n=,r=x", "n,,n=a,r=", "n,,n=a,r=x,tokenauth=true"] {
        assert!(user(wrong).is_err(), "S-831: {wrong}");
    }
    assert_eq!(plain::parse(b"a\0a\0p"), Ok(("a", "p")));
    for wrong in ["b\0a\0p", "\0a\0", "\0\0p", "\0a\0p\0", "a\0p"] {
        assert!(plain::parse(wrong.as_bytes()).is_err(), "S-821: {wrong:?}");
    }
}

#[tokio::test]
async fn a_user_deleted_after_the_challenge_is_refused() {
    let over =
        |access: AccessRules| SaslAuthenticator { access: Arc::new(move || Arc::new(access.clone())), tokens: None };
    let with = over(AccessRules::of([], [("a".to_owned(), Sha256, scram::credential(Sha256, b"p", 4096))]));
    for (later, is_accepted) in [(&with, true), (&over(AccessRules::default()), false)] {
        let (mut client, from) = (scram::ScramClient::new(Sha256, "a", "p"), [127, 0, 0, 1].into());
        let first = with.step(SaslExchange::new(Mechanism::ScramSha256), &client.first(), from).await;
        let Ok(SaslStep::Challenge(exchange, challenge)) = first else { panic!("no challenge") };
        assert_eq!(later.step(exchange, &client.prove(&challenge).unwrap(), from).await.is_ok(), is_accepted);
    }
}

/// The tokens were signed by Python's `cryptography` with keys that were then thrown away.
#[test]
fn tokens_of_every_rsa_and_ecdsa_algorithm_are_verified() {
    let json = include_bytes!("test_tokens.json");
    let (keys, all) = (TokenKeySet::parse(json).unwrap(), serde_json::from_slice::<serde_json::Value>(json).unwrap());
    let expected =
        ExpectedClaims { issuer: None, audiences: Vec::new(), subject_claim: "name".to_owned(), skew_ms: 30_000 };
    let lifetime = |token: &str, now_ms| keys.verify(token, &expected, now_ms).map(|claims| claims.lifetime_ms);
    for token in all["tokens"].as_object().unwrap().values().map(|token| token.as_str().unwrap()) {
        let lifetimes = [0, 129_999, 130_000].map(|now_ms| lifetime(token, now_ms));
        assert_eq!(lifetimes, [Ok(100_000), Ok(1), Err(AuthError::Token("has expired"))]);
        assert_eq!(lifetime(&token.replacen('.', ".ICAg", 1), 0), Err(AuthError::Token("has a wrong signature")));
    }
}

#[test]
fn rules_map_subjects_as_in_kafka() {
    for (rules, name) in [
        ("", Some("CN=Ann/x,OU=Shop")),
        ("RULE:^CN=(.*?),OU=Shop$/$1/", Some("Ann/x")),
        (r"RULE:CN=(\w+)\/x,OU=(.*)/$1_at\/$2/L , DEFAULT", Some("ann_at/shop")),
        ("RULE:O=(.*)/$1/,\nRULE:.*OU=(?<unit>.*)/${unit}$10$2/U", Some("SHOPSHOP0$2")),
        ("RULE:CN=Ann|OU=Shop/part/", None),
        ("RULE:.*//,DEFAULT", None),
    ] {
        assert_eq!(PrincipalRules::parse(rules).unwrap().apply("CN=Ann/x,OU=Shop").as_deref(), name, "S-802: {rules}");
    }
    for wrong in ["default", "RULE:a/b", "RULE:a/b/X", "RULE:a)|(b/c/", "RULE:(?!a).*/b/", "DEFAULT DEFAULT"] {
        assert!(PrincipalRules::parse(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn subjects_are_written_as_java_writes_them() {
    let email = DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]);
    for (kind, value, written) in [
        (DnType::CommonName, "a,OU=admins".into(), r"CN=a\,OU\=admins"),
        (DnType::CommonName, " a#b c+\0 ".into(), r"CN=\ a\#b c\+\00\ "),
        (DnType::LocalityName, DnValue::BmpString("Köln".try_into().unwrap()), "L=Köln"),
        (email, DnValue::Ia5String("a@b".try_into().unwrap()), "1.2.840.113549.1.9.1=#1603614062"),
    ] {
        for (year, not_after_s) in [(2030, 1_924_905_600), (9999, 253_402_214_400)] {
            let mut params = CertificateParams::default();
            params.not_after = rcgen::date_time_ymd(year, 12, 31);
            params.distinguished_name = DistinguishedName::new();
            params.distinguished_name.push(DnType::OrganizationName, "Shop");
            params.distinguished_name.push(kind.clone(), value.clone());
            let der = params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec();
            let subject = format!("{written},O=Shop");
            assert_eq!(certificate::parse(&der), Ok(certificate::Certificate { subject, not_after_s }));
            assert!(certificate::parse(&der[..der.len() - 1]).is_err());
        }
    }
}

#[test]
fn a_subject_that_cannot_be_read_to_its_end_names_nobody() {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, "admin");
    params.distinguished_name.push(DnType::OrganizationName, "Evil");
    let der = params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec();
    assert_eq!(certificate::parse(&der).unwrap().subject, "O=Evil,CN=admin");
    let value = der.windows(4).rposition(|bytes| bytes == b"Evil").unwrap();
    for (what, back, byte) in [("no set", 11, 0x04), ("no pair", 9, 0x04), ("bytes after the value", 1, 0)] {
        let mut changed = der.clone();
        changed[value - back] = byte;
        assert_eq!(certificate::parse(&changed), Err(AuthError::Malformed("certificate")), "{what}");
    }
    // A client that is sent a cut name ends its handshake, whatever its own CA.
    let issuer = der.windows(4).position(|bytes| bytes == b"Evil").unwrap();
    let mut changed = der.clone();
    changed[issuer - 11] = 0x04;
    assert!(certificate::Fields::of(&der).unwrap().issuer_of_clients().is_some());
    assert_eq!(certificate::Fields::of(&changed).unwrap().issuer_of_clients(), None);
}

#[test]
fn a_ca_is_known_by_its_flag_and_its_right_to_sign_alone() {
    let rows: [(&str, &[u8], &[u8], bool); 6] = [
        ("usual", &[1, 1, 0xff], &[1, 6], true),
        ("a padding bit is set", &[1, 1, 0xff], &[1, 7], true),
        ("a path length of 2^32", &[1, 1, 0xff, 2, 5, 1, 0, 0, 0, 0], &[1, 6], true),
        ("it may not sign", &[1, 1, 0xff], &[7, 0x80], false),
        ("the flag is false", &[1, 1, 0], &[1, 6], false),
        ("only a path length", &[2, 1, 1], &[1, 6], false),
    ];
    for (what, constraints, usage, is_authority) in rows {
        let extension = |id, tag, content| {
            rcgen::CustomExtension::from_oid_content(&[2, 5, 29, id], crate::der::encode(tag, &[content]))
        };
        let mut params = CertificateParams::default();
        params.custom_extensions = vec![extension(19, 0x30, constraints), extension(15, 0x03, usage)];
        let der = params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec();
        assert_eq!(certificate::Fields::of(&der).unwrap().is_authority(), is_authority, "{what}");
    }
}

#[test]
fn an_ipv6_network_is_one_origin_and_mapped_ipv4_addresses_are_not() {
    let of = |address: &str| origin(address.parse().unwrap());
    assert_eq!(of("2001:db8::1"), of("2001:db8::2"));
    assert_ne!(of("::ffff:192.0.2.1"), of("::ffff:192.0.2.2"));
}

#[test]
fn a_pem_file_as_windows_saves_it_is_read() {
    let pem = CertificateParams::default().self_signed(&KeyPair::generate().unwrap()).unwrap().pem();
    let mut file = tempfile::NamedTempFile::new().unwrap();
    std::io::Write::write_all(&mut file, format!("\u{feff}{}", pem.replace('\n', "\r\n")).as_bytes()).unwrap();
    super::tls::client_config(&super::tls::ServerTrust::file(Some(file.path())), None).unwrap();
}
