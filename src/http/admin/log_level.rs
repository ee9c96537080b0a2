//! `/v1/log-level` shows and changes the log level of the broker that is asked, even while it follows or waits.

use oncelog_admin_api::{LOG_LEVEL_PATH, LogLevelView};
use oncelog_broker::telemetry::{LevelError, LogLevel};
use oncelog_engine::access::Operation;

use crate::ApiError;
use crate::ApiResult;
use crate::caller::Requester;
use crate::query::Query;
use crate::routes::{ADMIN, Audit, HttpRoute, Sent, Site, bounded, change};

const DEFAULT_DURATION_MS: i64 = 900_000;

/// Kafka asks for the same rights for its loggers.
pub(super) const ROUTES: &[HttpRoute] = &[
    ADMIN.get(LOG_LEVEL_PATH, |site, caller, _, _| {
        bounded(caller.needs_on_cluster(Operation::DescribeConfigs), async { show(site) })
    }),
    ADMIN.post(LOG_LEVEL_PATH, |site, caller, _, sent| {
        let audit = Audit::new("change log level", "").only_if_denied();
        change(audit, caller.needs_on_cluster(Operation::AlterConfigs), set(site, sent))
    }),
];

fn log_level() -> Result<&'static LogLevel, ApiError> {
    LogLevel::of_process().ok_or_else(|| ApiError::conflict("this broker writes no log"))
}

fn show(site: &Site) -> ApiResult {
    let log_level = log_level()?;
    let configured = log_level.configured.clone();
    site.reply(match log_level.temporary() {
        Some(temporary) => {
            LogLevelView { level: temporary.level, configured, until_unix_ms: Some(temporary.until_wall_ms) }
        }
        None => LogLevelView { level: configured.clone(), configured, until_unix_ms: None },
    })
}

fn parameters(mut query: Query<'_>) -> Result<(String, i64), String> {
    let level = query.take("level")?.ok_or("the parameter level is missing")?;
    let duration_ms = match query.take("duration_ms")? {
        Some(text) => text.parse().map_err(|_| format!("duration_ms={text} is not a number"))?,
        None => DEFAULT_DURATION_MS,
    };
    match query.0.first() {
        Some(unknown) => Err(format!("{} is not a parameter here: there are only level and duration_ms", unknown.name)),
        None => Ok((level, duration_ms)),
    }
}

async fn set(site: &Site, sent: Sent<'_>) -> ApiResult {
    let Requester { operator, address } = sent.requester;
    let (level, duration_ms) = parameters(sent.query()?).map_err(ApiError::invalid)?;
    log_level()?.change(&level, duration_ms).map_err(|error| match error {
        LevelError::Level | LevelError::Duration | LevelError::Directive(_) => ApiError::invalid(error.to_string()),
        LevelError::Timer(_) | LevelError::Reload(_) => ApiError::unavailable(error.to_string()),
    })?;
    // A JSON line has a field `level` of its own.
    tracing::warn!(target: "oncelog::audit", log_level = level, duration_ms, operator, address, "log level changed");
    show(site)
}
