//! Faults on demand: what somebody asks the broker to get wrong, to see how an application bears it.
//!
//! A fault changes what clients see and when, never what is stored or promised: a lost answer was true, markers that are held
//! back are written, a request that is answered with an error is not carried out. Each fault ends by itself. A broker on which
//! they are not switched on has no [`Faults`], and asks for none.

mod ask;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::engine::catalog::TopicPlan;
use crate::engine::{Now, TopicId, TransactionalId};
use crate::metrics::{FaultKind, Metrics};

/// Most faults that wait or last at one time.
pub const MAX_FAULTS: usize = 100;
/// Most requests that one fault meets.
pub const MAX_FAULT_COUNT: u32 = 10_000;
/// Longest that a fault waits for what it is to meet, or lasts, in milliseconds.
pub const MAX_FAULT_MS: i64 = 600_000;

/// A fault that the coordinator carries out by itself.
#[derive(Debug, Clone)]
pub enum CoordinatorFault {
    /// The id's open transaction ends as if its timeout had passed.
    TimeOut(TransactionalId),
    /// Markers of these decisions were held back; they are to be written now.
    ReleaseMarkers(Vec<u64>),
    /// Topics, groups, offsets and open transactions go, all at once, and these topics come in the same step.
    Reset(Vec<(TopicId, String, TopicPlan)>),
}

/// A fault that waits for something to meet, or lasts for a time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// The markers of the next commit are held back.
    HoldMarkers {
        /// Of this id's next commit; of anybody's if `None`.
        id: Option<TransactionalId>,
        /// For so long after the decision, in milliseconds.
        hold_ms: i64,
    },
    /// Requests are carried out, and their connection is closed instead of an answer.
    LoseAnswer(RequestPattern),
    /// Requests are answered with this error code, and not carried out.
    Error(RequestPattern, i16),
    /// Records and new topics are refused as on a full disk.
    DiskFull,
}

impl Fault {
    /// Its name, by which it is asked for.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::HoldMarkers { .. } => "hold-markers",
            Self::LoseAnswer(_) => "lose-answer",
            Self::Error(..) => "error",
            Self::DiskFull => "disk-full",
        }
    }

    /// Its kind, by which it is counted.
    #[must_use]
    pub fn kind(&self) -> FaultKind {
        match self {
            Self::HoldMarkers { .. } => FaultKind::HoldMarkers,
            Self::LoseAnswer(_) => FaultKind::LoseAnswer,
            Self::Error(..) => FaultKind::Error,
            Self::DiskFull => FaultKind::DiskFull,
        }
    }
}

/// Which requests a fault meets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestPattern {
    /// Of this API, by its key.
    pub api: i16,
    /// That name this transactional id; any if `None`.
    pub transactional_id: Option<String>,
    /// Of clients that call themselves so; of any if `None`.
    pub client_id: Option<String>,
}

impl RequestPattern {
    /// Whether this request is one of them; each wish that is left open is met.
    fn matches(&self, request: &Self) -> bool {
        let fits = |wish: &Option<String>, is: &Option<String>| wish.is_none() || wish == is;
        self.api == request.api
            && fits(&self.transactional_id, &request.transactional_id)
            && fits(&self.client_id, &request.client_id)
    }
}

/// A fault that waits or lasts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActiveFault {
    /// By which it is lifted.
    pub number: u64,
    /// What it is.
    pub fault: Fault,
    /// How often it is still to strike.
    pub left: u32,
    /// When it ends in any case, on the monotonic clock.
    pub until_mono_ms: i64,
    /// Who asked for it.
    pub operator: String,
    /// The decision whose markers it holds back.
    pub held: Option<u64>,
}

impl ActiveFault {
    fn is_expired(&self, now: Now) -> bool {
        self.until_mono_ms <= now.mono_ms || self.left == 0 && self.held.is_none()
    }
}

/// A fault as somebody asks for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultSpec {
    /// What it is.
    pub fault: Fault,
    /// How often it strikes, up to [`MAX_FAULT_COUNT`].
    pub count: u32,
    /// How long it lasts, or waits, up to [`MAX_FAULT_MS`].
    pub duration_ms: i64,
    /// Who asks.
    pub operator: String,
}

/// The faults that wait or last. Shared by all who may meet one.
pub struct Faults {
    metrics: Arc<Metrics>,
    /// How many there are: where there is none, nobody waits for the lock.
    count: AtomicUsize,
    state: Mutex<FaultList>,
}

#[derive(Default)]
struct FaultList {
    last: u64,
    active: Vec<ActiveFault>,
}

impl Faults {
    /// None yet.
    #[must_use]
    pub fn new(metrics: Arc<Metrics>) -> Self {
        Self { metrics, count: AtomicUsize::new(0), state: Mutex::default() }
    }

    /// Adds a fault; `None` when there are [`MAX_FAULTS`] already.
    #[must_use]
    pub fn add(&self, wish: FaultSpec, now: Now) -> Option<ActiveFault> {
        let FaultSpec { fault, count, duration_ms: lasts_ms, operator } = wish;
        self.change(now, |state| {
            if state.active.len() >= MAX_FAULTS {
                return None;
            }
            state.last = state.last.saturating_add(1);
            let until_mono_ms = now.mono_ms.saturating_add(lasts_ms.min(MAX_FAULT_MS));
            let left = count.min(MAX_FAULT_COUNT);
            let added = ActiveFault { number: state.last, fault, left, until_mono_ms, operator, held: None };
            if added.fault == Fault::DiskFull {
                self.report(&added);
            }
            state.active.push(added.clone());
            Some(added)
        })
    }

    /// Those that wait or last, in the order in which they came.
    #[must_use]
    pub fn active(&self, now: Now) -> Vec<ActiveFault> {
        self.change(now, |state| state.active.clone())
    }

    /// Takes away the fault of this number, or all. Markers that one of them holds are the caller's to release.
    #[must_use]
    pub fn remove(&self, number: Option<u64>, now: Now) -> Vec<ActiveFault> {
        self.change(now, |state| {
            state.active.extract_if(.., |fault| number.is_none_or(|number| fault.number == number)).collect()
        })
    }

    /// Whether a fault may meet requests of this API.
    #[must_use]
    pub fn affects(&self, api: i16) -> bool {
        self.is_any()
            && self.state.lock().active.iter().any(|active| match &active.fault {
                Fault::LoseAnswer(requests) | Fault::Error(requests, _) => requests.api == api,
                Fault::HoldMarkers { .. } | Fault::DiskFull => false,
            })
    }

    /// The error code that this request is to be answered with. It counts once [`Faults::trigger`] has been told.
    #[must_use]
    pub fn error_for(&self, request: &RequestPattern, now: Now) -> Option<(u64, i16)> {
        self.find(now, |fault| match fault {
            Fault::Error(requests, code) if requests.matches(request) => Some(*code),
            Fault::Error(..) | Fault::LoseAnswer(_) | Fault::HoldMarkers { .. } | Fault::DiskFull => None,
        })
    }

    /// Whether the answer to this request, which was carried out, is to be lost. It counts as lost then.
    #[must_use]
    pub fn loses_response(&self, request: &RequestPattern, now: Now) -> bool {
        let found = self.find(now, |fault| match fault {
            Fault::LoseAnswer(requests) if requests.matches(request) => Some(()),
            Fault::Error(..) | Fault::LoseAnswer(_) | Fault::HoldMarkers { .. } | Fault::DiskFull => None,
        });
        found.is_some_and(|(number, ())| self.trigger(number, now))
    }

    /// The fault strikes once more; false if another request came first and it is over.
    #[must_use]
    pub fn trigger(&self, number: u64, now: Now) -> bool {
        self.change(now, |state| {
            let Some(active) = state.active.iter_mut().find(|active| active.number == number) else { return false };
            active.left = active.left.saturating_sub(1);
            self.report(active);
            true
        })
    }

    /// Until when the markers of this commit are to be held back, on the monotonic clock.
    #[must_use]
    pub fn hold_markers(&self, id: &TransactionalId, debt: u64, now: Now) -> Option<i64> {
        if !self.is_any() {
            return None;
        }
        self.change(now, |state| {
            let (active, hold_ms) = state.active.iter_mut().find_map(|active| match &active.fault {
                Fault::HoldMarkers { id: of, hold_ms } => {
                    let meets = active.left > 0 && of.as_ref().is_none_or(|of| of == id);
                    let hold_ms = *hold_ms;
                    meets.then_some((active, hold_ms))
                }
                Fault::Error(..) | Fault::LoseAnswer(_) | Fault::DiskFull => None,
            })?;
            let until_mono_ms = now.mono_ms.saturating_add(hold_ms);
            (active.left, active.held, active.until_mono_ms) = (0, Some(debt), until_mono_ms);
            self.report(active);
            Some(until_mono_ms)
        })
    }

    /// Whether a full disk is pretended.
    #[must_use]
    pub fn is_disk_full(&self, now: Now) -> bool {
        let pretends = |fault: &Fault| (*fault == Fault::DiskFull).then_some(());
        self.find(now, pretends).is_some()
    }

    fn is_any(&self) -> bool {
        self.count.load(Ordering::Relaxed) > 0
    }

    fn find<T>(&self, now: Now, wanted: impl Fn(&Fault) -> Option<T>) -> Option<(u64, T)> {
        if !self.is_any() {
            return None;
        }
        let state = self.state.lock();
        let lasting = state.active.iter().filter(|active| !active.is_expired(now));
        lasting.filter_map(|active| Some((active.number, wanted(&active.fault)?))).next()
    }

    /// Changes the list. What is over is taken out before and after.
    fn change<T>(&self, now: Now, change: impl FnOnce(&mut FaultList) -> T) -> T {
        let mut state = self.state.lock();
        state.active.retain(|active| !active.is_expired(now));
        let result = change(&mut state);
        state.active.retain(|active| !active.is_expired(now));
        self.count.store(state.active.len(), Ordering::Relaxed);
        result
    }

    fn report(&self, active: &ActiveFault) {
        self.metrics.fault(active.fault.kind());
        let ActiveFault { number, left, operator, .. } = active;
        let fault = active.fault.name();
        tracing::warn!(target: "oncelog::audit", number, fault, left, ?operator, "a fault that was asked for takes effect");
    }
}
