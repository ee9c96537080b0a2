//! Authentication and rights on the admin port and in the console.

mod admin;
mod defaults;
mod lineage;
mod names;
mod rights;
mod sessions;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use oncelog_config::{AdminAuth, Config, DeclaredUser, Secret};
use serde_json::{Value, json};

use crate::broker::TestBroker;
use crate::raw::http::{Answer, request};

const LOCAL: [&str; 4] =
    ["Host: localhost", "X-Oncelog-Operator: claimed", "Origin: http://localhost", "Content-Type: application/json"];
/// With this header a request over loopback counts as one from another machine.
const REMOTE: &str = "X-Forwarded-For: 192.0.2.1";
const TOKEN: &str = "Authorization: Bearer the-admin-token-of-tests";

/// Declares two users without rights. The test's own Kafka client is an anonymous super user, and its HTTP requests are
/// trusted unless they have the header [`REMOTE`].
pub(super) fn secure(config: &mut Config) {
    config.admin.auth = AdminAuth::Required;
    config.acl.enabled = true;
    config.acl.super_users = vec!["User:ANONYMOUS".to_owned()];
    config.users = ["alice", "bob"].map(|name| DeclaredUser { name: name.into(), password: Secret::new("p:w") }).into();
    config.admin.token = TOKEN.rsplit(' ').next().map(Secret::new);
    config.faults.enabled = true;
}

fn basic(pair: &str) -> String {
    format!("Authorization: Basic {}", BASE64_STANDARD.encode(pair))
}

pub(super) fn console(broker: &TestBroker, headers: &[&str], line: &str, body: &str) -> Answer {
    request(broker.running().console.unwrap(), line, &[&LOCAL, headers].concat(), body)
}

fn admin(broker: &TestBroker, headers: &[&str], line: &str) -> Answer {
    request(broker.admin(), line, &[&LOCAL[..2], headers].concat(), "")
}

fn text(answer: Answer) -> String {
    String::from_utf8(answer.bytes()).unwrap()
}

#[track_caller]
fn ok(answer: Answer) -> Value {
    let (status, json) = (answer.status, answer.json());
    assert_eq!(status, 200, "{json}");
    json
}

fn try_sign_in(broker: &TestBroker, user: &str, password: &str) -> Answer {
    console(broker, &[REMOTE], "POST /v1/session", &json!({ "user": user, "password": password }).to_string())
}

/// Returns the header that carries the session.
pub(super) fn sign_in(broker: &TestBroker, user: &str) -> String {
    let head = try_sign_in(broker, user, "p:w").head;
    let cookie = head.lines().find_map(|line| line.strip_prefix("set-cookie: ")).expect(&head);
    format!("Cookie: other=ä; {}", cookie.strip_suffix("; HttpOnly; SameSite=Strict").unwrap())
}

/// Replaces all rules by these, which apply to every user: `Read topic t, !Write group *`, where `!` denies.
fn set_rules(broker: &TestBroker, rules: &str) {
    for rule in ok(console(broker, &[], "GET /v1/access", ""))["rules"].as_array().unwrap() {
        ok(console(broker, &[], "DELETE /v1/rules", &rule.to_string()));
    }
    for rule in rules.split_terminator(", ") {
        let words: Vec<&str> = rule.trim_start_matches('!').split(' ').chain(["kafka-cluster"]).collect();
        let rule = json!({
            "principal": "User:*", "allow": !rule.starts_with('!'), "operations": [words[0]],
            "resource": words[1].replace("txn", "transactional id"), "pattern": "literal", "name": words[2], "host": "*",
        });
        ok(console(broker, &[], "POST /v1/rules", &rule.to_string()));
    }
}
