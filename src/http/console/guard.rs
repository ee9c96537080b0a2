//! Keeps other web pages in the user's browser from reading or changing anything through the console's port.

use std::net::{IpAddr, SocketAddr};

use hyper::header::{HeaderMap, HeaderValue};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::{Method, StatusCode};

use super::ApiError;
use crate::config::Console;
use crate::http::routes::operator;
use crate::http::v1::Who;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Adds the headers that every answer has.
pub(super) fn protect(headers: &mut HeaderMap) {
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

/// What every request has to pass.
pub(super) fn admit(request: &Parts, settings: &Console) -> Result<(), ApiError> {
    let host = header(request, "host").unwrap_or_default();
    if !is_own_host(host, &settings.hosts) {
        let sentence = format!("The console does not answer to {host:?}. Add the name to console.hosts.");
        return Err(ApiError::new(StatusCode::MISDIRECTED_REQUEST, sentence));
    }
    // `same-site` is refused as well: every program on localhost is the same site.
    let is_own_site = matches!(header(request, "sec-fetch-site"), None | Some("same-origin" | "none"));
    let is_own_origin = header(request, "origin").is_none_or(
        |origin| matches!(origin.split_once("://"), Some(("http" | "https", own)) if own.eq_ignore_ascii_case(host)),
    );
    if is_own_origin && (is_own_site || follows_link(request)) {
        Ok(())
    } else {
        Err(ApiError::forbidden("The request came from another web page. Open the console by its own address."))
    }
}

/// What a change has to pass in addition. Another page cannot send these headers without a preflight, and none is granted.
pub(super) fn admit_change(request: &Parts, settings: &Console, peer: SocketAddr) -> Result<Who, ApiError> {
    if settings.read_only {
        return Err(ApiError::forbidden("This console only reads: console.read_only is set."));
    }
    let kind = header(request, "content-type").and_then(|kind| kind.split(';').next()).unwrap_or_default();
    if header(request, "origin").is_none() || !kind.trim().eq_ignore_ascii_case("application/json") {
        return Err(ApiError::forbidden(
            "A change needs the headers Origin (the console's address), Content-Type: application/json and \
             X-Oncelog-Operator.",
        ));
    }
    operator(&request.headers, peer).map_err(ApiError::forbidden)
}

/// Any other name could be a stranger's that resolves to this address (DNS rebinding).
fn is_own_host(host: &str, allowed: &[String]) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host();
    let is_named = allowed.iter().map(String::as_str).chain(["localhost"]).any(|own| own.eq_ignore_ascii_case(name));
    !host.contains('@') && (is_named || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok())
}

/// A link in a chat or a ticket may open the console in a window of its own. The first page holds no data, and no address
/// changes anything.
fn follows_link(request: &Parts) -> bool {
    request.method == Method::GET && request.uri.path() == "/" && header(request, "sec-fetch-dest") == Some("document")
}

/// A value that is not text counts as present and wrong.
fn header<'a>(request: &'a Parts, name: &str) -> Option<&'a str> {
    request.headers.get(name).map(|value| value.to_str().unwrap_or_default())
}
