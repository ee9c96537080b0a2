//! Executes the running program again in place of this process, with the same name and arguments.

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sys::prctl;

/// The running program, even if its file has been replaced or removed.
const RUNNING: &str = "/proc/self/exe";
/// An internal variable that passes on the process name, which `exec` would set to the name of the file.
const NAME: &str = "_ONCELOG_NAME";

/// Returns the command to `exec`. It never runs a binary that has replaced ours, because an upgrade should follow a
/// clean shutdown and is the operator's decision.
pub(crate) fn same_program() -> Command {
    let identity = |path: &Path| path.metadata().map(|found| (found.dev(), found.ino()));
    let is_ours = |path: &PathBuf| matches!((identity(path), identity(Path::new(RUNNING))), (Ok(a), Ok(b)) if a == b);
    let in_place = std::env::current_exe().ok().filter(is_ours);
    let mut command = Command::new(in_place.unwrap_or_else(|| PathBuf::from(RUNNING)));
    let mut words = std::env::args_os();
    if let Some(first) = words.next() {
        command.arg0(first);
    }
    // The calling thread may have a name of its own.
    if let Ok(name) = std::fs::read_to_string("/proc/self/comm") {
        command.env(NAME, name.trim_end_matches('\n'));
    }
    command.args(words);
    command
}

/// Takes the name that the process had before `same_program`, by which `ps` and `pgrep` find it. Call it on the main
/// thread.
pub fn restore_name() -> std::io::Result<()> {
    let Ok(name) = std::env::var(NAME) else { return Ok(()) };
    Ok(prctl::set_name(&std::ffi::CString::new(name)?)?)
}
