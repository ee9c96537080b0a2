//! The name of a topic or a group, as an argument, or with the flag that kcat and Kafka's tools have for it.

use std::ops::Deref;

use clap::{Arg, ArgAction, Args};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct TopicName {
    /// The topic
    #[arg(id = "TOPIC")]
    argument: Option<String>,
    /// The topic, in place of the argument
    #[arg(id = "topic-flag", long = "topic", short = 't', value_name = "TOPIC")]
    flag: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct GroupName {
    /// The group id
    #[arg(id = "GROUP")]
    argument: Option<String>,
    /// The group id, in place of the argument
    #[arg(id = "group-flag", long = "group", short = 'g', value_name = "GROUP")]
    flag: Option<String>,
}

/// For a command whose name cannot be optional, because further arguments follow. The flag does nothing.
pub(super) fn flag_before_name(long: &'static str, short: char) -> Arg {
    Arg::new("flag-before-name").long(long).short(short).action(ArgAction::SetTrue).hide(true)
}

impl Deref for TopicName {
    type Target = str;

    fn deref(&self) -> &str {
        self.argument.as_deref().or(self.flag.as_deref()).unwrap_or_default()
    }
}

impl Deref for GroupName {
    type Target = str;

    fn deref(&self) -> &str {
        self.argument.as_deref().or(self.flag.as_deref()).unwrap_or_default()
    }
}
