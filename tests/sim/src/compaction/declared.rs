//! Each start stores another declaration of the topic, of the users and of the default retention, and a checkpoint of an audit rule. The next
//! start must find the last one that was acknowledged, or a later one.

use oncelog_engine::ReplyTo;
use oncelog_engine::access::DeclaredAccess;
use oncelog_engine::catalog::{ChangeConfigs, ConfigChange, CreateTopic, ResourceKind};
use oncelog_engine::group::audits::{AuditCheckpoint, AuditConfigKey};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::messages::{AccessChange, Command, Reply};

const TOPIC: &str = "table";
const KEY: &str = "retention.ms";
const GROUP: &str = "audited";
const RULE: &str = "default";

fn rule(number: u64) -> String {
    format!("--match key --inputs {TOPIC} --results results-{}", number / 3)
}

#[derive(Default)]
pub(super) struct Declared {
    sent: u64,
    acknowledged: u64,
    asked: Option<ReplyTo>,
}

impl Declared {
    pub(super) fn declare(&mut self, harness: &mut Harness) {
        self.sent += 1;
        let configs = vec![(KEY.to_owned(), Some(self.sent.to_string()))];
        let spec = CreateTopic { configs, ..CreateTopic::by_defaults(TOPIC) };
        let users = DeclaredAccess::of([self.sent.to_string().as_str()], []);
        harness.send(Command::ChangeAccess(AccessChange::StoreDeclared(users)));
        let lifetimes = [(KEY.to_owned(), self.sent.to_string())].into_iter().collect();
        harness.send(Command::ChangeAccess(AccessChange::StoreLifetimes(lifetimes)));
        self.store_audit(harness);
        self.asked = Some(harness.send(Command::StoreDeclarations(vec![spec])));
    }

    /// The rule changes at every third start. The second checkpoint is for another rule, and must be ignored.
    fn store_audit(&self, harness: &mut Harness) {
        let keys = vec![(AuditConfigKey::Rule.of(RULE), ChangeConfigs::SET, Some(rule(self.sent)))];
        let change =
            ChangeConfigs { kind: ResourceKind::GROUP, name: GROUP.to_owned(), change: ConfigChange::Keys(keys) };
        harness.send(Command::ChangeConfigs { resources: vec![change], validate_only: false });
        for number in [self.sent, self.sent + 3] {
            let (status, ledger) = (String::new(), number.to_string());
            let checkpoint =
                AuditCheckpoint { group: GROUP.into(), name: RULE.to_owned(), rule: rule(number), status, ledger };
            harness.send(Command::StoreAudit(Box::new(checkpoint)));
        }
    }

    pub(super) fn before_crash(&mut self, harness: &mut Harness) {
        if matches!(self.asked.take().and_then(|to| harness.replies.remove(&to)), Some(Reply::Done)) {
            self.acknowledged = self.sent;
        }
    }

    /// Returns whether a declaration is stored.
    pub(super) fn check(&self, harness: &Harness) -> bool {
        let declared = harness.catalog.topic(TOPIC).unwrap().declared.as_ref();
        let stored: u64 = declared.map_or(0, |configs| configs.get(KEY).unwrap().parse().unwrap());
        assert!((self.acknowledged..=self.sent).contains(&stored), "P1: declaration {} is lost", self.acknowledged);
        // The users are declared first.
        let users = &harness.coordinator().access().declared;
        let has_users = (stored..=self.sent).any(|number| users.has_user(&number.to_string()));
        assert!(stored == 0 || has_users, "P1: the users of declaration {stored} are lost");
        let retention = harness.coordinator().access().lifetimes().map_or(0, |all| all[KEY].parse().unwrap());
        assert!((stored..=self.sent).contains(&retention), "P1: the retention of declaration {stored} is lost");
        let configs = harness.coordinator().group_configs(&GROUP.into());
        let stored_rule = configs.configs().get(&AuditConfigKey::Rule.of(RULE));
        match configs.audit_ledger(RULE).map(|text| text.parse().unwrap()) {
            Some(number) => {
                assert!(number >= stored && stored_rule == Some(&rule(number)), "P1: ledger {number} is wrong")
            }
            None => assert!(stored == 0 || stored_rule != Some(&rule(stored)), "P1: ledger {stored} is lost"),
        }
        stored > 0
    }
}
