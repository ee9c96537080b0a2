//! One open connection, and the watch over its progress.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep};
use tokio_postgres::error::{DbError, SqlState};
use tokio_postgres::types::ToSql;
use tokio_postgres::{AsyncMessage, Client, Row, SimpleQueryMessage, SimpleQueryRow, Statement};

use oncelog_cluster::backend::{ClusterIdentity, DatabaseTimeline, HaltReason};

use super::failure::Failure;
use super::sql::{Query, SCHEMA_VERSION};
use super::warnings::{Warnings, puts_commit_in_doubt};

/// How long a connection may be without progress. TCP's own timeouts miss a server that has stopped answering.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);

pub(super) type Parameters<'a> = &'a [&'a (dyn ToSql + Sync)];

/// Moves the bytes of a connection, whatever its kind of TLS, and yields the server's notices.
pub(super) type PollMessage =
    Box<dyn FnMut(&mut Context<'_>) -> Poll<Option<Result<AsyncMessage, tokio_postgres::Error>>> + Send>;

/// Dropping it closes the socket. No cancel request is sent, because that would make a commit visible that the standby lacks.
pub(super) struct Connection {
    pub(super) session: Session,
    pub(super) poll_message: PollMessage,
    pub(super) has_moved: Arc<AtomicBool>,
    pub(super) warnings: Arc<Warnings>,
}

pub(super) struct Session {
    pub(super) client: Client,
    pub(super) server: Server,
    pub(super) prepared: Vec<(Query, Statement)>,
    /// The text of a warning that puts the running commit in doubt.
    pub(super) doubt: Arc<Mutex<Option<String>>>,
    /// That of a primary never changes, so it is asked for once.
    pub(super) timeline: Option<DatabaseTimeline>,
}

pub(super) struct Server {
    pub(super) host: Arc<str>,
    pub(super) version: String,
    pub(super) uses_tls: bool,
    /// The time of its start, which tells servers apart even behind one name.
    pub(super) started: String,
}

impl Connection {
    /// Runs `work` while it moves the connection's bytes.
    pub(super) async fn run<T>(
        &mut self,
        work: impl AsyncFnOnce(&mut Session) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let doubt = Arc::clone(&self.session.doubt);
        let host = Arc::clone(&self.session.server.host);
        let on_warning = |warning: &DbError| {
            self.warnings.pass_on(&host, warning);
            if puts_commit_in_doubt(warning.file()) {
                *doubt.lock() = Some(warning.message().to_owned());
            }
        };
        let mut work = pin!(work(&mut self.session));
        let mut silence = pin!(sleep(PATIENCE));
        poll_fn(|cx| {
            // This queues the request, so that it is sent in the same turn.
            if let Poll::Ready(result) = work.as_mut().poll(cx) {
                return Poll::Ready(result);
            }
            // A notice is recorded before the answer after it is passed on.
            let end = pump(&mut self.poll_message, &on_warning, cx);
            match (work.as_mut().poll(cx), end) {
                (Poll::Ready(result), _) => return Poll::Ready(result),
                (Poll::Pending, Poll::Ready(failure)) => return Poll::Ready(Err(failure)),
                (Poll::Pending, Poll::Pending) => {}
            }
            if self.has_moved.swap(false, Ordering::Relaxed) {
                silence.as_mut().reset(Instant::now() + PATIENCE);
            }
            silence.as_mut().poll(cx).map(|()| Err(Failure::Silent))
        })
        .await
    }
}

/// Is ready only when the connection has ended.
fn pump(poll_message: &mut PollMessage, on_warning: &dyn Fn(&DbError), cx: &mut Context<'_>) -> Poll<Failure> {
    loop {
        match std::task::ready!(poll_message(cx)) {
            Some(Ok(AsyncMessage::Notice(warning))) => on_warning(&warning),
            Some(Ok(_)) => {}
            Some(Err(error)) => return Poll::Ready(error.into()),
            None => return Poll::Ready(Failure::Socket(io::ErrorKind::UnexpectedEof.into())),
        }
    }
}

impl Session {
    pub(super) async fn statement(&mut self, query: Query) -> Result<Statement, Failure> {
        if let Some((_, statement)) = self.prepared.iter().find(|(prepared, _)| *prepared == query) {
            return Ok(statement.clone());
        }
        let statement = Box::pin(self.client.prepare_typed(&query.text(), query.parameters())).await?;
        self.prepared.push((query, statement.clone()));
        Ok(statement)
    }

    pub(super) async fn rows(&mut self, query: Query, parameters: Parameters<'_>) -> Result<Vec<Row>, Failure> {
        let statement = self.statement(query).await?;
        Ok(self.client.query(&statement, parameters).await?)
    }

    pub(super) async fn one(&mut self, query: Query, parameters: Parameters<'_>) -> Result<Row, Failure> {
        self.rows(query, parameters).await?.pop().ok_or(Failure::NotPostgres)
    }

    /// Returns the number of changed rows, once the server is ready for the next query and has left no doubt.
    pub(super) async fn commit(&mut self, query: Query, parameters: Parameters<'_>) -> Result<u64, Failure> {
        let statement = self.statement(query).await?;
        *self.doubt.lock() = None;
        let rows = self.client.execute(&statement, parameters).await?;
        self.unless_in_doubt(rows)
    }

    /// Sends several statements, and returns the last row that they select.
    pub(super) async fn message(&self, message: &str) -> Result<Option<SimpleQueryRow>, Failure> {
        let row = |answer| if let SimpleQueryMessage::Row(row) = answer { Some(row) } else { None };
        Ok(self.client.simple_query(message).await?.into_iter().rev().find_map(row))
    }

    /// Like `message`, but fails if a warning puts the commit in doubt.
    pub(super) async fn commit_message(&self, message: &str) -> Result<Option<SimpleQueryRow>, Failure> {
        *self.doubt.lock() = None;
        let row = self.message(message).await?;
        self.unless_in_doubt(row)
    }

    fn unless_in_doubt<T>(&self, answer: T) -> Result<T, Failure> {
        self.doubt.lock().take().map_or(Ok(answer), |warning| Err(Failure::Unconfirmed(warning)))
    }

    pub(super) async fn timeline(&mut self) -> Result<DatabaseTimeline, Failure> {
        if let Some(known) = self.timeline {
            return Ok(known);
        }
        let system = self.number_if_told(Query::System).await?;
        let number = self.number_if_told(Query::Timeline).await?;
        Ok(*self.timeline.insert(DatabaseTimeline { system, number }))
    }

    /// A service may withhold a function, and one with its own storage may have no WAL files to name. That gives 0.
    async fn number_if_told(&mut self, query: Query) -> Result<i64, Failure> {
        // These classes of errors may pass: the connection, a rollback, resources, an operator, and the system.
        let may_pass =
            |code: &SqlState| ["08", "40", "53", "57", "58"].iter().any(|class| code.code().starts_with(class));
        match self.one(query, &[]).await {
            Err(Failure::Library(error)) if error.code().is_some_and(|code| !may_pass(code)) => Ok(0),
            row => Ok(row?.try_get(0)?),
        }
    }

    /// Asks for the table first, so that an empty database does not fill the server's log with errors.
    pub(super) async fn identity(&mut self) -> Result<Option<ClusterIdentity>, Failure> {
        if !self.one(Query::HasSchema, &[]).await?.try_get::<_, bool>(0)? {
            return Ok(None);
        }
        let Some(row) = self.rows(Query::Identity, &[]).await?.pop() else { return Ok(None) };
        match row.try_get(0)? {
            SCHEMA_VERSION => {
                let halted = row.try_get::<_, Option<String>>(2)?.map(HaltReason::from_reason);
                Ok(Some(ClusterIdentity { id: row.try_get(1)?, halted }))
            }
            version => Err(Failure::UnknownSchema(version)),
        }
    }
}

pub(super) trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket for S {}

/// A socket that notes whenever bytes pass, so that a large frame on a slow link is not taken for silence.
pub(super) struct Watched {
    pub(super) socket: Box<dyn Socket>,
    pub(super) has_moved: Arc<AtomicBool>,
}

impl Watched {
    fn note<T>(&self, polled: Poll<T>) -> Poll<T> {
        if polled.is_ready() {
            self.has_moved.store(true, Ordering::Relaxed);
        }
        polled
    }
}

impl AsyncRead for Watched {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.socket).poll_read(cx, buf);
        self.note(polled)
    }
}

impl AsyncWrite for Watched {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.socket).poll_write(cx, buf);
        self.note(polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.socket).poll_write_vectored(cx, bufs);
        self.note(polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
