//! Access control on the admin port.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use oncelog_config::{AdminAuth, ClientAuth, TlsConfig};

use super::{LOCAL, REMOTE, TOKEN, admin, basic, console, ok, secure, set_rules, sign_in, text};
use crate::broker::TestBroker;
use crate::process::child::connect;
use crate::raw::http::request;
use crate::raw::secure::tls_connection;

const LIST: &str = "GET /v1/transactions";

#[test]
fn required_trusts_loopback_and_asks_everybody_else() {
    let (broker, local) = (TestBroker::with(secure), LOCAL[0]);
    let cases: &[(&[&str], u16)] = &[
        (&[local], 200),
        (&["Host: 0.0.0.0:9644"], 200),
        (&["Host: [::1]:9644"], 200),
        (&[], 401),
        (&["Host: localhost.example"], 401),
        (&["Host: 192.0.2.1"], 401),
        (&[local, REMOTE], 401),
        (&[local, "Forwarded: for=127.0.0.1"], 401),
        (&["Host: any", TOKEN], 200),
        (&[&TOKEN[..TOKEN.len() - 1]], 401),
        (&[local, "Authorization: Bearer "], 401),
        (&[&basic("alice:p:w")], 200),
        (&[&basic("alice:p")], 401),
        (&[&basic("nobody:p:w")], 401),
        (&["Authorization: Basic ä"], 401),
    ];
    for (headers, status) in cases {
        let answer = request(broker.admin(), LIST, headers, "");
        assert_eq!((answer.status, answer.head.contains("www-authenticate")), (*status, *status == 401), "{headers:?}");
    }
}

#[test]
fn probes_and_open_metrics_need_no_credential_and_strangers_get_no_reasons() {
    let broker = TestBroker::with(secure);
    ok(admin(&broker, &[], "POST /v1/faults/disk-full"));
    for line in ["GET /livez", "GET /readyz", "GET /metrics"] {
        assert_eq!(admin(&broker, &[REMOTE], line).status, 200, "{line}");
    }
    let (cookie, password) = (sign_in(&broker, "alice"), basic("alice:p:w"));
    let told = || {
        let ready = |credential| admin(&broker, &[REMOTE, credential], "GET /readyz");
        [ready(REMOTE), ready(TOKEN), ready(&password), console(&broker, &[&cookie], "GET /v1/broker", "")]
            .map(|answer| text(answer).contains("a full disk"))
    };
    assert_eq!(told(), [false, true, false, false]);
    set_rules(&broker, "Describe cluster");
    assert_eq!(told(), [false, true, true, true]);
}

#[test]
fn other_pages_are_refused_while_programs_and_links_work() {
    let mut broker = TestBroker::start();
    let (local, cross, rebound) = (LOCAL[0], "Sec-Fetch-Site: cross-site", ["Host: a.example", "Accept-Language: en"]);
    let (blocked, fence) = ("GET /v1/partitions/blocked", "POST /v1/transactions/a/fence");
    let cases: &[(&str, &[&str], u16)] = &[
        ("GET /metrics", &["Host: oncelog-0.oncelog:9644"], 200),
        (blocked, &["Host: any", REMOTE, "Authorization: Basic of-a-proxy"], 200),
        (blocked, &[rebound[0], rebound[1], REMOTE], 421),
        (blocked, &["Host: any", "Accept-Language: *", "Sec-Fetch-Mode: cors"], 200),
        (blocked, &[local, "Sec-Fetch-Site: same-site", "Sec-Fetch-Dest: document"], 200),
        (blocked, &[local, cross, "Sec-Fetch-Dest: iframe"], 403),
        (blocked, &[local, "Origin: http://localhost:3000"], 403),
        ("GET /metrics", &[local, cross], 403),
        (blocked, &rebound, 421),
        (fence, &["Host: any", LOCAL[1]], 404),
        (fence, &[local, LOCAL[1], cross, "Sec-Fetch-Dest: document"], 403),
        (fence, &LOCAL, 403),
    ];
    for (line, headers, status) in cases {
        assert_eq!(request(broker.admin(), line, headers, "").status, *status, "{line} {headers:?}");
    }
    broker.stop();
    broker.reconfigure(|config| config.admin.hosts = vec!["a.example".to_owned()]);
    broker.start_again(|_| {});
    ok(request(broker.admin(), blocked, &rebound, ""));
}

#[test]
fn always_asks_on_loopback_and_read_only_holds_for_everybody() {
    let broker = TestBroker::with(|config| {
        secure(config);
        (config.admin.auth, config.admin.read_only, config.console.read_only) = (AdminAuth::Always, true, true);
    });
    assert_eq!([admin(&broker, &[], LIST).status, console(&broker, &[], LIST, "").status], [401, 401]);
    assert_eq!(console(&broker, &[TOKEN], LIST, "").status, 401, "the token does not open records");
    ok(admin(&broker, &[TOKEN], LIST));
    for path in ["transactions/a/abort", "transactions/a/fence", "faults/reset", "backup/begin"] {
        assert!(text(admin(&broker, &[TOKEN], &format!("POST /v1/{path}"))).contains("admin.read_only"), "{path}");
    }
    let cookie = sign_in(&broker, "alice");
    assert!(text(console(&broker, &[&cookie], "DELETE /v1/users/bob", "")).contains("console.read_only"));
    ok(console(&broker, &[&cookie], "DELETE /v1/session", ""));
}

#[test]
fn a_password_that_anybody_could_have_set_does_not_replace_the_token() {
    let broker = TestBroker::with(|config| {
        secure(config);
        config.acl.enabled = false;
    });
    assert_eq!([&basic("alice:p:w"), TOKEN].map(|own| admin(&broker, &[REMOTE, own], LIST).status), [401, 200]);
}

fn over_tls(at: SocketAddr, certs: &Path, with_certificate: bool, line: &str, body: &str) -> String {
    let [ca, cert, key] = ["ca.crt", "client.crt", "client.key"].map(|name| certs.join(name));
    let tls = tls_connection(&ca, with_certificate.then_some((&cert, &key)));
    let mut stream = rustls::StreamOwned::new(tls, connect(at).unwrap());
    let (headers, length, mut answer) = (LOCAL.join("\r\n"), body.len(), String::new());
    write!(stream, "{line} HTTP/1.0\r\n{headers}\r\n{REMOTE}\r\nContent-Length: {length}\r\n\r\n{body}").unwrap();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn a_client_certificate_has_its_principals_rights_and_tls_makes_the_cookie_secure() {
    let mut broker = TestBroker::with(secure);
    let rule = r#"{"principal": "User:CN=client", "allow": true, "operations": ["DescribeConfigs"], "resource": "cluster",
        "pattern": "literal", "name": "kafka-cluster", "host": "127.0.0.1"}"#;
    ok(console(&broker, &[], "POST /v1/rules", rule));
    broker.stop();
    broker.reconfigure(|config| {
        config.dev_certs = Some(Vec::new());
        config.console.tls = Some(TlsConfig::dev(&config.data_dir));
        config.admin.tls = Some(TlsConfig { client_auth: ClientAuth::Requested, ..TlsConfig::dev(&config.data_dir) });
    });
    broker.start_again(|_| {});
    let certs = broker.config().data_dir.join("certs");
    let cases =
        [(false, "livez", 200), (false, "v1/listeners", 401), (true, "v1/listeners", 200), (true, "v1/faults", 403)];
    for (with_certificate, path, status) in cases {
        let answer = over_tls(broker.admin(), &certs, with_certificate, &format!("GET /{path}"), "");
        assert!(answer.starts_with(&format!("HTTP/1.0 {status}")), "{path}: {answer}");
    }
    let body = r#"{"user": "alice", "password": "p:w"}"#;
    let answer = over_tls(broker.running().console.unwrap(), &certs, false, "POST /v1/session", body);
    assert!(answer.contains("; HttpOnly; SameSite=Strict; Secure\r\n"), "{answer}");
}

#[test]
#[cfg(target_os = "linux")]
fn one_address_cannot_keep_out_the_probes() {
    let broker = TestBroker::with(secure);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    let connect = |_| {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 2], 0).into()).unwrap();
        runtime.block_on(socket.connect(broker.admin())).unwrap().into_std().unwrap()
    };
    let silent: Vec<TcpStream> = (0..70).map(connect).collect();
    assert_eq!(admin(&broker, &[], "GET /livez").status, 200);
    let is_open = |stream: &&TcpStream| stream.peek(&mut [0]).is_err();
    assert_eq!(silent.iter().filter(is_open).count(), 48);
    // Connections that have ended do not count.
    for _ in 0..70 {
        assert_eq!(admin(&broker, &[], "GET /livez").status, 200);
    }
}
