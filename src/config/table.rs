//! The macros that turn the declarations in `settings.rs` into types and a table, and the lookups in that table.

use std::fmt::Display;
use std::ops::RangeInclusive;

use figment::value::Value;

use oncelog_engine::catalog::broker_default;

use super::accepts::{Accepts, count};
use super::settings::SETTINGS;
use super::syntax::Syntax;
use super::{ListenerName, listeners};

pub(super) struct Setting {
    pub(super) key: &'static str,
    /// The default, which is parsed like the text of a variable.
    pub(super) default: Option<&'static (dyn Display + Sync)>,
    pub(super) accepts: Accepts,
    /// Kafka's broker property with the same meaning and unit.
    pub(super) property: Option<&'static str>,
    pub(super) description: &'static str,
}

impl Setting {
    /// Returns the declared default, or else the one that DescribeConfigs reports for the Kafka property.
    pub(super) fn default_value(&self) -> Option<Value> {
        let text = self.default.map(ToString::to_string).or_else(|| Some(broker_default(self.property?)?.into()))?;
        Some(self.accepts.parse(&text))
    }
}

/// Generates `Config`, a struct for each section, and `SETTINGS`. The fields in a `resolved` block depend on several
/// settings. They start empty, and `load.rs` has them filled in.
macro_rules! settings {
    (
        [resolved] { $($(#[$config_doc:meta])* $config_field:ident: $config_type:ty,)* }
        $(
            $(
                $top:ident $(.$top_more:ident)* $(: $top_type:ty)? $(= $top_default:expr)?, $top_accepts:expr,
                $(kafka $top_property:literal,)? $top_description:literal;
            )*
            $(#[$section_doc:meta])*
            [$section:ident: $Section:ident] {
                $(
                    $name:ident $(.$more:ident)* $(: $type:ty)? $(= $default:expr)?, $accepts:expr,
                    $(kafka $property:literal,)? $description:literal;
                )*
                $([resolved] { $($(#[$field_doc:meta])* $field:ident: $field_type:ty,)* })?
            }
        )*
    ) => {
        /// The validated configuration.
        #[derive(Debug, Clone, PartialEq, Eq)]
        #[allow(clippy::struct_excessive_bools, reason = "each field is a separate setting")]
        pub struct Config {
            $($(#[$config_doc])* pub $config_field: $config_type,)*
            $($($(#[doc = $top_description] pub $top: $top_type,)?)* pub $section: $Section,)*
        }

        $(
            $(#[$section_doc])*
            #[derive(Debug, Clone, PartialEq, Eq)]
            #[allow(clippy::struct_excessive_bools, reason = "each field is a separate setting")]
            pub struct $Section {
                $($(#[doc = $description] pub $name: $type,)?)*
                $($($(#[$field_doc])* pub $field: $field_type,)*)?
            }
        )*

        impl Config {
            pub(super) fn from_values(values: &super::values::Values) -> Result<Self, super::ConfigError> {
                Ok(Self {
                    $($config_field: Default::default(),)*
                    $(
                        $($($top: values.get::<$top_type>(stringify!($top))?,)?)*
                        $section: $Section {
                            $($($name: values.get::<$type>(concat!(stringify!($section), ".", stringify!($name)))?,)?)*
                            $($($field: Default::default(),)*)?
                        },
                    )*
                })
            }

            /// Returns the value of the field that has this Kafka property.
            pub(super) fn property(&self, property: &str) -> Option<figment::value::Value> {
                match property {
                    $(
                        $($($top_property => figment::value::Value::serialize(&self.$top).ok(),)?)*
                        $($($property => figment::value::Value::serialize(&self.$section.$name).ok(),)?)*
                    )*
                    _ => None,
                }
            }
        }

        pub(super) static SETTINGS: &[super::table::Setting] = &[$(
            $(super::table::Setting {
                key: concat!(stringify!($top) $(, ".", stringify!($top_more))*),
                default: settings!(@option $(&$top_default)?),
                accepts: $top_accepts,
                property: settings!(@option $($top_property)?),
                description: $top_description,
            },)*
            $(super::table::Setting {
                key: concat!(stringify!($section), ".", stringify!($name) $(, ".", stringify!($more))*),
                default: settings!(@option $(&$default)?),
                accepts: $accepts,
                property: settings!(@option $($property)?),
                description: $description,
            },)*
        )*];
    };
    (@option) => { None };
    (@option $value:expr) => { Some($value) };
}

/// Generates enums whose variants are the words that a setting accepts.
macro_rules! choices {
    ($($(#[$doc:meta])* $Choice:ident { $($(#[$variant_doc:meta])* $Variant:ident = $word:literal,)+ })*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $Choice {
            $($(#[$variant_doc])* $Variant,)+
        }

        impl $Choice {
            const WORDS: &[&str] = &[$($word),+];

            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$Variant => $word,)+
                }
            }
        }

        impl serde::Serialize for $Choice {
            fn serialize<S: serde::Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
                out.serialize_str(self.as_str())
            }
        }

        impl super::values::FromValue for $Choice {
            fn from_value(value: &figment::value::Value) -> Option<Self> {
                [$(Self::$Variant),+].into_iter().find(|choice| value.as_str() == Some(choice.as_str()))
            }
        }
    )*};
}

pub(super) use {choices, settings};

const fn named(key: &'static str, accepts: Accepts, description: &'static str) -> Setting {
    Setting { key, default: None, accepts, property: None, description }
}

/// The settings of a listener that the user named, as `listeners.NAME.KEY`.
static NAMED_LISTENER: [Setting; 7] = [
    named("bind", Accepts::Address, "bind address of this listener"),
    named("advertised", Accepts::Advertised, "advertised address of this listener"),
    named("protocol", Accepts::Parsed(Syntax::Protocol), "security protocol of this listener"),
    named("max_connections", count("connections", 1, 1_000_000), "maximum number of connections on this listener"),
    named("max_connections_per_second", count("connections", 1, 1 << 31), "rate at which this listener accepts them"),
    named("proxy_bind", Accepts::Address, "bind address of this listener's port for the PROXY protocol"),
    named("proxy_sources", Accepts::Parsed(Syntax::Networks), "networks that may connect to that port"),
];

/// The settings that a listener may override as `listeners.NAME.KEY`.
const OVERRIDDEN: &[&str] = &[
    "tls.cert_file",
    "tls.key_file",
    "tls.key_password",
    "tls.key_password_file",
    "tls.client_ca_file",
    "tls.client_ca_password",
    "tls.client_ca_password_file",
    "tls.client_auth",
    "tls.principal_rules",
    "tls.versions",
    "tls.cipher_suites",
    "sasl.mechanisms",
    "sasl.max_reauth_ms",
];

pub(super) fn find(key: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.key == key).or_else(|| {
        let (name, field) = listeners::parts(key)?;
        ListenerName::read(name)?;
        if OVERRIDDEN.contains(&field) || field.starts_with("sasl.oauth.") {
            return find(field);
        }
        NAMED_LISTENER.iter().find(|setting| setting.key == field)
    })
}

/// Returns the environment variable for a key.
pub(super) fn variable(key: &str) -> String {
    format!("ONCELOG_{}", key.replace('.', "__").to_uppercase())
}

/// Returns the numbers that a setting accepts.
pub(super) fn range(key: &str) -> RangeInclusive<i64> {
    match find(key).map(|setting| setting.accepts) {
        Some(Accepts::Number { min, max, .. }) => min..=max,
        _ => 0..=i64::MAX,
    }
}
