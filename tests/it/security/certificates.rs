//! The forms of certificates and keys that Kafka takes, as OpenSSL makes them.

use std::io::{Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;

use super::sasl::await_log;
use crate::process::child::{Said, Server, run, run_within, until};
use crate::process::{PROGRAM, oncelog};

/// `ca` and `server` are there for every test. `issue NAME KEY SIGNING [EXTENSION]` makes NAME.key and NAME.crt.
const PRELUDE: &str = r#"
ec() { echo "ec -pkeyopt ec_paramgen_curve:$1"; }
own() { openssl req -x509 -nodes -newkey $2 -keyout $1.key -out $1.crt -subj /CN=localhost $3; }
issue() {
    openssl req -nodes -newkey $2 -keyout $1.key -out $1.csr -subj /CN=localhost
    [ -z "$4" ] || echo "$4" > $1.ext
    openssl x509 -req -in $1.csr -CA ca.crt -CAkey ca.key -out $1.crt $3 ${4:+-extfile $1.ext}
}
openssl req -x509 -nodes -newkey $(ec P-256) -keyout ca.key -out ca.crt -subj /CN=ca
issue server "$(ec P-256)" -sha256 subjectAltName=DNS:localhost
"#;

fn files(script: &str) -> TempDir {
    let dir = TempDir::new().unwrap();
    // The search for primes takes seconds of CPU.
    let said = run_within(
        Duration::from_secs(600),
        Command::new("sh").args(["-ec", &format!("{PRELUDE}{script}")]).current_dir(dir.path()),
    );
    assert_eq!(said.code, Some(0), "{script}: {said:?}");
    dir
}

fn settings(more: &str) -> Vec<&str> {
    let usual =
        "listeners.external.protocol=SSL tls.cert_file=server.crt tls.key_file=server.key storage.reserve_bytes=0";
    usual.split(' ').chain(more.split_whitespace()).collect()
}

fn broker(script: &str, more: &str) -> Server {
    let port = crate::process::child::free_port();
    let own = format!("{more} listeners.external.bind=127.0.0.1:{port} listeners.external.advertised=localhost:{port}");
    let (dir, own) = (files(script), format!("{own} admin.bind=127.0.0.1:0"));
    let mut command = oncelog(dir.path());
    command.args(settings(&own).into_iter().flat_map(|setting| ["--set", setting]));
    Server::run(command, dir, port)
}

fn list_topics(server: &Server, host: &str, flags: &str) -> Said {
    let address = format!("{host}:{}", server.address().port());
    run(oncelog(server.dir()).args(["topic", "list", "--bootstrap", &address]).args(flags.split(' ')))
}

/// Whether a client of another make completes a handshake and gets an answer to ApiVersions.
fn serves_openssl(server: &Server, flags: &str) -> bool {
    let mut command = Command::new("openssl");
    command.args(["s_client", "-quiet", "-verify_return_error", "-connect", &server.address().to_string()]);
    command.args(flags.split_whitespace()).current_dir(server.dir());
    let mut client = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let sent = client.stdin.take().unwrap().write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0]);
    let is_served = sent.and_then(|()| client.stdout.take().unwrap().read_exact(&mut [0; 4])).is_ok();
    client.kill().and_then(|()| client.wait()).unwrap();
    is_served
}

#[test]
fn the_brokers_own_certificate_may_have_any_of_these_forms() {
    let store = "tls.cert_file=store tls.key_file=store tls.key_password=secret";
    let export =
        "openssl pkcs12 -export -in server.crt -inkey server.key -certfile ca.crt -out store -passout pass:secret";
    let encrypt = "openssl pkcs8 -topk8 -in server.key -out store -passout pass:secret";
    let without_public_key = "openssl ec -no_public -in server.key | openssl pkcs8 -topk8 -nocrypt -out store";
    for (script, more) in [
        // Without an extension, OpenSSL 3.0 issues version 1.
        ("issue server rsa:2048 -sha256".to_owned(), ""),
        ("issue server \"$(ec P-384)\" -sha384".to_owned(), ""),
        ("issue server \"$(ec P-521)\" -sha512".to_owned(), ""),
        ("issue server ed25519 -sha256".to_owned(), ""),
        (export.to_owned(), store),
        (format!("{export} -keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1"), store),
        (format!("{export}; echo secret > word"), "tls.cert_file=store tls.key_file=store tls.key_password_file=word"),
        (format!("{encrypt} -v2 aes256"), "tls.key_file=store tls.key_password=secret"),
        (format!("{encrypt} -v2 des3"), "tls.key_file=store tls.key_password=secret"),
        (format!("{encrypt} -v1 PBE-SHA1-3DES"), "tls.key_file=store tls.key_password=secret"),
        (without_public_key.to_owned(), "tls.key_file=store"),
        (format!("issue server \"$(ec P-384)\" -sha256; {without_public_key}"), "tls.key_file=store"),
        (format!("issue server \"$(ec P-521)\" -sha256; {without_public_key}"), "tls.key_file=store"),
    ] {
        let server = broker(&script, more);
        // The command gives a handshake five seconds, which an unoptimized P-521 can exceed.
        until(&script, || list_topics(&server, "localhost", "--ca-file ca.crt").code == Some(0));
        assert!(
            ["-tls1_2", "-tls1_3"].iter().all(|it| serves_openssl(&server, &format!("-CAfile ca.crt {it}"))),
            "{script}"
        );
    }
}

#[test]
fn pem_may_be_the_value_of_kafkas_variables() {
    let dir = files("");
    let text = |name: &str| std::fs::read_to_string(dir.path().join(name)).unwrap();
    for line_break in ["\n", " ", "\\n"] {
        let [chain, key] = ["server.crt", "server.key"].map(|name| text(name).replace('\n', line_break));
        let variables = [("KAFKA_SSL_KEYSTORE_CERTIFICATE_CHAIN", chain.as_str()), ("KAFKA_SSL_KEYSTORE_KEY", &key)];
        let server = Server::among(Path::new(PROGRAM), &["listeners.external.protocol=SSL"], &variables);
        assert!(serves_openssl(&server, &format!("-CAfile {}", dir.path().join("ca.crt").display())));
        assert!(!server.log().contains("BEGIN"));
    }
}

#[test]
fn clients_of_these_kinds_are_accepted_and_their_forgeries_are_not() {
    let script = r#"
        issue v1 rsa:2048 -sha256
        issue p521 "$(ec P-521)" -sha256 basicConstraints=CA:FALSE
        issue sha512 "$(ec P-256)" -sha512 basicConstraints=CA:FALSE
        issue policy "$(ec P-384)" -sha256 certificatePolicies=critical,1.2.3.4
        issue constrained "$(ec P-256)" -sha256 "$(printf '%s\n' certificatePolicies=critical,1.2.3.4 \
            policyConstraints=critical,inhibitPolicyMapping:0 inhibitAnyPolicy=critical,0)"
        issue explicit "$(ec P-256)" -sha256 policyConstraints=critical,requireExplicitPolicy:0
        own listed "$(ec P-256)"
        own leaf "$(ec P-256)" "-addext basicConstraints=critical,CA:FALSE"
        issue expired "$(ec P-256)" "-days -1"
        issue unknown "$(ec P-256)" -sha256 1.2.3.4=critical,ASN1:NULL
        own stranger "$(ec P-256)"
        own keytool "$(ec P-256)" "-config /dev/null -addext subjectKeyIdentifier=hash"
        own unsigning "$(ec P-256)" "-addext keyUsage=digitalSignature"
        cat ca.crt listed.crt leaf.crt keytool.crt unsigning.crt expired.crt > trusted
        openssl pkcs12 -export -nokeys -in trusted -out trusted.p12 -passout pass:secret
        cp ca.crt first.crt
        for signer in v1 leaf keytool unsigning stranger; do
            cp $signer.crt ca.crt; cp $signer.key ca.key
            issue by-$signer "$(ec P-256)" -sha256
        done"#;
    for trusted in ["tls.client_ca_file=trusted", "tls.client_ca_file=trusted.p12 tls.client_ca_password=secret"] {
        let server = broker(script, &format!("tls.client_auth=required {trusted}"));
        let serves = |name: &str| {
            let chain = name.strip_prefix("by-").map(|signer| format!("-cert_chain {signer}.crt")).unwrap_or_default();
            serves_openssl(&server, &format!("-CAfile first.crt -cert {name}.crt -key {name}.key {chain}"))
        };
        for name in ["v1", "p521", "sha512", "policy", "constrained", "listed", "leaf", "keytool"] {
            assert!(serves(name), "{name}: {}", server.log());
        }
        for name in [
            "expired",
            "unknown",
            "explicit",
            "stranger",
            "by-v1",
            "by-leaf",
            "by-keytool",
            "by-unsigning",
            "by-stranger",
        ] {
            assert!(!serves(name), "{name}");
        }
        await_log(&server, "the client's certificate has expired");
    }
}

#[test]
fn a_command_trusts_a_listed_certificate_only_under_its_name() {
    for key in ["rsa:2048", "\"$(ec P-256)\"", "\"$(ec P-521)\" '-sha512 -addext subjectAltName=DNS:localhost'"] {
        let server = broker(&format!("own server {key}"), "");
        assert_eq!(list_topics(&server, "localhost", "--ca-file server.crt").code, Some(0), "{key}");
        let refusals = [("127.0.0.1", "server.crt", "host name"), ("localhost", "ca.crt", "certificate")];
        for (host, trusted, words) in refusals {
            let said = list_topics(&server, host, &format!("--ca-file {trusted}"));
            assert!(said.code == Some(1) && said.stderr.contains(words) && !said.stderr.contains("Other("), "{said:?}");
        }
    }
}

#[test]
fn a_form_that_is_not_supported_gets_the_command_that_converts_it() {
    let encrypted = "openssl pkcs8 -topk8 -in server.key -out store -passout pass:secret";
    for (script, more, words) in [
        (r"printf '\376\355\376\355\0\0\0\2' > store", "tls.key_file=store", "keytool -importkeystore"),
        ("openssl x509 -in server.crt -outform DER -out store", "tls.cert_file=store", "openssl x509 -inform DER"),
        ("openssl ec -in server.key -aes256 -passout pass:secret -out store", "tls.key_file=store", "openssl pkcs8"),
        ("issue server rsa:1024 -sha256", "", "openssl genpkey"),
        ("", "tls.cipher_suites=TLS_RSA_WITH_RC4_128_MD5", "leave no cipher"),
        (encrypted, "tls.key_file=store", "give its password in tls.key_password"),
        (encrypted, "tls.key_file=store tls.key_password=wrong", "cannot be decrypted with tls.key_password"),
    ] {
        let dir = files(script);
        let more = &format!("{more} listeners.external.bind=127.0.0.1:0 admin.bind=127.0.0.1:0");
        let [checked, started] = ["config", "serve"].map(|command| {
            run(oncelog(dir.path()).arg(command).args(settings(more).into_iter().flat_map(|it| ["--set", it])))
        });
        for said in [checked, started] {
            assert!(said.code != Some(0) && said.stderr.contains(words), "{script}: {said:?}");
        }
    }
}
