//! Rate-limited warnings about storage errors and limits. Clients retry, and a line per attempt would flood the log.

use parking_lot::Mutex;

use oncelog_engine::coordinator::memory::StateKind;
use oncelog_engine::coordinator::{LimitKind, ReachedLimit};
use oncelog_engine::{Now, PartitionId, SortedMap, TransactionalId};
use oncelog_store::StoreError;

/// The minimum time between two warnings with the same text.
const SILENCE_MS: i64 = 10_000;

/// The time at which each warning was last logged.
#[derive(Debug, Default)]
pub struct WarningThrottle(Mutex<SortedMap<&'static str, LastLogged>>);

#[derive(Debug)]
struct LastLogged {
    mono_ms: i64,
    silenced: u64,
}

impl WarningThrottle {
    /// Logs a failed operation. The rate limit is shared by all partitions.
    pub(crate) fn storage_error(&self, what: &'static str, part: PartitionId, error: &StoreError, now: Now) {
        if let Some(silenced) = self.admits(what, now) {
            tracing::warn!(part = part.0, silenced, %error, "{what}");
        }
    }

    /// Explains why the coordinator has refused to keep something.
    pub(crate) fn limit_reached(&self, limit: ReachedLimit, name: &str, now: Now) {
        let what = match limit {
            ReachedLimit::Count(LimitKind::Groups) => {
                "a new group was refused with POLICY_VIOLATION because groups.max_groups is reached; delete unused \
                 groups or raise the limit"
            }
            ReachedLimit::Count(LimitKind::TransactionalIds) => {
                "a new transactional id was refused with POLICY_VIOLATION because transactions.max_ids is reached; \
                 reuse ids, lower transactions.id_expiration_ms or raise the limit"
            }
            ReachedLimit::ClassicGroupBytes => {
                "a member or an assignment was refused with POLICY_VIOLATION because its classic group would be too large \
                 to store within a lease; use group.protocol=consumer, split the group or raise cluster.lease_ms"
            }
            ReachedLimit::Unfinished => {
                "an aborted transaction is forgotten, so a late commit of it would be neither reported nor replayed; \
                 replay or dismiss the lost commits, end the timeouts, or raise memory.state_bytes"
            }
            ReachedLimit::Bytes(kind) => return self.state_is_full(kind, name, now),
        };
        if let Some(silenced) = self.admits(what, now) {
            tracing::warn!(name, silenced, "{what}");
        }
    }

    pub(crate) fn entry_dropped(&self, now: Now) {
        let what = "a transaction has no entry in the history, which gets a gap: the disk is full, or the topic \
                    __transactions has not been writable for too long";
        if let Some(silenced) = self.admits(what, now) {
            tracing::warn!(silenced, "{what}");
        }
    }

    fn state_is_full(&self, kind: StateKind, name: &str, now: Now) {
        let what = match kind {
            StateKind::Topics => "new partitions or topic configs",
            StateKind::Groups => "a new group, member, subscription or assignment",
            StateKind::Offsets => "new offsets",
            StateKind::TransactionalIds => "a new transactional id",
            StateKind::Access => "a new ACL, credential or quota",
            StateKind::OpenTransactions => "more partitions or offsets in open transactions",
        };
        if let Some(silenced) = self.admits(what, now) {
            let name: String = name.chars().take(255).collect();
            tracing::warn!(
                name,
                silenced,
                "memory.state_bytes leaves no room for {what}, so a request was refused with POLICY_VIOLATION; delete \
                 what is unused, give the broker more memory or raise the limit"
            );
        }
    }

    /// Explains why a partition refused a new producer.
    pub(crate) fn producer_limit_reached(&self, part: PartitionId, producer_id: i64, now: Now) {
        let what = "a partition refused a new producer with POLICY_VIOLATION because producers.max_ids or \
                    memory.state_bytes is reached; reuse producers, lower producers.id_expiration_ms or raise the limit";
        if let Some(silenced) = self.admits(what, now) {
            tracing::warn!(part = part.0, producer_id, silenced, "{what}");
        }
    }

    pub(crate) fn sequence_reused(&self, part: PartitionId, producer_id: i64, now: Now) {
        let what = "a batch was refused with OUT_OF_ORDER_SEQUENCE_NUMBER, because it has the sequence numbers of an \
                    earlier batch with other records, as KafkaJS sends after a failed send(); its transaction cannot \
                    commit, and a KafkaJS application must create a new producer";
        if let Some(silenced) = self.admits(what, now) {
            tracing::warn!(part = part.0, producer_id, silenced, "{what}");
        }
    }

    pub(crate) fn timeout_refused(&self, id: &TransactionalId, timeout_ms: i32, max_ms: i32, now: Now) {
        let what = "a producer was refused with INVALID_TRANSACTION_TIMEOUT; lower its transaction.timeout.ms, or allow \
                    more for the prefix of its id in transactions.max_timeout_ms_by_prefix";
        if let Some(silenced) = self.admits(what, now) {
            let transactional_id: String = id.as_str().chars().take(255).collect();
            tracing::warn!(transactional_id, timeout_ms, max_ms, silenced, "{what}");
        }
    }

    pub(crate) fn commit_after_restore(&self, id: &TransactionalId, now: Now) {
        let what = "a commit was refused, because a restore has aborted its transaction; it cannot be replayed, so an \
                    application like Flink must go back to a state from before the backup";
        if let Some(silenced) = self.admits(what, now) {
            let transactional_id: String = id.as_str().chars().take(255).collect();
            tracing::warn!(transactional_id, silenced, "{what}");
        }
    }

    pub(crate) fn replicas_refused(&self, topic: &str, now: Now) {
        let what = "a topic was refused, because a single node cannot have several replicas; set \
                    topics.accept_replication_factor = true to create it with one";
        if let Some(silenced) = self.admits(what, now) {
            tracing::warn!(topic = topic.chars().take(255).collect::<String>(), silenced, "{what}");
        }
    }

    /// If the warning may be logged now, returns how many were suppressed since the last one.
    pub(crate) fn admits(&self, what: &'static str, now: Now) -> Option<u64> {
        let mut logged = self.0.lock();
        let last = logged.entry(what).or_insert(LastLogged { mono_ms: i64::MIN, silenced: 0 });
        if now.mono_ms.saturating_sub(last.mono_ms) < SILENCE_MS {
            last.silenced = last.silenced.saturating_add(1);
            return None;
        }
        last.mono_ms = now.mono_ms;
        Some(std::mem::take(&mut last.silenced))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_counts_the_suppressed_ones() {
        let warnings = WarningThrottle::default();
        for (what, mono_ms, want) in [
            ("append", 0, Some(0)),
            ("append", 1, None),
            ("append", 9_999, None),
            ("open", 9_999, Some(0)),
            ("append", 10_000, Some(2)),
            ("append", 20_000, Some(0)),
        ] {
            assert_eq!(warnings.admits(what, Now { mono_ms, wall_ms: 0 }), want, "{what} at {mono_ms}");
        }
    }
}
