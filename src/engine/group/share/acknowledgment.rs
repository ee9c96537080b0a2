//! The acknowledgments of ShareFetch and ShareAcknowledge (G-706).

use std::ops::Range;

use bytes::Bytes;

use crate::{Offset, Refusal};

/// What a member says about a record that it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AckType {
    /// There is no record at this offset, because compaction has removed it.
    Gap,
    Accept,
    /// The record is to be delivered again.
    Release,
    /// The record cannot be processed, and is not to be delivered again.
    Reject,
    /// The member needs more time (KIP-1222).
    Renew,
}

impl AckType {
    fn from_code(code: u8) -> Option<Self> {
        [Self::Gap, Self::Accept, Self::Release, Self::Reject, Self::Renew].get(usize::from(code)).copied()
    }
}

/// The verdicts on consecutive offsets, as the request has them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AckBatch {
    pub first: Offset,
    pub last: Offset,
    /// One code for each offset, or one for all.
    pub codes: Bytes,
}

impl AckBatch {
    /// Checks that the batches of one partition are well-formed, ascending and disjoint.
    pub fn check(batches: &[Self], may_renew: bool) -> Result<(), Refusal> {
        let is_allowed = |code: &u8| AckType::from_code(*code).is_some_and(|it| may_renew || it != AckType::Renew);
        let mut lowest = 0;
        for Self { first, last, codes } in batches {
            let end =
                last.checked_add(1).filter(|end| lowest <= *first && first < end).ok_or(Refusal::InvalidRequest)?;
            let has_each = usize::try_from(end.saturating_sub(*first)) == Ok(codes.len());
            if !(has_each || codes.len() == 1) || !codes.iter().all(is_allowed) {
                return Err(Refusal::InvalidRequest);
            }
            lowest = end;
        }
        Ok(())
    }

    /// Returns the verdicts on the offsets from `start` on. The batch must have passed [`check`](Self::check).
    pub(super) fn verdicts(&self, start: Offset) -> impl Iterator<Item = (Range<Offset>, AckType)> {
        let from = self.first.max(start);
        let end = self.last.saturating_add(1);
        let is_uniform = self.codes.len() == 1;
        let skipped = if is_uniform { 0 } else { usize::try_from(from.saturating_sub(self.first)).unwrap_or(0) };
        (from..end).zip(self.codes.iter().skip(skipped)).filter_map(move |(offset, code)| {
            Some((offset..if is_uniform { end } else { offset.saturating_add(1) }, AckType::from_code(*code)?))
        })
    }
}
