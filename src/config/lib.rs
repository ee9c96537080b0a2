//! Loads and validates the configuration. Code that holds a [`Config`] need not validate it again.
//!
//! This crate must not know the broker's state, nor how it is stored.
//!
//! The sources, from lowest to highest priority, are the built-in defaults, the file named by `ONCELOG_DEFAULTS`,
//! `oncelog.toml` or Kafka's `server.properties`, `KAFKA_…` and `OTEL_…` variables, `ONCELOG_…` variables, and flags.
//! `sources.rs` collects them, and `load.rs` merges and validates them. An unknown key or an invalid value fails startup.
//!
//! # Adding a setting
//!
//! 1. Add a row to its section in `settings.rs`. It gives the field, its type, the default, the valid values and the
//!    description. The key, the `ONCELOG_…` variable and the error texts follow from it.
//!
//!    ```text
//!    idle_ms: i64 = 60_000, ms(1, INT), "time after which an idle widget is dropped";
//!    ```
//!
//! 2. Read the field where it is needed, such as `config.storage.idle_ms`. The handlers, the owners and the cleaner have
//!    the whole configuration, the listeners have `net` and the scrubber has `storage`. `engine` and `store` get their
//!    values as arguments.
//! 3. Regenerate `docs/reference/settings.md` with `UPDATE_DOCS=1 cargo test -p oncelog-config settings_reference`, and then the Helm chart's
//!    schema with `conformance/run chart --update`.
//!
//! A row can differ in these ways:
//!
//! - `kafka "some.property",` before the description lets that property's `KAFKA_…` variable set it. If DescribeConfigs
//!   reports the property, the row has no default, because the tables of `engine/catalog` hold it.
//! - A field that may have no value is an `Option`, and its row has no default.
//! - A choice between words has an enum in `choices!`, at the end of `settings.rs`.
//! - A row without a type has no field. Code in this folder reads it by its key, and fills in a `[resolved]` field.

mod accepts;
mod acls;
mod address;
mod budgets;
mod build_facts;
mod cluster;
mod console;
mod declared;
mod declared_groups;
mod defaults;
mod encoding;
mod flags;
mod groups;
mod home;
mod java_properties;
mod kafka_env;
mod kafka_file;
mod kafka_listeners;
mod kafka_names;
mod kafka_nodes;
mod kafka_scopes;
mod kafka_security;
mod kafka_stores;
mod kafka_users;
mod lifetimes;
mod limits;
mod listeners;
mod load;
mod memory;
mod nearest;
mod otel_env;
mod registry;
mod secret;
mod security;
mod settings;
mod sources;
mod syntax;
mod table;
mod temporary;
mod traces;
mod transactions;
pub mod units;
mod users;
mod values;
mod volumes;

use std::sync::LazyLock;

pub use accepts::is_level;
pub use acls::DeclaredAcl;
pub use address::{AdvertisedAddress, HostPort};
pub use build_facts::BuildFacts;
pub use cluster::BackEndVariables;
pub use console::ConsoleBind;
pub use declared::DeclaredTopic;
pub use declared_groups::DeclaredGroupConfigs;
pub use encoding::Utf8Reader;
pub use flags::ConfigFlags;
pub use kafka_names::KafkaProperty;
pub use lifetimes::RetentionSettings;
pub use listeners::{ListenerConfig, ListenerConfigs, ListenerName, ProxyConfig};
pub use memory::{AvailableMemory, MemoryLimitSource};
pub use registry::SchemaRegistry;
pub use secret::{Secret, hide_url_secrets};
pub use security::{
    CERTS_DIR, JwksLocation, KeyPairFiles, KeyStore, Mechanism, OAuthConfig, SecretSource, SecurityProtocol, TlsConfig,
};
pub use settings::*;
pub use sources::{Environment, ValueOrigin};
pub use syntax::certificate_host;
pub use temporary::UNDER_RUN;
pub use traces::{CollectorEndpoint, Ratio};
pub use transactions::IdPrefixTimeout;
pub use users::DeclaredUser;

/// A configuration error, as one sentence that includes the fix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(pub String);

/// The configuration, with the origin of each value and the warnings for startup.
#[derive(Debug, Clone)]
pub struct LoadedConfig {
    pub config: Config,
    /// Every setting, in the order of `settings.rs`.
    pub values: Vec<EffectiveSetting>,
    /// Lines to log once, such as `KAFKA_…` variables that have no meaning here.
    pub notes: Vec<String>,
}

/// One setting as `oncelog config` prints it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EffectiveSetting {
    pub key: String,
    /// Empty if the setting has no value.
    pub value: String,
    pub origin: ValueOrigin,
    pub description: &'static str,
}

impl Config {
    pub fn builtin() -> Self {
        static BUILTIN: LazyLock<Config> = LazyLock::new(|| {
            let values = values::Values::merge(Vec::new());
            let mut config = Config::from_values(&values).expect("every default fits its field");
            config.listeners.open(ListenerName::External).bind = HostPort::new("127.0.0.1", 9092);
            let Cluster { node_id, bind, advertised, .. } = &mut config.cluster;
            *node_id = 1;
            *bind = HostPort::new("127.0.0.1", 0);
            advertised.host = "127.0.0.1".to_owned();
            config
        });
        BUILTIN.clone()
    }

    /// Reads, merges and validates all sources, and stops at the first error.
    pub fn load(flags: &ConfigFlags, environment: &Environment) -> Result<LoadedConfig, ConfigError> {
        let mut loaded = load::load(flags, environment).map_err(|error| ConfigError(hide_url_secrets(&error.0)))?;
        for text in loaded.notes.iter_mut().chain(loaded.values.iter_mut().map(|setting| &mut setting.value)) {
            *text = hide_url_secrets(text);
        }
        Ok(loaded)
    }

    /// Reads only the settings of the schema registry, so a client needs none of the broker's files.
    pub fn schema_registry(
        flags: &ConfigFlags,
        environment: &Environment,
    ) -> Result<Option<SchemaRegistry>, ConfigError> {
        registry::load(flags, environment)
    }

    /// Returns one startup log line per listener, with its bound and advertised addresses. `bound` has the actual
    /// ports, which differ from the settings where those are 0.
    pub fn listener_summary(&self, bound: &[(ListenerName, u16)]) -> Vec<String> {
        let line = |(name, port): &(ListenerName, u16)| {
            let listener = self.listener(name)?;
            let advertised = listener.advertised.at(*port);
            let at = HostPort::new(&listener.bind.host, *port);
            let secure = Some(listener.protocol()).filter(|protocol| *protocol != SecurityProtocol::Plaintext);
            let needs = secure.map(|protocol| format!(" and needs {}", protocol.as_str())).unwrap_or_default();
            let proxy = listener.proxy.as_ref().map(|proxy| format!("; proxies connect to {}", proxy.bind));
            Some(format!(
                "listener {at} ({}) advertises {advertised}{needs}{}",
                name.as_str(),
                proxy.unwrap_or_default()
            ))
        };
        bound.iter().filter_map(line).collect()
    }

    pub fn listener(&self, name: &ListenerName) -> Option<&ListenerConfig> {
        self.listeners.get(name)
    }
}

#[cfg(test)]
mod tests;
