//! Where settings come from: each source becomes a list of entries, later ones over earlier ones.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use figment::Provider;
use figment::providers::{Format, Toml};
use figment::value::{Dict, Value};

use super::flags::Flags;
use super::kafka_security::RequestedSecurity;
use super::memory::{AvailableMemory, MemorySource, available};
use super::settings::{Accepts, find, variable};
use super::{ConfigError, defaults, kafka_env, listeners, nearest, otel_env};

/// What the process finds around it, given by argument so that a test can bring its own.
#[derive(Clone, Default)]
pub struct Environment {
    /// The environment.
    pub vars: BTreeMap<String, String>,
    /// This machine's name.
    pub hostname: String,
    /// The working directory, where `oncelog.toml` is looked for.
    pub dir: PathBuf,
    /// What is mounted where, as `/proc/self/mountinfo` has it; empty if that cannot be read.
    pub mounts: String,
    /// How much memory there is; `None` if that cannot be found out.
    pub memory: Option<AvailableMemory>,
}

impl Environment {
    /// Those of this process. Variables that are not valid text are left out.
    #[must_use]
    pub fn of_process() -> Self {
        let vars = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect();
        let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        let memory = available(&|path| std::fs::read_to_string(path).ok());
        Self { vars, hostname, dir: PathBuf::from("."), mounts, memory }
    }
}

/// Who said it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// Nobody: it is built in.
    Default,
    /// The container or the machine.
    Detected(MemorySource),
    /// `memory.limit_bytes`, of which this is a share.
    Share,
    /// The file of defaults that came with an image.
    Defaults(PathBuf),
    /// A configuration file.
    File(PathBuf),
    /// An environment variable, by name.
    Env(String),
    /// The command line, as it was written there.
    Flag(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::Detected(said_by) => f.write_str(said_by.name()),
            Self::Share => f.write_str("share of memory"),
            Self::Defaults(path) => write!(f, "defaults {}", path.display()),
            Self::File(path) => write!(f, "file {}", path.display()),
            Self::Env(name) => write!(f, "env {name}"),
            Self::Flag(text) => write!(f, "flag {text}"),
        }
    }
}

/// One setting as one source has it.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) value: Value,
    pub(super) origin: Origin,
}

/// Everything that was said, weakest first, and what should be remarked about it.
#[derive(Default)]
pub(super) struct SourceEntries {
    pub(super) entries: Vec<Entry>,
    pub(super) notes: Vec<String>,
    /// Entries that cannot be read, each with what is wrong. It stops the start only where no later entry takes its place.
    pub(super) invalid: Vec<(Entry, ConfigError)>,
}

/// Asks every source.
pub(super) fn collect(flags: &Flags, around: &Environment) -> Result<SourceEntries, ConfigError> {
    let mut files = defaults::load(around)?;
    if let Some((path, text)) = file(flags, &around.dir)? {
        files.extend(from_toml(&path, &text, &Origin::File(path.clone()))?);
    }
    let said = above(files.clone(), flags, around, None)?;
    // Whether Kafka's security variables count depends on sources that rank above them.
    RequestedSecurity::of(&said.entries).map_or(Ok(said), |asked| above(files, flags, around, Some(&asked)))
}

/// Puts the environment and the flags above what the files say.
fn above(
    entries: Vec<Entry>,
    flags: &Flags,
    around: &Environment,
    asked: Option<&RequestedSecurity>,
) -> Result<SourceEntries, ConfigError> {
    let mut said = SourceEntries { entries, ..SourceEntries::default() };
    kafka_env::add(&around.vars, asked, &mut said)?;
    otel_env::add(&around.vars, &mut said)?;
    from_env(&around.vars, &mut said)?;
    for (key, value, written) in &flags.set {
        said.entries.push(entry(key, value, Origin::Flag(written.clone()))?);
    }
    listeners::check_protocols(&said.entries)?;
    defaults::yield_to_user(&mut said, around);
    Ok(said)
}

/// The file that was asked for, or `oncelog.toml` where one lies.
fn file(flags: &Flags, dir: &Path) -> Result<Option<(PathBuf, String)>, ConfigError> {
    let path = flags.config.clone().unwrap_or_else(|| PathBuf::from("oncelog.toml"));
    match std::fs::read_to_string(dir.join(&path)) {
        Ok(text) => Ok(Some((path, text))),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && flags.config.is_none() => Ok(None),
        Err(error) => Err(ConfigError(format!("cannot read the configuration file {}: {error}", path.display()))),
    }
}

/// The settings of a file.
pub(super) fn from_toml(path: &Path, text: &str, origin: &Origin) -> Result<Vec<Entry>, ConfigError> {
    let wrong = |error: figment::Error| {
        // The parser quotes the line, which may hold a password.
        let is_quote = |line: &str| line.trim_start_matches(|c: char| c.is_ascii_digit() || c == ' ').starts_with('|');
        let said = error.to_string();
        let why =
            said.lines().filter(|line| !is_quote(line)).flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ");
        ConfigError(format!("{} is not valid TOML: {why}", path.display()))
    };
    let profiles = Toml::string(text).data().map_err(wrong)?;
    let mut leaves = Vec::new();
    for dict in profiles.into_values() {
        flatten("", dict, &mut leaves);
    }
    leaves.into_iter().map(|(key, value)| known(Entry { key, value, origin: origin.clone() })).collect()
}

/// The leaves of nested tables, their names joined by dots.
fn flatten(prefix: &str, dict: Dict, leaves: &mut Vec<(String, Value)>) {
    for (name, value) in dict {
        let key = if prefix.is_empty() { name } else { format!("{prefix}.{name}") };
        match value {
            Value::Dict(_, inner) => flatten(&key, inner, leaves),
            Value::String(..)
            | Value::Char(..)
            | Value::Bool(..)
            | Value::Num(..)
            | Value::Empty(..)
            | Value::Array(..) => leaves.push((key, value)),
        }
    }
}

/// `ONCELOG_A__B` is `a.b`. A variable set to nothing counts as not set, so that `${NAME:-}` may stand in a compose file.
/// It takes away what an image sets by its file of defaults, as it does where an image sets the variable itself: that is how
/// a listener of the image is closed.
fn from_env(vars: &BTreeMap<String, String>, said: &mut SourceEntries) -> Result<(), ConfigError> {
    for (name, value) in vars {
        let Some(rest) = name.strip_prefix("ONCELOG_") else {
            continue;
        };
        let key = rest.to_lowercase().replace("__", ".");
        if unquoted(value).is_empty() {
            // The directory stays: without it the records would lie outside the image's volume.
            let goes =
                |entry: &Entry| entry.key == key && matches!(entry.origin, Origin::Defaults(_)) && key != "data_dir";
            said.entries.retain(|entry| !goes(entry));
            if matches!(key.as_str(), "admin.token" | "admin.token_file") {
                said.notes.push(format!("{name} is empty, so it does not protect the admin port"));
            }
            continue;
        }
        if rest == "TOOLS" || rest.starts_with("CLIENT_") || name == defaults::VARIABLE {
            continue;
        }
        if of_kubernetes(rest) {
            if rest.contains("__") {
                said.notes.push(format!("{name} looks like what Kubernetes sets for a Service and is ignored"));
            }
            continue;
        }
        said.entries.push(entry(&key, value, Origin::Env(name.clone()))?);
    }
    Ok(())
}

/// Whether Kubernetes makes such a variable for a Service of our name; `rest` is what follows `ONCELOG_`. No setting
/// takes one of these shapes, but for a listener that the user named so.
pub(super) fn of_kubernetes(rest: &str) -> bool {
    if rest.starts_with("LISTENERS__") && find(&rest.to_lowercase().replace("__", ".")).is_some() {
        return false;
    }
    rest.starts_with("PORT") || rest.starts_with("SERVICE_") || rest.contains("_PORT") || rest.contains("_SERVICE_")
}

/// An entry of a source that knows nothing but text. Values are read as Kafka reads them: blanks and quotes around them and
/// the letter case of `True` do not count.
pub(super) fn entry(key: &str, text: &str, origin: Origin) -> Result<Entry, ConfigError> {
    let word = unquoted(text);
    let value = match find(key).map(|setting| setting.accepts) {
        Some(Accepts::Number { .. } | Accepts::Age) => {
            word.parse::<i64>().map_or_else(|_| Value::from(text), Value::from)
        }
        Some(Accepts::Switch) => word.to_lowercase().parse::<bool>().map_or_else(|_| Value::from(text), Value::from),
        Some(Accepts::Ratio) => word.parse::<f64>().map_or_else(|_| Value::from(text), Value::from),
        Some(Accepts::Words(_)) => Value::from(word.split(',').map(str::trim).collect::<Vec<_>>().join(",")),
        Some(
            Accepts::Choice(_)
            | Accepts::Topics
            | Accepts::Parsed(_)
            | Accepts::Address
            | Accepts::AddressOrOff
            | Accepts::Hosts
            | Accepts::Advertised
            | Accepts::Directory
            | Accepts::Level
            | Accepts::Endpoint,
        )
        | None => Value::from(word),
    };
    known(Entry { key: key.to_owned(), value, origin })
}

/// A value without blanks around it, and without the quotes that some tools leave where YAML has `- NAME="3"`.
pub(super) fn unquoted(text: &str) -> &str {
    let text = text.trim();
    let within = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote);
    within('"').or_else(|| within('\'')).map_or(text, str::trim)
}

/// Passes an entry on if its setting exists; else names the nearest that does.
fn known(entry: Entry) -> Result<Entry, ConfigError> {
    if find(&entry.key).is_some() {
        return Ok(entry);
    }
    let lower = entry.key.to_lowercase();
    let meant = if find(&lower).is_some() { Some(lower.as_str()) } else { nearest::setting(&lower) };
    let (place, spelt): (String, fn(&str) -> String) = match &entry.origin {
        Origin::Env(name) => (format!("the environment variable {name}"), variable),
        Origin::File(path) | Origin::Defaults(path) => {
            (format!("{:?} in {}", entry.key, path.display()), str::to_owned)
        }
        Origin::Flag(_) | Origin::Default | Origin::Detected(_) | Origin::Share => {
            (format!("{:?} on the command line", entry.key), str::to_owned)
        }
    };
    let hint = meant.map_or_else(
        || "`oncelog config` lists every setting".to_owned(),
        |key| {
            let unit = nearest::unit(&lower, key).map(|unit| format!(", in {unit}")).unwrap_or_default();
            format!("did you mean {}{unit}?", spelt(key))
        },
    );
    Err(ConfigError(format!("{place} is not a setting: {hint}")))
}
