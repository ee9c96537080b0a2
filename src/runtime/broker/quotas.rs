//! The [`Broker`] methods that change quotas and subscriptions.

use oncelog_engine::Refusal;
use oncelog_engine::quota::{QuotaChange, QuotaError};

use crate::audit::ChangeAuthor;
use crate::broker::{Broker, expect_reply};
use crate::messages::AccessChange;
use crate::messages::Reply;

impl Broker {
    /// Applies or only validates the entries in one commit, and returns a result for each. It waits and fails like the
    /// changes in `access.rs`.
    pub async fn alter_quotas(
        &self,
        by: &ChangeAuthor,
        changes: Vec<QuotaChange>,
        validate_only: bool,
    ) -> Result<Vec<Result<(), QuotaError>>, Refusal> {
        expect_reply!(
            Reply::QuotasAltered,
            self.change_access(by, AccessChange::AlterQuotas { changes, validate_only }).await?
        )
    }
}
