//! Where a request comes from: this machine, a proxy, or a web page of another origin.

use std::net::{IpAddr, SocketAddr};

use hyper::header::HeaderMap;
use hyper::http::uri::Authority;

use oncelog_config::HostPort;

use super::ApiError;

const PROXY_HEADERS: [&str; 5] = ["forwarded", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip"];

/// Returns a header's value. A value that is not text becomes `""`, so that checks see it as present and invalid.
pub(super) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}

fn host_name(headers: &HeaderMap) -> Option<String> {
    let authority: Authority = header(headers, "host").filter(|host| !host.contains('@'))?.parse().ok()?;
    Some(authority.host().trim_matches(['[', ']']).to_owned())
}

/// Accepts IP addresses, `localhost` and the allowed names. Any other name could be an attacker's (DNS rebinding).
pub(super) fn has_own_host(headers: &HeaderMap, allowed: &[String]) -> bool {
    host_name(headers).is_some_and(|name| {
        let mut names = allowed.iter().map(String::as_str).chain(["localhost"]);
        names.any(|host| host.eq_ignore_ascii_case(&name)) || name.parse::<IpAddr>().is_ok()
    })
}

/// With `links_allowed`, another page may open this address in a window of its own, which that page cannot read.
pub(super) fn is_from_other_page(headers: &HeaderMap, links_allowed: bool) -> bool {
    let host = header(headers, "host").unwrap_or_default();
    // `same-site` is foreign as well: every program on localhost is the same site.
    let is_own_site = matches!(header(headers, "sec-fetch-site"), None | Some("same-origin" | "none"));
    let is_own_origin = header(headers, "origin").is_none_or(
        |origin| matches!(origin.split_once("://"), Some(("http" | "https", authority)) if authority.eq_ignore_ascii_case(host)),
    );
    let follows_link = links_allowed && header(headers, "sec-fetch-dest") == Some("document");
    !(is_own_origin && (is_own_site || follows_link))
}

/// Browsers send no `Sec-Fetch-Site` to a foreign name without TLS, but always a language. Node's `fetch` sends one
/// too, and is told apart by its `Sec-Fetch-Mode`, which a page cannot set.
pub(super) fn is_from_browser(headers: &HeaderMap) -> bool {
    let has = |name| headers.contains_key(name);
    has("sec-fetch-site") || (has("accept-language") && !has("sec-fetch-mode"))
}

/// A proxy on this machine is a loopback peer too, but does not count, because it forwards remote requests.
fn has_local_peer(headers: &HeaderMap, peer: SocketAddr) -> bool {
    peer.ip().to_canonical().is_loopback() && !PROXY_HEADERS.iter().any(|name| headers.contains_key(*name))
}

/// Returns whether both the peer and the `Host` header are local. `bound` is the host of `admin.bind`, which the
/// `oncelog` commands send.
pub(super) fn is_loopback(headers: &HeaderMap, peer: SocketAddr, bound: Option<&str>) -> bool {
    let is_local = |name: String| {
        HostPort::new(&name, 0).local().is_loopback() || bound.is_some_and(|host| host.eq_ignore_ascii_case(&name))
    };
    has_local_peer(headers, peer) && host_name(headers).is_some_and(is_local)
}

/// `setting` turns on the TLS of the port that refuses.
pub(super) fn needs_tls(secret: &str, setting: &str) -> ApiError {
    ApiError::forbidden(format!(
        "Every listener has TLS, so {secret} from another machine needs TLS too. Set {setting} = true, or \
         admin.tls_proxy = true if a proxy ends TLS."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loopback_host_does_not_make_a_remote_peer_local() {
        for (peer, host, expected) in [
            ("127.0.0.1:1", "localhost:9644", true),
            ("[::ffff:127.0.0.1]:1", "[::]:9644", true),
            ("[::1]:1", "bound:9644", true),
            ("192.0.2.1:1", "localhost:9644", false),
            ("192.0.2.1:1", "bound:9644", false),
            ("127.0.0.1:1", "other@localhost", false),
        ] {
            let headers = HeaderMap::from_iter([(hyper::header::HOST, host.parse().unwrap())]);
            assert_eq!(is_loopback(&headers, peer.parse().unwrap(), Some("bound")), expected, "{peer} {host}");
        }
    }
}
