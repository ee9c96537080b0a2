//! Clients that move the offsets of one group in every way: two transactional ids that go forward and back, and an operator who
//! resets and deletes. Nothing is expected of their requests, because the history is compared with what is stored.

use oncelog_engine::{Outcome, PartitionId, Producer, ReplyTo};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::requests::{at, group, no_member};
use oncelog_runtime::messages::{Command, CommitOffsets, Reply};

use crate::dice::Dice;

pub(super) const GROUP: &str = "moved";
const IDS: [&str; 2] = ["mover-0", "mover-1"];
const TIMEOUT_MS: i32 = 2_000;

/// The last request of a transactional id.
#[derive(Clone, Copy, Default)]
enum Sent {
    #[default]
    Nothing,
    Init,
    Group(Producer),
    KeptOffset(Producer),
    OtherOffset(Producer),
    End(Producer),
}

#[derive(Default)]
pub(super) struct Mover {
    ids: [(Sent, Option<ReplyTo>); 2],
}

impl Mover {
    pub(super) fn collect(&mut self, harness: &mut Harness) {
        for (sent, asked) in &mut self.ids {
            let Some(to) = asked.take_if(|to| harness.has_reply(*to)) else { continue };
            match (*sent, harness.take_reply(to)) {
                (_, Reply::Refused(_)) => *sent = Sent::Nothing,
                (Sent::Init, Reply::Producer(producer)) => *sent = Sent::End(producer),
                _ => {}
            }
        }
    }

    /// Every transaction has an offset in `kept`, which is never deleted, so that the group stays.
    pub(super) fn act(&mut self, harness: &mut Harness, [kept, other]: [PartitionId; 2], dice: &mut Dice) {
        let offset = dice.pick(&[0, 1, 2, 3, 5, 8]);
        let who = dice.pick(&[0, 0, 0, 1, 1, 1, 2]);
        let Some((sent, asked)) = self.ids.get_mut(who) else {
            let part = dice.pick(&[kept, other]);
            let retention_ms = (part == other && dice.once_in(2)).then_some(1);
            let offsets = vec![(part, at(offset))];
            let reset = CommitOffsets {
                group: group(GROUP),
                claim: no_member(),
                offsets,
                retention_ms,
                knows_member_epochs: true,
            };
            let deletion = Command::DeleteOffsets(group(GROUP), vec![other]);
            harness.send(if dice.once_in(4) { deletion } else { Command::CommitOffsets(reset) });
            return;
        };
        if asked.is_some() {
            return;
        }
        let id = IDS[who];
        let (next, to) = match *sent {
            Sent::Nothing | Sent::Init => (Sent::Init, harness.send_init(id, TIMEOUT_MS)),
            Sent::End(producer) => (Sent::Group(producer), harness.send_add_group(id, producer, GROUP)),
            Sent::Group(producer) => {
                (Sent::KeptOffset(producer), harness.send_stage(id, producer, GROUP, (kept, offset)))
            }
            Sent::KeptOffset(producer) if dice.once_in(2) => {
                (Sent::OtherOffset(producer), harness.send_stage(id, producer, GROUP, (other, offset)))
            }
            Sent::KeptOffset(producer) | Sent::OtherOffset(producer) => {
                let outcome = if dice.once_in(5) { Outcome::Abort } else { Outcome::Commit };
                (Sent::End(producer), harness.send_end(id, producer, outcome))
            }
        };
        *sent = next;
        *asked = Some(to);
    }
}
