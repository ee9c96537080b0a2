//! Each start stores another declaration of the topic, of the users and of the default retention. The next start must find the last one that was
//! acknowledged, or a later one.

use oncelog_engine::ReplyTo;
use oncelog_engine::access::DeclaredAccess;
use oncelog_engine::catalog::CreateTopic;
use oncelog_runtime::harness::Harness;
use oncelog_runtime::messages::{AccessChange, Command, Reply};

const TOPIC: &str = "table";
const KEY: &str = "retention.ms";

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
        self.asked = Some(harness.send(Command::StoreDeclarations(vec![spec])));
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
        stored > 0
    }
}
