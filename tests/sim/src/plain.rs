//! Non-transactional clients: idempotent and plain producers, an offset committer, a topic administrator, and an
//! operator who aborts transactions.

use std::collections::BTreeMap;

use oncelog_engine::{Offset, PartitionId, Producer, Refusal, TopicId};

use crate::dice::Dice;
use crate::edge::{ClientId, ClientReply, Request};
use crate::history::{Batch, Origin};
use crate::process::Context;

/// The time after which a request is retried.
const RETRY_AFTER_MS: i64 = 700;

/// The longest pause between operations.
const PAUSE_MS: i64 = 1_200;

#[derive(Debug)]
enum Role {
    /// Writes in order and retries each batch until it is acknowledged.
    Idempotent { producer: Option<Producer>, next: BTreeMap<PartitionId, i32> },
    /// Writes and forgets.
    Plain,
    /// Commits ever higher offsets of one partition.
    Commits { group: String, part: PartitionId, next: Offset },
    /// Creates and deletes topics.
    Topics { made: u64 },
    /// Aborts other clients' transactions.
    Aborts,
}

#[derive(Debug)]
pub struct Plain {
    pub who: ClientId,
    trade: Role,
    /// The request that is in flight or due for a retry, with its exchange number and send time.
    pending: Option<(u64, i64, Request)>,
    again: Option<Request>,
    asleep_until_ms: i64,
    /// A partition may then lack the batches that its next sequence follows.
    pub has_seen_restore: bool,
    /// Whether the present epoch has given up a batch for one with the same sequences. No other batch may be refused.
    has_reused_sequences: bool,
}

/// The topics that are created and deleted during a run.
pub const TEMPORARY_TOPICS: [&str; 3] = ["s0", "s1", "s2"];

impl Plain {
    fn new(who: ClientId, trade: Role) -> Self {
        Self {
            who,
            trade,
            pending: None,
            again: None,
            asleep_until_ms: 0,
            has_seen_restore: false,
            has_reused_sequences: false,
        }
    }

    #[must_use]
    pub fn idempotent(who: ClientId) -> Self {
        Self::new(who, Role::Idempotent { producer: None, next: BTreeMap::new() })
    }

    /// A non-idempotent producer.
    #[must_use]
    pub fn writes(who: ClientId) -> Self {
        Self::new(who, Role::Plain)
    }

    /// A client that commits offsets.
    #[must_use]
    pub fn commits(who: ClientId, group: &str, part: PartitionId) -> Self {
        Self::new(who, Role::Commits { group: group.to_owned(), part, next: 1 })
    }

    /// An administrator.
    #[must_use]
    pub fn topics(who: ClientId) -> Self {
        Self::new(who, Role::Topics { made: 0 })
    }

    /// An operator.
    #[must_use]
    pub fn aborts(who: ClientId) -> Self {
        Self::new(who, Role::Aborts)
    }

    /// Whether a newer commit has been sent, which implies that this commit's connection is closed.
    #[must_use]
    pub fn has_moved_on(&self, offset: Offset) -> bool {
        matches!(&self.trade, Role::Commits { next, .. } if offset + 1 < *next)
    }

    /// Sends the next request if one is due. The client may write to `parts`.
    pub fn act(&mut self, parts: &[PartitionId], context: &mut Context<'_>) {
        if context.now_ms < self.asleep_until_ms {
            return;
        }
        if let Some((_, since_ms, request)) = &self.pending {
            if context.now_ms - since_ms <= RETRY_AFTER_MS {
                return;
            }
            let reuses = matches!(request, Request::Produce { producer: Some(_), .. })
                && context.dice.once_in(context.swarm.reused);
            self.again = Some(if reuses { context.history.reuse_sequences(request) } else { request.clone() });
            self.has_reused_sequences |= reuses;
            self.pending = None;
        }
        let Some(request) = self.again.take().or_else(|| self.next(parts, context)) else { return };
        let number = context.edge.send(self.who, None, request.clone(), context.now_ms, context.swarm, context.dice);
        self.pending = Some((number, context.now_ms, request));
    }

    fn next(&mut self, parts: &[PartitionId], context: &mut Context<'_>) -> Option<Request> {
        let dice = &mut *context.dice;
        match &mut self.trade {
            Role::Idempotent { producer: None, .. } => Some(Request::Init { id: None, timeout_ms: 60_000 }),
            Role::Idempotent { producer: Some(producer), next } => {
                let part = dice.pick(parts);
                let records = 1 + i32::try_from(dice.roll(3)).unwrap();
                let sequence = *next.entry(part).or_default();
                let (of, producer) = (Origin::Idempotent, Some(*producer));
                let batch = context.history.batch(Batch { of, part, producer, sequence, records, acked: None });
                Some(Request::Produce { id: None, producer, sequence, records, part, batch })
            }
            Role::Plain => {
                let (part, records) = (dice.pick(parts), 1 + i32::try_from(dice.roll(2)).unwrap());
                let (of, producer) = (Origin::Plain, None);
                let batch = context.history.batch(Batch { of, part, producer, sequence: -1, records, acked: None });
                Some(Request::Produce { id: None, producer: None, sequence: -1, records, part, batch })
            }
            Role::Commits { group, part, next } => {
                let offset = (*part, *next);
                *next += 1;
                Some(Request::Commit { group: group.clone(), offset })
            }
            Role::Topics { made } => {
                if !dice.once_in(context.swarm.topics) {
                    return None;
                }
                let topic = dice.pick(&TEMPORARY_TOPICS).to_owned();
                if dice.once_in(2) {
                    return Some(Request::Delete { topic });
                }
                *made += 1;
                let mut id = [3; 16];
                id[8..].copy_from_slice(&(context.dice.draw() | 1).to_be_bytes());
                Some(Request::Create { topic, partitions: 2, id: TopicId(id) })
            }
            Role::Aborts => {
                if !dice.once_in(context.swarm.operator) {
                    return None;
                }
                if dice.once_in(2) {
                    let ids: Vec<&String> =
                        context.history.owners.keys().filter(|id| !id.starts_with("nobody")).collect();
                    return (!ids.is_empty()).then(|| Request::AbortTxn { id: dice.pick(&ids).clone() });
                }
                // The tool uses a producer id and epoch that were handed out at some point and may be stale.
                let newest: Vec<Producer> = context.history.owners.values().copied().collect();
                let all: Vec<Producer> = context.history.handed_out.keys().copied().collect();
                let pairs = if dice.once_in(4) { all } else { newest };
                // A tool that has seen no marker from a producer does not know the coordinator epoch (T-407).
                let coordinator_epoch = dice.pick(&[0, i32::MAX, i32::MAX]);
                let mark = |dice: &mut Dice| Request::Mark {
                    producer: dice.pick(&pairs),
                    part: dice.pick(parts),
                    coordinator_epoch,
                };
                (!pairs.is_empty()).then(|| mark(dice))
            }
        }
    }

    /// Handles a response, unless the client has stopped waiting for it.
    pub fn on_response(&mut self, exchange: u64, reply: &ClientReply, context: &mut Context<'_>) {
        if self.pending.as_ref().is_none_or(|(number, _, _)| *number != exchange) {
            return;
        }
        let Some((_, _, request)) = self.pending.take() else { return };
        self.asleep_until_ms = context.now_ms + context.dice.ms(PAUSE_MS);
        match reply {
            ClientReply::Producer(reported) => {
                if let Role::Idempotent { producer, next } = &mut self.trade {
                    *producer = Some(*reported);
                    next.clear();
                }
            }
            ClientReply::Produced(_) => {
                if let (Role::Idempotent { next, .. }, Request::Produce { part, sequence, records, .. }) =
                    (&mut self.trade, &request)
                {
                    next.insert(*part, sequence + records);
                }
            }
            ClientReply::Refused(refusal) => self.refused(request, *refusal, context),
            ClientReply::Done | ClientReply::Joined(..) | ClientReply::Synced(_) | ClientReply::Position(_) => {}
        }
    }

    fn refused(&mut self, request: Request, refusal: Refusal, context: &mut Context<'_>) {
        match refusal {
            Refusal::NotCoordinator | Refusal::KafkaStorageError | Refusal::ConcurrentTransactions => {
                self.asleep_until_ms = context.now_ms + context.dice.ms(60);
                self.again = Some(request);
            }
            Refusal::UnknownTopicOrPartition => self.give_up_batch(),
            Refusal::TopicAlreadyExists => {}
            Refusal::OutOfOrderSequence if self.has_seen_restore && matches!(self.trade, Role::Idempotent { .. }) => {
                self.give_up_batch();
            }
            Refusal::OutOfOrderSequence if self.has_reused_sequences => self.give_up_batch(),
            Refusal::InvalidTxnState
            | Refusal::InvalidProducerEpoch
            | Refusal::InvalidProducerIdMapping
            | Refusal::TransactionCoordinatorFenced
            | Refusal::TransactionalIdNotFound
                if matches!(self.trade, Role::Aborts) => {}
            other => panic!("{request:?} is refused: {other:?}"),
        }
    }

    /// Stops retrying batches for deleted partitions.
    pub fn forget(&mut self, gone: impl Fn(PartitionId) -> bool) {
        if matches!(&self.again, Some(Request::Produce { part, .. }) if gone(*part)) {
            self.again = None;
            self.give_up_batch();
        }
    }

    /// A batch that was given up may still be stored, and the broker would refuse another one with its sequence. So, like
    /// most stock clients, an idempotent producer raises its epoch and begins all sequences again
    /// (KIP-360).
    fn give_up_batch(&mut self) {
        if let Role::Idempotent { producer: Some(producer), next } = &mut self.trade {
            producer.epoch += 1;
            self.has_reused_sequences = false;
            next.clear();
        }
    }
}
