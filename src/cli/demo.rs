//! The flags of `oncelog demo`, whose work is in `oncelog_demo`.

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use oncelog_demo::{DemoError, DemoMode};

use crate::broker::run_to_end;
use crate::servers::Servers;
use crate::{Credentials, values};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Demo {
    #[command(flatten)]
    pub servers: Servers,
    /// Stop after N seconds (default: run until interrupted)
    #[arg(long = "seconds", alias = "for", value_name = "N", allow_hyphen_values = true, value_parser = values::seconds)]
    pub length: Option<Duration>,
    /// Instead of the demo, check that no acknowledged transaction is lost, partial or duplicated; exit 0 if none is
    #[arg(long)]
    pub verify: bool,
    /// Record acknowledged transactions in FILE, so that the next run checks them too
    #[arg(long, value_name = "FILE", requires = "verify")]
    pub state: Option<PathBuf>,
    #[command(flatten)]
    pub credentials: Credentials,
}

impl Demo {
    pub(crate) fn run(&self, out: &mut (dyn Write + Send)) -> Result<(), DemoError> {
        let addresses = self.servers.addresses().map_err(DemoError::Flags)?;
        let bootstrap = self.credentials.bootstrap(&addresses).map_err(DemoError::Flags)?;
        let mode = if self.verify { DemoMode::Verify { state: self.state.clone() } } else { DemoMode::Load };
        run_to_end(oncelog_demo::run(mode, bootstrap, self.length, out).as_mut())?
    }
}
