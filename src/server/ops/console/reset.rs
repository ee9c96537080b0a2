//! Resets a group's offsets, or says what a reset would do.

use std::collections::BTreeMap;

use serde_json::json;

use super::{Answer, ApiError, Console};
use crate::engine::Refusal;
use crate::engine::coordinator::progress::OffsetReset;
use crate::http::console::requests::{Reset, ResetItem};
use crate::runtime::readable::whole_bounds;

impl Console {
    pub(super) async fn reset(&self, id: &str, Reset { dry_run, items }: Reset) -> Answer {
        let group = self.group(id).await?;
        if group.reads.has_members {
            return Err(Refusal::NonEmptyGroup.into());
        }
        let (mut resets, mut moved) = (BTreeMap::new(), Vec::new());
        for ResetItem { topic, partition, offset, time_unix_ms, expected } in items {
            let part = self.part(&topic, partition)?;
            let before = group.offsets.get(&part).map(|own| own.offset);
            if expected.is_some_and(|expected| expected != before) {
                return Err(Refusal::UnstableOffsetCommit.into());
            }
            let log = self.broker.readable(part).await?;
            let bounds = whole_bounds(&log.published)?;
            let offset = match (offset, time_unix_ms) {
                (Some(offset), None) => offset.min(bounds.high_watermark).max(bounds.log_start),
                (None, Some(unix_ms)) => self.offset_at(&log, unix_ms).await?,
                _ => return Err(ApiError::invalid("Each item needs either offset or time_unix_ms.")),
            };
            if resets.insert(part, OffsetReset { part, before, offset }).is_some() {
                return Err(ApiError::invalid(format!("{topic}-{partition} is named twice.")));
            }
            moved.push(json!({ "topic": topic, "partition": partition, "offset": offset, "before": before }));
        }
        if !dry_run {
            // The coordinator checks members and offsets once more, in the step that stores the new ones.
            self.broker.reset_offsets(group.id, resets.into_values().collect()).await?;
        }
        self.reply(json!({ "dry_run": dry_run, "moved": moved }))
    }
}
