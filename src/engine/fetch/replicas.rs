//! Fetch from followers (KIP-392): which broker should serve a consumer, and what a follower may tell it.

use crate::known_bugs::{Bug, is_in};
use crate::{Offset, PartitionId, Refusal};

/// The first version of Fetch with a rack and a preferred replica.
pub const REPLICA_VERSION: i16 = 11;
/// A follower that is further behind gets no new consumers.
pub const MAX_LAG_MS: i64 = 1_000;
/// How long the leader serves a connection that has come back. Each return within `SOON_MS` doubles that, up to the limit.
/// A later one is a client's routine check of its replica.
const SPARED_MS: i64 = 2_000;
const MAX_SPARED_MS: i64 = 128_000;
const SOON_MS: i64 = 15_000;
/// A consumer that comes back without having read anything is served this many times as long as it was away. It may have
/// waited for a follower that drops its packets.
const FRUITLESS_FACTOR: i64 = 4;

/// A broker that can serve the consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadReplica<'a> {
    pub node: i32,
    pub rack: Option<&'a str>,
}

/// Returns the nodes among which a consumer's partitions are divided: those in its rack, or else all if reads are spread.
pub fn candidates(replicas: &[ReadReplica<'_>], rack: &str, spreads: bool) -> Vec<i32> {
    let is_near = |replica: &ReadReplica<'_>| !rack.is_empty() && replica.rack == Some(rack);
    let takes_all = spreads && !replicas.iter().any(is_near);
    replicas.iter().filter(|replica| takes_all || is_near(replica)).map(|replica| replica.node).collect()
}

/// All consumers of a partition get the same node, so that only one cache needs its old records.
pub fn chosen(candidates: &[i32], part: PartitionId) -> Option<i32> {
    let at = part.0.checked_rem_euclid(i64::try_from(candidates.len()).ok()?)?;
    candidates.get(usize::try_from(at).ok()?).copied()
}

/// The partitions that the leader has sent one connection away for. A consumer that asks for one again cannot use the
/// follower or ignores the advice, so it is served for a while. Partitions may share a bit, which only delays a redirect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RedirectedPartitions {
    bits: u128,
    sent_mono_ms: i64,
    /// When it was last spared, and for how long.
    spared: Option<(i64, i64)>,
    /// One of the partitions that were sent away last, and the consumer's offset then.
    witness: Option<(PartitionId, Offset)>,
}

/// A partition of a request that belongs on a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RedirectedFetch {
    pub part: PartitionId,
    pub offset: Offset,
    pub has_records: bool,
}

impl RedirectedPartitions {
    /// Returns whether the partitions of one request that belong on followers are sent there.
    pub fn redirects(&mut self, parts: &[RedirectedFetch], mono_ms: i64) -> bool {
        let bit = |it: &RedirectedFetch| 1_u128.rotate_left(u32::try_from(it.part.0.rem_euclid(128)).unwrap_or(0));
        let bits = parts.iter().map(bit).fold(0, |all, one| all | one);
        let away_ms = mono_ms.saturating_sub(self.sent_mono_ms);
        let has_come_back = self.bits & bits != 0;
        let is_soon = away_ms < SOON_MS;
        let back = parts.iter().find(|it| self.witness.is_some_and(|(part, _)| part == it.part));
        let then = self.witness.take_if(|_| back.is_some());
        if !is_soon && back.is_some_and(|it| it.has_records && then == Some((it.part, it.offset))) {
            self.spared = Some((mono_ms, away_ms.saturating_mul(FRUITLESS_FACTOR).min(MAX_SPARED_MS)));
        }
        self.bits &= !bits;
        if bits == 0 || self.spared.is_some_and(|(since, ms)| mono_ms < since.saturating_add(ms)) {
            return false;
        } else if has_come_back {
            let doubled = self.spared.filter(|_| is_soon).map(|(_, ms)| ms.saturating_mul(2).min(MAX_SPARED_MS));
            self.spared = Some((mono_ms, doubled.unwrap_or(SPARED_MS)));
            return false;
        }
        self.bits |= bits;
        self.sent_mono_ms = mono_ms;
        self.witness = parts.iter().max_by_key(|it| it.has_records).map(|it| (it.part, it.offset));
        true
    }
}

/// A follower's logs and topics may be behind, so it leaves every verdict on a position or a partition to the leader.
pub fn refusal_on_follower(refusal: Refusal) -> Refusal {
    let own = [Refusal::TopicAuthorizationFailed, Refusal::InvalidRequest];
    let is_own = own.contains(&refusal) || refusal == Refusal::OffsetOutOfRange && is_in(Bug::FollowerSaysOutOfRange);
    if is_own { refusal } else { Refusal::NotLeaderOrFollower }
}

#[cfg(test)]
mod tests {
    use super::{PartitionId, ReadReplica, RedirectedFetch, RedirectedPartitions, candidates, chosen};

    #[test]
    fn a_rack_goes_before_spreading() {
        let all =
            [(1, Some("a")), (2, Some("b")), (3, Some("b")), (4, None)].map(|(node, rack)| ReadReplica { node, rack });
        for (rack, spreads, expected) in [
            ("", false, &[][..]),
            ("c", false, &[]),
            ("a", true, &[1]),
            ("b", false, &[2, 3]),
            ("", true, &[1, 2, 3, 4]),
            ("c", true, &[1, 2, 3, 4]),
        ] {
            assert_eq!(candidates(&all, rack, spreads), expected, "{rack:?} {spreads}");
        }
        assert_eq!([7, 8, 9].map(|part| chosen(&[2, 3], PartitionId(part))), [Some(3), Some(2), Some(3)]);
        assert_eq!(chosen(&[], PartitionId(1)), None);
    }

    #[test]
    fn a_consumer_that_comes_back_is_served_for_a_while() {
        let mut sent = RedirectedPartitions::default();
        let first = [(0, 1, true), (1, 2, true), (60_000, 1, false), (61_000, 3, false), (62_000, 1, true)];
        let soon = [(62_001, 2, false), (66_000, 2, false), (66_001, 2, true)];
        let late = [(90_000, 2, false), (92_000, 2, true)];
        for (mono_ms, part, redirects) in first.into_iter().chain(soon).chain(late) {
            let asked = RedirectedFetch { part: PartitionId(part), offset: mono_ms, has_records: true };
            assert_eq!(sent.redirects(&[asked], mono_ms), redirects, "at {mono_ms} ms");
        }
    }

    #[test]
    fn a_consumer_that_has_waited_in_vain_is_served_for_longer_than_that() {
        for (offset, has_records, spared_ms) in [(7, true, 120_000), (8, true, 2_000), (7, false, 2_000)] {
            let (mut sent, part) = (RedirectedPartitions::default(), PartitionId(1));
            assert!(sent.redirects(&[RedirectedFetch { part, offset: 7, has_records: true }], 0));
            let back = [30_000, 29_999 + spared_ms, 30_000 + spared_ms]
                .map(|mono_ms| sent.redirects(&[RedirectedFetch { part, offset, has_records }], mono_ms));
            assert_eq!(back, [false, false, true], "{offset} {has_records}");
        }
    }
}
