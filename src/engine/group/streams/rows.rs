//! The stored format of a streams group (G-811). `epochs/rows.rs` explains its head.
//!
//! Each row is wrapped like that of a classic member of a consumer group, with the body as the metadata of its one protocol.
//!
//! ```text
//! "h" head:      group epoch i32 · endpoint epoch i32 · standbys u8 · who asked to shut down text?
//! "t" topology:  epoch i32 · subtopologies
//!   subtopology: id text · sources (text)* · repartition sources (topic)* · repartition sinks (text)* · changelogs (topic)*
//!                · co-partition groups (sources (i16)* · repartition sources (i16)*)*
//!   topic:       name text · partitions i32 · replication factor i16 · (key text · value text)*
//! "m" and its id, a member: instance text? · rack text? · client id text · host text · session i32 · rebalance i32
//!                · epoch i32 · previous epoch i32 · process text · topology epoch i32 · endpoint (host text · port i32)*
//!                · tags (key text · value text)* · assigned and revoking, each (duty · epoch i32)* · target (duty)*
//!   duty:        position of the subtopology u32 · partition i32 · 0 active | 1 standby u8
//! ```
//! The notation is that of `group/row.rs`, and `(…)*` has a count u32 before it.

use std::sync::Arc;

use super::{
    AssignedTask, CopartitionedTopics, InternalTopic, QueryEndpoint, StatedTopology, StreamThread, StreamsApplication,
    StreamsGroup, StreamsMember, StreamsTask, Subtopology, TaskRole, Topology,
};
use crate::fields::{RowReader, RowWriter};
use crate::group::GroupRow;
use crate::group::consumer::wrapped;
use crate::group::epochs::{Held, MemberRowChanges};
use crate::{InstanceId, MemberId, Now, TopicName};

const VERSION: u8 = 1;
const HEAD: &str = "h";
const TOPOLOGY: &str = "t";
const MEMBER: &str = "m";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamsRow {
    Head(StreamsGroupRow),
    Topology(Arc<Topology>),
    Member(Box<StreamsMember>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsGroupRow {
    epoch: i32,
    endpoint_epoch: i32,
    standbys: u8,
    shutdown_by: Option<MemberId>,
}

impl StreamsGroup {
    fn head(&self) -> StreamsGroupRow {
        let StreamsApplication { endpoint_epoch, standbys, shutdown_by, .. } = &self.common;
        StreamsGroupRow {
            epoch: self.epoch,
            endpoint_epoch: *endpoint_epoch,
            standbys: *standbys,
            shutdown_by: shutdown_by.clone(),
        }
    }

    /// Either is `None` if the group is not of this type then.
    pub(crate) fn changed_rows(before: Option<&Self>, after: Option<&Self>) -> MemberRowChanges {
        let members = Self::changed_members(before, after, encode_member).into_iter();
        let mut rows: MemberRowChanges = members.map(|(id, body)| (format!("{MEMBER}{id}").into(), body)).collect();
        let [old, new] = [before, after].map(|group| group.map(|group| Arc::as_ptr(&group.common.topology)));
        let head = after.map(Self::head);
        if before.map(Self::head) != head || old != new {
            rows.push((HEAD.into(), head.map(|head| wrapped(encode_head(&head)))));
        }
        if old != new {
            rows.push((TOPOLOGY.into(), after.map(|group| wrapped(encode_topology(group.topology())))));
        }
        rows
    }

    /// Restores a group with fresh timers, or returns `None` if no head fits `row`. Its first heartbeat computes the layout,
    /// which sends all members the endpoints again.
    pub(crate) fn from_rows<'a>(row: &GroupRow, rows: impl Iterator<Item = &'a StreamsRow>, now: Now) -> Option<Self> {
        let mut group = Self::of_row(row, now)?;
        let mut has_head = false;
        for stored in rows {
            match stored {
                StreamsRow::Head(StreamsGroupRow { epoch, endpoint_epoch, standbys, shutdown_by }) => {
                    has_head = *epoch == row.generation;
                    group.common.endpoint_epoch = *endpoint_epoch;
                    group.common.standbys = *standbys;
                    group.common.shutdown_by.clone_from(shutdown_by);
                }
                StreamsRow::Topology(topology) => group.common.topology = Arc::clone(topology),
                StreamsRow::Member(member) => group.adopt(StreamsMember::clone(member), now),
            }
        }
        has_head.then_some(group)
    }
}

fn put_list<T>(out: &mut RowWriter, items: impl ExactSizeIterator<Item = T>, put: impl Fn(&mut RowWriter, T)) {
    out.count(items.len());
    items.for_each(|item| put(out, item));
}

fn list<'a, T, All: FromIterator<T>>(
    from: &mut RowReader<'a>,
    item: impl Fn(&mut RowReader<'a>) -> Option<T>,
) -> Option<All> {
    (0..from.count()?).map(|_| item(from)).collect()
}

fn put_pairs(out: &mut RowWriter, pairs: &[(String, String)]) {
    put_list(out, pairs.iter(), |out, (key, value)| _ = out.text(key).text(value));
}

fn pair(from: &mut RowReader<'_>) -> Option<(String, String)> {
    Some((from.text()?.to_owned(), from.text()?.to_owned()))
}

fn encode_head(head: &StreamsGroupRow) -> Vec<u8> {
    let mut out = RowWriter::versioned(VERSION);
    out.i32(head.epoch).i32(head.endpoint_epoch).u8(head.standbys);
    out.optional_text(head.shutdown_by.as_ref().map(MemberId::as_str)).finish()
}

fn encode_topology(topology: &Topology) -> Vec<u8> {
    let put_name = |out: &mut RowWriter, name: &TopicName| _ = out.text(name.as_str());
    let put_topic = |out: &mut RowWriter, topic: &InternalTopic| {
        put_pairs(out.text(topic.name.as_str()).i32(topic.partitions).i16(topic.replication_factor), &topic.configs);
    };
    let put_group = |out: &mut RowWriter, group: &CopartitionedTopics| {
        for indexes in [&group.sources, &group.repartition_sources] {
            put_list(out, indexes.iter(), |out, index| _ = out.i16(*index));
        }
    };
    let mut out = RowWriter::versioned(VERSION);
    put_list(out.i32(topology.epoch), topology.subtopologies.iter(), |out, subtopology| {
        put_list(out.text(&subtopology.id), subtopology.sources.iter(), put_name);
        put_list(out, subtopology.repartition_sources.iter(), put_topic);
        put_list(out, subtopology.repartition_sinks.iter(), put_name);
        put_list(out, subtopology.changelogs.iter(), put_topic);
        put_list(out, subtopology.copartitioned.iter(), put_group);
    });
    out.finish()
}

fn subtopology(from: &mut RowReader<'_>) -> Option<Subtopology> {
    let name = |from: &mut RowReader<'_>| from.text().map(TopicName::from);
    let topic = |from: &mut RowReader<'_>| {
        Some(InternalTopic {
            name: name(from)?,
            partitions: from.i32()?,
            replication_factor: from.i16()?,
            configs: list(from, pair)?,
        })
    };
    let group = |from: &mut RowReader<'_>| {
        Some(CopartitionedTopics {
            sources: list(from, RowReader::i16)?,
            repartition_sources: list(from, RowReader::i16)?,
        })
    };
    Some(Subtopology {
        id: from.text()?.to_owned(),
        sources: list(from, name)?,
        repartition_sources: list(from, topic)?,
        repartition_sinks: list(from, name)?,
        changelogs: list(from, topic)?,
        copartitioned: list(from, group)?,
    })
}

fn put_duty(out: &mut RowWriter, duty: &AssignedTask) {
    out.count(duty.task.subtopology).i32(duty.task.partition).u8(u8::from(duty.role == TaskRole::Standby));
}

fn duty(from: &mut RowReader<'_>) -> Option<AssignedTask> {
    let task = StreamsTask { subtopology: usize::try_from(from.i32()?).ok()?, partition: from.i32()? };
    Some(task.in_role(*[TaskRole::Active, TaskRole::Standby].get(usize::from(from.u8()?))?))
}

fn encode_member(member: &StreamsMember) -> Vec<u8> {
    let mut out = RowWriter::versioned(VERSION);
    out.optional_text(member.instance.as_ref().map(InstanceId::as_str)).optional_text(member.rack.as_deref());
    out.text(&member.client_id).text(&member.client_host);
    out.i32(member.session_timeout_ms).i32(member.rebalance_timeout_ms).i32(member.epoch).i32(member.previous_epoch);
    out.text(&member.own.process).i32(member.own.topology_epoch);
    put_list(&mut out, member.own.endpoint.iter(), |out, endpoint| {
        _ = out.text(&endpoint.host).i32(endpoint.port.into())
    });
    put_pairs(&mut out, &member.own.tags);
    for held in [&member.assigned, &member.revoking] {
        put_list(&mut out, held.iter(), |out, (duty, epoch)| {
            put_duty(out, duty);
            out.i32(*epoch);
        });
    }
    put_list(&mut out, member.target.iter(), put_duty);
    wrapped(out.finish())
}

fn member(id: MemberId, from: &mut RowReader<'_>) -> Option<StreamsMember> {
    let held = |from: &mut RowReader<'_>| list::<_, Held<AssignedTask>>(from, |from| Some((duty(from)?, from.i32()?)));
    let endpoint = |from: &mut RowReader<'_>| {
        Some(QueryEndpoint { host: from.text()?.to_owned(), port: from.i32()?.try_into().ok()? })
    };
    Some(StreamsMember {
        id,
        instance: from.optional_text()?.map(InstanceId::from),
        rack: from.optional_text()?.map(str::to_owned),
        client_id: from.text()?.to_owned(),
        client_host: from.text()?.to_owned(),
        session_timeout_ms: from.i32()?,
        rebalance_timeout_ms: from.i32()?,
        epoch: from.i32()?,
        previous_epoch: from.i32()?,
        own: StreamThread {
            process: from.text()?.into(),
            topology_epoch: from.i32()?,
            endpoint: list::<_, Vec<_>>(from, endpoint)?.pop(),
            tags: list(from, pair)?,
            ..StreamThread::default()
        },
        assigned: held(from)?,
        revoking: held(from)?,
        target: list(from, duty)?,
    })
}

impl StreamsRow {
    /// Decodes the unwrapped body of the row with this key. Returns `None` if it is damaged.
    pub(in crate::group) fn decode(key: &str, body: &[u8]) -> Option<Self> {
        let from = &mut RowReader::versioned(body, VERSION)?;
        let row = match key {
            HEAD => Self::Head(StreamsGroupRow {
                epoch: from.i32()?,
                endpoint_epoch: from.i32()?,
                standbys: from.u8()?,
                shutdown_by: from.optional_text()?.map(MemberId::from),
            }),
            TOPOLOGY => {
                let stated = StatedTopology { epoch: from.i32()?, subtopologies: list(from, subtopology)? };
                Self::Topology(Arc::new(Topology::checked(stated).ok()?))
            }
            _ => Self::Member(Box::new(member(key.strip_prefix(MEMBER)?.into(), from)?)),
        };
        from.is_empty().then_some(row)
    }
}
