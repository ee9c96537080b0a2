//! The settings that the members of a cluster compare, and the strictness of ACLs that the cluster remembers.

use oncelog_engine::SortedMap;
use oncelog_engine::fields::{self, RowReader};
use oncelog_store::StoreError;
use oncelog_store::names::{ACLS_ENFORCED, ACLS_STRICT};

use crate::journal::format::{Entry, decode_list};
use crate::journal::writer::LeaderWriter;
use crate::state::replicated_state::ReplicatedState;

/// The keys of the values that decide what a principal may do.
const AUTHORIZATION: &str = "acl.";

/// How strictly a broker enforces ACLs, from the least to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum AclStrictness {
    #[default]
    Off,
    /// Everyone may use a resource that has no ACL.
    AllowsUnlisted,
    Strict,
}

/// What a broker publishes of its configuration. It holds no secret, and no name of a user.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PublishedSettings {
    pub strictness: AclStrictness,
    pub transaction_version: i16,
    /// Short texts for an operator, by the setting's key. Two are equal only if the settings are.
    pub values: SortedMap<String, String>,
    pub logins: Vec<LoginMethod>,
}

/// One way in which a client gets a principal on one port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginMethod {
    /// The name of a listener, or [`LoginMethod::ADMIN_PORT`].
    pub port: String,
    /// A SASL mechanism, [`LoginMethod::CERTIFICATE`] or [`LoginMethod::ANONYMOUS`].
    pub credential: String,
    /// A digest of the settings by which that credential is verified and becomes a name.
    pub terms: String,
    pub needs_certificate: bool,
}

impl LoginMethod {
    /// No listener can have this name.
    pub const ADMIN_PORT: &str = "(admin)";
    pub const CERTIFICATE: &str = "certificate";
    pub const ANONYMOUS: &str = "anonymous";

    /// Whether a client that has passed `other` would pass this too.
    fn admits(&self, other: &Self) -> bool {
        self.credential == other.credential
            && self.terms == other.terms
            && (other.needs_certificate || !self.needs_certificate)
    }
}

impl AclStrictness {
    const ALL: [Self; 3] = [Self::Off, Self::AllowsUnlisted, Self::Strict];
    /// The empty directories that mark a cluster as at least this strict. Earlier releases keep and ignore them.
    const MARKS: [(Self, &str); 2] = [(Self::AllowsUnlisted, ACLS_ENFORCED), (Self::Strict, ACLS_STRICT)];

    pub(crate) fn marked_by(entry: &Entry) -> Self {
        let is_created = |name: &str| matches!(entry, Entry::CreateDir(dir) if dir == name);
        Self::MARKS.into_iter().find(|(_, name)| is_created(name)).map_or(Self::Off, |(level, _)| level)
    }

    /// The setting that makes a broker so.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Off => "acl.enabled = false",
            Self::AllowsUnlisted => "acl.allow_everyone_if_no_acl_found = true",
            Self::Strict => "acl.enabled = true",
        }
    }
}

impl PublishedSettings {
    /// The key of the default for topics. It has a value only if that is `read_committed`.
    pub const ISOLATION: &str = "topics.isolation_level";

    /// Whether both give every principal the same rights.
    pub fn authorizes_as(&self, other: &Self) -> bool {
        let is_authorization = |(key, _): &(&String, &String)| key.starts_with(AUTHORIZATION);
        self.values.iter().filter(is_authorization).eq(other.values.iter().filter(is_authorization))
    }

    /// Whether both hide the aborted records of the same topics.
    pub fn isolates_as(&self, other: &Self) -> bool {
        self.values.get(Self::ISOLATION) == other.values.get(Self::ISOLATION)
    }

    /// Whether `leader` would log in every client that this broker logs in with `credential` on `port`. A listener that
    /// the leader lacks is compared with all that it has.
    pub fn logs_in_as(&self, leader: &Self, port: &str, credential: &str) -> bool {
        let has_port = port == LoginMethod::ADMIN_PORT || leader.logins.iter().any(|login| login.port == port);
        let is_counterpart =
            |login: &&LoginMethod| if has_port { login.port == port } else { login.port != LoginMethod::ADMIN_PORT };
        let own = self.logins.iter().find(|login| login.port == port && login.credential == credential);
        own.is_some_and(|own| leader.logins.iter().filter(is_counterpart).any(|login| login.admits(own)))
    }

    pub(crate) fn encode(&self, out: &mut fields::RowWriter) {
        out.u8(self.strictness as u8).i16(self.transaction_version).count(self.values.len());
        for (key, value) in &self.values {
            out.text(key).text(value);
        }
        out.count(self.logins.len());
        for LoginMethod { port, credential, terms, needs_certificate } in &self.logins {
            out.text(port).text(credential).text(terms).u8((*needs_certificate).into());
        }
    }

    pub(crate) fn decode(from: &mut RowReader<'_>) -> Option<Self> {
        let strictness = *AclStrictness::ALL.get(usize::from(from.u8()?))?;
        let transaction_version = from.i16()?;
        let values = decode_list(from, |from| Some((from.text()?.to_owned(), from.text()?.to_owned())))?;
        let logins = decode_list(from, |from| {
            Some(LoginMethod {
                port: from.text()?.to_owned(),
                credential: from.text()?.to_owned(),
                terms: from.text()?.to_owned(),
                needs_certificate: from.u8()? != 0,
            })
        })?;
        Some(Self { strictness, transaction_version, values: values.into_iter().collect(), logins })
    }
}

impl ReplicatedState {
    /// The least that a broker must enforce in order to lead.
    pub fn strictness(&self) -> AclStrictness {
        let state = self.state.lock();
        let marked = AclStrictness::MARKS.into_iter().rfind(|(_, name)| state.directory.dirs().contains_key(*name));
        marked.map_or(AclStrictness::Off, |(level, _)| level)
    }
}

impl LeaderWriter {
    /// Sends the entries after which the cluster is this strict.
    pub fn set_strictness(&self, strictness: AclStrictness) -> Result<(), StoreError> {
        let mut state = self.replicated_state.state.lock();
        for (level, name) in AclStrictness::MARKS {
            let entry = match (state.directory.dirs().contains_key(name), strictness >= level) {
                (false, true) => Entry::CreateDir(name.to_owned()),
                (true, false) => Entry::RemoveDir(name.to_owned()),
                (true, true) | (false, false) => continue,
            };
            state.send(entry).map_err(|error| StoreError::from_write(name, &error))?;
        }
        Ok(())
    }
}
