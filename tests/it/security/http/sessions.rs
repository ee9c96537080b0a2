//! How sessions of the console begin and end.

use std::io::BufRead;

use oncelog_clock::Clock;

use super::{LOCAL, REMOTE, admin, console, ok, secure, set_rules, sign_in, text, try_sign_in};
use crate::broker::TestBroker;
use crate::process::child::now;
use crate::raw::batch::Batch;
use crate::raw::http::request;

fn is_valid(broker: &TestBroker, cookie: &str) -> bool {
    console(broker, &[REMOTE, cookie], "GET /v1/fencings", "").status == 200
}

#[test]
fn a_session_and_its_streams_end_with_the_sign_out_the_credential_or_the_right() {
    let broker = TestBroker::with(secure);
    let (mut client, other) = (broker.connect(), sign_in(&broker, "bob"));
    assert_eq!(client.create_topic("t", 1), 0);
    for ending in ["right", "sign-out", "password", "removal"] {
        set_rules(&broker, "Read topic t");
        let cookie = sign_in(&broker, "alice");
        let mut lines =
            console(&broker, &[REMOTE, &cookie], "GET /v1/topics/t/live", "").body.lines().map(Result::unwrap);
        client.produce("t", 0, None, &Batch::plain(1).values("earlier", 1));
        assert!(lines.by_ref().take(40).any(|line| line.contains("earlier")));
        match ending {
            "right" => set_rules(&broker, "Describe topic t"),
            "sign-out" => assert!(console(&broker, &[&cookie], "DELETE /v1/session", "").head.contains("Max-Age=0")),
            "password" => drop(ok(console(&broker, &[], "PUT /v1/users/alice", r#"{"password": "p:w"}"#))),
            _ => drop(ok(console(&broker, &[], "DELETE /v1/users/alice", ""))),
        }
        client.produce("t", 0, None, &Batch::plain(1).values("later", 1));
        assert!(!lines.any(|line| line.contains("later")), "{ending}");
        assert_eq!([&cookie, &other].map(|own| is_valid(&broker, own)), [ending == "right", true], "{ending}");
    }
}

#[test]
fn sessions_expire_and_one_user_pushes_out_only_their_own() {
    let clock = Clock::manual(1_700_000_000_000);
    let broker = TestBroker::on(secure, |parts| parts.clock = clock.clone());
    let (used, oldest) = (sign_in(&broker, "bob"), sign_in(&broker, "alice"));
    clock.advance(1);
    let idle: Vec<String> = (0..16).map(|_| sign_in(&broker, "alice")).collect();
    assert!(!is_valid(&broker, &oldest) && idle.iter().all(|own| is_valid(&broker, own)));
    assert!(!is_valid(&broker, &format!("{used}x")));
    for half_hours in 1..=24 {
        clock.advance(1_800_000);
        assert_eq!(is_valid(&broker, &used), half_hours < 24);
        assert!(half_hours < 2 || !is_valid(&broker, &idle[0]));
    }
}

#[test]
fn failures_look_alike_and_parallel_ones_wait_for_each_other() {
    let broker = TestBroker::with(|config| {
        secure(config);
        config.sasl.failure_delay_ms = 500;
    });
    let signing_in = |user| text(try_sign_in(&broker, user, "wrong"));
    let with_token = |token| text(admin(&broker, &[&format!("Authorization: Bearer {token}")], "GET /v1/listeners"));
    for attempt in [&signing_in as &(dyn Fn(&'static str) -> String + Sync), &with_token] {
        let attempt = |name| {
            oncelog_test_support::child::eventually("a turn in the queue", || {
                Some(attempt(name)).filter(|own| !own.contains("try again"))
            })
        };
        let began = now();
        let answers = std::thread::scope(|scope| {
            ["alice", "nobody", ""].map(|name| scope.spawn(move || attempt(name))).map(|own| own.join().unwrap())
        });
        assert!(began.elapsed().as_millis() >= 1_500);
        assert!(answers.iter().all(|own| own.contains("is wrong") && *own == answers[0]), "{answers:?}");
    }
}

#[test]
fn bad_input_is_refused_without_quoting_a_password() {
    let broker = TestBroker::with(secure);
    let rule = r#"{"principal": "User:a", "allow": true, "operations": ["Read"], "resource": "topic", "pattern": "literal",
        "name": "t", "host": "*"}"#;
    for (line, body, status) in [
        ("POST /v1/session", r#"{"user": "alice", "password": 4711}"#, 400),
        ("PUT /v1/users/alice", r#"{"password": 4711}"#, 400),
        ("PUT /v1/users/alice", r#"{"password": ""}"#, 400),
        ("PUT /v1/users/", r#"{"password": "4711"}"#, 400),
        ("DELETE /v1/users/nobody", "", 404),
        ("POST /v1/rules", &rule.replace("\"Read\"", ""), 400),
        ("POST /v1/rules", &rule.replace("\"Read\"", "\"Read\", \"Fly\""), 400),
        ("POST /v1/rules", &rule.replace("User:", ""), 400),
        ("POST /v1/rules", &rule.replace("User:", "user:"), 400),
        ("POST /v1/rules", &rule.replace("\"t\"", "\"t-*\""), 400),
        ("DELETE /v1/rules", rule, 404),
    ] {
        let answer = console(&broker, &[], line, body);
        assert_eq!((answer.status, text(answer).contains("4711")), (status, false), "{line} {body}");
    }
    let (foreign, body) =
        ([LOCAL[0], LOCAL[1], "Origin: http://localhost:2", LOCAL[3]], r#"{"user": "alice", "password": "p:w"}"#);
    assert_eq!(request(broker.running().console.unwrap(), "POST /v1/session", &foreign, body).status, 403);
}
