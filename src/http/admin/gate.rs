//! Authenticates requests on the admin port.

use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hyper::header::HeaderMap;
use hyper::{Method, Request, StatusCode};

use oncelog_auth::tls::Acceptor;
use oncelog_auth::{Passwords, same_secret};
use oncelog_config::{AdminAuth, ClientAuth, Config, Listener, Tls};
use oncelog_engine::access::{Access, Permissions, Policy, Principal};
use oncelog_runtime::broker::Broker;
use oncelog_runtime::policy::policy_of;

use crate::ApiError;
use crate::attempts::Attempts;
use crate::caller::{Caller, Identity};
use crate::connections::Remote;
use crate::origin::{has_local_peer, has_own_host, header, is_from_browser, is_from_other_page, is_loopback};

/// The admin port's TLS and authentication.
pub struct Gate {
    pub(super) settings: oncelog_config::Admin,
    pub(super) tls: Option<Arc<Acceptor>>,
    requires: Requirement,
    access: Box<dyn Fn() -> Option<Arc<Access>> + Send + Sync>,
    policy: Option<Policy>,
    attempts: Attempts,
}

#[derive(PartialEq, Eq)]
enum Requirement {
    Nothing,
    AnyCredential,
    /// Any client can create a user on an open listener without ACLs. A password must then not give access to a port
    /// that a token or a certificate protects.
    TokenOrCertificate,
}

impl Requirement {
    fn of(config: &Config) -> Self {
        let client_auth = |tls: &Option<Tls>| tls.as_ref().map_or(ClientAuth::None, |tls| tls.client_auth);
        let is_open =
            |listener: &Listener| listener.mechanisms.is_empty() && client_auth(&listener.tls) != ClientAuth::Required;
        let is_guarded = config.admin.token.is_some() || client_auth(&config.admin.tls) != ClientAuth::None;
        if !config.admin_needs_credentials() {
            Self::Nothing
        } else if is_guarded && !config.acl.enabled && config.listeners.iter().any(|(_, listener)| is_open(listener)) {
            Self::TokenOrCertificate
        } else {
            Self::AnyCredential
        }
    }
}

impl Gate {
    /// Without a broker there are neither users nor ACLs, and only the token is accepted.
    pub fn new(config: &Config, tls: Option<Arc<Acceptor>>, broker: Option<Arc<Broker>>) -> Self {
        Self::with_users(config, tls, move || broker.as_ref().map(|broker| broker.access()))
    }

    /// `access` returns the current users and ACLs, if there are any yet.
    pub fn with_users(
        config: &Config,
        tls: Option<Arc<Acceptor>>,
        access: impl Fn() -> Option<Arc<Access>> + Send + Sync + 'static,
    ) -> Self {
        let requires = Requirement::of(config);
        let policy = policy_of(&config.acl);
        let attempts = Attempts::new("admin", config);
        Self { settings: config.admin.clone(), tls, requires, access: Box::new(access), policy, attempts }
    }

    pub(super) fn is_secured(&self) -> bool {
        self.requires != Requirement::Nothing
    }

    /// Refuses web pages of another origin. Programs may send any `Host`, since scrapers and probes use all kinds of
    /// names.
    pub(super) fn refuse_other_pages<B>(&self, request: &Request<B>, remote: &Remote) -> Result<(), ApiError> {
        let headers = request.headers();
        let hosts = &self.settings.hosts;
        if is_from_other_page(headers, request.method() == Method::GET) {
            return Err(ApiError::forbidden("requests from web pages are not allowed"));
        }
        let knows_its_names = !hosts.is_empty() || has_local_peer(headers, remote.address);
        if knows_its_names && is_from_browser(headers) && !has_own_host(headers, hosts) {
            let sentence = "browser requests for this host name are not allowed: add it to admin.hosts";
            return Err(ApiError::new(StatusCode::MISDIRECTED_REQUEST, sentence));
        }
        Ok(())
    }

    /// An `Authorization` header takes precedence even on loopback, so that a user's rights can be tested there.
    pub(super) async fn identify(&self, headers: &HeaderMap, remote: &Remote) -> Result<Caller, ApiError> {
        let address = remote.address;
        let settings = &self.settings;
        let identity = if self.requires == Requirement::Nothing {
            Identity::Unchecked
        } else if let Some(authorization) = header(headers, "authorization") {
            let checked = self.attempts.throttle(address, self.check(authorization, remote)).await?;
            checked.ok_or_else(|| ApiError::unauthorized("the token, or the user name or password, is wrong"))?
        } else if settings.auth != AdminAuth::Always && is_loopback(headers, address, Some(&settings.bind.host)) {
            Identity::Loopback
        } else {
            let sentence = "the admin port needs the admin token, a user's name and password, or a client certificate";
            Identity::User(remote.certificate.clone().ok_or_else(|| ApiError::unauthorized(sentence))?)
        };
        let caller = Caller { identity, address, permissions: Permissions::unrestricted() };
        let Some(principal) = caller.principal() else { return Ok(caller) };
        let unknown = || ApiError::unavailable("permissions cannot be checked while the data directory is unavailable");
        let access = (self.access)().ok_or_else(unknown)?;
        let permissions = self.policy.as_ref().map(|policy| Permissions::new(access, policy, principal, address.ip()));
        Ok(Caller { permissions: permissions.unwrap_or_else(Permissions::unrestricted), ..caller })
    }

    async fn check(&self, authorization: &str, remote: &Remote) -> Option<Identity> {
        let (scheme, credential) = authorization.split_once(' ')?;
        if scheme.eq_ignore_ascii_case("bearer") {
            let token = self.settings.token.as_ref()?.expose();
            return same_secret(token.as_bytes(), credential.trim().as_bytes()).then_some(Identity::Token);
        }
        let encoded = (scheme.eq_ignore_ascii_case("basic") && self.requires == Requirement::AnyCredential)
            .then_some(credential.trim())?;
        let pair = String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()?;
        let (user, password) = pair.split_once(':')?;
        let access = (self.access)()?;
        let is_right = Passwords::new().check(&access, remote.address.ip(), user, password).await;
        is_right.then(|| Identity::User(Principal::user(user)))
    }
}
