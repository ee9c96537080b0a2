//! Parses the requests of `/v1/faults/…`.

use oncelog_broker::api::faults::{LOSABLE, TRANSACTIONAL, can_inject_error};
use oncelog_engine::{GroupId, TransactionalId};
use oncelog_runtime::owners::faults::{InjectedFault, MAX_FAULT_COUNT, MAX_FAULT_MS, RequestPattern};
use oncelog_wire::{Api, codes};

use crate::query::Query;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FaultRequest {
    /// Aborts the id's transaction as if it had timed out.
    TimeOut(String),
    /// Fences the id's producer.
    Fence(String),
    /// Deletes all topics, groups and open transactions.
    Reset,
    /// Arms the probe for all groups but these.
    Probe(Vec<GroupId>),
    /// Activates a fault until it has triggered `count` times or `lasts_ms` has passed.
    Inject { fault: InjectedFault, count: u32, lasts_ms: i64 },
    /// Removes the fault with this number, or all faults.
    Lift(Option<u64>),
}

/// Explains why DUPLICATE_SEQUENCE_NUMBER cannot be injected into Produce.
const DUPLICATE_NOT_ALLOWED: &str = "DUPLICATE_SEQUENCE_NUMBER is not an error to producers: they would report \
    records as delivered that are not stored. Choose another, such as NOT_ENOUGH_REPLICAS";

const TIMEOUT: &str = "timeout";
const FENCE: &str = "fence";
const HOLD_MARKERS: &str = "hold-markers";
const LOSE_RESPONSE: &str = "lose-answer";
const ERROR: &str = "error";
const DISK_FULL: &str = "disk-full";
const FAIL_MARKERS: &str = "fail-markers";
const PROBE: &str = "probe";
const RESET: &str = "reset";
const LIFT: &str = "lift";

/// The name of each fault, with the parameters that it accepts.
const FAULTS: &[(&str, &[&str])] = &[
    (TIMEOUT, &["transactional_id"]),
    (FENCE, &["transactional_id"]),
    (HOLD_MARKERS, &["transactional_id", "for_ms"]),
    (LOSE_RESPONSE, &["api", "transactional_id", "client_id", "count"]),
    (ERROR, &["api", "error", "transactional_id", "client_id", "count"]),
    (DISK_FULL, &["for_ms"]),
    (FAIL_MARKERS, &["for_ms"]),
    (PROBE, &["exempt_group"]),
    (RESET, &[]),
    (LIFT, &["number"]),
];

impl FaultRequest {
    /// Returns the name of the fault, as in the request path.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::TimeOut(_) => TIMEOUT,
            Self::Fence(_) => FENCE,
            Self::Reset => RESET,
            Self::Probe(_) => PROBE,
            Self::Inject { fault, .. } => fault.name(),
            Self::Lift(_) => LIFT,
        }
    }

    /// Parses the last path segment and the query string.
    pub(super) fn of(name: &str, query: Query<'_>) -> Result<Self, String> {
        let Some((_, takes)) = FAULTS.iter().find(|(fault, _)| *fault == name) else {
            let names: Vec<&str> = FAULTS.iter().map(|(fault, _)| *fault).collect();
            return Err(format!("{name} is not a fault: the faults are {}", names.join(", ")));
        };
        let mut params = FaultParams::of(name, takes, query)?;
        Ok(match name {
            TIMEOUT => Self::TimeOut(params.required("transactional_id")?),
            FENCE => Self::Fence(params.required("transactional_id")?),
            RESET => Self::Reset,
            PROBE => {
                Self::Probe(params.query.0.iter().map(|it| it.value().map(GroupId::from)).collect::<Result<_, _>>()?)
            }
            LIFT => Self::Lift(params.number("number", u64::MAX)?),
            HOLD_MARKERS => {
                let id = params.query.take("transactional_id")?.map(|id| TransactionalId::from(id.as_str()));
                let fault = InjectedFault::HoldMarkers { id, hold_ms: params.lasts_ms()? };
                Self::Inject { fault, count: 1, lasts_ms: MAX_FAULT_MS }
            }
            DISK_FULL => Self::Inject { fault: InjectedFault::DiskFull, count: 1, lasts_ms: params.lasts_ms()? },
            FAIL_MARKERS => Self::Inject { fault: InjectedFault::FailMarkers, count: 1, lasts_ms: params.lasts_ms()? },
            _ => {
                let requests = params.requests()?;
                let fault = if name == ERROR {
                    let code = error(&params.required("error")?)?;
                    if requests.api == Api::Produce.key() && code == codes::DUPLICATE_SEQUENCE_NUMBER {
                        return Err(DUPLICATE_NOT_ALLOWED.to_owned());
                    }
                    InjectedFault::Error(requests, code)
                } else {
                    InjectedFault::LoseAnswer(requests)
                };
                let count = params.number("count", u64::from(MAX_FAULT_COUNT))?.unwrap_or(1);
                let count = u32::try_from(count).unwrap_or(MAX_FAULT_COUNT);
                Self::Inject { fault, count, lasts_ms: MAX_FAULT_MS }
            }
        })
    }
}

/// A fault's name and its query parameters.
struct FaultParams<'a> {
    fault: &'a str,
    query: Query<'a>,
}

impl<'a> FaultParams<'a> {
    fn of(fault: &'a str, takes: &[&str], query: Query<'a>) -> Result<Self, String> {
        for parameter in &query.0 {
            if !takes.contains(&parameter.name) {
                let takes = if takes.is_empty() { "none".to_owned() } else { takes.join(", ") };
                return Err(format!("{} is not a parameter of {fault}: it takes {takes}", parameter.name));
            }
            parameter.value()?;
        }
        Ok(Self { fault, query })
    }

    fn required(&mut self, name: &str) -> Result<String, String> {
        self.query.take(name)?.ok_or_else(|| format!("{} needs {name}=…", self.fault))
    }

    /// Parses a number from 1 to `max`.
    fn number(&mut self, name: &str, max: u64) -> Result<Option<u64>, String> {
        let Some(value) = self.query.take(name)? else { return Ok(None) };
        let number = value.parse::<u64>().map_err(|_| format!("{name}={value} is not a number"))?;
        if (1..=max).contains(&number) {
            Ok(Some(number))
        } else {
            Err(format!("{name}={value} is out of range: use 1 to {max}, so that each fault ends"))
        }
    }

    fn lasts_ms(&mut self) -> Result<i64, String> {
        let lasts_ms = self.number("for_ms", MAX_FAULT_MS.unsigned_abs())?;
        Ok(lasts_ms.and_then(|ms| i64::try_from(ms).ok()).unwrap_or(MAX_FAULT_MS))
    }

    fn requests(&mut self) -> Result<RequestPattern, String> {
        let named = self.required("api")?;
        let is_named = |api: &Api| api.name().eq_ignore_ascii_case(&named) || api.key().to_string() == named;
        let Some(api) = Api::ALL.iter().copied().find(is_named) else {
            return Err(format!("{named} is not an API of this broker: Kafka's names are understood, such as EndTxn"));
        };
        if self.fault == LOSE_RESPONSE && !LOSABLE.contains(&api) {
            return Err(format!(
                "the response to {} cannot be lost: this fault supports only {}",
                api.name(),
                names(LOSABLE)
            ));
        }
        if self.fault == ERROR && !can_inject_error(api) {
            return Err(format!("{} does not support injected errors: only tools send it", api.name()));
        }
        let transactional_id = self.query.take("transactional_id")?;
        if transactional_id.is_some() && !TRANSACTIONAL.contains(&api) {
            let those = names(TRANSACTIONAL);
            return Err(format!("{} names no transactional id, only {those} do: leave it out", api.name()));
        }
        Ok(RequestPattern { api: api.key(), transactional_id, client_id: self.query.take("client_id")? })
    }
}

fn names(apis: &[Api]) -> String {
    apis.iter().map(|api| api.name()).collect::<Vec<_>>().join(", ")
}

fn error(name: &str) -> Result<i16, String> {
    let unknown = || format!("{name} is not a Kafka error: give its name or number, such as NOT_COORDINATOR or 16");
    codes::from_name(name).ok_or_else(unknown)
}
