//! What the console's audits and traces tell a user who may not read everything.

use super::{REMOTE, console, secure, set_rules, sign_in, text};
use crate::broker::TestBroker;
use crate::transactions::lineage::fill;

#[test]
fn a_topic_that_may_not_be_read_is_unverified_and_keeps_its_keys() {
    let broker = TestBroker::with(secure);
    fill(&broker);
    let alice = sign_in(&broker, "alice");
    let get = |path: &str| text(console(&broker, &[REMOTE, &alice], &format!("GET /v1/{path}"), ""));
    let common = "Describe cluster, Describe group *, Read topic *";
    set_rules(&broker, common);
    assert!(get("groups/ledger/audit?match=key").contains(r#""verdict":"missing""#));
    let way = get("trace?record=orders:0:0");
    assert!(way.contains(r#""topic":"ledger""#) && !way.contains(r#""transactional_id":""#), "{way}");
    for topic in ["invoices", "ledger"] {
        set_rules(&broker, &format!("{common}, !Read topic {topic}"));
        let audit = get("groups/ledger/audit?match=key");
        assert!(audit.contains(r#""exit_code":3"#) && audit.contains("may not read"), "{topic}: {audit}");
        assert!(!audit.contains(&format!("{topic}:0:")), "{topic}: {audit}");
        let way = get("trace?record=orders:0:0");
        assert!(way.contains(r#""outcome":"unverified""#) && !way.contains(&format!(r#""topic":"{topic}""#)), "{way}");
    }
    set_rules(&broker, &format!("{common}, !Describe topic invoices, !Read topic invoices"));
    for path in ["groups/invoices/audit", "groups/invoices/audit?match=key"] {
        let audit = get(path);
        assert!(
            audit.contains(r#""exit_code":3"#) && audit.matches("invoices").count() == 1,
            "only the group has that name: {audit}"
        );
    }
    // A rule that names its topics needs no history.
    set_rules(&broker, "Describe group *, Read topic *");
    assert!(get("groups/ledger/audit?match=key&results=ledger").contains(r#""verdict":"missing""#));
}
