//! The table of routes, which `docs/reference/api.md` describes. Each file of handlers has its part of it.
//!
//! A row names its ports. It parses its request, and returns the right that it needs, its audit line if it changes
//! something, and its work, which has not begun. The right is that of the corresponding Kafka request. It is checked before
//! anything is looked up, so a refusal does not tell whether a name exists.
//!
//! A row that reads also says what bounds its memory, by `read`, `bounded` or `search`. Use `read` if in doubt.

mod budget;
mod site;
mod work;

use std::sync::Arc;

use hyper::http::request::Parts;

use oncelog_broker::net::tunnel::HttpPort;

use crate::console::Console;
use crate::parameters::Parameters;
use crate::query::decoded;
use crate::{ApiError, Caller, admin, console};
pub(crate) use budget::{Budget, acquire};
pub(crate) use site::Site;
pub(crate) use work::{
    Audit, Change, FILTERED, Memory, Pending, Read, Sent, bounded, change, read, run_detached, search,
};

pub(crate) const ADMIN: OnPorts = OnPorts(&[HttpPort::Admin]);
pub(crate) const BOTH: OnPorts = OnPorts(&[HttpPort::Admin, HttpPort::Console]);
pub(crate) const CONSOLE: OnConsole = OnConsole;

/// The variable segments of a path, decoded and in order, followed by empty strings.
pub(crate) type Names = [String; 4];
pub(crate) type Reader<S> = for<'a> fn(&'a S, &'a Caller, &'a Names, &mut Parameters<'_>) -> Result<Read<'a>, ApiError>;
type Changer<S> = for<'a> fn(&'a S, &'a Caller, &'a Names, Sent<'a>) -> Result<Change<'a>, ApiError>;

pub struct HttpRoute {
    pub ports: &'static [HttpPort],
    pub method: &'static str,
    /// `{name}` matches one segment, and `{name..}` at the end matches one or more.
    pub path: &'static str,
    pub(crate) target: Target,
}

#[derive(Clone, Copy)]
pub(crate) enum Target {
    /// Probes and scrapers may come without credentials, so the admin port has a rule for each of these three.
    Live,
    Ready,
    Metrics,
    /// Signing in to the console, or out of it.
    Session,
    Read(Reader<Site>),
    Change(Changer<Site>),
    ConsoleRead(Reader<Arc<Console>>),
    ConsoleChange(Changer<Arc<Console>>),
}

pub(crate) struct OnPorts(&'static [HttpPort]);

impl OnPorts {
    pub(crate) const fn route(&self, method: &'static str, path: &'static str, target: Target) -> HttpRoute {
        HttpRoute { ports: self.0, method, path, target }
    }

    pub(crate) const fn get(&self, path: &'static str, reader: Reader<Site>) -> HttpRoute {
        self.route("GET", path, Target::Read(reader))
    }

    pub(crate) const fn post(&self, path: &'static str, changer: Changer<Site>) -> HttpRoute {
        self.route("POST", path, Target::Change(changer))
    }
}

/// Its handlers get the console's state.
pub(crate) struct OnConsole;

impl OnConsole {
    pub(crate) const fn route(&self, method: &'static str, path: &'static str, target: Target) -> HttpRoute {
        HttpRoute { ports: &[HttpPort::Console], method, path, target }
    }

    pub(crate) const fn get(&self, path: &'static str, reader: Reader<Arc<Console>>) -> HttpRoute {
        self.route("GET", path, Target::ConsoleRead(reader))
    }

    pub(crate) const fn on(
        &self,
        method: &'static str,
        path: &'static str,
        changer: Changer<Arc<Console>>,
    ) -> HttpRoute {
        self.route(method, path, Target::ConsoleChange(changer))
    }
}

pub fn all() -> impl Iterator<Item = &'static HttpRoute> {
    admin::ROUTES.iter().chain(console::ROUTES).copied().flatten()
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NoRoute {
    UnknownPath,
    /// The path is served with this method.
    OtherMethod(&'static str),
    /// A name in the path cannot be decoded.
    Invalid(String),
}

impl NoRoute {
    pub(crate) fn error(self, request: &Parts) -> ApiError {
        match self {
            Self::Invalid(why) => ApiError::invalid(why),
            Self::UnknownPath | Self::OtherMethod(_) => {
                ApiError::unknown(format!("There is no route {} {}.", request.method, request.uri.path()))
            }
        }
    }
}

/// Returns the first route that matches. The fixed segments of a path are matched as they are written.
pub(crate) fn find(port: HttpPort, method: &str, path: &str) -> Result<(Target, Names), NoRoute> {
    let segments: Vec<&str> = path.split('/').collect();
    let mut missing = NoRoute::UnknownPath;
    for route in all().filter(|route| route.ports.contains(&port)) {
        match names(route.path, &segments) {
            Some(mut names) if route.method == method => {
                for name in &mut names {
                    // HTTP clients keep a segment of dots only with another character after it.
                    let dots = name.strip_suffix(';').filter(|dots| ["%2E", "%2E%2E"].contains(dots));
                    *name = decoded(dots.unwrap_or(name)).map_err(NoRoute::Invalid)?;
                }
                return Ok((route.target, names));
            }
            Some(_) => missing = NoRoute::OtherMethod(route.method),
            None => {}
        }
    }
    Err(missing)
}

fn names(path: &str, mut segments: &[&str]) -> Option<Names> {
    let mut names = Names::default();
    let mut free = names.iter_mut();
    for wanted in path.split('/') {
        let count = if wanted.ends_with("..}") { segments.len().max(1) } else { 1 };
        let (found, rest) = segments.split_at_checked(count)?;
        if wanted.starts_with('{') {
            *free.next()? = found.join("/");
        } else if found != [wanted] {
            return None;
        }
        segments = rest;
    }
    segments.is_empty().then_some(names)
}
