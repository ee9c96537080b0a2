//! The simulated network and API layer. It carries requests and responses. Like the real API layer, it verifies a batch
//! with the coordinator and retries it if the partition has no grant for it, and compares a duplicate with its original.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::batch::repeat::RepeatedBatch;
use oncelog_engine::batch::samples::{TestRecord, assemble, encode, header};
use oncelog_engine::batch::{BatchHeader, CodecBudget};
use oncelog_engine::catalog::CreateTopic;
use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::group::{GroupReply, JoinRequest, JoinVersion, SyncRequest};
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::partition::{AdminMarker, TxnProtocol};
use oncelog_engine::txn::late::RequestOrigin;
use oncelog_engine::txn::{ConsumerOffset, TxnAddition};
use oncelog_engine::{
    GroupId, MemberClaim, MemberId, Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo, TopicId, TopicName,
    TransactionalId,
};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::requests::try_read_span;
use oncelog_runtime::messages::{
    AppendRequest, Command, CommitOffsets, CoordinatorMessage, DuplicateBatch, Outgoing, PartitionMessage, Reply,
    StageOffsets, TopicKey, TxnSender,
};

use crate::connections::{ConnectionId, Connections};
use crate::dice::Dice;
use crate::sizes::STORE;
use crate::swarm::Swarm;

#[derive(Debug, Clone)]
pub enum Request {
    /// InitProducerId; an idempotent producer names no id.
    Init {
        id: Option<String>,
        timeout_ms: i32,
    },
    /// AddPartitionsToTxn.
    Add {
        id: String,
        producer: Producer,
        parts: Vec<PartitionId>,
    },
    /// AddOffsetsToTxn.
    AddGroup {
        id: String,
        producer: Producer,
        group: String,
    },
    /// TxnOffsetCommit.
    Stage {
        id: String,
        producer: Producer,
        group: String,
        claim: MemberClaim,
        offset: (PartitionId, Offset),
    },
    Produce {
        id: Option<String>,
        producer: Option<Producer>,
        sequence: i32,
        records: i32,
        part: PartitionId,
        batch: u64,
    },
    /// EndTxn.
    End {
        id: String,
        producer: Producer,
        outcome: Outcome,
    },
    /// JoinGroup. The member gets the id `fresh` if it has none.
    Join {
        group: String,
        member: MemberId,
        fresh: MemberId,
    },
    /// SyncGroup.
    Sync {
        group: String,
        claim: MemberClaim,
        assignments: Vec<(MemberId, Bytes)>,
    },
    Heartbeat {
        group: String,
        claim: MemberClaim,
    },
    /// OffsetFetch with `require_stable`.
    Position {
        group: String,
        part: PartitionId,
    },
    /// OffsetCommit without group membership.
    Commit {
        group: String,
        offset: (PartitionId, Offset),
    },
    /// CreateTopics.
    Create {
        topic: String,
        partitions: i32,
        id: TopicId,
    },
    /// DeleteTopics.
    Delete {
        topic: String,
    },
    /// An operator's abort of the id's open transaction.
    AbortTxn {
        id: String,
    },
    /// WriteTxnMarkers: a tool's abort in one partition.
    Mark {
        producer: Producer,
        part: PartitionId,
        coordinator_epoch: i32,
    },
}

#[derive(Debug, Clone)]
pub enum ClientReply {
    Done,
    /// InitProducerId, or an EndTxn that raises the epoch.
    Producer(Producer),
    /// Produce.
    Produced(Offset),
    /// JoinGroup: the claim, and all members if it leads.
    Joined(MemberClaim, Vec<MemberId>),
    /// SyncGroup.
    Synced(Bytes),
    /// OffsetFetch.
    Position(OffsetLookup),
    Refused(Refusal),
}

/// The index of a client.
pub type ClientId = usize;

/// One request and its progress. Each duplicate or retry is a separate exchange.
#[derive(Debug, Clone)]
pub struct Exchange {
    pub number: u64,
    pub who: ClientId,
    pub request: Request,
    pub protocol: TxnProtocol,
    /// Only transactional requests have one.
    pub connection: Option<ConnectionId>,
    origin: Option<RequestOrigin>,
    /// The transaction attempt that the request belongs to.
    pub attempt: Option<usize>,
    /// For a Produce, the log end offset when the request arrived.
    pub log_end: Offset,
    /// Whether the id had been handed to a newer producer when the request arrived.
    pub fenced: bool,
    /// For an operator's abort, the attempt that was certainly open when the request arrived.
    pub open: Option<usize>,
    /// For a Produce, whether the broker has found that it has the sequences of other records.
    pub has_other_records: bool,
    verifications: u32,
    /// Whether the request is waiting for verification by the coordinator.
    verifying: bool,
}

/// A response as it leaves the broker.
#[derive(Debug, Clone)]
pub struct Answered {
    pub exchange: Exchange,
    pub reply: ClientReply,
}

/// The requests and responses in flight.
#[derive(Debug, Default)]
pub struct Edge {
    sent: u64,
    /// Virtual time, as of the last request that came.
    clock_ms: i64,
    /// Keyed by arrival time.
    to_broker: BTreeMap<(i64, u64), Exchange>,
    /// Requests that arrive only when [`Self::release_stuck`] says so.
    stuck: Vec<Exchange>,
    to_client: BTreeMap<(i64, u64), Answered>,
    waiting: BTreeMap<ReplyTo, Exchange>,
    pub connections: Connections,
}

/// The limit on verifications of one batch, as in the real API layer.
const VERIFIED_AGAIN: u32 = 3;

/// Returns the delay of a request whose connection has stalled. It spans anything from one step to many transactions.
fn stall_ms(swarm: &Swarm, dice: &mut Dice) -> i64 {
    let most_ms = swarm.delay_ms * dice.pick(&[5, 20, 100]) + dice.pick(&[1, 1, 300, 3_000]);
    dice.ms(most_ms)
}

impl Edge {
    /// Sends a request and returns the exchange's number. The network may drop it, or deliver it late, also after
    /// the client has repeated it.
    pub fn send(
        &mut self,
        who: ClientId,
        attempt: Option<usize>,
        request: Request,
        now_ms: i64,
        swarm: &Swarm,
        dice: &mut Dice,
    ) -> u64 {
        self.sent += 1;
        let number = self.sent;
        let mut exchange = Exchange {
            number,
            who,
            connection: self.connections.open(who, &request),
            origin: None,
            request,
            protocol: swarm.protocol_of(who),
            attempt,
            log_end: 0,
            fenced: false,
            open: None,
            has_other_records: false,
            verifications: 0,
            verifying: false,
        };
        if dice.once_in(swarm.twice) {
            self.sent += 1;
            self.travel(Exchange { number: self.sent, ..exchange.clone() }, now_ms + stall_ms(swarm, dice));
            self.connections.give_up(who, &exchange.request);
            exchange.connection = self.connections.open(who, &exchange.request);
        }
        let due_ms = if !dice.once_in(swarm.lost) {
            now_ms + dice.ms(swarm.delay_ms)
        } else if exchange.connection.is_some() && dice.once_in(2) {
            now_ms + stall_ms(swarm, dice)
        } else {
            i64::MAX
        };
        self.travel(exchange, due_ms);
        number
    }

    fn travel(&mut self, exchange: Exchange, due_ms: i64) {
        match self.connections.in_order(exchange.connection, due_ms) {
            i64::MAX if exchange.connection.is_some() => self.stuck.push(exchange),
            i64::MAX => {}
            at_ms => drop(self.to_broker.insert((at_ms, exchange.number), exchange)),
        }
    }

    /// Delivers the requests that are stuck on this client's connections, once it has given them up. Clients call this at the
    /// moments at which those can do the most harm.
    pub fn release_stuck(&mut self, who: ClientId, now_ms: i64) {
        let is_late = |exchange: &mut Exchange| exchange.who == who && !self.connections.is_in_use(exchange);
        self.to_broker.extend(self.stuck.extract_if(.., is_late).map(|exchange| ((now_ms, exchange.number), exchange)));
    }

    /// Removes and returns a request that is due.
    pub fn arrived(&mut self, now_ms: i64) -> Option<Exchange> {
        self.clock_ms = now_ms;
        let first = *self.to_broker.first_key_value()?.0;
        if first.0 <= now_ms { self.to_broker.remove(&first) } else { None }
    }

    /// Removes and returns a response that is due.
    pub fn take_response(&mut self, now_ms: i64) -> Option<Answered> {
        let first = *self.to_client.first_key_value()?.0;
        if first.0 <= now_ms { self.to_client.remove(&first) } else { None }
    }

    /// Returns the time of the next arrival.
    #[must_use]
    pub fn next_ms(&self) -> Option<i64> {
        let next = |first: Option<i64>, second: Option<i64>| [first, second].into_iter().flatten().min();
        next(self.to_broker.keys().next().map(|key| key.0), self.to_client.keys().next().map(|key| key.0))
    }

    pub fn deliver(&mut self, harness: &mut Harness, exchange: Exchange) {
        let to = harness.next_reply_to();
        let mut exchange = exchange;
        if let (Some(connection), None) = (exchange.connection, exchange.origin) {
            exchange.origin = Some(self.connections.arrive(connection, &exchange.request));
        }
        // The API layer renews a session at any time after a heartbeat, whatever has become of its member.
        if let (Request::Stage { group, claim, .. }, 0) = (&exchange.request, exchange.number % 4) {
            harness.send(Command::RenewSession(GroupId::from(group.as_str()), claim.member.clone()));
        }
        if let Some(check) = checked_apart(&exchange).or_else(|| implicit_add(&exchange)) {
            exchange.verifying = true;
            self.waiting.insert(to, exchange);
            harness.deliver(Outgoing::Coordinator(CoordinatorMessage::Request(to, check.into())));
            return;
        }
        let outgoing = match &exchange.request {
            // A restore can give the id of a lost partition to the history. A real client names the topic, which is gone.
            Request::Produce { part, .. } if harness.catalog.history().is_some_and(|it| it.parts.contains(part)) => {
                Outgoing::Reply(to, Reply::Refused(Refusal::UnknownTopicOrPartition))
            }
            Request::Produce { id, producer, sequence, records, part, batch } => {
                exchange.log_end = harness.log_end(*part);
                let append = append(to, id.as_deref(), *producer, *sequence, *records, *batch, exchange.protocol);
                Outgoing::Partition(
                    *part,
                    PartitionMessage::Append(Box::new(AppendRequest { origin: exchange.origin, ..append })),
                )
            }
            Request::Mark { producer, part, coordinator_epoch } => {
                let mark = AdminMarker {
                    producer: *producer,
                    outcome: Outcome::Abort,
                    coordinator_epoch: *coordinator_epoch,
                    protocol: TxnProtocol::Classic,
                };
                let parts = vec![(*part, to)];
                Outgoing::Coordinator(CoordinatorMessage::Request(to, Command::WriteMarkers { mark, parts }.into()))
            }
            request => Outgoing::Coordinator(CoordinatorMessage::Request(
                to,
                command(request, exchange.protocol, sender(&exchange)).into(),
            )),
        };
        exchange.verifying = false;
        self.waiting.insert(to, exchange);
        harness.deliver(outgoing);
    }

    /// Takes the broker's replies since the last call.
    pub fn collect(&mut self, harness: &mut Harness) -> Vec<Answered> {
        let mut answered = Vec::new();
        for (to, answer) in std::mem::take(&mut harness.replies) {
            let Some(mut exchange) = self.waiting.remove(&to) else { continue };
            if let Some(reply) = self.reply(harness, &mut exchange, answer) {
                let is_offsets = matches!(exchange.request, Request::Stage { .. });
                if let (ClientReply::Refused(refusal), Some(connection)) = (&reply, exchange.connection)
                    && (*refusal == Refusal::MayBeLate || is_offsets && is_retriable(*refusal))
                {
                    self.connections.refuse(connection, &exchange.request);
                }
                answered.push(Answered { exchange, reply });
            }
        }
        // The replies of one step are unordered. If two of them hand out an id, the older producer came first.
        answered.sort_by_key(|answered| match answered.reply {
            ClientReply::Producer(producer) => (producer.id, producer.epoch),
            _ => (i64::MIN, 0),
        });
        answered
    }

    /// Sends a response to the client, unless the network drops it.
    pub fn send_response(&mut self, answered: Answered, now_ms: i64, swarm: &Swarm, dice: &mut Dice) {
        if !dice.once_in(swarm.lost) {
            let at = now_ms + dice.ms(swarm.delay_ms);
            self.to_client.insert((at, answered.exchange.number), answered);
        }
    }

    /// Drops the requests that the dead broker had received. Requests in flight may arrive after the restart.
    pub fn broker_gone(&mut self, dice: &mut Dice) {
        self.waiting.clear();
        self.connections.broker_gone();
        self.to_broker.retain(|_, _| dice.once_in(2));
    }

    /// Drops all requests that are on their way.
    pub fn drop_requests(&mut self) {
        self.to_broker.clear();
        self.stuck.clear();
    }

    fn reply(&mut self, harness: &mut Harness, exchange: &mut Exchange, answer: Reply) -> Option<ClientReply> {
        Some(match answer {
            Reply::Done if exchange.has_other_records => ClientReply::Refused(Refusal::OutOfOrderSequence),
            Reply::Duplicate(duplicate) => return self.compare(harness, exchange, *duplicate),
            Reply::Contradicts { txn_no, .. } => return self.forbid_commit(harness, exchange, Some(txn_no)),
            Reply::Group(answer) if exchange.verifying => match group_reply(*answer) {
                // Like the real check, this accepts a rebalance in progress.
                ClientReply::Done | ClientReply::Refused(Refusal::RebalanceInProgress) => {
                    // The delay simulates a backlog in the other owner's mailbox.
                    let mut exchange = exchange.clone();
                    if let Request::Stage { claim, .. } = &mut exchange.request {
                        *claim = nobody();
                    }
                    let later = self.clock_ms + i64::try_from(exchange.number % 16).unwrap_or(0) * 600;
                    self.to_broker.insert((later, exchange.number), exchange);
                    return None;
                }
                refused => refused,
            },
            Reply::Done if exchange.verifying => {
                self.deliver(harness, exchange.clone());
                return None;
            }
            Reply::Refused(refusal) if exchange.verifying && refusal == Refusal::ProducerFenced => {
                ClientReply::Refused(Refusal::InvalidProducerEpoch)
            }
            Reply::Done => ClientReply::Done,
            Reply::Producer(producer) => ClientReply::Producer(producer),
            Reply::Produced(produced) => ClientReply::Produced(produced.base_offset),
            Reply::Unverified => {
                let Request::Produce { id: Some(id), producer: Some(producer), part, .. } = &exchange.request else {
                    return Some(ClientReply::Refused(Refusal::InvalidTxnState));
                };
                exchange.verifications += 1;
                if exchange.verifications > VERIFIED_AGAIN {
                    return Some(ClientReply::Refused(Refusal::ConcurrentTransactions));
                }
                let id = TransactionalId::from(id.as_str());
                let to = harness.send(Command::Verify { id, producer: *producer, part: *part });
                self.waiting.insert(to, Exchange { verifying: true, ..exchange.clone() });
                return None;
            }
            Reply::Group(answer) => group_reply(*answer),
            Reply::Offsets(offsets) => ClientReply::Position(offsets.into_iter().next().expect("one").1),
            Reply::Created(created) => match created.into_iter().next().expect("one").1 {
                Ok(_) => ClientReply::Done,
                Err((refusal, _)) => ClientReply::Refused(refusal),
            },
            Reply::Deleted(deleted) => match deleted.into_iter().next().expect("one") {
                Ok(_) => ClientReply::Done,
                Err(refusal) => ClientReply::Refused(refusal),
            },
            Reply::Refused(refusal) | Reply::RefusedAt(refusal, _) => ClientReply::Refused(refusal),
            other => panic!("{exchange:?} is answered {other:?}"),
        })
    }
}

impl Edge {
    /// Like the real API layer, acknowledges a duplicate only if it has the stored records.
    fn compare(
        &mut self,
        harness: &mut Harness,
        exchange: &Exchange,
        duplicate: DuplicateBatch,
    ) -> Option<ClientReply> {
        let Request::Produce { id, producer, sequence, records, part, batch } = &exchange.request else {
            panic!("{exchange:?} is a duplicate")
        };
        let from = duplicate.produced.base_offset;
        let Some(stored) = original(harness, *part, from, *records) else {
            return Some(ClientReply::Refused(Refusal::KafkaStorageError));
        };
        let sent = append(ReplyTo(0), id.as_deref(), *producer, *sequence, *records, *batch, exchange.protocol).batch;
        if (RepeatedBatch { stored: &stored, sent: &sent }).has_same_records(CodecBudget::MAX).unwrap() {
            return Some(ClientReply::Produced(from));
        }
        self.forbid_commit(harness, exchange, duplicate.txn_no)
    }

    fn forbid_commit(
        &mut self,
        harness: &mut Harness,
        exchange: &Exchange,
        txn_no: Option<u64>,
    ) -> Option<ClientReply> {
        let (Request::Produce { id: Some(id), .. }, Some(number)) = (&exchange.request, txn_no) else {
            return Some(ClientReply::Refused(Refusal::OutOfOrderSequence));
        };
        let to = harness.send(Command::ForbidCommit { id: id.as_str().into(), number });
        self.waiting.insert(to, Exchange { has_other_records: true, ..exchange.clone() });
        None
    }
}

/// Returns what the log has at these offsets, unless it cannot be read now.
fn original(harness: &Harness, part: PartitionId, from: Offset, records: i32) -> Option<Vec<u8>> {
    let shared = &harness.parts.get(&part)?.shared;
    let reader = shared.reader().filter(|_| harness.broken.is_none() && !harness.disk.power().is_off())?;
    if from < shared.published().log_start {
        return Some(Vec::new());
    }
    let found = harness.without_faults(|| try_read_span(&reader, from, from + Offset::from(records))).ok()?;
    Some(found.first().map_or_else(Vec::new, |batch| assemble(&batch.header, &batch.payload)))
}

/// Whether clients repeat a request after this refusal.
#[must_use]
pub fn is_retriable(refusal: Refusal) -> bool {
    use Refusal::{ConcurrentTransactions, KafkaStorageError, NotCoordinator};
    matches!(refusal, ConcurrentTransactions | NotCoordinator | KafkaStorageError | Refusal::MayBeLate)
}

fn nobody() -> MemberClaim {
    MemberClaim { generation: -1, member: MemberId::from(""), instance: None }
}

/// Simulates the bug of a broker with separate owners for groups and offsets. One checks the generation, and the other
/// later accepts the offset without checking again.
fn checked_apart(exchange: &Exchange) -> Option<Command> {
    match &exchange.request {
        Request::Stage { group, claim, .. } if is_in(Bug::GenerationCheckedApart) && claim.generation >= 0 => {
            Some(Command::Heartbeat(GroupId::from(group.as_str()), claim.clone()))
        }
        _ => None,
    }
}

/// Like the real API layer, a Produce of the newer protocol first adds its partition.
fn implicit_add(exchange: &Exchange) -> Option<Command> {
    let Request::Produce { id: Some(id), producer: Some(producer), part, .. } = &exchange.request else { return None };
    let add = || Request::Add { id: id.clone(), producer: *producer, parts: vec![*part] };
    let adds = exchange.protocol == TxnProtocol::EpochPerTransaction && !exchange.verifying;
    adds.then(|| command(&add(), exchange.protocol, None))
}

fn group_reply(answer: GroupReply) -> ClientReply {
    match answer {
        GroupReply::Joined(answer) => match answer.refusal {
            Some(refusal) => ClientReply::Refused(refusal),
            None => {
                let claim = MemberClaim { generation: answer.generation, member: answer.member, instance: None };
                ClientReply::Joined(claim, answer.members.into_iter().map(|joined| joined.member).collect())
            }
        },
        GroupReply::Synced(answer) => match answer.refusal {
            Some(refusal) => ClientReply::Refused(refusal),
            None => ClientReply::Synced(answer.assignment),
        },
        GroupReply::Heartbeat(verdict) => verdict.map_or_else(ClientReply::Refused, |()| ClientReply::Done),
        GroupReply::Left(_) => ClientReply::Done,
    }
}

fn append(
    to: ReplyTo,
    id: Option<&str>,
    producer: Option<Producer>,
    sequence: i32,
    records: i32,
    number: u64,
    protocol: TxnProtocol,
) -> AppendRequest {
    let filler = |n: i32| "x".repeat(if n == 0 && is_large(number) { STORE.entry_bytes } else { 0 });
    let entry = |n: i32| TestRecord {
        value: Some(format!("#{number}#{n}#{}", filler(n)).into_bytes()),
        ..TestRecord::default()
    };
    let entries: Vec<TestRecord> = (0..records).map(entry).collect();
    let plain = header(records);
    let header = BatchHeader {
        attributes: if id.is_some() { 0x10 } else { 0 },
        producer_id: producer.map_or(-1, |producer| producer.id),
        producer_epoch: producer.map_or(-1, |producer| producer.epoch),
        base_sequence: producer.map_or(-1, |_| sequence),
        ..plain
    };
    let batch = assemble(&header, &encode(&entries));
    AppendRequest {
        to: Some(to),
        header: BatchHeader::read(&batch).expect("a batch"),
        batch: Bytes::from(batch),
        id: id.map(TransactionalId::from),
        durable: !is_acks_one(number, producer),
        timestamp_type: TimestampType::CreateTime,
        protocol,
        origin: None,
    }
}

/// Whether the batch with this number is too large for the journal.
#[must_use]
pub fn is_large(number: u64) -> bool {
    number % 7 == 3
}

/// Whether the batch is sent with `acks=1`.
#[must_use]
pub fn is_acks_one(number: u64, producer: Option<Producer>) -> bool {
    producer.is_none() && number.is_multiple_of(2)
}

/// Extracts the batch number from a payload.
#[must_use]
pub fn number_in(payload: &[u8]) -> Option<u64> {
    // A number comes first in its value. Later bytes may be those of the history's compressed entries.
    let start = payload.iter().take(10).position(|byte| *byte == b'#')? + 1;
    let end = payload[start..].iter().position(|byte| *byte == b'#')? + start;
    std::str::from_utf8(&payload[start..end]).ok()?.parse().ok()
}

fn at(offset: Offset) -> ConsumerOffset {
    ConsumerOffset { offset, leader_epoch: -1, metadata: String::new() }
}

fn sender(exchange: &Exchange) -> Option<TxnSender> {
    let client = Arc::new(TxnClient::new(None, format!("10.0.0.1:{}", exchange.who)));
    Some(TxnSender { client, origin: exchange.origin? })
}

fn command(request: &Request, protocol: TxnProtocol, client: Option<TxnSender>) -> Command {
    let txn = |id: &String| TransactionalId::from(id.as_str());
    let group = |id: &String| GroupId::from(id.as_str());
    match request {
        Request::Init { id, timeout_ms } => {
            Command::InitProducer { id: id.as_ref().map(txn), timeout_ms: *timeout_ms, expected: None, client }
        }
        Request::Add { id, producer, parts } => {
            let addition = TxnAddition::of_parts(parts.iter().copied());
            Command::Add { id: txn(id), producer: *producer, addition, client, is_implicit: false }
        }
        Request::AddGroup { id, producer, group: of } => Command::Add {
            id: txn(id),
            producer: *producer,
            addition: TxnAddition::Group(group(of)),
            client,
            is_implicit: false,
        },
        Request::Stage { id, producer, group: of, claim, offset } => Command::StageOffsets(StageOffsets {
            id: txn(id),
            producer: *producer,
            group: group(of),
            claim: claim.clone(),
            offsets: vec![(offset.0, at(offset.1))],
            protocol,
            client,
        }),
        Request::End { id, producer, outcome } => {
            Command::EndTxn { id: txn(id), producer: *producer, outcome: *outcome, protocol, client }
        }
        Request::Join { group: of, member, fresh } => Command::Join(group(of), Box::new(join(member, fresh))),
        Request::Sync { group: of, claim, assignments } => {
            let assignments = assignments.clone();
            let sync = SyncRequest { claim: claim.clone(), protocol_type: None, protocol: None, assignments };
            Command::Sync(group(of), sync)
        }
        Request::Heartbeat { group: of, claim } => Command::Heartbeat(group(of), claim.clone()),
        Request::Position { group: of, part } => {
            Command::FetchOffsets { group: group(of), member: None, parts: Some(vec![*part]), require_stable: true }
        }
        Request::Commit { group: of, offset } => Command::CommitOffsets(CommitOffsets {
            knows_member_epochs: true,
            group: group(of),
            claim: nobody(),
            offsets: vec![(offset.0, at(offset.1))],
            retention_ms: None,
        }),
        Request::Create { topic, partitions, id } => {
            let spec = CreateTopic { partitions: Some(*partitions), ..CreateTopic::by_defaults(topic) };
            Command::CreateTopics(vec![(spec, *id)])
        }
        Request::Delete { topic } => Command::DeleteTopics(vec![TopicKey::Name(TopicName::from(topic.as_str()))]),
        Request::AbortTxn { id } => Command::AbortTxn { id: txn(id), seen: Default::default() },
        Request::Produce { .. } | Request::Mark { .. } => unreachable!("goes to a partition"),
    }
}

fn join(member: &MemberId, fresh: &MemberId) -> JoinRequest {
    JoinRequest {
        member: member.clone(),
        instance: None,
        client_id: "sim".to_owned(),
        client_host: "/10.0.0.1".to_owned(),
        session_timeout_ms: 6_000,
        rebalance_timeout_ms: 3_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![("range".to_owned(), Bytes::new())],
        version: JoinVersion::V0,
        fresh_member: fresh.clone(),
    }
}
