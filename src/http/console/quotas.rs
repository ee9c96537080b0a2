//! Lists and changes the quotas of users and client ids.

use oncelog_admin_api::{DEFAULT_LIMIT, ListPage, MAX_LIMIT};
use oncelog_config::units::byte_rate;
use serde::Deserialize;
use serde_json::json;

use oncelog_engine::SortedMap;
use oncelog_engine::access::Operation;
use oncelog_engine::quota::{QuotaChange, QuotaEntity, QuotaRates};
use oncelog_runtime::audit::ChangeAuthor;

use super::topic_changes::{Settings, written};
use super::{ApiError, ApiResult, Console};
use crate::routes::{Audit, CONSOLE, HttpRoute, change, read};

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE.get("/v1/quotas", |console, caller, _, given| {
        let limit = given.bounded("limit", DEFAULT_LIMIT, MAX_LIMIT)?;
        let list = async move { console.blocking(move |console| console.list_quotas(limit)).await? };
        read(caller.needs_on_cluster(Operation::DescribeConfigs), list)
    }),
    CONSOLE.on("PATCH", "/v1/quotas", |console, caller, _, sent| {
        let quota: Quota = sent.json()?;
        let whose =
            quota.entity.iter().map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or("<default>")));
        let audit =
            Audit::of_refusal("change quota", &whose.collect::<Vec<_>>().join(", ")).details(&written(&quota.rates));
        change(audit, caller.needs_on_cluster(Operation::AlterConfigs), console.change_quota(quota, sent.author))
    }),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Quota {
    /// `user`, `client-id` or both. A name of `null` stands for the default.
    entity: SortedMap<String, Option<String>>,
    rates: Settings,
}

impl Console {
    fn list_quotas(&self, limit: usize) -> ApiResult {
        let access = self.broker.access();
        let item = |(entity, rates): (&QuotaEntity, &QuotaRates)| {
            let entity: SortedMap<_, _> = entity.parts().collect();
            let rates: SortedMap<_, _> = rates.values().collect();
            json!({ "entity": entity, "rates": rates })
        };
        self.reply(ListPage {
            total: access.quotas.iter().count(),
            items: access.quotas.iter().take(limit).map(item).collect(),
        })
    }

    #[expect(clippy::cast_precision_loss, reason = "Kafka's protocol has rates as doubles too")]
    async fn change_quota(&self, Quota { entity, rates }: Quota, by: &ChangeAuthor) -> ApiResult {
        let mut operations = Vec::new();
        for (key, text) in rates {
            let wrong = || ApiError::invalid(format!("{key} is {text:?}: write bytes per second, such as 10MiB."));
            let rate = (!text.trim().is_empty()).then(|| byte_rate(&text).ok_or_else(wrong)).transpose()?;
            operations.push((key, rate.map(|rate| rate as f64)));
        }
        let change = QuotaChange { entity: entity.into_iter().collect(), operations };
        let results = self.broker.alter_quotas(by, vec![change], false).await?;
        results.into_iter().try_for_each(|result| result.map_err(super::access::refused))?;
        self.done()
    }
}
