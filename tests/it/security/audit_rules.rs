//! Who may store an audit rule.

use oncelog_config::DeclaredAcl;
use oncelog_engine::catalog::{ChangeConfigs, ResourceKind};
use oncelog_test_support::error_codes::TOPIC_AUTHORIZATION_FAILED;
use serde_json::json;

use super::http::{console, secure, sign_in};
use crate::broker::TestBroker;

const KEY: &str = "audit.rule.default";

#[test]
fn storing_a_rule_needs_read_on_both_sides() {
    let broker = TestBroker::with(|config| {
        secure(config);
        config.acl.super_users.clear();
        config.acls = DeclaredAcl::read_all("allow * AlterConfigs group g; allow * Read topic own.*").unwrap();
    });
    let (mut client, session) = (broker.connect(), sign_in(&broker, "alice"));
    for (topics, is_allowed) in [
        ("--inputs own.a --results own.b", true),
        ("--inputs secret --results own.b", false),
        ("--inputs own.a --results own.b,secret", false),
        ("--inputs own.a --results own.b --results='secret'", false),
    ] {
        let rule = format!("--match key {topics}");
        let code = client.alter_keys((ResourceKind::GROUP, "g"), &[(KEY, ChangeConfigs::SET, Some(&rule))]);
        let status =
            console(&broker, &[&session], "PATCH /v1/groups/g/settings", &json!({KEY: rule}).to_string()).status;
        assert_eq!((code, status), if is_allowed { (0, 200) } else { (TOPIC_AUTHORIZATION_FAILED, 403) }, "{topics}");
    }
}
