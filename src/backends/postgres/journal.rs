//! The calls of the journal.

use std::error::Error;
use std::fmt;
use std::pin::pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::TryStreamExt;
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};

use oncelog_cluster::backend::{
    BrokerRoster, ClusterIdentity, FramePosition, FrameRow, HaltReason, JournalBounds, RosterRow, SharedJournal,
    Unavailable,
};

use super::connect::Connector;
use super::failure::Failure;
use super::primary::Wanted;
use super::session::Session;
use super::sql::{self, Existing, Query, Table};

/// `bounds` and `contains` hold all tables for a moment, so `trim` tries again before it reports a table as in use.
const TRIM_TRIES: u32 = 4;
const TRIM_PAUSE: Duration = Duration::from_millis(5);

pub(super) struct Journal(Connector);

impl Journal {
    pub(super) fn new(connector: Connector) -> Self {
        Self(connector)
    }

    fn call<T>(&mut self, work: impl AsyncFnOnce(&mut Session) -> Result<T, Failure>) -> Result<T, Unavailable> {
        self.0.call(Wanted::Writable, work)
    }

    fn install(&mut self, id: &str, first: &FrameRow, existing: Existing) -> Result<(), Unavailable> {
        self.call(async |session| session.commit_message(&sql::create(id, first, existing)).await.map(drop))
    }
}

fn position(row: &tokio_postgres::Row) -> Result<FramePosition, Failure> {
    Ok(FramePosition { number: row.try_get(0)?, writer: row.try_get(1)?, lap: row.try_get(2)? })
}

/// The copy keeps a small body from holding on to the connection's whole buffer.
fn body(row: &tokio_postgres::Row, column: usize) -> Result<Bytes, Failure> {
    Ok(Bytes::copy_from_slice(row.try_get(column)?))
}

impl SharedJournal for Journal {
    fn look_for_primary(&mut self) {
        self.0.compare_hosts();
    }

    fn identity(&mut self) -> Result<Option<ClusterIdentity>, Unavailable> {
        self.call(Session::identity)
    }

    fn create(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable> {
        self.0.database.admit_new_cluster()?;
        self.install(id, first, Existing::Keep)
    }

    fn recreate(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable> {
        self.install(id, first, Existing::Replace)
    }

    fn append(&mut self, after: FramePosition, row: &FrameRow) -> Result<bool, Unavailable> {
        debug_assert_eq!(row.at.number, after.number + 1, "the database numbers a frame after its predecessor");
        if row.at.writer != after.writer {
            self.0.compare_hosts();
        }
        self.0.note_frame(after.number);
        self.call(async |session| {
            let query = Query::Append(Table::of_lap(after.lap));
            let body = Unlogged(&row.body);
            Ok(session.commit(query, &[&after.number, &after.writer, &row.at.writer, &row.at.lap, &body]).await? == 1)
        })
    }

    fn read(&mut self, after: FramePosition) -> Result<Vec<FrameRow>, Unavailable> {
        self.0.note_frame(after.number);
        self.call(async |session| {
            let statement = session.statement(Query::Read(Table::of_lap(after.lap))).await?;
            let mut found = pin!(session.client.query_raw(&statement, [after.number]).await?);
            let mut rows = Vec::new();
            while let Some(row) = found.try_next().await? {
                rows.push(FrameRow { at: position(&row)?, body: body(&row, 3)? });
            }
            Ok(rows)
        })
    }

    fn contains(&mut self, at: FramePosition) -> Result<bool, Unavailable> {
        self.call(async |session| Ok(session.one(Query::Contains, &[&at.number, &at.writer]).await?.try_get(0)?))
    }

    fn bounds(&mut self) -> Result<JournalBounds, Unavailable> {
        self.call(async |session| {
            let ends = session.rows(Query::Bounds, &[]).await?;
            let (first, last) = ends.first().zip(ends.last()).ok_or(Failure::NoCluster)?;
            let bytes = first.try_get::<_, i64>(3)?.unsigned_abs();
            Ok(JournalBounds { first: position(first)?, last: position(last)?, bytes })
        })
    }

    fn trim(&mut self, at: FramePosition) -> Result<bool, Unavailable> {
        let message = sql::trim(at);
        self.call(async |session| {
            for _ in 0..TRIM_TRIES {
                match session.commit_message(&message).await?.ok_or(Failure::NotPostgres)?.try_get(0)? {
                    Some("busy") => tokio::time::sleep(TRIM_PAUSE).await,
                    outcome => return Ok(outcome == Some("trimmed")),
                }
            }
            Ok(false)
        })
    }

    fn announce(&mut self, me: Option<&RosterRow>, leads: bool) -> Result<BrokerRoster, Unavailable> {
        self.0.check_server()?;
        self.call(async |session| {
            if let Some(me) = me {
                session.commit(Query::Renew, &[&me.node, &me.writer, &Unlogged(&me.body), &leads]).await?;
            }
            let rows = session.rows(Query::Roster, &[]).await?;
            let mut members = Vec::new();
            let mut absent = Vec::new();
            for row in &rows {
                // Without members, the join leaves one row with the cluster's columns alone.
                let Some(node) = row.try_get(2)? else { continue };
                let list = if row.try_get(5)? { &mut members } else { &mut absent };
                list.push(RosterRow { node, writer: row.try_get(3)?, body: body(row, 4)? });
            }
            let cluster = rows.first().ok_or(Failure::NoCluster)?;
            let halted = cluster.try_get::<_, Option<String>>(0)?.map(HaltReason::from_reason);
            let timeline = Box::pin(session.timeline()).await?;
            Ok(BrokerRoster { members, absent, halted, has_synchronous_standby: cluster.try_get(1)?, timeline })
        })
    }

    fn withdraw(&mut self, node: i32, writer: i64) -> Result<(), Unavailable> {
        self.call(async |session| session.commit(Query::Withdraw, &[&node, &writer]).await.map(drop))
    }

    fn forget(&mut self, node: i32, trace: Option<&[u8]>) -> Result<(), Unavailable> {
        self.call(async |session| match trace {
            Some(trace) => session.commit(Query::LeaveTrace, &[&node, &trace]).await.map(drop),
            None => session.commit(Query::Forget, &[&node]).await.map(drop),
        })
    }

    fn halt(&mut self, halt: &HaltReason) -> Result<(), Unavailable> {
        // PostgreSQL's text cannot hold this character, and a halt must not fail over its wording.
        let reason = halt.reason().replace('\0', " ");
        self.call(async |session| match session.commit(Query::Halt, &[&reason]).await? {
            0 => Err(Failure::NoCluster),
            _ => Ok(()),
        })
    }
}

/// Bytes that stay out of the log. At debug level the library prints every parameter, and frames hold records and credentials.
struct Unlogged<'a>(&'a [u8]);

impl fmt::Debug for Unlogged<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl ToSql for Unlogged<'_> {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        // The rest of the message must fit too, or the buffer would grow and be copied again.
        out.reserve(self.0.len() + 64);
        out.extend_from_slice(self.0);
        Ok(IsNull::No)
    }

    fn accepts(kind: &Type) -> bool {
        *kind == Type::BYTEA
    }

    to_sql_checked!();
}
