//! The kinds of values that settings accept: how each is parsed, validated, described and printed.

use figment::value::Value;

use super::sources::{Entry, unquoted};
use super::syntax::Syntax;
use super::{CollectorEndpoint, ConfigError, HostPort, Ratio, console, declared, units};

/// The valid values of a setting. This also determines how text from a variable or flag is parsed.
#[derive(Debug, Clone, Copy)]
pub(super) enum Accepts {
    Switch,
    Number {
        unit: &'static str,
        min: i64,
        max: i64,
    },
    /// A retention time in milliseconds, or -1 for no limit. 0 is valid except in `KAFKA_…` variables, as in Kafka.
    Age,
    Choice(&'static [&'static str]),
    Address,
    AddressOrOff,
    Hosts,
    Advertised,
    Directory,
    Level,
    Endpoint,
    Ratio,
    /// A comma-separated list of these words, which may be empty.
    Words(&'static [&'static str]),
    /// Topics, as a list of tables or in one line.
    Topics,
    /// A value with a syntax of its own.
    Parsed(Syntax),
}

pub(super) const fn ms(min: i64, max: i64) -> Accepts {
    Accepts::Number { unit: "milliseconds", min, max }
}

pub(super) const fn bytes(min: i64, max: i64) -> Accepts {
    Accepts::Number { unit: "bytes", min, max }
}

pub(super) const fn count(unit: &'static str, min: i64, max: i64) -> Accepts {
    Accepts::Number { unit, min, max }
}

impl Accepts {
    /// Parses the text of a variable or flag. Surrounding whitespace and quotes are ignored, as is the case of
    /// booleans and of fixed words. Text that does not parse is kept, so that the error can quote it.
    pub(super) fn parse(self, text: &str) -> Value {
        let word = unquoted(text);
        let parsed = match self {
            Self::Number { .. } | Self::Age => word.parse::<i64>().ok().map(Value::from),
            Self::Switch => word.to_lowercase().parse::<bool>().ok().map(Value::from),
            Self::Ratio => word.parse::<f64>().ok().map(Value::from),
            Self::Words(words) => {
                Some(word.split(',').map(|word| spelled(word.trim(), words)).collect::<Vec<_>>().join(",").into())
            }
            Self::Choice(words) => Some(spelled(word, words).into()),
            Self::AddressOrOff => Some(spelled(word, &[console::OFF]).into()),
            Self::Topics
            | Self::Parsed(_)
            | Self::Address
            | Self::Hosts
            | Self::Advertised
            | Self::Directory
            | Self::Level
            | Self::Endpoint => Some(word.into()),
        };
        parsed.unwrap_or_else(|| text.into())
    }

    /// Parses a file's string like the text of a variable, unless the setting holds free text.
    pub(super) fn parse_string(self, value: Value) -> Value {
        let is_fixed = matches!(
            self,
            Self::Number { .. }
                | Self::Age
                | Self::Switch
                | Self::Ratio
                | Self::Words(_)
                | Self::Choice(_)
                | Self::AddressOrOff
        );
        value.as_str().filter(|_| is_fixed).map(|text| self.parse(text)).unwrap_or(value)
    }

    /// Turns a text with a unit, such as `30d` or `64MiB`, into the number that the setting holds.
    pub(super) fn without_unit(self, value: &Value) -> Option<Value> {
        let text = unquoted(value.as_str()?);
        if !text.contains(char::is_alphabetic) {
            return None;
        }
        if matches!(self, Self::Age) && text.eq_ignore_ascii_case("forever") {
            return Some(Value::from(-1));
        }
        let unit = if let Self::Number { unit, .. } = self {
            unit
        } else {
            matches!(self, Self::Age).then_some("milliseconds")?
        };
        units::in_unit(unit, text).map(Value::from)
    }

    /// Validates an entry, and returns its value as `oncelog config` prints it.
    pub(super) fn check(self, entry: &Entry) -> Result<String, ConfigError> {
        let Entry { key, value, origin } = entry;
        let wrong = |why| ConfigError(format!("{key} ({origin}): {why}: write {}", self.expected()));
        let refuse = |instead| ConfigError(format!("{key} is {} ({origin}): write {instead}", quoted(value)));
        let within = |min: i64, max: i64| whole(value).is_some_and(|n| (min.into()..=max.into()).contains(&n));
        let text = |is_good: &dyn Fn(&str) -> bool| value.as_str().is_some_and(is_good);
        let is_good = match self {
            Self::Switch => value.to_bool().is_some(),
            Self::Number { min, max, .. } => within(min, max),
            Self::Age if origin.is_kafka_property() && !within(-1, -1) && !within(1, i64::MAX) => {
                return Err(refuse(age(1)));
            }
            Self::Age => within(-1, i64::MAX),
            Self::Choice(words) => text(&|word| words.contains(&word)),
            Self::Address => text(&|text| text.parse::<HostPort>().is_ok()),
            Self::AddressOrOff => text(&|text| text == console::OFF || text.parse::<HostPort>().is_ok()),
            Self::Advertised | Self::Directory => text(&|text| !text.is_empty()),
            Self::Level => text(&is_level),
            // A malformed URL is not quoted, because nothing shows which part of it is the password.
            Self::Endpoint if !text(&|text| CollectorEndpoint::read(text).is_some()) => {
                return Err(wrong("it is not such a URL".to_owned()));
            }
            Self::Endpoint => true,
            Self::Ratio => Ratio::read(value).is_some(),
            Self::Words(words) => text(&|list| are_words(list, words)),
            Self::Hosts => {
                return console::hosts(value).map(|all| all.join(",")).ok_or_else(|| refuse(self.expected()));
            }
            Self::Topics => return declared::show(value).map_err(wrong),
            Self::Parsed(syntax) => return syntax.show(value).map_err(wrong),
        };
        if is_good { Ok(plain(value)) } else { Err(refuse(self.expected())) }
    }

    /// Describes the valid values, for the reference and for errors that end in "write …".
    pub(super) fn expected(self) -> String {
        match self {
            Self::Switch => "true or false".to_owned(),
            Self::Number { unit: "", min, max } if min + 1 == max => format!("{min} or {max}"),
            Self::Number { unit: "", min, max } => format!("a whole number from {min} to {max}"),
            Self::Number { unit, min, max: i64::MAX } => format!("a whole number of {unit}, {min} or more"),
            Self::Number { unit, min, max } => format!("a whole number of {unit} from {min} to {max}"),
            Self::Age => age(0),
            Self::Choice(words) => one_of(words),
            Self::Address => "an address with a port, such as 0.0.0.0:9092 or [::1]:9092".to_owned(),
            Self::AddressOrOff => "an address with a port, such as 127.0.0.1:9645, or off".to_owned(),
            Self::Hosts => "host names without scheme or port, such as oncelog,console.example.com".to_owned(),
            Self::Advertised => "a name clients can reach, such as broker.example.com:9092 or {hostname}".to_owned(),
            Self::Parsed(syntax) => syntax.expected().to_owned(),
            Self::Directory => "a directory".to_owned(),
            Self::Level => {
                "error, warn, info, debug or trace, or directives like info,oncelog_runtime=debug".to_owned()
            }
            Self::Endpoint => "an OTLP/HTTP URL, such as http://localhost:4318; https is not supported".to_owned(),
            Self::Ratio => "a number from 0 to 1, such as 0.1".to_owned(),
            Self::Words(words) => format!(
                "{}, or {} with a comma between them",
                one_of(words),
                if words.len() > 2 { "several" } else { "both" }
            ),
            Self::Topics => {
                "name, partitions and configs for each, or in one line orders:6,audit:1:1:compact".to_owned()
            }
        }
    }
}

/// Returns the one of `words` that differs from `word` only in its letter case, or else `word`.
fn spelled<'a>(word: &'a str, words: &[&'a str]) -> &'a str {
    words.iter().find(|known| known.eq_ignore_ascii_case(word)).unwrap_or(&word)
}

fn age(least: i64) -> String {
    format!("a whole number of milliseconds, {least} or more, or -1 for no limit")
}

/// Joins words as in "a, b or c".
fn one_of(words: &[&str]) -> String {
    match words {
        [others @ .., last] if !others.is_empty() => format!("{} or {last}", others.join(", ")),
        _ => words.concat(),
    }
}

/// Whether a comma-separated list contains only `words`, each at most once.
fn are_words(list: &str, words: &[&str]) -> bool {
    let items = list.split(',').filter(|_| !list.is_empty()).collect::<Vec<_>>();
    items
        .iter()
        .enumerate()
        .all(|(at, item)| words.contains(item) && !items.iter().take(at).any(|before| before == item))
}

/// A directive without `=` must be a level. `EnvFilter` would accept a misspelled level as a module name.
pub fn is_level(text: &str) -> bool {
    let plain = |word: &str| ["off", "error", "warn", "info", "debug", "trace"].contains(&&*word.to_ascii_lowercase());
    let directive = |word: &str| word.split_once('=').map_or_else(|| plain(word), |(_, level)| plain(level));
    // `EnvFilter` cuts a directive that begins with whitespace at the wrong bytes, and panics if one is inside a character.
    let is_trimmed = |word: &str| word.trim() == word;
    text.split(',').all(|word| is_trimmed(word) && directive(word))
        && tracing_subscriber::EnvFilter::try_new(text).is_ok()
}

/// Formats a value without quotes.
pub(super) fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| quoted(value), str::to_owned)
}

/// Formats a value for an error message, with strings in quotes.
fn quoted(value: &Value) -> String {
    match value {
        Value::String(_, text) => format!("{text:?}"),
        Value::Char(_, character) => format!("{character:?}"),
        Value::Bool(_, on) => on.to_string(),
        Value::Num(_, number) => match whole(value) {
            Some(whole) => whole.to_string(),
            None => number.to_f64().map_or_else(String::new, |float| float.to_string()),
        },
        Value::Empty(..) => String::new(),
        Value::Dict(..) => "a table".to_owned(),
        Value::Array(..) => "a list".to_owned(),
    }
}

pub(super) fn whole(value: &Value) -> Option<i128> {
    value.to_i128().or_else(|| value.to_u128().and_then(|n| i128::try_from(n).ok()))
}
