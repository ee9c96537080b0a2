//! What a route returns: the right that it needs, its audit line, and its work.

use std::pin::Pin;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use oncelog_runtime::audit::ChangeAuthor;

use crate::ApiError;
use crate::ApiResult;
use crate::caller::Requester;
use crate::query::Query;
use crate::request_body::parse_json;

/// The maximum length of each field of an audit line.
const AUDITED_CHARS: usize = 1_024;

/// The work of a handler. It does nothing until the port awaits it.
pub(crate) type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Whether the caller has the right that a request needs.
type Allowed = Result<(), ApiError>;

/// Stands for the right of a route that filters its results by the caller's rights.
pub(crate) const FILTERED: Allowed = Ok(());

/// A parsed request that changes nothing.
pub(crate) struct Read<'a> {
    allowed: Allowed,
    work: Pending<'a, ApiResult>,
    pub(crate) memory: Memory,
}

/// What bounds the memory of a read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Memory {
    /// Its answer or its work grows with the broker's state, so it needs a turn of the [`Budget`](super::Budget).
    State,
    /// Its answer has a fixed size, or it reads records within a budget of its own. It must not wait for lists.
    Bounded,
    /// The same, but it may take long, and must not keep the pages' other requests waiting.
    Search,
}

pub(crate) fn read<'a>(
    allowed: Allowed,
    work: impl Future<Output = ApiResult> + Send + 'a,
) -> Result<Read<'a>, ApiError> {
    Ok(Read { allowed, work: Box::pin(work), memory: Memory::State })
}

pub(crate) fn bounded<'a>(
    allowed: Allowed,
    work: impl Future<Output = ApiResult> + Send + 'a,
) -> Result<Read<'a>, ApiError> {
    Ok(Read { allowed, work: Box::pin(work), memory: Memory::Bounded })
}

/// A search checks its rights itself.
pub(crate) fn search<'a>(work: impl Future<Output = ApiResult> + Send + 'a) -> Result<Read<'a>, ApiError> {
    Ok(Read { allowed: FILTERED, work: Box::pin(work), memory: Memory::Search })
}

impl Read<'_> {
    pub(crate) async fn run(self) -> ApiResult {
        self.allowed?;
        self.work.await
    }
}

/// A parsed change.
pub(crate) struct Change<'a> {
    audit: Audit,
    allowed: Allowed,
    work: Pending<'a, ApiResult>,
}

pub(crate) fn change<'a>(
    audit: Audit,
    allowed: Allowed,
    work: impl Future<Output = ApiResult> + Send + 'a,
) -> Result<Change<'a>, ApiError> {
    Ok(Change { audit, allowed, work: Box::pin(work) })
}

impl Change<'_> {
    pub(crate) async fn run(self, requester: &Requester) -> ApiResult {
        let is_denied = self.allowed.is_err();
        let result = match self.allowed {
            Ok(()) => self.work.await,
            Err(denied) => Err(denied),
        };
        let is_logged = match self.audit.logged {
            Logged::Always => true,
            Logged::IfRefused => result.is_err(),
            Logged::IfDenied => is_denied,
        };
        if is_logged {
            self.audit.log(requester, &result);
        }
        result
    }
}

/// What the audit log says about a change. It never includes passwords or the contents of records.
pub(crate) struct Audit {
    action: &'static str,
    subject: String,
    details: Option<String>,
    logged: Logged,
}

#[derive(Clone, Copy)]
enum Logged {
    Always,
    IfRefused,
    IfDenied,
}

impl Audit {
    pub(crate) fn new(action: &'static str, subject: &str) -> Self {
        Self { action, subject: short(subject), details: None, logged: Logged::Always }
    }

    /// For a change that the broker logs itself once it is stored, as it does for Kafka's requests.
    pub(crate) fn of_refusal(action: &'static str, subject: &str) -> Self {
        Self { logged: Logged::IfRefused, ..Self::new(action, subject) }
    }

    pub(crate) fn details(self, details: &str) -> Self {
        Self { details: Some(short(details)), ..self }
    }

    pub(crate) fn only_if_denied(self) -> Self {
        Self { logged: Logged::IfDenied, ..self }
    }

    pub(crate) fn log(self, Requester { operator, address }: &Requester, result: &ApiResult) {
        let Self { action, subject, details, .. } = self;
        let (why, what) = match result {
            Ok(_) => (None, "operator action executed"),
            Err(error) => (Some(short(&error.sentence)), "operator action refused"),
        };
        tracing::warn!(target: "oncelog::audit", action, subject, details, operator, address, why, "{what}");
    }
}

fn short(text: &str) -> String {
    text.chars().take(AUDITED_CHARS).collect()
}

/// The query and the body of a change, and its sender.
#[derive(Clone, Copy)]
pub(crate) struct Sent<'a> {
    pub(crate) query: &'a str,
    pub(crate) body: &'a [u8],
    pub(crate) requester: &'a Requester,
    pub(crate) author: &'a ChangeAuthor,
}

impl<'a> Sent<'a> {
    /// For a change whose parameters are in the query. It refuses any in the body, which it would ignore.
    pub(crate) fn query(self) -> Result<Query<'a>, ApiError> {
        Self { query: "", ..self }.no_fields().map(|()| Query::of(self.query))
    }

    /// For a change whose parameters are in the body. It refuses any in the query.
    pub(crate) fn json<T: DeserializeOwned>(self) -> Result<T, ApiError> {
        Query::of(self.query).finish()?;
        parse_json(self.body)
    }

    /// Checks the body of a change without parameters. Ignoring a `dry_run` or `partition` field would delete records.
    pub(crate) fn no_fields(self) -> Result<(), ApiError> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct NoFields {}
        self.json().map(|NoFields {}| ())
    }
}

/// Runs `work` in its own task, so that a change is still counted and logged if the client disconnects. Returns `None`
/// if the broker shuts down first.
pub(crate) async fn run_detached<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Option<T> {
    #[expect(clippy::disallowed_methods, reason = "it outlives its connection")]
    let working = tokio::spawn(work);
    working.await.ok()
}
