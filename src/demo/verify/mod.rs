//! `oncelog demo --verify`: transactions whose commits were answered must be readable, whole and once, whatever happens to
//! the broker meanwhile or between two runs.

mod account;
mod desk;
mod judge;
mod reader;
mod writer;

use std::convert::Infallible;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::stage::every;
use super::{DemoError, LINE};
use crate::cli::Demo;
use crate::client::Bootstrap;
use account::Keeper;
use desk::Desk;
use judge::Findings;

const WRITERS: usize = 4;
/// What was answered in the last moment before a kill of this program may not be remembered.
const KEEPING: Duration = Duration::from_secs(1);
/// How long writers may take to finish, and then the broker to let all be read once more.
const FAREWELL: Duration = Duration::from_secs(60);

/// Writes and checks until the time is over or a signal comes, and then checks all of it once more.
pub(super) async fn run(flags: &Demo, bootstrap: Bootstrap, out: &mut (dyn Write + Send)) -> Result<(), DemoError> {
    let mut signals = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let path = match &flags.state {
        Some(path) => path.clone(),
        None => account::default_path(flags.bootstrap.first()).map_err(DemoError::Unverified)?,
    };
    let (mut keeper, account) = Keeper::open(&path).map_err(DemoError::Unverified)?;
    let before = account.answered();
    match before {
        0 => writeln!(out, "answered transactions are remembered in {}", path.display())?,
        _ => {
            writeln!(out, "{before} transactions of earlier runs are checked too, which {} remembers", path.display())?
        }
    }
    let desk = Arc::new(Desk::new(bootstrap, account));
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        writers.spawn(writer::write(Arc::clone(&desk), writer));
    }
    let mut watch = Watch { desk: &desk, began: Instant::now(), out, spoiled: None };
    let was_told = tokio::select! {
        ended = keep(&desk, &mut keeper) => match ended? {},
        ended = watch.go() => match ended? {},
        () = told(&mut signals) => true,
        () = over(flags.length) => false,
    };
    desk.close();
    if desk.account().cluster_id.is_none() {
        // No broker was ever reached, in this run or in an earlier one: there is nothing to check, and nobody to wait for.
        return if was_told { Ok(()) } else { Err(DemoError::Idle(desk.last_failure().unwrap_or_default())) };
    }
    let last = tokio::select! {
        last = finish(&desk, &mut writers) => last,
        () = told(&mut signals) => Err("asked to stop a second time".to_owned()),
    };
    keeper.keep(&desk.account())?;
    let findings = last.map_err(|why| unchecked(&desk, &path, &why))?;
    watch.conclude(&findings)?;
    let idle = findings.answered == before && !was_told;
    if idle { Err(DemoError::Idle(desk.last_failure().unwrap_or_default())) } else { Ok(()) }
}

async fn told((terminate, interrupt): &mut (Signal, Signal)) {
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}

async fn over(length: Option<Duration>) {
    match length {
        Some(length) => sleep(length).await,
        None => std::future::pending().await,
    }
}

/// Remembers what is answered, and ends when it is not the same cluster any more that answers.
async fn keep(desk: &Desk, keeper: &mut Keeper) -> Result<Infallible, DemoError> {
    let mut ticks = every(KEEPING);
    loop {
        ticks.tick().await;
        keeper.keep(&desk.account())?;
        if desk.stranger().is_some() {
            return Err(unchecked(desk, keeper.path(), ""));
        }
    }
}

/// Why what was answered cannot be compared with what is there.
fn unchecked(desk: &Desk, path: &Path, why: &str) -> DemoError {
    let (account, path) = (desk.account(), path.display());
    let (answered, known) = (account.answered(), account.cluster_id.unwrap_or_default());
    DemoError::Unverified(match desk.stranger() {
        Some(stranger) => format!(
            "another cluster ({stranger}) answers now: its data directory is another one, or the address leads elsewhere. \
             {answered} transactions were answered by cluster {known} and are not checked; remove {path} to begin anew"
        ),
        None => format!(
            "{answered} transactions were answered and could not be checked at the end: {why}. {path} has them for the next run"
        ),
    })
}

/// Waits until writers have finished, and reads all once more. The broker may be away just then.
async fn finish(desk: &Desk, writers: &mut JoinSet<()>) -> Result<Findings, String> {
    let all = async { while writers.join_next().await.is_some() {} };
    if timeout(FAREWELL, all).await.is_err() {
        writers.shutdown().await;
    }
    let began = Instant::now();
    loop {
        match reader::check(desk).await {
            Ok(findings) => return Ok(findings),
            Err(failure) if desk.stranger().is_some() || began.elapsed() > FAREWELL => return Err(failure.to_string()),
            Err(_) => sleep(KEEPING).await,
        }
    }
}

/// Checks again and again, and says what it finds.
struct Watch<'a> {
    desk: &'a Desk,
    began: Instant,
    out: &'a mut (dyn Write + Send),
    /// The first check that found something wrong.
    spoiled: Option<String>,
}

impl Watch<'_> {
    async fn go(&mut self) -> Result<Infallible, DemoError> {
        loop {
            let began = Instant::now();
            let checked = reader::check(self.desk).await;
            let at = self.began.elapsed().as_secs();
            match checked {
                Ok(findings) => self.tell(&format!("{at:>5} s"), &findings)?,
                Err(failure) => writeln!(self.out, "{at:>5} s: waiting for the broker: {failure}")?,
            }
            // What is kept may take long to read, and the broker has other work.
            sleep(LINE.max(began.elapsed().saturating_mul(5))).await;
        }
    }

    fn tell(&mut self, when: &str, findings: &Findings) -> Result<(), DemoError> {
        if !findings.are_good() && self.spoiled.is_none() {
            self.spoiled = Some(format!("{}: {findings}", when.trim_start()));
        }
        findings.told.iter().try_for_each(|what| writeln!(self.out, "         {what}"))?;
        Ok(writeln!(self.out, "{when}: {findings}")?)
    }

    fn conclude(&mut self, findings: &Findings) -> Result<(), DemoError> {
        self.tell("ended", findings)?;
        match &self.spoiled {
            None => Ok(()),
            Some(_) if !findings.are_good() => Err(DemoError::Unverified(findings.to_string())),
            Some(before) => Err(DemoError::Unverified(format!("all is there now, but was not after {before}"))),
        }
    }
}
