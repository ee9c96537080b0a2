//! Kafka's `ssl.principal.mapping.rules`: from a certificate's subject to a user name (S-802).

use regex_lite::{Captures, Regex};

/// A list of rules, of which the first that matches is used.
#[derive(Debug)]
pub struct PrincipalRules(Vec<Rule>);

#[derive(Debug)]
enum Rule {
    Default,
    Replace { pattern: Regex, replacement: String, case: fn(&str) -> String },
}

impl PrincipalRules {
    /// Reads `DEFAULT` and `RULE:pattern/replacement/[LU]`, separated by commas. An empty text means `DEFAULT`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let (rule, after) = Rule::parse(rest)?;
            rules.push(rule);
            rest = match after.trim_start() {
                "" => "",
                more => {
                    more.strip_prefix(',').ok_or_else(|| format!("a comma is missing before {more:?}"))?.trim_start()
                }
            };
        }
        Ok(Self(if rules.is_empty() { vec![Rule::Default] } else { rules }))
    }

    /// The user name; `None` if no rule matches or the name would be empty.
    pub fn apply(&self, subject: &str) -> Option<String> {
        let name = self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(subject.to_owned()),
            Rule::Replace { pattern, replacement, case } => {
                Some(case(&expand(replacement, &pattern.captures(subject)?)))
            }
        });
        name.filter(|name| !name.is_empty())
    }
}

impl Rule {
    fn parse(text: &str) -> Result<(Self, &str), String> {
        if let Some(rest) = text.strip_prefix("DEFAULT") {
            return Ok((Self::Default, rest));
        }
        let malformed = || format!("{text:?} is neither DEFAULT nor RULE:pattern/replacement/ with an optional L or U");
        let (pattern, rest) = text.strip_prefix("RULE:").and_then(split_at_slash).ok_or_else(malformed)?;
        let (replacement, rest) = split_at_slash(rest).ok_or_else(malformed)?;
        let (case, rest): (fn(&str) -> String, _) = match rest.split_at_checked(1) {
            Some(("L", rest)) => (str::to_lowercase, rest),
            Some(("U", rest)) => (str::to_uppercase, rest),
            _ => (str::to_owned, rest),
        };
        // The pattern is compiled alone first, because a stray parenthesis could otherwise escape from the anchors.
        let whole = Regex::new(pattern).and_then(|_| Regex::new(&format!(r"\A(?:{pattern})\z")));
        let pattern = whole.map_err(|error| format!("the pattern {pattern:?} cannot be used: {error}"))?;
        Ok((Self::Replace { pattern, replacement: replacement.to_owned(), case }, rest))
    }
}

/// Splits at the first slash that no backslash escapes.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    text.split_once(|character| {
        let is_end = character == '/' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_end
    })
}

/// Fills in groups as Java does: `$1_x` is group 1 and then `_x`. A reference to no group stays as it is.
fn expand(replacement: &str, groups: &Captures<'_>) -> String {
    let mut name = String::new();
    let mut characters = replacement.chars();
    while let Some(character) = characters.next() {
        if character == '\\' {
            name.extend(characters.next());
        } else if character == '$'
            && let Some((group, rest)) = reference(characters.as_str(), groups)
        {
            name.push_str(group);
            characters = rest.chars();
        } else {
            name.push(character);
        }
    }
    name
}

/// The group that the text after a `$` names, and the rest of the text.
fn reference<'g, 't>(text: &'t str, groups: &Captures<'g>) -> Option<(&'g str, &'t str)> {
    if let Some(named) = text.strip_prefix('{') {
        let (name, rest) = named.split_once('}')?;
        return Some((groups.name(name)?.as_str(), rest));
    }
    (1..=text.bytes().take(3).take_while(u8::is_ascii_digit).count()).rev().find_map(|digits| {
        let (number, rest) = text.split_at_checked(digits)?;
        let number = number.parse().ok().filter(|number| *number < groups.len())?;
        Some((groups.get(number).map_or("", |group| group.as_str()), rest))
    })
}
