//! What a panic does. It ends the process, because the state that its thread was changing cannot be trusted.
//!
//! The exception is a call through [`contain`]. Every broker of a cluster would meet the same stored value or schema in
//! turn, so a library's panic at one must not end any of them.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook, take_hook};

#[cfg(panic = "abort")]
compile_error!("a panic at a schema must unwind: remove `panic = \"abort\"` from the profile");

thread_local! {
    static IS_CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// A contained call has panicked with this message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaughtPanic(pub String);

/// From now on, a panic on any thread prints its message and aborts the process, before anything unwinds.
pub fn end_process_on_panic() {
    let print = take_hook();
    set_hook(Box::new(move |panic| {
        if !IS_CONTAINED.get() {
            print(panic);
            std::process::abort();
        }
    }));
}

/// Runs `call`, and turns its panic into an error. The call may only decode or format a value or a schema. It must hold
/// no lock, and what it changes must be dropped after an error.
///
/// An overflowing stack cannot be caught, so the caller must limit the nesting of the input first.
pub fn contain<T>(call: impl FnOnce() -> T) -> Result<T, CaughtPanic> {
    let was_contained = IS_CONTAINED.replace(true);
    let outcome = catch_unwind(AssertUnwindSafe(call));
    IS_CONTAINED.set(was_contained);
    outcome.map_err(|payload| {
        let literal = payload.downcast_ref::<&str>().map(|text| (*text).to_owned());
        CaughtPanic(literal.or_else(|| payload.downcast_ref::<String>().cloned()).unwrap_or_default())
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;

    use super::*;

    const PLACE: &str = "ONCELOG_TEST_PANIC";
    const SIGABRT: i32 = 6;

    fn panic_at(place: &str) {
        end_process_on_panic();
        let fail = || panic!("on purpose");
        match place {
            "contained" => assert_eq!(contain(fail), Err(CaughtPanic("on purpose".to_owned()))),
            "nested" => assert!(contain(|| (contain(|| ()), fail())).is_err()),
            "thread" => drop(std::thread::spawn(fail).join()),
            "task" => {
                let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
                drop(runtime.block_on(runtime.spawn(async move { fail() })));
            }
            "afterwards" => drop((contain(fail), catch_unwind(fail))),
            _ => drop(contain(|| std::thread::spawn(fail).join())),
        }
    }

    /// The hook belongs to the process, so this test runs itself again for each row.
    #[test]
    fn only_a_contained_panic_leaves_the_process_alive() {
        if let Ok(place) = std::env::var(PLACE) {
            return panic_at(&place);
        }
        let rows = ["contained", "nested"].map(|place| (place, false)).into_iter();
        for (place, ends) in
            rows.chain(["thread", "task", "afterwards", "thread of a contained call"].map(|it| (it, true)))
        {
            let mut test = Command::new(std::env::current_exe().unwrap());
            let ran = test.args(["--nocapture", "only_a_contained_panic"]).env(PLACE, place).output().unwrap();
            let said = String::from_utf8_lossy(&ran.stderr);
            assert_eq!(
                (ran.status.signal() == Some(SIGABRT), said.contains("on purpose")),
                (ends, ends),
                "{place}: {said}"
            );
            assert!(ends || String::from_utf8_lossy(&ran.stdout).contains("1 passed"), "{place}");
        }
    }
}
