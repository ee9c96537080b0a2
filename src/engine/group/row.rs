//! The stored format of a group (G-481).
//!
//! ```text
//! version u8 = 1 · generation i32 · protocol type text? · state u8
//!   0 Empty   since i64
//!   1 Stable  leader text · protocol text · count u32 · members
//! member: id text · instance text? · client id text · host text · session i32 · rebalance i32 · join order u64
//!         · assignment bytes · count u32 · (name text · metadata bytes)*
//! ```
//! Numbers are big-endian. Text and bytes have a u32 length prefix, and `?` stands for a presence byte (0 or 1).
//! Kafka stores only a member's chosen protocol. This row has all of them, so that an unchanged member does not look
//! changed after a restart.

use std::sync::Arc;

use bytes::Bytes;

use super::ClassicMember;
use super::roster::Members;
use crate::fields::{RowReader, RowWriter};
use crate::{InstanceId, MemberId};

const VERSION: u8 = 1;

/// The durable part of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupRow {
    /// The generation that last synced, or that the group became empty with.
    pub generation: i32,
    /// `None` for a simple group.
    pub protocol_type: Option<Arc<str>>,
    pub state: StoredGroupState,
}

/// The two states a group can be found in after a restart (G-482).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoredGroupState {
    /// The group has had no members since this wall-clock time.
    Empty {
        since_ms: i64,
    },
    Stable {
        leader: MemberId,
        protocol: Arc<str>,
        members: Arc<Members>,
    },
}

impl GroupRow {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = RowWriter::versioned(VERSION);
        out.i32(self.generation).optional_text(self.protocol_type.as_deref());
        match &self.state {
            StoredGroupState::Empty { since_ms } => {
                out.u8(0).i64(*since_ms);
            }
            StoredGroupState::Stable { leader, protocol, members } => {
                out.u8(1).text(leader.as_str()).text(protocol).count(members.len());
                for member in members.values() {
                    put_member(&mut out, member);
                }
            }
        }
        out.finish()
    }

    /// Returns `None` if the bytes are damaged.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = RowReader::versioned(bytes, VERSION)?;
        let generation = reader.i32()?;
        let protocol_type = reader.optional_text()?.map(Arc::from);
        let state = match reader.u8()? {
            0 => StoredGroupState::Empty { since_ms: reader.i64()? },
            1 => stable(&mut reader)?,
            _ => return None,
        };
        reader.is_empty().then_some(Self { generation, protocol_type, state })
    }
}

fn put_member(out: &mut RowWriter, member: &ClassicMember) {
    out.text(member.id.as_str()).optional_text(member.instance.as_ref().map(InstanceId::as_str));
    out.text(&member.client_id).text(&member.client_host);
    out.i32(member.session_timeout_ms).i32(member.rebalance_timeout_ms).u64(member.join_order).blob(&member.assignment);
    put_protocols(out, &member.protocols);
}

pub(super) fn put_protocols(out: &mut RowWriter, protocols: &[(String, Bytes)]) {
    out.count(protocols.len());
    for (name, metadata) in protocols {
        out.text(name).blob(metadata);
    }
}

fn stable(reader: &mut RowReader<'_>) -> Option<StoredGroupState> {
    let leader = MemberId::from(reader.text()?);
    let protocol = Arc::from(reader.text()?);
    let mut members = Members::new();
    for _ in 0..reader.count()? {
        let member = member(reader)?;
        members.insert(member.id.clone(), Arc::new(member));
    }
    // A row whose leader is not a member is damaged. Such a group could never sync.
    members.contains_key(&leader).then(|| StoredGroupState::Stable { leader, protocol, members: Arc::new(members) })
}

fn member(reader: &mut RowReader<'_>) -> Option<ClassicMember> {
    Some(ClassicMember {
        id: MemberId::from(reader.text()?),
        instance: reader.optional_text()?.map(InstanceId::from),
        client_id: reader.text()?.to_owned(),
        client_host: reader.text()?.to_owned(),
        session_timeout_ms: reader.i32()?,
        rebalance_timeout_ms: reader.i32()?,
        join_order: reader.u64()?,
        assignment: Bytes::copy_from_slice(reader.blob()?),
        protocols: protocols(reader)?,
    })
}

pub(super) fn protocols(reader: &mut RowReader<'_>) -> Option<Vec<(String, Bytes)>> {
    (0..reader.count()?).map(|_| Some((reader.text()?.to_owned(), Bytes::copy_from_slice(reader.blob()?)))).collect()
}
