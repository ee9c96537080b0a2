//! The journal of cluster mode, in PostgreSQL.
//!
//! Each connection has a runtime without threads, which the caller drives, so that an append wakes no other thread.

mod address;
mod connect;
mod failure;
mod journal;
mod primary;
mod session;
mod sql;

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use address::Address;
use connect::Connector;
use journal::Journal;
use primary::{Chosen, Wanted};
use sql::Query;

use oncelog_cluster::backend::{SharedJournal, Unavailable};

/// Where the database is, and how to sign in. It holds no connection.
#[derive(Clone)]
pub struct Database {
    address: Arc<Address>,
    chosen: Arc<Chosen>,
}

/// What a server says about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "these are independent findings, not states")]
pub struct ServerFacts {
    /// The host that answered, with its port.
    pub host: String,
    /// For example `15.18`.
    pub version: String,
    pub is_primary: bool,
    /// A standby is read-only too.
    pub is_read_only: bool,
    pub synchronous_standby_names: String,
    /// How many standbys are synchronous now. `None` means that standbys are connected, but that the role may not see their
    /// state, for which it needs `pg_read_all_stats`.
    pub synchronous_standbys: Option<u32>,
    pub has_fsync: bool,
    pub uses_tls: bool,
    /// Whether the role may create the schema, or tables in it if it exists.
    pub may_create_schema: bool,
}

impl Database {
    /// Checks the URL and the CA file, without connecting.
    ///
    /// With TLS, the server's certificate and name are always verified. `sslmode=prefer` does without TLS only if the server
    /// offers none, and fails like `require` on a certificate that it cannot verify. It is the default, unless there is a
    /// `ca_file`, which makes `require` the default.
    pub fn new(url: &str, ca_file: Option<&Path>) -> Result<Self, String> {
        Address::parse(url, ca_file).map(|address| Self { address: Arc::new(address), chosen: Arc::default() })
    }

    /// Returns a connection of its own, which connects at its first call. Async code may create and drop it, but not call it.
    pub fn journal(&self) -> Box<dyn SharedJournal> {
        Box::new(Journal::new(Connector::new(Arc::clone(&self.address), Arc::clone(&self.chosen))))
    }

    /// Returns the hosts and the database's name, as in `a:5432,b:5432/oncelog`.
    pub fn describe(&self) -> String {
        let hosts: Vec<String> = self.address.hosts.iter().map(ToString::to_string).collect();
        format!("{}/{}", hosts.join(","), self.address.name())
    }

    /// Asks the server that the journal would use, or else one that is a standby or read-only. It blocks.
    pub fn inspect(&self) -> Result<ServerFacts, Unavailable> {
        Connector::new(Arc::clone(&self.address), Arc::default()).call(Wanted::PreferablyWritable, async |session| {
            let row = session.one(Query::Facts, &[]).await?;
            Ok(ServerFacts {
                host: session.server.host.clone(),
                version: session.server.version.clone(),
                is_primary: row.try_get(0)?,
                is_read_only: row.try_get(1)?,
                synchronous_standby_names: row.try_get(2)?,
                synchronous_standbys: row.try_get::<_, Option<i64>>(3)?.and_then(|count| count.try_into().ok()),
                has_fsync: row.try_get(4)?,
                uses_tls: session.server.uses_tls,
                may_create_schema: row.try_get(5)?,
            })
        })
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Database").field(&self.describe()).finish()
    }
}
