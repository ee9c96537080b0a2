//! What the user says that a service promises.

use std::fmt;
use std::str::FromStr;

use oncelog_engine::SortedSet;
use oncelog_engine::group::audits::rule_flags;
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
    /// Sorts the topics, and refuses those that could never show a finding.
    pub(super) fn check_topics(&mut self) -> Result<(), String> {
        self.results = Vec::from_iter(SortedSet::from_iter(std::mem::take(&mut self.results)));
        self.inputs = Vec::from_iter(SortedSet::from_iter(std::mem::take(&mut self.inputs)));
        let is_filtered = !self.conditions.is_empty() && !self.result_conditions.is_empty();
        if !self.results.is_empty() && !is_filtered && self.results.iter().all(|name| self.inputs.contains(name)) {
            return Err("each input would be its own result: tell them apart with --where and --results-where".into());
        }
        Ok(())
    }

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

/// Parses a stored rule.
impl FromStr for AuditRule {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut rule = Self::default();
        for (name, value) in rule_flags(text)? {
            let invalid = |why: &dyn fmt::Display| format!("--{name} {value:?}: {why}");
            let topics = value.split(',').map(str::to_owned);
            match name {
                "match" => rule.matching = Some(value.parse().map_err(|why| invalid(&why))?),
                "inputs" => rule.inputs.extend(topics),
                "results" => rule.results.extend(topics),
                "where" => rule.conditions.push(value.parse().map_err(|why| invalid(&why))?),
                "results-where" => rule.result_conditions.push(value.parse().map_err(|why| invalid(&why))?),
                "expect" => rule.expect = value.parse().map_err(|why| invalid(&why))?,
                _ => rule.within_ms = Some(within_ms(&value).map_err(|why| invalid(&why))?),
            }
        }
        rule.check_topics()?;
        Ok(rule)
    }
}

/// A bare number could be meant as seconds or as milliseconds.
pub fn within_ms(text: &str) -> Result<u64, String> {
    match text {
        "0" => Ok(0),
        _ => oncelog_config::units::duration_ms(text).map(i64::unsigned_abs),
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
