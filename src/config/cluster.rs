//! Validates the settings of cluster mode together, and reads its secrets.

use std::fmt;
use std::path::PathBuf;

use super::sources::Environment;
use super::values::Values;
use super::{Config, ConfigError, Durability, Secret};
use crate::engine::SortedMap;

/// The `AWS_…` variables of the process, which may hold keys.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct AwsVariables(SortedMap<String, String>);

impl AwsVariables {
    pub fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).cloned()
    }
}

impl fmt::Debug for AwsVariables {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_list().entries(self.0.keys()).finish()
    }
}

fn refuse<T>(why: impl Into<String>) -> Result<T, ConfigError> {
    Err(ConfigError(why.into()))
}

pub(super) fn resolve(config: &mut Config, values: &Values, environment: &Environment) -> Result<(), ConfigError> {
    let (inline, file) =
        (values.get::<Option<String>>("cluster.database")?, values.get::<Option<PathBuf>>("cluster.database_file")?);
    let cluster = &mut config.cluster;
    cluster.database = match (inline, file) {
        (Some(_), Some(_)) => {
            return refuse("cluster.database and cluster.database_file are both set: keep one of them");
        }
        (None, Some(path)) => Some(
            Secret::from_file(&environment.dir.join(path))
                .map_err(|why| ConfigError(format!("cluster.database_file: {why}")))?,
        ),
        (inline, None) => inline.map(Secret::new),
    };
    cluster.is_enabled = cluster.database.is_some();
    match (cluster.is_enabled, &cluster.bucket) {
        (false, None) => return Ok(()),
        (false, Some(_)) => {
            return refuse("cluster.bucket is set without cluster.database: set both for cluster mode, or neither");
        }
        (true, None) => {
            return refuse(
                "cluster.database is set without cluster.bucket: set it to s3://NAME/PREFIX or file:///FOLDER",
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
    cluster.database_ca_file = cluster.database_ca_file.take().map(|path| environment.dir.join(path));
    let aws = environment.vars.iter().filter(|(name, _)| name.starts_with("AWS_"));
    cluster.aws = AwsVariables(aws.map(|(name, value)| (name.clone(), value.clone())).collect());
    Ok(())
}
