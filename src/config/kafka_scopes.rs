//! Finds Kafka's properties in their general form, and with the prefix `listener.name.NAME.`.

use oncelog_engine::{SortedMap, SortedSet};

use super::Mechanism;
use super::kafka_env::Variable;

const PREFIX: &str = "listener.name.";

/// The `KAFKA_…` variables by property, and which of them have been read.
pub(super) struct Scoped<'a> {
    given: SortedMap<String, Variable<'a>>,
    /// Kafka's name of each listener, and ours.
    names: Vec<(String, String)>,
    read: SortedSet<String>,
}

impl<'a> Scoped<'a> {
    pub(super) fn new(given: SortedMap<String, Variable<'a>>, names: Vec<(String, String)>) -> Self {
        Self { given, names, read: SortedSet::new() }
    }

    /// Our names of the listeners.
    pub(super) fn listeners(&self) -> Vec<String> {
        self.names.iter().map(|(_, ours)| ours.clone()).collect()
    }

    /// Whether `written` is Kafka's name of this listener.
    pub(super) fn is_name_of(&self, listener: &str, written: &str) -> bool {
        self.names.iter().any(|(theirs, ours)| ours == listener && theirs.eq_ignore_ascii_case(written))
    }

    /// All variables except those of listeners that do not exist here, such as the controller's.
    pub(super) fn relevant(&self) -> impl Iterator<Item = (&String, &Variable<'a>)> {
        let is_known = |scope: String| self.names.iter().any(|(theirs, _)| scope.starts_with(&alphanumeric(theirs)));
        self.given
            .iter()
            .filter(move |(property, _)| property.strip_prefix(PREFIX).map(alphanumeric).is_none_or(is_known))
    }

    /// Returns the variables of this listener, which may have one for each mechanism, or the general one. They count as read.
    pub(super) fn take_all(&mut self, listener: Option<&str>, known: &str) -> Vec<Variable<'a>> {
        let theirs =
            self.names.iter().find(|(_, ours)| Some(ours.as_str()) == listener).map(|(it, _)| alphanumeric(it));
        let is_mechanism =
            |rest: &str| rest.is_empty() || Mechanism::ALL.iter().any(|it| alphanumeric(it.as_str()) == rest);
        let matches =
            |property: &str| match (&theirs, property.strip_suffix(known).and_then(|it| it.strip_prefix(PREFIX))) {
                (Some(theirs), Some(scope)) => alphanumeric(scope).strip_prefix(theirs).is_some_and(is_mechanism),
                _ => listener.is_none() && property == known,
            };
        let found: Vec<_> = self.given.iter().filter(|(property, _)| matches(property)).collect();
        self.read.extend(found.iter().map(|(property, _)| (*property).clone()));
        found.into_iter().map(|(_, variable)| *variable).collect()
    }

    pub(super) fn take(&mut self, listener: Option<&str>, known: &str) -> Option<Variable<'a>> {
        self.take_all(listener, known).pop()
    }

    /// Returns the listener's variable, or else the general one.
    pub(super) fn take_nearest(&mut self, listener: Option<&str>, known: &str) -> Option<Variable<'a>> {
        let general = self.take(None, known);
        self.take(listener, known).or(general)
    }

    /// Runs `read`, and counts what it has taken as read only if it returns something.
    pub(super) fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let before = self.read.clone();
        let result = read(self);
        if result.is_none() {
            self.read = before;
        }
        result
    }

    pub(super) fn into_unread(mut self) -> SortedMap<String, Variable<'a>> {
        self.given.retain(|property, _| !self.read.contains(property));
        self.given
    }
}

/// Returns the key of a setting for this listener, or the general one.
pub(super) fn key_in(listener: Option<&str>, key: &str) -> String {
    listener.map_or_else(|| key.to_owned(), |name| format!("listeners.{name}.{key}"))
}

/// Images differ in how they write the `_` and `-` of a listener's name into a variable.
fn alphanumeric(name: &str) -> String {
    name.to_lowercase().chars().filter(char::is_ascii_alphanumeric).collect()
}
