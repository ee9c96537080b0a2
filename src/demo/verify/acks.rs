//! Stores the acknowledged commits in a local file. Stored in the broker, they would be lost together with the records.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::FlockOperation;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use oncelog_config::HostPort;
use oncelog_engine::SortedMap;

use super::checker::{PARTS, Series};

/// All commits that one cluster has acknowledged. The field names are the format of the state file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Acks {
    /// `None` until the first connection.
    pub(super) cluster_id: Option<String>,
    /// A random name that distinguishes these transactions from those of other state files.
    pub(super) name: String,
    /// The number of series started so far.
    begun: u64,
    /// The number of transactions in series that retention has deleted.
    pub(super) gone: u64,
    pub(super) series: SortedMap<String, Series>,
}

impl Acks {
    fn new() -> Self {
        let name: String = Uuid::new_v4().simple().to_string().chars().take(8).collect();
        Self { cluster_id: None, name, begun: 0, gone: 0, series: SortedMap::new() }
    }

    /// Returns an unused series name.
    pub(super) fn name_series(&mut self) -> String {
        self.begun = self.begun.saturating_add(1);
        format!("{}-{}", self.name, self.begun)
    }

    pub(super) fn answered(&self) -> u64 {
        self.series.values().fold(self.gone, |sum, series| sum.saturating_add(series.answered))
    }

    /// Drops the series whose records are all below these log start offsets.
    pub(super) fn forget(&mut self, starts: &[i64; PARTS]) {
        let gone = &mut self.gone;
        self.series.retain(|_, series| {
            let is_gone = series.is_gone(starts);
            *gone = gone.saturating_add(if is_gone { series.answered } else { 0 });
            !is_gone
        });
    }
}

/// The state file. It stays locked, because two runs would overwrite each other's acknowledgments.
pub(super) struct StateFile {
    path: PathBuf,
    file: File,
    /// The current contents of the file.
    saved: Option<Acks>,
}

impl StateFile {
    /// Opens the file, and creates it if it is missing.
    pub(super) fn open(path: &Path) -> Result<(Self, Acks), String> {
        let failed = |error: io::Error| {
            let why = if error.kind() == io::ErrorKind::WouldBlock {
                "another run uses it".to_owned()
            } else {
                error.to_string()
            };
            format!("{} cannot be used: {why}; --state FILE names another one", path.display())
        };
        let mut file = Self::lock(path).map_err(failed)?;
        let mut text = String::new();
        file.read_to_string(&mut text).map_err(failed)?;
        let saved = if text.is_empty() { None } else { Some(text) };
        let saved: Option<Acks> = saved
            .map(|text| serde_json::from_str(&text))
            .transpose()
            .map_err(|error| format!("{} is not a valid state file: {error}", path.display()))?;
        let acks = saved.clone().unwrap_or_else(Acks::new);
        Ok((Self { path: path.to_path_buf(), file, saved }, acks))
    }

    fn lock(path: &Path) -> io::Result<File> {
        if let Some(parent) = path.parent() {
            std::fs::create_dir_all(parent)?;
        }
        loop {
            let file = File::options().create(true).truncate(false).read(true).write(true).open(path)?;
            rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive)?;
            // Another run may have replaced the file since it was opened.
            if file.metadata()?.ino() == std::fs::metadata(path)?.ino() {
                return Ok(file);
            }
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the state if it has changed. The file is replaced by a rename, so that it is always complete.
    pub(super) fn save(&mut self, acks: &Acks) -> io::Result<()> {
        if self.saved.as_ref() == Some(acks) {
            return Ok(());
        }
        let new = self.path.with_extension("new");
        let mut file = File::create(&new)?;
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive)?;
        file.write_all(&serde_json::to_vec_pretty(acks)?)?;
        #[expect(clippy::disallowed_methods, reason = "the user's file, not the broker's")]
        std::fs::rename(&new, &self.path)?;
        self.saved = Some(acks.clone());
        // This unlocks the old file, which can no longer be opened.
        drop(std::mem::replace(&mut self.file, file));
        Ok(())
    }
}

/// Returns the default state file for the broker at this address. Fails if the user has no state directory.
pub(super) fn default_path(at: Option<&HostPort>) -> Result<PathBuf, String> {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    // In the oncelog image, the home directory is the data directory, so the file would be lost together with the data.
    let home = set("HOME").filter(|home| !home.join("meta.db").exists());
    let state = set("XDG_STATE_HOME").or_else(|| home.map(|home| home.join(".local/state")));
    let state = state.ok_or("there is no default directory for the state file: name a file with --state FILE")?;
    let at = at.map(ToString::to_string).unwrap_or_default();
    let at: String = at.chars().map(|c| if c.is_alphanumeric() || c == '.' { c } else { '-' }).collect();
    Ok(state.join("oncelog").join(format!("verify-{at}.json")))
}
