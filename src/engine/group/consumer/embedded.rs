//! The subscriptions and assignments that classic consumers embed in JoinGroup and SyncGroup (G-1502). The bytes come
//! from clients, so no count in them is trusted.

use bytes::Bytes;

use super::{MAX_NAMES, TopicParts};
use crate::catalog::Catalog;
use crate::fields::RowReader;
use crate::{PartitionId, SortedSet, TopicName};

/// The newest version of both formats.
const NEWEST: i16 = 3;

/// This assignor needs no user data in its assignments, but librdkafka's version of it sends some.
const COOPERATIVE_STICKY: &str = "cooperative-sticky";

pub(super) struct EmbeddedSubscription {
    pub(super) names: SortedSet<TopicName>,
    /// What a cooperative consumer keeps consuming while it joins. An eager one has given up everything.
    pub(super) owned: SortedSet<PartitionId>,
    pub(super) rack: Option<String>,
}

/// Parses the metadata of a member's first protocol. Some clients end it before the fields that its version has.
pub(super) fn subscription(protocols: &[(String, Bytes)], catalog: &Catalog) -> Option<EmbeddedSubscription> {
    let mut reader = RowReader::new(&protocols.first()?.1);
    let version = reader.i16().filter(|version| *version >= 0)?;
    let count = reader.count().filter(|count| *count <= MAX_NAMES)?;
    let names = (0..count).map(|_| reader.short_text().map(TopicName::from)).collect::<Option<_>>()?;
    user_data(&mut reader)?;
    let has_owned = version >= 1 && !reader.is_empty();
    let owned = if has_owned { parts(&mut reader, catalog)? } else { SortedSet::new() };
    let rack = if version >= 3 { reader.i32().and_then(|_generation| reader.short_text()) } else { None };
    Some(EmbeddedSubscription { names, owned, rack: rack.filter(|rack| !rack.is_empty()).map(str::to_owned) })
}

/// Parses a member's assignment. Returns `None` also if it has user data that the member's own assignor may need, which
/// the broker cannot produce.
pub(super) fn assignment(
    bytes: &[u8],
    protocols: &[(String, Bytes)],
    catalog: &Catalog,
) -> Option<SortedSet<PartitionId>> {
    if bytes.is_empty() {
        return Some(SortedSet::new());
    }
    let mut reader = RowReader::new(bytes);
    reader.i16()?;
    let parts = parts(&mut reader, catalog)?;
    let needs_no_data = protocols.iter().all(|(name, _)| name == COOPERATIVE_STICKY);
    (user_data(&mut reader)?.is_empty() || needs_no_data).then_some(parts)
}

/// Encodes an assignment in the version of the member's own metadata.
pub(in crate::group) fn encode_assignment(topics: &[TopicParts], protocols: &[(String, Bytes)]) -> Bytes {
    let version =
        protocols.first().and_then(|(_, metadata)| RowReader::new(metadata).i16()).unwrap_or(0).clamp(0, NEWEST);
    let count = |count: usize| i32::try_from(count).unwrap_or(i32::MAX).to_be_bytes();
    let mut out = version.to_be_bytes().to_vec();
    out.extend(count(topics.len()));
    for topic in topics {
        let name = topic.name.as_str();
        out.extend(i16::try_from(name.len()).unwrap_or(i16::MAX).to_be_bytes());
        out.extend(name.as_bytes());
        out.extend(count(topic.indexes.len()));
        out.extend(topic.indexes.iter().flat_map(|index| index.to_be_bytes()));
    }
    // The user data is null.
    out.extend((-1_i32).to_be_bytes());
    out.into()
}

/// Null and absent user data count as empty.
fn user_data<'a>(reader: &mut RowReader<'a>) -> Option<&'a [u8]> {
    if reader.is_empty() {
        return Some(&[]);
    }
    let length = usize::try_from(reader.i32()?).unwrap_or(0);
    reader.take(length)
}

/// Reads topics with their partition numbers, and leaves out those that do not exist.
fn parts(reader: &mut RowReader<'_>, catalog: &Catalog) -> Option<SortedSet<PartitionId>> {
    let mut parts = SortedSet::new();
    for _ in 0..reader.count()? {
        let topic = catalog.topic(reader.short_text()?);
        for _ in 0..reader.count()? {
            let index = reader.i32()?;
            parts.extend(topic.and_then(|topic| topic.part(index)));
        }
    }
    Some(parts)
}
