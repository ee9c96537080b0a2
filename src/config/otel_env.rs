//! Reads the trace endpoint from `OTEL_…` variables. The exporter reads the others, such as headers and timeouts.

use oncelog_engine::SortedMap;

use super::sources::{SourceEntries, ValueOrigin, entry};
use super::{CollectorEndpoint, ConfigError};

/// The endpoint for traces only, which includes the path.
const TRACES: &str = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT";
/// The base endpoint for all signals, to which `/v1/traces` is appended.
const ALL: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";
/// The variables that select the protocol, highest priority first.
const PROTOCOLS: [&str; 2] = ["OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL"];
const SUPPORTED: &str = "http/protobuf";

/// Adds `tracing.endpoint`, unless the variables disable tracing.
pub(super) fn add(vars: &SortedMap<String, String>, sources: &mut SourceEntries) -> Result<(), ConfigError> {
    let set = |name: &str| vars.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
    let off = set("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    if off || set("OTEL_TRACES_EXPORTER") == Some("none") {
        return Ok(());
    }
    let (name, endpoint) = match (set(TRACES), set(ALL)) {
        (Some(endpoint), _) => (TRACES, endpoint.to_owned()),
        (None, Some(endpoint)) => (ALL, format!("{}/v1/traces", endpoint.trim_end_matches('/'))),
        (None, None) => return Ok(()),
    };
    // Platforms often set the variable for all containers, so an unusable value must not fail startup.
    if CollectorEndpoint::read(&endpoint).is_none() {
        sources.notes.push(format!(
            "no traces are sent to {name}: it must be an address such as http://localhost:4318, without a user, \
             which belongs in OTEL_EXPORTER_OTLP_HEADERS; https is not supported"
        ));
        return Ok(());
    }
    if let Some(protocol) = PROTOCOLS.into_iter().find_map(set).filter(|protocol| *protocol != SUPPORTED) {
        sources.notes.push(format!(
            "{protocol} is requested, but traces are sent as {SUPPORTED}: {name} must be a port that takes it, \
             usually 4318"
        ));
    }
    sources.entries.push(entry("tracing.endpoint", &endpoint, ValueOrigin::Env(name.to_owned()))?);
    Ok(())
}
