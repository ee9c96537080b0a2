//! The journal of cluster mode, in PostgreSQL.
//!
//! Each connection has a runtime without threads, which the caller drives, so that an append wakes no other thread.

mod address;
mod connect;
mod failure;
mod journal;
mod parameters;
mod primary;
mod session;
mod source;
mod sql;
mod tls;
mod warnings;

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use connect::Connector;
use journal::Journal;
use primary::{Chosen, Wanted};
use source::SettingsSource;
pub use source::{ConnectionString, DatabaseSettings};
use sql::Query;
use warnings::Warnings;

use oncelog_cluster::backend::{DatabaseTimeline, SharedJournal, Unavailable};
use oncelog_cluster::findings::{DatabaseNeeds, PostgresFacts};

/// Where the database is, and how to sign in. It holds no connection.
#[derive(Clone)]
pub struct PostgresDatabase {
    source: Arc<SettingsSource>,
    chosen: Arc<Chosen>,
    warnings: Arc<Warnings>,
    /// What the server must have before a cluster is created in it.
    needs: Option<DatabaseNeeds>,
    has_replicated_storage: bool,
}

impl PostgresDatabase {
    /// Checks the settings and their files, without connecting.
    pub fn open(settings: &DatabaseSettings<'_>) -> Result<Self, String> {
        Ok(Self {
            source: Arc::new(SettingsSource::new(settings)?),
            chosen: Arc::default(),
            warnings: Arc::default(),
            needs: None,
            has_replicated_storage: false,
        })
    }

    /// Makes its journals refuse to create a cluster on a server that lacks any of `needs`.
    #[must_use]
    pub fn needing(self, needs: Option<DatabaseNeeds>) -> Self {
        Self { needs, ..self }
    }

    /// Lets commits be confirmed by something that the server does not list among its standbys.
    #[must_use]
    pub fn on_replicated_storage(self, has_replicated_storage: bool) -> Self {
        Self { has_replicated_storage, ..self }
    }

    fn admit_new_cluster(&self) -> Result<(), Unavailable> {
        let Some(needs) = self.needs else { return Ok(()) };
        self.inspect()?.objection_to_new_cluster(needs).map_or(Ok(()), |why| Err(Unavailable::lasting(why)))
    }

    /// Like `open`, without variables.
    pub fn new(string: &str, ca_file: Option<&Path>) -> Result<Self, String> {
        let string = ConnectionString::Text(string.to_owned());
        Self::open(&DatabaseSettings { string, password_file: None, ca_file, env: &|_| None })
    }

    /// Returns a connection of its own, which connects at its first call. Async code may create and drop it, but not call it.
    pub fn journal(&self) -> Box<dyn SharedJournal> {
        Box::new(Journal::new(Connector::new(self.clone())))
    }

    /// Returns the hosts and the database's name, as in `a:5432,b:5432/oncelog`.
    pub fn describe(&self) -> String {
        let address = self.source.last();
        let hosts: Vec<String> = address.hosts.iter().map(ToString::to_string).collect();
        format!("{}/{}", hosts.join(","), address.name())
    }

    /// Returns a sentence for each `PG…` variable that cannot be honoured.
    pub fn ignored_variables(&self) -> &[String] {
        &self.source.ignored
    }

    /// Returns a number that changes with any file that a new connection reads, or says why one is unusable.
    pub fn fingerprint(&self) -> Result<u64, String> {
        self.source.fingerprint()
    }

    /// Asks the primary, which need not hold a cluster yet. It blocks.
    pub fn timeline(&self) -> Result<DatabaseTimeline, Unavailable> {
        Connector::new(self.clone()).call(Wanted::Writable, async |session| session.timeline().await)
    }

    /// Signs in on a new connection, and asks the server that the journal would use, or else one that is a standby or
    /// read-only. It blocks. If it meets a pooler in transaction mode, the journal's connections end too.
    pub fn inspect(&self) -> Result<PostgresFacts, Unavailable> {
        let apart = Self { chosen: Arc::default(), ..self.clone() };
        let facts = Connector::new(apart.clone()).call(Wanted::PreferablyWritable, async |session| {
            let row = session.one(Query::Facts, &[]).await?;
            let cluster_id = session.identity().await?.map(|identity| identity.id);
            let count = |count: i64| u32::try_from(count).unwrap_or(u32::MAX);
            Ok(PostgresFacts {
                host: session.server.host.to_string(),
                version: session.server.version.clone(),
                cluster_id,
                uses_tls: session.server.uses_tls,
                is_primary: row.try_get("is_primary")?,
                is_read_only: row.try_get("is_read_only")?,
                synchronous_standby_names: row.try_get("synchronous_standby_names")?,
                connected_standbys: count(row.try_get("connected_standbys")?),
                synchronous_standbys: row.try_get::<_, Option<i64>>("synchronous_standbys")?.map(count),
                is_confirmed_by_storage: self.has_replicated_storage && !primary::is_stalled(session, true).await?,
                has_fsync: row.try_get("has_fsync")?,
                may_create_schema: row.try_get("may_create_schema")?,
                transaction_id_age: row.try_get("transaction_id_age")?,
                holding_slot: row.try_get("holding_slot")?,
                lost_slot: row.try_get("lost_slot")?,
                has_unlimited_slots: row.try_get("has_unlimited_slots")?,
                logs_parameters: row.try_get("logs_parameters")?,
            })
        });
        self.chosen.learn_from(&apart.chosen);
        facts
    }
}

impl fmt::Debug for PostgresDatabase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Database").field(&self.describe()).finish()
    }
}
