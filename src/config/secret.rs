//! Passwords and tokens, in a type that cannot be printed by accident.

use std::fmt;
use std::path::Path;

/// What is printed in place of a secret.
pub(super) const HIDDEN: &str = "[hidden]";
/// Editors and shells on Windows put it at the start of a text.
pub(super) const BYTE_ORDER_MARK: char = '\u{feff}';

/// Hides the user, the password and the query of each URL in a text for people. A URL can be pasted into any setting or
/// flag, so this is applied to all that is printed about them. The example `USER:PASSWORD` of a message stays.
pub fn hide_url_secrets(text: &str) -> String {
    let hide = |word: &str| {
        let (scheme, rest) = match word.find("://") {
            Some(at) => word.split_at(at + "://".len()),
            None if lacks_only_scheme(word) => word.split_at(word.len() - word.trim_start_matches(['"', '\'']).len()),
            None => return word.to_owned(),
        };
        let (user, place) = match rest.rsplit_once('@') {
            // The `@` may be in the query, whose end would then pass for the host.
            Some((user, _)) if user.contains('?') => return format!("{scheme}{HIDDEN}{}", punctuation(rest)),
            Some(("USER:PASSWORD", _)) | None => (String::new(), rest),
            Some((_, place)) => (format!("{HIDDEN}@"), place),
        };
        match place.split_once('?') {
            Some((page, query)) => format!("{scheme}{user}{page}?{HIDDEN}{}", punctuation(query)),
            None => format!("{scheme}{user}{place}"),
        }
    };
    text.split_inclusive(char::is_whitespace).map(hide).collect()
}

/// Whether it is like `team:secret@host` or `host/keys?key=secret`. A principal such as `User:ann@example.com` is not.
fn lacks_only_scheme(word: &str) -> bool {
    let is_login = |user: &str| user.contains(':') && !user.contains("User:") && !user.contains(HIDDEN);
    let has_query = word.split_once('?').is_some_and(|(page, query)| page.contains('/') && query.contains('='));
    has_query || word.rsplit_once('@').is_some_and(|(user, _)| is_login(user))
}

/// Returns the end of a word that belongs to the sentence around it.
fn punctuation(word: &str) -> &str {
    let kept = word.trim_end_matches(|c: char| c.is_whitespace() || "\"',:;)".contains(c));
    word.strip_prefix(kept).unwrap_or_default()
}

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
                 choose another secret if this is it"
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

#[cfg(test)]
mod tests {
    #[test]
    fn a_url_keeps_only_its_place() {
        for (text, shown) in [
            ("http://c:4318/v1 and User:a@b?", "http://c:4318/v1 and User:a@b?"),
            ("is \"https://a:p@/s@c/x?k=v\": write", "is \"https://[hidden]@c/x?[hidden]\": write"),
            ("http://c?k=a@b, file:///x?k", "http://[hidden], file:///x?[hidden]"),
            (
                "is 'a:p@c:1' or c/x?k=v, not a@b:[hidden],c@d",
                "is '[hidden]@c:1' or c/x?[hidden], not a@b:[hidden],c@d",
            ),
            ("such as postgres://USER:PASSWORD@HOST", "such as postgres://USER:PASSWORD@HOST"),
        ] {
            assert_eq!(super::hide_url_secrets(text), shown);
            assert_eq!(super::hide_url_secrets(shown), shown);
        }
    }
}
