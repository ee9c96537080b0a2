//! Users that the configuration declares. An error names the position of an item, because its text may be a password.

use std::path::{Path, PathBuf};

use figment::value::Value;

use oncelog_engine::SortedSet;

use super::secret::{BYTE_ORDER_MARK, HIDDEN};
use super::{Environment, Secret};

/// A user that can authenticate as soon as clients are served.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredUser {
    /// The name, without `User:`.
    pub name: String,
    pub password: Secret,
}

enum Password {
    Given(Secret),
    In(PathBuf),
}

type RawUser = (String, Password);

/// The setting `users` without its passwords.
pub(super) fn show(value: &Value) -> Result<String, String> {
    Ok(read(value)?.iter().map(|(name, _)| format!("{name}:{HIDDEN}")).collect::<Vec<_>>().join(","))
}

/// The users of `users` and `users_file`.
pub(super) fn load(
    value: &Value,
    file: Option<&Path>,
    environment: &Environment,
    notes: &mut Vec<String>,
) -> Result<Vec<DeclaredUser>, String> {
    let mut written = read(value)?;
    let dir = &environment.dir;
    if let Some(file) = file {
        written.extend(from_path(dir, file).map_err(|why| format!("users_file = {}: {why}", file.display()))?);
    }
    let mut names = SortedSet::new();
    let user = |(name, password): RawUser| {
        if !names.insert(name.clone()) {
            return Err(format!("the user {name:?} is declared twice: name it once in users or in users_file"));
        }
        let password = match password {
            Password::Given(password) => password,
            Password::In(path) => Secret::from_file(&dir.join(environment.expand(&path)))
                .map_err(|why| format!("the password of {name:?}: {why}"))?,
        };
        password.check(&format!("the password of the user {name:?}"), notes)?;
        Ok(DeclaredUser { name, password })
    };
    written.into_iter().map(user).collect()
}

fn read(value: &Value) -> Result<Vec<RawUser>, String> {
    let numbered = |(item, n): (Result<RawUser, &str>, usize)| item.map_err(|why| format!("item {n} {why}"));
    match (value.as_str(), value.as_array()) {
        (Some(text), _) if text.starts_with('[') => Err("it is text, which takes no brackets or quotes".to_owned()),
        (Some(text), _) => {
            // With a line for each user, a password may have commas.
            let items = text.split(if text.contains('\n') { '\n' } else { ',' }).map(str::trim);
            items.filter(|item| !item.is_empty()).map(pair).zip(1..).map(numbered).collect()
        }
        (None, Some(items)) => {
            items.iter().map(|item| item.as_str().map_or_else(|| table(item), pair)).zip(1..).map(numbered).collect()
        }
        (None, None) => Err("it is neither text nor a list".to_owned()),
    }
}

fn pair(item: &str) -> Result<RawUser, &'static str> {
    let (name, password) = item.split_once(':').ok_or("has no colon between name and password")?;
    if name == "User" {
        return Err("begins with User:, which is not part of a user's name");
    }
    named(name.trim(), given(password)?)
}

fn table(item: &Value) -> Result<RawUser, &'static str> {
    let table = item.as_dict().ok_or("is neither text nor a table")?;
    let field = |key: &str| table.get(key).and_then(Value::as_str);
    match (field("name"), field("password"), field("password_file"), table.len()) {
        (Some(name), Some(password), None, 2) => named(name, given(password)?),
        (Some(name), None, Some(path), 2) => named(name, Password::In(path.into())),
        _ => Err("must have two texts, name and either password or password_file"),
    }
}

fn given(password: &str) -> Result<Password, &'static str> {
    Secret::from_line(password).map(Password::Given).map_err(|_| "has an empty password, or one of several lines")
}

fn named(name: &str, password: Password) -> Result<RawUser, &'static str> {
    if name.is_empty() || name.contains(char::is_control) {
        return Err("has an empty name, or one with control characters");
    }
    Ok((name.to_owned(), password))
}

/// Reads `NAME:PASSWORD` lines, or a directory with one file for each user, as Kubernetes mounts a secret.
fn from_path(dir: &Path, path: &Path) -> Result<Vec<RawUser>, String> {
    let unreadable = |error: std::io::Error| format!("it cannot be read: {error}");
    let full_path = dir.join(path);
    if !full_path.is_dir() {
        let text = super::encoding::read(&full_path).map_err(unreadable)?;
        let lines = text.lines().map(|line| line.trim_start_matches(BYTE_ORDER_MARK).trim_start()).zip(1_usize..);
        let lines = lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        return lines.map(|(line, n)| pair(line).map_err(|why| format!("line {n} {why}"))).collect();
    }
    let mut names = SortedSet::new();
    for entry in std::fs::read_dir(full_path).map_err(unreadable)? {
        names.insert(entry.map_err(unreadable)?.file_name().to_string_lossy().into_owned());
    }
    let user = |name: &String| named(name, Password::In(path.join(name))).map_err(|why| format!("a file {why}"));
    names.iter().filter(|name| !name.starts_with('.')).map(user).collect()
}
