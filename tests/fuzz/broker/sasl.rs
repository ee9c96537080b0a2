//! The messages of PLAIN, SCRAM and OAUTHBEARER, tokens, and key sets.

use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use oncelog_auth::oauth::{self, ExpectedClaims, TokenKeySet};
use oncelog_auth::{plain, scram, sha256};
use oncelog_engine::access::ScramMechanism::Sha256;
use ring::hmac;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

use super::{Choices, Seeds};

const SALTED_PASSWORD: [u8; 32] = [7; 32];
const HEADER: &str = r#"{"alg":"EdDSA","kid":"k"}"#;
const CLAIMS: &str = r#"{"sub":"alice","iss":"us","aud":["kafka"],"exp":2000,"nbf":900}"#;

static KEY: LazyLock<Ed25519KeyPair> = LazyLock::new(|| Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap());
static KEYS: LazyLock<TokenKeySet> = LazyLock::new(|| TokenKeySet::parse(key_set().as_bytes()).unwrap());
static TOKEN: LazyLock<String> = LazyLock::new(|| signed(HEADER, CLAIMS));

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices(input);
    let kind = choices.below(4);
    let text = String::from_utf8_lossy(choices.0);
    let (first, second) = text.split_once('\n').unwrap_or((&text, ""));
    match kind {
        0 => check_message(choices.0),
        1 => check_exchange(first, second),
        2 => check_claims(first, second),
        _ => {
            if TokenKeySet::parse(choices.0).is_ok_and(|keys| user(&keys, &TOKEN).is_some()) {
                assert!(serde_json::from_str::<Value>(&text).unwrap().to_string().contains(&public_key()));
            }
        }
    }
}

fn check_message(message: &[u8]) {
    if let Ok((user, password)) = plain::parse(message) {
        let acts_as = message.strip_suffix(plain::message(user, password).as_slice()).unwrap();
        assert!(!user.is_empty() && !password.is_empty() && (acts_as.is_empty() || acts_as == user.as_bytes()));
    }
    if let Ok(first) = scram::parse_client_first(message)
        && message.len() < 4000
    {
        let again = scram::ScramClient::new(Sha256, &first.user, "").first();
        assert_eq!(scram::parse_client_first(&again).unwrap().user, first.user);
    }
    assert!(scram::parse_server_first(message).is_err() || scram::parse_client_final(message).is_err());
    assert!(scram::ScramClient::new(Sha256, "a", "b").verify(message).is_err());
    if let Ok(bearer) = oauth::parse(message) {
        let is_genuine = bearer.token.trim_end_matches('=') == *TOKEN;
        assert_eq!(user(&KEYS, bearer.token).is_some(), is_genuine);
    }
}

/// Runs an exchange as a client that knows the password. In `last`, `$` stands for the server's nonce.
fn check_exchange(first: &str, last: &str) {
    let Ok(parsed) = scram::parse_client_first(first.as_bytes()) else { return };
    if first.len() + last.len() > 1000 {
        return;
    }
    let stored = scram::credential_from_salted(Sha256, &SALTED_PASSWORD, b"salt", 4096);
    let (server, challenge) = scram::ScramServer::new(Sha256, parsed, &stored);
    let challenge = String::from_utf8(challenge).unwrap();
    let nonce = scram::parse_server_first(challenge.as_bytes()).unwrap().nonce;
    let bare = first.splitn(3, ',').last().unwrap();
    let binding = format!("c={},r=", STANDARD.encode(first.strip_suffix(bare).unwrap()));
    let accepts = |sent: &str, proved: &str| {
        let proof = proof(&format!("{bare},{challenge},{proved}"));
        server.verify(format!("{sent},p={proof}").as_bytes(), &stored).is_ok()
    };
    let (honest, last) = (format!("{binding}{nonce}"), last.replace('$', nonce));
    assert!(accepts(&honest, &honest));
    assert!(server.verify(last.as_bytes(), &stored).is_err(), "a guessed proof is accepted");
    assert_eq!(accepts(&last, &honest), last == honest, "the proof of another message is accepted");
    if accepts(&last, &last) {
        assert!(last.starts_with(&binding) && last.split(',').nth(1).unwrap().ends_with(nonce));
    }
}

/// `ClientProof` of RFC 5802.
fn proof(transcript: &str) -> String {
    let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
    let key = sign(&SALTED_PASSWORD, "Client Key");
    let signature = sign(&sha256(key.as_ref()), transcript);
    STANDARD.encode(key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b).collect::<Vec<u8>>())
}

/// Signs the input with the issuer's key, so that validation reaches the claims.
fn check_claims(header: &str, claims: &str) {
    let Ok(said) = serde_json::from_str::<Value>(claims) else { return };
    let Some(user) = user(&KEYS, &signed(header, claims)) else { return };
    assert!(!user.is_empty() && said["sub"] == user && said["iss"] == "us");
    assert!(said["aud"] == "kafka" || said["aud"].as_array().unwrap().contains(&json!("kafka")));
    assert!(said["exp"].as_f64().unwrap() > 970.0 && said["nbf"].as_f64().unwrap_or(0.0) < 1031.0);
}

fn user(keys: &TokenKeySet, token: &str) -> Option<String> {
    let expected = ExpectedClaims {
        issuer: Some("us".into()),
        audiences: vec!["kafka".into()],
        subject_claim: "sub".into(),
        skew_ms: 30_000,
    };
    let claims = keys.verify(token, &expected, 1_000_000).ok()?;
    assert!(claims.lifetime_ms > 0);
    Some(claims.subject)
}

fn signed(header: &str, claims: &str) -> String {
    let text = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    format!("{text}.{}", URL_SAFE_NO_PAD.encode(KEY.sign(text.as_bytes())))
}

fn public_key() -> String {
    URL_SAFE_NO_PAD.encode(KEY.public_key())
}

fn key_set() -> String {
    let keys = [
        json!({"kty": "OKP", "crv": "Ed25519", "kid": "k", "use": "sig", "x": public_key()}),
        json!({"kty": "RSA", "n": "AP__", "e": "AQAB"}),
        json!({"kty": "EC", "crv": "P-256", "alg": "ES256", "x": "AQAB", "y": "AQAB"}),
    ];
    json!({ "keys": keys }).to_string()
}

pub(crate) fn seeds() -> Seeds {
    let texts = [
        "\0a\0a\0password",
        "\0n,a=a=2Cb,n=a=2Cb,r=nonce,tokenauth=false",
        "\0r=nonce,s=c2FsdA==,i=4096",
        "\0v=c2FsdA==",
        &format!("\0n,a=alice,\x01a=b\x01auth=Bearer {}\x01\x01", *TOKEN),
        "\x01n,,n=a=3D,r=abc\nc=biws,r=$",
        &format!("\x01n,,n=a,r=abc\nc=biws,r=abc$,x=y,p={}", proof("")),
        &format!("\x02{HEADER}\n{CLAIMS}"),
        &format!("\x03{}", key_set()),
    ];
    let others =
        ["none", "HS256", "RS256", "PS512", "ES256"].map(|name| format!("\x02{}\n{CLAIMS}", json!({"alg": name})));
    texts.map(Vec::from).into_iter().chain(others.map(Vec::from)).collect()
}
