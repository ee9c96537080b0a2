//! Who may name a group's dead-letter topic.

use oncelog_config::DeclaredAcl;
use oncelog_engine::catalog::{ChangeConfigs, ResourceKind};
use oncelog_test_support::error_codes::TOPIC_AUTHORIZATION_FAILED;
use serde_json::json;

use super::http::{console, secure, sign_in};
use crate::broker::TestBroker;

const TOPIC: &str = "errors.deadletterqueue.topic.name";

#[test]
fn naming_a_dead_letter_topic_needs_write_on_it() {
    let broker = TestBroker::with(|config| {
        secure(config);
        config.acl.super_users.clear();
        let rules = "allow * AlterConfigs group g; allow * Write topic dlq.*; deny * Write topic dlq.other";
        config.acls = DeclaredAcl::read_all(rules).unwrap();
    });
    let (mut client, session) = (broker.connect(), sign_in(&broker, "alice"));
    for (topic, is_allowed) in [("dlq.own", true), ("dlq.other", false), ("dlq.other ", false), ("", true)] {
        let code = client.alter_keys((ResourceKind::GROUP, "g"), &[(TOPIC, ChangeConfigs::SET, Some(topic))]);
        let status =
            console(&broker, &[&session], "PATCH /v1/groups/g/settings", &json!({TOPIC: topic}).to_string()).status;
        assert_eq!((code, status), if is_allowed { (0, 200) } else { (TOPIC_AUTHORIZATION_FAILED, 403) }, "{topic:?}");
    }
}
