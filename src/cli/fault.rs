//! `oncelog fault`: injects faults through `/v1/faults`.

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use oncelog_admin_api::ListPage;
use oncelog_admin_api::ProbeReport;
use oncelog_admin_api::client::{AdminEndpoint, AdminRequest, RESPONSE_TIMEOUT, call_admin, parse_body};
use oncelog_admin_api::{FaultResponse, FaultView};
use oncelog_config::HostPort;

use super::table::{escape, table, time, warn};
use super::{Credentials, values};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Fault {
    #[command(subcommand)]
    pub subcommand: Option<FaultCommand>,
    /// The broker's admin port (default: admin.bind)
    #[arg(long, value_name = "HOST:PORT", global = true, allow_hyphen_values = true, value_parser = values::admin)]
    pub admin: Option<HostPort>,
    /// Print the broker's JSON response
    #[arg(long, short = 'J', global = true)]
    pub json: bool,
    #[command(flatten)]
    pub credentials: Credentials,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub(crate) enum FaultCommand {
    /// List pending and active faults (default)
    List,
    /// Abort an open transaction as if it had timed out
    Timeout {
        /// The transactional id
        #[arg(value_name = "TRANSACTIONAL_ID")]
        id: String,
    },
    /// Fence the current producer of a transactional id
    Fence {
        /// The transactional id
        #[arg(value_name = "TRANSACTIONAL_ID")]
        id: String,
    },
    /// Delay the markers of the next commit
    HoldMarkers {
        /// Match only this transactional id (default: any)
        #[arg(long, value_name = "ID")]
        transactional_id: Option<String>,
        /// Delay the markers for N milliseconds, or a duration such as 5s (default: until the fault is lifted or
        /// expires)
        #[arg(long, alias = "for", value_name = "N", value_parser = values::milliseconds)]
        for_ms: Option<u64>,
    },
    /// Execute a request but drop its response
    LoseAnswer {
        /// The Kafka API whose response is dropped: EndTxn or Produce
        api: String,
        #[command(flatten)]
        filter: RequestFilter,
    },
    /// Fail requests with an error code instead of executing them
    Error {
        /// The Kafka API name, such as Produce
        api: String,
        /// The Kafka error name or code, such as NOT_ENOUGH_REPLICAS
        #[arg(allow_negative_numbers = true)]
        error: String,
        #[command(flatten)]
        filter: RequestFilter,
    },
    /// Reject records and new topics as if the disk were full
    DiskFull {
        /// Reject writes for N milliseconds, or a duration such as 5s (default: until the fault is lifted or expires)
        #[arg(long, alias = "for", value_name = "N", value_parser = values::milliseconds)]
        for_ms: Option<u64>,
    },
    /// Fail the writes of commit and abort markers as if the disk were full
    FailMarkers {
        /// Fail the writes for N milliseconds, or a duration such as 5s (default: until the fault is lifted or expires)
        #[arg(long, alias = "for", value_name = "N", value_parser = values::milliseconds)]
        for_ms: Option<u64>,
    },
    /// Make each group abort one transaction, to check that its application repeats the aborted work
    Probe {
        /// Leave this group alone; may be repeated
        #[arg(long = "exempt-group", value_name = "GROUP")]
        exempt_groups: Vec<String>,
    },
    /// Print what the probe has found, and fail if an application can lose input or no group was probed
    Verdicts {
        /// Pass although no group was probed, for tests that send no offsets in a transaction
        #[arg(long)]
        allow_untested: bool,
    },
    /// Delete all topics, records, groups, offsets and transactions
    Reset,
    /// End one fault, or all faults
    Lift {
        /// The fault's number, as `fault list` shows it (default: all faults)
        number: Option<u64>,
    },
}

/// Selects the requests that a fault applies to.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct RequestFilter {
    /// Match only requests with this transactional id
    #[arg(long, value_name = "ID")]
    pub transactional_id: Option<String>,
    /// Match only requests with this client.id
    #[arg(long, value_name = "ID")]
    pub client_id: Option<String>,
    /// The number of requests to affect (default: 1)
    #[arg(long, value_name = "N")]
    pub count: Option<u64>,
}

/// Slightly longer than the broker waits for markers.
const ACTION_TIMEOUT: Duration = Duration::from_secs(25);

/// Runs the command and returns its output. The broker logs `operator` as the requester.
pub(crate) fn run(fault: &Fault, admin: &AdminEndpoint, operator: &str) -> Result<String, String> {
    let path = fault.subcommand.as_ref().and_then(FaultCommand::path);
    let (request, timeout) = match &path {
        Some(path) => (AdminRequest { method: "POST", path, operator: Some(operator) }, ACTION_TIMEOUT),
        None => (AdminRequest { method: "GET", path: "/v1/faults", operator: None }, RESPONSE_TIMEOUT),
    };
    let body = call_admin(admin, &request, timeout).map_err(|why| why.to_string())?.success()?;
    if fault.json {
        return Ok(body);
    }
    Ok(if path.is_none() { list(&parse_body(&body)?) } else { summary(&parse_body(&body)?) })
}

/// Returns the output of `fault verdicts`, and its exit code.
pub(crate) fn verdicts(
    fault: &Fault,
    allow_untested: bool,
    admin: &AdminEndpoint,
) -> Result<(String, ExitCode), String> {
    let request = AdminRequest { method: "GET", path: "/v1/faults/probe", operator: None };
    let body = call_admin(admin, &request, ACTION_TIMEOUT).map_err(|why| why.to_string())?.success()?;
    let report: ProbeReport = parse_body(&body)?;
    let output = if fault.json { body } else { report.lines().into_iter().map(|line| escape(line) + "\n").collect() };
    let has_shown_nothing = !allow_untested && !report.has_probed();
    if has_shown_nothing {
        warn(super::run::NOTHING_PROBED);
    }
    Ok((output, if report.failed || has_shown_nothing { ExitCode::FAILURE } else { ExitCode::SUCCESS }))
}

impl FaultCommand {
    /// Returns the path and query to POST to, or `None` for a command that changes nothing.
    pub(super) fn path(&self) -> Option<String> {
        let number = |number: &Option<u64>| number.map(|number| number.to_string());
        let of = |filter: &RequestFilter| {
            let RequestFilter { transactional_id, client_id, count } = filter.clone();
            [("transactional_id", transactional_id), ("client_id", client_id), ("count", number(&count))]
        };
        let (name, parameters) = match self {
            Self::List | Self::Verdicts { .. } => return None,
            Self::Probe { exempt_groups } => {
                ("probe", exempt_groups.iter().map(|group| ("exempt_group", Some(group.clone()))).collect())
            }
            Self::Timeout { id } => ("timeout", vec![("transactional_id", Some(id.clone()))]),
            Self::Fence { id } => ("fence", vec![("transactional_id", Some(id.clone()))]),
            Self::HoldMarkers { transactional_id, for_ms } => {
                ("hold-markers", vec![("transactional_id", transactional_id.clone()), ("for_ms", number(for_ms))])
            }
            Self::LoseAnswer { api, filter } => {
                ("lose-answer", [("api", Some(api.clone()))].into_iter().chain(of(filter)).collect())
            }
            Self::Error { api, error, filter } => {
                let what = [("api", Some(api.clone())), ("error", Some(error.clone()))];
                ("error", what.into_iter().chain(of(filter)).collect())
            }
            Self::DiskFull { for_ms } => ("disk-full", vec![("for_ms", number(for_ms))]),
            Self::FailMarkers { for_ms } => ("fail-markers", vec![("for_ms", number(for_ms))]),
            Self::Reset => ("reset", Vec::new()),
            Self::Lift { number: which } => ("lift", vec![("number", number(which))]),
        };
        let pairs = parameters.into_iter().filter_map(|(name, value)| {
            let value = value?;
            Some(format!("{name}={}", utf8_percent_encode(&value, NON_ALPHANUMERIC)))
        });
        let query = pairs.collect::<Vec<_>>().join("&");
        Some(format!("/v1/faults/{name}{}{query}", if query.is_empty() { "" } else { "?" }))
    }
}

fn summary(done: &FaultResponse) -> String {
    match done {
        FaultResponse::Acted(acted) => {
            let txn = &acted.transaction;
            format!("{}: {}, and its producer is fenced\n", escape(&txn.transactional_id), txn.state)
        }
        FaultResponse::Added(fault) => {
            let FaultView { number, fault, ends_in_ms, .. } = fault;
            format!("{fault} is number {number}; it ends in {} at the latest\n", time(Some(*ends_in_ms)))
        }
        FaultResponse::Armed(_) => "the probe is armed; run the tests, and then `oncelog fault verdicts`\n".to_owned(),
        FaultResponse::Lifted(page) => format!("{} lifted\n", page.total),
        FaultResponse::Emptied(emptied) => format!(
            "empty after {:.1} ms: {} topics, {} groups and {} open transactions are gone\n",
            emptied.took_ms, emptied.topics, emptied.groups, emptied.open_transactions
        ),
    }
}

fn list(page: &ListPage<FaultView>) -> String {
    if page.total == 0 {
        return "there are no active faults\n".to_owned();
    }
    let head = ["NUMBER", "FAULT", "API", "ERROR", "TRANSACTIONAL ID", "CLIENT ID", "LEFT", "ENDS IN", "ASKED BY"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    let or_any = |text: &Option<String>| text.as_deref().map_or_else(|| "(any)".to_owned(), escape);
    rows.extend(page.items.iter().map(|fault| {
        vec![
            fault.number.to_string(),
            fault.fault.clone(),
            fault.api.clone().unwrap_or_else(|| "-".to_owned()),
            fault.error.clone().unwrap_or_else(|| "-".to_owned()),
            or_any(&fault.transactional_id),
            or_any(&fault.client_id),
            fault.left.to_string(),
            time(Some(fault.ends_in_ms)),
            escape(&fault.operator),
        ]
    }));
    table(&rows)
}
