//! Lines in the log about what storage or a limit refuses. Clients ask again and again, and each attempt would be a line.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::engine::coordinator::limits::LimitKind;
use crate::engine::{Now, PartitionId};
use crate::store::StoreError;

/// How long a line is not repeated, in milliseconds.
const SILENCE_MS: i64 = 10_000;

/// What was said when.
#[derive(Debug, Default)]
pub struct WarningLog(Mutex<BTreeMap<&'static str, LastLogged>>);

#[derive(Debug)]
struct LastLogged {
    mono_ms: i64,
    silenced: u64,
}

impl WarningLog {
    /// Says what could not be done, and why, unless the same was said a moment ago of any partition.
    pub fn storage_error(&self, what: &'static str, part: PartitionId, error: &StoreError, now: Now) {
        if let Some(silenced) = self.admits(what, now) {
            tracing::warn!(part = part.0, silenced, %error, "{what}");
        }
    }

    /// Explains why a new group or transactional id was refused.
    pub fn limit_reached(&self, limit: LimitKind, name: &str, now: Now) {
        let what = match limit {
            LimitKind::Groups => {
                "a new group was refused with POLICY_VIOLATION because groups.max_groups is reached; delete unused \
                 groups or raise the limit"
            }
            LimitKind::TransactionalIds => {
                "a new transactional id was refused with POLICY_VIOLATION because transactions.max_ids is reached; \
                 reuse ids, lower transactions.id_expiration_ms or raise the limit"
            }
        };
        if let Some(silenced) = self.admits(what, now) {
            tracing::warn!(?name, silenced, "{what}");
        }
    }

    /// Explains why a partition refused a new producer.
    pub fn producer_limit_reached(&self, part: PartitionId, producer_id: i64, now: Now) {
        let what = "a partition refused a new producer with POLICY_VIOLATION because producers.max_ids is reached; \
                    reuse producers, lower producers.id_expiration_ms or raise the limit";
        if let Some(silenced) = self.admits(what, now) {
            tracing::warn!(part = part.0, producer_id, silenced, "{what}");
        }
    }

    /// How many lines were left out since the last one, if there may be another.
    fn admits(&self, what: &'static str, now: Now) -> Option<u64> {
        let mut heard = self.0.lock();
        let said = heard.entry(what).or_insert(LastLogged { mono_ms: i64::MIN, silenced: 0 });
        if now.mono_ms.saturating_sub(said.mono_ms) < SILENCE_MS {
            said.silenced = said.silenced.saturating_add(1);
            return None;
        }
        said.mono_ms = now.mono_ms;
        Some(std::mem::take(&mut said.silenced))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_stands_for_those_that_were_left_out() {
        let complaints = WarningLog::default();
        for (what, mono_ms, want) in [
            ("append", 0, Some(0)),
            ("append", 1, None),
            ("append", 9_999, None),
            ("open", 9_999, Some(0)),
            ("append", 10_000, Some(2)),
            ("append", 20_000, Some(0)),
        ] {
            assert_eq!(complaints.admits(what, Now { mono_ms, wall_ms: 0 }), want, "{what} at {mono_ms}");
        }
    }
}
