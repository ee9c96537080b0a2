//! Why something that was asked of a broker did not come about.

use std::io;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::protocol::StrBytes;

/// Why something that was asked of a broker did not come about. Displays as one sentence.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// Nobody can be connected to.
    #[error("{0}")]
    Unreachable(String),
    /// TLS failed, or the broker wants it.
    #[error("TLS: {0}")]
    Tls(String),
    /// Authentication failed, or the broker wants it.
    #[error("SASL: {0}")]
    Sasl(String),
    /// The connection broke.
    #[error("{what}: the connection broke: {error}")]
    Disconnected {
        /// What was asked.
        what: &'static str,
        /// What the system said.
        error: io::Error,
    },
    /// No answer came in time.
    #[error("{what}: no answer within {after:?}")]
    TimedOut {
        /// What was asked.
        what: &'static str,
        /// How long it was waited.
        after: Duration,
    },
    /// The answer is none that this client understands, or does not say what was asked for.
    #[error("{what}: {why}")]
    Protocol {
        /// What was asked.
        what: &'static str,
        /// What is wrong with the answer.
        why: String,
    },
    /// The broker said no.
    #[error("{what}: refused with {}", name(*code))]
    Refused {
        /// What was asked.
        what: &'static str,
        /// Kafka's number for the reason.
        code: i16,
    },
    /// The broker said no, and why in its own words.
    #[error("{why}: {}", name(*code))]
    RefusedWithMessage {
        /// Kafka's number for the reason.
        code: i16,
        /// What it said.
        why: String,
    },
}

impl ClientError {
    pub(super) fn protocol(what: &'static str, why: impl Into<String>) -> Self {
        Self::Protocol { what, why: why.into() }
    }

    /// Refused, unless the code is 0. Some answers say why in words.
    pub(super) fn check_code(what: &'static str, code: i16, why: Option<&StrBytes>) -> Result<(), Self> {
        let why = why.map(|why| why.trim_end_matches('.')).filter(|why| !why.is_empty());
        match (code, why) {
            (0, _) => Ok(()),
            (_, Some(why)) => Err(Self::RefusedWithMessage { code, why: why.to_owned() }),
            (_, None) => Err(Self::Refused { what, code }),
        }
    }

    /// Kafka's name for the reason, and its number, if the broker gave one.
    #[must_use]
    pub fn name(&self) -> Option<String> {
        self.code().map(name)
    }

    /// Kafka's number for the reason, if the broker gave one.
    #[must_use]
    pub fn code(&self) -> Option<i16> {
        match self {
            Self::Refused { code, .. } | Self::RefusedWithMessage { code, .. } => Some(*code),
            Self::Unreachable(_)
            | Self::Tls(_)
            | Self::Sasl(_)
            | Self::Disconnected { .. }
            | Self::TimedOut { .. }
            | Self::Protocol { .. } => None,
        }
    }
}

/// Kafka's name for an error code, as its documentation writes it, and the code.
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
