//! SaslHandshake (17) and SaslAuthenticate (36) on a listener without SASL. On SASL listeners, `net` handles them.
//!
//! A client that is configured for SASL gets an error, because it would retry forever if the connection just closed.

use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::Refusal;
use oncelog_wire::Api;

use super::ctx::{Call, Codes, Ctx, HandlerResult};

pub(super) fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    respond(call, &|refusal| Codes::new(ctx, call).of(Some(refusal)))
}

pub(super) fn respond(call: &Call, code_of: &dyn Fn(Refusal) -> i16) -> HandlerResult {
    if call.api == Api::SaslHandshake {
        call.decode::<SaslHandshakeRequest>()?;
        return call.encode(&SaslHandshakeResponse::default().with_error_code(code_of(Refusal::IllegalSaslState)));
    }
    call.decode::<SaslAuthenticateRequest>()?;
    let response = SaslAuthenticateResponse::default().with_error_code(code_of(Refusal::IllegalSaslState));
    call.encode(&response.with_error_message(Some(StrBytes::from_static_str("This listener does not use SASL."))))
}
