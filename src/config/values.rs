//! The value and origin of every setting after the sources are merged, and their conversion to the fields' types.

use std::path::PathBuf;

use figment::value::{Empty, Value};

use oncelog_engine::SortedMap;

use super::accepts::whole;
use super::settings::SETTINGS;
use super::sources::{Entry, ValueOrigin};
use super::table::find;
use super::{
    CollectorEndpoint, ConfigError, ConsoleBind, DeclaredGroupConfigs, DeclaredTopic, HostPort, Ratio, declared,
    declared_groups, syntax,
};

/// The entry in effect for each key. A setting that has no value has no entry.
pub(super) struct Values(SortedMap<String, Entry>);

impl Values {
    /// Lays the entries over the built-in defaults. Later entries override earlier ones.
    pub(super) fn merge(entries: Vec<Entry>) -> Self {
        let defaults = SETTINGS.iter().filter_map(|setting| {
            Some(Entry { key: setting.key.to_owned(), value: setting.default_value()?, origin: ValueOrigin::Default })
        });
        let mut merged = SortedMap::new();
        for entry in defaults.chain(entries) {
            merged.insert(entry.key.clone(), entry);
        }
        Self(merged)
    }

    /// Iterates in the order of the keys.
    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.0.values()
    }

    pub(super) fn entry(&self, key: &str) -> Option<&Entry> {
        debug_assert!(find(key).is_some(), "{key} is not a setting");
        self.0.get(key)
    }

    /// Returns the entry if a file, a variable or a flag gave it.
    pub(super) fn given(&self, key: &str) -> Option<&Entry> {
        self.entry(key).filter(|entry| {
            !matches!(entry.origin, ValueOrigin::Default | ValueOrigin::Detected(_) | ValueOrigin::Share)
        })
    }

    /// Replaces a number. One that the user gave keeps its origin.
    pub(super) fn adjust(&mut self, key: &str, number: i64, origin: ValueOrigin) {
        let origin = self.given(key).map_or(origin, |entry| entry.origin.clone());
        self.0.insert(key.to_owned(), Entry { key: key.to_owned(), value: number.into(), origin });
    }

    pub(super) fn value(&self, key: &str) -> Value {
        self.entry(key).map_or(Empty::None.into(), |entry| entry.value.clone())
    }

    /// Converts a validated value. That fails only if a declaration accepts values that its type cannot hold.
    pub(super) fn get<T: FromValue>(&self, key: &str) -> Result<T, ConfigError> {
        T::from_value(&self.value(key)).ok_or_else(|| does_not_fit(key))
    }
}

fn does_not_fit(key: &str) -> ConfigError {
    ConfigError(format!("{key} has a value that this build cannot hold"))
}

/// A type that a setting's field can have.
pub(super) trait FromValue: Sized {
    fn from_value(value: &Value) -> Option<Self>;
}

macro_rules! from_value {
    ($($($type:ty)|+ => |$value:ident| $convert:expr,)*) => {$($(
        impl FromValue for $type {
            fn from_value($value: &Value) -> Option<Self> {
                $convert
            }
        }
    )+)*};
}

from_value! {
    bool => |value| value.to_bool(),
    u8 | i16 | i32 | i64 | u32 | u64 | usize => |value| whole(value)?.try_into().ok(),
    String | PathBuf => |value| value.as_str().map(Self::from),
    Vec<String> => |value| syntax::list(value, ',').ok(),
    Vec<(String, usize)> => |value| syntax::address_limits(value).ok(),
    Vec<ipnet::IpNet> => |value| syntax::networks(value).ok(),
    Vec<super::IdPrefixTimeout> => |value| super::transactions::prefix_timeouts(value).ok(),
    HostPort => |value| value.as_str()?.parse().ok(),
    ConsoleBind => |value| Some(HostPort::from_value(value).map_or(Self::Off, Self::IfFree)),
    CollectorEndpoint => |value| Self::read(value.as_str()?),
    Ratio => |value| Self::read(value),
    Vec<DeclaredTopic> => |value| declared::read(value).ok(),
    DeclaredGroupConfigs => |value| declared_groups::read(value).ok(),
}

impl<T: FromValue> FromValue for Option<T> {
    fn from_value(value: &Value) -> Option<Self> {
        if matches!(value, Value::Empty(..)) { Some(None) } else { T::from_value(value).map(Some) }
    }
}
