//! The crash test's clients and checker, at work on a cluster.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use super::fixture::Cluster;
use super::wait;
use crate::checker::Checker;
use crate::clients::{self, Run, queue};
use crate::history::{PRINTED, View};
use crate::raw::Client;
use crate::readers;

/// One writer of each kind.
const WRITERS: usize = 6;
/// The pauses between a writer's attempts. The short one makes it likely that a fault meets requests in flight.
const CALM: Duration = Duration::from_millis(400);
const BRISK: Duration = Duration::from_millis(20);

pub(super) struct Load {
    run: &'static Run,
    checker: Checker<'static>,
    over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
    /// The program that reads the history at the end. Releases without a history leave gaps in it.
    history_reader: Option<PathBuf>,
}

impl Load {
    /// Returns when the clients commit.
    pub(super) fn start(cluster: &Cluster<'_>) -> Self {
        let (run, history_reader) = (cluster.run, Some(cluster.options.broker.clone()));
        clients::prepare(&mut run.broker.connect(Client::try_connect).unwrap());
        let (names, over) = (clients::names(WRITERS), Arc::new(AtomicBool::new(false)));
        let mut load = Self { run, checker: Checker::new(run, &names), over, threads: Vec::new(), history_reader };
        for (number, name) in (0..).zip(names) {
            load.spawn(move |_| clients::work(run, &name, number));
        }
        for view in [View::Committed, View::Uncommitted] {
            load.spawn(move |over| readers::consume(run, view, over));
        }
        load.spawn(move |over| readers::poll(run, over));
        load.work();
        load
    }

    /// For a cluster in which an earlier release leads at times.
    pub(super) fn without_history(mut self) -> Self {
        self.history_reader = None;
        self
    }

    fn spawn(&mut self, work: impl FnOnce(&AtomicBool) + Send + 'static) {
        let (over, name) = (Arc::clone(&self.over), format!("a client of {}", std::thread::current().name().unwrap()));
        self.threads.push(std::thread::Builder::new().name(name).spawn(move || work(&over)).unwrap());
    }

    pub(super) fn committed(&self) -> usize {
        self.run.history.lock().count().committed
    }

    /// Lets the clients work quickly for a while. The attempts that run at its end are the last quick ones.
    pub(super) fn burst(&self, time: Duration) {
        self.run.gate.open_slowly(BRISK);
        std::thread::sleep(time);
        self.run.gate.open_slowly(CALM);
    }

    /// Lets the clients work, and returns when they have committed two more transactions.
    #[track_caller]
    pub(super) fn work(&self) {
        self.run.gate.open_slowly(CALM);
        let before = self.committed();
        wait("commits of the clients", || self.committed() >= before + 2);
    }

    /// Pauses the clients, and checks what is new. No transaction of the scenario's own may be open.
    #[track_caller]
    pub(super) fn check(&mut self) {
        let checked = if self.checker.pause() { self.checker.check() } else { Ok(()) };
        self.assert_no_anomaly();
        checked.unwrap();
        assert!(!self.threads.iter().any(JoinHandle::is_finished), "a client has ended");
    }

    #[track_caller]
    fn assert_no_anomaly(&self) {
        let anomalies: Vec<_> =
            self.run.history.lock().anomalies().iter().take(PRINTED).map(ToString::to_string).collect();
        assert!(anomalies.is_empty(), "seed {}:\n{}", self.run.seed, anomalies.join("\n"));
    }

    pub(super) fn summary(&self) -> String {
        let history = self.run.history.lock();
        let (count, anomalies) = (history.count(), history.anomalies().len());
        format!(
            "transactions {} committed {} aborted {} records {} anomalies {anomalies}",
            count.transactions, count.committed, count.aborted, count.records
        )
    }

    /// Checks that the clients can still commit, reads everything again, and ends them while the broker serves.
    #[track_caller]
    pub(super) fn finish(mut self) -> String {
        self.work();
        self.checker.rewind();
        self.check();
        if let Some(program) = &self.history_reader {
            self.checker.check_history(program).unwrap();
        }
        queue::drain(self.run);
        self.assert_no_anomaly();
        self.stop();
        self.threads.drain(..).for_each(|thread| thread.join().unwrap());
        self.summary()
    }

    fn stop(&self) {
        self.over.store(true, Ordering::Release);
        self.run.gate.close();
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop();
    }
}
