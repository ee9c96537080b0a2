//! Warns about a client that reads `__consumer_offsets`, because it would wait there for ever without an error.

use std::sync::Once;

use oncelog_engine::TopicKey;
use oncelog_engine::catalog::OFFSETS;
use oncelog_engine::fetch::session::PartitionFetch;

use super::ctx::{Call, FetchCtx};

static WARNED: Once = Once::new();

/// `listed` has the partitions that a Fetch request names itself, without those of its session.
pub(super) fn warn_once(ctx: &FetchCtx<'_>, call: &Call, listed: &[PartitionFetch]) {
    let catalog = ctx.reader.catalog();
    let Some(topic) = catalog.topic(OFFSETS) else { return };
    let is_offsets = |one: &PartitionFetch| match &one.topic {
        TopicKey::Name(name) => *name == topic.name,
        TopicKey::Id(id) => *id == topic.id,
    };
    if listed.iter().any(is_offsets) {
        WARNED.call_once(|| {
            let client_id = format!("{:.128}", call.client_id.as_deref().unwrap_or_default());
            tracing::warn!(
                client_id, address = %call.peer.address,
                "a client reads {OFFSETS}, which is always empty here, so it sees no group: have lag monitors use \
                 Kafka's admin API, or read the metric oncelog_group_lag_records"
            );
        });
    }
}
