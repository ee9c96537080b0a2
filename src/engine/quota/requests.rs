//! Validates the entries of AlterClientQuotas and the filter of DescribeClientQuotas.

use super::{EntityName, QuotaDirection, QuotaEntity, QuotaRates};
use crate::{Refusal, SortedMap, SortedSet};

pub(super) const USER: &str = "user";
pub(super) const CLIENT_ID: &str = "client-id";
const IP: &str = "ip";

/// The longest user name or client id that a quota can name.
const MAX_NAME_BYTES: usize = 1_024;

/// Kafka's other quotas for users and client ids.
const NOT_ENFORCED: [&str; 2] = ["request_percentage", "controller_mutation_rate"];
/// Kafka's only quota for addresses, which is not enforced either.
const IP_KEY: &str = "connection_creation_rate";

/// An error code and its message.
pub type QuotaError = (Refusal, String);

/// One entry of AlterClientQuotas, not yet validated.
#[derive(Debug, Clone, PartialEq)]
pub struct QuotaChange {
    /// The type and name of each part. A default has no name.
    pub entity: Vec<(String, Option<String>)>,
    /// The key and value of each operation. A removal has no value.
    pub operations: Vec<(String, Option<f64>)>,
}

impl QuotaChange {
    /// Returns whom the entry is for, or `None` for an address, which never has a quota.
    pub fn entity(&self) -> Result<Option<QuotaEntity>, QuotaError> {
        let parts: SortedMap<&str, Option<&str>> =
            self.entity.iter().map(|(kind, name)| (kind.as_str(), name.as_deref())).collect();
        let is_address = parts.keys().eq([&IP]);
        let is_client = !parts.is_empty() && parts.keys().all(|kind| [USER, CLIENT_ID].contains(kind));
        if parts.len() < self.entity.len() || !(is_address || is_client) {
            return Err(invalid("A quota is for a user, a client-id, both, or an ip."));
        }
        if parts.values().flatten().any(|name| name.is_empty() || name.len() > MAX_NAME_BYTES) {
            return Err(invalid(format!("The name of an entity must have 1 to {MAX_NAME_BYTES} bytes.")));
        }
        let name = |kind| match parts.get(kind) {
            None => EntityName::Absent,
            Some(None) => EntityName::Default,
            Some(Some(name)) => EntityName::Exactly((*name).into()),
        };
        Ok(is_client.then(|| QuotaEntity { user: name(USER), client_id: name(CLIENT_ID) }))
    }

    /// Applies all operations or none. Removing a quota that is not set succeeds, whatever its key.
    pub fn applied_to(&self, mut rates: QuotaRates, is_address: bool) -> Result<QuotaRates, QuotaError> {
        let mut keys = SortedSet::new();
        for (key, value) in &self.operations {
            if !keys.insert(key) {
                return Err(invalid(format!("The quota {key:.64} is named twice.")));
            }
            let direction = QuotaDirection::ALL.into_iter().find(|direction| direction.key() == key && !is_address);
            match (direction, value) {
                (Some(direction), value) => rates = rates.with(direction, value.map(|v| rate(key, v)).transpose()?),
                (None, Some(_)) => return Err(not_settable(key, is_address)),
                (None, None) => {}
            }
        }
        Ok(rates)
    }
}

#[expect(clippy::cast_possible_truncation, reason = "the value is whole, and the cast saturates at the upper bound")]
fn rate(key: &str, value: f64) -> Result<i64, QuotaError> {
    if (1.0..=2_f64.powi(63)).contains(&value) && value.fract() == 0.0 {
        return Ok(value as i64);
    }
    Err(invalid(format!("{key} must be a whole number of bytes per second from 1 to {}.", i64::MAX)))
}

/// A quota that would not be enforced is refused, because an operator would rely on it.
fn not_settable(key: &str, is_address: bool) -> QuotaError {
    let known = "Users and client ids can have producer_byte_rate and consumer_byte_rate.";
    if if is_address { key == IP_KEY } else { NOT_ENFORCED.contains(&key) } {
        return (
            Refusal::UnsupportedVersion,
            format!("This broker does not enforce {key}, so it cannot be set. {known}"),
        );
    }
    invalid(format!("{key:.64} is not a quota for this entity. {known}"))
}

fn invalid(message: impl Into<String>) -> QuotaError {
    (Refusal::InvalidRequest, message.into())
}

/// What a filter asks of one part of an entity.
#[derive(Debug, Clone, Copy)]
enum Wanted<'a> {
    Exactly(&'a str),
    Default,
    /// A name or the default.
    Present,
}

/// A valid filter of DescribeClientQuotas.
#[derive(Debug)]
pub struct EntityFilter<'a> {
    by_type: SortedMap<&'a str, Wanted<'a>>,
    /// Whether an entity must have no part besides those that the filter names.
    is_strict: bool,
}

impl<'a> EntityFilter<'a> {
    /// Takes the entity type, match type and name of each component.
    pub fn of(
        components: impl IntoIterator<Item = (&'a str, i8, Option<&'a str>)>,
        is_strict: bool,
    ) -> Result<Self, QuotaError> {
        let mut by_type = SortedMap::new();
        for (kind, match_type, name) in components {
            if ![USER, CLIENT_ID, IP].contains(&kind) {
                let refusal = if kind.is_empty() { Refusal::InvalidRequest } else { Refusal::UnsupportedVersion };
                return Err((refusal, "The entity type must be user, client-id or ip.".to_owned()));
            }
            let wanted = match (match_type, name) {
                (0, Some(name)) => Wanted::Exactly(name),
                (1, None) => Wanted::Default,
                (2, None) => Wanted::Present,
                _ => return Err(invalid("An exact match needs a name, and other match types must have none.")),
            };
            if by_type.insert(kind, wanted).is_some() {
                return Err(invalid("A type of entity is named twice."));
            }
        }
        if by_type.contains_key(IP) && by_type.len() > 1 {
            return Err(invalid("A filter for an ip cannot name a user or a client-id too."));
        }
        Ok(Self { by_type, is_strict })
    }

    pub fn matches(&self, entity: &QuotaEntity) -> bool {
        let part_matches = |kind, name: &EntityName| match (self.by_type.get(kind), name.borrowed()) {
            (None, name) => !self.is_strict || name == EntityName::Absent,
            (Some(Wanted::Exactly(wanted)), name) => name == EntityName::Exactly(*wanted),
            (Some(Wanted::Default), name) => name == EntityName::Default,
            (Some(Wanted::Present), name) => name != EntityName::Absent,
        };
        !self.by_type.contains_key(IP) && part_matches(USER, &entity.user) && part_matches(CLIENT_ID, &entity.client_id)
    }
}
