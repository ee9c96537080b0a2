//! Flags that change settings. They may stand before and behind every word of a command, and add up.

use std::path::PathBuf;

use clap::builder::ValueParser;
use clap::{Arg, ArgAction, ArgMatches, Command};

use super::{CLIENT_COMMANDS, values};
use crate::config::Flags;

const CONFIG: &str = "config-file";
const DATA_DIR: &str = "data-dir";
const SET: &str = "set";

/// Adds them to a command and to all below it that read settings.
pub(super) fn add(command: Command) -> Command {
    if CLIENT_COMMANDS.contains(&command.get_name()) {
        return command;
    }
    let flag = |id, name, value, help| {
        let flag = Arg::new(id).long(name).value_name(value).help(help).help_heading("Settings");
        flag.allow_hyphen_values(true)
    };
    let file = flag(CONFIG, "config", "FILE", "Read FILE instead of oncelog.toml");
    let dir = flag(DATA_DIR, DATA_DIR, "DIR", "Keep everything in DIR");
    let set = flag(SET, SET, "KEY=VALUE", "Set one setting, such as topics.default_partitions=6; may be repeated");
    command
        .arg(file.value_parser(clap::value_parser!(PathBuf)))
        .arg(dir.action(ArgAction::Append))
        .arg(set.action(ArgAction::Append).value_parser(ValueParser::new(values::setting)))
        .mut_subcommands(add)
}

/// What they say, in the order in which they were written.
pub(super) fn read(matches: &ArgMatches) -> Flags {
    let mut flags = Flags::default();
    for level in levels(matches).take_while(|level| level.try_contains_id(SET).is_ok()) {
        if let Some(file) = level.get_one::<PathBuf>(CONFIG) {
            flags.config = Some(file.clone());
        }
        let dirs = level.get_many::<String>(DATA_DIR).into_iter().flatten();
        let dirs = dirs.map(|dir| ("data_dir".to_owned(), dir.clone(), "--data-dir".to_owned()));
        let settings = level.get_many::<(String, String)>(SET).into_iter().flatten();
        let settings = settings.map(|(key, value)| (key.trim().to_owned(), value.clone(), format!("--set {key}")));
        let places = [DATA_DIR, SET].map(|id| level.indices_of(id).into_iter().flatten());
        let mut written: Vec<_> = places.into_iter().flatten().zip(dirs.chain(settings)).collect();
        written.sort_by_key(|(place, _)| *place);
        flags.set.extend(written.into_iter().map(|(_, setting)| setting));
    }
    flags
}

/// What was read for the program, for its command, and for what stands below that.
pub(super) fn levels(matches: &ArgMatches) -> impl Iterator<Item = &ArgMatches> {
    std::iter::successors(Some(matches), |matches| matches.subcommand().map(|(_, below)| below))
}
