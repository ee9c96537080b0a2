//! The flags of `oncelog import`, whose work is in `oncelog_tools`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgAction, Args};

use oncelog_config::{Config, HostPort};
use oncelog_tools::import::{ImportSelection, Importer, OptionalImport};

use crate::broker::block_on;
use crate::{Credentials, values};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Import {
    /// The data directory, which must be empty or hold an unfinished import [default: data_dir]
    #[arg(value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// The bootstrap servers of the source Kafka cluster
    #[arg(long, value_name = "HOST:PORT,…", required = true, value_delimiter = ',')]
    #[arg(action = ArgAction::Set, value_parser = values::bootstrap)]
    from: Vec<HostPort>,
    #[command(flatten)]
    selection: Selection,
    /// Keep copying new records until interrupted; run the command again without this flag to finish the import
    #[arg(long)]
    follow: bool,
    /// Finish even if clients still use the source; only for a rehearsal, because transactions may be copied in part
    #[arg(long, conflicts_with = "follow")]
    even_active: bool,
    /// Compare every copied record with the source at the end; if the import is already finished, only compare
    #[arg(long, conflicts_with = "follow")]
    verify: bool,
    /// Give up when the source has not responded for N seconds; with --follow, the import never gives up
    #[arg(long = "timeout-s", alias = "timeout", value_name = "N", default_value = "30", value_parser = values::seconds)]
    timeout: Duration,
    #[command(flatten)]
    credentials: Credentials,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(next_help_heading = "Selection (a * in a pattern stands for any text; each flag may be repeated)")]
struct Selection {
    /// Copy these topics [default: all]
    #[arg(long = "topic", value_name = "PATTERN")]
    topics: Vec<String>,
    /// Leave these topics out
    #[arg(long = "exclude-topic", value_name = "PATTERN")]
    excluded: Vec<String>,
    /// Copy the offsets of these groups [default: all]
    #[arg(long = "group", value_name = "PATTERN")]
    groups: Vec<String>,
    /// Copy these transactional ids [default: all]
    #[arg(long = "transactional-id", value_name = "PATTERN")]
    transactional_ids: Vec<String>,
    /// Do not copy ACLs or quotas; reading them needs a cluster permission on the source
    #[arg(long = "without", value_name = "WHAT", value_delimiter = ',', value_parser = optional_state())]
    without: Vec<OptionalImport>,
}

fn optional_state() -> impl TypedValueParser<Value = OptionalImport> {
    PossibleValuesParser::new(["acls", "quotas"])
        .map(|name| if name == "acls" { OptionalImport::Acls } else { OptionalImport::Quotas })
}

impl Import {
    /// Returns the report.
    pub(crate) fn run(&self, config: &Config, root: &Path) -> Result<String, String> {
        let Self { follow, even_active, verify, timeout, .. } = *self;
        let Selection { topics, excluded, groups, transactional_ids, without } = self.selection.clone();
        let selection = ImportSelection { topics, excluded, groups, transactional_ids, without };
        let source = self.credentials.bootstrap(&self.from)?;
        block_on(Importer { source, selection, follow, even_active, verify, timeout }.run(config, root))?
    }
}
