//! Signing in to the console and out of it.

use std::net::SocketAddr;
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use hyper::StatusCode;
use hyper::header::{COOKIE, HeaderMap, SET_COOKIE};
use serde::Deserialize;

use oncelog_auth::{PasswordChecker, sha256};
use oncelog_config::Config;
use oncelog_engine::access::{Permissions, Principal};
use oncelog_runtime::broker::Broker;

use super::ApiError;
use crate::attempts::Attempts;
use crate::caller::{Caller, Identity};
use crate::origin::{header, is_loopback};
use crate::response::{FullResponse, json};
use crate::routes::{CONSOLE, HttpRoute, Target};
use crate::sessions::Sessions;

/// A follower that does not trust loopback adds this header, so that a leader that does cannot admit its local callers.
pub(crate) const NEEDS_SESSION: &str = "x-oncelog-needs-session";

pub(super) const ROUTES: &[HttpRoute] =
    &[CONSOLE.route("POST", "/v1/session", Target::Session), CONSOLE.route("DELETE", "/v1/session", Target::Session)];

type SignInResult = Result<FullResponse, ApiError>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Credentials {
    user: String,
    password: String,
}

/// Authenticates requests on the console's port.
pub(super) struct SignIn {
    config: Arc<Config>,
    broker: Arc<Broker>,
    /// Browsers share cookies between the ports of a host, so each cluster has a name of its own.
    cookie_name: String,
    sessions: Sessions,
    attempts: Attempts,
}

impl SignIn {
    pub(super) fn new(config: Arc<Config>, broker: Arc<Broker>) -> Self {
        let cluster = BASE64_URL_SAFE_NO_PAD.encode(sha256(broker.identity().cluster_id.as_bytes()));
        let cookie_name = format!("oncelog-{cluster:.8}");
        let attempts = Attempts::new("console", &config);
        Self { config, broker, cookie_name, sessions: Sessions::default(), attempts }
    }

    pub(super) fn identify(&self, headers: &HeaderMap, address: SocketAddr) -> Result<Caller, ApiError> {
        let identity = if !self.config.is_secured() {
            Identity::Unchecked
        } else if let Some(session) =
            self.secrets(headers).find_map(|secret| self.sessions.resume(&self.broker, secret))
        {
            Identity::SignedIn(Principal::user(&session.user), Arc::downgrade(&session))
        } else if self.config.trusts_loopback()
            && !headers.contains_key(NEEDS_SESSION)
            && is_loopback(headers, address, None)
        {
            Identity::Loopback
        } else {
            return Err(ApiError::unauthorized("Sign in first."));
        };
        Caller { identity, address, permissions: Permissions::unrestricted() }.renewed(&self.broker)
    }

    pub(super) async fn begin(&self, headers: &HeaderMap, body: &[u8], address: SocketAddr) -> SignInResult {
        if !self.config.is_secured() {
            return Err(ApiError::conflict("This broker asks for no password."));
        }
        // The parser's own message could quote the password.
        let Credentials { user, password } = serde_json::from_slice(body)
            .map_err(|_| ApiError::invalid("The body needs the two strings user and password."))?;
        let check = async {
            let access = self.broker.access();
            PasswordChecker::new().check(&access, address.ip(), &user, &password).await.then_some(access)
        };
        let checked = self.attempts.throttle(address, check).await?;
        let checked = checked.ok_or_else(|| ApiError::unauthorized("The user name or the password is wrong."))?;
        self.end_sessions(headers, address);
        let secret = self.sessions.begin(&self.broker, &user, &checked);
        audit(&user, address, "signed in to the console");
        self.set_cookie(&secret, headers)
    }

    pub(super) fn end(&self, headers: &HeaderMap, address: SocketAddr) -> SignInResult {
        self.end_sessions(headers, address);
        self.set_cookie("; Max-Age=0", headers)
    }

    fn end_sessions(&self, headers: &HeaderMap, address: SocketAddr) {
        for session in self.secrets(headers).filter_map(|secret| self.sessions.end(secret)) {
            audit(&session.user, address, "signed out of the console");
        }
    }

    /// Cookies of other programs on the same host may hold any bytes.
    fn secrets<'a>(&self, headers: &'a HeaderMap) -> impl Iterator<Item = &'a str> {
        let cookies = headers.get_all(COOKIE).into_iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        cookies.filter_map(|cookie| {
            std::str::from_utf8(cookie).ok()?.trim().strip_prefix(&self.cookie_name)?.strip_prefix('=')
        })
    }

    /// Without a `Path` the cookie belongs to `/v1` under whichever prefix a proxy serves the console.
    fn set_cookie(&self, value: &str, request_headers: &HeaderMap) -> SignInResult {
        let proxy_has_tls = header(request_headers, "origin").is_some_and(|origin| origin.starts_with("https://"));
        let secure = if self.config.console.tls.is_some() || proxy_has_tls { "; Secure" } else { "" };
        let cookie = format!("{}={value}; HttpOnly; SameSite=Strict{secure}", self.cookie_name);
        let mut response = json(StatusCode::OK, &serde_json::json!({ "done": true }));
        response.headers_mut().insert(SET_COOKIE, cookie.parse().map_err(ApiError::internal)?);
        Ok(response)
    }
}

fn audit(user: &str, address: SocketAddr, what: &str) {
    tracing::info!(target: "oncelog::audit", operator = ?Principal::user(user).as_str(), %address, "{what}");
}
