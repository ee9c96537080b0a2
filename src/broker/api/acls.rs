//! DescribeAcls (29), CreateAcls (30) and DeleteAcls (31) (S-868 to S-875). `rights` has authorized the caller.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse,
};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::Refusal;
use oncelog_engine::access::{ANY, Acl, AclFilter, Operation, PatternFilter, PatternType, Permission, ResourceType};

use super::ctx::{Call, Codes, Ctx, HandlerResult};

/// The maximum number of changes in one request, as in Kafka. Transactions wait while the changes are stored.
const MAX_CHANGES: usize = 10_000;

/// A refusal and its message.
pub(super) type EntryError = (Refusal, StrBytes);

pub(super) fn describe(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeAclsRequest = call.decode()?;
    let requested = DeleteAclsFilter::default()
        .with_resource_type_filter(request.resource_type_filter)
        .with_pattern_type_filter(request.pattern_type_filter)
        .with_resource_name_filter(request.resource_name_filter)
        .with_principal_filter(request.principal_filter)
        .with_host_filter(request.host_filter)
        .with_operation(request.operation)
        .with_permission_type(request.permission_type);
    let found = check_enabled(ctx).and_then(|()| filter(&requested)).map(|filter| {
        let access = ctx.broker.access();
        let acls: Vec<&Acl> = access.matching(&filter).collect();
        acls.chunk_by(|one, next| one.resource() == next.resource()).filter_map(described).collect()
    });
    let (resources, code, message) = Codes::new(ctx, call).split(found);
    call.encode(
        &DescribeAclsResponse::default().with_error_code(code).with_error_message(message).with_resources(resources),
    )
}

pub(super) async fn create(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: CreateAclsRequest = call.decode()?;
    let admitted = check_enabled(ctx).and_then(|()| check_size(request.creations.len()));
    let mut acls = Vec::new();
    let read = |creation| admitted.clone().and_then(|()| acl(creation)).map(|acl| acls.push(acl));
    let mut results: Vec<Result<(), EntryError>> = request.creations.iter().map(read).collect();
    if !acls.is_empty() {
        let valid = results.iter_mut().filter(|result| result.is_ok());
        match ctx.broker.create_acls(&call.author(), acls).await {
            Ok(created) => valid.zip(created).for_each(|(result, created)| *result = created.map_err(explained)),
            Err(refusal) => valid.for_each(|result| *result = Err(not_stored(refusal))),
        }
    }
    let mut codes = Codes::new(ctx, call);
    let results = results.into_iter().map(|result| {
        let ((), code, message) = codes.split(result);
        AclCreationResult::default().with_error_code(code).with_error_message(message)
    });
    call.encode(&CreateAclsResponse::default().with_results(results.collect()))
}

pub(super) async fn delete(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DeleteAclsRequest = call.decode()?;
    let admitted = check_enabled(ctx).and_then(|()| check_size(request.filters.len()));
    let mut filters = Vec::new();
    let read = |requested| {
        filters.push(admitted.clone().and_then(|()| filter(requested))?);
        Ok(Vec::new())
    };
    let mut results: Vec<Result<Vec<Acl>, EntryError>> = request.filters.iter().map(read).collect();
    if !filters.is_empty() {
        let valid = results.iter_mut().filter(|result| result.is_ok());
        match ctx.broker.delete_acls(&call.author(), filters).await {
            Ok(matched) => valid.zip(matched).for_each(|(result, acls)| *result = Ok(acls)),
            Err(refusal) => valid.for_each(|result| *result = Err(not_stored(refusal))),
        }
    }
    let mut codes = Codes::new(ctx, call);
    let results = results.into_iter().map(|result| {
        let (acls, code, message) = codes.split(result);
        let acls = acls.into_iter().map(deleted).collect();
        DeleteAclsFilterResult::default().with_error_code(code).with_error_message(message).with_matching_acls(acls)
    });
    call.encode(&DeleteAclsResponse::default().with_filter_results(results.collect()))
}

fn check_enabled(ctx: &Ctx) -> Result<(), EntryError> {
    let off = || (Refusal::SecurityDisabled, "No Authorizer is configured on the broker".into());
    if ctx.broker.reader().authorizes() { Ok(()) } else { Err(off()) }
}

pub(super) fn check_size(changes: usize) -> Result<(), EntryError> {
    let too_many = || (Refusal::PolicyViolation, format!("A request may hold at most {MAX_CHANGES} changes.").into());
    if changes <= MAX_CHANGES { Ok(()) } else { Err(too_many()) }
}

/// Explains why the coordinator refused a whole request.
pub(super) fn not_stored(refusal: Refusal) -> EntryError {
    let why = if refusal == Refusal::KafkaStorageError {
        "The disk is full. Send the request again when it has room."
    } else if refusal == Refusal::PolicyViolation {
        "The request has too many broad filters, so nothing was deleted. Send fewer at a time."
    } else {
        "The broker is stopping. Send the request again."
    };
    (refusal, why.into())
}

pub(super) fn explained((refusal, why): (Refusal, String)) -> EntryError {
    (refusal, why.into())
}

fn parse<T>(field: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<T, EntryError> {
    from_code(code).ok_or_else(|| (Refusal::InvalidRequest, format!("The {field} {code} is not valid here.").into()))
}

/// An unknown code is refused, because reading it as ANY would delete more than was asked for (S-873, C-102).
fn parse_or_any<T>(field: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<Option<T>, EntryError> {
    (code != ANY).then(|| parse(field, code, from_code)).transpose()
}

fn acl(creation: &AclCreation) -> Result<Acl, EntryError> {
    Ok(Acl {
        resource_type: parse("resource type", creation.resource_type, ResourceType::from_code)?,
        pattern: parse("pattern type", creation.resource_pattern_type, PatternType::from_code)?,
        name: creation.resource_name.to_string(),
        principal: creation.principal.to_string(),
        host: creation.host.to_string(),
        operation: parse("operation", creation.operation, Operation::from_code)?,
        permission: parse("permission type", creation.permission_type, Permission::from_code)?,
    })
}

fn filter(requested: &DeleteAclsFilter) -> Result<AclFilter, EntryError> {
    Ok(AclFilter {
        resource_type: parse_or_any("resource type", requested.resource_type_filter, ResourceType::from_code)?,
        pattern: parse("pattern type", requested.pattern_type_filter, PatternFilter::from_code)?,
        name: requested.resource_name_filter.as_deref().map(str::to_owned),
        principal: requested.principal_filter.as_deref().map(str::to_owned),
        host: requested.host_filter.as_deref().map(str::to_owned),
        operation: parse_or_any("operation", requested.operation, Operation::from_code)?,
        permission: parse_or_any("permission type", requested.permission_type, Permission::from_code)?,
    })
}

/// Describes the ACLs of one resource.
fn described(acls: &[&Acl]) -> Option<DescribeAclsResource> {
    let (resource_type, pattern, name) = acls.first()?.resource();
    let entry = |acl: &&Acl| {
        AclDescription::default()
            .with_principal(acl.principal.clone().into())
            .with_host(acl.host.clone().into())
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code())
    };
    let resource = DescribeAclsResource::default()
        .with_resource_type(resource_type.code())
        .with_pattern_type(pattern.code())
        .with_resource_name(name.to_owned().into());
    Some(resource.with_acls(acls.iter().map(entry).collect()))
}

fn deleted(acl: Acl) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl::default()
        .with_error_message(None)
        .with_resource_type(acl.resource_type.code())
        .with_pattern_type(acl.pattern.code())
        .with_resource_name(acl.name.into())
        .with_principal(acl.principal.into())
        .with_host(acl.host.into())
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code())
}
