//! What the two ports of a secured broker allow by default.

use std::os::unix::fs::PermissionsExt;

use oncelog_broker::net::tunnel::HttpPort;
use oncelog_config::{AdminAuth, Config, Secret};

use super::{REMOTE, TOKEN, admin, basic, console, ok, secure, text, try_sign_in};
use crate::broker::TestBroker;

const LIST: &str = "GET /v1/transactions";
const SCRAPER: &str = "Authorization: Bearer the-metrics-token";

fn by_default(config: &mut Config) {
    secure(config);
    config.admin.auth = AdminAuth::Auto;
    config.admin.open_metrics = Config::builtin().admin.open_metrics;
    config.admin.metrics_token = SCRAPER.rsplit(' ').next().map(Secret::new);
}

#[test]
fn only_the_probes_are_open_and_the_scraper_can_only_scrape() {
    let broker = TestBroker::with(|config| {
        by_default(config);
        config.sasl.failure_delay_ms = 0;
    });
    let wrong_password = r#"{"user": "alice", "password": "wrong"}"#;
    let mut admitted = Vec::new();
    for route in oncelog_http::routes::all() {
        let path: Vec<&str> = route.path.split('/').map(|it| if it.starts_with('{') { "0" } else { it }).collect();
        let line = format!("{} {}", route.method, path.join("/"));
        for (caller, headers) in [("local", &[][..]), ("remote", &[REMOTE]), ("scraper", &[REMOTE, SCRAPER])] {
            for port in route.ports {
                let answer = match port {
                    HttpPort::Admin => admin(&broker, headers, &line),
                    HttpPort::Console => console(&broker, headers, &line, wrong_password),
                };
                if answer.status != 401 {
                    admitted.push(format!("{line} {caller} {}", answer.status));
                }
            }
        }
    }
    let to_all = |line| ["local", "remote", "scraper"].map(|caller| format!("{line} {caller} 200")).to_vec();
    let scrape = vec!["GET /metrics scraper 200".to_owned()];
    // Signing out without a session only removes the cookie.
    assert_eq!(admitted, [to_all("GET /livez"), to_all("GET /readyz"), scrape, to_all("DELETE /v1/session")].concat());
}

#[test]
fn each_start_writes_another_token_that_only_its_user_can_read() {
    let mut broker = TestBroker::with(by_default);
    let path = broker.config().data_dir.join("admin.token");
    let header = || format!("Authorization: Bearer {}", std::fs::read_to_string(&path).unwrap());
    let first = header();
    ok(admin(&broker, &[&first], LIST));
    assert_eq!(console(&broker, &[&first], LIST, "").status, 401);
    broker.stop();
    std::fs::set_permissions(&path, PermissionsExt::from_mode(0o664)).unwrap();
    broker.start_again(|_| {});
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!([first, header()].map(|token| admin(&broker, &[&token], LIST).status), [401, 200]);
}

#[test]
fn a_remote_password_or_admin_token_is_refused_without_tls_and_nothing_asks_for_one() {
    let broker = TestBroker::with(|config| {
        by_default(config);
        config.admin.refuses_remote_passwords = true;
        config.console.refuses_remote_passwords = true;
    });
    let password = basic("alice:p:w");
    assert!(text(admin(&broker, &[REMOTE, &password], LIST)).contains("Set admin.tls = true"));
    assert!(text(try_sign_in(&broker, "alice", "p:w")).contains("Set console.tls = true"));
    assert_eq!(console(&broker, &[REMOTE], "GET /", "").status, 403);
    assert!(!admin(&broker, &[REMOTE], LIST).head.contains("Basic"));
    assert_eq!(admin(&broker, &[REMOTE, SCRAPER], "GET /metrics").status, 200);
    for line in [LIST, "GET /metrics"] {
        assert!(text(admin(&broker, &[REMOTE, TOKEN], line)).contains("the admin token from another machine"));
    }
    let local = std::fs::read_to_string(broker.config().data_dir.join("admin.token")).unwrap();
    ok(admin(&broker, &[REMOTE, &format!("Authorization: Bearer {local}")], LIST));
    ok(admin(&broker, &[TOKEN], LIST));
    ok(admin(&broker, &[&password], LIST));
    ok(console(&broker, &[], "POST /v1/session", r#"{"user": "alice", "password": "p:w"}"#));
}
