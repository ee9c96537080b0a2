//! The settings of `oncelog run`. Its broker lets anybody delete all data, so it must never get at that of a real broker.

use std::path::Path;

use super::sources::{Entry, SourceEntries, ValueOrigin, entry};
use super::{ConfigError, console};

/// An internal variable that the command of `oncelog run` gets. No variable could take the cluster of `oncelog.toml` away
/// from it. The value lists the variables of `--env`, which are no settings. It has `=` between them, which no name can have.
pub const UNDER_RUN: &str = "_ONCELOG_RUN";
const FREE_PORT: &str = "127.0.0.1:0";

/// Puts the broker into `dir` and on free ports. Files and variables may be meant for a real broker, so what they say
/// about data and addresses is left out. A flag is meant for this broker, and may choose an address.
pub(super) fn isolate(sources: &mut SourceEntries, dir: &Path) -> Result<(), ConfigError> {
    let of_run = |key: &str, text: &str| entry(key, text, ValueOrigin::Flag("run".to_owned()));
    let mut kept = vec![
        of_run("data_dir", &dir.to_string_lossy())?,
        of_run("admin.bind", FREE_PORT)?,
        of_run("console.bind", FREE_PORT)?,
        of_run("faults.enabled", "true")?,
        of_run("log.level", "warn")?,
        of_run("topics.accept_replication_factor", "true")?,
    ];
    for given in std::mem::take(&mut sources.entries) {
        let is_flag = matches!(given.origin, ValueOrigin::Flag(_));
        if is_flag && names_data(&given) {
            let why = "oncelog run always starts a single node with temporary data";
            return Err(ConfigError(format!("{why}, so it does not accept {} ({})", given.key, given.origin)));
        } else if is_flag || !is_replaced(&given) {
            kept.push(given);
        } else if given.key.ends_with(".bind") && !names_data(&given) {
            kept.push(of_run(&given.key, FREE_PORT)?);
        }
    }
    sources.entries = kept;
    sources.invalid.retain(|(given, _)| !is_replaced(given));
    Ok(())
}

fn names_data(given: &Entry) -> bool {
    given.key == "data_dir" || given.key.starts_with("cluster.")
}

fn is_replaced(given: &Entry) -> bool {
    let is_bind = given.key.ends_with(".bind") && given.value.as_str() != Some(console::OFF);
    let is_proxy = given.key.starts_with("listeners.") && given.key.contains(".proxy_");
    is_bind || is_proxy || names_data(given) || given.key.ends_with(".advertised") || given.key == "faults.enabled"
}
