//! Reads the address from the settings and their files, again for every new connection.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use super::address::Address;
use super::parameters::Parameters;
use crate::files;

pub struct DatabaseSettings<'a> {
    pub string: ConnectionString,
    /// Its password wins over any other.
    pub password_file: Option<&'a Path>,
    pub ca_file: Option<&'a Path>,
    /// Looks up `HOME` and the `PG…` variables.
    pub env: &'a dyn Fn(&str) -> Option<String>,
}

/// A URL, or pairs of the form `key=value`.
#[derive(Clone)]
pub enum ConnectionString {
    Text(String),
    File(PathBuf),
}

/// All that the user has given, at one moment.
pub(super) struct GivenSettings<'a> {
    pub(super) string: &'a Parameters,
    pub(super) variables: &'a Parameters,
    pub(super) password: Option<&'a str>,
    pub(super) ca_file: Option<&'a Path>,
    home: Option<&'a Path>,
}

impl GivenSettings<'_> {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.string.get(name).or(self.variables.get(name))
    }

    /// Returns the file that the parameter names, or else libpq's default in the home directory if that exists.
    pub(super) fn file(&self, name: &str, in_home: &str) -> Option<PathBuf> {
        let default = || Some(self.home?.join(in_home)).filter(|path| path.exists());
        self.get(name).map(PathBuf::from).or_else(default)
    }
}

/// What does not change while the process runs.
struct Fixed {
    string: ConnectionString,
    password_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
    variables: Parameters,
    home: Option<PathBuf>,
}

impl Fixed {
    fn read(&self) -> Result<Arc<Address>, String> {
        let string = match &self.string {
            ConnectionString::Text(text) => Parameters::parse(text)?,
            ConnectionString::File(path) => {
                Parameters::parse(&files::line(path).map_err(|why| format!("cluster.database_file: {why}"))?)?
            }
        };
        let password = self.password_file.as_deref().map(files::line).transpose();
        let password = password.map_err(|why| format!("cluster.database_password_file: {why}"))?;
        let given = GivenSettings {
            string: &string,
            variables: &self.variables,
            password: password.as_deref(),
            ca_file: self.ca_file.as_deref(),
            home: self.home.as_deref(),
        };
        Address::new(&given).map(Arc::new)
    }
}

pub(super) struct SettingsSource {
    fixed: Fixed,
    last: Mutex<Arc<Address>>,
    /// A sentence for each variable that has no effect.
    pub(super) ignored: Vec<String>,
}

impl SettingsSource {
    pub(super) fn new(settings: &DatabaseSettings<'_>) -> Result<Self, String> {
        let (variables, ignored) = Parameters::of_variables(settings.env);
        let fixed = Fixed {
            string: settings.string.clone(),
            password_file: settings.password_file.map(Path::to_owned),
            ca_file: settings.ca_file.map(Path::to_owned),
            variables,
            home: (settings.env)("HOME").map(PathBuf::from),
        };
        let address = fixed.read()?;
        if fixed.ca_file.is_some() {
            address.tls.config()?;
        }
        Ok(Self { fixed, last: Mutex::new(address), ignored })
    }

    pub(super) fn last(&self) -> Arc<Address> {
        Arc::clone(&self.last.lock())
    }

    /// A file that is half written or gone must not lock a broker out, so this falls back on what was read last.
    /// [`fingerprint`](Self::fingerprint) reports such a file.
    pub(super) fn current(&self) -> Arc<Address> {
        self.reload().unwrap_or_else(|_| self.last())
    }

    fn reload(&self) -> Result<Arc<Address>, String> {
        let address = self.fixed.read()?;
        *self.last.lock() = Arc::clone(&address);
        Ok(address)
    }

    /// Returns a number that changes with any file that a new connection reads.
    pub(super) fn fingerprint(&self) -> Result<u64, String> {
        let address = self.reload()?;
        let string_file = if let ConnectionString::File(path) = &self.fixed.string { Some(path) } else { None };
        let secrets = string_file.into_iter().chain(&self.fixed.password_file).chain(&address.passfile);
        Ok(files::fingerprint(secrets.map(PathBuf::as_path).chain(address.tls.files())))
    }
}
