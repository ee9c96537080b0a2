//! Measures a SASL_SSL broker's memory and one client's commit latency while other clients misbehave. The benchmark
//! starts the broker on loopback and alternates calm and disturbed periods.

use std::io::Write;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::child::{Server, eventually, now};
use crate::figures::{figure, heading, mib, peak_kib, resident_kib, spread};
use crate::raw::secure::tls_connection;
use crate::raw::{Client, text};
use crate::security::{secured, sign_in};
use crate::transactions::Producer;

/// The limits of V-147 and docs/reference/limits.md, in KiB: per authenticating connection, for all their long frames
/// together, and per idle TLS connection.
const UNAUTHENTICATED_KIB: u64 = 128;
const LONG_FRAMES_KIB: u64 = 2048;
const IDLE_KIB: u64 = 32;

const ROUNDS: u32 = 3;

/// Raises the limit on open files as far as it goes, because each connection takes one.
pub(crate) fn allow_all_files() {
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files }).unwrap();
}

pub(crate) fn run(program: &Path, connections: u32, time: Duration) {
    allow_all_files();
    let server = secured(program, &[&format!("net.max_connections={}", connections + 10)]);
    sign_in(&server).create_topic("topic", 1);
    let mut producer = Producer::over(sign_in(&server), 0);
    let period = time / 10;
    commits(&mut producer, || sleep(period / 4));
    // The first scrape allocates memory, which must not be attributed to the misbehaving clients.
    open(&server);
    let before_kib = resident_kib(server.pid());
    let memory = |limit_kib: u64| {
        let [before, peak, limit] =
            [before_kib, peak_kib(server.pid()), before_kib + limit_kib].map(|kib| mib(kib << 10));
        figure("memory before, at its peak, and the stated limit", &format!("{before}, {peak}, {limit}"));
    };
    let strangers = Strangers { server: &server, ca_file: server.dir().join("data/certs/ca.crt"), period };
    let (mut calm, mut disturbed, mut logins) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        calm.extend(commits(&mut producer, || sleep(period / 2)));
        disturbed.extend(commits(&mut producer, || logins.extend(strangers.disturb(connections))));
        eventually("the strangers to be gone", || (open(&server) <= 1.0).then_some(()));
    }
    heading(&format!(
        "{ROUNDS} times: {connections} silent connections, {} half-open handshakes, and {} each of slow senders, 100 MB \
         frames and wrong passwords",
        connections / 10,
        connections / 100
    ));
    compare(calm, disturbed);
    spread("TLS and SCRAM of a new client meanwhile", logins);
    for (name, count) in server.metrics().unwrap() {
        if name.starts_with("oncelog_connections_refused") && count > 0.0 {
            figure(&name, &count.to_string());
        }
    }
    let lobby_kib = u64::from((connections + 10) / 16).clamp(64, 1024) * UNAUTHENTICATED_KIB + LONG_FRAMES_KIB;
    memory(lobby_kib);

    let mut calm = commits(&mut producer, || sleep(period / 2));
    let users = idle_users(&server, connections);
    heading(&format!("{} idle connections that have authenticated", open(&server) - 1.0));
    let disturbed = commits(&mut producer, || sleep(period));
    memory(lobby_kib + u64::from(connections) * IDLE_KIB);
    drop(users);
    eventually("the users to be gone", || (open(&server) <= 1.0).then_some(()));
    calm.extend(commits(&mut producer, || sleep(period / 2)));
    compare(calm, disturbed);
}

fn open(server: &Server) -> f64 {
    server.metrics().unwrap()[r#"oncelog_connections{listener="external"}"#]
}

fn idle_users(server: &Server, count: u32) -> [Vec<Client>; 4] {
    let user = |_| {
        let mut client = sign_in(server);
        client.api_versions();
        client
    };
    std::thread::scope(|scope| {
        [(); 4].map(|()| scope.spawn(|| (0..count / 4).map(user).collect())).map(|thread| thread.join().unwrap())
    })
}

/// Returns the latency of each transaction while `meanwhile` runs.
fn commits(producer: &mut Producer, meanwhile: impl FnOnce() + Send) -> Vec<Duration> {
    std::thread::scope(|scope| {
        let (other, mut times) = (scope.spawn(meanwhile), Vec::new());
        while !other.is_finished() {
            let began = now();
            producer.open();
            producer.commit();
            times.push(began.elapsed());
        }
        times
    })
}

fn compare(mut calm: Vec<Duration>, mut disturbed: Vec<Duration>) {
    let [before, after] = [&mut calm, &mut disturbed].map(|times| {
        times.sort();
        times[(times.len() - 1) * 99 / 100]
    });
    spread("transactions, undisturbed", calm);
    spread("transactions, disturbed", disturbed);
    figure("p99 disturbed / undisturbed", &format!("{:.2}", after.div_duration_f64(before)));
}

struct Strangers<'a> {
    server: &'a Server,
    ca_file: PathBuf,
    period: Duration,
}

impl Strangers<'_> {
    /// Runs all disturbances at once and keeps their connections until the end. Returns a valid user's login times.
    fn disturb(&self, connections: u32) -> Vec<Duration> {
        // Real clients would encrypt on their own machines, so this thread and its children run at low priority.
        rustix::process::nice(19).unwrap();
        let socket = || TcpStream::connect(self.server.address());
        let hello = self.client_hello();
        let megabyte = vec![0; 1_000_000];
        std::thread::scope(|scope| {
            let half_open = || socket().ok().and_then(|mut socket| socket.write_all(&hello).ok().map(|()| socket));
            let sockets = [
                scope.spawn(move || self.paced(connections, |_| socket().ok())),
                scope.spawn(move || self.paced(connections / 10, |_| half_open())),
            ];
            let clients = [
                scope.spawn(|| self.paced(connections / 100, |earlier| self.slow_sender(earlier))),
                scope.spawn(|| self.paced(connections / 100, |_| self.long_frame(&megabyte))),
                scope.spawn(|| self.paced(connections / 100, |_| self.wrong_password())),
            ];
            let logins = self.paced(10, |_| {
                let began = now();
                sign_in(self.server);
                Some(began.elapsed())
            });
            drop((sockets.map(|thread| thread.join().unwrap()), clients.map(|thread| thread.join().unwrap())));
            logins
        })
    }

    /// Calls `make` `count` times, spread evenly over the period. Stops after 1.5 periods and prints any shortfall.
    fn paced<T>(&self, count: u32, make: impl Fn(&mut [T]) -> Option<T>) -> Vec<T> {
        let (began, mut made) = (now(), Vec::new());
        for n in (1..=count).take_while(|_| began.elapsed() < self.period * 3 / 2) {
            let next = make(&mut made);
            made.extend(next);
            sleep((self.period * n / count).saturating_sub(began.elapsed()));
        }
        if made.len() < count as usize {
            figure("fewer connections than planned", &format!("{} of {count}", made.len()));
        }
        made
    }

    fn client_hello(&self) -> Vec<u8> {
        let mut hello = Vec::new();
        tls_connection(&self.ca_file, None).write_tls(&mut hello).unwrap();
        hello
    }

    fn tls(&self) -> Option<Client> {
        Client::try_connect(self.server.address()).ok()?.try_tls(&self.ca_file, None).ok()
    }

    /// Sends most of an ApiVersions request of 16 or 64 KiB, and one more byte on each of the last 20 connections.
    fn slow_sender(&self, earlier: &mut [Client]) -> Option<Client> {
        earlier.iter_mut().rev().take(20).for_each(|client| client.send_bytes(&[0]));
        let length: u16 = if earlier.len().is_multiple_of(2) { 16 << 10 } else { u16::MAX };
        let mut frame = [u32::from(length).to_be_bytes(), [0, 18, 0, 3]].concat();
        frame.resize(usize::from(length) - 100, 0);
        let mut client = self.tls()?;
        client.send_bytes(&frame);
        Some(client)
    }

    fn long_frame(&self, megabyte: &[u8]) -> Option<Client> {
        let mut client = self.tls()?;
        client.send_bytes([100_000_004_u32.to_be_bytes(), [0, 18, 0, 3]].as_flattened());
        (0..100).for_each(|_| client.send_bytes(megabyte));
        Some(client)
    }

    fn wrong_password(&self) -> Option<Client> {
        let mut client = self.tls()?;
        client.send(1, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN")));
        client.send(2, &SaslAuthenticateRequest::default().with_auth_bytes(b"\0bench\0guess"[..].into()));
        Some(client)
    }
}
