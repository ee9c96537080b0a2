//! Changes of the subscriptions to client metrics, and the rows that store them.

use std::sync::Arc;

use super::CoordinatorState;
use super::rows::{RowKey, RowValue};
use crate::Refusal;
use crate::catalog::{CatalogError, ConfigChange};
use crate::client_metrics::MAX_SUBSCRIPTIONS;

const MAX_NAME_BYTES: usize = 255;

impl CoordinatorState {
    /// Applies or only validates a change. A subscription exists for as long as it has a config.
    pub fn alter_subscription(
        &mut self,
        name: &str,
        change: &ConfigChange,
        validate_only: bool,
    ) -> Result<(), CatalogError> {
        let subscriptions = &self.access().subscriptions;
        let before = subscriptions.get(name);
        let base = match change {
            ConfigChange::Keys(_) => Arc::clone(&before),
            ConfigChange::All(_) => Arc::default(),
        };
        let after = Arc::new(base.altered(change.alterations()?)?);
        if after == before {
            return Ok(());
        }
        if name.len() > MAX_NAME_BYTES {
            let message = format!("The name of a subscription can have at most {MAX_NAME_BYTES} bytes.");
            return Err(CatalogError { refusal: Refusal::InvalidRequest, message });
        }
        if before.is_empty() && subscriptions.names().len() >= MAX_SUBSCRIPTIONS {
            let message = format!("The limit of {MAX_SUBSCRIPTIONS} subscriptions is reached.");
            return Err(CatalogError { refusal: Refusal::PolicyViolation, message });
        }
        if !validate_only {
            let row = (!after.is_empty()).then(|| RowValue::Subscription(Arc::clone(&after)));
            self.rows.put(RowKey::Subscription(name.to_owned()), row);
            self.access_mut().subscriptions.set(name.to_owned(), after);
        }
        Ok(())
    }
}
