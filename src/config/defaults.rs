//! The lowest-priority source: a container image's defaults file, named by `ONCELOG_DEFAULTS`. Its listeners and data
//! directory must not conflict with the user's settings.

use std::path::PathBuf;

use oncelog_engine::SortedSet;

use super::sources::{Entry, Environment, SourceEntries, ValueOrigin, entry, from_toml};
use super::{ConfigError, HostPort, listeners, volumes};

pub(super) const VARIABLE: &str = "ONCELOG_DEFAULTS";

/// The suffix of `KAFKA_ADVERTISED_LISTENERS` and its `KAFKA_CFG_` form.
const ADVERTISED: &str = "ADVERTISED_LISTENERS";
const EXTERNAL_BIND: &str = "listeners.external.bind";

/// A directory with this file has been used by a broker.
const META: &str = "meta.db";

/// Only an image has one.
pub(super) fn file(environment: &Environment) -> Option<PathBuf> {
    environment.vars.get(VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Returns the built-in listener, followed by the entries of the defaults file if there is one.
pub(super) fn load(environment: &Environment) -> Result<Vec<Entry>, ConfigError> {
    let mut entries = vec![entry(EXTERNAL_BIND, "127.0.0.1:9092", ValueOrigin::Default)?];
    if let Some(path) = file(environment) {
        let text = std::fs::read_to_string(environment.dir.join(&path)).map_err(|error| {
            ConfigError(format!("cannot read the file of defaults {} ({VARIABLE}): {error}", path.display()))
        })?;
        entries.extend(from_toml(&path, &text, &ValueOrigin::Defaults(path.clone()))?);
    }
    Ok(entries)
}

/// Chooses the data directory and removes the default listeners that conflict with the user's.
pub(super) fn yield_to_user(sources: &mut SourceEntries, environment: &Environment) {
    take_volume(sources, environment);
    keep_data(sources, environment);
    let by_user = UserListeners::of(sources.entries.iter().filter(|entry| !is_default(entry)));
    let gone =
        |entry: &&Entry| is_default(entry) && listener(entry).is_some_and(|name| !by_user.keeps_default(name, entry));
    let gone = sources.entries.iter().filter(gone).filter_map(listener).map(str::to_owned).collect::<SortedSet<_>>();
    let published = if by_user.is_secure { Vec::new() } else { published(&sources.entries, &by_user.ports) };
    sources.entries.retain(|entry| !is_default(entry) || listener(entry).is_none_or(|name| !gone.contains(name)));
    sources.entries.extend(published);
}

/// Keeps the image's port open as the listener `published` if the user sets only advertised listeners. That user may
/// have published either the advertised port, which Kafka's images bind, or the image's port (`-p 19092:9092`).
fn published(entries: &[Entry], taken: &SortedSet<u16>) -> Vec<Entry> {
    let last = |key: &str| entries.iter().rfind(|entry| entry.key == key);
    let guessed = |entry: &&Entry| {
        matches!(&entry.origin, ValueOrigin::Env(name) if name.ends_with(ADVERTISED))
            || matches!(&entry.origin, ValueOrigin::Property { name, .. } if name == "advertised.listeners")
    };
    let default =
        entries.iter().find(|entry| entry.key == EXTERNAL_BIND && matches!(entry.origin, ValueOrigin::Defaults(_)));
    let advertised = last(EXTERNAL_BIND).filter(guessed).and(last("listeners.external.advertised"));
    let (Some(default), Some(advertised)) =
        (default.filter(|default| port(default).is_some_and(|port| !taken.contains(&port))), advertised)
    else {
        return Vec::new();
    };
    let bind = Entry { key: "listeners.published.bind".to_owned(), ..default.clone() };
    let advertised = Entry { key: "listeners.published.advertised".to_owned(), ..advertised.clone() };
    vec![bind, advertised]
}

/// A summary of the user's listener settings.
#[derive(Default)]
struct UserListeners {
    /// The listeners that have any setting.
    mentioned: SortedSet<String>,
    /// The listeners bound by a source for which [`is_list`] is true.
    listed: SortedSet<String>,
    /// The ports that the user binds.
    ports: SortedSet<u16>,
    /// Whether any has TLS or SASL. A default plaintext listener would let clients bypass that.
    is_secure: bool,
}

impl UserListeners {
    fn of<'e>(entries: impl Iterator<Item = &'e Entry>) -> Self {
        let mut names = Self::default();
        for entry in entries {
            let Some((name, field)) = listeners::parts(&entry.key) else { continue };
            names.mentioned.insert(name.to_owned());
            names.is_secure |= listeners::secure_protocol(entry).is_some();
            if field == "bind" {
                names.ports.extend(port(entry));
                if is_list(&entry.origin) {
                    names.listed.insert(name.to_owned());
                }
            }
        }
        names
    }

    /// Whether a default listener stays open. The external listener stays open if the user lists only the internal one,
    /// because it is open by default outside containers too.
    fn keeps_default(&self, name: &str, entry: &Entry) -> bool {
        let wanted = self.listed.is_empty() || (name == "external" && self.listed.iter().eq(["internal"]));
        self.mentioned.contains(name)
            || (wanted && !self.is_secure && port(entry).is_none_or(|port| !self.ports.contains(&port)))
    }
}

fn port(entry: &Entry) -> Option<u16> {
    let address = entry.value.as_str()?.parse::<HostPort>().ok()?;
    Some(address.port).filter(|port| *port != 0)
}

fn listener(entry: &Entry) -> Option<&str> {
    listeners::parts(&entry.key).map(|(name, _)| name)
}

fn is_default(entry: &Entry) -> bool {
    matches!(entry.origin, ValueOrigin::Default | ValueOrigin::Defaults(_))
}

/// Whether a source gives the complete list of listeners. An `ONCELOG_…` variable or a flag changes only one setting.
fn is_list(origin: &ValueOrigin) -> bool {
    matches!(origin, ValueOrigin::File(_)) || origin.is_kafka_property()
}

/// Uses a volume mounted at one of Kafka's data paths, unless the user set `data_dir` or the default one has data.
fn take_volume(sources: &mut SourceEntries, environment: &Environment) {
    let dirs = sources.entries.iter().filter(|entry| entry.key == "data_dir").collect::<Vec<_>>();
    let [default] = dirs.as_slice() else { return };
    let Some(path) = default.value.as_str().filter(|_| is_default(default)).map(|path| environment.dir.join(path))
    else {
        return;
    };
    let volume = volumes::for_kafka(&environment.mounts, &path).filter(|_| !path.join(META).exists());
    if let Some(volume) = volume {
        let taken = Entry { value: volume.into(), ..(*default).clone() };
        sources.entries.push(taken);
    }
}

/// Keeps the default data directory if it has data and a file or `KAFKA_LOG_DIRS` names one that has none. Kafka's
/// compose examples set that variable to a directory outside any volume, which would hide the existing records.
fn keep_data(sources: &mut SourceEntries, environment: &Environment) {
    let directory = |entry: &Entry| entry.value.as_str().map(|path| environment.dir.join(path));
    let holds_data = |entry: &Entry| directory(entry).is_some_and(|path| path.join(META).exists());
    let mut dirs = sources.entries.iter().filter(|entry| entry.key == "data_dir");
    let Some(default) = dirs.next().filter(|entry| is_default(entry)) else {
        return;
    };
    let Some(other) = dirs.next_back().filter(|entry| is_list(&entry.origin)) else {
        return;
    };
    if !holds_data(default) || holds_data(other) {
        return;
    }
    let [used, empty] = [default, other].map(|entry| entry.value.as_str().unwrap_or_default().to_owned());
    sources.notes.push(format!(
        "data_dir stays {used}, which holds this broker's data; {empty} ({}) holds none: move the data there, or set \
         ONCELOG_DATA_DIR",
        other.origin
    ));
    sources.entries.retain(|entry| entry.key != "data_dir" || is_default(entry));
}
