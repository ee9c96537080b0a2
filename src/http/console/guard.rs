//! Keeps other web pages in the user's browser from reading or changing anything through the console's port.

use std::net::SocketAddr;

use hyper::header::{HeaderMap, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};

use oncelog_config::Console;

use super::ApiError;
use crate::caller::claimed_operator;
use crate::origin::{has_own_host, header, is_from_other_page, is_loopback, needs_tls};

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Adds the security headers of every response.
pub(crate) fn protect(headers: &mut HeaderMap) {
    for (name, value) in [
        ("content-security-policy", POLICY),
        ("x-content-type-options", "nosniff"),
        ("referrer-policy", "no-referrer"),
        ("cross-origin-resource-policy", "same-origin"),
        ("cross-origin-opener-policy", "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

/// Checks the host and origin of every request.
pub(crate) fn admit(request: &Parts, peer: SocketAddr, settings: &Console) -> Result<(), ApiError> {
    let host = header(&request.headers, "host").unwrap_or_default();
    if !has_own_host(&request.headers, &settings.hosts) {
        let sentence = format!("The console does not accept the host name {host:?}. Add the name to console.hosts.");
        return Err(ApiError::new(StatusCode::MISDIRECTED_REQUEST, sentence));
    }
    // The pages are refused too, so that nobody types a password into them.
    if settings.refuses_remote_passwords && !is_loopback(&request.headers, peer, None) {
        return Err(needs_tls("a password", "console.tls"));
    }
    // A link from another site may open the index page, which contains no data. Opening a URL never changes anything.
    if is_from_other_page(&request.headers, request.method == Method::GET && request.uri.path() == "/") {
        return Err(ApiError::forbidden(
            "The request came from another web page. Open the console by its own address.",
        ));
    }
    Ok(())
}

/// Checks the extra headers of a change. Another page cannot send them without a CORS preflight, which never succeeds.
pub(super) fn admit_change(request: &Parts) -> Result<(), ApiError> {
    let kind = header(&request.headers, "content-type").and_then(|kind| kind.split(';').next()).unwrap_or_default();
    if header(&request.headers, "origin").is_none() || !kind.trim().eq_ignore_ascii_case("application/json") {
        return Err(ApiError::forbidden(
            "A change needs the headers Origin (the console's address), Content-Type: application/json and \
             X-Oncelog-Operator.",
        ));
    }
    claimed_operator(&request.headers).map(drop).map_err(ApiError::forbidden)
}
