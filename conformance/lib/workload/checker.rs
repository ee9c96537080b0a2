//! Pauses the clients, and compares what they were told with what the broker has.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use crate::child::{now, quiet};
use crate::clients::{GROUP, INPUTS, Run, queue};
use crate::history::{AnomalyKind, Part, Rest, Topic, View};
use crate::process::Failed;
use crate::readers::{Poller, parts};

/// How long clients may take to finish an attempt. This exceeds all their own timeouts.
const OUTCOME: Duration = Duration::from_secs(25);
/// How long transactions may take to time out and have their markers written.
const AT_REST: Duration = Duration::from_secs(10);
const GLANCE: Duration = Duration::from_millis(10);

pub struct Checker<'a> {
    run: &'a Run,
    clients: Vec<String>,
    poller: Poller<'a>,
    /// The offset up to which each partition has been checked.
    checked: BTreeMap<Part, i64>,
}

impl<'a> Checker<'a> {
    pub fn new(run: &'a Run, clients: &[String]) -> Self {
        Self { run, clients: clients.to_vec(), poller: Poller::new(run), checked: BTreeMap::new() }
    }

    /// Pauses the clients. If one hangs, this records an anomaly and returns false.
    pub fn pause(&self) -> bool {
        let patience = self.run.allow(OUTCOME);
        let busy = self.run.gate.shut(patience);
        if !busy.is_empty() {
            let detail = format!("without an outcome within {patience:?}: {}", busy.join(", "));
            self.run.history.lock().wrong(AnomalyKind::Stuck, None, detail);
        }
        busy.is_empty()
    }

    /// Makes the next check read all records again.
    pub fn rewind(&mut self) {
        self.checked.clear();
    }

    /// Waits for transactions to end, then reads and checks the new records.
    pub fn check(&mut self) -> Result<(), Failed> {
        let patience = self.run.allow(AT_REST);
        let mut rest = self.settle(patience)?;
        for (part, stable, high_watermark) in &rest.ends {
            let from = self.checked.insert(*part, *stable).unwrap_or(0);
            // A partition that is being opened or reloaded returns a retriable error.
            patiently(patience, &format!("the records of {part}"), || {
                let is_read = self.poller.read(View::Uncommitted, *part, (from, *high_watermark))
                    && self.poller.read(View::Committed, *part, (from, *stable));
                is_read.then_some(())
            })?;
        }
        self.poller.explain_duplicates();
        rest.processors = (GROUP.to_owned(), BTreeMap::new());
        for number in 0..INPUTS {
            let stands = patiently(patience, "a group's offset", || self.poller.group(GROUP, number))?;
            rest.processors.1.insert(number, stands);
        }
        for name in self.clients.iter().filter(|name| name.starts_with("raw")) {
            let stands = patiently(patience, "a client's own offset", || self.poller.group(name, 0))?;
            rest.own.insert(name.clone(), stands);
        }
        let began = now();
        while !self.run.history.lock().not_consumed().is_empty() && began.elapsed() < patience {
            std::thread::sleep(GLANCE);
        }
        self.run.history.lock().check(&rest);
        patiently(patience, "the share group's progress", || queue::check(self.run)).map(drop)
    }

    /// Compares the broker's history with all that was read. The clients must be paused and checked.
    pub fn check_history(&self, program: &Path) -> Result<(), Failed> {
        let mut consume = quiet(program, Path::new("/"));
        consume.args(["consume", "--whole-transactions", Topic::Out.name(), "--from", "0", "--timeout", "60s"]);
        consume.args(["--bootstrap", &self.run.bootstrap()]);
        // A proxy may cut the command's connection.
        let mut complaint = Vec::new();
        let said = patiently(Duration::from_secs(60), "the history", || {
            let said = consume.output().unwrap();
            complaint.clone_from(&said.stderr);
            said.status.success().then_some(said)
        });
        let said = said.map_err(|_| Failed::new(&String::from_utf8_lossy(&complaint)))?;
        let place = |record: &Value| {
            let number = record["partition"].as_i64().unwrap().try_into().unwrap();
            (Part { topic: Topic::Out, number }, record["offset"].as_i64().unwrap())
        };
        let mut lines = Vec::new();
        for line in serde_json::Deserializer::from_slice(&said.stdout).into_iter::<Value>() {
            lines.push(line.unwrap()["records"].as_array().unwrap().iter().map(place).collect());
        }
        self.run.history.lock().check_recorded(&lines);
        Ok(())
    }

    /// Waits until no transaction is open or blocks a last stable offset, and returns that state.
    fn settle(&mut self, patience: Duration) -> Result<Rest, Failed> {
        let began = now();
        loop {
            let mut ends = Vec::new();
            for part in parts() {
                let poller = &mut self.poller;
                let stable = patiently(patience, "a last stable offset", || poller.end(part, View::Committed))?;
                let high_watermark = patiently(patience, "a high watermark", || poller.end(part, View::Uncommitted))?;
                ends.push((part, stable, high_watermark));
            }
            let open = patiently(patience, "the transactions", || self.poller.open())?;
            let settled = open.is_empty() && ends.iter().all(|(_, stable, high_watermark)| stable == high_watermark);
            if settled || began.elapsed() > patience {
                return Ok(Rest { ends, open, ..Rest::default() });
            }
            std::thread::sleep(self.run.mode.idle() / 2);
        }
    }
}

fn patiently<T>(patience: Duration, what: &str, mut ask: impl FnMut() -> Option<T>) -> Result<T, Failed> {
    let began = now();
    loop {
        if let Some(answer) = ask() {
            return Ok(answer);
        }
        if began.elapsed() > patience {
            return Err(Failed::new(&format!("{what} cannot be had within {patience:?}")));
        }
        std::thread::sleep(GLANCE);
    }
}
