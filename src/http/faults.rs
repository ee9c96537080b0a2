//! `/v1/faults…`: faults on demand, to test applications with.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::v1::{ActionReport, Page, decoded};
use crate::api::faults::{LOSABLE, TRANSACTIONAL, can_inject_error};
use crate::engine::{Now, TransactionalId};
use crate::runtime::faults::{ActiveFault, Fault, MAX_FAULT_COUNT, MAX_FAULT_MS, RequestPattern};
use crate::wire::{Api, codes};

/// What is answered where they are not switched on.
pub(super) const OFF: &str = "faults on demand are switched off: start a broker for tests with faults.enabled = true \
                              (ONCELOG_FAULTS__ENABLED=true), and ask there";

/// What somebody wants the broker to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FaultRequest {
    /// End the id's transaction as its timeout would.
    TimeOut(String),
    /// Fence the id's producer.
    Fence(String),
    /// Forget everything.
    Reset,
    /// Meet what comes with this fault, so often and for so long.
    Inject {
        /// The fault.
        fault: Fault,
        /// How often.
        count: u32,
        /// For how long, in milliseconds.
        lasts_ms: i64,
    },
    /// Take away the fault of this number, or all.
    Lift(Option<u64>),
}

/// What came of it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum FaultResponse {
    /// To a transaction.
    Acted(Box<ActionReport>),
    /// A fault waits or lasts.
    Added(FaultView),
    /// These are taken away.
    Lifted(Page<FaultView>),
    /// The broker is empty.
    Emptied(ResetReport),
}

/// How much there was before a reset.
#[derive(Debug, Serialize, Deserialize)]
pub struct ResetReport {
    /// Topics.
    pub topics: usize,
    /// Their partitions.
    pub partitions: usize,
    /// Groups.
    pub groups: usize,
    /// Open transactions.
    pub open_transactions: usize,
    /// How long it took, in milliseconds.
    pub took_ms: f64,
}

/// A fault that waits or lasts.
#[derive(Debug, Serialize, Deserialize)]
pub struct FaultView {
    /// By which it is lifted.
    pub number: u64,
    /// What it is: the name by which it was asked for.
    pub fault: String,
    /// The API whose requests it meets.
    pub api: Option<String>,
    /// The error that they are answered with.
    pub error: Option<String>,
    /// The transactional id that it meets; any if `null`.
    pub transactional_id: Option<String>,
    /// The client that it meets; any if `null`.
    pub client_id: Option<String>,
    /// How often it is still to strike.
    pub left: u32,
    /// When it ends in any case, in milliseconds.
    pub ends_in_ms: i64,
    /// Who asked for it.
    pub operator: String,
}

impl FaultView {
    /// A fault as it is shown now.
    #[must_use]
    pub fn of(active: ActiveFault, now: Now) -> Self {
        let ActiveFault { number, fault, left, until_mono_ms, operator, .. } = active;
        let name = fault.name();
        let (requests, code) = match fault {
            Fault::HoldMarkers { id, .. } => (Err(id), None),
            Fault::LoseAnswer(requests) => (Ok(requests), None),
            Fault::Error(requests, code) => (Ok(requests), Some(code)),
            Fault::DiskFull => (Err(None), None),
        };
        let (api, transactional_id, client_id) = match requests {
            Ok(RequestPattern { api, transactional_id, client_id }) => {
                (Api::from_key(api), transactional_id, client_id)
            }
            Err(id) => (None, id.map(|id| id.to_string()), None),
        };
        Self {
            number,
            fault: name.to_owned(),
            api: api.map(|api| api.name().to_owned()),
            error: code.map(|code| codes::name_of(code).unwrap_or_else(|| code.to_string())),
            transactional_id,
            client_id,
            left,
            ends_in_ms: until_mono_ms.saturating_sub(now.mono_ms).max(0),
            operator,
        }
    }
}

/// Why Produce is not answered with DUPLICATE_SEQUENCE_NUMBER.
const STORED: &str = "DUPLICATE_SEQUENCE_NUMBER is no error to producers: they would report records as delivered that are \
                      not stored. Choose another, such as NOT_ENOUGH_REPLICAS";

const TIMEOUT: &str = "timeout";
const FENCE: &str = "fence";
const HOLD_MARKERS: &str = "hold-markers";
const LOSE_ANSWER: &str = "lose-answer";
const ERROR: &str = "error";
const DISK_FULL: &str = "disk-full";
const RESET: &str = "reset";
const LIFT: &str = "lift";

/// Every name, with the parameters that it takes.
const FAULTS: &[(&str, &[&str])] = &[
    (TIMEOUT, &["transactional_id"]),
    (FENCE, &["transactional_id"]),
    (HOLD_MARKERS, &["transactional_id", "for_ms"]),
    (LOSE_ANSWER, &["api", "transactional_id", "client_id", "count"]),
    (ERROR, &["api", "error", "transactional_id", "client_id", "count"]),
    (DISK_FULL, &["for_ms"]),
    (RESET, &[]),
    (LIFT, &["number"]),
];

impl FaultRequest {
    /// The name by which it was asked for.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::TimeOut(_) => TIMEOUT,
            Self::Fence(_) => FENCE,
            Self::Reset => RESET,
            Self::Inject { fault, .. } => fault.name(),
            Self::Lift(_) => LIFT,
        }
    }

    /// Reads the last piece of an address, and its query.
    ///
    /// # Errors
    /// What is not understood, or is beyond a maximum, and what to say instead.
    pub fn of(name: &str, query: &str) -> Result<Self, String> {
        let Some((_, takes)) = FAULTS.iter().find(|(fault, _)| *fault == name) else {
            let names: Vec<&str> = FAULTS.iter().map(|(fault, _)| *fault).collect();
            return Err(format!("{name} is not a fault: {} are", names.join(", ")));
        };
        let said = Said::of(name, takes, query)?;
        Ok(match name {
            TIMEOUT => Self::TimeOut(said.needed("transactional_id")?),
            FENCE => Self::Fence(said.needed("transactional_id")?),
            RESET => Self::Reset,
            LIFT => Self::Lift(said.number("number", u64::MAX)?),
            HOLD_MARKERS => {
                let id = said.text("transactional_id").map(|id| TransactionalId::from(id.as_str()));
                let fault = Fault::HoldMarkers { id, hold_ms: said.lasts_ms()? };
                Self::Inject { fault, count: 1, lasts_ms: MAX_FAULT_MS }
            }
            DISK_FULL => Self::Inject { fault: Fault::DiskFull, count: 1, lasts_ms: said.lasts_ms()? },
            _ => {
                let requests = said.requests(name)?;
                let fault = if name == ERROR {
                    let code = error(&said.needed("error")?)?;
                    if requests.api == Api::Produce.key() && code == codes::DUPLICATE_SEQUENCE_NUMBER {
                        return Err(STORED.to_owned());
                    }
                    Fault::Error(requests, code)
                } else {
                    Fault::LoseAnswer(requests)
                };
                let count = said.number("count", u64::from(MAX_FAULT_COUNT))?.unwrap_or(1);
                let count = u32::try_from(count).unwrap_or(MAX_FAULT_COUNT);
                Self::Inject { fault, count, lasts_ms: MAX_FAULT_MS }
            }
        })
    }
}

/// The parameters that were given.
struct Said<'a>(&'a str, BTreeMap<&'a str, String>);

impl<'a> Said<'a> {
    fn of(fault: &'a str, takes: &[&str], query: &'a str) -> Result<Self, String> {
        let mut said = BTreeMap::new();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            if !takes.contains(&name) {
                let takes = if takes.is_empty() {
                    "it takes none".to_owned()
                } else {
                    format!("it takes {}", takes.join(", "))
                };
                return Err(format!("{name} is not a parameter of {fault}: {takes}"));
            }
            said.insert(name, decoded(&value.replace('+', " "))?);
        }
        Ok(Self(fault, said))
    }

    fn text(&self, name: &str) -> Option<String> {
        self.1.get(name).filter(|value| !value.is_empty()).cloned()
    }

    fn needed(&self, name: &str) -> Result<String, String> {
        self.text(name).ok_or_else(|| format!("{} needs {name}=…", self.0))
    }

    /// A number from 1 to `most`.
    fn number(&self, name: &str, most: u64) -> Result<Option<u64>, String> {
        let Some(value) = self.text(name) else { return Ok(None) };
        let number = value.parse::<u64>().map_err(|_| format!("{name}={value} is not a number"))?;
        if (1..=most).contains(&number) {
            Ok(Some(number))
        } else {
            Err(format!("{name}={value} is out of range: 1 to {most} can be asked for, so that each fault ends"))
        }
    }

    fn lasts_ms(&self) -> Result<i64, String> {
        let lasts_ms = self.number("for_ms", MAX_FAULT_MS.unsigned_abs())?;
        Ok(lasts_ms.and_then(|ms| i64::try_from(ms).ok()).unwrap_or(MAX_FAULT_MS))
    }

    fn requests(&self, fault: &str) -> Result<RequestPattern, String> {
        let named = self.needed("api")?;
        let is_named = |api: &Api| api.name().eq_ignore_ascii_case(&named) || api.key().to_string() == named;
        let Some(api) = Api::ALL.iter().copied().find(is_named) else {
            return Err(format!("{named} is not an API of this broker: Kafka's names are understood, such as EndTxn"));
        };
        if fault == LOSE_ANSWER && !LOSABLE.contains(&api) {
            return Err(format!("the answer to {} cannot be lost: those to {} can", api.name(), names(LOSABLE)));
        }
        if fault == ERROR && !can_inject_error(api) {
            return Err(format!("{} is not served with errors of your choice: only tools ask it", api.name()));
        }
        let transactional_id = self.text("transactional_id");
        if transactional_id.is_some() && !TRANSACTIONAL.contains(&api) {
            let those = names(TRANSACTIONAL);
            return Err(format!("{} names no transactional id, only {those} do: leave it out", api.name()));
        }
        Ok(RequestPattern { api: api.key(), transactional_id, client_id: self.text("client_id") })
    }
}

fn names(apis: &[Api]) -> String {
    apis.iter().map(|api| api.name()).collect::<Vec<_>>().join(", ")
}

fn error(said: &str) -> Result<i16, String> {
    let unknown =
        || format!("{said} is not an error of Kafka's: say its name or number, such as NOT_COORDINATOR or 16");
    codes::from_name(said).ok_or_else(unknown)
}
