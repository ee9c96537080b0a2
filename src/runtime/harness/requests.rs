//! The client side of the harness: requests, replies and reads.

#![expect(clippy::wildcard_enum_match_arm, reason = "any other reply fails the test")]

use bytes::Bytes;

use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::batch::samples::{TestRecord, assemble, encode, header};
use oncelog_engine::batch::{BatchHeader, marker};
use oncelog_engine::catalog::CreateTopic;
use oncelog_engine::coordinator::describe::TxnDescription;
use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::group::{GroupReply, JoinRequest, JoinVersion, SyncRequest};
use oncelog_engine::log::RetentionLimits;
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::txn::{ConsumerOffset, TxnAddition};
use oncelog_engine::{
    GroupId, MemberClaim, MemberId, Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo, TopicId, TopicName,
    TransactionalId,
};
use oncelog_store::log::{LogRead, ReadMode, ReadOutcome};
use oncelog_store::meta::CoordinatorStore;

use super::build::log_config;
use super::{Db, FakeDb, Harness};
use crate::messages::{
    AppendRequest, Command, CommitOffsets, CoordinatorMessage, Outgoing, PartitionMessage, ProducedBatch, Reply,
    StageOffsets, StateQuery, TopicKey,
};

/// One batch, as a reader finds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadBatch {
    pub header: BatchHeader,
    /// For a marker, how the transaction ended.
    pub marker: Option<Outcome>,
    /// The records' bytes.
    pub payload: Vec<u8>,
}

/// Identifies a batch by its producer and its sequence number.
pub type BatchId = (Producer, i32);

pub fn id(name: &str) -> TransactionalId {
    TransactionalId::from(name)
}

pub fn group(name: &str) -> GroupId {
    GroupId::from(name)
}

pub fn no_member() -> MemberClaim {
    MemberClaim { generation: -1, member: MemberId::from(""), instance: None }
}

pub fn at(offset: Offset) -> ConsumerOffset {
    ConsumerOffset { offset, leader_epoch: -1, metadata: String::new() }
}

impl Harness {
    pub fn plain(&mut self, value: &str, part: PartitionId) -> Result<i64, Refusal> {
        let to = self.send_plain(value, part);
        self.run_until_idle();
        self.produced(to).map(|produced| produced.base_offset)
    }

    pub fn send(&mut self, command: Command) -> ReplyTo {
        let to = self.next_reply_to();
        self.deliver(Outgoing::Coordinator(CoordinatorMessage::Request(to, command.into())));
        to
    }

    pub fn next_reply_to(&mut self) -> ReplyTo {
        self.request_count += 1;
        ReplyTo(self.request_count)
    }

    pub fn fake(&self) -> FakeDb {
        match &self.db {
            Db::Fake(db) => db.clone(),
            Db::Real { .. } => panic!("this harness writes into SQLite"),
            Db::Simulated { .. } | Db::Cluster { .. } => panic!("this harness writes into SQLite"),
        }
    }

    // ---- sending without running any step ----

    pub fn send_init(&mut self, name: &str, timeout_ms: i32) -> ReplyTo {
        self.send(Command::InitProducer { id: Some(id(name)), timeout_ms, expected: None, client: None })
    }

    pub fn send_add(&mut self, name: &str, producer: Producer, parts: &[PartitionId]) -> ReplyTo {
        let addition = TxnAddition::of_parts(parts.iter().copied());
        self.send(Command::Add { id: id(name), producer, addition, client: None, is_implicit: false })
    }

    pub fn send_add_group(&mut self, name: &str, producer: Producer, of: &str) -> ReplyTo {
        let addition = TxnAddition::Group(group(of));
        self.send(Command::Add { id: id(name), producer, addition, client: None, is_implicit: false })
    }

    pub fn send_stage(&mut self, name: &str, producer: Producer, of: &str, offset: (PartitionId, Offset)) -> ReplyTo {
        let offsets = vec![(offset.0, at(offset.1))];
        let id = id(name);
        let group = group(of);
        let claim = no_member();
        self.send(Command::StageOffsets(StageOffsets {
            id,
            producer,
            group,
            claim,
            offsets,
            protocol: TxnProtocol::Classic,
            client: None,
        }))
    }

    pub fn send_commit(&mut self, of: &str, part: PartitionId, offset: Offset) -> ReplyTo {
        self.send_commit_as(no_member(), of, part, offset)
    }

    pub fn send_commit_as(&mut self, claim: MemberClaim, of: &str, part: PartitionId, offset: Offset) -> ReplyTo {
        let group = group(of);
        let offsets = vec![(part, at(offset))];
        self.send(Command::CommitOffsets(CommitOffsets {
            group,
            claim,
            offsets,
            retention_ms: None,
            knows_member_epochs: true,
        }))
    }

    pub fn send_end(&mut self, name: &str, producer: Producer, outcome: Outcome) -> ReplyTo {
        self.send(Command::EndTxn { id: id(name), producer, outcome, protocol: TxnProtocol::Classic, client: None })
    }

    pub fn send_verify(&mut self, name: &str, producer: Producer, part: PartitionId) -> ReplyTo {
        self.send(Command::Verify { id: id(name), producer, part })
    }

    pub fn send_delete(&mut self, topic: &str) -> ReplyTo {
        self.send(Command::DeleteTopics(vec![TopicKey::Name(TopicName::from(topic))]))
    }

    /// Sends a transactional batch of one record.
    pub fn send_produce(&mut self, name: &str, (producer, sequence): BatchId, part: PartitionId) -> ReplyTo {
        let value = format!("{name} {} {} {sequence}", producer.id, producer.epoch);
        let header = BatchHeader {
            attributes: 0x10,
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            base_sequence: sequence,
            ..header(1)
        };
        self.send_append(header, Some(name), &value, part)
    }

    /// Sends a batch of one record without a producer id.
    pub fn send_plain(&mut self, value: &str, part: PartitionId) -> ReplyTo {
        self.send_append(header(1), None, value, part)
    }

    pub fn send_append(&mut self, header: BatchHeader, name: Option<&str>, value: &str, part: PartitionId) -> ReplyTo {
        let batch = assemble(&header, &encode(&[TestRecord { value: Some(value.into()), ..TestRecord::default() }]));
        self.send_batch(Bytes::from(batch), name, part)
    }

    pub fn send_batch(&mut self, batch: Bytes, name: Option<&str>, part: PartitionId) -> ReplyTo {
        let to = self.next_reply_to();
        let append = AppendRequest {
            origin: None,
            to: Some(to),
            header: BatchHeader::read(&batch).expect("a batch"),
            batch,
            id: name.map(id),
            durable: true,
            timestamp_type: TimestampType::CreateTime,
            protocol: TxnProtocol::Classic,
        };
        self.deliver(Outgoing::Partition(part, PartitionMessage::Append(Box::new(append))));
        to
    }

    // ---- replies ----

    pub fn has_reply(&self, to: ReplyTo) -> bool {
        self.replies.contains_key(&to)
    }

    pub fn take_reply(&mut self, to: ReplyTo) -> Reply {
        let reply = self.replies.remove(&to);
        reply.unwrap_or_else(|| panic!("{to:?} is not answered: {:#?}", self.trace))
    }

    /// Takes a reply that is either success or a refusal.
    pub fn status(&mut self, to: ReplyTo) -> Result<(), Refusal> {
        match self.take_reply(to) {
            Reply::Done => Ok(()),
            Reply::Refused(refusal) => Err(refusal),
            other => panic!("{to:?}: {other:?}"),
        }
    }

    /// Takes the reply to an append. Unlike the broker, it does not retry an unverified batch.
    pub fn produced(&mut self, to: ReplyTo) -> Result<ProducedBatch, Refusal> {
        match uncompared(self.take_reply(to)) {
            Reply::Produced(produced) => Ok(produced),
            Reply::Refused(refusal) | Reply::RefusedAt(refusal, _) => Err(refusal),
            other => panic!("{to:?}: {other:?}"),
        }
    }

    // ---- sending, running until idle, and taking the reply ----

    pub fn topic(&mut self, name: &str, partitions: i32) -> Vec<PartitionId> {
        let mut topic_id = [7; 16];
        topic_id.iter_mut().zip(name.bytes()).for_each(|(to, from)| *to = from);
        self.topic_as(TopicId(topic_id), name, partitions)
    }

    pub(crate) fn topic_as(&mut self, topic_id: TopicId, name: &str, partitions: i32) -> Vec<PartitionId> {
        let spec = CreateTopic { partitions: Some(partitions), ..CreateTopic::by_defaults(name) };
        let to = self.send(Command::CreateTopics(vec![(spec, topic_id)]));
        self.run_until_idle();
        let Reply::Created(created) = self.take_reply(to) else { panic!("not created") };
        assert!(created.iter().all(|(_, result)| result.is_ok()), "{created:?}");
        let topic = self.catalog.topic(name).expect("made").clone();
        topic.parts.clone()
    }

    pub fn init(&mut self, name: &str) -> Producer {
        self.init_with(name, 60_000)
    }

    pub(crate) fn init_with(&mut self, name: &str, timeout_ms: i32) -> Producer {
        let to = self.send_init(name, timeout_ms);
        self.run_until_idle();
        self.producer_reply(to).expect("an owner")
    }

    pub(crate) fn producer_reply(&mut self, to: ReplyTo) -> Result<Producer, Refusal> {
        match self.take_reply(to) {
            Reply::Producer(producer) => Ok(producer),
            Reply::Refused(refusal) => Err(refusal),
            other => panic!("{to:?}: {other:?}"),
        }
    }

    pub fn add(&mut self, name: &str, producer: Producer, parts: &[PartitionId]) {
        let to = self.send_add(name, producer, parts);
        self.run_until_idle();
        self.status(to).expect("added");
    }

    pub fn produce(&mut self, name: &str, batch: BatchId, part: PartitionId) -> Offset {
        let to = self.send_produce(name, batch, part);
        self.run_until_idle();
        self.produced(to).expect("produced").base_offset
    }

    pub fn stage(&mut self, name: &str, producer: Producer, of: &str, offset: (PartitionId, Offset)) {
        let added = self.send_add_group(name, producer, of);
        self.run_until_idle();
        self.status(added).expect("added");
        let staged = self.send_stage(name, producer, of, offset);
        self.run_until_idle();
        self.status(staged).expect("staged");
    }

    pub fn end(&mut self, name: &str, producer: Producer, outcome: Outcome) -> Result<(), Refusal> {
        let to = self.send_end(name, producer, outcome);
        self.run_until_idle();
        self.status(to)
    }

    pub fn offset(&mut self, of: &str, part: PartitionId, stable: bool) -> OffsetLookup {
        let command =
            Command::FetchOffsets { group: group(of), member: None, parts: Some(vec![part]), require_stable: stable };
        let to = self.send(command);
        self.run_until_idle();
        let Reply::Offsets(offsets) = self.take_reply(to) else { panic!("not offsets") };
        offsets.into_iter().next().expect("one").1
    }

    pub fn described(&mut self, name: &str) -> TxnDescription {
        let to = self.send(Command::Query(StateQuery::Txns(vec![id(name)])));
        self.run_until_idle();
        let Reply::Txns(txns) = self.take_reply(to) else { panic!("not transactions") };
        txns.into_iter().next().expect("one").expect("known")
    }

    pub fn group_reply(&mut self, to: ReplyTo) -> GroupReply {
        match self.take_reply(to) {
            Reply::Group(reply) => *reply,
            other => panic!("{to:?}: {other:?}"),
        }
    }

    // ---- readers ----

    /// Reads all batches below the high watermark, or below the last stable offset if `committed` is set.
    pub fn read(&self, part: PartitionId, committed: bool) -> Vec<ReadBatch> {
        let entry = self.parts.get(&part).expect("a partition");
        let view = entry.shared.published();
        if view.high_watermark < 0 {
            return Vec::new();
        }
        let limit = if committed { view.last_stable } else { view.high_watermark };
        self.read_span(part, view.log_start, limit)
    }

    /// Runs a test's own read. In cluster mode that can write to the cache.
    pub fn without_faults<T>(&self, read: impl FnOnce() -> T) -> T {
        self.disk.power().suspended(|| self.disk.faults().suspended(read))
    }

    /// Reads every batch from the one that holds `from` on, up to `limit`.
    pub fn read_span(&self, part: PartitionId, from: Offset, limit: Offset) -> Vec<ReadBatch> {
        let reader = self.parts.get(&part).and_then(|entry| entry.shared.reader()).expect("a reader");
        let read = self.without_faults(|| try_read_span(&reader, from, limit));
        read.unwrap_or_else(|error| panic!("{part:?} cannot be read: {error}: {:#?}", self.tail()))
    }

    /// Returns what a read_committed consumer delivers, without markers and aborted batches.
    pub fn read_committed(&self, part: PartitionId) -> Vec<ReadBatch> {
        let Some(entry) = self.parts.get(&part) else { return Vec::new() };
        let view = entry.shared.published();
        if view.high_watermark < 0 {
            return Vec::new();
        }
        self.committed_span(part, view.log_start, view.last_stable)
    }

    /// As [`read_committed`](Self::read_committed), for one fetch of `from..limit`.
    pub fn committed_span(&self, part: PartitionId, from: Offset, limit: Offset) -> Vec<ReadBatch> {
        let reader = self.parts.get(&part).and_then(|entry| entry.shared.reader()).expect("a reader");
        let aborted = self.without_faults(|| reader.aborted(from, limit, ReadMode::Block));
        let aborted = aborted.unwrap().expect("in memory");
        committed_of(self.read_span(part, from, limit), aborted)
    }

    /// Returns the producer, outcome and offset of every visible marker.
    pub fn markers(&self, part: PartitionId) -> Vec<(Producer, Outcome, Offset)> {
        let found = self.read(part, false).into_iter();
        found
            .filter_map(|found| {
                let producer = found.header.producer()?;
                Some((producer, found.marker?, found.header.base_offset))
            })
            .collect()
    }
}

/// Acknowledges a duplicate without comparing its records, for clients that never use a sequence for other records.
pub fn uncompared(reply: Reply) -> Reply {
    if let Reply::Duplicate(duplicate) = reply { Reply::Produced(duplicate.produced) } else { reply }
}

/// As [`Harness::read_span`], for any log.
pub fn try_read_span(
    reader: &oncelog_store::log::LogReader,
    mut from: Offset,
    limit: Offset,
) -> Result<Vec<ReadBatch>, oncelog_store::StoreError> {
    let mut found = Vec::new();
    let gaps = reader.restore_gaps();
    while gaps.stretch_from(from).start < limit {
        let request = LogRead {
            from,
            limit,
            max_bytes: 1 << 20,
            at_least_one: true,
            memory_bytes: usize::MAX,
            mode: ReadMode::Block,
        };
        let ReadOutcome::Bytes { bytes, next_offset } = reader.read(&request)? else { panic!("nothing at {from}") };
        assert!(next_offset > from, "bytes missing at {from} below {limit}");
        split(&bytes, &mut found);
        from = next_offset;
    }
    Ok(found)
}

/// Drops the markers and the aborted batches of one fetch, as a read_committed consumer does.
pub fn committed_of(batches: Vec<ReadBatch>, aborted: Vec<(i64, Offset)>) -> Vec<ReadBatch> {
    let mut ends = oncelog_engine::SortedMap::new();
    let mut delivered = Vec::new();
    let mut waiting: std::collections::VecDeque<(i64, Offset)> = aborted.into();
    for found in batches {
        while let Some((producer, first)) = waiting.front().copied()
            && first <= found.header.base_offset
        {
            ends.insert(producer, first);
            waiting.pop_front();
        }
        if found.header.is_control() {
            if found.marker == Some(Outcome::Abort) {
                ends.remove(&found.header.producer_id);
            }
        } else if !(found.header.is_transactional() && ends.contains_key(&found.header.producer_id)) {
            delivered.push(found);
        }
    }
    delivered
}

pub fn split(mut bytes: &[u8], found: &mut Vec<ReadBatch>) {
    while let Some(header) = BatchHeader::read(bytes) {
        let (batch, rest) = bytes.split_at(header.size().expect("a whole batch"));
        let marker = marker::read(batch).and_then(|marker| marker.outcome);
        found.push(ReadBatch { header, marker, payload: batch[61..].to_vec() });
        bytes = rest;
    }
}

impl Harness {
    /// Runs until a request has its reply.
    pub fn run_until_reply(&mut self, to: ReplyTo) -> Result<(), Refusal> {
        while !self.has_reply(to) {
            assert!(self.step_anything(), "{to:?} is never answered: {:#?}", self.trace);
        }
        self.status(to)
    }

    /// Makes `member` the only member of a group, and returns its claim.
    pub fn member(&mut self, of: &str, member: &str) -> MemberClaim {
        let joined = self.send_join(of, member);
        self.run_for(10);
        let GroupReply::Joined(reply) = self.group_reply(joined) else { panic!("not joined") };
        let claim = MemberClaim { generation: reply.generation, member: reply.member, instance: None };
        let assignments = vec![(claim.member.clone(), Bytes::from_static(b"all"))];
        let sync = SyncRequest { claim: claim.clone(), protocol_type: None, protocol: None, assignments };
        let synced = self.send(Command::Sync(group(of), sync));
        self.run_until_idle();
        assert!(matches!(self.group_reply(synced), GroupReply::Synced(reply) if reply.refusal.is_none()));
        claim
    }

    pub fn send_join(&mut self, of: &str, member: &str) -> ReplyTo {
        let join = JoinRequest {
            member: MemberId::from(""),
            instance: None,
            client_id: "client".to_owned(),
            client_host: "/10.0.0.1".to_owned(),
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 60_000,
            protocol_type: "consumer".to_owned(),
            protocols: vec![("range".to_owned(), Bytes::new())],
            version: JoinVersion::V0,
            fresh_member: MemberId::from(member),
        };
        self.send(Command::Join(group(of), Box::new(join)))
    }

    /// Stores and flushes the rows that mark these partitions as transactional.
    pub fn warm(&mut self, parts: &[PartitionId]) {
        let mut db = self.fake();
        let coordinator = &mut self.owner.as_mut().expect("an owner").state;
        for part in parts {
            let row = *coordinator.part(*part).expect("a row");
            coordinator.put_part(*part, PartitionRow { transactional: true, ..row });
        }
        db.commit(coordinator.rows()).expect("disk space");
        coordinator.commit();
        db.flush();
    }

    /// Sets the retention and applies it, as a sweep would.
    pub fn retain(&mut self, part: PartitionId, retention: RetentionLimits) {
        self.deliver(Outgoing::Partition(
            part,
            PartitionMessage::Configure(log_config(&self.options, Some(retention))),
        ));
        self.deliver(Outgoing::Partition(part, PartitionMessage::ApplyRetention));
    }

    /// Tells the partition that `choice` picks that it is idle, as a cluster's leader does after a pause.
    pub fn tell_idle(&mut self, choice: u64) {
        let index = choice.checked_rem(self.parts.len() as u64).and_then(|index| usize::try_from(index).ok());
        if let Some(part) = index.and_then(|index| self.parts.keys().nth(index)).copied() {
            self.deliver(Outgoing::Partition(part, PartitionMessage::Idle));
        }
    }

    /// Asks the open partition that `choice` picks to close its file, as a broker does that is short of files.
    pub fn close_file(&mut self, choice: usize) {
        let picked = choice.checked_rem(self.parts.len()).and_then(|index| self.parts.iter().nth(index));
        if let Some((part, _)) = picked.filter(|(_, entry)| entry.lifecycle.is_loaded()) {
            self.deliver(Outgoing::Partition(*part, PartitionMessage::CloseFile));
        }
    }

    /// Opens a partition that was not used since startup.
    pub fn load(&mut self, part: PartitionId) {
        self.deliver(Outgoing::Partition(part, PartitionMessage::Load));
        self.run_until_idle();
    }
}
