//! The limits on the work for one value, in any format. Every decoding and encoding runs within [`bounded`].
//!
//! A limit that is reached unwinds to there. Nothing else can stop a library, and no union can take it for a misfit.

use std::cell::Cell;

use parking_lot::Mutex;

use crate::panics::contain;

pub(super) const MAX_VALUE_BYTES: usize = 1 << 20;
pub(super) const MAX_JSON_BYTES: usize = 4 << 20;
pub(super) const MAX_DEPTH: usize = 64;
/// A few bytes can stand for a tree, so its nodes bound the memory. The libraries take about this much for each.
pub(super) const MAX_NODES: usize = 300_000;
pub(super) const NODE_BYTES: usize = 56;
pub(super) const OBJECT_NODES: usize = 10;
pub(super) const LIST_NODES: usize = 3;
/// Unions, defaults and references can make the work exponential. Unlike a clock, steps give one answer under any load.
const MAX_STEPS: usize = 2_000_000;
/// Half of a thread's stack.
const MAX_STACK_BYTES: usize = 1 << 20;

/// Why a value is not decoded or encoded although its schema is known.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Flaw {
    #[error("it is cut off, or does not match its schema")]
    Mismatch,
    #[error("it is nested deeper than {MAX_DEPTH} levels")]
    TooDeep,
    #[error("it is larger than 1 MiB, or than 4 MiB as JSON, or has more than {MAX_NODES} parts")]
    TooLarge,
    #[error("it takes too many steps with its schema")]
    TooSlow,
    #[error("Protobuf's JSON cannot show it: {0:.200}")]
    Unmapped(String),
    #[error("the library for its format has failed at it")]
    LibraryFailed,
}

/// One value is worked on at a time, so pages and exports share one budget of memory.
static WORKING: Mutex<()> = Mutex::new(());

thread_local! {
    static STEPS: Cell<usize> = const { Cell::new(0) };
    static NODES: Cell<usize> = const { Cell::new(0) };
    static STACK_START: Cell<usize> = const { Cell::new(0) };
    static REACHED: Cell<Option<Flaw>> = const { Cell::new(None) };
}

/// Calls must not be nested.
pub(super) fn bounded<T>(work: impl FnOnce() -> T) -> Result<T, Flaw> {
    let _working = WORKING.lock();
    STEPS.set(MAX_STEPS);
    count_anew();
    STACK_START.set(stack_position());
    contain(work).map_err(|_| REACHED.take().unwrap_or(Flaw::LibraryFailed))
}

pub(super) fn stop(flaw: Flaw) -> ! {
    REACHED.set(Some(flaw));
    std::panic::resume_unwind(Box::new(()))
}

/// A step is about as much work as reading 64 bytes of JSON.
pub(super) fn spend(steps: usize) {
    STEPS.set(STEPS.get().checked_sub(steps).unwrap_or_else(|| stop(Flaw::TooSlow)));
    if STACK_START.get().abs_diff(stack_position()) > MAX_STACK_BYTES {
        stop(Flaw::TooDeep);
    }
}

/// Counts nodes before a library builds them.
pub(super) fn count(nodes: usize) {
    NODES.set(NODES.get().checked_sub(nodes).unwrap_or_else(|| stop(Flaw::TooLarge)));
}

/// For a second tree, once the first has been dropped.
pub(super) fn count_anew() {
    NODES.set(MAX_NODES);
}

fn stack_position() -> usize {
    let local = 0_u8;
    std::ptr::from_ref(&local).addr()
}
