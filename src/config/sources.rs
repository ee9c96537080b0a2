//! Collects the entries of all configuration sources. Later entries override earlier ones.

use std::fmt;
use std::path::{Path, PathBuf};

use figment::Provider;
use figment::providers::{Format, Toml};
use figment::value::{Dict, Value};

use oncelog_engine::SortedMap;

use super::encoding;
use super::flags::ConfigFlags;
use super::kafka_env::Vars;
use super::kafka_security::RequestedSecurity;
use super::memory::{AvailableMemory, MemoryLimitSource, available};
use super::table::{find, variable};
use super::{ConfigError, defaults, home, kafka_env, kafka_file, listeners, nearest, otel_env};

/// The variables of the project's compose file and scripts, which may be exported where a broker starts.
const NOT_SETTINGS: &[&str] = &["IMAGE", "REVISION", "TOOLS"];

/// The process's environment. It is passed as an argument so that tests can supply their own.
#[derive(Clone, Default)]
pub struct Environment {
    pub vars: SortedMap<String, String>,
    pub hostname: String,
    /// The working directory, which may contain `oncelog.toml`.
    pub dir: PathBuf,
    /// The content of `/proc/self/mountinfo`, or empty if it is unreadable.
    pub mounts: String,
    /// `None` if detection failed.
    pub memory: Option<AvailableMemory>,
}

impl Environment {
    /// Reads the real environment. Variables that are not valid UTF-8 are skipped.
    pub fn of_process() -> Self {
        let mut vars: SortedMap<String, String> = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect();
        for name in vars.get(super::UNDER_RUN).cloned().unwrap_or_default().split('=') {
            vars.remove(name);
        }
        let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        let memory = available(&|path| std::fs::read_to_string(path).ok());
        Self { vars, hostname, dir: PathBuf::from("."), mounts, memory }
    }
}

/// The source of a value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ValueOrigin {
    /// The built-in default.
    Default,
    /// The memory limit detected from the container or machine.
    Detected(MemoryLimitSource),
    /// A share of `memory.limit_bytes`.
    Share,
    /// An image's defaults file.
    Defaults(PathBuf),
    File(PathBuf),
    /// A line of Kafka's `server.properties`.
    Property {
        path: PathBuf,
        line: usize,
        name: String,
    },
    /// An environment variable, by name.
    Env(String),
    /// A command-line flag, as written.
    Flag(String),
}

impl ValueOrigin {
    pub(super) fn is_kafka_property(&self) -> bool {
        matches!(self, Self::Property { .. }) || matches!(self, Self::Env(name) if name.starts_with("KAFKA_"))
    }
}

impl fmt::Display for ValueOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::Detected(source) => f.write_str(source.name()),
            Self::Share => f.write_str("share of memory"),
            Self::Defaults(path) => write!(f, "defaults {}", path.display()),
            Self::File(path) => write!(f, "file {}", path.display()),
            Self::Property { path, line, .. } => write!(f, "file {}, line {line}", path.display()),
            Self::Env(name) => write!(f, "env {name}"),
            Self::Flag(text) => write!(f, "flag {text}"),
        }
    }
}

/// One value from one source.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) value: Value,
    pub(super) origin: ValueOrigin,
}

/// The entries of all sources, lowest priority first, and the warnings about them.
#[derive(Default)]
pub(super) struct SourceEntries {
    pub(super) entries: Vec<Entry>,
    pub(super) notes: Vec<String>,
    /// A warning or an error that does not apply in cluster mode.
    pub(super) on_single_node: Option<Result<String, ConfigError>>,
    /// Invalid entries with their errors. Each fails startup unless a later entry overrides it.
    pub(super) invalid: Vec<(Entry, ConfigError)>,
    pub(super) unread_properties: Option<PathBuf>,
}

/// Reads every source.
pub(super) fn collect(flags: &ConfigFlags, environment: &Environment) -> Result<SourceEntries, ConfigError> {
    let mut files = defaults::load(environment)?;
    let mut properties = Vars::new();
    match file(flags, environment)? {
        SettingsFile::Missing => {}
        SettingsFile::Toml(entries) => files.extend(entries),
        SettingsFile::Kafka(vars) => properties = vars,
    }
    let is_in_image = defaults::file(environment).is_some();
    let may_miss_file = properties.is_empty() && is_in_image;
    let kafka_vars = kafka_env::merge(properties, &environment.vars);
    let mut sources = above(files.clone(), &kafka_vars, flags, environment, None)?;
    // Higher-priority sources decide whether Kafka's security variables apply, so those need a second pass.
    if let Some(security) = RequestedSecurity::of(&sources.entries) {
        sources = above(files, &kafka_vars, flags, environment, Some(&security))?;
    }
    if may_miss_file {
        sources.unread_properties = kafka_file::unread(Path::new("/"));
    }
    if is_in_image {
        sources.notes.extend(kafka_file::init_scripts(Path::new("/")));
    }
    Ok(sources)
}

/// Appends the entries of the environment and the flags to those of the files.
fn above(
    entries: Vec<Entry>,
    kafka_vars: &Vars,
    flags: &ConfigFlags,
    environment: &Environment,
    security: Option<&RequestedSecurity>,
) -> Result<SourceEntries, ConfigError> {
    let mut sources = SourceEntries { entries, ..SourceEntries::default() };
    kafka_env::add(kafka_vars, security, &mut sources)?;
    kafka_file::refuse_misleading(kafka_vars, &mut sources);
    otel_env::add(&environment.vars, &mut sources)?;
    from_env(&environment.vars, &mut sources)?;
    for (key, value, written) in &flags.set {
        sources.entries.push(entry(key, value, ValueOrigin::Flag(written.clone()))?);
    }
    listeners::check_protocols(&sources.entries)?;
    defaults::yield_to_user(&mut sources, environment);
    home::expand_all(&mut sources.entries, environment, &mut sources.notes);
    Ok(sources)
}

enum SettingsFile {
    Missing,
    Toml(Vec<Entry>),
    Kafka(Vars),
}

/// Reads the `--config` file, or else `oncelog.toml` if it exists.
fn file(flags: &ConfigFlags, environment: &Environment) -> Result<SettingsFile, ConfigError> {
    let path = environment.expand(flags.config.as_deref().unwrap_or(Path::new("oncelog.toml")));
    let unreadable = |error: &dyn fmt::Display| {
        ConfigError(format!("cannot read the configuration file {}: {error}", path.display()))
    };
    #[expect(clippy::disallowed_methods, reason = "a file of settings is not in the data directory")]
    let bytes = match std::fs::read(environment.dir.join(&path)) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && flags.config.is_none() => {
            return Ok(SettingsFile::Missing);
        }
        Err(error) => return Err(unreadable(&error)),
    };
    let (text, toml_error) = match encoding::decode(&bytes) {
        // TOML comes first, because it has always been accepted under any name.
        Ok(text) => match from_toml(&path, &text, &ValueOrigin::File(path.clone())) {
            Ok(entries) => return Ok(SettingsFile::Toml(entries)),
            Err(error) => (text, error),
        },
        Err(why) => (encoding::latin_1(&bytes).ok_or_else(|| unreadable(&why))?, unreadable(&why)),
    };
    if kafka_file::is_meant(&path, &text) {
        kafka_file::read(&path, &text).map(SettingsFile::Kafka)
    } else {
        Err(toml_error)
    }
}

pub(super) fn from_toml(path: &Path, text: &str, origin: &ValueOrigin) -> Result<Vec<Entry>, ConfigError> {
    let wrong = |error: figment::Error| {
        // The parser quotes the line, which may hold a password.
        let is_quote = |line: &str| line.trim_start_matches(|c: char| c.is_ascii_digit() || c == ' ').starts_with('|');
        let report = error.to_string();
        let why =
            report.lines().filter(|line| !is_quote(line)).flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ");
        ConfigError(format!("{} is not valid TOML: {why}", path.display()))
    };
    let profiles = Toml::string(text).data().map_err(wrong)?;
    let mut leaves = Vec::new();
    for dict in profiles.into_values() {
        flatten("", dict, &mut leaves);
    }
    leaves.into_iter().map(|(key, value)| known(Entry { key, value, origin: origin.clone() })).collect()
}

/// Collects the leaves of nested tables under dotted keys.
fn flatten(prefix: &str, dict: Dict, leaves: &mut Vec<(String, Value)>) {
    for (name, value) in dict {
        let key = if prefix.is_empty() { name } else { format!("{prefix}.{name}") };
        if let Value::Dict(_, inner) = value {
            flatten(&key, inner, leaves);
        } else {
            leaves.push((key, value));
        }
    }
}

/// Reads `ONCELOG_A__B` as `a.b`. An empty variable counts as unset, so that compose files can use `${NAME:-}`. It also
/// removes the value of the image's defaults file, which lets users disable one of the image's listeners.
fn from_env(vars: &SortedMap<String, String>, sources: &mut SourceEntries) -> Result<(), ConfigError> {
    for (name, value) in vars {
        let Some(rest) = name.strip_prefix("ONCELOG_") else {
            continue;
        };
        let key = rest.to_lowercase().replace("__", ".");
        if unquoted(value).is_empty() {
            // The default `data_dir` is kept, or the data would end up outside the image's volume.
            let is_cleared = |entry: &Entry| {
                entry.key == key && matches!(entry.origin, ValueOrigin::Defaults(_)) && key != "data_dir"
            };
            sources.entries.retain(|entry| !is_cleared(entry));
            if matches!(key.as_str(), "admin.token" | "admin.token_file") {
                sources.notes.push(format!("{name} is empty, so it does not protect the admin port"));
            }
            continue;
        }
        if NOT_SETTINGS.contains(&rest) || rest.starts_with("CLIENT_") || name == defaults::VARIABLE {
            continue;
        }
        if of_kubernetes(rest) {
            if rest.contains("__") {
                sources.notes.push(format!("{name} looks like what Kubernetes sets for a Service and is ignored"));
            }
            continue;
        }
        sources.entries.push(entry(&key, value, ValueOrigin::Env(name.clone()))?);
    }
    Ok(())
}

/// Whether Kubernetes generates `ONCELOG_<rest>` for a Service named oncelog. No setting has such a name, except those
/// of listeners that the user named.
pub(super) fn of_kubernetes(rest: &str) -> bool {
    if rest.starts_with("LISTENERS__") && find(&rest.to_lowercase().replace("__", ".")).is_some() {
        return false;
    }
    rest.starts_with("PORT") || rest.starts_with("SERVICE_") || rest.contains("_PORT") || rest.contains("_SERVICE_")
}

/// Makes an entry of the text of a variable or flag.
pub(super) fn entry(key: &str, text: &str, origin: ValueOrigin) -> Result<Entry, ConfigError> {
    let value = find(key).map_or_else(|| text.into(), |setting| setting.accepts.parse(text));
    known(Entry { key: key.to_owned(), value, origin })
}

/// Strips whitespace, and the quotes that some tools keep from YAML such as `- NAME="3"`.
pub(super) fn unquoted(text: &str) -> &str {
    let text = text.trim();
    let within = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote);
    within('"').or_else(|| within('\'')).map_or(text, str::trim)
}

/// Rejects an unknown key and suggests the closest setting.
fn known(entry: Entry) -> Result<Entry, ConfigError> {
    if let Some(setting) = find(&entry.key) {
        // Kafka's variables have their unit in their names.
        let number = setting.accepts.without_unit(&entry.value).filter(|_| !entry.origin.is_kafka_property());
        return Ok(Entry { value: number.unwrap_or_else(|| setting.accepts.parse_string(entry.value)), ..entry });
    }
    let lower = entry.key.to_lowercase();
    let meant = if find(&lower).is_some() { Some(lower.as_str()) } else { nearest::setting(&lower) };
    let (location, spell): (String, fn(&str) -> String) = match &entry.origin {
        ValueOrigin::Env(name) => (format!("the environment variable {name}"), variable),
        ValueOrigin::File(path) | ValueOrigin::Defaults(path) | ValueOrigin::Property { path, .. } => {
            (format!("{:?} in {}", entry.key, path.display()), str::to_owned)
        }
        ValueOrigin::Flag(_) | ValueOrigin::Default | ValueOrigin::Detected(_) | ValueOrigin::Share => {
            (format!("{:?} on the command line", entry.key), str::to_owned)
        }
    };
    // TOML puts every key after a table's header into that table.
    if let (ValueOrigin::File(_), Some((_, last))) = (&entry.origin, lower.rsplit_once('.'))
        && find(last).is_some()
    {
        return Err(ConfigError(format!("{location} is not a setting: move {last} above the first [table]")));
    }
    let hint = meant.map_or_else(
        || "`oncelog config` lists every setting".to_owned(),
        |key| {
            let unit = nearest::unit(&lower, key).map(|unit| format!(", in {unit}")).unwrap_or_default();
            format!("did you mean {}{unit}?", spell(key))
        },
    );
    Err(ConfigError(format!("{location} is not a setting: {hint}")))
}
