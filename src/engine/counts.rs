//! Arithmetic for the counts that the broker keeps of its own state.

/// Takes away a part that was added before. If a count went below zero, it would hide an error in the accounting, so a
/// debug build fails. A release build stops at zero.
#[track_caller]
pub(crate) fn without(count: usize, part: usize) -> usize {
    debug_assert!(part <= count, "{part} is taken from a count of {count}");
    count.saturating_sub(part)
}
