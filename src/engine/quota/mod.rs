//! Quotas on the bytes that clients produce and fetch.
//!
//! [`Quotas`] is what operators have set, and part of the published access snapshot. `requests` validates
//! AlterClientQuotas and DescribeClientQuotas, and `usage` measures clients against their quotas.

mod requests;
mod usage;

use std::fmt;
use std::sync::Arc;

pub use requests::{EntityFilter, QuotaChange, QuotaError};
pub use usage::QuotaUsage;

use crate::counts::without;
use crate::shared_map::SharedMap;

/// The most entities that can have quotas.
pub(crate) const MAX_ENTITIES: usize = 10_000;

/// What a quota limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QuotaDirection {
    Produce,
    Fetch,
}

impl QuotaDirection {
    pub const ALL: [Self; 2] = [Self::Produce, Self::Fetch];

    /// Returns Kafka's name of the quota.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Fetch => "consumer_byte_rate",
        }
    }
}

/// What an entity says about the user, or about the client id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntityName<S = Arc<str>> {
    /// Nothing. Clients that differ only in this respect share the quota.
    Absent,
    /// Any name that has no quota of its own.
    Default,
    Exactly(S),
}

impl EntityName {
    fn borrowed(&self) -> EntityName<&str> {
        match self {
            Self::Absent => EntityName::Absent,
            Self::Default => EntityName::Default,
            Self::Exactly(name) => EntityName::Exactly(name),
        }
    }
}

/// Whom a quota is for. At least one part is not `Absent`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaEntity {
    pub user: EntityName,
    pub client_id: EntityName,
}

impl QuotaEntity {
    /// Estimates the memory of its quotas.
    pub fn bytes(&self) -> usize {
        self.parts().map(|(_, name)| name.map_or(0, str::len).saturating_mul(2)).fold(256, usize::saturating_add)
    }

    /// Returns the type and name of each part, as Kafka's messages list them. A default has no name.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, Option<&str>)> {
        let parts = [(requests::USER, &self.user), (requests::CLIENT_ID, &self.client_id)];
        parts.into_iter().filter_map(|(kind, name)| match name.borrowed() {
            EntityName::Absent => None,
            EntityName::Default => Some((kind, None)),
            EntityName::Exactly(name) => Some((kind, Some(name))),
        })
    }
}

/// Names are escaped, so the text is safe to log.
impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |(kind, name): (&str, Option<&str>)| match name {
            Some(name) => format!("{kind} {name:?}"),
            None => format!("the default {kind}"),
        };
        f.write_str(&self.parts().map(part).collect::<Vec<_>>().join(" with "))
    }
}

/// The quotas of one entity in bytes per second. A rate is positive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct QuotaRates {
    pub produce: Option<i64>,
    pub fetch: Option<i64>,
}

impl QuotaRates {
    pub const fn of(self, direction: QuotaDirection) -> Option<i64> {
        match direction {
            QuotaDirection::Produce => self.produce,
            QuotaDirection::Fetch => self.fetch,
        }
    }

    const fn with(self, direction: QuotaDirection, rate: Option<i64>) -> Self {
        match direction {
            QuotaDirection::Produce => Self { produce: rate, ..self },
            QuotaDirection::Fetch => Self { fetch: rate, ..self },
        }
    }

    /// Returns Kafka's name and the value of each quota that is set.
    pub fn values(self) -> impl Iterator<Item = (&'static str, i64)> {
        QuotaDirection::ALL.into_iter().filter_map(move |direction| Some((direction.key(), self.of(direction)?)))
    }
}

/// The quota that applies to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppliedQuota<'a> {
    pub bytes_per_second: i64,
    /// The user and the client id, each if the quota's entity has that part. Clients with equal values share the rate.
    pub shared_by: (Option<&'a str>, Option<&'a str>),
}

/// A snapshot of all quotas. Every entity in it has at least one rate.
#[derive(Debug, Clone, Default)]
pub struct Quotas {
    rates: SharedMap<QuotaEntity, QuotaRates>,
    /// The sum of [`QuotaEntity::bytes`].
    bytes: usize,
}

impl Quotas {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn iter(&self) -> impl Iterator<Item = (&QuotaEntity, &QuotaRates)> {
        self.rates.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    pub fn rates(&self, entity: &QuotaEntity) -> QuotaRates {
        self.rates.get(entity).copied().unwrap_or_default()
    }

    /// Finds the most specific quota for a client. Each direction is looked up on its own.
    pub fn applied<'a>(
        &self,
        direction: QuotaDirection,
        user: &'a str,
        client_id: &'a str,
    ) -> Option<AppliedQuota<'a>> {
        let by_precedence = |name| [EntityName::Exactly(name), EntityName::Default, EntityName::Absent].into_iter();
        let mut candidates = by_precedence(user).flat_map(|user| by_precedence(client_id).map(move |id| (user, id)));
        candidates.find_map(|wanted @ (by_user, by_client)| {
            let order = |entity: &QuotaEntity| (entity.user.borrowed(), entity.client_id.borrowed()).cmp(&wanted);
            let (_, rates) = self.rates.equal_range(order).next()?;
            let bytes_per_second = rates.of(direction)?;
            let shared_by = (
                (by_user != EntityName::Absent).then_some(user),
                (by_client != EntityName::Absent).then_some(client_id),
            );
            Some(AppliedQuota { bytes_per_second, shared_by })
        })
    }

    pub(super) fn len(&self) -> usize {
        self.rates.len()
    }

    pub(super) fn set(&mut self, entity: QuotaEntity, rates: QuotaRates) {
        let [before, after] = [self.rates.contains_key(&entity), rates != QuotaRates::default()]
            .map(|exists| if exists { entity.bytes() } else { 0 });
        self.bytes = without(self.bytes, before).saturating_add(after);
        if rates == QuotaRates::default() {
            self.rates.remove(&entity);
        } else {
            self.rates.insert(entity, rates);
        }
    }
}

#[cfg(test)]
mod tests;
