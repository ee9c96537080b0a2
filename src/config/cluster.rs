//! Validates the settings of cluster mode together, and reads its secrets.

use std::fmt;

use oncelog_engine::SortedMap;

use super::sources::Environment;
use super::values::Values;
use super::{
    AdvertisedAddress, Config, ConfigError, ConsoleBind, Durability, HostPort, ListenerName, Secret, address, syntax,
};

/// The variables of the process that the clients of the database and the bucket read. They may hold secrets.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct BackEndVariables(SortedMap<String, String>);

impl BackEndVariables {
    pub fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).cloned()
    }
}

impl fmt::Debug for BackEndVariables {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_list().entries(self.0.keys()).finish()
    }
}

const TUNNEL_PORT: u16 = 9646;
const OTHER_VARIABLES: [&str; 5] = ["HOME", "HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"];

fn refuse<T>(why: impl Into<String>) -> Result<T, ConfigError> {
    Err(ConfigError(why.into()))
}

pub(super) fn resolve(config: &mut Config, values: &Values, environment: &Environment) -> Result<(), ConfigError> {
    config.cluster.node_id = 1;
    let inline = values.get::<Option<String>>("cluster.database")?;
    let cluster = &mut config.cluster;
    let files = [
        &mut cluster.database_file,
        &mut cluster.database_password_file,
        &mut cluster.database_ca_file,
        &mut cluster.bucket_keys_file,
        &mut cluster.bucket_customer_key_file,
    ];
    for path in files.into_iter().flatten() {
        *path = environment.dir.join(&*path);
    }
    cluster.database = match (inline, &cluster.database_file) {
        (Some(_), Some(_)) => {
            return refuse("cluster.database and cluster.database_file are both set: keep one of them");
        }
        (None, Some(path)) => {
            Some(Secret::from_file(path).map_err(|why| ConfigError(format!("cluster.database_file: {why}")))?)
        }
        (inline, None) => inline.map(Secret::new),
    };
    // `cluster replica` reads a bucket without a database.
    let is_wanted = |name: &str| name.starts_with("AWS_") || name.starts_with("PG") || OTHER_VARIABLES.contains(&name);
    let wanted = environment.vars.iter().filter(|(name, _)| is_wanted(name));
    cluster.variables = BackEndVariables(wanted.map(|(name, value)| (name.clone(), value.clone())).collect());
    cluster.is_enabled = cluster.database.is_some();
    match (cluster.is_enabled, &cluster.bucket) {
        (false, None) => return Ok(()),
        (false, Some(_)) => {
            return refuse("cluster.bucket is set without cluster.database: set both for cluster mode, or neither");
        }
        (true, None) => {
            return refuse(
                "cluster.database is set without cluster.bucket: set it to s3://NAME/PREFIX or file:///DIRECTORY",
            );
        }
        (true, Some(_)) => {}
    }
    if config.durability == Durability::Relaxed {
        return refuse(
            "durability = relaxed is not available in cluster mode, where the local disk is only a cache: remove it",
        );
    }
    if cluster.cache_bytes.zip(cluster.journal_bytes).is_some_and(|(cache, journal)| cache <= journal) {
        return refuse(
            "cluster.cache_bytes must be larger than cluster.journal_bytes, because the cache holds all that the bucket lacks",
        );
    }
    cluster.node_id = node_id(values, environment)?;
    if cluster.node_id != 1 && config.dev_certs.is_some() {
        return refuse(
            "tls.dev_certs would give each broker a CA of its own: make one certificate for all of them with `oncelog \
             dev-certs`, and set tls.cert_file and tls.key_file",
        );
    }
    Ok(())
}

fn node_id(values: &Values, environment: &Environment) -> Result<i32, ConfigError> {
    let of_pod = || {
        let ordinal = address::filled("ordinal", environment)?;
        ordinal.parse::<i32>().ok().and_then(|it| it.checked_add(1)).ok_or(format!("{ordinal} is too high"))
    };
    let id = syntax::node_id(&values.value("cluster.node_id")).and_then(|id| id.map_or_else(of_pod, Ok));
    id.map_err(|why| ConfigError(format!("cluster.node_id cannot be used: {why}")))
}

pub(super) fn resolve_tunnel(
    config: &mut Config,
    values: &Values,
    environment: &Environment,
) -> Result<(), ConfigError> {
    let bind = values.get::<Option<HostPort>>("cluster.bind")?.unwrap_or_else(|| default_bind(config));
    let host = if bind.local() == bind { &bind.host } else { &environment.hostname };
    let automatic = AdvertisedAddress { host: host.clone(), port: None };
    config.cluster.advertised = match values.get::<Option<String>>("cluster.advertised")? {
        Some(template) => automatic.or(&template, environment).map_err(|why| {
            ConfigError(format!(
                "cluster.advertised is {template:?}, but {why}: write a name that the other brokers reach"
            ))
        })?,
        None => automatic,
    };
    config.cluster.bind = bind;
    Ok(())
}

/// The port is no more exposed than the listeners are. On loopback other brokers may share the machine and want 9646 for
/// something else. Any port will do there, because members learn it from the database.
fn default_bind(config: &Config) -> HostPort {
    let binds = || config.listeners.iter().flat_map(|(_, listener)| listener.binds()).map(|(_, bind)| bind);
    let internal = config.listener(&ListenerName::Internal).map(|listener| &listener.bind);
    let Some(reachable) = internal.into_iter().chain(binds()).find(|bind| !bind.is_loopback()) else {
        return HostPort::new(binds().next().map_or("127.0.0.1", |bind| &bind.host), 0);
    };
    let console = match &config.console.bind {
        ConsoleBind::Off => None,
        ConsoleBind::IfFree(bind) | ConsoleBind::Required(bind) => Some(bind),
    };
    let is_taken = binds().chain([&config.admin.bind]).chain(console).any(|bind| bind.port == TUNNEL_PORT);
    HostPort::new(&reachable.host, if is_taken { 0 } else { TUNNEL_PORT })
}
