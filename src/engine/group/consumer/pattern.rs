//! Subscriptions by regular expression (G-542).

use regex_lite::{Regex, RegexBuilder};

use crate::group::epochs::HeartbeatError;
use crate::{Refusal, TopicName};

/// Matching takes time in proportion to a name's length times the compiled size, which this limits.
const MAX_COMPILED_BYTES: usize = 128 << 10;
const MAX_PATTERN_BYTES: usize = 4_096;
/// Matching takes memory in proportion to the compiled size times the number of capturing groups.
const MAX_CAPTURING_GROUPS: usize = 128;

/// A compiled pattern. It matches in linear time, whatever it looks like.
#[derive(Debug)]
pub struct TopicPattern(Regex);

impl TopicPattern {
    /// Compiles a pattern in RE2's syntax, without Unicode classes and `\Q…\E`.
    pub fn compile(text: &str) -> Result<Self, HeartbeatError> {
        let invalid = |why: &dyn std::fmt::Display| {
            HeartbeatError::new(Refusal::InvalidRegularExpression, format!("The pattern cannot be used: {why}."))
        };
        if text.len() > MAX_PATTERN_BYTES {
            return Err(invalid(&format_args!("it is longer than {MAX_PATTERN_BYTES} bytes")));
        }
        let build =
            |text: &str| RegexBuilder::new(text).size_limit(MAX_COMPILED_BYTES).build().map_err(|why| invalid(&why));
        // The pattern must be valid alone. `a)|(b` would be valid between the anchors, and escape them.
        if build(text)?.captures_len().saturating_sub(1) > MAX_CAPTURING_GROUPS {
            return Err(invalid(&format_args!("it has more than {MAX_CAPTURING_GROUPS} capturing groups")));
        }
        build(&format!("^(?:{text})$")).map(Self)
    }

    /// Whether it matches the whole name.
    pub fn matches(&self, topic: &TopicName) -> bool {
        self.0.is_match(topic.as_str())
    }
}
