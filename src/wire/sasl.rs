//! The bodies of SaslHandshake and SaslAuthenticate, which a SASL listener answers before any request reaches the broker.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

use super::codes;
use crate::engine::Refusal;

/// The mechanism that a SaslHandshake names, cut to a length that suits the log.
#[must_use]
pub fn mechanism(version: i16, mut body: Bytes) -> Option<String> {
    Some(SaslHandshakeRequest::decode(&mut body, version).ok()?.mechanism.chars().take(32).collect())
}

/// The message that a SaslAuthenticate carries.
#[must_use]
pub fn message(version: i16, mut body: Bytes) -> Option<Bytes> {
    Some(SaslAuthenticateRequest::decode(&mut body, version).ok()?.auth_bytes)
}

/// The answer to SaslHandshake, which is the same in both versions.
pub fn handshake(refusal: Option<Refusal>, mechanisms: impl IntoIterator<Item = &'static str>) -> Option<Bytes> {
    let answer = SaslHandshakeResponse::default().with_error_code(refusal.map_or(codes::NONE, codes::code));
    encode(&answer.with_mechanisms(mechanisms.into_iter().map(StrBytes::from_static_str).collect()), 0)
}

/// The answer to a SaslAuthenticate that is accepted. Version 0 cannot state the session's lifetime.
#[must_use]
pub fn accepted(version: i16, message: Vec<u8>, lifetime_ms: i64) -> Option<Bytes> {
    let answer = SaslAuthenticateResponse::default().with_auth_bytes(message.into());
    encode(&answer.with_session_lifetime_ms(if version == 0 { 0 } else { lifetime_ms }), version)
}

/// The answer to a SaslAuthenticate that is refused.
#[must_use]
pub fn refused(version: i16, refusal: Refusal, why: String) -> Option<Bytes> {
    let answer = SaslAuthenticateResponse::default().with_error_code(codes::code(refusal));
    encode(&answer.with_error_message(Some(StrBytes::from_string(why))), version)
}

fn encode(answer: &impl Encodable, version: i16) -> Option<Bytes> {
    let mut body = BytesMut::new();
    answer.encode(&mut body, version).ok().map(|()| body.freeze())
}
