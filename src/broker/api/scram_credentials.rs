//! DescribeUserScramCredentials (50) and AlterUserScramCredentials (51). `rights` has authorized the caller.
//!
//! A broker without security settings neither describes nor changes credentials, even if some are stored.

use std::sync::Arc;

use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use kafka_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
};
use kafka_protocol::protocol::StrBytes;

use oncelog_auth::scram::credential_from_salted;
use oncelog_engine::access::{AccessRules, CredentialChange, ScramCredential, ScramMechanism};
use oncelog_engine::{Refusal, SortedMap, SortedSet};

use super::acls::{EntryError, check_size, explained, not_stored};
use super::ctx::{Call, Codes, Ctx, HandlerResult};

type Reason = (Refusal, &'static str);

const NONE: Reason = (Refusal::ResourceNotFound, "The user has no such credential.");
const OFF: Reason = (Refusal::SecurityDisabled, "No listener uses SASL, so the credential would protect nothing.");
const NAMELESS: Reason = (Refusal::UnacceptableCredential, "The user name must not be empty.");
const UNKNOWN: Reason = (Refusal::UnsupportedSaslMechanism, "The mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512.");
const TWICE: Reason = (Refusal::DuplicateResource, "The user is named more than once.");
const LENGTH: Reason =
    (Refusal::UnacceptableCredential, "The salted password must be as long as the mechanism's hash.");

/// A request that names no user asks for all.
pub(super) fn describe(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeUserScramCredentialsRequest = call.decode()?;
    let access = if ctx.config.is_secured() { ctx.broker.access() } else { Arc::default() };
    let mut users: Vec<StrBytes> = request.users.into_iter().flatten().map(|user| user.name).collect();
    if users.is_empty() {
        users.extend(access.users().map(|user| StrBytes::from(user.to_owned())));
    }
    let mut results = SortedMap::new();
    for user in users {
        let result = if results.contains_key(&user) { refuse(TWICE) } else { described(&access, &user) };
        results.insert(user, result);
    }
    let mut codes = Codes::new(ctx, call);
    let results = results.into_iter().map(|(user, result)| {
        let (credentials, code, message) = codes.split(result);
        DescribeUserScramCredentialsResult::default()
            .with_user(user)
            .with_error_code(code)
            .with_error_message(message)
            .with_credential_infos(credentials)
    });
    call.encode(&DescribeUserScramCredentialsResponse::default().with_results(results.collect()))
}

/// Follows A-372, except that one request may change both mechanisms of a user. A password can then be replaced
/// atomically, so the old and the new one never both work.
pub(super) async fn alter(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: AlterUserScramCredentialsRequest = call.decode()?;
    let mut changes = Vec::new();
    let mut results = SortedMap::new();
    for (user, user_changes) in changes_by_user(ctx, &request) {
        results.insert(user.clone(), user_changes.map(|user_changes| changes.extend(user_changes)));
    }
    if !changes.is_empty() {
        match ctx.broker.alter_credentials(&call.author(), changes).await {
            Ok(altered) => {
                results.extend(altered.into_iter().map(|(user, result)| (user.into(), result.map_err(explained))))
            }
            Err(refusal) => results
                .values_mut()
                .filter(|result| result.is_ok())
                .for_each(|result| *result = Err(not_stored(refusal))),
        }
    }
    let mut codes = Codes::new(ctx, call);
    let results = results.into_iter().map(|(user, result)| {
        let ((), code, message) = codes.split(result);
        AlterUserScramCredentialsResult::default().with_user(user).with_error_code(code).with_error_message(message)
    });
    call.encode(&AlterUserScramCredentialsResponse::default().with_results(results.collect()))
}

fn refuse<T>((refusal, why): Reason) -> Result<T, EntryError> {
    Err((refusal, why.into()))
}

fn described(access: &AccessRules, user: &str) -> Result<Vec<CredentialInfo>, EntryError> {
    let credentials = access.credentials(user).map(|(mechanism, credential)| {
        CredentialInfo::default().with_mechanism(mechanism.code()).with_iterations(credential.iterations.cast_signed())
    });
    let credentials: Vec<_> = credentials.collect();
    if credentials.is_empty() { refuse(NONE) } else { Ok(credentials) }
}

/// Groups the changes by user. One invalid change refuses all changes of that user.
fn changes_by_user<'a>(
    ctx: &Ctx,
    request: &'a AlterUserScramCredentialsRequest,
) -> SortedMap<&'a StrBytes, Result<Vec<CredentialChange>, EntryError>> {
    let is_secured = ctx.config.is_secured();
    let size = check_size(request.deletions.len().saturating_add(request.upsertions.len()));
    let read = |user: &str, mechanism, upsertion: Option<&ScramCredentialUpsertion>| {
        if user.is_empty() {
            return refuse(NAMELESS);
        }
        let Some(mechanism) = ScramMechanism::from_code(mechanism) else { return refuse(UNKNOWN) };
        if !is_secured {
            return refuse(if upsertion.is_some() { OFF } else { NONE });
        }
        size.clone()?;
        let credential = upsertion.map(|upsertion| derive(mechanism, upsertion)).transpose()?;
        Ok(CredentialChange { user: user.to_owned(), mechanism, credential })
    };
    let deletions = request.deletions.iter().map(|deletion| (&deletion.name, deletion.mechanism, None));
    let upsertions = request.upsertions.iter().map(|upsertion| (&upsertion.name, upsertion.mechanism, Some(upsertion)));
    let mut seen = SortedSet::new();
    let mut by_user = SortedMap::new();
    for (user, mechanism, upsertion) in deletions.chain(upsertions) {
        let user_changes = by_user.entry(user).or_insert_with(|| Ok(Vec::new()));
        if !seen.insert((user, mechanism)) {
            *user_changes = refuse(TWICE);
        } else if let Ok(changes) = user_changes {
            match read(user, mechanism, upsertion) {
                Ok(change) => changes.push(change),
                Err(refused) => *user_changes = Err(refused),
            }
        }
    }
    by_user
}

/// Derives the stored credential. A real salted password has the hash's length, and a shorter one could be guessed.
fn derive(mechanism: ScramMechanism, upsertion: &ScramCredentialUpsertion) -> Result<ScramCredential, EntryError> {
    if upsertion.salted_password.len() != mechanism.key_bytes() {
        return refuse(LENGTH);
    }
    let iterations = u32::try_from(upsertion.iterations).unwrap_or(0);
    Ok(credential_from_salted(mechanism, &upsertion.salted_password, &upsertion.salt, iterations))
}
