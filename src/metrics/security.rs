//! Authentications, refused connections and certificates.

use prometheus::{Error, Gauge, GaugeVec};

use super::labels::{AuthenticationResult, ConnectionRefusal, CredentialKind};
use super::series::{Counters, Registrar};
use super::{Metrics, seconds};

#[derive(Debug)]
pub(super) struct Security {
    authentications: Counters<(CredentialKind, AuthenticationResult)>,
    refused: Counters<ConnectionRefusal>,
    expiry: GaugeVec,
}

impl Security {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        let authentications = "Authentications of Kafka clients, by mechanism and result";
        let refused = "Connections closed for lack of authentication or at the limit per address, by reason";
        let expiry = "When a listener's TLS certificate expires, as a Unix timestamp";
        Ok(Self {
            authentications: registrar.pairs("authentications_total", authentications, ["mechanism", "result"])?,
            refused: registrar.counters("connections_refused_total", refused, "reason")?,
            expiry: registrar.open_gauges("certificate_expiry_timestamp_seconds", expiry, &["listener"])?,
        })
    }
}

/// The series of one port's certificate. The default is not exported.
#[derive(Debug, Default)]
pub struct CertificateExpiry(Option<Gauge>);

impl CertificateExpiry {
    /// Sets the Unix timestamp.
    pub fn set(&self, not_after_s: i64) {
        if let Some(gauge) = &self.0 {
            gauge.set(seconds(not_after_s.saturating_mul(1000)));
        }
    }
}

impl Metrics {
    pub fn authenticated(&self, credential: CredentialKind, result: AuthenticationResult) {
        self.security.authentications.inc((credential, result));
    }

    pub fn connection_refused(&self, reason: ConnectionRefusal) {
        self.security.refused.inc(reason);
    }

    /// The series for a port that the configuration names.
    pub fn certificate_expiry(&self, listener: &str) -> CertificateExpiry {
        CertificateExpiry(self.security.expiry.get_metric_with_label_values(&[listener]).ok())
    }
}
