//! TLS and SASL of the Kafka listeners. Files are read before recovery, so that a mistake in them fails startup early.

use std::sync::Arc;
use std::time::Duration;

use oncelog_auth::tls::TlsServer;
use oncelog_auth::{SaslAuthenticator, TokenChecker, TokenKeyStatus};
use oncelog_broker::net::{ListenerSasl, ListenerSecurity};
use oncelog_clock::Clock;
use oncelog_config::{Config, ListenerConfig, Mechanism, OAuthConfig};
use oncelog_engine::access::AccessRules;
use oncelog_metrics::Metrics;

use super::StartError;

/// Certificates and token keys that have been read.
pub(super) struct Keys(Vec<OfListener>);

struct OfListener {
    listener: ListenerConfig,
    tls: Option<Arc<TlsServer>>,
    tokens: Option<Arc<TokenChecker>>,
}

pub(super) fn unusable_jwks(why: String) -> StartError {
    StartError(format!("sasl.oauth.jwks cannot be used: {why}"))
}

impl Keys {
    pub(super) async fn open(config: &Config, clock: Clock) -> Result<Self, StartError> {
        let open = async |settings: Option<&OAuthConfig>| match settings {
            Some(settings) => {
                TokenChecker::open(settings, clock.clone()).await.map(|it| Some(Arc::new(it))).map_err(unusable_jwks)
            }
            None => Ok(None),
        };
        let mut listeners = Vec::new();
        let general = open(config.sasl.oauth.as_ref()).await?;
        for (name, listener) in config.listeners.iter() {
            let tls = listener.tls.clone().map(|files| TlsServer::open(name.as_str(), files));
            let tls = tls.transpose().map_err(StartError)?;
            let own = open(listener.oauth.as_ref()).await?;
            let tokens = own.or(general.clone()).filter(|_| listener.mechanisms.contains(&Mechanism::OAuthBearer));
            listeners.push(OfListener { listener: listener.clone(), tls, tokens });
        }
        Ok(Self(listeners))
    }

    pub(super) fn status(&self) -> TokenKeyStatus {
        TokenKeyStatus::of(self.0.iter().filter_map(|it| it.tokens.as_deref()))
    }

    /// Returns the security settings of each listener, in the order of `config.listeners`.
    pub(super) fn into_security(
        self,
        config: &Config,
        metrics: &Metrics,
        access: impl Fn() -> Arc<AccessRules> + Send + Sync + 'static,
    ) -> Vec<ListenerSecurity> {
        let access: Arc<dyn Fn() -> Arc<AccessRules> + Send + Sync> = Arc::new(access);
        let ms = |ms: i64| Duration::from_millis(ms.unsigned_abs());
        let security = |OfListener { listener, tls, tokens }| {
            let max_reauth_ms = listener.max_reauth_ms.unwrap_or(config.sasl.max_reauth_ms);
            let sasl = listener.protocol().has_sasl().then(|| ListenerSasl {
                protocol: listener.protocol(),
                mechanisms: listener.mechanisms,
                authenticator: Arc::new(SaslAuthenticator { access: Arc::clone(&access), tokens }),
                max_lifetime: (max_reauth_ms > 0).then(|| ms(max_reauth_ms)),
                failure_delay: ms(config.sasl.failure_delay_ms),
            });
            ListenerSecurity { tls: tls.inspect(|acceptor| acceptor.report_to(metrics)), sasl }
        };
        self.0.into_iter().map(security).collect()
    }
}
