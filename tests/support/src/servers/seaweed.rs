//! SeaweedFS as an S3 server with one bucket.

use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::json;
use tempfile::{TempDir, TempPath};

use super::process::{Process, folder_of};
use crate::child::free_port;

/// It holds 50 GiB, in volumes that are small enough to be rewritten quickly after deletions.
const FLAGS: [&str; 13] = [
    "-ip=127.0.0.1",
    "-ip.bind=127.0.0.1",
    "-master.telemetry=false",
    "-master.peers=none",
    "-master.volumeSizeLimitMB=256",
    "-master.maxParallelVacuumPerServer=4",
    "-volume.max=200",
    "-volume.minFreeSpace=1GiB",
    "-filer",
    "-s3",
    "-s3.config=s3.json",
    "-s3.port.iceberg=0",
    "-dir=data",
];
/// On its own, SeaweedFS frees the space of deleted objects only every quarter of an hour. When asked, it takes ten seconds
/// for four volumes.
const VACUUM_PAUSE: Duration = Duration::from_secs(2);
/// A server that is not ready may hold a request for much longer than it needs to get ready.
const ANSWER_PATIENCE: Duration = Duration::from_secs(1);

/// An access key and its secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Keys {
    pub id: &'static str,
    pub secret: &'static str,
}

pub struct Seaweed {
    process: Process,
    master_port: u16,
    filer_port: u16,
    port: u16,
    /// Dropping it ends the thread that frees space.
    _vacuum: Sender<()>,
    /// No flag moves these into its folder.
    _sockets: Vec<TempPath>,
    folder: TempDir,
}

impl Seaweed {
    pub const BUCKET: &str = "oncelog";
    /// These may read, write, list and delete, but not create a bucket.
    pub const KEYS: Keys = Keys { id: "AKIAWRITER4F2A", secret: "s3-secret-writer-9b3d" };
    pub const READ_ONLY_KEYS: Keys = Keys { id: "AKIAREADER81C0", secret: "s3-secret-reader-52e7" };
    /// These have rights only to another bucket.
    pub const FOREIGN_KEYS: Keys = Keys { id: "AKIAFOREIGN6D5", secret: "s3-secret-foreign-a804" };

    /// This takes about sixteen seconds, so tests should share a server and use different prefixes.
    pub fn start() -> Self {
        let folder = TempDir::with_prefix("oncelog-seaweed-").unwrap();
        std::fs::create_dir(folder.path().join("data")).unwrap();
        File::create(folder.path().join("s3.json")).unwrap().write_all(identities(Self::KEYS).as_bytes()).unwrap();
        let mut command = Command::new(folder_of("weed", installed()).join("weed"));
        // It looks for configuration files in the home directory, and takes settings and keys from the environment.
        command.env_clear().env("HOME", folder.path()).env("TMPDIR", folder.path()).current_dir(folder.path());
        command.args(["-logtostderr", "server"]).args(FLAGS);
        command.args(["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]);
        let mut sockets = Vec::new();
        let [master_port, _, filer_port, port] = ["master", "volume", "filer", "s3"].map(|part| {
            let port = free_port();
            let grpc_port = free_port();
            command.args([format!("-{part}.port={port}"), format!("-{part}.port.grpc={grpc_port}")]);
            sockets.push(TempPath::try_from_path(format!("/tmp/seaweedfs-{part}-grpc-{grpc_port}.sock")).unwrap());
            port
        });
        let process = Process::new(command, folder.path().join("log"), Signal::KILL);
        let (_vacuum, ended) = channel();
        std::thread::spawn(move || {
            while ended.recv_timeout(VACUUM_PAUSE) == Err(RecvTimeoutError::Timeout) {
                vacuum(master_port);
            }
        });
        let mut server = Self { process, master_port, filer_port, port, _vacuum, _sockets: sockets, folder };
        server.start_again();
        server
    }

    /// Starts it on the same ports after `stop`, and waits until it can store objects.
    pub fn start_again(&mut self) {
        self.process.spawn();
        let (bucket, assign) =
            (format!("/buckets/{}/", Self::BUCKET), format!("/dir/assign?collection={}", Self::BUCKET));
        self.process.wait_until("a bucket", || matches!(status(self.filer_port, "POST", &bucket), Some(201 | 409)));
        self.process.wait_until("a volume", || status(self.master_port, "GET", &assign) == Some(200));
        // For its first fifteen seconds it holds back uploads, and gives no other sign of that.
        let upload = || request(self.filer_port, "PUT", "/ready?collection=oncelog", "ready");
        self.process.wait_until("an upload", || upload() == Some(201));
        self.process.wait_until("S3 that asks for keys", || status(self.port, "GET", "/oncelog/none") == Some(403));
    }

    /// Soon these keys may write, and the earlier ones are unknown.
    pub fn replace_keys(&mut self, keys: Keys) {
        File::create(self.folder.path().join("s3.json")).unwrap().write_all(identities(keys).as_bytes()).unwrap();
        self.process.signal(Signal::HUP);
    }

    /// Sends SIGKILL.
    pub fn stop(&mut self) {
        self.process.stop();
    }

    /// Sends SIGSTOP.
    pub fn pause(&self) {
        self.process.signal(Signal::STOP);
    }

    pub fn resume(&self) {
        self.process.signal(Signal::CONT);
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    pub fn url(&self) -> String {
        format!("s3://{}/cluster", Self::BUCKET)
    }

    pub fn environment(&self) -> Vec<(&'static str, String)> {
        vec![
            ("ONCELOG_CLUSTER__BUCKET", self.url()),
            ("ONCELOG_CLUSTER__BUCKET_ENDPOINT", self.endpoint()),
            ("AWS_ACCESS_KEY_ID", Self::KEYS.id.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", Self::KEYS.secret.to_owned()),
        ]
    }

    /// The space that its volumes take.
    pub fn disk_bytes(&self) -> u64 {
        let files = std::fs::read_dir(self.folder.path().join("data")).unwrap().flatten();
        files.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
    }

    pub fn log(&self) -> String {
        self.process.log()
    }
}

/// Where `conformance/back-ends/install` puts the program.
fn installed() -> Option<PathBuf> {
    let default = || std::env::home_dir().map(|home| home.join(".cache/oncelog-conformance"));
    let cache = std::env::var_os("ONCELOG_CONFORMANCE_CACHE").map(PathBuf::from).or_else(default)?;
    Some(cache.join("seaweedfs/bin"))
}

fn identities(writer: Keys) -> String {
    let identity = |keys: Keys, actions: &[&str]| {
        let credentials = json!([{ "accessKey": keys.id, "secretKey": keys.secret }]);
        json!({ "name": keys.id, "credentials": credentials, "actions": actions })
    };
    let identities = [
        identity(writer, &["Read", "Write", "List"]),
        identity(Seaweed::READ_ONLY_KEYS, &["Read", "List"]),
        identity(Seaweed::FOREIGN_KEYS, &["Read:other", "Write:other", "List:other"]),
    ];
    json!({ "identities": identities }).to_string()
}

/// A server that is stopped or paused is left as it is.
fn vacuum(master_port: u16) {
    status(master_port, "GET", "/vol/vacuum?garbageThreshold=0.3");
}

fn status(port: u16, method: &str, path: &str) -> Option<u16> {
    request(port, method, path, "")
}

/// Returns the status of the answer.
fn request(port: u16, method: &str, path: &str, body: &str) -> Option<u16> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(ANSWER_PATIENCE)).ok()?;
    let headers = format!("Host: 127.0.0.1\r\nContent-Length: {}\r\nConnection: close", body.len());
    stream.write_all(format!("{method} {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}").as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    answer.split(' ').nth(1)?.parse().ok()
}
