//! Rewrites a request of a version that the codec lacks into the version before it.
//!
//! Each of these versions has only swapped topic names for ids, or added flags. The earlier version has no field for an
//! id, so the id is written into the name field as 32 hex digits ([`id_to_name`]), and the handler reads it back from
//! there ([`name_to_id`]). The flags are taken out.

use bytes::{BufMut, Bytes};
use uuid::Uuid;

use oncelog_engine::TopicId;

use super::{Malformed, Walk};
use crate::Api;

const ID_BYTES: usize = 16;
/// The length of an id in hex, which is also its compact length prefix less one.
const HEX_BYTES: u8 = 32;

/// A body in the layout of the previous version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Earlier {
    pub body: Bytes,
    /// The bytes of the other new fields, in their order.
    pub flags: Vec<u8>,
}

/// Whether requests of this version are decoded by way of [`rewrite`].
pub const fn is_rewritten(api: Api, version: i16) -> bool {
    matches!(
        (api, version),
        (Api::OffsetCommit | Api::OffsetFetch, 10) | (Api::TxnOffsetCommit | Api::InitProducerId, 6)
    )
}

/// Copies the body. The guard has counted that copy among the decoded bytes.
pub fn rewrite(api: Api, version: i16, body: &[u8]) -> Result<Earlier, Malformed> {
    let mut out = Vec::new();
    let mut flags = Vec::new();
    let mut copied = 0;
    let mut replace = |new: &[u8], remaining: usize| {
        let end = body.len() - remaining;
        out.put_slice(body.get(copied..end - new.len()).unwrap_or_default());
        copied = end;
        match <[u8; ID_BYTES]>::try_from(new) {
            Ok(id) => {
                out.put_u8(HEX_BYTES + 1);
                out.put_slice(id_to_name(TopicId(id)).as_bytes());
            }
            Err(_) => flags.put_slice(new),
        }
    };
    let size = Walk::through(api, version, body, &mut replace)?;
    out.put_slice(body.get(copied..size.consumed).unwrap_or_default());
    Ok(Earlier { body: out.into(), flags })
}

/// Returns the text that stands for a topic id in the name field of a rewritten request.
pub fn id_to_name(id: TopicId) -> String {
    Uuid::from_bytes(id.0).simple().to_string()
}

/// Reverses [`id_to_name`].
pub fn name_to_id(name: &str) -> TopicId {
    TopicId(Uuid::try_parse(name).unwrap_or_default().into_bytes())
}
