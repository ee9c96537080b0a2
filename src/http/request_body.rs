//! Reads the body of a request, within limits of size and time.

use std::time::Duration;

use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::StatusCode;
use hyper::body::{Bytes, Incoming};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::ApiError;

const BODY_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn read(body: Incoming, max_bytes: usize, too_large: &str) -> Result<Bytes, ApiError> {
    match timeout(BODY_TIMEOUT, Limited::new(body, max_bytes).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, too_large))
        }
        Ok(Err(error)) => Err(ApiError::invalid(format!("The body cannot be read: {error}."))),
        Err(_) => Err(ApiError::new(StatusCode::REQUEST_TIMEOUT, "The body did not arrive within 10 seconds.")),
    }
}

/// An empty body stands for an object without fields.
pub(crate) fn parse_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    let body = if body.is_empty() { b"{}" } else { body };
    serde_json::from_slice(body).map_err(|why| ApiError::invalid(format!("The body is not understood: {why}.")))
}
