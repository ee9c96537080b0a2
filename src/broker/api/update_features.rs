//! UpdateFeatures (57). Feature levels cannot be changed while the broker runs (M-245, A-392).

use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::update_features_response::UpdatableFeatureResult;
use kafka_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::Refusal;

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::features::{Feature, features};

/// The first version with a single result for all features.
const SINGLE_RESULT_SINCE: i16 = 2;

pub(super) fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: UpdateFeaturesRequest = call.decode()?;
    let updates = request.feature_updates;
    let mut response = UpdateFeaturesResponse::default();
    if let Some(message) =
        updates.iter().find_map(|update| check(&features(ctx.config.transactions.version), update).err())
    {
        response.error_code = Codes::new(ctx, call).of(Some(Refusal::InvalidUpdateVersion));
        response.error_message = Some(StrBytes::from_string(message));
    } else if call.version < SINGLE_RESULT_SINCE {
        let result = |update: FeatureUpdateKey| UpdatableFeatureResult::default().with_feature(update.feature);
        response.results = updates.into_iter().map(result).collect();
    }
    call.encode(&response)
}

fn check(features: &[Feature], update: &FeatureUpdateKey) -> Result<(), String> {
    let name = &update.feature;
    let requested = update.max_version_level;
    match features.iter().find(|feature| feature.name == update.feature.as_str()) {
        None => Err(format!(
            "Invalid update version {requested} for feature {name}. This broker does not support this feature."
        )),
        Some(feature) if feature.level == requested => Ok(()),
        Some(feature) if feature.name == "transaction.version" => {
            Err(format!("{name} stays at {}; set transactions.version and restart the broker.", feature.level))
        }
        Some(feature) => Err(format!("{name} stays at {}; it changes with the version of oncelog.", feature.level)),
    }
}
