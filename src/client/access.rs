//! Requests that manage users and ACLs.

use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest,
    DescribeUserScramCredentialsRequest,
};

use oncelog_auth::scram;
use oncelog_config::Secret;
use oncelog_engine::access::{ANY, Acl, Operation, PatternType, Permission, ResourceType, ScramMechanism};

use super::cluster::text;
use super::codes::RESOURCE_NOT_FOUND;
use super::{ClientError, ClusterClient, RequestRecipient};

impl ClusterClient {
    /// The user, mechanism and iterations of every SCRAM credential, sorted.
    pub async fn credentials(&mut self) -> Result<Vec<(String, ScramMechanism, i32)>, ClientError> {
        const API: &str = "DescribeUserScramCredentials";
        let response = self
            .call(&RequestRecipient::AnyBroker, 0..=0, &DescribeUserScramCredentialsRequest::default().with_users(None))
            .await?;
        ClientError::check_code(API, response.error_code, response.error_message.as_ref())?;
        let mut all = Vec::new();
        for user in &response.results {
            ClientError::check_code(API, user.error_code, user.error_message.as_ref())?;
            for credential in &user.credential_infos {
                let mechanism = ScramMechanism::from_code(credential.mechanism)
                    .ok_or_else(|| ClientError::protocol(API, "a mechanism is unknown"))?;
                all.push((user.user.to_string(), mechanism, credential.iterations));
            }
        }
        all.sort();
        Ok(all)
    }

    /// Sets one credential, because Kafka accepts one change per user in a request. Only the salted password is sent.
    pub async fn set_credential(
        &mut self,
        user: &str,
        mechanism: ScramMechanism,
        password: &Secret,
        iterations: u16,
    ) -> Result<(), ClientError> {
        let salt = scram::new_salt();
        let salted = scram::salted_password(mechanism, password.expose().as_bytes(), &salt, iterations.into());
        let change = ScramCredentialUpsertion::default()
            .with_name(text(user))
            .with_mechanism(mechanism.code())
            .with_iterations(iterations.into())
            .with_salt(salt.into())
            .with_salted_password(salted.into());
        self.alter_credential(AlterUserScramCredentialsRequest::default().with_upsertions(vec![change])).await
    }

    /// Deletes one credential, and returns whether it existed.
    pub async fn delete_credential(&mut self, user: &str, mechanism: ScramMechanism) -> Result<bool, ClientError> {
        let change = ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(mechanism.code());
        match self.alter_credential(AlterUserScramCredentialsRequest::default().with_deletions(vec![change])).await {
            Err(failure) if failure.code() == Some(RESOURCE_NOT_FOUND) => Ok(false),
            deleted => deleted.map(|()| true),
        }
    }

    async fn alter_credential(&mut self, request: AlterUserScramCredentialsRequest) -> Result<(), ClientError> {
        const API: &str = "AlterUserScramCredentials";
        let response = self.call(&RequestRecipient::AnyBroker, 0..=0, &request).await?;
        let result =
            response.results.first().ok_or_else(|| ClientError::protocol(API, "the response omits the user"))?;
        ClientError::check_code(API, result.error_code, result.error_message.as_ref())
    }

    /// All ACLs, or those that name one principal.
    pub async fn acls(&mut self, principal: Option<&str>) -> Result<Vec<Acl>, ClientError> {
        let known = self.acls_or_unknown(principal).await?.into_iter().collect::<Option<_>>();
        known.ok_or_else(|| ClientError::protocol("DescribeAcls", "an ACL is of a kind that is unknown here"))
    }

    /// The same, with `None` for each ACL of a kind that is unknown here.
    pub async fn acls_or_unknown(&mut self, principal: Option<&str>) -> Result<Vec<Option<Acl>>, ClientError> {
        const API: &str = "DescribeAcls";
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(ANY)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(ANY)
            .with_principal_filter(principal.map(text))
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let response = self.call(&RequestRecipient::AnyBroker, 1..=3, &request).await?;
        ClientError::check_code(API, response.error_code, response.error_message.as_ref())?;
        let acls =
            response.resources.iter().flat_map(|resource| resource.acls.iter().map(|acl| described(resource, acl)));
        Ok(acls.collect())
    }

    /// Adds an ACL. An existing ACL is not an error.
    pub async fn create_acl(&mut self, acl: &Acl) -> Result<(), ClientError> {
        const API: &str = "CreateAcls";
        let creation = AclCreation::default()
            .with_resource_type(acl.resource_type.code())
            .with_resource_name(text(&acl.name))
            .with_resource_pattern_type(acl.pattern.code())
            .with_principal(text(&acl.principal))
            .with_host(text(&acl.host))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code());
        let response = self
            .call(&RequestRecipient::AnyBroker, 1..=3, &CreateAclsRequest::default().with_creations(vec![creation]))
            .await?;
        let result =
            response.results.first().ok_or_else(|| ClientError::protocol(API, "the response omits the ACL"))?;
        ClientError::check_code(API, result.error_code, result.error_message.as_ref())
    }

    /// Deletes exactly this ACL, and returns whether it existed.
    pub async fn delete_acl(&mut self, acl: &Acl) -> Result<bool, ClientError> {
        const API: &str = "DeleteAcls";
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(acl.resource_type.code())
            .with_resource_name_filter(Some(text(&acl.name)))
            .with_pattern_type_filter(acl.pattern.code())
            .with_principal_filter(Some(text(&acl.principal)))
            .with_host_filter(Some(text(&acl.host)))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code());
        let response = self
            .call(&RequestRecipient::AnyBroker, 1..=3, &DeleteAclsRequest::default().with_filters(vec![filter]))
            .await?;
        let result =
            response.filter_results.first().ok_or_else(|| ClientError::protocol(API, "the response omits the ACL"))?;
        ClientError::check_code(API, result.error_code, result.error_message.as_ref())?;
        for matched in &result.matching_acls {
            ClientError::check_code(API, matched.error_code, matched.error_message.as_ref())?;
        }
        Ok(!result.matching_acls.is_empty())
    }
}

fn described(resource: &DescribeAclsResource, acl: &AclDescription) -> Option<Acl> {
    Some(Acl {
        resource_type: ResourceType::from_code(resource.resource_type)?,
        pattern: PatternType::from_code(resource.pattern_type)?,
        name: resource.resource_name.to_string(),
        principal: acl.principal.to_string(),
        host: acl.host.to_string(),
        operation: Operation::from_code(acl.operation)?,
        permission: Permission::from_code(acl.permission_type)?,
    })
}
