//! Measures what clients send and receive against their quotas, and computes throttle times.

use crate::{SortedMap, SortedSet};

const NS_PER_SECOND: i128 = 1_000_000_000;
const NS_PER_MS: i128 = 1_000_000;

/// The most accounts that are remembered. They take about a megabyte.
pub(super) const MAX_ACCOUNTS: usize = 10_000;

/// The use of one quota by the clients that share it.
#[derive(Debug, Clone, Copy)]
struct Account {
    /// The monotonic time at which the quota has covered all bytes so far.
    repaid_at_ns: i128,
    bytes_per_second: i64,
}

/// The accounts of all clients with a quota. The caller names each by a hash, so long client ids cost nothing.
///
/// When the table is full, the account that is repaid first makes room. A repaid account equals a new one, so nothing
/// is lost until more than [`MAX_ACCOUNTS`] are active, and then those that are furthest over their quota stay.
#[derive(Debug)]
pub struct QuotaUsage {
    burst_ns: i128,
    accounts: SortedMap<u64, Account>,
    by_repayment: SortedSet<(i128, u64)>,
}

impl QuotaUsage {
    /// A client that was idle may use `burst_ms` of its quota at once.
    pub fn new(burst_ms: i64) -> Self {
        let burst_ns = i128::from(burst_ms).saturating_mul(NS_PER_MS);
        Self { burst_ns, accounts: SortedMap::new(), by_repayment: SortedSet::new() }
    }

    /// Counts `bytes`, and returns for how many milliseconds the client must pause to be within its quota again.
    ///
    /// An account starts afresh when its rate changes, so a quota that was too low by mistake leaves no debt.
    pub fn charge(&mut self, key: u64, bytes_per_second: i64, bytes: usize, now_mono_ms: i64) -> i32 {
        let now_ns = i128::from(now_mono_ms).saturating_mul(NS_PER_MS);
        let before = self.accounts.get(&key).filter(|account| account.bytes_per_second == bytes_per_second);
        let scaled = i128::try_from(bytes).unwrap_or(i128::MAX).saturating_mul(NS_PER_SECOND);
        let cost_ns = scaled.checked_div(bytes_per_second.into()).unwrap_or(0);
        let repaid_at_ns = before.map_or(now_ns, |account| account.repaid_at_ns.max(now_ns)).saturating_add(cost_ns);
        if bytes > 0 {
            self.put(key, Account { repaid_at_ns, bytes_per_second });
        }
        let over_ns = repaid_at_ns.saturating_sub(now_ns).saturating_sub(self.burst_ns).max(0);
        i32::try_from(over_ns.div_euclid(NS_PER_MS)).unwrap_or(i32::MAX)
    }

    fn put(&mut self, key: u64, account: Account) {
        if let Some(before) = self.accounts.insert(key, account) {
            self.by_repayment.remove(&(before.repaid_at_ns, key));
        } else if self.accounts.len() > MAX_ACCOUNTS
            && let Some((_, first)) = self.by_repayment.pop_first()
        {
            self.accounts.remove(&first);
        }
        self.by_repayment.insert((account.repaid_at_ns, key));
    }

    #[cfg(test)]
    pub(super) fn sizes(&self) -> (usize, usize) {
        (self.accounts.len(), self.by_repayment.len())
    }
}
