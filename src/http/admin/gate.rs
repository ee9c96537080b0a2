//! Authenticates requests on the admin port.

use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hyper::header::{HeaderMap, HeaderValue, WWW_AUTHENTICATE};
use hyper::{Method, StatusCode};

use oncelog_auth::tls::TlsServer;
use oncelog_auth::{PasswordChecker, same_secret};
use oncelog_config::{Config, Secret};
use oncelog_engine::access::{AccessRules, AclPolicy, Permissions, Principal};
use oncelog_runtime::broker::Broker;
use oncelog_runtime::policy::policy_of;

use crate::ApiError;
use crate::attempts::Attempts;
use crate::caller::{Caller, Identity};
use crate::connections::Remote;
use crate::origin::{has_own_host, header, is_from_browser, is_from_other_page, is_loopback, needs_tls};
use crate::response::FullResponse;

/// The admin port's TLS and authentication.
pub struct AdminAuthenticator {
    pub(super) settings: oncelog_config::Admin,
    pub(super) tls: Option<Arc<TlsServer>>,
    requires: Requirement,
    trusts_loopback: bool,
    access: Box<dyn Fn() -> Option<Arc<AccessRules>> + Send + Sync>,
    policy: Option<AclPolicy>,
    attempts: Attempts,
}

/// What a request is for. The metrics token is a wrong token for anything but a scrape.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Scrape,
    Other,
}

#[derive(PartialEq, Eq)]
enum Requirement {
    Nothing,
    AnyCredential,
    TokenOrCertificate,
}

impl Requirement {
    fn of(config: &Config) -> Self {
        if !config.admin_needs_credentials() {
            Self::Nothing
        } else if config.takes_http_passwords() {
            Self::AnyCredential
        } else {
            Self::TokenOrCertificate
        }
    }
}

impl AdminAuthenticator {
    /// Without a broker there are neither users nor ACLs, and only tokens are accepted.
    pub fn new(config: &Config, tls: Option<Arc<TlsServer>>, broker: Option<Arc<Broker>>) -> Self {
        Self::with_users(config, tls, move || broker.as_ref().map(|broker| broker.access()))
    }

    /// `access` returns the current users and ACLs, if there are any yet.
    pub fn with_users(
        config: &Config,
        tls: Option<Arc<TlsServer>>,
        access: impl Fn() -> Option<Arc<AccessRules>> + Send + Sync + 'static,
    ) -> Self {
        let requires = Requirement::of(config);
        let policy = policy_of(&config.acl);
        let attempts = Attempts::new("admin", config);
        let trusts_loopback = config.trusts_loopback();
        Self {
            settings: config.admin.clone(),
            tls,
            requires,
            trusts_loopback,
            access: Box::new(access),
            policy,
            attempts,
        }
    }

    pub(super) fn is_secured(&self) -> bool {
        self.requires != Requirement::Nothing
    }

    /// Refuses web pages of another origin. Programs may send any `Host`, since scrapers and probes use all kinds of
    /// names.
    pub(super) fn refuse_other_pages(&self, method: &Method, headers: &HeaderMap) -> Result<(), ApiError> {
        if is_from_other_page(headers, method == Method::GET) {
            return Err(ApiError::forbidden("requests from web pages are not allowed"));
        }
        if is_from_browser(headers) && !has_own_host(headers, &self.settings.hosts) {
            let sentence = "browser requests for this host name are not allowed: add it to admin.hosts";
            return Err(ApiError::new(StatusCode::MISDIRECTED_REQUEST, sentence));
        }
        Ok(())
    }

    /// Builds the response to an error, and asks for credentials if they are what is missing. It asks for no password
    /// that a browser would then send unencrypted.
    pub(super) fn challenge(&self, error: ApiError) -> FullResponse {
        let mut refused = error.response();
        if refused.status() == StatusCode::UNAUTHORIZED {
            let basic =
                (!self.settings.refuses_remote_passwords).then_some("Basic realm=\"oncelog\", charset=\"UTF-8\"");
            for challenge in basic.into_iter().chain(["Bearer realm=\"oncelog\""]) {
                refused.headers_mut().append(WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
            }
        }
        refused
    }

    /// An `Authorization` header takes precedence even where loopback is trusted, so that a user's rights can be tested.
    pub(super) async fn identify(
        &self,
        headers: &HeaderMap,
        remote: &Remote,
        purpose: Purpose,
    ) -> Result<Caller, ApiError> {
        let address = remote.address;
        let is_local = is_loopback(headers, address, Some(&self.settings.bind.host));
        let is_in_clear = self.settings.refuses_remote_passwords && !is_local;
        let identity = if self.requires == Requirement::Nothing {
            Identity::Unchecked
        } else if remote.has_local_token {
            Identity::LocalToken
        } else if let Some(authorization) = header(headers, "authorization") {
            let (scheme, credential) = authorization.split_once(' ').unwrap_or((authorization, ""));
            let checked = if scheme.eq_ignore_ascii_case("bearer") {
                let token = credential.trim();
                let checked = self.attempts.throttle(address, async { self.check_token(token, purpose) }).await?;
                // The metrics token can only scrape, and the local one is that of the broker's own commands.
                if is_in_clear && matches_token(self.settings.token.as_ref(), token) {
                    return Err(needs_tls("the admin token", "admin.tls"));
                }
                checked
            } else if !scheme.eq_ignore_ascii_case("basic") {
                None
            } else if is_in_clear {
                return Err(needs_tls("a password", "admin.tls"));
            } else {
                self.attempts.throttle(address, self.check_password(credential.trim(), remote)).await?
            };
            checked.ok_or_else(|| ApiError::unauthorized("the token, or the user name or password, is wrong"))?
        } else if self.trusts_loopback && is_local {
            Identity::Loopback
        } else {
            let sentence = match purpose {
                Purpose::Scrape => "the metrics of a secured broker need credentials, such as admin.metrics_token",
                Purpose::Other => {
                    "the admin port needs the admin token, a user's name and password, or a client certificate"
                }
            };
            Identity::User(remote.certificate.clone().ok_or_else(|| ApiError::unauthorized(sentence))?)
        };
        let caller = Caller { identity, address, permissions: Permissions::unrestricted() };
        let Some(principal) = caller.principal() else { return Ok(caller) };
        let unknown = || ApiError::unavailable("permissions cannot be checked while the data directory is unavailable");
        let access = (self.access)().ok_or_else(unknown)?;
        let permissions = self.policy.as_ref().map(|policy| Permissions::new(access, policy, principal, address.ip()));
        Ok(Caller { permissions: permissions.unwrap_or_else(Permissions::unrestricted), ..caller })
    }

    fn check_token(&self, sent: &str, purpose: Purpose) -> Option<Identity> {
        let settings = &self.settings;
        let is = |token: &Option<Secret>| matches_token(token.as_ref(), sent);
        if is(&settings.token) || purpose == Purpose::Scrape && is(&settings.metrics_token) {
            return Some(Identity::Token);
        }
        is(&settings.local_token).then_some(Identity::LocalToken)
    }

    async fn check_password(&self, encoded: &str, remote: &Remote) -> Option<Identity> {
        if self.requires != Requirement::AnyCredential {
            return None;
        }
        let pair = String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()?;
        let (user, password) = pair.split_once(':')?;
        let access = (self.access)()?;
        let is_right = PasswordChecker::new().check(&access, remote.address.ip(), user, password).await;
        is_right.then(|| Identity::User(Principal::user(user)))
    }
}

fn matches_token(token: Option<&Secret>, sent: &str) -> bool {
    token.is_some_and(|token| same_secret(token.expose().as_bytes(), sent.as_bytes()))
}
