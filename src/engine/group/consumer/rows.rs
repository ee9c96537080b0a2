//! The stored format of a group of the consumer protocol. `epochs/rows.rs` explains its head.
//!
//! ```text
//! head (member id ""): version u8 = 1 · kind u8 = 0 · group epoch i32
//! member: version u8 = 1 · kind u8 · 1 consumer: assignor text? | 2 classic: count u32 · (name text · metadata bytes)*
//!         · instance text? · rack text? · client id text · host text · session i32 · rebalance i32
//!         · count u32 · topic text* · pattern text? · epoch i32 · previous epoch i32
//!         · assigned and revoking, each count u32 · (partition i64 · epoch i32)* · count u32 · target partition i64*
//! ```
//! The notation is that of `group/row.rs`.

use std::sync::Arc;

use super::member::{ConsumerMember, MemberProtocol, Subscribed, TopicSubscriber};
use super::{ConsumerAssignor, ConsumerGroup};
use crate::catalog::Catalog;
use crate::fields::{RowReader, RowWriter};
use crate::group::GroupRow;
use crate::group::epochs::{Held, MemberRowChanges};
use crate::group::row::{protocols, put_protocols};
use crate::group::streams::StreamsRow;
use crate::{InstanceId, MemberId, Now, PartitionId, SortedSet, TopicName};

const VERSION: u8 = 1;
const HEAD: u8 = 0;
const CONSUMER_MEMBER: u8 = 1;
const CLASSIC_MEMBER: u8 = 2;
/// The fields after a member's protocols, if all are empty. No real member has them so, because it has a host.
const EMPTY_FIELDS: [u8; 43] = [0; 43];

/// A decoded row of a member, or the head.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberRow(Content);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Content {
    Head { epoch: i32 },
    Member(Box<ConsumerMember>),
    Streams(MemberId, StreamsRow),
}

impl ConsumerGroup {
    /// Either is `None` if the group is not of this type then.
    pub(crate) fn changed_rows(before: Option<&Self>, after: Option<&Self>) -> MemberRowChanges {
        let mut rows = Self::changed_members(before, after, encode);
        let epoch = after.map(Self::epoch);
        if before.map(Self::epoch) != epoch {
            let head = |epoch: i32| RowWriter::versioned(VERSION).u8(HEAD).i32(epoch).finish();
            rows.push((MemberId::from(""), epoch.map(head)));
        }
        rows
    }

    /// Restores a group with fresh timers. Returns `None` if no head fits `row`.
    pub(crate) fn from_rows(row: &GroupRow, rows: &[MemberRow], catalog: &Catalog, now: Now) -> Option<Self> {
        let head = MemberRow(Content::Head { epoch: row.generation });
        let mut group = Self::of_row(row, now).filter(|_| rows.contains(&head))?;
        let mut members = Vec::new();
        for MemberRow(content) in rows {
            let Content::Member(member) = content else { continue };
            let mut member = ConsumerMember::clone(member);
            if member.own.subscribed.pattern.is_some() {
                // The pattern is matched again at the member's next heartbeat. Until then it keeps its target.
                let topics = member.target.iter().filter_map(|part| Some(catalog.part(*part)?.0.name.clone()));
                Arc::make_mut(&mut member.own.subscribed).matched = topics.collect();
            }
            members.push(member);
        }
        group.adopt_all(members, now);
        Some(group)
    }
}

fn encode(member: &ConsumerMember) -> Vec<u8> {
    let mut out = RowWriter::versioned(VERSION);
    match &member.own.protocol {
        MemberProtocol::Consumer { assignor } => {
            out.u8(CONSUMER_MEMBER).optional_text(assignor.map(ConsumerAssignor::name));
        }
        MemberProtocol::Classic { protocols } => put_protocols(out.u8(CLASSIC_MEMBER), protocols),
    }
    out.optional_text(member.instance.as_ref().map(InstanceId::as_str)).optional_text(member.rack.as_deref());
    out.text(&member.client_id).text(&member.client_host);
    out.i32(member.session_timeout_ms).i32(member.rebalance_timeout_ms).count(member.own.subscribed.names.len());
    for name in &member.own.subscribed.names {
        out.text(name.as_str());
    }
    out.optional_text(member.own.subscribed.pattern.as_deref()).i32(member.epoch).i32(member.previous_epoch);
    for held in [&member.assigned, &member.revoking] {
        out.count(held.len());
        for (part, epoch) in held {
            out.i64(part.0).i32(*epoch);
        }
    }
    out.count(member.target.len());
    for part in &member.target {
        out.i64(part.0);
    }
    out.finish()
}

/// Stores the row of a streams group as the only protocol of a classic member. Earlier releases may have added an empty one.
pub(in crate::group) fn wrapped(body: Vec<u8>) -> Vec<u8> {
    let mut out = RowWriter::versioned(VERSION);
    put_protocols(out.u8(CLASSIC_MEMBER), &[(String::new(), body.into())]);
    out.raw(&EMPTY_FIELDS).finish()
}

impl MemberRow {
    /// Returns `None` if the bytes are damaged.
    pub fn decode(id: MemberId, bytes: &[u8]) -> Option<Self> {
        let mut reader = RowReader::new(bytes);
        let content = match (reader.u8()?, reader.u8()?, id.is_empty()) {
            (VERSION, HEAD, true) => Content::Head { epoch: reader.i32()? },
            (VERSION, CONSUMER_MEMBER, false) => {
                let assignor = match reader.optional_text()? {
                    Some(name) => Some(ConsumerAssignor::named(name)?),
                    None => None,
                };
                member(id, MemberProtocol::Consumer { assignor }, &mut reader)?
            }
            (VERSION, CLASSIC_MEMBER, false) => {
                let protocols = protocols(&mut reader)?;
                if let ([(_, body), ..], true) = (protocols.as_slice(), reader.rest() == EMPTY_FIELDS) {
                    return StreamsRow::decode(id.as_str(), body).map(|row| Self(Content::Streams(id, row)));
                }
                member(id, MemberProtocol::Classic { protocols }, &mut reader)?
            }
            _ => return None,
        };
        reader.is_empty().then_some(Self(content))
    }

    /// Returns the member id in the row's key.
    pub fn id(&self) -> MemberId {
        match &self.0 {
            Content::Head { .. } => MemberId::from(""),
            Content::Member(member) => member.id.clone(),
            Content::Streams(id, _) => id.clone(),
        }
    }

    pub(crate) fn streams(&self) -> Option<&StreamsRow> {
        match &self.0 {
            Content::Streams(_, row) => Some(row),
            Content::Head { .. } | Content::Member(_) => None,
        }
    }
}

fn member(id: MemberId, protocol: MemberProtocol, reader: &mut RowReader<'_>) -> Option<Content> {
    Some(Content::Member(Box::new(ConsumerMember {
        id,
        instance: reader.optional_text()?.map(InstanceId::from),
        rack: reader.optional_text()?.map(str::to_owned),
        client_id: reader.text()?.to_owned(),
        client_host: reader.text()?.to_owned(),
        session_timeout_ms: reader.i32()?,
        rebalance_timeout_ms: reader.i32()?,
        own: TopicSubscriber {
            protocol,
            subscribed: Arc::new(Subscribed {
                names: (0..reader.count()?).map(|_| reader.text().map(TopicName::from)).collect::<Option<_>>()?,
                pattern: reader.optional_text()?.map(Arc::from),
                matched: SortedSet::new(),
            }),
        },
        epoch: reader.i32()?,
        previous_epoch: reader.i32()?,
        assigned: held(reader)?,
        revoking: held(reader)?,
        target: (0..reader.count()?).map(|_| reader.i64().map(PartitionId)).collect::<Option<_>>()?,
    })))
}

fn held(reader: &mut RowReader<'_>) -> Option<Held<PartitionId>> {
    (0..reader.count()?).map(|_| Some((PartitionId(reader.i64()?), reader.i32()?))).collect()
}
