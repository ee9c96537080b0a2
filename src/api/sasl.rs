//! SaslHandshake (17) and SaslAuthenticate (36) on a listener without SASL. On the others, `net` answers them.
//!
//! A client that is set up to log in is told so; if the connection were closed, it would try for ever.

use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::StrBytes;

use super::codes::refuse;
use super::service::Reply;
use super::{Call, Ctx};
use crate::engine::Refusal;

pub(super) fn handshake(ctx: &Ctx, call: &Call) -> Reply {
    refuse(ctx, call, Refusal::IllegalSaslState, |_: SaslHandshakeRequest, code| {
        SaslHandshakeResponse::default().with_error_code(code)
    })
}

pub(super) fn authenticate(ctx: &Ctx, call: &Call) -> Reply {
    refuse(ctx, call, Refusal::IllegalSaslState, |_: SaslAuthenticateRequest, code| {
        let message = StrBytes::from_static_str("This listener does not use SASL.");
        SaslAuthenticateResponse::default().with_error_code(code).with_error_message(Some(message))
    })
}
