//! The codec for SaslHandshake and SaslAuthenticate, which `net` handles itself on a SASL listener.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

use oncelog_engine::Refusal;

use super::codes;

/// Decodes the mechanism of a SaslHandshake request, truncated for the log.
pub fn mechanism(version: i16, mut body: Bytes) -> Option<String> {
    Some(SaslHandshakeRequest::decode(&mut body, version).ok()?.mechanism.chars().take(32).collect())
}

/// Decodes the message of a SaslAuthenticate request.
pub fn message(version: i16, mut body: Bytes) -> Option<Bytes> {
    Some(SaslAuthenticateRequest::decode(&mut body, version).ok()?.auth_bytes)
}

/// Encodes a SaslHandshake response, which is the same in both versions.
pub fn handshake(refusal: Option<Refusal>, mechanisms: impl IntoIterator<Item = &'static str>) -> Option<Bytes> {
    let response = SaslHandshakeResponse::default().with_error_code(refusal.map_or(codes::NONE, codes::code));
    encode(&response.with_mechanisms(mechanisms.into_iter().map(StrBytes::from_static_str).collect()), 0)
}

/// Encodes a successful SaslAuthenticate response. Version 0 has no session lifetime.
pub fn accepted(version: i16, message: Vec<u8>, lifetime_ms: i64) -> Option<Bytes> {
    let response = SaslAuthenticateResponse::default().with_auth_bytes(message.into());
    encode(&response.with_session_lifetime_ms(if version == 0 { 0 } else { lifetime_ms }), version)
}

/// Encodes a failed SaslAuthenticate response.
pub fn refused(version: i16, refusal: Refusal, why: String) -> Option<Bytes> {
    let response = SaslAuthenticateResponse::default().with_error_code(codes::code(refusal));
    encode(&response.with_error_message(Some(StrBytes::from_string(why))), version)
}

fn encode(response: &impl Encodable, version: i16) -> Option<Bytes> {
    let mut body = BytesMut::new();
    response.encode(&mut body, version).ok().map(|()| body.freeze())
}
