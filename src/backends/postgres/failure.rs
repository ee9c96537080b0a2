//! Says in one sentence why a call failed.

use std::error::Error;
use std::io;

use rustls::CertificateError;
use tokio_postgres::error::{DbError, SqlState};

use oncelog_cluster::backend::Outage;

use super::session::PATIENCE;
use super::sql::{OLDEST_SERVER, SCHEMA_VERSION};

#[derive(Debug)]
pub(super) enum Failure {
    Library(tokio_postgres::Error),
    /// Neon's proxy refuses a login with an internal error whatever the cause, also while its server restarts.
    LoginFailed(tokio_postgres::Error),
    UnknownHost,
    Socket(io::Error),
    Silent,
    NotPostgres,
    NoTls,
    /// Why the CAs or the client's certificate cannot be loaded.
    TlsFiles(String),
    TransactionPooler,
    TooOld(String),
    Standby,
    ReadOnly,
    UnknownSchema(i32),
    NoCluster,
    /// The server's warning during a commit, such as that its wait for the standby was canceled.
    Unconfirmed(String),
    /// This process has found the journal on another server.
    LeftBehind,
    OldPrimary,
}

const NO_CLUSTER: &str = "holds no cluster";
const READ_ONLY: &str = "is read-only";
const CLOSED: &str = "closed the connection";
const NOT_POSTGRES: &str = "does not respond as PostgreSQL does: check the host and the port in cluster.database";

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Self {
        Self::Library(error)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Socket(error)
    }
}

impl Failure {
    pub(super) fn of_login(error: tokio_postgres::Error) -> Self {
        if error.code() == Some(&SqlState::INTERNAL_ERROR) { Self::LoginFailed(error) } else { Self::Library(error) }
    }

    pub(super) fn outage(&self) -> Outage {
        match self {
            Self::Library(error) => outage_of_library(error),
            Self::Socket(error) => outage_of_socket(error),
            // During a fail-over, no server is a writable primary.
            Self::UnknownHost | Self::Silent | Self::Standby | Self::ReadOnly | Self::LeftBehind | Self::OldPrimary => {
                Outage::Unreachable
            }
            Self::LoginFailed(_) | Self::Unconfirmed(_) => Outage::Busy,
            Self::NotPostgres
            | Self::NoTls
            | Self::TlsFiles(_)
            | Self::TransactionPooler
            | Self::TooOld(_)
            | Self::UnknownSchema(_)
            | Self::NoCluster => Outage::Lasting,
        }
    }

    /// Whether `pg_hba.conf` has refused the login, which it may admit with TLS.
    pub(super) fn is_not_admitted(&self) -> bool {
        matches!(self, Self::Library(error) if error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION))
    }

    /// Continues a sentence that begins with "the database at HOST".
    pub(super) fn predicate(&self, database: &str) -> String {
        match self {
            Self::Library(error) | Self::LoginFailed(error) => of_library(error, database),
            Self::UnknownHost => "has a name that does not resolve: check the host in cluster.database".to_owned(),
            Self::Socket(error) => of_socket(error),
            Self::Silent => format!("did not respond for {} s", PATIENCE.as_secs()),
            Self::NotPostgres => NOT_POSTGRES.to_owned(),
            Self::NoTls => {
                "offers no TLS, which sslmode in cluster.database or cluster.database_ca_file demands".to_owned()
            }
            Self::TlsFiles(why) => format!("cannot be reached with TLS: {why}"),
            Self::TransactionPooler => {
                "is behind a pooler in transaction mode, which is not supported: connect directly, or pool sessions"
                    .to_owned()
            }
            Self::TooOld(version) => {
                format!("runs PostgreSQL {version}, but cluster mode needs version {OLDEST_SERVER} or later")
            }
            Self::Standby => "is a standby, but cluster.database must lead to the primary".to_owned(),
            Self::ReadOnly => READ_ONLY.to_owned(),
            Self::UnknownSchema(version) => format!(
                "has version {version} of the schema oncelog, but this release knows only version {SCHEMA_VERSION}"
            ),
            Self::LeftBehind => "has been restarted, or replaced by another server".to_owned(),
            Self::OldPrimary => {
                "is an old primary, which the journal has left: stop it, make it a standby, or after pg_upgrade restart this broker".to_owned()
            }
            Self::NoCluster => NO_CLUSTER.to_owned(),
            Self::Unconfirmed(warning) => {
                format!("warned during a commit, which its standby may therefore lack: {warning}")
            }
        }
    }
}

fn outage_of_library(error: &tokio_postgres::Error) -> Outage {
    if let Some(code) = error.code() {
        return outage_of_server(code);
    }
    match error.source().and_then(|cause| cause.downcast_ref::<io::Error>()) {
        Some(error) => outage_of_socket(error),
        None if error.is_closed() => Outage::Unreachable,
        None => Outage::Lasting,
    }
}

fn outage_of_server(code: &SqlState) -> Outage {
    match *code {
        SqlState::CANNOT_CONNECT_NOW
        | SqlState::ADMIN_SHUTDOWN
        | SqlState::CRASH_SHUTDOWN
        | SqlState::IDLE_SESSION_TIMEOUT
        | SqlState::TOO_MANY_CONNECTIONS
        | SqlState::LOCK_NOT_AVAILABLE
        | SqlState::QUERY_CANCELED
        | SqlState::T_R_DEADLOCK_DETECTED => Outage::Busy,
        SqlState::READ_ONLY_SQL_TRANSACTION => Outage::Unreachable,
        // A pooler reports with this class that it has lost its server.
        _ if code.code().starts_with("08") => Outage::Unreachable,
        _ => Outage::Lasting,
    }
}

/// A refused certificate is invalid data too.
fn outage_of_socket(error: &io::Error) -> Outage {
    let is_lasting = [io::ErrorKind::InvalidData, io::ErrorKind::InvalidInput].contains(&error.kind());
    if is_lasting { Outage::Lasting } else { Outage::Unreachable }
}

fn of_library(error: &tokio_postgres::Error, database: &str) -> String {
    if let Some(error) = error.as_db_error() {
        return of_server(error, database);
    }
    if let Some(error) = error.source().and_then(|cause| cause.downcast_ref::<io::Error>()) {
        return of_socket(error);
    }
    // The library tells its other errors apart only by their text.
    let cause = error.source().map(ToString::to_string).unwrap_or_default();
    let predicate = if error.is_closed() {
        CLOSED
    } else if cause.contains("password missing") {
        "asks for a password, but cluster.database has none"
    } else if cause.contains("channel binding") {
        "does not use channel binding, which cluster.database demands"
    } else if error.to_string().contains("authentication") {
        "asks for a kind of authentication that is not supported: give the user in cluster.database a password"
    } else {
        "gave a response that this release does not understand"
    };
    predicate.to_owned()
}

fn of_server(error: &DbError, database: &str) -> String {
    let message = error.message().lines().next().unwrap_or_default().trim_end_matches('.');
    let predicate = match *error.code() {
        SqlState::INVALID_PASSWORD => "refused the user or the password in cluster.database",
        SqlState::INVALID_AUTHORIZATION_SPECIFICATION => {
            return format!("does not admit the user or the sslmode in cluster.database: {message}");
        }
        SqlState::INVALID_CATALOG_NAME => {
            return format!("has no database named {database}: create it, or correct cluster.database");
        }
        SqlState::INSUFFICIENT_PRIVILEGE => {
            return format!("denies the user in cluster.database a permission that it needs: {message}");
        }
        SqlState::UNDEFINED_TABLE | SqlState::INVALID_SCHEMA_NAME => NO_CLUSTER,
        SqlState::READ_ONLY_SQL_TRANSACTION => READ_ONLY,
        SqlState::TOO_MANY_CONNECTIONS => "has no connection left",
        SqlState::DISK_FULL => "has a full disk",
        SqlState::CANNOT_CONNECT_NOW => "is starting or shutting down",
        SqlState::ADMIN_SHUTDOWN | SqlState::CRASH_SHUTDOWN => CLOSED,
        SqlState::LOCK_NOT_AVAILABLE => "keeps a lock for too long, as it does while a commit waits for its standby",
        SqlState::UNDEFINED_PSTATEMENT | SqlState::DUPLICATE_PSTATEMENT => {
            "mixes up prepared statements: cluster.database must not lead through a pooler in transaction mode"
        }
        _ => return format!("reported error {}: {message}", error.code().code()),
    };
    predicate.to_owned()
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the system has many kinds of errors")]
fn of_socket(error: &io::Error) -> String {
    use io::ErrorKind::{
        BrokenPipe, ConnectionAborted, ConnectionRefused, ConnectionReset, InvalidData, InvalidInput, NotFound,
        UnexpectedEof,
    };
    if let Some(error) = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>()) {
        return of_tls(error).to_owned();
    }
    match error.kind() {
        ConnectionRefused | NotFound => {
            "refuses connections: start it, or check the host and the port in cluster.database".to_owned()
        }
        BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof => CLOSED.to_owned(),
        InvalidData | InvalidInput => NOT_POSTGRES.to_owned(),
        kind => format!("cannot be reached: {kind}"),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other errors have one remedy")]
fn of_tls(error: &rustls::Error) -> &'static str {
    let rustls::Error::InvalidCertificate(error) = error else {
        return "failed in TLS: it must offer version 1.2 or 1.3, and trust the CA of any sslcert in cluster.database";
    };
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "has a certificate from an unknown CA: name its CA in cluster.database_ca_file, or do without TLS by \
             sslmode=disable in cluster.database"
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "has a certificate for another name: use a host in cluster.database that the certificate lists, or \
             sslmode=verify-ca with its CA"
        }
        CertificateError::Expired
        | CertificateError::ExpiredContext { .. }
        | CertificateError::NotValidYet
        | CertificateError::NotValidYetContext { .. } => "has a certificate that has expired or is not valid yet",
        _ => {
            "has a certificate that cannot be verified: it needs a server certificate from a CA in \
             cluster.database_ca_file, or sslmode=disable in cluster.database"
        }
    }
}
