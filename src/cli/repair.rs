//! Flags of `oncelog repair`.

use std::path::PathBuf;

use clap::Args;

use crate::engine::Offset;

#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub struct Repair {
    /// A stopped broker's data directory (default: data_dir)
    #[arg(value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Put back the damaged or missing batches that this backup has
    #[arg(long, value_name = "BACKUP")]
    pub from: Option<PathBuf>,
    /// Replace the batches that nobody has by a gap; their records are lost, and all later offsets stay
    #[arg(long)]
    pub give_up: bool,
    /// Count this transaction as committed, if its marker is lost and nothing tells its outcome; may be repeated
    #[arg(long, value_name = "PARTITION:OFFSET", value_parser = transaction, requires = "give_up")]
    pub commit: Vec<(String, Offset)>,
    /// Count such a transaction as aborted; may be repeated
    #[arg(long, value_name = "PARTITION:OFFSET", value_parser = transaction, requires = "give_up")]
    pub abort: Vec<(String, Offset)>,
    /// Leave such a transaction open, because it has not ended yet; may be repeated
    #[arg(long, value_name = "PARTITION:OFFSET", value_parser = transaction, requires = "give_up")]
    pub open: Vec<(String, Offset)>,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
}

fn transaction(text: &str) -> Result<(String, Offset), String> {
    let parsed = text.rsplit_once(':').and_then(|(dir, offset)| Some((dir.to_owned(), offset.parse().ok()?)));
    parsed
        .ok_or_else(|| "expected a partition and an offset as the plan prints them, such as payments-0:120".to_owned())
}
