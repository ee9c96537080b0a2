//! Executes the running program again in place of this process, with the same name and arguments.

use std::convert::Infallible;
use std::ffi::{CString, NulError, OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::sys::prctl;

use oncelog_engine::SortedMap;

/// The running program, even if its file has been replaced or removed.
const RUNNING: &str = "/proc/self/exe";
/// An internal variable that passes on the process name, which `exec` would set to the name of the file.
const NAME: &str = "_ONCELOG_NAME";

/// Adds the variables to the environment, and returns only if it fails. It never runs a binary that has replaced ours,
/// because an upgrade should follow a clean shutdown and is the operator's decision.
pub(crate) fn exec_again(variables: Vec<(&str, String)>) -> io::Result<Infallible> {
    let identity = |path: &Path| path.metadata().map(|found| (found.dev(), found.ino()));
    let is_ours = |path: &PathBuf| matches!((identity(path), identity(Path::new(RUNNING))), (Ok(a), Ok(b)) if a == b);
    let in_place = std::env::current_exe().ok().filter(is_ours);
    let mut environment: SortedMap<_, _> = std::env::vars_os().collect();
    environment.extend(variables.into_iter().map(|(name, value)| (name.into(), value.into())));
    // The calling thread may have a name of its own.
    if let Ok(name) = std::fs::read_to_string("/proc/self/comm") {
        environment.insert(NAME.into(), name.trim_end_matches('\n').into());
    }
    exec(in_place.unwrap_or_else(|| PathBuf::from(RUNNING)), environment)
}

/// SIGPIPE must stay ignored, because other threads write to sockets until the process is replaced. `Command::exec`
/// makes it fatal first.
fn exec(program: PathBuf, environment: SortedMap<OsString, OsString>) -> io::Result<Infallible> {
    let words = c_strings(std::env::args_os())?;
    let environment = c_strings(environment.into_iter().map(|(name, value)| [name, value].join(OsStr::new("="))))?;
    Ok(nix::unistd::execve(&CString::new(program.into_os_string().into_vec())?, &words, &environment)?)
}

fn c_strings(words: impl Iterator<Item = OsString>) -> Result<Vec<CString>, NulError> {
    words.map(|word| CString::new(word.into_vec())).collect()
}

/// Takes the name that the process had before `exec_again`, by which `ps` and `pgrep` find it. Call it on the main
/// thread.
pub fn restore_name() -> io::Result<()> {
    let Ok(name) = std::env::var(NAME) else { return Ok(()) };
    Ok(prctl::set_name(&CString::new(name)?)?)
}

#[cfg(test)]
mod tests {
    use nix::sys::signal::Signal;

    use super::*;

    /// A failed attempt leaves the process as it is in the last moment before a successful one.
    #[test]
    fn a_closed_socket_cannot_kill_a_process_that_replaces_itself() {
        let Err(error) = exec("/no/such/program".into(), SortedMap::new());
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
        let ignored = procfs::process::Process::myself().unwrap().status().unwrap().sigign;
        assert_ne!(ignored & (1 << (Signal::SIGPIPE as u64 - 1)), 0);
    }
}
