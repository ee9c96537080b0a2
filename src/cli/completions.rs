//! `oncelog completions`: a script for the user's shell.

use clap::Args;
use clap_complete::{Shell, generate};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Completions {
    /// The shell to generate the script for
    #[arg(value_name = "SHELL")]
    pub shell: Shell,
}

impl Completions {
    pub(crate) fn script(&self) -> Vec<u8> {
        let mut script = Vec::new();
        generate(self.shell, &mut super::grammar(), "oncelog", &mut script);
        script
    }
}
