//! Serves the console's static files, which `build.rs` embeds.

use std::io::Read;

use flate2::read::GzDecoder;
use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, CONTENT_ENCODING, ETAG, HeaderValue, IF_NONE_MATCH, VARY};
use hyper::http::request::Parts;

use super::ApiError;
use super::port::accepts_gzip;
use crate::response::{FullResponse, build_response};

struct File {
    path: &'static str,
    content_type: &'static str,
    gzip: &'static [u8],
}

include!(concat!(env!("OUT_DIR"), "/console.rs"));

/// Whether the path is that of one of this program's own files. Those of another release have another hash.
pub(crate) fn is_own(path: &str) -> bool {
    path.starts_with(&format!("/{HASH}/"))
}

pub(crate) fn serve(request: &Parts) -> Result<FullResponse, ApiError> {
    let path = request.uri.path();
    if path == "/" {
        return index(request);
    }
    let wanted = path.strip_prefix(&format!("/{HASH}/"));
    let file = FILES.iter().find(|file| Some(file.path) == wanted);
    let file = file.ok_or_else(|| ApiError::unknown("There is nothing here. The console is at /."))?;
    if let Some(source) = source_file(file.path) {
        return Ok(build_response(StatusCode::OK, file.content_type, source));
    }
    let mut response = build_response(StatusCode::OK, file.content_type, file.gzip);
    if accepts_gzip(&request.headers) {
        response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    } else {
        let mut plain = Vec::new();
        GzDecoder::new(file.gzip).read_to_end(&mut plain).map_err(ApiError::internal)?;
        *response.body_mut() = plain.into();
    }
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("max-age=31536000, immutable"));
    response.headers_mut().insert(VARY, HeaderValue::from_static("accept-encoding"));
    Ok(response)
}

/// In a debug build, reads an embedded file from the source tree, so that a reload shows an edit.
fn source_file(path: &str) -> Option<Vec<u8>> {
    if !cfg!(debug_assertions) {
        return None;
    }
    // Without the source tree, the embedded file is served.
    std::fs::read_to_string(format!("{}/../../console/{path}", env!("CARGO_MANIFEST_DIR"))).map(String::into_bytes).ok()
}

fn index(request: &Parts) -> Result<FullResponse, ApiError> {
    let tag: HeaderValue = format!("\"{HASH}\"").parse().map_err(ApiError::internal)?;
    let is_cached = request.headers.get(IF_NONE_MATCH) == Some(&tag);
    let (status, body) = if is_cached { (StatusCode::NOT_MODIFIED, "") } else { (StatusCode::OK, INDEX) };
    let mut response = build_response(status, "text/html; charset=utf-8", body);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    response.headers_mut().insert(ETAG, tag);
    Ok(response)
}
