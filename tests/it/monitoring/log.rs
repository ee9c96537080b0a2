//! The level and the format of a broker's log.

use kafka_protocol::messages::FindCoordinatorRequest;
use oncelog_test_support::child::{Server, eventually, free_port, page, run};

use crate::process::{oncelog, serve};
use crate::raw::data::Isolation;
use crate::raw::http::request;
use crate::raw::text;
use crate::storage::backup::{said, well};

/// A quiet log does not say where the admin port is.
fn serve_with(settings: &[&str]) -> (Server, String) {
    let admin = format!("127.0.0.1:{}", free_port());
    let server = serve(&[settings, &[&format!("admin.bind={admin}")]].concat());
    eventually("a ready broker", || page(&admin, "/readyz"));
    (server, admin)
}

fn log_level(admin: &str, words: &[&str]) -> String {
    well(&[&["log-level", "--admin", admin], words].concat())
}

/// Fences a producer, and returns whether the log says so, which it does in a warning.
fn is_fencing_logged(server: &Server, id: &str) -> bool {
    let mut client = server.connect();
    client.owner(id);
    server.connect().owner(id);
    // This answer comes from a later turn of the coordinator than the line.
    client.owner("later");
    server.log().contains(&format!("transactional_id={id:?}"))
}

#[test]
fn a_level_applies_at_once_and_ends_by_itself() {
    let with_traces = format!("tracing.endpoint=http://127.0.0.1:{}", free_port());
    for settings in [&["log.level=error"][..], &["log.level=error", &with_traces]] {
        let (server, admin) = serve_with(settings);
        assert!(!is_fencing_logged(&server, "before"));
        for (level, is_logged) in [
            ("debug", true),
            ("off,oncelog::audit=off", false),
            ("error,oncelog_runtime=debug", true),
            ("error,oncelog_store=debug", false),
        ] {
            let changed = log_level(&admin, &[level]);
            assert!(changed.starts_with(&format!("The log level is {level} until 2")), "{changed}");
            assert_eq!(log_level(&admin, &[]), changed);
            assert!(
                server.log().contains(&format!("log level changed log_level={level:?} duration_ms=900000 operator="))
            );
            assert_eq!(is_fencing_logged(&server, level), is_logged, "{level}");
        }
        log_level(&admin, &["debug", "--for", "1s"]);
        eventually("the setting", || (log_level(&admin, &[]) == "The log level is error.\n").then_some(()));
        assert_eq!(server.log().matches("the temporary log level ends").count(), 1);
        assert!(!is_fencing_logged(&server, "after"));
    }
}

#[test]
fn a_refused_change_leaves_the_level_as_it_is() {
    let (_server, admin) = serve_with(&[]);
    let before = log_level(&admin, &["warn", "--for", "24h"]);
    for query in [
        "",
        "level=degub",
        "level=info,%E3%80%80h2=debug",
        "level=%C2%A0h%C3%A9=debug",
        "level=oncelog::audit%5B%7Baction%7D%5D=off",
        &format!("level={}=debug", "a".repeat(1_024)),
        "level=debug&duration_ms=0",
        "level=debug&duration_ms=86400001",
        "level=debug&duration_ms=soon",
        "level=debug&for=1000",
    ] {
        let line = format!("POST /v1/log-level?{query}");
        assert_eq!(request(admin.parse().unwrap(), &line, &["X-Oncelog-Operator: me"], "").status, 400, "{query}");
    }
    assert_eq!(request(admin.parse().unwrap(), "POST /v1/log-level?level=debug", &[], "").status, 403);
    assert_eq!(log_level(&admin, &[]), before);

    let (_server, admin) = serve_with(&["admin.read_only=true"]);
    assert!(said(&["log-level", "debug", "--admin", &admin]).stderr.contains("admin.read_only"));
}

#[test]
fn a_level_with_a_wide_space_is_refused_at_startup() {
    let dir = tempfile::TempDir::new().unwrap();
    for level in ["info,\u{3000}h2=debug", "warn,\u{2003}a=off", "warn, hé=debug"] {
        let by_flag = run(oncelog(dir.path()).args(["serve", "--set", &format!("log.level={level}")]));
        let by_variable = run(oncelog(dir.path()).arg("serve").env("ONCELOG_LOG__LEVEL", level));
        for said in [by_flag, by_variable] {
            assert!(said.code.is_some() && said.stderr.contains("log.level is"), "{level:?}: {said:?}");
        }
    }
}

#[test]
fn ids_are_quoted_once_and_cannot_break_a_line() {
    for format in ["log.format=json", "log.format=text"] {
        let (server, admin) = serve_with(&[format, "log.level=debug"]);
        let mut client = server.connect();
        assert_eq!(client.create_topic("t", 2), 0);
        for id in ["bank", "a \"b\"\nc\\"] {
            crate::cluster::begin(&mut client, id);
            client.owner(id);
            well(&["txn", "fence", id, "--admin", &admin]);
            // JSON and the text format escape these characters alike.
            let quoted = [format!("transactional_id={id:?}"), format!("\"transactional_id\":{id:?}")];
            assert!(quoted.iter().any(|field| server.log().contains(field)), "{}", server.log());
        }
        let log = server.log();
        assert!(!log.contains(r#"":"\""#) && !log.contains("Some(") && !log.contains("\nc"), "{log}");
    }
}

#[test]
fn a_reader_of_the_offsets_topic_gets_one_warning() {
    let (server, _) = serve_with(&[]);
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.call(3, &FindCoordinatorRequest::default().with_key(text("g"))).error_code, 0);
    for (topic, warnings) in [("t", 0), ("__consumer_offsets", 1), ("__consumer_offsets", 1)] {
        client.fetch(topic, 0, 0, Isolation::ReadUncommitted);
        assert_eq!(server.log().matches("a client reads __consumer_offsets").count(), warnings, "{topic}");
    }
}
