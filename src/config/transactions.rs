//! What follows from the settings of transactions.

use figment::value::Value;

use oncelog_engine::fetch::Isolation;
use oncelog_engine::partition::TxnProtocol;

use super::syntax::list;
use super::{IsolationLevel, Topics, Transactions};

/// The longest timeout for the transactional ids that begin with `prefix`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdPrefixTimeout {
    pub prefix: String,
    pub max_ms: i32,
}

pub(super) fn prefix_timeouts(value: &Value) -> Result<Vec<IdPrefixTimeout>, String> {
    let mut all: Vec<IdPrefixTimeout> = Vec::new();
    for item in list(value, ',')? {
        let read = item.rsplit_once(':').and_then(|(prefix, max_ms)| Some((prefix, max_ms.trim().parse().ok()?)));
        let Some((prefix, max_ms @ 1..)) = read.filter(|(prefix, _)| !prefix.is_empty()) else {
            return Err(format!("{item:?} is not PREFIX:MILLISECONDS"));
        };
        if all.iter().any(|earlier| earlier.prefix == prefix) {
            return Err(format!("it has the prefix {prefix:?} twice"));
        }
        all.push(IdPrefixTimeout { prefix: prefix.to_owned(), max_ms });
    }
    Ok(all)
}

impl Transactions {
    /// The newest protocol that clients are offered.
    pub fn protocol(&self) -> TxnProtocol {
        if self.version >= 2 { TxnProtocol::EpochPerTransaction } else { TxnProtocol::Classic }
    }

    /// The longest timeout that a producer with this transactional id may request.
    pub fn max_timeout_ms_of(&self, id: &str) -> i32 {
        let matching = self.max_timeout_ms_by_prefix.iter().filter(|limit| id.starts_with(&limit.prefix));
        let general = i32::try_from(self.max_timeout_ms).unwrap_or(i32::MAX);
        matching.max_by_key(|limit| limit.prefix.len()).map_or(general, |limit| limit.max_ms)
    }

    /// The longest timeout that any producer may request.
    pub fn longest_timeout_ms(&self) -> i64 {
        self.max_timeout_ms_by_prefix.iter().map(|limit| i64::from(limit.max_ms)).fold(self.max_timeout_ms, i64::max)
    }
}

impl Topics {
    /// The `isolation.level` of a topic that has none of its own.
    pub fn isolation(&self) -> Isolation {
        match self.isolation_level {
            IsolationLevel::ReadUncommitted => Isolation::ReadUncommitted,
            IsolationLevel::ReadCommitted => Isolation::ReadCommitted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    #[test]
    fn the_longest_prefix_decides() {
        let mut transactions = Config::builtin().transactions;
        let given = "flink-:3600000, flink-test:60000,a:b:7200000";
        transactions.max_timeout_ms_by_prefix = prefix_timeouts(&given.into()).unwrap();
        for (id, max_ms) in [("flink-0", 3_600_000), ("flink-test-0", 60_000), ("flin", 900_000), ("a:b", 7_200_000)] {
            assert_eq!(transactions.max_timeout_ms_of(id), max_ms, "{id}");
        }
        assert_eq!(transactions.longest_timeout_ms(), 7_200_000);
        for wrong in ["flink", ":5", "a:0", "a:1h", "a:2147483648", "a:1,a:2"] {
            assert!(prefix_timeouts(&wrong.into()).is_err(), "{wrong}");
        }
    }
}
