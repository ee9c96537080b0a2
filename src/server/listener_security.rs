//! TLS and SASL of the Kafka listeners. Files are read before recovery, so that a mistake in them fails startup early.

use std::sync::Arc;
use std::time::Duration;

use super::StartError;
use crate::auth::tls::Acceptor;
use crate::auth::{Authenticator, Tokens};
use crate::clock::Clock;
use crate::config::{Config, Listener};
use crate::engine::access::Access;
use crate::metrics::Metrics;
use crate::net::{Sasl, Security};

/// Certificates and token keys that have been read.
pub(super) struct Keys {
    listeners: Vec<(Listener, Option<Arc<Acceptor>>)>,
    tokens: Option<Tokens>,
}

impl Keys {
    pub(super) async fn open(config: &Config, clock: Clock) -> Result<Self, StartError> {
        let mut listeners = Vec::new();
        for (name, listener) in config.listeners.iter() {
            let tls = listener.tls.clone().map(|files| Acceptor::open(name.as_str(), files));
            listeners.push((listener.clone(), tls.transpose().map_err(StartError)?));
        }
        let unusable = |why| StartError(format!("sasl.oauth.jwks cannot be used: {why}"));
        let tokens = match &config.sasl.oauth {
            Some(settings) => Some(Tokens::open(settings, clock).await.map_err(unusable)?),
            None => None,
        };
        Ok(Self { listeners, tokens })
    }

    /// Returns the security settings of each listener, in the order of `config.listeners`.
    pub(super) fn into_security(
        self,
        config: &Config,
        metrics: &Metrics,
        access: impl Fn() -> Arc<Access> + Send + Sync + 'static,
    ) -> Vec<Security> {
        let authenticator = Arc::new(Authenticator { access: Box::new(access), tokens: self.tokens });
        let ms = |ms: i64| Duration::from_millis(ms.unsigned_abs());
        let security = |(listener, tls): (Listener, Option<Arc<Acceptor>>)| {
            let sasl = listener.protocol().has_sasl().then(|| Sasl {
                protocol: listener.protocol(),
                mechanisms: listener.mechanisms,
                authenticator: Arc::clone(&authenticator),
                max_lifetime: (config.sasl.max_reauth_ms > 0).then(|| ms(config.sasl.max_reauth_ms)),
                failure_delay: ms(config.sasl.failure_delay_ms),
            });
            Security { tls: tls.inspect(|acceptor| acceptor.report_to(metrics)), sasl }
        };
        self.listeners.into_iter().map(security).collect()
    }
}
