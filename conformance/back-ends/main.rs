//! Checks the back ends of cluster mode against their contract, on real servers. `run` describes the arguments.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a check that cannot go on has failed")]
#![expect(clippy::print_stdout, reason = "the program reports its findings")]

mod database;
mod findings;
mod journal;
mod mocks;
mod objects;
mod policies;
mod renewal;
mod s3;
mod standby;
mod strings;

use std::fmt::{Debug, Display};
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use oncelog_cluster::memory::{MemJournal, MemObjects};
use oncelog_test_support::child::now;
use oncelog_test_support::servers::{Postgres, Seaweed, Servers, Standby};
use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::filter::LevelFilter;

/// The suites mostly wait, so they run side by side. Each has its own servers.
const SUITES: [(&str, fn()); 13] = [
    ("memory", memory),
    ("folder", objects::folder),
    ("standby", standby::all),
    ("database", database::all),
    ("s3", s3::all),
    ("s3-restart", s3::restart),
    ("mocks", mocks::all),
    ("slow-s3", mocks::slow_s3),
    ("strings", strings::all),
    ("renewal", renewal::all),
    ("findings", findings::all),
    ("policies", policies::all),
    (BY_NAME, findings::cloudnativepg),
];
/// It writes gigabytes, so it runs only if it is named.
const BY_NAME: &str = "cloudnativepg";

/// The checks use this for every wrong password, key and token, and as a record.
const SECRET: &str = "hunter2-0d6f";

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    match words.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["serve", flags @ ..] => serve(flags),
        ["latency"] => {
            standby::latency();
            ExitCode::SUCCESS
        }
        names if names.iter().all(|name| SUITES.iter().any(|suite| suite.0 == *name)) => run_suites(names),
        _ => usage(),
    }
}

fn usage() -> ExitCode {
    eprintln!("unknown arguments: see conformance/run back-ends --help");
    ExitCode::from(2)
}

fn run_suites(names: &[&str]) -> ExitCode {
    let folder = TempDir::new().unwrap();
    let log = folder.path().join("log");
    let lines = tracing_subscriber::fmt().with_max_level(LevelFilter::TRACE).with_ansi(false);
    lines.with_writer(File::create(&log).unwrap()).init();
    let chosen = SUITES.iter().filter(|(name, _)| names.is_empty() && *name != BY_NAME || names.contains(name));
    let threads: Vec<_> = chosen
        .map(|(name, suite)| (name, std::thread::Builder::new().name((*name).to_owned()).spawn(suite).unwrap()))
        .collect();
    let failed: Vec<_> = threads.into_iter().filter_map(|(name, thread)| thread.join().err().map(|_| name)).collect();
    check("the libraries log no secret, even at trace level", || {
        std::fs::read_to_string(&log).unwrap().lines().for_each(assert_no_secret);
    });
    if failed.is_empty() {
        return ExitCode::SUCCESS;
    }
    println!("FAILED: {failed:?}");
    ExitCode::FAILURE
}

fn serve(mut flags: &[&str]) -> ExitCode {
    let (mut standby, mut minutes) = (Standby::Synchronous, 60);
    loop {
        match flags {
            [] => break,
            ["--no-standby", rest @ ..] => (standby, flags) = (Standby::None, rest),
            ["--minutes", count, rest @ ..] if count.parse::<u32>().is_ok() => {
                (minutes, flags) = (count.parse().unwrap(), rest);
            }
            _ => return usage(),
        }
    }
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let [mut interrupt, mut terminate] =
            [SignalKind::interrupt(), SignalKind::terminate()].map(|it| signal(it).unwrap());
        let servers = Servers::start(standby);
        servers.environment().iter().for_each(|(name, value)| println!("export {name}='{value}'"));
        let primary = &servers.database.primary;
        println!("export PGHOST='{}' PGPORT={} PGUSER=postgres", primary.socket_folder().display(), primary.port());
        println!("# The servers stop after {minutes} minutes, or with: kill {}", std::process::id());
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            () = tokio::time::sleep(Duration::from_secs(60) * minutes) => {}
        }
    });
    ExitCode::SUCCESS
}

fn memory() {
    let database = MemJournal::default();
    journal::all(&|| Box::new(database.clone()));
    objects::all(&MemObjects::default());
}

/// Runs a check, which panics if it fails, and prints its time.
fn check(what: &str, body: impl FnOnce()) {
    let began = now();
    body();
    let suite = std::thread::current().name().unwrap_or_default().to_owned();
    println!("ok {:5.1} s  {suite}: {what}", began.elapsed().as_secs_f32());
}

fn assert_no_secret(text: &str) {
    let as_numbers = format!("{:?}", SECRET.as_bytes());
    let keys =
        [Seaweed::KEYS, Seaweed::READ_ONLY_KEYS, Seaweed::FOREIGN_KEYS].into_iter().flat_map(|it| [it.id, it.secret]);
    for secret in
        [SECRET, as_numbers.trim_matches(['[', ']']), Postgres::PASSWORD, "Signature="].into_iter().chain(keys)
    {
        assert!(!text.contains(secret), "{secret} is in: {text}");
    }
}

/// Asserts that the call failed with one plain sentence that has all these parts.
#[track_caller]
fn assert_says<T: Debug, E: Display>(outcome: Result<T, E>, parts: &[&str]) {
    let said = match outcome {
        Ok(value) => panic!("no error about {parts:?}, but {value:?}"),
        Err(error) => error.to_string(),
    };
    assert!(parts.iter().all(|part| said.contains(part)), "not all of {parts:?} are in: {said}");
    // What a server has said is in quotation marks.
    let own: String = said.split('"').step_by(2).collect();
    assert!(!["\n", ". ", "{", "<", "Error", "os error"].iter().any(|it| own.contains(it)), "not plain: {said}");
    assert_no_secret(&said);
    if std::env::var_os("SHOW_SENTENCES").is_some() {
        println!("            {said}");
    }
}

fn write_file(folder: &Path, name: &str, text: &str) -> PathBuf {
    File::create(folder.join(name)).unwrap().write_all(text.as_bytes()).unwrap();
    folder.join(name)
}

/// A CA, and certificates from it for one host and for the user `certified`, in PEM format.
struct Certificates {
    ca: String,
    server: String,
    key: String,
    client: String,
    client_key: String,
}

impl Certificates {
    fn new(ca_name: &str) -> Self {
        Self::for_host(ca_name, "127.0.0.1")
    }

    fn for_host(ca_name: &str, host: &str) -> Self {
        let mut params = rcgen::CertificateParams::default();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params.distinguished_name.push(rcgen::DnType::CommonName, ca_name);
        let ca = rcgen::CertifiedIssuer::self_signed(params, rcgen::KeyPair::generate().unwrap()).unwrap();
        let key = rcgen::KeyPair::generate().unwrap();
        let server = rcgen::CertificateParams::new([host.to_owned()]).unwrap().signed_by(&key, &ca).unwrap();
        let client_key = rcgen::KeyPair::generate().unwrap();
        let mut client = rcgen::CertificateParams::default();
        client.distinguished_name.push(rcgen::DnType::CommonName, "certified");
        let client = client.signed_by(&client_key, &ca).unwrap().pem();
        Self {
            ca: ca.pem(),
            server: server.pem(),
            key: key.serialize_pem(),
            client,
            client_key: client_key.serialize_pem(),
        }
    }
}

/// A runtime that is dropped in async code would panic.
fn in_async_code(body: impl FnOnce()) {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async { body() });
}
