//! The weakest source: a file of defaults that an image brings along, named by `ONCELOG_DEFAULTS`. It ranks below all
//! that a user says, so its listeners and its data directory must give way without being in the way.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::sources::{Entry, Environment, Origin, SourceEntries, entry, from_toml};
use super::{ConfigError, HostPort, listeners, volumes};

/// Names the file.
pub(super) const VARIABLE: &str = "ONCELOG_DEFAULTS";

/// Ends the variables of Kafka's images that say what clients are told.
const ADVERTISED: &str = "ADVERTISED_LISTENERS";
const EXTERNAL_BIND: &str = "listeners.external.bind";

/// Created with the first start in a data directory.
const META: &str = "meta.db";

/// What holds where the user says nothing: the built-in listener, then what the file says, if one is named.
pub(super) fn load(around: &Environment) -> Result<Vec<Entry>, ConfigError> {
    let mut entries = vec![entry(EXTERNAL_BIND, "127.0.0.1:9092", Origin::Default)?];
    if let Some(path) = around.vars.get(VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from) {
        let text = std::fs::read_to_string(around.dir.join(&path)).map_err(|error| {
            ConfigError(format!("cannot read the file of defaults {} ({VARIABLE}): {error}", path.display()))
        })?;
        entries.extend(from_toml(&path, &text, &Origin::Defaults(path.clone()))?);
    }
    Ok(entries)
}

/// Takes out what would contradict the user's own words.
pub(super) fn yield_to_user(said: &mut SourceEntries, around: &Environment) {
    take_volume(said, around);
    keep_data(said, around);
    let by_user = UserListeners::of(said.entries.iter().filter(|entry| !is_default(entry)));
    let gone =
        |entry: &&Entry| is_default(entry) && listener(entry).is_some_and(|name| !by_user.keeps_default(name, entry));
    let gone = said.entries.iter().filter(gone).filter_map(listener).map(str::to_owned).collect::<BTreeSet<_>>();
    let published = if by_user.is_secure { Vec::new() } else { published(&said.entries, &by_user.ports) };
    said.entries.retain(|entry| !is_default(entry) || listener(entry).is_none_or(|name| !gone.contains(name)));
    said.entries.extend(published);
}

/// A user who says only what clients are told may have published either port of the container: the one that clients are
/// told, on which Kafka's images listen then, or the image's own, as with `-p 19092:9092`. So that one stays open as well.
fn published(entries: &[Entry], taken: &BTreeSet<u16>) -> Vec<Entry> {
    let last = |key: &str| entries.iter().rfind(|entry| entry.key == key);
    let guessed = |entry: &&Entry| matches!(&entry.origin, Origin::Env(name) if name.ends_with(ADVERTISED));
    let own = entries.iter().find(|entry| entry.key == EXTERNAL_BIND && matches!(entry.origin, Origin::Defaults(_)));
    let told = last(EXTERNAL_BIND).filter(guessed).and(last("listeners.external.advertised"));
    let (Some(own), Some(told)) = (own.filter(|own| port(own).is_some_and(|port| !taken.contains(&port))), told) else {
        return Vec::new();
    };
    let bind = Entry { key: "listeners.published.bind".to_owned(), ..own.clone() };
    let advertised = Entry { key: "listeners.published.advertised".to_owned(), ..told.clone() };
    vec![bind, advertised]
}

/// What a user says of listeners.
#[derive(Default)]
struct UserListeners {
    /// Those of which anything is said.
    mentioned: BTreeSet<String>,
    /// Those that are bound where listeners are listed.
    listed: BTreeSet<String>,
    /// The ports they are bound to.
    ports: BTreeSet<u16>,
    /// Whether one of them has TLS or SASL. A plaintext listener that the user never mentioned would be a way around it.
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
                names.listed.extend(is_list(&entry.origin).then(|| name.to_owned()));
            }
        }
        names
    }

    /// Whether a default listener stays open beside those of the user. The external one does beside an internal one, as
    /// it is open by default wherever the broker runs.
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
    matches!(entry.origin, Origin::Default | Origin::Defaults(_))
}

/// Sources in which a user lists listeners. A variable or flag of ours changes one setting and leaves the others.
fn is_list(origin: &Origin) -> bool {
    match origin {
        Origin::File(_) => true,
        Origin::Env(name) => name.starts_with("KAFKA_"),
        Origin::Default | Origin::Detected(_) | Origin::Share | Origin::Defaults(_) | Origin::Flag(_) => false,
    }
}

/// Where nobody names a data directory, a volume that was mounted for Kafka's image is it, unless there is data already.
fn take_volume(said: &mut SourceEntries, around: &Environment) {
    let places = said.entries.iter().filter(|entry| entry.key == "data_dir").collect::<Vec<_>>();
    let [own] = places.as_slice() else { return };
    let Some(path) = own.value.as_str().filter(|_| is_default(own)).map(|path| around.dir.join(path)) else { return };
    let volume = volumes::for_kafka(&around.mounts, &path).filter(|_| !path.join(META).exists());
    if let Some(volume) = volume {
        let taken = Entry { value: volume.into(), ..(*own).clone() };
        said.entries.push(taken);
    }
}

/// Records that are in the default directory must be found again by the user whose compose file names another one that
/// is empty: Kafka's examples set `KAFKA_LOG_DIRS` to a directory that no volume holds.
fn keep_data(said: &mut SourceEntries, around: &Environment) {
    let directory = |entry: &Entry| entry.value.as_str().map(|path| around.dir.join(path));
    let holds_data = |entry: &Entry| directory(entry).is_some_and(|path| path.join(META).exists());
    let mut places = said.entries.iter().filter(|entry| entry.key == "data_dir");
    let Some(own) = places.next().filter(|entry| is_default(entry)) else {
        return;
    };
    let Some(other) = places.next_back().filter(|entry| is_list(&entry.origin)) else {
        return;
    };
    if !holds_data(own) || holds_data(other) {
        return;
    }
    let [used, empty] = [own, other].map(|entry| entry.value.as_str().unwrap_or_default().to_owned());
    said.notes.push(format!(
        "data_dir stays {used}, which holds this broker's data; {empty} ({}) holds none: move the data there, or set \
         ONCELOG_DATA_DIR",
        other.origin
    ));
    said.entries.retain(|entry| entry.key != "data_dir" || is_default(entry));
}
