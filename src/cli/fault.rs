//! `oncelog fault`: faults on demand, asked for at `/v1/faults…`.

use std::time::Duration;

use clap::{Args, Subcommand};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::table::{escape, table, time};
use super::{Credentials, values};
use crate::config::HostPort;
use crate::http::admin_client::{AdminPort, AdminRequest, AdminResponse, RESPONSE_TIMEOUT, call_admin};
use crate::http::faults::{FaultResponse, FaultView};
use crate::http::v1::{Page, Problem};

/// Which fault a broker is asked for.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Fault {
    /// What is wanted; the list if nothing is said.
    #[command(subcommand)]
    pub wish: Option<FaultCommand>,
    /// The broker's admin port; admin.bind if it is not given
    #[arg(long, value_name = "HOST:PORT", global = true, allow_hyphen_values = true, value_parser = values::admin)]
    pub admin: Option<HostPort>,
    /// Print what the broker answers
    #[arg(long, global = true)]
    pub json: bool,
    /// TLS and authentication.
    #[command(flatten)]
    pub credentials: Credentials,
}

/// A fault, or what is to become of those there are.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum FaultCommand {
    /// List the faults that wait or last (when nothing is said)
    List,
    /// End an id's open transaction as if its timeout had passed
    Timeout {
        /// The transactional id
        #[arg(value_name = "TRANSACTIONAL_ID")]
        id: String,
    },
    /// Fence the producer that has an id
    Fence {
        /// The transactional id
        #[arg(value_name = "TRANSACTIONAL_ID")]
        id: String,
    },
    /// Hold back the markers of the next commit
    HoldMarkers {
        /// Of this id's next commit; of anybody's if it is not given
        #[arg(long, value_name = "ID")]
        transactional_id: Option<String>,
        /// For so long; until they are released if it is not given
        #[arg(long, value_name = "N")]
        for_ms: Option<u64>,
    },
    /// Carry out a request and lose its answer
    LoseAnswer {
        /// EndTxn or Produce
        api: String,
        /// Which requests.
        #[command(flatten)]
        whose: RequestFilter,
    },
    /// Answer requests with an error, and do not carry them out
    Error {
        /// Kafka's name of the request, such as Produce
        api: String,
        /// Kafka's name or number of the error, such as NOT_ENOUGH_REPLICAS
        #[arg(allow_negative_numbers = true)]
        error: String,
        /// Which requests.
        #[command(flatten)]
        whose: RequestFilter,
    },
    /// Refuse records and new topics as on a full disk
    DiskFull {
        /// For so long; until it is lifted if it is not given
        #[arg(long, value_name = "N")]
        for_ms: Option<u64>,
    },
    /// Empty the broker: topics, records, groups, offsets, transactions
    Reset,
    /// End a fault, or all of them
    Lift {
        /// Its number; all if it is not given
        number: Option<u64>,
    },
}

/// Whose requests a fault meets, and how many.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct RequestFilter {
    /// Those that name this transactional id
    #[arg(long, value_name = "ID")]
    pub transactional_id: Option<String>,
    /// Those of clients with this client.id
    #[arg(long, value_name = "ID")]
    pub client_id: Option<String>,
    /// So many; one if it is not given
    #[arg(long, value_name = "N")]
    pub count: Option<u64>,
}

/// How long a fault may take to be carried out: as long as the broker waits for markers, and a little.
const ACTION_TIMEOUT: Duration = Duration::from_secs(25);

/// Asks the broker whose admin port is given; `operator` stands in its log. Gives what is to be printed.
///
/// # Errors
/// What went wrong, in one sentence.
pub fn run(fault: &Fault, admin: &AdminPort, operator: &str) -> Result<String, String> {
    let path = fault.wish.as_ref().and_then(FaultCommand::path);
    let (request, patience) = match &path {
        Some(path) => (AdminRequest { method: "POST", path, operator: Some(operator) }, ACTION_TIMEOUT),
        None => (AdminRequest { method: "GET", path: "/v1/faults", operator: None }, RESPONSE_TIMEOUT),
    };
    let AdminResponse { status, body } = call_admin(admin, &request, patience).map_err(|why| why.to_string())?;
    if status != 200 {
        let problem = serde_json::from_str::<Problem>(&body).map(|problem| problem.error);
        return Err(problem.unwrap_or_else(|_| format!("the broker answered {status}: {}", body.trim_end())));
    }
    if fault.json {
        return Ok(body);
    }
    let unclear = |error: serde_json::Error| format!("the broker's answer is not understood: {error}");
    if path.is_none() {
        return serde_json::from_str(&body).map(|page| list(&page)).map_err(unclear);
    }
    serde_json::from_str(&body).map(|done| summary(&done)).map_err(unclear)
}

impl FaultCommand {
    /// Where it is asked for; `None` for the list.
    pub(super) fn path(&self) -> Option<String> {
        let number = |number: &Option<u64>| number.map(|number| number.to_string());
        let of = |whose: &RequestFilter| {
            let RequestFilter { transactional_id, client_id, count } = whose.clone();
            [("transactional_id", transactional_id), ("client_id", client_id), ("count", number(&count))]
        };
        let (name, parameters) = match self {
            Self::List => return None,
            Self::Timeout { id } => ("timeout", vec![("transactional_id", Some(id.clone()))]),
            Self::Fence { id } => ("fence", vec![("transactional_id", Some(id.clone()))]),
            Self::HoldMarkers { transactional_id, for_ms } => {
                ("hold-markers", vec![("transactional_id", transactional_id.clone()), ("for_ms", number(for_ms))])
            }
            Self::LoseAnswer { api, whose } => {
                ("lose-answer", [("api", Some(api.clone()))].into_iter().chain(of(whose)).collect())
            }
            Self::Error { api, error, whose } => {
                let what = [("api", Some(api.clone())), ("error", Some(error.clone()))];
                ("error", what.into_iter().chain(of(whose)).collect())
            }
            Self::DiskFull { for_ms } => ("disk-full", vec![("for_ms", number(for_ms))]),
            Self::Reset => ("reset", Vec::new()),
            Self::Lift { number: which } => ("lift", vec![("number", number(which))]),
        };
        let said = parameters.into_iter().filter_map(|(name, value)| {
            let value = value?;
            Some(format!("{name}={}", utf8_percent_encode(&value, NON_ALPHANUMERIC)))
        });
        let query = said.collect::<Vec<_>>().join("&");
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
        FaultResponse::Lifted(page) => format!("{} lifted\n", page.total),
        FaultResponse::Emptied(emptied) => format!(
            "empty after {:.1} ms: {} topics, {} groups and {} open transactions are gone\n",
            emptied.took_ms, emptied.topics, emptied.groups, emptied.open_transactions
        ),
    }
}

fn list(page: &Page<FaultView>) -> String {
    if page.total == 0 {
        return "no fault waits or lasts\n".to_owned();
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
