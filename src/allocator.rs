//! The program's allocator, and the calls that make it return free memory.

#![expect(unsafe_code, reason = "the allocator's settings are functions in C")]

use std::io;

use libmimalloc_sys::{mi_collect, mi_option_set_default, mi_option_t};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `mi_option_purge_delay` in mimalloc.h, which the crate does not name: the milliseconds for which free memory is kept.
const PURGE_DELAY: mi_option_t = 15;
/// Below this memory limit, returning memory at once is worth its CPU cost.
const LITTLE_MEMORY_BYTES: i64 = 2 << 30;

/// With little memory, returns what is freed at once and takes no huge pages. The allocator could otherwise hold several
/// times the memory in use. `MIMALLOC_PURGE_DELAY` overrides the first. Call this before any thread starts.
pub(crate) fn fit_to(limit_bytes: i64) -> io::Result<()> {
    if !(1..LITTLE_MEMORY_BYTES).contains(&limit_bytes) {
        return Ok(());
    }
    // SAFETY: The call stores a number, and no other thread reads it meanwhile.
    unsafe { mi_option_set_default(PURGE_DELAY, 0) };
    Ok(nix::sys::prctl::set_thp_disable(true)?)
}

pub(crate) fn return_free_memory() {
    // SAFETY: Any thread may call it at any time.
    unsafe { mi_collect(true) };
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_number_of_the_option_is_that_of_the_delay() {
        // SAFETY: The call reads a number.
        assert_eq!(unsafe { libmimalloc_sys::mi_option_get(super::PURGE_DELAY) }, 1_000);
    }
}
