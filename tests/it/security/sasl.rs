//! SASL on the wire: the mechanisms, what is refused, and re-authentication.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kafka_protocol::messages::{
    ApiVersionsRequest, FetchRequest, MetadataRequest, ProduceRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use oncelog_auth::{plain, scram};
use oncelog_engine::access::ScramMechanism::Sha256;
use oncelog_test_support::error_codes::{
    ILLEGAL_SASL_STATE, SASL_AUTHENTICATION_FAILED, UNSUPPORTED_SASL_MECHANISM, UNSUPPORTED_VERSION,
};
use oncelog_wire::Api;
use ring::hmac;

use crate::process::child::{Server, eventually, now};
use crate::process::serve;
use crate::raw::batch::Batch;
use crate::raw::data::{Appended, Isolation, fetch_request, produce_request};
use crate::raw::{Client, framed, text};
use crate::sign_in::SignIn;

const SCRAM: &str = "SCRAM-SHA-256";
const MECHANISMS: [&str; 3] = ["PLAIN", SCRAM, "SCRAM-SHA-512"];

pub(super) fn broker(more: &[&str]) -> Server {
    serve(&[&["listeners.external.protocol=SASL_PLAINTEXT", "users=alice:wonderland,bob:builder"], more].concat())
}

pub(super) fn alice(server: &Server) -> Client {
    server.connect().signed_in(SCRAM, "alice", "wonderland")
}

pub(super) fn is_served(client: &mut Client) -> bool {
    client.try_call(9, &MetadataRequest::default()).is_ok()
}

/// The broker's timeouts must be longer than the client's, or this check proves nothing.
#[track_caller]
pub(super) fn assert_closed(mut client: Client) {
    client.send(9, &MetadataRequest::default());
    assert_eq!(client.ended().received, b"");
}

pub(super) fn await_log(server: &Server, words: &str) {
    eventually(words, || server.log().contains(words).then_some(()));
}

pub(super) const NO_TIMEOUT: &str = "net.authentication_timeout_ms=300000";

fn patient(more: &[&str]) -> Server {
    broker(&[&[NO_TIMEOUT], more].concat())
}

#[test]
fn a_wrong_password_and_an_unknown_user_get_the_same_late_answer() {
    let server = patient(&["sasl.failure_delay_ms=300", "log.level=debug"]);
    for mechanism in MECHANISMS {
        assert!(is_served(&mut server.connect().signed_in(mechanism, "alice", "wonderland")));
        let [known, unknown] = ["alice", "eve\nINFO forged"].map(|user| {
            let (mut client, began) = (server.connect(), now());
            let answer = client.sign_in(mechanism, user, "builder");
            assert!(began.elapsed() >= Duration::from_millis(300));
            assert_closed(client);
            answer
        });
        assert_eq!((known.error_code, &known), (SASL_AUTHENTICATION_FAILED, &unknown));
    }
    let metrics = server.metrics().unwrap();
    assert_eq!(metrics[r#"oncelog_authentications_total{mechanism="plain",result="failed"}"#], 2.0);
    assert_eq!(metrics[r#"oncelog_authentications_total{mechanism="scram_sha_512",result="succeeded"}"#], 1.0);
    await_log(&server, r#"the password of user "alice" is wrong"#);
    assert!(["wonderland", "builder", "\nINFO forged"].iter().all(|word| !server.log().contains(word)));
}

/// Sends the first SCRAM message with the nonce `abc`. Returns the connection and the challenge.
fn challenged(server: &Server, user: &str) -> (Client, String) {
    let mut client = server.connect();
    client.sasl_handshake(1, SCRAM);
    let challenge = client.sasl_authenticate(format!("n,,n={user},r=abc")).auth_bytes;
    (client, String::from_utf8(challenge.to_vec()).unwrap())
}

/// Builds alice's final message with a valid proof. `NONCE` in `front` stands for the challenge's nonce.
fn proved(challenge: &str, front: &str) -> String {
    let parsed = scram::parse_server_first(challenge.as_bytes()).unwrap();
    let front = front.replace("NONCE", parsed.nonce);
    let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
    let key = sign(&scram::salted_password(Sha256, b"wonderland", &parsed.salt, parsed.iterations), "Client Key");
    let signature = sign(&oncelog_auth::sha256(key.as_ref()), &format!("n=alice,r=abc,{challenge},{front}"));
    let proof: Vec<u8> = key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b).collect();
    format!("{front},p={}", STANDARD.encode(proof))
}

#[test]
fn the_challenge_of_an_unknown_user_looks_real_even_across_a_restart() {
    let mut server = broker(&[]);
    let salts = |server: &Server| {
        ["alice", "eve", "mallory"].map(|user| challenged(server, user).1.split_once(',').unwrap().1.to_owned())
    };
    let before = salts(&server);
    assert!(before.iter().all(|salt| salt.len() == before[0].len() && salt.ends_with(",i=4096")));
    assert_ne!(before[1], before[2]);
    server.kill();
    server.start_again();
    assert_eq!(salts(&server), before);
    assert_ne!(salts(&broker(&[]))[1], before[1], "the salt cannot be computed from the name");
}

#[test]
fn c98_a_changed_nonce_is_refused_although_the_proof_covers_it() {
    let server = patient(&[]);
    for (front, code) in [
        ("c=biws,r=NONCE", 0),
        ("c=biws,r=NONCE,x=extension", 0),
        ("c=biws,r=abcNONCE", 0), // librdkafka before 2.6.1
        ("c=biws,r=abdNONCE", SASL_AUTHENTICATION_FAILED),
        ("c=biws,r=abcabcNONCE", SASL_AUTHENTICATION_FAILED),
        ("c=biws,r=NONCEx", SASL_AUTHENTICATION_FAILED),
        ("c=biws,r=abc", SASL_AUTHENTICATION_FAILED),
        ("c=eSws,r=NONCE", SASL_AUTHENTICATION_FAILED),
    ] {
        let (mut client, challenge) = challenged(&server, "alice");
        assert_eq!(client.sasl_authenticate(proved(&challenge, front)).error_code, code, "{front}");
        if code == 0 { assert!(is_served(&mut client)) } else { assert_closed(client) }
    }
}

#[test]
fn c98_a_replayed_or_wrong_proof_is_refused() {
    let server = patient(&[]);
    let (mut first, challenge) = challenged(&server, "alice");
    let recorded = proved(&challenge, "c=biws,r=NONCE");
    assert_eq!(first.sasl_authenticate(recorded.clone()).error_code, 0);
    let with_proof = |proof: &str| format!("c=biws,NONCE,p={proof}");
    let old_proof = with_proof(recorded.rsplit_once(",p=").unwrap().1);
    for last in [recorded, old_proof, with_proof(&STANDARD.encode([0; 32])), with_proof(""), String::new()] {
        let (mut client, challenge) = challenged(&server, "alice");
        let answer = client.sasl_authenticate(last.replace("NONCE", challenge.split(',').next().unwrap()));
        assert_eq!((answer.error_code, answer.auth_bytes.len()), (SASL_AUTHENTICATION_FAILED, 0), "{last}");
        assert_closed(client);
    }
}

/// Only the first eight bytes are sent, so a broker that was willing to serve the request would wait for the rest.
#[test]
fn c99_every_other_api_closes_the_connection_before_authentication() {
    let server = patient(&[]);
    let allowed: [&[i16]; 4] = [&[17, 18], &[17], &[36], &[36]];
    for (stage, allowed) in allowed.into_iter().enumerate() {
        for key in (0..=90_i16).filter(|key| !allowed.contains(key)) {
            let mut client = if stage == 3 { challenged(&server, "alice").0 } else { server.connect() };
            match stage {
                1 => assert_eq!(client.api_versions().error_code, 0),
                2 => assert_eq!(client.sasl_handshake(1, "PLAIN").error_code, 0),
                _ => {}
            }
            let version = Api::from_key(key).map_or(0, |api| api.versions().highest);
            client.send_bytes([[0, 0], [0, 100], key.to_be_bytes(), version.to_be_bytes()].as_flattened());
            assert_eq!(client.ended().received, b"", "key {key} at stage {stage}");
        }
    }
    await_log(&server, "before authentication; the client's security.protocol must be SASL_PLAINTEXT here");
}

#[test]
fn c99_long_frames_and_unknown_mechanisms_are_refused() {
    let server = patient(&["listeners.external.sasl.mechanisms=SCRAM-SHA-256"]);
    for handshake in [None, Some(0), Some(1)] {
        let mut client = server.connect();
        if let Some(version) = handshake {
            client.sasl_handshake(version, SCRAM);
        }
        client.send_bytes(&100_000_000_i32.to_be_bytes());
        assert_eq!(client.ended().received, b"");
    }
    await_log(&server, "net.max_unauthenticated_bytes");
    for mechanism in ["PLAIN", "GSSAPI", ""] {
        let mut client = server.connect();
        let answer = client.sasl_handshake(1, mechanism);
        assert_eq!((answer.error_code, answer.mechanisms), (UNSUPPORTED_SASL_MECHANISM, vec![text(SCRAM)]));
        assert_closed(client);
    }
    server.connect().send_bytes(&[0x16, 3, 1, 2, 0]);
    await_log(&server, "without TLS; the client's security.protocol must be SASL_PLAINTEXT here");
}

#[test]
fn a_newer_client_may_ask_for_versions_again() {
    let server = broker(&[]);
    let mut client = server.connect();
    client.send_bytes(&framed(&[0, 18, 0, 99, 0, 0, 0, 7, 0xff, 0xff]));
    assert_eq!(client.receive_frame()[..6], [0, 0, 0, 7, 0, u8::try_from(UNSUPPORTED_VERSION).unwrap()]);
    assert_eq!(client.call(0, &ApiVersionsRequest::default()).error_code, 0);
    assert!(is_served(&mut client.signed_in("PLAIN", "bob", "builder")));
}

fn password(password: &str) -> SaslAuthenticateRequest {
    SaslAuthenticateRequest::default().with_auth_bytes(plain::message("alice", password).into())
}

#[test]
fn bytes_after_a_failure_are_not_served() {
    let server = patient(&["sasl.max_reauth_ms=600000"]);
    alice(&server).create_topic("t", 1);
    let produce = produce_request("t", 0, None, Batch::plain(1).bytes());
    for retries in [false, true] {
        for mut client in [server.connect(), server.connect().signed_in("PLAIN", "alice", "wonderland")] {
            client.sasl_handshake(1, "PLAIN");
            let wrong = client.send(2, &password("guess"));
            if retries {
                client.send(2, &password("wonderland"));
            }
            client.send(9, &produce);
            assert_eq!(client.receive::<SaslAuthenticateRequest>(wrong).error_code, SASL_AUTHENTICATION_FAILED);
            assert_closed(client);
        }
    }
    assert_eq!(Appended::of(&alice(&server).call(9, &produce)).base_offset, 0);
}

#[test]
fn handshake_v0_carries_messages_without_headers() {
    let server = patient(&[]);
    let begin = |mechanism, message: Vec<u8>| {
        let mut client = server.connect();
        assert_eq!(client.sasl_handshake(0, mechanism).error_code, 0);
        client.send_bytes(&framed(&message));
        client
    };
    let mut client = begin("PLAIN", plain::message("bob", "builder"));
    assert!(client.receive_frame().is_empty() && is_served(&mut client));
    assert_closed(begin("PLAIN", plain::message("bob", "guess")));
    assert_closed(begin("PLAIN", Vec::new()));
    let mut exchange = scram::ScramClient::new(Sha256, "bob", "builder");
    let mut client = begin(SCRAM, exchange.first());
    let proof = exchange.prove(&client.receive_frame()).unwrap();
    client.send_bytes(&framed(&proof));
    assert_eq!(exchange.verify(&client.receive_frame()), Ok(()));
    assert!(is_served(&mut client));
}

#[test]
fn a_session_without_an_end_refuses_further_sasl_and_stays() {
    let server = broker(&[]);
    let mut client = server.connect();
    assert_eq!(client.sign_in(SCRAM, "bob", "builder").session_lifetime_ms, 0);
    assert_eq!(client.sasl_handshake(1, SCRAM).error_code, ILLEGAL_SASL_STATE);
    assert_eq!(client.call(2, &password("wonderland")).error_code, ILLEGAL_SASL_STATE);
    assert!(is_served(&mut client));
}

#[test]
fn c97_requests_pipelined_around_authentications_keep_their_order() {
    let server = broker(&["sasl.max_reauth_ms=600000"]);
    alice(&server).create_topic("t", 2);
    let mut client = server.connect();
    let parked = fetch_request("t", 1, 0, Isolation::ReadCommitted).with_min_bytes(1).with_max_wait_ms(100);
    let rounds = [0, 1].map(|version| {
        let handshake = client.send(1, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN")));
        let (login, fetch) = (client.send(version, &password("wonderland")), client.send(12, &parked));
        (
            handshake,
            login,
            fetch,
            [(); 20].map(|()| client.send(9, &produce_request("t", 0, None, Batch::plain(1).bytes()))),
        )
    });
    let mut offsets = Vec::new();
    for ((handshake, login, fetch, produces), lifetime_ms) in rounds.into_iter().zip([0, 600_000]) {
        assert_eq!(client.receive::<SaslHandshakeRequest>(handshake).error_code, 0);
        let answer = client.receive::<SaslAuthenticateRequest>(login);
        assert_eq!((answer.error_code, answer.session_lifetime_ms), (0, lifetime_ms));
        client.receive::<FetchRequest>(fetch);
        offsets.extend(produces.map(|sent| Appended::of(&client.receive::<ProduceRequest>(sent)).base_offset));
    }
    assert_eq!(offsets, Vec::from_iter(0..40));
}

#[test]
fn c97_reauthentication_cannot_change_the_user_or_be_left_unfinished() {
    let server = broker(&["sasl.max_reauth_ms=600000"]);
    for (mechanism, user, password, words) in
        [(SCRAM, "bob", "builder", "change principals"), ("PLAIN", "alice", "wonderland", "change mechanisms")]
    {
        let mut client = alice(&server);
        let answer = client.sign_in(mechanism, user, password);
        assert!(answer.error_code == SASL_AUTHENTICATION_FAILED && answer.error_message.unwrap().contains(words));
        assert_closed(client);
    }
    let mut client = alice(&server);
    assert_eq!(client.sasl_handshake(1, SCRAM).error_code, 0);
    assert_closed(client);
}

#[test]
fn c97_an_expired_session_serves_nothing_until_it_is_renewed() {
    let server = broker(&["sasl.max_reauth_ms=2000"]);
    let (idle, began, mut busy) = (alice(&server), now(), alice(&server));
    eventually("the end of the session", || (!is_served(&mut busy)).then_some(()));
    assert!(began.elapsed() >= Duration::from_secs(2));
    await_log(&server, "the session has expired");
    assert!(is_served(&mut idle.signed_in(SCRAM, "alice", "wonderland")));
}

#[test]
fn a_deleted_user_loses_its_waiting_fetch_and_another_user_loses_nothing() {
    let server = broker(&["create_topics=t:1"]);
    let (mut alice, mut bob) = (alice(&server), server.connect().signed_in("PLAIN", "bob", "builder"));
    alice.send(12, &fetch_request("t", 0, 0, Isolation::ReadCommitted).with_min_bytes(1).with_max_wait_ms(300_000));
    let mut delete = crate::process::oncelog(server.dir());
    delete.args(["user", "delete", "alice", "--user", "bob", "--bootstrap", &server.address().to_string()]);
    assert_eq!(crate::process::child::run(delete.env("ONCELOG_CLIENT_PASSWORD", "builder")).code, Some(0));
    assert_eq!(bob.produce("t", 0, None, &Batch::plain(1)).code, 0);
    assert_eq!(alice.ended().received, b"");
}
