//! PostgreSQL, as a primary with or without a synchronous standby.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::{Signal, getuid};
use tempfile::TempDir;

use super::process::{Process, folder_of, output};
use crate::child::free_port;

/// The superuser signs in over the Unix socket, and everybody else over TCP with a password.
const ACCESS: &str = "local all all trust\nlocal replication all trust\nhost all all 127.0.0.1/32 scram-sha-256\n";
/// A server only warns of an address that the machine lacks.
const SETTINGS: &str = "listen_addresses = '127.0.0.1,::1'
max_wal_size = 2GB
max_slot_wal_keep_size = 4GB
wal_retrieve_retry_interval = 200ms
";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standby {
    None,
    Synchronous,
}

/// The role `oncelog` owns the database `oncelog`, and is no superuser. The fields keep their names after a promotion.
pub struct Postgres {
    pub primary: PostgresServer,
    pub standby: Option<PostgresServer>,
    _folder: TempDir,
}

pub struct PostgresServer {
    process: Process,
    pub(super) programs: Programs,
    port: u16,
    data: PathBuf,
}

#[derive(Clone)]
pub(super) struct Programs {
    bin: PathBuf,
    /// It holds the data directories, the logs and the sockets.
    folder: PathBuf,
    /// PostgreSQL refuses to run as root, so root runs it with this user and group.
    owner: Option<(u32, u32)>,
}

impl Programs {
    fn find(folder: &Path) -> Self {
        let mut versions: Vec<PathBuf> = std::fs::read_dir("/usr/lib/postgresql")
            .into_iter()
            .flatten()
            .map(|it| it.unwrap().path().join("bin"))
            .collect();
        versions.sort();
        versions.extend(std::env::var_os("ONCELOG_TEST_POSTGRES").map(PathBuf::from));
        let id = |flag| {
            let of = |user| output(Command::new("id").args([flag, user]));
            of("postgres").or_else(|_| of("nobody")).unwrap().parse().unwrap()
        };
        let owner = getuid().is_root().then(|| (id("-u"), id("-g")));
        let programs = Self { bin: folder_of("initdb", versions.into_iter().rev()), folder: folder.to_owned(), owner };
        programs.hand_over(folder);
        programs
    }

    fn hand_over(&self, path: &Path) {
        chown(path, self.owner.map(|(user, _)| user), self.owner.map(|(_, group)| group)).unwrap();
    }

    pub(super) fn write(&self, path: &Path, text: &str) {
        let mut file = File::options().create(true).write(true).truncate(true).mode(0o600).open(path).unwrap();
        file.write_all(text.as_bytes()).unwrap();
        self.hand_over(path);
    }

    /// The empty environment keeps a developer's `PGHOST` from leading anywhere else.
    pub(super) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.bin.join(program));
        command.env_clear().env("PGHOST", &self.folder).env("PGUSER", "postgres").current_dir(&self.folder);
        if let Some((user, group)) = self.owner {
            command.uid(user).gid(group);
        }
        command
    }

    fn sql(&self, port: u16, database: &str, sql: &str) -> Result<String, String> {
        let mut psql = self.command("psql");
        output(psql.env("PGCONNECT_TIMEOUT", "10").args(["-XqAt", "-p", &port.to_string(), "-d", database, "-c", sql]))
    }
}

impl Postgres {
    pub const PASSWORD: &str = "pg-secret-7c1e";

    pub fn start(standby: Standby) -> Self {
        let folder = TempDir::with_prefix("oncelog-postgres-").unwrap();
        let programs = Programs::find(folder.path());
        let flags = ["-D", "primary", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync"];
        output(programs.command("initdb").args(flags)).unwrap();
        programs.write(&folder.path().join("primary/pg_hba.conf"), ACCESS);
        let mut settings = File::options().append(true).open(folder.path().join("primary/postgresql.conf")).unwrap();
        settings.write_all(SETTINGS.as_bytes()).unwrap();
        let mut primary = PostgresServer::on(&programs, "primary");
        let role = format!("CREATE ROLE oncelog LOGIN PASSWORD '{}'", Self::PASSWORD);
        for sql in [&role, "CREATE DATABASE oncelog OWNER oncelog"] {
            primary.sql_in("postgres", sql).unwrap();
        }
        let standby = (standby == Standby::Synchronous).then(|| primary.add_standby("standby"));
        Self { primary, standby, _folder: folder }
    }

    /// Both servers, as a URL lists them.
    pub fn hosts(&self) -> String {
        let hosts: Vec<String> = [&self.primary].into_iter().chain(&self.standby).map(PostgresServer::host).collect();
        hosts.join(",")
    }

    pub fn url(&self) -> String {
        Self::url_of(&self.hosts())
    }

    /// The URL with other hosts, such as a proxy.
    pub fn url_of(hosts: &str) -> String {
        format!("postgres://oncelog:{}@{hosts}/oncelog", Self::PASSWORD)
    }

    pub fn environment(&self) -> Vec<(&'static str, String)> {
        vec![("ONCELOG_CLUSTER__DATABASE", self.url())]
    }

    pub fn standby(&mut self) -> &mut PostgresServer {
        self.standby.as_mut().expect("a database that was started with a standby")
    }

    /// Gives both servers 1 GiB of write-ahead log to reuse, as servers have that have been busy for a while. A new one
    /// must fill each file of its log with zeros first, and every commit waits for that.
    pub fn grow_log(&mut self) {
        [&mut self.primary].into_iter().chain(&mut self.standby).for_each(|server| server.set("min_wal_size", "1GB"));
        for _ in 0..64 {
            self.primary.sql("SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()");
        }
        self.recycle_log();
    }

    /// Takes the checkpoint that the servers take every five minutes, after which they reuse the files of their log.
    pub fn recycle_log(&self) {
        self.primary.sql("CHECKPOINT");
        let position = self.primary.sql("SELECT pg_current_wal_flush_lsn()");
        if let Some(standby) = &self.standby {
            standby.sql(&format!(
                "SET statement_timeout = '60s'; DO $$ BEGIN
                WHILE pg_last_wal_replay_lsn() < '{position}' LOOP PERFORM pg_sleep(0.02); END LOOP; END $$"
            ));
            standby.sql("CHECKPOINT");
        }
    }

    /// Stops the primary, and promotes the standby, whose commits then wait for nobody.
    pub fn fail_over(&mut self) {
        self.primary.stop();
        self.standby().promote();
    }
}

impl PostgresServer {
    fn on(programs: &Programs, name: &str) -> Self {
        let (port, data) = (free_port(), programs.folder.join(name));
        let mut command = programs.command("postgres");
        command.arg("-D").arg(&data).arg("-k").arg(&programs.folder).args(["-p", &port.to_string()]);
        let process = Process::new(command, data.with_extension("log"), Signal::QUIT);
        let mut server = Self { process, programs: programs.clone(), port, data };
        server.start();
        server
    }

    /// The first copy is taken before the primary demands a standby, so it does not inherit the demand.
    pub fn add_standby(&mut self, name: &str) -> Self {
        let flags = ["-D", name, "-R", "-C", "-S", name, "-c", "fast", "--no-sync", "--no-manifest"];
        output(self.programs.command("pg_basebackup").args(flags).args(["-p", &self.port.to_string()])).unwrap();
        let standby = Self::on(&self.programs, name);
        self.set("synchronous_standby_names", "*");
        self.wait_for("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'", "1");
        let slot =
            format!("pg_replication_slots JOIN pg_stat_replication ON pid = active_pid WHERE slot_name = '{name}'");
        self.wait_for(&format!("SELECT state FROM {slot}"), "streaming");
        standby
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn host(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The folder of its Unix socket.
    pub fn socket_folder(&self) -> &Path {
        &self.programs.folder
    }

    /// Starts it again on the same port, and waits until it serves.
    pub fn start(&mut self) {
        self.process.spawn();
        self.wait_for("SELECT 1", "1");
    }

    /// Ends it as a crash would, also while it is paused.
    pub fn stop(&mut self) {
        self.process.stop();
    }

    /// Ends it cleanly.
    pub fn shut_down(&mut self) {
        self.process.end_with(Signal::INT);
    }

    /// Restarts it with about this as its next transaction id.
    pub fn skip_to_transaction(&mut self, id: u32) {
        self.shut_down();
        // A file of the commit log covers 2^20 transactions.
        let file = id >> 20;
        output(self.programs.command("pg_resetwal").args(["-x", &(file << 20).to_string()]).arg(&self.data)).unwrap();
        self.programs.write(&self.data.join(format!("pg_xact/{file:04X}")), &"\0".repeat(256 << 10));
        self.start();
    }

    /// Sends SIGSTOP to all of its processes.
    pub fn pause(&self) {
        self.process.signal(Signal::STOP);
    }

    pub fn resume(&self) {
        self.process.signal(Signal::CONT);
    }

    pub fn promote(&self) {
        assert_eq!(self.sql("SELECT pg_promote()"), "t");
    }

    /// Runs SQL as the superuser in the database `oncelog`, and returns the rows with `|` between their columns.
    pub fn sql(&self, sql: &str) -> String {
        self.sql_in("oncelog", sql).unwrap_or_else(|complaint| panic!("{sql}: {complaint}"))
    }

    pub fn sql_in(&self, database: &str, sql: &str) -> Result<String, String> {
        self.programs.sql(self.port, database, sql)
    }

    /// Runs `psql` as a user would, with this connection string and no other variables than these.
    pub fn psql(&self, string: &str, variables: &[(&str, String)], sql: &str) -> Result<String, String> {
        let mut psql = Command::new(self.programs.bin.join("psql"));
        output(psql.env_clear().envs(variables.iter().cloned()).args(["-XqAtw", "-d", string, "-c", sql]))
    }

    /// Repeats a query until it gives this answer.
    pub fn wait_for(&mut self, sql: &str, answer: &str) {
        self.process.wait_until(sql, || self.programs.sql(self.port, "postgres", sql).is_ok_and(|it| it == answer));
    }

    /// Changes a setting of the server, and waits until new connections show it.
    pub fn set(&mut self, name: &str, value: &str) {
        self.sql_in("postgres", &format!("ALTER SYSTEM SET {name} = '{value}'")).unwrap();
        self.sql_in("postgres", "SELECT pg_reload_conf()").unwrap();
        self.wait_for(&format!("SHOW {name}"), value);
    }

    /// Offers TLS with this certificate and key, both in PEM format.
    pub fn offer_tls(&mut self, certificate: &str, key: &str) {
        self.programs.write(&self.data.join("server.crt"), certificate);
        self.programs.write(&self.data.join("server.key"), key);
        self.set("ssl", "on");
    }

    /// Has it ask for client certificates from this CA, once it offers TLS.
    pub fn trust_clients_of(&mut self, ca: &str) {
        self.programs.write(&self.data.join("clients.crt"), ca);
        self.set("ssl_ca_file", "clients.crt");
    }

    /// Replaces `pg_hba.conf`, and restarts the server, which then has read all its files.
    pub fn admit(&mut self, rules: &str) {
        self.programs.write(&self.data.join("pg_hba.conf"), rules);
        self.shut_down();
        self.start();
    }

    pub fn log(&self) -> String {
        self.process.log()
    }
}
