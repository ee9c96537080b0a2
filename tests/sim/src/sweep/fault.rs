//! The faults of the sweep: which call fails, with which error, and for how long.

use std::fmt;

use oncelog_store::faults::{DiskCall, DiskFault, DiskFaultRule, Operation};

/// The calls that need a new file descriptor. When there is none, they all fail.
const OPENING: [Operation; 3] = [Operation::Open, Operation::Create, Operation::List];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Span {
    Once,
    /// The later calls of the same kind fail too, in all files.
    AWhile,
}

#[derive(Debug, Clone)]
pub(super) struct Fault {
    /// The number of the first call that fails.
    at: usize,
    call: DiskCall,
    error: DiskFault,
    span: Span,
    pub(super) rules: Vec<DiskFaultRule>,
}

impl Fault {
    /// Lists every fault at each of these calls. A segment can also be missing when it is opened.
    pub(super) fn all(calls: &[DiskCall]) -> Vec<Self> {
        let mut faults = Vec::new();
        for (at, (operation, path)) in calls.iter().enumerate() {
            for error in [DiskFault::TooManyFiles, DiskFault::Io, DiskFault::NoMemory] {
                faults.extend([Span::Once, Span::AWhile].map(|span| Self::new(calls, at, error, span)));
            }
            if *operation == Operation::Open && path.extension().is_some_and(|end| end == "log") {
                let missing = Self::new(calls, at, DiskFault::Missing, Span::AWhile);
                let name = path.display().to_string();
                let after = calls[..at].iter().filter(|call| **call == calls[at]).count().try_into().unwrap();
                faults.push(Self {
                    rules: vec![DiskFaultRule { after, ..DiskFaultRule::always(*operation, &name, missing.error) }],
                    ..missing
                });
            }
        }
        faults
    }

    fn new(calls: &[DiskCall], at: usize, error: DiskFault, span: Span) -> Self {
        let mut fault = Self { at, call: calls[at].clone(), error, span, rules: Vec::new() };
        let own = [fault.call.0];
        let kinds = if span == Span::AWhile && fault.lacks_descriptors() { &OPENING[..] } else { &own };
        for kind in kinds {
            let after = calls[..at].iter().filter(|(earlier, _)| earlier == kind).count().try_into().unwrap();
            let times = (span == Span::Once).then_some(1);
            fault.rules.push(DiskFaultRule { after, times, ..DiskFaultRule::always(*kind, "", error) });
        }
        fault
    }

    /// Whether this is the limit of open files, which a broker that serves must survive without a restart.
    pub(super) fn lacks_descriptors(&self) -> bool {
        self.error == DiskFault::TooManyFiles && OPENING.contains(&self.call.0)
    }

    /// A missing file is damage. The operator puts it back and restarts the broker.
    pub(super) fn needs_operator(&self) -> bool {
        self.error == DiskFault::Missing
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { at, call: (operation, path), error, span, .. } = self;
        write!(f, "{error:?} {span:?} at call {at} ({operation:?} of {})", path.display())
    }
}
