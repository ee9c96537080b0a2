//! The delegation token APIs (38 to 41). Tokens are not supported, so every request is refused.

use kafka_protocol::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::Refusal;
use oncelog_engine::access::Principal;

use super::convert::text;
use super::ctx::{Call, Ctx, HandlerResult, refuse};

/// The first version that distinguishes a token's requester from its owner.
const NAMES_REQUESTER_SINCE: i16 = 3;

pub(super) fn create(ctx: &Ctx, call: &Call) -> HandlerResult {
    let version = call.version;
    refuse(ctx, call, refusal(call), |_: CreateDelegationTokenRequest, code| {
        let kind = StrBytes::from_static_str("User");
        let name = text(call.peer.principal().name());
        let response = CreateDelegationTokenResponse::default()
            .with_error_code(code)
            .with_principal_type(kind.clone())
            .with_principal_name(name.clone())
            .with_issue_timestamp_ms(no_time(call))
            .with_expiry_timestamp_ms(no_time(call))
            .with_max_timestamp_ms(no_time(call));
        if version < NAMES_REQUESTER_SINCE {
            return response;
        }
        response.with_token_requester_principal_type(kind).with_token_requester_principal_name(name)
    })
}

pub(super) fn renew(ctx: &Ctx, call: &Call) -> HandlerResult {
    refuse(ctx, call, refusal(call), |_: RenewDelegationTokenRequest, code| {
        RenewDelegationTokenResponse::default().with_error_code(code).with_expiry_timestamp_ms(no_time(call))
    })
}

pub(super) fn expire(ctx: &Ctx, call: &Call) -> HandlerResult {
    refuse(ctx, call, refusal(call), |_: ExpireDelegationTokenRequest, code| {
        ExpireDelegationTokenResponse::default().with_error_code(code).with_expiry_timestamp_ms(no_time(call))
    })
}

pub(super) fn describe(ctx: &Ctx, call: &Call) -> HandlerResult {
    refuse(ctx, call, refusal(call), |_: DescribeDelegationTokenRequest, code| {
        DescribeDelegationTokenResponse::default().with_error_code(code)
    })
}

/// An anonymous client may not use these APIs at all. Any other client learns that tokens are disabled.
fn refusal(call: &Call) -> Refusal {
    if *call.peer.principal() == Principal::anonymous() {
        Refusal::DelegationTokenRequestNotAllowed
    } else {
        Refusal::DelegationTokenAuthDisabled
    }
}

/// Kafka fills the timestamps differently for the two refusals.
fn no_time(call: &Call) -> i64 {
    if refusal(call) == Refusal::DelegationTokenAuthDisabled { 0 } else { -1 }
}
