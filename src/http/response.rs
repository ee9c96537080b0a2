//! Builds the responses of both ports.

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use serde::Serialize;
use tokio::sync::mpsc;

use oncelog_admin_api::ErrorBody;

use crate::stream::Piece;

/// A response whose body is known in full.
pub(super) type FullResponse = Response<Full<Bytes>>;

pub(crate) type ApiResult = Result<ApiReply, ApiError>;

pub(crate) enum ApiReply {
    Json(StatusCode, Vec<u8>),
    Download { file_name: String, bytes: Vec<u8> },
    Events(mpsc::Receiver<Piece>),
    Export { file_name: String, kind: &'static str, pieces: mpsc::Receiver<Piece> },
}

/// A status, and one sentence that says what is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiError {
    pub status: StatusCode,
    pub sentence: String,
}

/// The reason why an operator's request failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum OpsError {
    /// The transactional id does not exist.
    Unknown,
    /// The caller lacks the right.
    Forbidden(String),
    /// The current state does not allow the request.
    Conflict(String),
    /// The request may succeed later.
    Unavailable(String),
}

pub(crate) const SHUTTING_DOWN: &str = "the broker is about to stop";

impl ApiError {
    pub fn new(status: StatusCode, sentence: impl Into<String>) -> Self {
        Self { status, sentence: sentence.into() }
    }

    pub fn invalid(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, sentence)
    }

    pub(crate) fn unauthorized(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, sentence)
    }

    pub fn forbidden(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, sentence)
    }

    pub fn unknown(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, sentence)
    }

    pub fn conflict(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, sentence)
    }

    pub fn unavailable(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, sentence)
    }

    pub(super) fn response(self) -> FullResponse {
        json(self.status, &ErrorBody { error: self.sentence })
    }

    pub fn internal(error: impl std::fmt::Display) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, format!("The response could not be built: {error}."))
    }
}

impl From<OpsError> for ApiError {
    fn from(why: OpsError) -> Self {
        match why {
            OpsError::Unknown => Self::unknown("There is no such transactional id."),
            OpsError::Forbidden(why) => Self::forbidden(why),
            OpsError::Conflict(why) => Self::conflict(why),
            OpsError::Unavailable(why) => Self::unavailable(why),
        }
    }
}

pub(super) fn json(status: StatusCode, body: &impl Serialize) -> FullResponse {
    match serde_json::to_vec_pretty(body) {
        Ok(mut bytes) => {
            bytes.push(b'\n');
            build_response(status, "application/json", bytes)
        }
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, &format!("the response cannot be serialized: {error}\n")),
    }
}

pub(super) fn text(status: StatusCode, body: &str) -> FullResponse {
    build_response(status, "text/plain; charset=utf-8", body.to_owned())
}

pub(super) fn build_response(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> FullResponse {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
