//! Flags of `oncelog dev-certs`.

use clap::Args;

use crate::config::certificate_host;

/// What the server certificate names.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct DevCerts {
    /// A name or IP address of the broker, beside localhost and what it advertises; may be repeated
    #[arg(long = "host", value_name = "NAME", value_delimiter = ',', value_parser = certificate_host)]
    pub hosts: Vec<String>,
}
