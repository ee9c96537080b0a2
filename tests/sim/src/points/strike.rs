//! A fault injected at the nth disk change.

use std::fmt;

use oncelog_store::faults::{DiskCall, DiskFault, DiskFaultRule, Operation};
use oncelog_store::mem_disk::{MemDisk, PowerCut};

/// The kind of crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CrashKind {
    /// Only the process dies, so unsynced writes survive.
    Kill,
    Cut(PowerCut),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultKind {
    /// The change fails once with this fault.
    Once(DiskFault),
    /// The disk stays full until space is freed.
    FullFromHere,
    /// The process or the machine crashes.
    Gone(CrashKind),
}

#[derive(Debug, Clone)]
pub(super) struct Strike {
    /// Which change, counted from one.
    at: usize,
    change: DiskCall,
    pub(super) what: FaultKind,
    rules: Vec<DiskFaultRule>,
}

/// The kinds of power cut that are tried.
const CUTS: [PowerCut; 5] =
    [PowerCut::LoseAll, PowerCut::LoseNothing, PowerCut::Seed(1), PowerCut::Seed(2), PowerCut::Seed(3)];

impl Strike {
    /// Lists every possible fault at change `at` of `noted`, counted from one.
    pub(super) fn all_at(at: usize, noted: &[DiskCall]) -> Vec<Self> {
        let Some(change) = noted.get(at - 1) else { return Vec::new() };
        let faults: &[FaultKind] = match change.0 {
            Operation::Write => &[
                FaultKind::Once(DiskFault::NoSpace),
                FaultKind::Once(DiskFault::Short(40)),
                FaultKind::Once(DiskFault::Io),
                FaultKind::FullFromHere,
            ],
            Operation::Create => {
                &[FaultKind::Once(DiskFault::NoSpace), FaultKind::Once(DiskFault::Io), FaultKind::FullFromHere]
            }
            Operation::Rename => &[FaultKind::Once(DiskFault::NoSpace), FaultKind::Once(DiskFault::Io)],
            Operation::Sync | Operation::Truncate | Operation::Remove => &[FaultKind::Once(DiskFault::Io)],
            Operation::Read | Operation::Open | Operation::List | Operation::Stat | Operation::Evict => &[],
        };
        let ends = CUTS.map(|cut| FaultKind::Gone(CrashKind::Cut(cut)));
        let all = faults.iter().copied().chain([FaultKind::Gone(CrashKind::Kill)]).chain(ends);
        all.map(|what| Self::new(at, what, noted)).collect()
    }

    pub(super) fn new(at: usize, what: FaultKind, noted: &[DiskCall]) -> Self {
        let before = &noted[..at - 1];
        let change = noted[at - 1].clone();
        let rule = |operation: Operation, times: Option<u32>, fault: DiskFault| {
            let after = before.iter().filter(|(before, _)| *before == operation).count();
            DiskFaultRule { after: u32::try_from(after).unwrap(), times, ..DiskFaultRule::always(operation, "", fault) }
        };
        let rules = match what {
            FaultKind::Once(fault) => vec![rule(change.0, Some(1), fault)],
            FaultKind::FullFromHere => {
                [Operation::Write, Operation::Create].map(|kind| rule(kind, None, DiskFault::NoSpace)).into()
            }
            FaultKind::Gone(_) => Vec::new(),
        };
        Self { at, change, what, rules }
    }

    /// Arms the fault. The disk must not have counted any changes yet.
    pub(super) fn arm(&self, disk: &MemDisk) {
        self.rules.iter().for_each(|rule| disk.faults().add(rule.clone()));
        if let FaultKind::Gone(_) = self.what {
            disk.power().off_after(u64::try_from(self.at).unwrap());
        }
    }

    /// Whether the fault is a full disk, which the broker must survive.
    pub(super) fn is_no_space(&self) -> bool {
        matches!(self.what, FaultKind::FullFromHere | FaultKind::Once(DiskFault::NoSpace | DiskFault::Short(_)))
    }

    /// Whether the fault can lose unsynced writes.
    pub(super) fn loses(&self) -> bool {
        let failed_sync = self.change.0 == Operation::Sync && matches!(self.what, FaultKind::Once(_));
        failed_sync || matches!(self.what, FaultKind::Gone(CrashKind::Cut(_)))
    }
}

impl fmt::Display for Strike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} at change {} ({:?} of {})", self.what, self.at, self.change.0, self.change.1.display())
    }
}
