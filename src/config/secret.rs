//! Passwords and tokens, in a type that cannot be printed by accident.

use std::fmt;
use std::path::Path;

/// What is printed in place of a secret.
pub(super) const HIDDEN: &str = "[hidden]";
/// Editors and shells on Windows put it at the start of a text.
pub(super) const BYTE_ORDER_MARK: char = '\u{feff}';

/// A password or a token. `==` does not take constant time, so it must not check what a client sent.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Strips the byte order mark and the line ending, and keeps spaces. The error is a predicate such as "is empty".
    pub fn from_line(text: &str) -> Result<Self, &'static str> {
        match text.trim_start_matches(BYTE_ORDER_MARK).trim_end_matches(['\r', '\n']) {
            "" => Err("is empty"),
            line if line.contains(['\r', '\n', '\0']) => Err("is not one line of text"),
            line => Ok(Self::new(line)),
        }
    }

    /// Reads a file of one line. An error never quotes the content.
    pub fn from_file(path: &Path) -> Result<Self, String> {
        let shown = path.display();
        let text = std::fs::read_to_string(path).map_err(|error| format!("{shown} cannot be read: {error}"))?;
        Self::from_line(&text).map_err(|why| format!("{shown} {why}"))
    }

    /// Whether it can be sent as a bearer token.
    pub fn is_token(&self) -> bool {
        !self.0.is_empty() && self.0.bytes().all(|byte| byte.is_ascii_graphic())
    }

    /// Refuses a placeholder for a variable, which anybody who has seen the settings could send. Adds a note if the
    /// text is probably not what its author meant. `what` names the secret.
    pub(super) fn check(&self, what: &str, notes: &mut Vec<String>) -> Result<(), String> {
        let text = self.0.as_str();
        let is_name = |name: &str| {
            name.len() > 3 && name.bytes().all(|it| it.is_ascii_uppercase() || it.is_ascii_digit() || it == b'_')
        };
        let has_between = |open, close| text.split_once(open).is_some_and(|(_, rest)| rest.contains(close));
        // Kubernetes leaves `$(NAME)` as it is if the variable is not set.
        let is_variable = text.strip_prefix('$').is_some_and(|name| is_name(name.trim_matches(['(', ')'])));
        if has_between("${", "}") || has_between("{{", "}}") || is_variable {
            return Err(format!(
                "{what} looks like a placeholder for a variable, which is not expanded: write the secret itself, or \
                 name a file that holds it"
            ));
        }
        if text.trim() != text {
            notes.push(format!("{what} begins or ends with a space, which is part of it"));
        } else if text.len() > 2 && ['"', '\''].iter().any(|quote| text.starts_with(*quote) && text.ends_with(*quote)) {
            notes.push(format!("{what} is in quotes, which are part of it"));
        }
        Ok(())
    }

    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}
