//! `oncelog log-level`: shows a broker's log level, or changes it for a limited time.

use std::time::Duration;

use clap::Args;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use oncelog_admin_api::client::{AdminEndpoint, AdminError, AdminRequest, RESPONSE_TIMEOUT, call_admin, parse_body};
use oncelog_admin_api::{LOG_LEVEL_PATH, LogLevelView};
use oncelog_cluster::timestamp;
use oncelog_config::HostPort;

use super::{Credentials, values};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct LogLevel {
    /// The new level, such as debug or info,oncelog_runtime=debug (default: show the current level)
    pub level: Option<String>,
    /// Return to log.level after this time, at most 24h (default: 15m)
    #[arg(long = "for", value_name = "DURATION", requires = "level", value_parser = values::seconds)]
    pub duration: Option<Duration>,
    /// The broker's admin port (default: admin.bind)
    #[arg(long, value_name = "HOST:PORT", allow_hyphen_values = true, value_parser = values::admin)]
    pub admin: Option<HostPort>,
    #[command(flatten)]
    pub credentials: Credentials,
}

pub(crate) fn run(args: &LogLevel, port: &AdminEndpoint, operator: &str) -> Result<String, String> {
    let mut path = LOG_LEVEL_PATH.to_owned();
    if let Some(level) = &args.level {
        path += &format!("?level={}", utf8_percent_encode(level, NON_ALPHANUMERIC));
    }
    if let Some(duration) = args.duration {
        path += &format!("&duration_ms={}", duration.as_millis());
    }
    let method = if args.level.is_some() { "POST" } else { "GET" };
    let response = call_admin(port, &AdminRequest { method, path: &path, operator: Some(operator) }, RESPONSE_TIMEOUT);
    let LogLevelView { level, configured, until_unix_ms } =
        parse_body(&response.map_err(AdminError::with_advice)?.success()?)?;
    Ok(match until_unix_ms {
        Some(until_ms) => format!("The log level is {level} until {}, and then {configured}.\n", timestamp(until_ms)),
        None => format!("The log level is {level}.\n"),
    })
}
