//! Flags of `oncelog verify`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub struct Verify {
    /// A stopped broker's data directory, a backup or a copy (default: data_dir)
    #[arg(value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// If nothing is damaged, allow a broker to start on a file-by-file copy that it would otherwise refuse
    #[arg(long)]
    pub accept_copy: bool,
    /// Accept the copy even if it is damaged
    #[arg(long, requires = "accept_copy")]
    pub even_damaged: bool,
    /// Print the findings as JSON
    #[arg(long)]
    pub json: bool,
}
