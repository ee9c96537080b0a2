//! TLS listeners: client certificates, mistakes of clients, and files that change.

#![expect(clippy::disallowed_methods, reason = "the tests play the operator who changes the files")]

use std::fs;
use std::path::{Path, PathBuf};

use oncelog_test_support::error_codes::TOPIC_AUTHORIZATION_FAILED;
use tempfile::TempDir;

use super::sasl::{NO_TIMEOUT, await_log, is_served};
use crate::process::child::{Server, eventually};
use crate::process::serve;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::{Isolation, produce_request};
use crate::sign_in::SignIn;

/// A CA with a server's and a client's certificate.
pub(super) struct Certs(TempDir);

impl Certs {
    pub(super) fn new() -> Self {
        let dir = TempDir::new().unwrap();
        oncelog_auth::dev_certs::ensure(dir.path(), &[]).unwrap();
        Self(dir)
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.0.path().join("certs").join(name)
    }

    /// Connects, trusting this CA and presenting the client certificate of `own`. Returns `None` if it is not served.
    fn connect(&self, server: &Server, own: Option<&Self>) -> Option<Client> {
        let files = own.map(|own| (own.file("client.crt"), own.file("client.key")));
        let identity = files.as_ref().map(|(cert, key)| (cert.as_path(), key.as_path()));
        let mut client = server.connect().try_tls(&self.file("ca.crt"), identity).ok()?;
        is_served(&mut client).then_some(client)
    }
}

fn broker(dir: &Path, more: &[&str]) -> Server {
    let files = [("cert", "server.crt"), ("key", "server.key"), ("client_ca", "ca.crt")];
    let [cert, key, ca] = files.map(|(key, name)| format!("tls.{key}_file={}", dir.join(name).display()));
    serve(&[&["listeners.external.protocol=SSL", NO_TIMEOUT, "tls.client_auth=none", &cert, &key, &ca], more].concat())
}

#[test]
fn a_required_certificate_must_be_of_the_right_ca() {
    let certs = Certs::new();
    let server =
        broker(&certs.file(""), &["tls.client_auth=required", "acl.enabled=true", "acl.super_users=User:CN=client"]);
    assert!(certs.connect(&server, None).is_none());
    await_log(&server, "the client sent no certificate");
    assert!(certs.connect(&server, Some(&Certs::new())).is_none());
    assert_eq!(certs.connect(&server, Some(&certs)).unwrap().create_topic("t", 1), 0);
}

#[test]
fn rules_name_the_user_and_a_client_without_a_certificate_is_anonymous() {
    let certs = Certs::new();
    let with = |rules| {
        broker(
            &certs.file(""),
            &["tls.client_auth=requested", "acl.enabled=true", "acl.super_users=User:CLIENT", rules],
        )
    };
    let server = with("tls.principal_rules=RULE:^CN=(.*)$/$1/U");
    assert_eq!(certs.connect(&server, None).unwrap().create_topic("t", 1), TOPIC_AUTHORIZATION_FAILED);
    assert_eq!(certs.connect(&server, Some(&certs)).unwrap().create_topic("t", 1), 0);
    assert!(certs.connect(&server, Some(&Certs::new())).is_none());
    let server = with("tls.principal_rules=RULE:^OU=(.*)$/$1/");
    assert!(certs.connect(&server, Some(&certs)).is_none());
    await_log(&server, r#"no user name for the subject "CN=client""#);
}

#[test]
fn with_sasl_a_certificate_does_not_name_the_user() {
    let certs = Certs::new();
    let listener = ["listeners.external.protocol=SASL_SSL", "listeners.external.tls.client_auth=required", "users=a:b"];
    let server =
        broker(&certs.file(""), &[&listener[..], &["acl.enabled=true", "acl.super_users=User:CN=client"]].concat());
    assert!(certs.connect(&server, Some(&certs)).is_none());
    await_log(&server, "security.protocol must be SASL_SSL here");
    let client =
        server.connect().tls(&certs.file("ca.crt"), Some((&certs.file("client.crt"), &certs.file("client.key"))));
    assert_eq!(client.signed_in("PLAIN", "a", "b").create_topic("t", 1), TOPIC_AUTHORIZATION_FAILED);
}

#[test]
fn the_log_says_what_is_wrong_with_a_handshake() {
    let certs = Certs::new();
    let record = |content: &[u8]| [&[0x16, 3, 1, 0x3e, 0x80], content, &vec![0; 16_000 - content.len()]].concat();
    for (bytes, words) in [
        (vec![0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0], "not use TLS (this listener's security.protocol is SSL)"),
        ([record(&[1, 0, 0xff, 0]), record(&[]), record(&[])].concat(), "more than 32768 bytes"),
    ] {
        let server = broker(&certs.file(""), &[]);
        let mut client = server.connect();
        client.send_bytes(&bytes);
        client.ended();
        await_log(&server, words);
    }
}

#[test]
fn large_records_arrive_although_the_producer_leaves_without_a_word() {
    let certs = Certs::new();
    let server = broker(&certs.file(""), &[]);
    let [mut writer, mut reader] = [(); 2].map(|()| certs.connect(&server, None).unwrap());
    reader.create_topic("t", 1);
    for length in [300_000; 4].into_iter().chain([1; 40]) {
        writer.send(
            9,
            &produce_request("t", 0, None, Batch::plain(1).values(&"x".repeat(length), 1).bytes()).with_acks(0),
        );
    }
    drop(writer);
    eventually("all records", || (reader.read_all("t", 0, Isolation::ReadCommitted).len() == 44).then_some(()));
}

#[test]
fn certificates_are_exchanged_by_a_symlink_under_transactions() {
    let (sets, mount) = ([Certs::new(), Certs::new()], TempDir::new().unwrap());
    let (data, next) = (mount.path().join("..data"), mount.path().join("..next"));
    std::os::unix::fs::symlink(sets[0].file(""), &data).unwrap();
    let server = broker(&data, &["tls.client_auth=required"]);
    let mut client = sets[0].connect(&server, Some(&sets[0])).unwrap();
    client.create_topic("t", 1);
    let (owner, mut commits) = (client.owner("id"), 0);
    for (old, new) in [(&sets[0], &sets[1]), (&sets[1], &sets[0]), (&sets[0], &sets[1])] {
        std::os::unix::fs::symlink(new.file(""), &next).unwrap();
        fs::rename(&next, &data).unwrap();
        let mut reader = eventually("the new certificate", || {
            assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
            assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, commits, 1)).code, 0);
            let reader = new.connect(&server, Some(new));
            client.end_txn_surely("id", owner, true);
            commits += 1;
            reader
        });
        assert!(old.connect(&server, Some(new)).is_none() && new.connect(&server, Some(old)).is_none());
        assert_eq!(reader.read_all("t", 0, Isolation::ReadCommitted).len(), usize::try_from(commits).unwrap());
    }
}

#[test]
fn unusable_files_leave_the_old_certificate_in_use() {
    let certs = Certs::new();
    let server = broker(&certs.file(""), &[]);
    let expiry = || server.metrics().unwrap()[r#"oncelog_certificate_expiry_timestamp_seconds{listener="external"}"#];
    let (before, key) = (expiry(), rcgen::KeyPair::generate().unwrap());
    let mut params = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
    params.not_after = rcgen::date_time_ymd(2100, 1, 1);
    let new = params.self_signed(&key).unwrap().pem();
    for (file, content, words) in [
        ("server.crt", &new[..200], "does not hold complete certificates"),
        ("server.crt", &new[..], "the key does not belong to the first certificate"),
        ("server.key", "", "does not hold a private key"),
    ] {
        fs::write(certs.file(file), content).unwrap();
        await_log(&server, words);
        assert!(certs.connect(&server, None).is_some() && expiry() == before);
    }
    fs::write(certs.file("server.key"), key.serialize_pem()).unwrap();
    await_log(&server, "TLS files reloaded");
    assert!(is_served(&mut server.connect().tls(&certs.file("server.crt"), None)));
    assert_eq!(expiry(), 4_102_444_800.0);
}
