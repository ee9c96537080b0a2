//! ApiVersions (18) lists the supported APIs, versions and features.

use kafka_protocol::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_config::{Config, OfferIds};
use oncelog_engine::Refusal;
use oncelog_engine::access::AccessRules;
use oncelog_engine::partition::TxnProtocol;
use oncelog_wire::Api;
use oncelog_wire::apis::OfferedVersions;

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::features::{Feature, features};

#[cfg(test)]
mod tests;

/// The first version with the client's software name and version (KIP-511).
const NAMES_SOFTWARE_SINCE: i16 = 3;

/// How much of that name and version a connection remembers.
const SOFTWARE_CHARS: usize = 128;

/// The first version that lists features with a minimum level of 0. Older clients treat those as an error (V-125).
const FEATURES_FROM_0_SINCE: i16 = 4;

pub fn offer(config: &Config) -> OfferedVersions {
    OfferedVersions {
        transactions: config.transactions.protocol(),
        topic_ids: config.topics.offer_ids != OfferIds::Never,
    }
}

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let refused = |refusal| Codes::new(ctx, call).of(Some(refusal));
    let access = &ctx.broker.access();
    let incarnation = ctx.broker.identity().incarnation;
    let leader = LeaderFacts { access, incarnation, transaction_version: ctx.config.transactions.version };
    respond(call, &ctx.config, &leader, &refused)
}

/// What the response says about the whole cluster. Clients take the feature levels from any broker.
pub(super) struct LeaderFacts<'a> {
    pub(super) access: &'a AccessRules,
    pub(super) incarnation: i32,
    pub(super) transaction_version: i16,
}

/// This needs no broker, so a follower answers too. `code_of` returns the code of a refusal.
pub(super) fn respond(
    call: &Call,
    config: &Config,
    &LeaderFacts { access, incarnation, transaction_version }: &LeaderFacts<'_>,
    code_of: &dyn Fn(Refusal) -> i16,
) -> HandlerResult {
    let request: ApiVersionsRequest = call.decode()?;
    let named = is_software_name(&request.client_software_name) && is_software_name(&request.client_software_version);
    if call.version >= NAMES_SOFTWARE_SINCE && !named {
        return call.encode(&ApiVersionsResponse::default().with_error_code(code_of(Refusal::InvalidRequest)));
    }
    let mut offer = offer(config);
    // A client keeps this connection if the broker takes over, and must be able to go on in the protocol that it uses.
    if transaction_version >= 2 {
        offer.transactions = TxnProtocol::EpochPerTransaction;
    }
    let mut response = ApiVersionsResponse::default().with_api_keys(offered(offer));
    if access.subscriptions.is_empty() {
        // A client that sees these APIs keeps polling for a subscription (V-124).
        response.api_keys.retain(|row| !Api::from_key(row.api_key).is_some_and(Api::is_telemetry));
    }
    if call.version < NAMES_SOFTWARE_SINCE {
        return call.encode(&response);
    }
    let kept = |text: &str| text.chars().take(SOFTWARE_CHARS).collect();
    let named = || (kept(&request.client_software_name), kept(&request.client_software_version));
    let software = call.peer.state.software.get_or_init(named);
    if let Some(listed) = call.peer.state.listed.get() {
        listed.software.get_or_init(|| software.clone());
    }
    // Feature levels change only across a restart.
    let epoch = i64::from(incarnation);
    let features = features(transaction_version);
    let response = response
        .with_supported_features(supported(&features, call.version))
        .with_finalized_features(finalized(&features));
    call.encode(&response.with_finalized_features_epoch(epoch))
}

fn supported(features: &[Feature], version: i16) -> Vec<SupportedFeatureKey> {
    let listed = features.iter().filter(|feature| version >= FEATURES_FROM_0_SINCE || feature.lowest > 0);
    let key = |feature: &Feature| {
        let key = SupportedFeatureKey::default().with_name(StrBytes::from_static_str(feature.name));
        key.with_min_version(feature.lowest).with_max_version(feature.highest)
    };
    listed.map(key).collect()
}

fn finalized(features: &[Feature]) -> Vec<FinalizedFeatureKey> {
    let key = |feature: &Feature| {
        let key = FinalizedFeatureKey::default().with_name(StrBytes::from_static_str(feature.name));
        key.with_min_version_level(feature.level).with_max_version_level(feature.level)
    };
    features.iter().map(key).collect()
}

fn offered(offer: OfferedVersions) -> Vec<ApiVersion> {
    let row = |api: &Api| {
        let row = ApiVersion::default().with_api_key(api.key());
        row.with_min_version(api.versions().listed).with_max_version(api.highest_listed(offer))
    };
    Api::ALL.iter().map(row).collect()
}

/// Accepts alphanumeric ASCII with '.' and '-' inside (V-121). Such text is safe to log unescaped.
fn is_software_name(text: &str) -> bool {
    let (Some(first), Some(last)) = (text.bytes().next(), text.bytes().next_back()) else {
        return false;
    };
    let has_valid_ends = first.is_ascii_alphanumeric() && last.is_ascii_alphanumeric();
    has_valid_ends && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-'))
}
