//! The flags that override settings. They are accepted before and after every subcommand, and they accumulate.

use std::path::{Path, PathBuf};

use clap::builder::ValueParser;
use clap::{Arg, ArgAction, ArgMatches, Command};

use oncelog_config::{Config, ConfigError, ConfigFlags};

use super::{CLIENT_COMMANDS, values};

/// The settings of the packaged service. No command reads them unless it is told to.
pub(crate) const PACKAGE_CONFIG: &str = "/etc/oncelog/oncelog.toml";

const CONFIG: &str = "config-file";
const DATA_DIR: &str = "data-dir";
const SET: &str = "set";

/// Adds the flags to the program and to all its subcommands that read settings.
pub(super) fn add(program: Command) -> Command {
    with_flags(program).mut_subcommands(|command| match command.get_name() {
        name if CLIENT_COMMANDS.contains(&name) => command,
        // `run` parses the flag only to explain why it refuses it.
        "run" => with_flags(command).mut_arg(DATA_DIR, |flag| flag.hide(true)),
        _ => add_below(command),
    })
}

fn add_below(command: Command) -> Command {
    with_flags(command).mut_subcommands(add_below)
}

fn with_flags(command: Command) -> Command {
    let flag = |id, name, value, help| {
        let flag = Arg::new(id).long(name).value_name(value).help(help).help_heading("Settings");
        flag.allow_hyphen_values(true)
    };
    let file = flag(
        CONFIG,
        "config",
        "FILE",
        "Read FILE instead of ./oncelog.toml, such as /etc/oncelog/oncelog.toml or Kafka's server.properties",
    );
    let dir = flag(DATA_DIR, DATA_DIR, "DIR", "Store all data in DIR");
    let set = flag(SET, SET, "KEY=VALUE", "Set one setting, such as topics.default_partitions=6; may be repeated");
    command
        .arg(file.value_parser(clap::value_parser!(PathBuf)))
        .arg(dir.action(ArgAction::Append))
        .arg(set.action(ArgAction::Append).value_parser(ValueParser::new(values::setting)))
}

/// Collects the flags in command-line order.
pub(super) fn read(matches: &ArgMatches) -> ConfigFlags {
    let mut flags = ConfigFlags::default();
    for level in levels(matches).take_while(|level| level.try_contains_id(SET).is_ok()) {
        if let Some(file) = level.get_one::<PathBuf>(CONFIG) {
            flags.config = Some(file.clone());
        }
        let dirs = level.get_many::<String>(DATA_DIR).into_iter().flatten();
        let dirs = dirs.map(|dir| ("data_dir".to_owned(), dir.clone(), "--data-dir".to_owned()));
        let settings = level.get_many::<(String, String)>(SET).into_iter().flatten();
        let settings = settings.map(|(key, value)| (key.trim().to_owned(), value.clone(), format!("--set {key}")));
        let indices = [DATA_DIR, SET].map(|id| level.indices_of(id).into_iter().flatten());
        let mut written: Vec<_> = indices.into_iter().flatten().zip(dirs.chain(settings)).collect();
        written.sort_by_key(|(index, _)| *index);
        flags.set.extend(written.into_iter().map(|(_, setting)| setting));
    }
    flags
}

/// Returns the matches of the program and of each nested subcommand.
pub(super) fn levels(matches: &ArgMatches) -> impl Iterator<Item = &ArgMatches> {
    std::iter::successors(Some(matches), |matches| matches.subcommand().map(|(_, below)| below))
}

/// Returns the directory for a command that names none. Beside a packaged service, the default `./data` is rarely the one
/// that is meant, and a command would succeed there.
pub(crate) fn configured_data_dir(
    config: &Config,
    flags: &ConfigFlags,
    package_config: &Path,
) -> Result<PathBuf, ConfigError> {
    if config.given.contains("data_dir") || flags.config.is_some() || matches!(package_config.try_exists(), Ok(false)) {
        return Ok(config.data_dir.clone());
    }
    Err(ConfigError(format!(
        "no data directory is named, and this machine has a packaged service: give --config {} for the service's data, or \
         --data-dir {} for that directory",
        package_config.display(),
        config.data_dir.display()
    )))
}

#[cfg(test)]
mod tests {
    use oncelog_config::Environment;

    use super::*;

    #[test]
    fn beside_a_packaged_service_the_data_directory_must_be_named() {
        let (dir, file) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
        let named = ConfigFlags {
            set: vec![("data_dir".into(), "./data".into(), "--data-dir".into())],
            ..ConfigFlags::default()
        };
        for (flags, package_config, passes) in [
            (ConfigFlags::default(), dir.path().join("missing"), true),
            (ConfigFlags::default(), file.path().into(), false),
            (named, file.path().into(), true),
            (ConfigFlags { config: Some(file.path().into()), ..ConfigFlags::default() }, file.path().into(), true),
        ] {
            let environment = Environment { dir: dir.path().into(), ..Environment::default() };
            let config = Config::load(&flags, &environment).unwrap().config;
            let found = configured_data_dir(&config, &flags, &package_config);
            assert_eq!(found.ok(), passes.then(|| "./data".into()), "{flags:?}");
        }
    }
}
