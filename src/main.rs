//! The oncelog program. It has only what must be in the crate that is linked, so that a new revision compiles little.

mod allocator;
#[cfg(target_env = "gnu")]
mod name_lookup;

use oncelog_config::BuildFacts;

fn main() -> std::process::ExitCode {
    oncelog_cli::main(&oncelog_cli::ProgramHooks {
        build: BuildFacts { revision: env!("BUILT_FROM_REVISION"), rustc: env!("BUILT_WITH_RUSTC") },
        is_optimized: env!("BUILT_WITH_OPT_LEVEL") != "0",
        #[cfg(target_env = "gnu")]
        avoid_host_modules: name_lookup::avoid_host_modules,
        #[cfg(not(target_env = "gnu"))]
        avoid_host_modules: || Ok(()),
        fit_allocator: allocator::fit_to,
        return_free_memory: allocator::return_free_memory,
    })
}
