//! `oncelog dev-certs` creates certificates for tests.

use clap::Args;

use oncelog_auth::dev_certs::{ensure, hosts};
use oncelog_config::{CERTS_DIR, Config, certificate_host};
use oncelog_store::os_disk::create_private_dir;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct DevCerts {
    /// A host name or IP address to include besides localhost and the advertised hosts; may be repeated
    #[arg(long = "host", value_name = "NAME", value_delimiter = ',', value_parser = certificate_host)]
    pub hosts: Vec<String>,
}

/// Returns the text to print.
pub(crate) fn run(config: &Config, more_hosts: &[String]) -> Result<String, String> {
    create_private_dir(&config.data_dir).map_err(|error| format!("{}: {error}", config.data_dir.display()))?;
    let written = ensure(&config.data_dir, &[more_hosts, &hosts(config)].concat())?;
    let done =
        if written.is_empty() { "everything is kept".to_owned() } else { format!("wrote {}", written.join(", ")) };
    Ok(format!(
        "{}: {done}\nThe broker uses them with tls.dev_certs = true and listeners.external.protocol = \"SSL\" or \"SASL_SSL\".\n\
         Clients trust ca.crt. With client.crt and client.key they are User:CN=client.\n",
        config.data_dir.join(CERTS_DIR).display()
    ))
}
