//! Flags of `oncelog dev-certs`.

use clap::Args;

use crate::config::certificate_host;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct DevCerts {
    /// A host name or IP address to include besides localhost and the advertised hosts; may be repeated
    #[arg(long = "host", value_name = "NAME", value_delimiter = ',', value_parser = certificate_host)]
    pub hosts: Vec<String>,
}
