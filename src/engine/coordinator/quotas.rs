//! Changes of quotas, and the rows that store them.

use super::CoordinatorState;
use super::rows::{RowKey, RowValue};
use crate::quota::{MAX_ENTITIES, QuotaChange, QuotaEntity, QuotaError, QuotaRates};
use crate::{Refusal, SortedMap};

#[derive(Debug)]
pub struct ChangedQuota {
    pub entity: QuotaEntity,
    pub before: QuotaRates,
    pub after: QuotaRates,
}

/// The result of one entry, which is `None` if nothing changed.
type AlteredQuota = Result<Option<ChangedQuota>, QuotaError>;

impl CoordinatorState {
    /// Applies or only validates the entries of AlterClientQuotas, each on its own.
    pub fn alter_quotas(&mut self, changes: &[QuotaChange], validate_only: bool) -> Vec<AlteredQuota> {
        let entities: Vec<_> = changes.iter().map(QuotaChange::entity).collect();
        let mut is_repeated = SortedMap::new();
        for entity in entities.iter().flatten().flatten() {
            is_repeated.entry(entity.clone()).and_modify(|is_repeated| *is_repeated = true).or_insert(false);
        }
        let results = changes.iter().zip(entities).map(|(change, entity)| match entity? {
            None => change.applied_to(QuotaRates::default(), true).map(|_| None),
            Some(entity) if is_repeated.get(&entity) == Some(&true) => {
                Err((Refusal::InvalidRequest, "Each entity must appear at most once.".to_owned()))
            }
            Some(entity) => self.alter_quota(entity, change, validate_only),
        });
        results.collect()
    }

    fn alter_quota(&mut self, entity: QuotaEntity, change: &QuotaChange, validate_only: bool) -> AlteredQuota {
        let quotas = &self.access().quotas;
        let none = QuotaRates::default();
        let before = quotas.rates(&entity);
        let rates = change.applied_to(before, false)?;
        if before == none && rates != none && quotas.len() >= MAX_ENTITIES {
            let message = format!("The limit of {MAX_ENTITIES} entities with quotas is reached; use a default.");
            return Err((Refusal::PolicyViolation, message));
        }
        if before == none && rates != none {
            self.admit_access(entity.bytes(), &entity.to_string())?;
        }
        if validate_only || rates == before {
            return Ok(None);
        }
        self.rows.put(RowKey::Quota(entity.clone()), (rates != none).then_some(RowValue::Quota(rates)));
        self.access_mut().quotas.set(entity.clone(), rates);
        Ok(Some(ChangedQuota { entity, before, after: rates }))
    }
}
