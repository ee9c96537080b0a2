//! The routes of the console's API, which `docs/reference/api.md` describes.
//!
//! A route parses its request and returns the right that it needs together with its work, which has not begun. The right
//! is that of the corresponding Kafka request. It is checked before anything is looked up, so a refusal does not tell
//! whether a name exists.

use std::sync::Arc;

use hyper::http::request::Parts;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use oncelog_runtime::audit::Author;

use super::parameters::Parameters;
use super::{
    ApiError, ApiResult, Console, access, broker, export, group_changes, groups, live, lost_commits, quotas, records,
    send, topic_changes, topics, transactions,
};
use crate::Caller;
use crate::query::decoded;
use crate::request_body::parse_json;
use crate::router::{self, Names, Pending, Route};
use crate::v1::Requester;

const READS: &[&[ReadRoute]] = &[
    broker::READS,
    topics::READS,
    records::READS,
    export::READS,
    live::READS,
    groups::READS,
    transactions::READS,
    lost_commits::READS,
    access::READS,
    quotas::READS,
];
const CHANGES: &[&[ChangeRoute]] = &[
    topic_changes::CHANGES,
    send::CHANGES,
    transactions::CHANGES,
    lost_commits::CHANGES,
    group_changes::CHANGES,
    access::CHANGES,
    quotas::CHANGES,
];

/// The maximum length of each field of an audit line.
const AUDITED_CHARS: usize = 1_024;

pub(super) type ReadRoute = Route<Reader>;
pub(super) type ChangeRoute = Route<Changer>;
type Reader = for<'a> fn(&'a Arc<Console>, &'a Caller, &'a Names, &mut Parameters<'_>) -> Result<Read<'a>, ApiError>;
type Changer = for<'a> fn(&'a Arc<Console>, &'a Caller, &'a Names, Sent<'a>) -> Result<Change<'a>, ApiError>;

/// Whether the caller has the right that a request needs.
type Allowed = Result<(), ApiError>;

/// Stands for the right of a route that filters its results by the caller's rights.
pub(super) const FILTERED: Allowed = Ok(());

pub(super) const fn get(path: &'static str, target: Reader) -> ReadRoute {
    Route { method: "GET", path, target }
}

pub(super) const fn on(method: &'static str, path: &'static str, target: Changer) -> ChangeRoute {
    Route { method, path, target }
}

/// A parsed request that changes nothing.
pub(super) struct Read<'a> {
    allowed: Allowed,
    work: Pending<'a, ApiResult>,
    pub(super) is_search: bool,
}

pub(super) fn read<'a>(
    allowed: Allowed,
    work: impl Future<Output = ApiResult> + Send + 'a,
) -> Result<Read<'a>, ApiError> {
    Ok(Read { allowed, work: Box::pin(work), is_search: false })
}

/// A read that may take long, and checks its rights itself. It must not keep the pages' other requests waiting.
pub(super) fn search<'a>(work: impl Future<Output = ApiResult> + Send + 'a) -> Result<Read<'a>, ApiError> {
    Ok(Read { allowed: FILTERED, work: Box::pin(work), is_search: true })
}

impl Read<'_> {
    pub(super) async fn run(self) -> ApiResult {
        self.allowed?;
        self.work.await
    }
}

/// A parsed change.
pub(super) struct Change<'a> {
    audit: Audit,
    allowed: Allowed,
    work: Pending<'a, ApiResult>,
}

pub(super) fn change<'a>(
    audit: Audit,
    allowed: Allowed,
    work: impl Future<Output = ApiResult> + Send + 'a,
) -> Result<Change<'a>, ApiError> {
    Ok(Change { audit, allowed, work: Box::pin(work) })
}

impl Change<'_> {
    pub(super) async fn run(self, requester: &Requester) -> ApiResult {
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
pub(super) struct Audit {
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
    pub(super) fn new(action: &'static str, subject: &str) -> Self {
        Self { action, subject: short(subject), details: None, logged: Logged::Always }
    }

    /// For a change that the broker logs itself once it is stored, as it does for Kafka's requests.
    pub(super) fn of_refusal(action: &'static str, subject: &str) -> Self {
        Self { logged: Logged::IfRefused, ..Self::new(action, subject) }
    }

    pub(super) fn details(self, details: &str) -> Self {
        Self { details: Some(short(details)), ..self }
    }

    pub(super) fn only_if_denied(self) -> Self {
        Self { logged: Logged::IfDenied, ..self }
    }

    pub(super) fn log(self, Requester { operator, address }: &Requester, result: &ApiResult) {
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

/// The body of a change, and its sender.
#[derive(Clone, Copy)]
pub(super) struct Sent<'a> {
    pub(super) body: &'a [u8],
    pub(super) requester: &'a Requester,
    pub(super) author: &'a Author,
}

impl Sent<'_> {
    pub(super) fn json<T: DeserializeOwned>(self) -> Result<T, ApiError> {
        parse_json(self.body)
    }

    /// Checks the body of a change without parameters. Ignoring a `dry_run` or `partition` field would delete records.
    pub(super) fn no_fields(self) -> Result<(), ApiError> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct NoFields {}
        self.json().map(|NoFields {}| ())
    }
}

/// Also serves HEAD.
pub(super) fn find_read(request: &Parts) -> Result<(Reader, Names, Parameters<'_>), ApiError> {
    let segments = segments(request)?;
    let parameters = Parameters::of(request)?;
    let (reader, names) = router::find(READS, "GET", &segments).map_err(|_| no_route(request))?;
    Ok((*reader, names, parameters))
}

pub(super) fn find_change(request: &Parts) -> Result<(Changer, Names), ApiError> {
    Parameters::of(request)?.finish()?;
    let found = router::find(CHANGES, request.method.as_str(), &segments(request)?);
    found.map(|(changer, names)| (*changer, names)).map_err(|_| no_route(request))
}

fn segments(request: &Parts) -> Result<Vec<String>, ApiError> {
    let path = Some(request.uri.path()).filter(|path| path.starts_with("/v1/")).ok_or_else(|| no_route(request))?;
    path.split('/').map(|segment| decoded(segment).map_err(ApiError::invalid)).collect()
}

pub(super) fn no_route(request: &Parts) -> ApiError {
    ApiError::unknown(format!("There is no route {} {}.", request.method, request.uri.path()))
}
