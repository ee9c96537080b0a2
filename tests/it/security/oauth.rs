//! OAUTHBEARER with keys from a file and from an identity provider.

#![expect(clippy::disallowed_methods, reason = "the tests play the issuer, who has files and a clock")]

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use kafka_protocol::messages::SaslAuthenticateRequest;
use oncelog_auth::tls::TlsServer;
use oncelog_config::TlsConfig;
use oncelog_test_support::error_codes::SASL_AUTHENTICATION_FAILED;
use parking_lot::Mutex;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::sasl::{NO_TIMEOUT, assert_closed, await_log, broker, is_served};
use super::tls::Certs;
use crate::process::child::{Server, eventually};
use crate::process::serve_among;
use crate::sign_in::SignIn;

const BEARER: &str = "OAUTHBEARER";

fn key(id: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[id; 32]).unwrap()
}

pub(super) fn jwks(id: u8) -> String {
    let x = BASE64.encode(key(id).public_key());
    json!({"keys": [{"kty": "oct", "k": "AA"}, {"kty": "OKP", "crv": "Ed25519", "kid": id.to_string(), "x": x}]})
        .to_string()
}

fn in_seconds(seconds: i64) -> Value {
    UNIX_EPOCH.elapsed().unwrap().as_secs().saturating_add_signed(seconds).into()
}

/// Builds a valid token and applies these changes to its header or claims. Null removes a field.
pub(super) fn token(id: u8, changes: &[(&str, Value)]) -> String {
    let header = json!({"alg": "EdDSA", "kid": id.to_string()});
    let mut parts = [header, json!({"sub": "carol", "iss": "idp", "aud": ["web", "kafka"], "exp": in_seconds(600)})];
    for (name, value) in changes {
        let part = &mut parts[usize::from(!["alg", "kid", "crit"].contains(name))];
        part[name] = value.clone();
        part.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    }
    let signed = parts.map(|part| BASE64.encode(part.to_string())).join(".");
    format!("{signed}.{}", BASE64.encode(key(id).sign(signed.as_bytes())))
}

fn trusting(jwks: &str, more: &[&str]) -> Server {
    let jwks = format!("sasl.oauth.jwks={jwks}");
    broker(&[&[NO_TIMEOUT, &jwks, "sasl.oauth.issuer=idp", "sasl.oauth.audience=kafka"], more].concat())
}

/// Returns `None` if the broker closes the connection without a verdict, after which clients try again.
fn verdict(server: &Server, token: &str) -> Option<bool> {
    let mut client = server.connect();
    client.sasl_handshake(1, BEARER);
    let request = SaslAuthenticateRequest::default().with_auth_bytes(oncelog_auth::oauth::message(token).into());
    client.try_call(2, &request).ok().map(|answer| answer.error_code == 0 && answer.auth_bytes.is_empty())
}

fn accepts(server: &Server, id: u8) -> bool {
    verdict(server, &token(id, &[])) == Some(true)
}

#[test]
fn only_a_valid_token_is_accepted_and_only_for_its_lifetime() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, jwks(1)).unwrap();
    let server = trusting(file.path().to_str().unwrap(), &["acl.enabled=true", "acl.super_users=User:carol"]);
    let mut client = server.connect();
    let large = token(1, &[("groups", "g".repeat(30_000).into()), ("aud", "kafka".into())]);
    assert!((500_000..=600_000).contains(&client.sign_in(BEARER, "", &large).session_lifetime_ms));
    assert_eq!(client.create_topic("t", 1), 0);
    let mut client = client.signed_in(BEARER, "", &token(1, &[("exp", in_seconds(4))]));
    let changes = [
        ("exp", in_seconds(-31)),
        ("exp", Value::Null),
        ("exp", json!(-1e300)),
        ("nbf", in_seconds(300)),
        ("iss", json!("other")),
        ("iss", Value::Null),
        ("aud", json!("web")),
        ("aud", Value::Null),
        ("sub", json!("")),
        ("alg", json!("none")),
        ("alg", json!("HS256")),
        ("crit", json!(["b64"])),
    ];
    let unsigned = format!("{}.", token(1, &[("alg", json!("none"))]).rsplit_once('.').unwrap().0);
    let forged = token(2, &[("kid", json!("1"))]);
    for wrong in changes.map(|change| token(1, &[change])).into_iter().chain([unsigned, forged, "x".to_owned()]) {
        let mut client = server.connect();
        let answer = client.sign_in(BEARER, "", &wrong);
        assert!(
            answer.error_code == SASL_AUTHENTICATION_FAILED && answer.error_message.unwrap().contains("invalid_token"),
            "{wrong}"
        );
        assert_closed(client);
    }
    eventually("the end of the token's session", || (!is_served(&mut client)).then_some(()));

    // The first response to an invalid token has no error code, but the client must not be authenticated.
    let mut client = server.connect();
    client.sasl_handshake(1, BEARER);
    assert_eq!(client.sasl_authenticate(oncelog_auth::oauth::message("x")).error_code, 0);
    assert_closed(client);

    std::fs::write(&file, jwks(2)).unwrap();
    eventually("the old key to be withdrawn", || (!accepts(&server, 1)).then_some(()));
    assert!(accepts(&server, 2) && !server.log().contains("eyJ"));
}

async fn provide(listener: TcpListener, acceptor: Arc<TlsServer>, answer: Arc<Mutex<(u16, String)>>) {
    while let Ok((socket, _)) = listener.accept().await {
        let Ok(mut stream) = acceptor.handshake(socket).await.map(BufReader::new) else { continue };
        while stream.read_line(&mut String::new()).await.unwrap() > 2 {}
        let (status, body) = answer.lock().clone();
        let whole = format!("HTTP/1.1 {status} \r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(whole.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
    }
}

#[test]
fn keys_from_a_url_survive_outages_and_follow_rotation() {
    let (certs, runtime) = (Certs::new(), tokio::runtime::Runtime::new().unwrap());
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let url = format!("https://{}/keys", listener.local_addr().unwrap());
    let answer = Arc::new(Mutex::new((503, jwks(1))));
    runtime.spawn(provide(
        listener,
        TlsServer::open("idp", TlsConfig::dev(&certs.file(".."))).unwrap(),
        Arc::clone(&answer),
    ));
    let with = |certs: &Certs| trusting(&url, &[&format!("sasl.oauth.ca_file={}", certs.file("ca.crt").display())]);
    let server = with(&certs);
    await_log(&server, "the server responded with 503");
    let is_waiting = || server.page("/readyz").unwrap().contains("not ready for token authentication");
    for without_keys in [(503, jwks(1)), (200, "{\"keys\":[]}".to_owned()), (302, String::new())] {
        *answer.lock() = without_keys;
        assert!(verdict(&server, &token(1, &[])).is_none() && is_waiting());
    }
    *answer.lock() = (200, jwks(1));
    assert!(accepts(&server, 1) && !is_waiting());
    *answer.lock() = (200, "<html>".to_owned());
    assert!(verdict(&server, &token(2, &[])).is_none() && accepts(&server, 1), "a new key may be in the unread set");
    *answer.lock() = (200, jwks(2));
    assert!(accepts(&server, 2) && verdict(&server, &token(1, &[])) == Some(false));
    assert!(!accepts(&with(&Certs::new()), 2), "a provider with a certificate of another CA is not believed");
}

#[test]
fn without_an_audience_only_tokens_without_one_are_accepted() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, jwks(1)).unwrap();
    let server = broker(&[
        &format!("sasl.oauth.jwks={}", file.path().display()),
        "sasl.oauth.issuer=idp",
        "sasl.oauth.audience=none",
    ]);
    for (changes, is_accepted) in [
        (vec![("aud", Value::Null)], true),
        (vec![("aud", Value::Null), ("iss", json!("other"))], false),
        (vec![("aud", json!("web"))], false),
        (vec![], false),
    ] {
        assert_eq!(verdict(&server, &token(1, &changes)), Some(is_accepted), "{changes:?}");
    }
}

/// Leads every tunnel to `provider`, and notes what it was asked for.
async fn proxy(listener: TcpListener, provider: SocketAddr, asked: Arc<Mutex<String>>) {
    while let Ok((socket, _)) = listener.accept().await {
        let (mut client, mut head) = (BufReader::new(socket), String::new());
        while client.read_line(&mut head).await.unwrap() > 2 {}
        *asked.lock() = head;
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        drop(tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(provider).await.unwrap()).await);
    }
}

#[test]
fn keys_come_through_the_proxy_unless_their_host_is_exempt() {
    let (dir, runtime) = (tempfile::tempdir().unwrap(), tokio::runtime::Runtime::new().unwrap());
    // This address leads to loopback, but is not exempt as 127.0.0.1 is.
    let host = "0.0.0.0";
    oncelog_auth::dev_certs::ensure(dir.path(), &[host.to_owned()]).unwrap();
    let [keys, tunnels] = [(); 2].map(|()| runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap());
    let (provider, through) = (keys.local_addr().unwrap(), format!("http://{}", tunnels.local_addr().unwrap()));
    let asked = Arc::new(Mutex::new(String::new()));
    runtime.spawn(provide(
        keys,
        TlsServer::open("idp", TlsConfig::dev(dir.path())).unwrap(),
        Arc::new(Mutex::new((200, jwks(1)))),
    ));
    runtime.spawn(proxy(tunnels, provider, Arc::clone(&asked)));
    let jwks = format!("sasl.oauth.jwks=https://{host}:{}/keys", provider.port());
    let ca = format!("sasl.oauth.ca_file={}", dir.path().join("certs/ca.crt").display());
    let settings = [
        "listeners.external.protocol=SASL_PLAINTEXT",
        "sasl.oauth.issuer=any",
        "sasl.oauth.audience=kafka",
        &jwks,
        &ca,
    ];
    for (variables, is_proxied) in [
        (vec![("HTTPS_PROXY", through.as_str())], true),
        (vec![("https_proxy", &through), ("NO_PROXY", "example.com")], true),
        (vec![("HTTPS_PROXY", &through), ("no_proxy", "example.com,0.0.0.0")], false),
    ] {
        let unset = ["HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"].map(|name| (name, ""));
        assert!(accepts(&serve_among(&settings, &[&unset[..], &variables].concat()), 1));
        assert_eq!(std::mem::take(&mut *asked.lock()).starts_with("CONNECT 0.0.0.0:"), is_proxied, "{variables:?}");
    }
}
