//! SaslHandshake (17) and SaslAuthenticate (36) on a listener without SASL. On SASL listeners, `net` handles them.
//!
//! A client that is configured for SASL gets an error, because it would retry forever if the connection just closed.

use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::StrBytes;

use super::ctx::{Call, Ctx, HandlerResult, refuse};
use crate::engine::Refusal;

pub(super) fn handshake(ctx: &Ctx, call: &Call) -> HandlerResult {
    refuse(ctx, call, Refusal::IllegalSaslState, |_: SaslHandshakeRequest, code| {
        SaslHandshakeResponse::default().with_error_code(code)
    })
}

pub(super) fn authenticate(ctx: &Ctx, call: &Call) -> HandlerResult {
    refuse(ctx, call, Refusal::IllegalSaslState, |_: SaslAuthenticateRequest, code| {
        let message = StrBytes::from_static_str("This listener does not use SASL.");
        SaslAuthenticateResponse::default().with_error_code(code).with_error_message(Some(message))
    })
}
