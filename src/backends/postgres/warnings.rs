//! Passes the server's warnings on, and tells which of them put a commit in doubt.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_postgres::error::DbError;

/// A server may warn with every commit, and with other numbers each time.
const QUIET: Duration = Duration::from_secs(600);
const MOST_KINDS: usize = 16;

/// When each function of the server was last quoted.
#[derive(Default)]
pub(super) struct Warnings(Mutex<Vec<(String, Instant)>>);

impl Warnings {
    pub(super) fn pass_on(&self, host: &str, warning: &DbError) {
        let kind = warning.routine().unwrap_or_default();
        let mut logged = self.0.lock();
        logged.retain(|(_, at)| at.elapsed() < QUIET);
        if logged.len() < MOST_KINDS && logged.iter().all(|(other, _)| other != kind) {
            logged.push((kind.to_owned(), Instant::now()));
            tracing::warn!(hint = warning.hint(), "the database at {host} warns: {}", warning.message());
        }
    }
}

/// A server that stops waiting for its standby only warns, and then reports success. That warning has no code of its own
/// and its text is translated, so its source file tells it apart. A warning that names no source may be that one.
pub(super) fn puts_commit_in_doubt(file: Option<&str>) -> bool {
    file.is_none_or(|file| file.contains("syncrep"))
}
