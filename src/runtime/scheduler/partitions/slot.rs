//! A partition's mailbox, and whether its turn is queued.

use std::ffi::OsString;
use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_engine::Now;

use crate::messages::PartitionMessage;
use crate::owners::partition::LIGHT_BYTES;
use crate::owners::partition::lifecycle::PartitionLifecycle;
use crate::owners::partition::published::SharedPartition;

/// A partition and its mailbox.
pub struct PartitionSlot {
    pub shared: Arc<SharedPartition>,
    /// The directory, which a recreated topic reuses. It is in lower case, because the volume may ignore case.
    pub(super) dir: OsString,
    pub(super) mailbox: Mutex<Mailbox>,
    pub(super) lifecycle: Mutex<PartitionLifecycle>,
}

impl PartitionSlot {
    pub(super) fn take_messages(&self) -> Vec<PartitionMessage> {
        let mut mailbox = self.mailbox.lock();
        mailbox.is_in_turn = true;
        std::mem::take(&mut mailbox.messages)
    }

    /// Whether its next turn needs the log.
    pub(super) fn would_open(&self) -> bool {
        let messages = &self.mailbox.lock().messages;
        !messages.iter().any(|message| matches!(message, PartitionMessage::Drop))
            && !messages.iter().all(|message| matches!(message, PartitionMessage::Configure(_)))
    }

    /// Whether its next turn would start a new segment. The call never waits for the owner.
    pub(super) fn would_roll(&self, now: Now) -> bool {
        let mailbox = self.mailbox.lock();
        let lifecycle = self.lifecycle.try_lock();
        lifecycle.is_some_and(|it| it.owner().is_some_and(|owner| owner.would_roll(&mailbox.messages, now)))
    }

    /// Takes the first messages, as far as they are light together.
    pub(super) fn take_light(&self) -> Vec<PartitionMessage> {
        let mut mailbox = self.mailbox.lock();
        let mut bytes = 0_usize;
        mailbox.is_in_turn = true;
        let is_too_much = |message: &PartitionMessage| {
            bytes = bytes.saturating_add(message.light_bytes().unwrap_or(usize::MAX));
            bytes > LIGHT_BYTES
        };
        match mailbox.messages.iter().position(is_too_much) {
            Some(count) => mailbox.messages.drain(..count).collect(),
            None => std::mem::take(&mut mailbox.messages),
        }
    }

    /// Returns unhandled messages to the front of the mailbox.
    pub(super) fn put_back(&self, messages: Vec<PartitionMessage>) {
        let mut mailbox = self.mailbox.lock();
        let later = std::mem::replace(&mut mailbox.messages, messages);
        mailbox.messages.extend(later);
        mailbox.is_in_turn = false;
    }

    /// Ends a turn. The slot stays scheduled if messages have arrived meanwhile.
    pub(super) fn release(&self) -> Scheduled {
        let mut mailbox = self.mailbox.lock();
        mailbox.is_in_turn = false;
        if mailbox.messages.is_empty() {
            mailbox.scheduled = Scheduled::No;
        }
        mailbox.scheduled
    }

    /// Adds a message and marks the slot as scheduled. Returns whether it was scheduled before.
    #[inline]
    pub(super) fn enqueue(&self, message: PartitionMessage) -> Scheduled {
        let mut mailbox = self.mailbox.lock();
        mailbox.push(message);
        std::mem::replace(&mut mailbox.scheduled, Scheduled::Yes)
    }

    /// Adds a message that may wait. Returns whether the caller must queue `Work::Background`.
    pub(super) fn enqueue_background(&self, message: PartitionMessage) -> bool {
        let mut mailbox = self.mailbox.lock();
        mailbox.push(message);
        mailbox.change(Scheduled::No, Scheduled::Background)
    }

    /// Returns whether the caller of `Work::Background` still has to run the turn.
    pub(super) fn claim_background(&self) -> bool {
        self.mailbox.lock().change(Scheduled::Background, Scheduled::Yes)
    }
}

#[derive(Default)]
pub(super) struct Mailbox {
    pub(super) messages: Vec<PartitionMessage>,
    pub(super) scheduled: Scheduled,
    /// Whether a thread has taken messages that it may not have handled yet.
    pub(super) is_in_turn: bool,
}

#[derive(Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scheduled {
    #[default]
    No,
    /// The turn waits in [`ThreadPool::Files`](super::ThreadPool::Files), and the sender of any other message takes it over.
    Background,
    Yes,
}

impl Mailbox {
    #[inline]
    pub(super) fn push(&mut self, message: PartitionMessage) {
        // A turn takes the list, and a round's messages should fit into the next one without growing it.
        if self.messages.capacity() == 0 {
            self.messages = Vec::with_capacity(8);
        }
        self.messages.push(message);
    }

    /// Returns whether the state was `from`.
    fn change(&mut self, from: Scheduled, to: Scheduled) -> bool {
        let is_changed = self.scheduled == from;
        if is_changed {
            self.scheduled = to;
        }
        is_changed
    }
}
