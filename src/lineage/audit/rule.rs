//! What the user says that a service promises.

use std::fmt;
use std::str::FromStr;

use oncelog_payload::{FieldCondition, IdSource};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuditRule {
    /// Without it there is no rule, and the topics only guide the suggestion of one.
    pub matching: Option<IdMatch>,
    /// If it is empty, they are the topics in which the group has offsets, and which it does not write.
    pub inputs: Vec<String>,
    /// If it is empty, it is the one topic that the history shows the group to write and not read.
    pub results: Vec<String>,
    /// Which inputs must have a result.
    pub conditions: Vec<FieldCondition>,
    /// Which records count as results.
    pub result_conditions: Vec<FieldCondition>,
    pub expect: ExpectedResults,
    /// How long a result may follow its offset. Without it, that is a minute for results outside transactions.
    pub within_ms: Option<u64>,
}

/// Where an input and its result have their id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdMatch {
    pub input: IdSource,
    pub result: IdSource,
}

/// How many results each input has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ExpectedResults {
    #[default]
    One,
    /// One or more.
    Some,
    AtMostOne,
}

impl AuditRule {
    /// Returns the name and the value of each flag that states this rule.
    pub fn flags(&self) -> Vec<(&'static str, String)> {
        let topics = |name, all: &[String]| (!all.is_empty()).then(|| (name, all.join(",")));
        let mut all = Vec::from_iter(self.matching.as_ref().map(|matching| ("match", matching.to_string())));
        all.extend(topics("inputs", &self.inputs));
        all.extend(self.conditions.iter().map(|condition| ("where", condition.to_string())));
        all.extend(topics("results", &self.results));
        all.extend(self.result_conditions.iter().map(|condition| ("results-where", condition.to_string())));
        all.extend((self.expect != ExpectedResults::One).then(|| ("expect", self.expect.name().to_owned())));
        all.extend(self.within_ms.map(|ms| ("within", format!("{ms}ms"))));
        all
    }
}

/// Prints the flags for a shell.
impl fmt::Display for AuditRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = self.flags().into_iter().map(|(name, value)| format!("--{name} {}", quoted(&value)));
        f.write_str(&flags.collect::<Vec<_>>().join(" "))
    }
}

pub(super) fn quoted(word: &str) -> String {
    shlex::Quoter::new().allow_nul(true).quote(word).unwrap_or_default().into_owned()
}

impl FromStr for IdMatch {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (input, result) = text.split_once('=').unwrap_or((text, text));
        Ok(Self { input: input.parse()?, result: result.parse()? })
    }
}

impl fmt::Display for IdMatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.input == self.result { self.input.fmt(f) } else { write!(f, "{}={}", self.input, self.result) }
    }
}

impl ExpectedResults {
    pub fn name(self) -> &'static str {
        match self {
            Self::One => "one",
            Self::Some => "some",
            Self::AtMostOne => "at-most-one",
        }
    }
}

impl FromStr for ExpectedResults {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let named = [Self::One, Self::Some, Self::AtMostOne].into_iter().find(|expect| expect.name() == text);
        named.ok_or("write one, some or at-most-one")
    }
}
