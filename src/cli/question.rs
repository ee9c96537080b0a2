//! Asks before a change that cannot be undone.

use std::io::{self, IsTerminal, Write};

/// Shows `facts` on standard error, and fails unless somebody at a terminal says yes. A script gets `advice`.
pub(super) fn confirm(facts: &str, question: &str, advice: &str) -> Result<(), String> {
    let failed = |error: io::Error| format!("nothing is changed, because the question has failed: {error}");
    write!(io::stderr(), "{facts}").map_err(failed)?;
    if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
        return Err(format!("nothing is changed: {advice}"));
    }
    write!(io::stderr(), "{question} [y/N] ").map_err(failed)?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(failed)?;
    let agrees = ["y", "yes"].contains(&answer.trim().to_lowercase().as_str());
    if agrees { Ok(()) } else { Err("nothing is changed".to_owned()) }
}
