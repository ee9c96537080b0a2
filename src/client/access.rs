//! Users and ACLs.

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

use super::cluster::text;
use super::{ClientError, Cluster, Recipient};
use crate::auth::scram;
use crate::config::Secret;
use crate::engine::access::{ANY, Acl, Operation, PatternType, Permission, ResourceType, ScramMechanism};

const RESOURCE_NOT_FOUND: i16 = 91;

impl Cluster {
    /// The user, mechanism and iterations of every SCRAM credential, sorted.
    ///
    /// # Errors
    /// No answer, or a refusal.
    pub async fn credentials(&mut self) -> Result<Vec<(String, ScramMechanism, i32)>, ClientError> {
        const WHAT: &str = "DescribeUserScramCredentials";
        let answer = self
            .call(&Recipient::AnyBroker, 0..=0, &DescribeUserScramCredentialsRequest::default().with_users(None))
            .await?;
        ClientError::check_code(WHAT, answer.error_code, answer.error_message.as_ref())?;
        let mut all = Vec::new();
        for user in &answer.results {
            ClientError::check_code(WHAT, user.error_code, user.error_message.as_ref())?;
            for own in &user.credential_infos {
                let mechanism = ScramMechanism::from_code(own.mechanism)
                    .ok_or_else(|| ClientError::protocol(WHAT, "a mechanism is unknown"))?;
                all.push((user.user.to_string(), mechanism, own.iterations));
            }
        }
        all.sort();
        Ok(all)
    }

    /// Sets one credential: Kafka takes one change for a user in a request. The password is salted here and not sent.
    ///
    /// # Errors
    /// No answer, or a refusal.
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

    /// Deletes one credential, and says whether it existed.
    ///
    /// # Errors
    /// No answer, or a refusal.
    pub async fn delete_credential(&mut self, user: &str, mechanism: ScramMechanism) -> Result<bool, ClientError> {
        let change = ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(mechanism.code());
        match self.alter_credential(AlterUserScramCredentialsRequest::default().with_deletions(vec![change])).await {
            Err(failure) if failure.code() == Some(RESOURCE_NOT_FOUND) => Ok(false),
            deleted => deleted.map(|()| true),
        }
    }

    async fn alter_credential(&mut self, request: AlterUserScramCredentialsRequest) -> Result<(), ClientError> {
        const WHAT: &str = "AlterUserScramCredentials";
        let answer = self.call(&Recipient::AnyBroker, 0..=0, &request).await?;
        let result = answer.results.first().ok_or_else(|| ClientError::protocol(WHAT, "the user is left out"))?;
        ClientError::check_code(WHAT, result.error_code, result.error_message.as_ref())
    }

    /// All ACLs, or those that name one principal.
    ///
    /// # Errors
    /// No answer, or a refusal.
    pub async fn acls(&mut self, principal: Option<&str>) -> Result<Vec<Acl>, ClientError> {
        const WHAT: &str = "DescribeAcls";
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(ANY)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(ANY)
            .with_principal_filter(principal.map(text))
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let answer = self.call(&Recipient::AnyBroker, 1..=3, &request).await?;
        ClientError::check_code(WHAT, answer.error_code, answer.error_message.as_ref())?;
        let acls =
            answer.resources.iter().flat_map(|resource| resource.acls.iter().map(|own| described(resource, own)));
        acls.collect::<Option<_>>()
            .ok_or_else(|| ClientError::protocol(WHAT, "an ACL is of a kind that is unknown here"))
    }

    /// Adds an ACL. It is no error if it exists.
    ///
    /// # Errors
    /// No answer, or a refusal.
    pub async fn create_acl(&mut self, acl: &Acl) -> Result<(), ClientError> {
        const WHAT: &str = "CreateAcls";
        let creation = AclCreation::default()
            .with_resource_type(acl.resource_type.code())
            .with_resource_name(text(&acl.name))
            .with_resource_pattern_type(acl.pattern.code())
            .with_principal(text(&acl.principal))
            .with_host(text(&acl.host))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code());
        let answer = self
            .call(&Recipient::AnyBroker, 1..=3, &CreateAclsRequest::default().with_creations(vec![creation]))
            .await?;
        let result = answer.results.first().ok_or_else(|| ClientError::protocol(WHAT, "the ACL is left out"))?;
        ClientError::check_code(WHAT, result.error_code, result.error_message.as_ref())
    }

    /// Deletes exactly this ACL, and says whether it existed.
    ///
    /// # Errors
    /// No answer, or a refusal.
    pub async fn delete_acl(&mut self, acl: &Acl) -> Result<bool, ClientError> {
        const WHAT: &str = "DeleteAcls";
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(acl.resource_type.code())
            .with_resource_name_filter(Some(text(&acl.name)))
            .with_pattern_type_filter(acl.pattern.code())
            .with_principal_filter(Some(text(&acl.principal)))
            .with_host_filter(Some(text(&acl.host)))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code());
        let answer =
            self.call(&Recipient::AnyBroker, 1..=3, &DeleteAclsRequest::default().with_filters(vec![filter])).await?;
        let result = answer.filter_results.first().ok_or_else(|| ClientError::protocol(WHAT, "the ACL is left out"))?;
        ClientError::check_code(WHAT, result.error_code, result.error_message.as_ref())?;
        for matched in &result.matching_acls {
            ClientError::check_code(WHAT, matched.error_code, matched.error_message.as_ref())?;
        }
        Ok(!result.matching_acls.is_empty())
    }
}

fn described(resource: &DescribeAclsResource, own: &AclDescription) -> Option<Acl> {
    Some(Acl {
        resource_type: ResourceType::from_code(resource.resource_type)?,
        pattern: PatternType::from_code(resource.pattern_type)?,
        name: resource.resource_name.to_string(),
        principal: own.principal.to_string(),
        host: own.host.to_string(),
        operation: Operation::from_code(own.operation)?,
        permission: Permission::from_code(own.permission_type)?,
    })
}
