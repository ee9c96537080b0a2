//! Fault injection, for testing how an application handles failures.
//!
//! A fault changes what clients see and when, but breaks no guarantee. A lost response was true, delayed markers are
//! written eventually, and a request that gets an injected error is not executed. Every fault but the probe
//! expires. Unless fault injection is enabled, the broker has no [`InjectedFaults`] and checks for none.

pub mod mishaps;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};

use oncelog_engine::probe::AbortProbe;
use oncelog_engine::{GroupId, Now, TransactionalId};
use oncelog_metrics::{FaultKind, Metrics};

use mishaps::TestRunMishaps;

/// The limit on active faults.
pub const MAX_FAULTS: usize = 100;
/// The limit on requests that one fault affects.
pub const MAX_FAULT_COUNT: u32 = 10_000;
/// The limit on how long a fault lasts or waits to be triggered.
pub const MAX_FAULT_MS: i64 = 600_000;

/// A fault that waits for a matching request or lasts for some time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InjectedFault {
    /// The markers of the next commit are held back.
    HoldMarkers {
        /// `None` matches any transactional id.
        id: Option<TransactionalId>,
        /// The delay, counted from the decision.
        hold_ms: i64,
    },
    /// The request is executed, and then its connection is closed without a response.
    LoseAnswer(RequestPattern),
    /// The request gets this error code and is not executed.
    Error(RequestPattern, i16),
    /// Records and new topics are refused as on a full disk.
    DiskFull,
    /// Every write of a marker fails as on a full disk, and is retried.
    FailMarkers,
}

impl InjectedFault {
    /// Returns the name that operators use for the fault.
    pub fn name(&self) -> &'static str {
        match self {
            Self::HoldMarkers { .. } => "hold-markers",
            Self::LoseAnswer(_) => "lose-answer",
            Self::Error(..) => "error",
            Self::DiskFull => "disk-full",
            Self::FailMarkers => "fail-markers",
        }
    }

    /// Returns the metric label.
    pub fn kind(&self) -> FaultKind {
        match self {
            Self::HoldMarkers { .. } => FaultKind::HoldMarkers,
            Self::LoseAnswer(_) => FaultKind::LoseAnswer,
            Self::Error(..) => FaultKind::Error,
            Self::DiskFull => FaultKind::DiskFull,
            Self::FailMarkers => FaultKind::FailMarkers,
        }
    }
}

/// The requests that a fault applies to. A field that is `None` matches any request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestPattern {
    /// The Kafka API key.
    pub api: i16,
    pub transactional_id: Option<String>,
    pub client_id: Option<String>,
}

impl RequestPattern {
    fn matches(&self, request: &Self) -> bool {
        let fits = |spec: &Option<String>, is: &Option<String>| spec.is_none() || spec == is;
        self.api == request.api
            && fits(&self.transactional_id, &request.transactional_id)
            && fits(&self.client_id, &request.client_id)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActiveFault {
    /// Identifies the fault for removal.
    pub number: u64,
    pub fault: InjectedFault,
    /// How many more times the fault can trigger.
    pub left: u32,
    /// When the fault expires, even if it never triggered.
    pub until_mono_ms: i64,
    pub operator: String,
    /// The id of the decision whose markers the fault is holding back.
    pub held: Option<u64>,
}

impl ActiveFault {
    fn is_expired(&self, now: Now) -> bool {
        self.until_mono_ms <= now.mono_ms || self.left == 0 && self.held.is_none()
    }
}

/// An operator's request for a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultSpec {
    pub fault: InjectedFault,
    /// How many times the fault triggers, up to [`MAX_FAULT_COUNT`].
    pub count: u32,
    /// How long the fault lasts or waits, up to [`MAX_FAULT_MS`].
    pub duration_ms: i64,
    pub operator: String,
}

/// The active faults, shared by the request handlers and the coordinator.
pub struct InjectedFaults {
    metrics: Arc<Metrics>,
    /// The length of the list, so that callers can skip the lock while it is empty.
    count: AtomicUsize,
    state: Mutex<FaultList>,
    probe: OnceLock<Mutex<AbortProbe>>,
    mishaps: Mutex<TestRunMishaps>,
}

#[derive(Default)]
struct FaultList {
    last: u64,
    active: Vec<ActiveFault>,
}

impl InjectedFaults {
    pub fn new(metrics: Arc<Metrics>) -> Self {
        Self {
            metrics,
            count: AtomicUsize::new(0),
            state: Mutex::default(),
            probe: OnceLock::new(),
            mishaps: Mutex::default(),
        }
    }

    pub fn mishaps(&self) -> MutexGuard<'_, TestRunMishaps> {
        self.mishaps.lock()
    }

    /// Arms the probe for all groups but the `exempt` ones, and forgets its earlier verdicts.
    pub fn arm_probe(&self, exempt: Vec<GroupId>) {
        *self.probe.get_or_init(Mutex::default).lock() = AbortProbe::without(exempt);
    }

    /// Locks the probe, if it is armed.
    pub fn probe(&self) -> Option<MutexGuard<'_, AbortProbe>> {
        self.probe.get().map(Mutex::lock)
    }

    /// Adds a fault. Returns `None` if there are already [`MAX_FAULTS`].
    pub fn add(&self, spec: FaultSpec, now: Now) -> Option<ActiveFault> {
        let FaultSpec { fault, count, duration_ms, operator } = spec;
        self.change(now, |state| {
            if state.active.len() >= MAX_FAULTS {
                return None;
            }
            state.last = state.last.saturating_add(1);
            let until_mono_ms = now.mono_ms.saturating_add(duration_ms.min(MAX_FAULT_MS));
            let left = count.min(MAX_FAULT_COUNT);
            let added = ActiveFault { number: state.last, fault, left, until_mono_ms, operator, held: None };
            if matches!(added.fault, InjectedFault::DiskFull | InjectedFault::FailMarkers) {
                self.report(&added);
            } else if self.mishaps().unfired.len() < MAX_FAULTS {
                self.mishaps().unfired.push(added.clone());
            }
            state.active.push(added.clone());
            Some(added)
        })
    }

    /// Returns the active faults, oldest first.
    pub fn active(&self, now: Now) -> Vec<ActiveFault> {
        self.change(now, |state| state.active.clone())
    }

    /// Removes one fault, or all for `None`. The caller must release the markers that they hold.
    pub fn remove(&self, number: Option<u64>, now: Now) -> Vec<ActiveFault> {
        self.change(now, |state| {
            state.active.extract_if(.., |fault| number.is_none_or(|number| fault.number == number)).collect()
        })
    }

    /// Whether any fault may apply to requests of this API.
    pub fn affects(&self, api: i16) -> bool {
        self.is_any()
            && self.state.lock().active.iter().any(|active| match &active.fault {
                InjectedFault::LoseAnswer(requests) | InjectedFault::Error(requests, _) => requests.api == api,
                InjectedFault::HoldMarkers { .. } | InjectedFault::DiskFull | InjectedFault::FailMarkers => false,
            })
    }

    /// Returns the number and error code of a matching fault. The caller must then call [`InjectedFaults::trigger`].
    pub fn error_for(&self, request: &RequestPattern, now: Now) -> Option<(u64, i16)> {
        self.find(now, |fault| match fault {
            InjectedFault::Error(requests, code) if requests.matches(request) => Some(*code),
            InjectedFault::Error(..)
            | InjectedFault::LoseAnswer(_)
            | InjectedFault::HoldMarkers { .. }
            | InjectedFault::DiskFull
            | InjectedFault::FailMarkers => None,
        })
    }

    /// Whether the response to this executed request must be dropped. If so, the fault counts as triggered.
    pub fn loses_response(&self, request: &RequestPattern, now: Now) -> bool {
        let found = self.find(now, |fault| match fault {
            InjectedFault::LoseAnswer(requests) if requests.matches(request) => Some(()),
            InjectedFault::Error(..)
            | InjectedFault::LoseAnswer(_)
            | InjectedFault::HoldMarkers { .. }
            | InjectedFault::DiskFull
            | InjectedFault::FailMarkers => None,
        });
        found.is_some_and(|(number, ())| self.trigger(number, now))
    }

    /// Triggers the fault once. Returns false if it has expired or another request has used it up.
    pub fn trigger(&self, number: u64, now: Now) -> bool {
        self.change(now, |state| {
            let Some(active) = state.active.iter_mut().find(|active| active.number == number) else { return false };
            active.left = active.left.saturating_sub(1);
            self.report(active);
            true
        })
    }

    /// If a fault matches this commit, returns the monotonic time until which its markers are held back.
    pub fn hold_markers(&self, id: &TransactionalId, decision_id: u64, now: Now) -> Option<i64> {
        if !self.is_any() {
            return None;
        }
        self.change(now, |state| {
            let (active, hold_ms) = state.active.iter_mut().find_map(|active| match &active.fault {
                InjectedFault::HoldMarkers { id: of, hold_ms } => {
                    let matches = active.left > 0 && of.as_ref().is_none_or(|of| of == id);
                    let hold_ms = *hold_ms;
                    matches.then_some((active, hold_ms))
                }
                InjectedFault::Error(..)
                | InjectedFault::LoseAnswer(_)
                | InjectedFault::DiskFull
                | InjectedFault::FailMarkers => None,
            })?;
            let until_mono_ms = now.mono_ms.saturating_add(hold_ms);
            active.left = 0;
            active.held = Some(decision_id);
            active.until_mono_ms = until_mono_ms;
            self.report(active);
            Some(until_mono_ms)
        })
    }

    pub fn is_disk_full(&self, now: Now) -> bool {
        self.is_active(&InjectedFault::DiskFull, now)
    }

    pub fn fails_markers(&self, now: Now) -> bool {
        self.is_active(&InjectedFault::FailMarkers, now)
    }

    fn is_active(&self, wanted: &InjectedFault, now: Now) -> bool {
        self.find(now, |fault| (fault == wanted).then_some(())).is_some()
    }

    fn is_any(&self) -> bool {
        self.count.load(Ordering::Relaxed) > 0
    }

    fn find<T>(&self, now: Now, filter: impl Fn(&InjectedFault) -> Option<T>) -> Option<(u64, T)> {
        if !self.is_any() {
            return None;
        }
        let state = self.state.lock();
        let unexpired = state.active.iter().filter(|active| !active.is_expired(now));
        unexpired.filter_map(|active| Some((active.number, filter(&active.fault)?))).next()
    }

    /// Changes the list, and removes expired faults before and after the change.
    fn change<T>(&self, now: Now, change: impl FnOnce(&mut FaultList) -> T) -> T {
        let mut state = self.state.lock();
        state.active.retain(|active| !active.is_expired(now));
        let result = change(&mut state);
        state.active.retain(|active| !active.is_expired(now));
        self.count.store(state.active.len(), Ordering::Relaxed);
        result
    }

    fn report(&self, active: &ActiveFault) {
        self.mishaps().unfired.retain(|unfired| unfired.number != active.number);
        self.metrics.fault(active.fault.kind());
        let ActiveFault { number, left, operator, .. } = active;
        let fault = active.fault.name();
        tracing::warn!(target: "oncelog::audit", number, fault, left, operator, "injected fault triggered");
    }
}
