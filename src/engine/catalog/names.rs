//! Which names a topic may have (M-201), and which belong to the broker.

use std::fmt;

/// Longest name of a topic, in characters (M-201).
pub const MAX_NAME_LENGTH: usize = 249;

/// The topic in which Kafka stores committed offsets.
pub const OFFSETS: &str = "__consumer_offsets";

/// Kafka's internal topics (M-201).
const INTERNAL: [&str; 3] = [OFFSETS, "__share_group_state", "__transaction_state"];

/// Kafka's metadata log. Clients cannot create a topic with this name (M-221).
pub const CLUSTER_METADATA: &str = "__cluster_metadata";

/// How the data directory's volume compares names. The directories of partitions are named after their topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NameCase {
    Distinguished,
    /// `Orders-0` and `orders-0` are the same directory, as in a folder that Docker Desktop shares with its host.
    Ignored,
}

impl NameCase {
    /// Whether the names differ, and the volume takes them for the same.
    pub fn confuses(self, name: &str, other: &str) -> bool {
        self == Self::Ignored && name != other && name.eq_ignore_ascii_case(other)
    }
}

/// Why a text cannot name a topic (M-201).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BadName {
    Empty,
    /// It is "." or "..".
    Dots,
    TooLong,
    /// It has this character, which is none of `[a-zA-Z0-9._-]`.
    Character(char),
}

impl fmt::Display for BadName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => write!(f, "The topic name is empty."),
            Self::Dots => write!(f, "A topic cannot be named '.' or '..'."),
            Self::TooLong => write!(f, "The topic name is longer than {MAX_NAME_LENGTH} characters."),
            Self::Character(c) => write!(
                f,
                "The topic name has the character {c:?}; only ASCII alphanumerics, '.', '_' and '-' are allowed."
            ),
        }
    }
}

/// Validates a topic name (M-201). Every error maps to INVALID_TOPIC_EXCEPTION.
pub fn check_name(name: &str) -> Result<(), BadName> {
    match name {
        "" => return Err(BadName::Empty),
        "." | ".." => return Err(BadName::Dots),
        _ => {}
    }
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    match name.chars().find(|c| !allowed(*c)) {
        Some(c) => Err(BadName::Character(c)),
        None if name.len() > MAX_NAME_LENGTH => Err(BadName::TooLong),
        None => Ok(()),
    }
}

/// Whether Metadata reports the topic as internal (M-201). Clients cannot delete such a topic (M-232).
pub fn is_internal(name: &str) -> bool {
    INTERNAL.contains(&name)
}

/// Returns a form that is equal for names whose metrics would collide in Kafka (M-201).
pub(super) fn flattened(name: &str) -> String {
    name.replace('.', "_")
}

/// Returns a key that sorts the names that differ only in case next to each other, or `None` for a name in lower case.
pub(super) fn case_key(name: &str) -> Option<String> {
    name.bytes().any(|byte| byte.is_ascii_uppercase()).then(|| format!("{} {name}", name.to_ascii_lowercase()))
}
