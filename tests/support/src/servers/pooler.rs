//! PgBouncer in front of a PostgreSQL server.

use std::net::TcpStream;
use std::path::PathBuf;

use rustix::process::Signal;

use super::process::{Process, folder_of};
use super::{Postgres, PostgresServer};
use crate::child::free_port;

pub struct Pooler {
    _process: Process,
    port: u16,
}

impl Pooler {
    /// `settings` are lines for its configuration, such as `pool_mode=session`.
    pub fn start(server: &PostgresServer, settings: &str) -> Self {
        let port = free_port();
        let file = server.socket_folder().join(format!("pooler-{port}.ini"));
        let users = file.with_extension("users");
        server.programs.write(&users, &format!("\"oncelog\" \"{}\"\n", Postgres::PASSWORD));
        let configuration = format!(
            "[databases]\n* = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr=127.0.0.1\nlisten_port={port}\n\
             unix_socket_dir=\nauth_type=scram-sha-256\nauth_file={}\n{settings}\n",
            server.port(),
            users.display(),
        );
        server.programs.write(&file, &configuration);
        let program = folder_of("pgbouncer", [PathBuf::from("/usr/sbin")]).join("pgbouncer");
        let mut command = server.programs.command(program.to_str().unwrap());
        command.arg(&file);
        let mut process = Process::new(command, file.with_extension("log"), Signal::KILL);
        process.spawn();
        process.wait_until("a pooler", || TcpStream::connect(("127.0.0.1", port)).is_ok());
        Self { _process: process, port }
    }

    pub fn url(&self) -> String {
        Postgres::url_of(&format!("127.0.0.1:{}", self.port))
    }
}
