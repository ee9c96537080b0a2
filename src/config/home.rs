//! A leading `~` in a path. A shell expands it, but a file, a unit or `--flag=~/x` does not.

use std::path::{Path, PathBuf};

use figment::value::Value;

use super::Environment;
use super::accepts::Accepts;
use super::sources::Entry;
use super::syntax::Syntax;
use super::table::find;

impl Environment {
    /// Replaces `~` by the home directory. A directory that is named `~` is kept, because it may hold a broker's data.
    pub fn expand(&self, path: &Path) -> PathBuf {
        let home = self.vars.get("HOME").filter(|home| !home.is_empty() && !self.dir.join("~").is_dir());
        match (home, path.strip_prefix("~")) {
            (Some(home), Ok(rest)) => Path::new(home).join(rest).components().collect(),
            _ => path.to_owned(),
        }
    }
}

/// Expands the settings that are paths, and warns about those that keep their `~`.
pub(super) fn expand_all(entries: &mut [Entry], environment: &Environment, notes: &mut Vec<String>) {
    for Entry { key, value, .. } in entries {
        let accepts = find(key).map(|setting| setting.accepts);
        let is_path =
            matches!(accepts, Some(Accepts::Directory | Accepts::Parsed(Syntax::File | Syntax::Store | Syntax::Jwks)));
        let Some(path) = value.as_str().map(Path::new).filter(|path| is_path && path.starts_with("~")) else {
            continue;
        };
        let expanded = environment.expand(path);
        if expanded == path {
            let why = "HOME is not set or such a directory exists";
            notes.push(format!("{key} is in the directory named ~ in the working directory, because {why}"));
        }
        *value = Value::from(expanded.to_string_lossy().into_owned());
    }
}
