//! The token with which `oncelog` commands use the admin port of a secured broker on the same machine. A user who can
//! read the token can also read the records and credentials beside it. Each startup generates a new token, so a copied
//! token is invalid after a restart.

use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use oncelog_config::{Config, Secret};
use oncelog_store::names::LOCAL_TOKEN;

const ONLY_OWNER: u32 = 0o600;

/// Call this while the data directory is locked. A broker must start on a full disk, so a failure is only logged.
pub(super) fn generate(config: &Config) -> Option<Secret> {
    if !config.admin_needs_credentials() {
        return None;
    }
    let token: String = oncelog_auth::random::<32>().iter().map(|byte| format!("{byte:02x}")).collect();
    let path = config.data_dir.join(LOCAL_TOKEN);
    if let Err(error) = write(&path, &token) {
        tracing::warn!(%error, "{} cannot be written, so commands need credentials for the admin port", path.display());
        return None;
    }
    Some(Secret::new(token))
}

/// Overwrites the earlier token in place, which needs no free space.
fn write(path: &Path, token: &str) -> io::Result<()> {
    let mut file = File::options().create(true).truncate(false).write(true).mode(ONLY_OWNER).open(path)?;
    // A copy of the directory may have a wider mode, and Kubernetes opens a volume to its group at each mount.
    if file.metadata()?.permissions().mode() & 0o777 != ONLY_OWNER {
        file.set_permissions(Permissions::from_mode(ONLY_OWNER))?;
    }
    file.write_all(token.as_bytes())?;
    file.set_len(token.len() as u64)
}
