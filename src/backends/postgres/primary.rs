//! Finds the server on which the journal goes on.
//!
//! After a fail-over the old primary may run on, or come back. It still calls itself a primary, and takes every call except
//! a commit that waits for a standby. So all hosts are asked, and the writable ones are compared.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use oncelog_cluster::backend::{Outage, Unavailable};

use super::PostgresDatabase;
use super::address::{Address, Host};
use super::connect::{keeps_sessions, open, set_up};
use super::failure::Failure;
use super::session::{Connection, Server, Session};
use super::sql::Query;

/// How long the other hosts may still take once a server that can commit has answered.
const GRACE: Duration = Duration::from_millis(500);

/// Which servers a connection accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    Writable,
    PreferablyWritable,
}

/// The server that a process has found last. All its connections follow it there.
#[derive(Default)]
pub(super) struct Chosen {
    started: Mutex<String>,
    timeline: AtomicI64,
    /// The highest number of a frame that the process has appended or read.
    last: AtomicI64,
    pooling: Mutex<Pooling>,
}

/// What lies between the process and its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Pooling {
    #[default]
    Untested,
    /// Nothing, or a pooler that leaves a session its server process.
    Sessions,
    /// The next connection tests it again.
    Transactions,
}

impl Chosen {
    pub(super) fn is(&self, server: &Server) -> bool {
        *self.started.lock() == server.started
    }

    pub(super) fn note_frame(&self, number: i64) {
        self.last.fetch_max(number, Ordering::Relaxed);
    }

    /// Ends all connections if the other has met a pooler in transaction mode and no better host.
    pub(super) fn learn_from(&self, other: &Self) {
        if *other.pooling.lock() == Pooling::Transactions {
            *self.pooling.lock() = Pooling::Transactions;
            self.started.lock().clear();
        }
    }

    /// Whether that is an old primary, which answers alone because the new one is away or slow.
    fn has_left(&self, server: Progress) -> bool {
        server.timeline < self.timeline.load(Ordering::Relaxed)
            && server.last.is_some_and(|last| last <= self.last.load(Ordering::Relaxed))
    }

    fn choose(&self, connection: Connection, progress: Option<Progress>) -> Connection {
        *self.pooling.lock() = Pooling::Sessions;
        self.started.lock().clone_from(&connection.session.server.started);
        self.timeline.store(progress.map_or(0, |progress| progress.timeline), Ordering::Relaxed);
        connection
    }
}

/// What decides between two writable servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Progress {
    /// Each promotion raises it.
    timeline: i64,
    /// The number of the journal's last frame, if there is a cluster.
    last: Option<i64>,
    is_stalled: bool,
}

impl Progress {
    fn beats(self, other: Self) -> bool {
        // A promotion counts, unless the journal has gone on without the promoted server and still can.
        let outlives = |old: Self, promoted: Self| !old.is_stalled && old.last > promoted.last;
        match self.timeline.cmp(&other.timeline) {
            _ if self.last.is_some() != other.last.is_some() => self.last.is_some(),
            std::cmp::Ordering::Greater => !outlives(other, self),
            std::cmp::Ordering::Less => outlives(self, other),
            std::cmp::Ordering::Equal => (!self.is_stalled, self.last) > (!other.is_stalled, other.last),
        }
    }
}

enum Answer {
    Writable(Connection),
    /// A standby, or a server that is read-only.
    Readable(Connection, Failure),
    Failed(Failure),
}

/// Whether commits wait for a standby that is not there. Replicated storage such as Neon's is a standby that the server
/// does not list, so there only a commit that waits counts.
pub(super) async fn is_stalled(session: &mut Session, has_replicated_storage: bool) -> Result<bool, Failure> {
    let row = session.one(Query::Stalled, &[]).await?;
    Ok(row.try_get(0)? && !has_replicated_storage || row.try_get(1)?)
}

async fn progress(session: &mut Session, has_replicated_storage: bool) -> Result<Progress, Failure> {
    // A service that tells no timeline never has two primaries.
    let timeline = session.timeline().await?.number;
    let ends = if session.identity().await?.is_some() { session.rows(Query::Bounds, &[]).await? } else { Vec::new() };
    let last = ends.last().map(|row| row.try_get(0)).transpose()?;
    Ok(Progress { timeline, last, is_stalled: is_stalled(session, has_replicated_storage).await? })
}

/// The test comes before any setting, which a pooler would pass on to its other clients.
async fn open_session(database: &PostgresDatabase, address: &Address, host: &Host) -> Result<Connection, Failure> {
    let mut connection = open(address, host, &database.warnings).await?;
    if *database.chosen.pooling.lock() != Pooling::Sessions {
        let mut second = open(address, host, &database.warnings).await?;
        if !keeps_sessions(&mut connection, &mut second).await? {
            *database.chosen.pooling.lock() = Pooling::Transactions;
            return Err(Failure::TransactionPooler);
        }
    }
    Ok(connection)
}

async fn ask(database: &PostgresDatabase, address: &Address, host: &Host) -> Answer {
    match open_session(database, address, host).await {
        Err(failure) => Answer::Failed(failure),
        Ok(mut connection) => match connection.run(set_up).await {
            Ok(()) => Answer::Writable(connection),
            Err(failure @ (Failure::Standby | Failure::ReadOnly)) => Answer::Readable(connection, failure),
            Err(failure) => Answer::Failed(failure),
        },
    }
}

/// Asks all hosts side by side, and returns the answers in the order of the URL. A silent host is waited for only while
/// no server can commit.
async fn ask_all<'a>(database: &PostgresDatabase, address: &'a Address) -> Vec<(&'a Host, Answer)> {
    let numbered = async |(index, host)| (index, host, ask(database, address, host).await);
    let mut pending: FuturesUnordered<_> = address.hosts.iter().enumerate().map(numbered).collect();
    let mut answers = Vec::new();
    let mut deadline = None;
    loop {
        let next = match deadline {
            Some(deadline) => timeout_at(deadline, pending.next()).await.unwrap_or(None),
            None => pending.next().await,
        };
        let Some((index, host, mut answer)) = next else { break };
        if let (Answer::Writable(connection), None, false) = (&mut answer, deadline, pending.is_empty()) {
            match connection.run(async |session| is_stalled(session, database.has_replicated_storage).await).await {
                Ok(true) => {}
                Ok(false) => deadline = Some(Instant::now() + GRACE),
                Err(failure) => answer = Answer::Failed(failure),
            }
        }
        answers.push((index, host, answer));
    }
    answers.sort_by_key(|(index, ..)| *index);
    answers.into_iter().map(|(_, host, answer)| (host, answer)).collect()
}

pub(super) async fn find(database: &PostgresDatabase, wanted: Wanted) -> Result<Connection, Unavailable> {
    let address = &*database.source.current();
    let chosen = &database.chosen;
    let answers = ask_all(database, address).await;
    let mut best: Option<(Progress, Connection)> = None;
    let mut readable = None;
    let mut failures = Vec::new();
    for (host, answer) in answers {
        match answer {
            Answer::Writable(connection) if address.hosts.len() == 1 => return Ok(chosen.choose(connection, None)),
            Answer::Writable(mut connection) => match connection
                .run(async |session| progress(session, database.has_replicated_storage).await)
                .await
            {
                Ok(own) if chosen.has_left(own) => failures.push((host, Failure::OldPrimary)),
                Ok(own) if best.as_ref().is_none_or(|(other, _)| own.beats(*other)) => best = Some((own, connection)),
                Ok(_) => {}
                Err(failure) => failures.push((host, failure)),
            },
            Answer::Readable(connection, failure) => {
                readable.get_or_insert(connection);
                failures.push((host, failure));
            }
            Answer::Failed(failure) => failures.push((host, failure)),
        }
    }
    let second_best = readable.filter(|_| wanted == Wanted::PreferablyWritable);
    let best = best.map(|(progress, connection)| (Some(progress), connection));
    let (progress, connection) =
        best.or(second_best.map(|connection| (None, connection))).ok_or_else(|| unavailable(address, &failures))?;
    Ok(chosen.choose(connection, progress))
}

fn unavailable(address: &Address, failures: &[(&Host, Failure)]) -> Unavailable {
    let causes: Vec<String> =
        failures.iter().map(|(host, failure)| format!("at {host} {}", failure.predicate(address.name()))).collect();
    // One host that may come back is enough.
    let outage = failures.iter().map(|(_, failure)| failure.outage()).fold(Outage::Lasting, Ord::min);
    Unavailable { why: format!("the database {}", causes.join("; the one ")), outage }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_on_which_the_journal_goes_on_wins() {
        let server = |timeline, last, is_stalled| Progress { timeline, last, is_stalled };
        for (what, winner, loser) in [
            ("just promoted", server(2, Some(9), true), server(1, Some(9), true)),
            ("the old one has an unconfirmed frame", server(2, Some(9), false), server(1, Some(10), true)),
            ("the old one is back without waiting for standbys", server(2, Some(50), true), server(1, Some(9), false)),
            ("a standby was promoted by mistake", server(1, Some(50), false), server(2, Some(9), false)),
            ("a copy of the primary", server(1, Some(50), false), server(1, Some(9), false)),
            ("a copy that has no standby", server(1, Some(9), false), server(1, Some(10), true)),
            ("an empty database", server(1, Some(9), true), server(3, None, false)),
        ] {
            assert!(winner.beats(loser) && !loser.beats(winner), "{what}");
        }
    }
}
