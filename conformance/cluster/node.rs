//! A broker's process, with its admin port and its commands.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use parking_lot::Mutex;

use super::network::Host;
use super::{WAIT, wait};
use crate::child::{self, PATIENCE, Said, free_port, series};
use crate::process::Broker;

/// A follower's port looks free, and `free_port` begins again after a hundred. So the ports of earlier nodes are used first.
static SPARE_PORTS: Mutex<Vec<u16>> = Mutex::new(Vec::new());

pub(super) const FOLLOWS: &str = "following another broker";

pub(super) struct Node {
    pub(super) process: Broker,
    admin: SocketAddr,
}

impl Node {
    /// Its data directory is in `dir`, and its log in `notes`.
    pub(super) fn new(program: &Path, dir: &Path, notes: &Path, advertised: SocketAddr) -> Self {
        [dir, notes].iter().for_each(|dir| std::fs::create_dir_all(dir).unwrap());
        let [port, admin] = [(); 2].map(|()| SPARE_PORTS.lock().pop().unwrap_or_else(free_port));
        let admin = SocketAddr::from(([127, 0, 0, 1], admin));
        let mut process = Broker::new(program, dir, notes, port, advertised, 1);
        process.patience = WAIT.patience;
        process.set("ONCELOG_ADMIN__BIND", &admin.to_string());
        process.set("ONCELOG_CONSOLE__BIND", "off");
        process.set("ONCELOG_TOPICS__COMPACTION_CHECK_INTERVAL_MS", "1000");
        Self { process, admin }
    }

    pub(super) fn move_to(&mut self, host: &Host) {
        self.process.move_to(host.namespace(), host.address.into());
        self.admin.set_ip(host.admin.into());
        self.process.set("ONCELOG_ADMIN__BIND", &self.admin.to_string());
    }

    /// Kills it, and deletes its data directory.
    pub(super) fn destroy(&mut self) {
        self.process.kill();
        if self.process.data_dir().exists() {
            std::fs::remove_dir_all(self.process.data_dir()).unwrap();
        }
    }

    /// Returns the body whatever the status, or nothing if the admin port does not answer.
    pub(super) fn page(&self, path: &str) -> String {
        let ask = || -> std::io::Result<String> {
            let (mut stream, mut answer) = (TcpStream::connect(self.admin)?, String::new());
            stream.set_read_timeout(Some(PATIENCE))?;
            // Only a secured broker has the file, and an earlier release trusts this address instead.
            let token = std::fs::read_to_string(self.process.data_dir().join("admin.token"));
            let header = token.map(|token| format!("Authorization: Bearer {token}\r\n")).unwrap_or_default();
            stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n{header}\r\n").as_bytes())?;
            stream.read_to_string(&mut answer).map(|_| answer)
        };
        ask().unwrap_or_default().split_once("\r\n\r\n").unwrap_or_default().1.to_owned()
    }

    pub(super) fn is_ready(&self) -> bool {
        self.page("/readyz").starts_with("ready\n")
    }

    /// Waits until `/readyz` begins with `state` and has this text.
    #[track_caller]
    fn await_page(&mut self, state: &str, text: &str) {
        wait(&format!("/readyz says {state:?} and {text:?}"), || {
            self.process.runs().unwrap();
            let page = self.page("/readyz");
            page.starts_with(state) && page.contains(text)
        });
    }

    #[track_caller]
    pub(super) fn await_saying(&mut self, text: &str) {
        self.await_page("", text);
    }

    /// Until its lease has passed, a leader is ready and may give the same reason in a warning.
    #[track_caller]
    pub(super) fn await_unready(&mut self, reason: &str) {
        self.await_page("not ready\n", reason);
    }

    #[track_caller]
    pub(super) fn await_ready(&mut self) {
        wait("a ready broker", || self.process.runs().map(|()| self.is_ready()).unwrap());
    }

    /// The value of `oncelog_cluster_NAME`.
    #[track_caller]
    pub(super) fn metric(&self, name: &str) -> f64 {
        let mut value = None;
        wait(&format!("the metric {name}"), || {
            value = series(&self.page("/metrics")).remove(&format!("oncelog_cluster_{name}"));
            value.is_some()
        });
        value.unwrap()
    }

    /// How often the log has this text.
    pub(super) fn logged(&self, text: &str) -> usize {
        self.process.log().matches(text).count()
    }

    /// Fails if it has started over, and so lost its state.
    #[track_caller]
    pub(super) fn assert_first_life(&self) {
        assert_eq!((self.logged("joined the cluster"), self.logged("starting over")), (1, 0), "lives and restarts");
    }

    /// Runs a command with this broker's settings.
    pub(super) fn run(&self, words: &[&str]) -> Said {
        child::run_within(WAIT.patience, self.process.command().args(words))
    }

    /// Returns all output of a command, which must end with this code.
    #[track_caller]
    pub(super) fn output(&self, words: &[&str], code: i32) -> String {
        let said = self.run(words);
        assert_eq!(said.code, Some(code), "{words:?}: {said:?}");
        said.stdout + &said.stderr
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.process.kill();
        SPARE_PORTS.lock().extend([self.process.address().port(), self.admin.port()]);
    }
}
