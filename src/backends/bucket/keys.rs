//! Keys that come from files, which are read again for every call.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use parking_lot::Mutex;

use crate::files;

pub(super) const ID: &str = "AWS_ACCESS_KEY_ID";
pub(super) const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
pub(super) const TOKEN: &str = "AWS_SESSION_TOKEN";

pub(super) enum KeyFiles {
    /// Amazon's credentials file, or lines of the form `AWS_ACCESS_KEY_ID=…`.
    Shared { path: PathBuf, profile: String },
    /// A file for each value, as a mounted Secret has.
    Apart { id: PathBuf, secret: PathBuf, token: Option<Token> },
}

pub(super) enum Token {
    File(PathBuf),
    Variable(String),
}

impl KeyFiles {
    fn read(&self) -> Result<AwsCredential, String> {
        let keys = match self {
            Self::Shared { path, profile } => read_shared(path, profile)?,
            Self::Apart { id, secret, token } => {
                let line = |path: &Path| files::line(path).map(|line| line.trim().to_owned());
                // A Secret's files are replaced at once, which may happen between two reads.
                let before = line(id)?;
                let secret_key = line(secret)?;
                let token = match token {
                    Some(Token::File(path)) => Some(line(path)?),
                    Some(Token::Variable(token)) => Some(token.clone()),
                    None => None,
                };
                if line(id)? != before {
                    return Err(format!("{} is being replaced", id.display()));
                }
                AwsCredential { key_id: before, secret_key, token }
            }
        };
        let values = [(ID, Some(&keys.key_id)), (SECRET, Some(&keys.secret_key)), (TOKEN, keys.token.as_ref())];
        for (name, value) in values {
            value.map_or(Ok(()), |value| check_key(name, value))?;
        }
        Ok(keys)
    }
}

/// The library panics on a key that does not fit into a header.
pub(super) fn check_key(name: &str, value: &str) -> Result<(), String> {
    if value.chars().all(|c| c.is_ascii_graphic()) {
        Ok(())
    } else {
        Err(format!("{name} has a space, a line break or a character outside ASCII"))
    }
}

fn read_shared(path: &Path, profile: &str) -> Result<AwsCredential, String> {
    let text = files::text(path)?;
    let value = |name| value_in(&text, profile, name).map(str::to_owned);
    let required =
        |name| value(name).ok_or_else(|| format!("{} has no {name} for the profile {profile}", path.display()));
    Ok(AwsCredential { key_id: required(ID)?, secret_key: required(SECRET)?, token: value(TOKEN) })
}

/// The lines before the first section belong to every profile.
fn value_in<'a>(text: &'a str, profile: &str, name: &str) -> Option<&'a str> {
    let mut is_own = true;
    let mut found = None;
    for line in text.lines().map(str::trim) {
        if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_own = section.trim_start_matches("profile ").trim() == profile;
        } else if let Some((key, value)) = line.trim_start_matches("export ").split_once('=')
            && is_own
            && key.trim().eq_ignore_ascii_case(name)
        {
            found = Some(value.trim().trim_matches(['"', '\'']));
        }
    }
    found.filter(|value| !value.is_empty())
}

/// The library signs with the keys that were read last.
pub(super) struct RenewedKeys {
    files: KeyFiles,
    last: Mutex<Arc<AwsCredential>>,
}

impl RenewedKeys {
    pub(super) fn new(files: KeyFiles) -> Result<Self, String> {
        let last = Mutex::new(Arc::new(files.read()?));
        Ok(Self { files, last })
    }

    /// Returns a number that changes with the keys. After an error the earlier keys stay in use.
    pub(super) fn reload(&self) -> Result<u64, String> {
        let keys = self.files.read()?;
        let mut hasher = DefaultHasher::new();
        (&keys.key_id, &keys.secret_key, &keys.token).hash(&mut hasher);
        *self.last.lock() = Arc::new(keys);
        Ok(hasher.finish())
    }
}

impl CredentialProvider for RenewedKeys {
    type Credential = AwsCredential;

    fn get_credential<'this: 'call, 'call>(&'this self) -> BoxFuture<'call, object_store::Result<Arc<AwsCredential>>> {
        Box::pin(std::future::ready(Ok(Arc::clone(&self.last.lock()))))
    }
}

impl fmt::Debug for RenewedKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RenewedKeys")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_found_in_the_files_that_people_have() {
        for (text, id) in [
            ("[default]\naws_access_key_id = a\n[other] # a comment\naws_access_key_id = b", Some("a")),
            ("[other]\r\naws_access_key_id=b\r\n[profile default]\r\naws_access_key_id=a\r\n", Some("a")),
            ("# AWS_ACCESS_KEY_ID=b\nexport AWS_ACCESS_KEY_ID=\"a=\"", Some("a=")),
            ("[other]\naws_access_key_id = b", None),
            ("AWS_ACCESS_KEY_ID=", None),
        ] {
            assert_eq!(value_in(text, "default", ID), id, "{text}");
        }
    }
}
