//! A group's stored audit rules. They are among its configs, so they need no kind of row of their own.
//!
//! Each rule has up to four keys. Users set the rule and what is accepted of its findings. The broker writes its status, which is
//! read-only, and its ledger, which nobody is shown. A rule that is changed or deleted loses the other three in the same commit.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::catalog::{AlterOp, ConfigEntry, ConfigSource, ConfigType, ConfigValue};
use crate::{GroupId, Offset, SortedMap};

/// The client id with which the broker reads for its check.
pub const AUDIT_CLIENT_ID: &str = "oncelog-audit";
pub const DEFAULT_RULE_NAME: &str = "default";
pub const MAX_RULES: usize = 256;
const RULES_PER_GROUP: usize = 8;
const NAME_BYTES: usize = 64;
const RULE_BYTES: usize = 4 << 10;
/// Older versions of DescribeConfigs cannot carry a value of 32 KiB.
const ACCEPTANCE_BYTES: usize = 32_000;
/// Accepting all findings names them one by one as long as it then has no more records than this.
const SINGLY_ACCEPTED: usize = 50;
const FLAGS: [&str; 7] = ["match", "inputs", "results", "where", "results-where", "expect", "within"];

type Configs = SortedMap<String, String>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuditConfigKey {
    Rule,
    Accepted,
    Status,
    Ledger,
}

/// One rule of a group, with all that is stored for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredAudit {
    pub name: String,
    /// The flags of `oncelog group audit`.
    pub rule: String,
    pub accepted: AuditAcceptance,
    /// It is `None` until the broker has checked the rule.
    pub status: Option<AuditStatus>,
}

/// What the broker stores after a check.
#[derive(Debug, Clone)]
pub struct AuditCheckpoint {
    pub group: GroupId,
    pub name: String,
    /// The checkpoint is void if the group no longer has this rule.
    pub rule: String,
    pub status: String,
    pub ledger: String,
}

/// The findings that somebody has accepted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuditAcceptance {
    /// The reason for the last acceptance. The audit log has the earlier ones.
    pub note: String,
    /// All that the broker has found up to this time is accepted.
    #[serde(default)]
    pub until_unix_ms: Option<i64>,
    /// The command knows no times of findings, so these two tell it which are meant.
    #[serde(default)]
    pub records: Vec<FoundRecord>,
    #[serde(default)]
    pub through: LastFoundOffsets,
}

/// By topic id, the offset of the last finding in each partition, or -1.
pub type LastFoundOffsets = SortedMap<String, Vec<Offset>>;

impl AuditAcceptance {
    /// Adds all findings of this status. Offsets are the second choice, because they also excuse later faults of an id that repeats.
    pub fn add_all(&mut self, status: &AuditStatus) {
        self.until_unix_ms = status.found_unix_ms;
        self.records.extend_from_slice(&status.findings);
        let listed: u64 = status.findings.iter().map(|finding| finding.count).sum();
        if listed != status.missing.saturating_add(status.extra)
            || status.unverified > 0
            || self.records.len() > SINGLY_ACCEPTED
        {
            self.records.clear();
            self.through.clone_from(&status.last_found);
        }
    }
}

/// The record that stands for a finding. If its id repeats, it is the latest one with that id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundRecord {
    pub verdict: FindingVerdict,
    /// As `TOPIC:PARTITION:OFFSET`.
    pub record: String,
    pub topic_id: String,
    pub count: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingVerdict {
    Missing,
    Extra,
    Skipped,
    Repeated,
    Unverified,
}

/// What the broker's check of a rule has found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditStatus {
    pub state: AuditState,
    /// What keeps the check from its work, or what else a reader should know.
    pub why: Option<String>,
    /// Where the check has begun, unless that is the beginning of the logs.
    pub since_unix_ms: Option<i64>,
    /// When the check was last up to date, or else when it began.
    pub checked_unix_ms: i64,
    pub passed: u64,
    pub missing: u64,
    pub extra: u64,
    pub unverified: u64,
    /// How many offsets or ids the check has had to pass over.
    pub unchecked: u64,
    /// The first findings. The three sums above count all.
    pub findings: Vec<FoundRecord>,
    /// When and where the last findings were made, whether they have ended or not.
    pub found_unix_ms: Option<i64>,
    pub last_found: LastFoundOffsets,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AuditState {
    Holds,
    /// The group has passed no input yet.
    #[default]
    Waiting,
    Unverified,
    /// The check passes over records, or an open transaction holds it back.
    Behind,
    /// The rule cannot be checked.
    Failing,
    /// Results are missing or extra.
    Broken,
}

impl fmt::Display for AuditState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl fmt::Display for AuditStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {} passed", self.state, self.passed)?;
        let counts = [self.missing, self.extra, self.unverified, self.unchecked];
        for (count, word) in counts.into_iter().zip(["missing", "extra", "unverified", "unchecked"]) {
            if count > 0 {
                write!(f, ", {count} {word}")?;
            }
        }
        self.findings.first().map_or(Ok(()), |first| write!(f, ", as at {}", first.record))?;
        self.why.as_ref().map_or(Ok(()), |why| write!(f, "; {why}"))
    }
}

impl AuditConfigKey {
    const ALL: [Self; 4] = [Self::Rule, Self::Accepted, Self::Status, Self::Ledger];

    const fn prefix(self) -> &'static str {
        match self {
            Self::Rule => "audit.rule.",
            Self::Accepted => "audit.accepted.",
            Self::Status => "audit.status.",
            Self::Ledger => "audit.ledger.",
        }
    }

    pub fn of(self, rule_name: &str) -> String {
        format!("{}{rule_name}", self.prefix())
    }

    /// Returns the kind of a config's key, and the name of its rule.
    pub fn parse(key: &str) -> Option<(Self, &str)> {
        Self::ALL.into_iter().find_map(|kind| Some((kind, key.strip_prefix(kind.prefix())?)))
    }

    pub(super) const fn is_settable(self) -> bool {
        matches!(self, Self::Rule | Self::Accepted)
    }
}

/// Returns the name and the value of each flag of a stored rule. It must name its topics, so that it never reaches one that its
/// author may not read.
pub fn rule_flags(rule: &str) -> Result<Vec<(&'static str, String)>, String> {
    let mut words = shlex::split(rule).ok_or("a quote is not closed")?.into_iter();
    let mut flags = Vec::new();
    while let Some(word) = words.next() {
        let (flag, value) = word.split_once('=').map_or((&*word, None), |(flag, value)| (flag, Some(value.to_owned())));
        let name = FLAGS.into_iter().find(|name| flag.strip_prefix("--") == Some(name));
        let name = name.ok_or_else(|| format!("{flag:.64} is not one of --{}", FLAGS.join(", --")))?;
        let value = value.or_else(|| words.next()).filter(|value| !value.is_empty());
        flags.push((name, value.ok_or_else(|| format!("{flag} has no value"))?));
    }
    match ["match", "inputs", "results"].into_iter().find(|needed| flags.iter().all(|(name, _)| name != needed)) {
        Some(needed) => Err(format!("a stored rule needs --{needed}")),
        None => Ok(flags),
    }
}

/// Returns the topics that a config makes the broker read.
pub(crate) fn audited_topics(key: &str, value: &str) -> Vec<String> {
    let is_rule = matches!(AuditConfigKey::parse(key), Some((AuditConfigKey::Rule, _)));
    // A rule that does not parse is refused.
    let flags = is_rule.then(|| rule_flags(value).ok()).flatten().into_iter().flatten();
    let lists = flags.filter(|(name, _)| ["inputs", "results"].contains(name));
    lists.flat_map(|(_, list)| list.split(',').map(str::to_owned).collect::<Vec<_>>()).collect()
}

impl StoredAudit {
    /// Returns the rules among a group's configs. A status or an acceptance of a later release counts as none.
    pub fn all_in(configs: &Configs) -> Vec<Self> {
        let stored = |name: &str, rule: &String| {
            let value = |kind: AuditConfigKey| configs.get(&kind.of(name)).map_or("", String::as_str);
            Self {
                name: name.to_owned(),
                rule: rule.clone(),
                accepted: serde_json::from_str(value(AuditConfigKey::Accepted)).unwrap_or_default(),
                status: serde_json::from_str(value(AuditConfigKey::Status)).ok(),
            }
        };
        rules_in(configs).map(|(name, rule)| stored(name, rule)).collect()
    }
}

pub(super) fn rules_in(configs: &Configs) -> impl Iterator<Item = (&str, &String)> {
    configs.iter().filter_map(|(key, rule)| Some((key.strip_prefix(AuditConfigKey::Rule.prefix())?, rule)))
}

/// Applies a user's change of one key.
pub(super) fn alter(configs: &mut Configs, kind: AuditConfigKey, name: &str, op: AlterOp) -> Result<(), String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if name.is_empty() || name.len() > NAME_BYTES || !name.bytes().all(is_plain) {
        return Err(format!(
            "the name of a rule has up to {NAME_BYTES} letters, digits, dots, hyphens and underscores"
        ));
    }
    match (kind, op) {
        (AuditConfigKey::Status | AuditConfigKey::Ledger, _) => return Err("only the broker writes it".to_owned()),
        (_, AlterOp::Append(_) | AlterOp::Subtract(_)) => return Err("it is not a list".to_owned()),
        (_, AlterOp::Delete) => configs.remove(&kind.of(name)),
        (AuditConfigKey::Rule, AlterOp::Set(rule)) => {
            if rule.len() > RULE_BYTES {
                return Err(format!("a rule has at most {RULE_BYTES} bytes"));
            }
            rule_flags(&rule)?;
            if rules_in(configs).filter(|(other, _)| *other != name).count() >= RULES_PER_GROUP {
                return Err(format!("a group has at most {RULES_PER_GROUP} rules"));
            }
            configs.insert(kind.of(name), rule.trim().to_owned())
        }
        (AuditConfigKey::Accepted, AlterOp::Set(text)) => {
            if text.len() > ACCEPTANCE_BYTES {
                return Err(format!("it has more than {ACCEPTANCE_BYTES} bytes, so accept all findings at once"));
            }
            let accepted: AuditAcceptance = serde_json::from_str(&text).map_err(|error| error.to_string())?;
            if accepted.note.trim().is_empty() {
                return Err("an acceptance needs a note".to_owned());
            }
            configs.insert(kind.of(name), text)
        }
    };
    Ok(())
}

/// Gives each unchanged rule what the broker has stored for it, and removes all that has lost its rule.
pub(super) fn carry_over(before: &Configs, after: &mut Configs) {
    let own = |key: &str| AuditConfigKey::parse(key).map(|(kind, name)| (kind, AuditConfigKey::Rule.of(name)));
    let is_orphan = |key: &str| {
        let is_stale = |rule: &String| after.get(rule) != before.get(rule) && after.get(key) == before.get(key);
        own(key).is_some_and(|(kind, rule)| !kind.is_settable() || !after.contains_key(&rule) || is_stale(&rule))
    };
    let orphans = after.keys().filter(|key| is_orphan(key));
    for key in orphans.cloned().collect::<Vec<_>>() {
        after.remove(&key);
    }
    for (key, value) in before {
        if own(key).is_some_and(|(kind, rule)| !kind.is_settable() && after.get(&rule) == before.get(&rule)) {
            after.insert(key.clone(), value.clone());
        }
    }
}

pub(super) fn describe(key: &str, value: &str) -> Option<ConfigEntry> {
    let (kind, _) = AuditConfigKey::parse(key)?;
    let documentation = match kind {
        AuditConfigKey::Rule => "A rule that the broker checks all the time, as the flags of `oncelog group audit`.",
        AuditConfigKey::Accepted => "The findings of that rule that are accepted, in JSON.",
        AuditConfigKey::Status => "What the broker's check of that rule has found, in JSON.",
        AuditConfigKey::Ledger => return None,
    };
    Some(ConfigEntry {
        name: key.to_owned(),
        synonyms: Vec::new(),
        value: ConfigValue::Text(value.to_owned()),
        // Tools copy the configs that are set on a group.
        source: if kind.is_settable() { ConfigSource::Group } else { ConfigSource::Default },
        read_only: !kind.is_settable(),
        kind: ConfigType::String,
        documentation: Some(documentation.into()),
    })
}
