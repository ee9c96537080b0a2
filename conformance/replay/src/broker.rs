//! Starts the broker for a replay, as a child process or in-process with disk fault injection.

use std::fs::File;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use oncelog_config::{Config, HostPort, ListenerName};
use oncelog_server::{BrokerDependencies, RunningBroker, start};
use oncelog_store::faults::{DiskFault, DiskFaultRule, DiskFaults, FaultyDisk, Operation};
use oncelog_test_support::child::free_port;
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

use crate::play::Gate;
use crate::script::Setup;

/// Markers can be delayed for topics with this prefix.
const HELD: &str = "held-";

/// The settings that correspond to those of `conformance/lib/kafka`.
const SECURED: [(&str, &str); 5] = [
    ("ONCELOG_LISTENERS__EXTERNAL__PROTOCOL", "SASL_PLAINTEXT"),
    ("ONCELOG_SASL__MECHANISMS", "PLAIN,SCRAM-SHA-256"),
    ("ONCELOG_USERS", "admin:secret,alice:secret,bob:secret"),
    ("ONCELOG_ACL__ENABLED", "true"),
    ("ONCELOG_ACL__SUPER_USERS", "User:admin"),
];
const PERMISSIVE: [(&str, &str); 2] =
    [("ONCELOG_ACL__ALLOW_EVERYONE_IF_NO_ACL_FOUND", "true"), ("ONCELOG_SASL__MAX_REAUTH_MS", "3600000")];

/// A broker process on a free port with its own directory.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    pub(crate) address: SocketAddr,
    dir: TempDir,
}

impl Process {
    pub(crate) fn start(program: &Path, setup: Setup) -> std::io::Result<Self> {
        let dir = TempDir::new()?;
        let port = free_port();
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        let mut command = Command::new(std::path::absolute(program)?);
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("ONCELOG_") || name.starts_with("KAFKA_"))
        {
            command.env_remove(name);
        }
        let settings = [
            ("DATA_DIR", dir.path().join("data").display().to_string()),
            ("ADMIN__BIND", "127.0.0.1:0".to_owned()),
            ("LISTENERS__EXTERNAL__BIND", address.to_string()),
            ("LISTENERS__EXTERNAL__ADVERTISED", address.to_string()),
            ("STORAGE__RESERVE_BYTES", "0".to_owned()),
        ];
        for (name, value) in settings {
            command.env(format!("ONCELOG_{name}"), value);
        }
        if setup == Setup::Version2 {
            command.env("ONCELOG_TRANSACTIONS__VERSION", "2");
        }
        if setup.is_secured() {
            command.envs(SECURED);
        }
        if setup == Setup::Permissive {
            command.envs(PERMISSIVE);
        }
        let log = File::create(dir.path().join("broker.log"))?;
        let child =
            command.current_dir(dir.path()).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?;
        let mut process = Self { child, address, dir };
        for _ in 0..1_000 {
            if TcpStream::connect(address).is_ok() {
                return Ok(process);
            }
            if let Some(status) = process.child.try_wait()? {
                return Err(std::io::Error::other(format!("the broker ended: {status}\n{}", process.log())));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Err(std::io::Error::other(format!("the broker does not serve\n{}", process.log())))
    }

    /// Returns the end of the broker's log.
    pub(crate) fn log(&self) -> String {
        let text = std::fs::read_to_string(self.dir.path().join("broker.log")).unwrap_or_default();
        let lines: Vec<&str> = text.lines().rev().take(20).collect();
        lines.into_iter().rev().collect::<Vec<_>>().join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        drop((self.child.kill(), self.child.wait()));
    }
}

pub(crate) struct InProcess {
    runtime: Runtime,
    running: Option<RunningBroker>,
    pub(crate) address: SocketAddr,
    faults: DiskFaults,
    _dir: TempDir,
}

impl InProcess {
    pub(crate) fn start() -> std::io::Result<Self> {
        let dir = TempDir::new()?;
        let mut config = Config::builtin();
        config.data_dir = dir.path().join("data");
        config.listeners.open(ListenerName::External).bind = HostPort::new("127.0.0.1", 0);
        "127.0.0.1".clone_into(&mut config.listeners.open(ListenerName::External).advertised.host);
        config.admin.bind = HostPort::new("127.0.0.1", 0);
        config.storage.reserve_bytes = 0;
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let faults = DiskFaults::default();
        let mut parts = BrokerDependencies::real(&config);
        let own = faults.clone();
        parts.wrap_disk = Box::new(move |disk| Arc::new(FaultyDisk::new(disk, own)));
        let running =
            runtime.block_on(start(config, parts)).map_err(|error| std::io::Error::other(error.to_string()))?;
        let address = running.external().ok_or_else(|| std::io::Error::other("no listener"))?;
        Ok(Self { runtime, running: Some(running), address, faults, _dir: dir })
    }
}

impl Gate for InProcess {
    fn hold(&self) {
        self.faults.add(DiskFaultRule::always(Operation::Write, HELD, DiskFault::NoSpace));
    }

    fn release(&self) {
        self.faults.clear();
    }
}

impl Drop for InProcess {
    fn drop(&mut self) {
        if let Some(running) = self.running.take() {
            self.runtime.block_on(running.crash());
        }
    }
}
