//! The client's error type.

mod advice;

use std::io;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::protocol::StrBytes;

use super::cluster::is_retriable;

/// The reason why a request failed, displayed as one sentence. `what` names the request, and `code` is a Kafka error
/// code.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error("{0}")]
    Unreachable(String),
    /// TLS failed, or the broker requires it.
    #[error("TLS: {0}")]
    Tls(String),
    /// Authentication failed, or the broker requires it.
    #[error("SASL: {0}")]
    Sasl(String),
    /// The broker does not know the user, or its secret is wrong.
    #[error("SASL: {0}")]
    LoginRefused(String),
    #[error("{what}: the connection broke: {error}")]
    Disconnected { what: &'static str, error: io::Error },
    #[error("{what}: no response within {after:?}; the broker's /readyz says whether it waits for its database")]
    TimedOut { what: &'static str, after: Duration },
    /// The request cannot be encoded, or the response is malformed or incomplete.
    #[error("{what}: {why}")]
    Protocol { what: &'static str, why: String },
    #[error("{}{what} is refused with {}", advice::of(*code, None).map(|advice| advice + ": ").unwrap_or_default(), name(*code))]
    Refused { what: &'static str, code: i16 },
    #[error("{}: {}", advice::of(*code, Some(why)).unwrap_or_default(), name(*code))]
    RefusedWithMessage { code: i16, why: String },
}

impl ClientError {
    pub(super) fn protocol(what: &'static str, why: impl Into<String>) -> Self {
        Self::Protocol { what, why: why.into() }
    }

    /// Turns a nonzero error code, with the response's optional error message, into an error.
    pub(super) fn check_code(what: &'static str, code: i16, why: Option<&StrBytes>) -> Result<(), Self> {
        let why = why.map(|why| why.trim_end_matches('.')).filter(|why| !why.is_empty());
        match (code, why) {
            (0, _) => Ok(()),
            (_, Some(why)) => Err(Self::RefusedWithMessage { code, why: why.to_owned() }),
            (_, None) => Err(Self::Refused { what, code }),
        }
    }

    /// Returns the name and number of the Kafka error, if the broker sent one.
    pub fn name(&self) -> Option<String> {
        self.code().map(name)
    }

    /// Whether the same request may succeed later, on a new connection or with a new leader or coordinator.
    pub fn may_pass(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::Disconnected { .. }) || self.code().is_some_and(is_retriable)
    }

    /// Whether a broker has answered, but TLS or the login has failed.
    pub fn is_about_security(&self) -> bool {
        matches!(self, Self::Tls(_) | Self::Sasl(_) | Self::LoginRefused(_))
    }

    /// Returns the Kafka error code, if the broker sent one.
    pub fn code(&self) -> Option<i16> {
        match self {
            Self::Refused { code, .. } | Self::RefusedWithMessage { code, .. } => Some(*code),
            Self::Unreachable(_)
            | Self::Tls(_)
            | Self::Sasl(_)
            | Self::LoginRefused(_)
            | Self::Disconnected { .. }
            | Self::TimedOut { .. }
            | Self::Protocol { .. } => None,
        }
    }
}

/// Formats an error code with the name from Kafka's documentation, such as `PRODUCER_FENCED (90)`.
fn name(code: i16) -> String {
    let Some(error) = ResponseError::try_from_code(code) else {
        return format!("error {code}");
    };
    let mut name = String::new();
    for character in format!("{error:?}").chars().take_while(|character| character.is_ascii_alphanumeric()) {
        if character.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(character.to_ascii_uppercase());
    }
    format!("{name} ({code})")
}

#[cfg(test)]
mod tests;
