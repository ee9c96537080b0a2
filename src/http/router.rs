//! Finds the route of a request, on either port. Each file of handlers has a table of its routes.

use std::pin::Pin;

/// The work of a handler. It does nothing until the port awaits it.
pub(super) type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The variable segments of a path, in order, followed by empty strings.
pub(super) type Names = [String; 4];

pub(super) struct Route<T> {
    pub(super) method: &'static str,
    /// `{name}` matches one segment, and `{name..}` at the end matches one or more.
    pub(super) path: &'static str,
    pub(super) target: T,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum NoRoute {
    UnknownPath,
    /// The path is served with this method.
    OtherMethod(&'static str),
}

/// Returns the first route with this method that matches. `segments` is the path, split at each `/`.
pub(super) fn find<'a, T>(
    tables: &[&'a [Route<T>]],
    method: &str,
    segments: &[String],
) -> Result<(&'a T, Names), NoRoute> {
    let mut missing = NoRoute::UnknownPath;
    for route in tables.iter().copied().flatten() {
        match names(route.path, segments) {
            Some(names) if route.method == method => return Ok((&route.target, names)),
            Some(_) => missing = NoRoute::OtherMethod(route.method),
            None => {}
        }
    }
    Err(missing)
}

fn names(path: &str, mut segments: &[String]) -> Option<Names> {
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

/// Runs `work` in its own task, so that a change is still counted and logged if the client disconnects. Returns `None`
/// if the broker shuts down first.
pub(super) async fn run_detached<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Option<T> {
    #[expect(clippy::disallowed_methods, reason = "it outlives its connection")]
    let working = tokio::spawn(work);
    working.await.ok()
}
