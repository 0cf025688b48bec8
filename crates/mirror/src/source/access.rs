//! Reads the source's ACLs, quotas and users. It also writes the ACLs of a fence, which are the only
//! changes that a mirror makes to its source.

use trimaran_kafka_client::{ClientError, Target, check};
use trimaran_kafka_wire::security::create_acls::{
    AclCreation, CreateAclsRequest, CreateAclsResponse,
};
use trimaran_kafka_wire::security::delete_acls::{
    AclFilter, DeleteAclsRequest, DeleteAclsResponse,
};
use trimaran_kafka_wire::security::describe_acls::DescribeAclsRequest;
use trimaran_kafka_wire::security::describe_client_quotas::{
    DescribeClientQuotasRequest, QuotaEntry,
};
use trimaran_kafka_wire::security::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use trimaran_security::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use trimaran_security::quota::{EntityName, QuotaEntity, QuotaKind, QuotaValue};
use trimaran_types::KafkaError;

use super::{Source, SourceError};

/// Kafka's code for a filter that matches every value.
const ANY: i8 = 1;

/// The quotas of one user, client id or address.
pub type SourceQuota = (QuotaEntity, Vec<(QuotaKind, QuotaValue)>);

impl Source {
    /// Returns the ACLs that Trimaran can represent, or `None` if the source has no authoriser.
    ///
    /// # Errors
    /// Fails if the source does not respond, or the mirror may not describe the cluster.
    pub async fn acls(&mut self) -> Result<Option<Vec<Acl>>, SourceError> {
        let request = DescribeAclsRequest {
            resource_type_filter: ANY,
            resource_name_filter: None,
            pattern_type_filter: ANY,
            principal_filter: None,
            host_filter: None,
            operation: ANY,
            permission_type: ANY,
        };
        let response = self.client.call(&Target::Any, &request, |it| {
            check(it.error_code, &it.error_message)
        });
        let response = match response.await {
            Err(error) if error.kafka_error() == Some(KafkaError::SecurityDisabled) => {
                return Ok(None);
            }
            response => response?,
        };
        let acls = response.resources.iter().flat_map(|resource| {
            resource.acls.iter().filter_map(|acl| {
                Some(Acl {
                    resource_type: ResourceType::from_code(resource.resource_type)?,
                    resource_name: resource.resource_name.clone(),
                    pattern_type: PatternType::from_code(resource.pattern_type)?,
                    principal: acl.principal.clone(),
                    host: acl.host.clone(),
                    operation: Operation::from_code(acl.operation)?,
                    permission: Permission::from_code(acl.permission_type)?,
                })
            })
        });
        Ok(Some(acls.collect()))
    }

    /// Creates ACLs.
    ///
    /// # Errors
    /// Fails if one is rejected. Others may have been created.
    pub async fn create_acls(&mut self, acls: &[Acl]) -> Result<(), SourceError> {
        let creation = |acl: &Acl| AclCreation {
            resource_type: acl.resource_type.code(),
            resource_name: acl.resource_name.clone(),
            resource_pattern_type: acl.pattern_type.code(),
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
        };
        let creations = acls.iter().map(creation).collect();
        let verify = |response: &CreateAclsResponse| {
            (response.results.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
        };
        self.client
            .call(
                &Target::Controller,
                &CreateAclsRequest { creations },
                verify,
            )
            .await?;
        Ok(())
    }

    /// Deletes exactly these ACLs.
    ///
    /// # Errors
    /// Fails if a deletion is rejected.
    pub async fn delete_acls(&mut self, acls: &[Acl]) -> Result<(), SourceError> {
        let filter = |acl: &Acl| AclFilter {
            resource_type_filter: acl.resource_type.code(),
            resource_name_filter: Some(acl.resource_name.clone()),
            pattern_type_filter: acl.pattern_type.code(),
            principal_filter: Some(acl.principal.clone()),
            host_filter: Some(acl.host.clone()),
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
        };
        let filters = acls.iter().map(filter).collect();
        let verify = |response: &DeleteAclsResponse| {
            (response.filter_results.iter())
                .try_for_each(|it| check(it.error_code, &it.error_message))
        };
        self.client
            .call(&Target::Controller, &DeleteAclsRequest { filters }, verify)
            .await?;
        Ok(())
    }

    /// Returns the client quotas that Trimaran can represent.
    ///
    /// # Errors
    /// Fails if the source does not respond, or the mirror may not describe the cluster's settings.
    pub async fn quotas(&mut self) -> Result<Vec<SourceQuota>, SourceError> {
        let request = DescribeClientQuotasRequest::default();
        let response = self.client.call(&Target::Any, &request, |it| {
            check(it.error_code, &it.error_message)
        });
        Ok(response
            .await?
            .entries
            .into_iter()
            .flatten()
            .filter_map(quota_of)
            .collect())
    }

    /// Returns the names of the users with SCRAM credentials.
    ///
    /// # Errors
    /// Fails if the source does not respond, or the mirror may not describe the cluster.
    pub async fn scram_users(&mut self) -> Result<Vec<String>, ClientError> {
        let request = DescribeUserScramCredentialsRequest { users: None };
        let response = self.client.call(&Target::Any, &request, |it| {
            check(it.error_code, &it.error_message)
        });
        Ok(response
            .await?
            .results
            .into_iter()
            .map(|it| it.user)
            .collect())
    }
}

fn quota_of(entry: QuotaEntry) -> Option<SourceQuota> {
    let mut entity = QuotaEntity::default();
    for component in entry.entity {
        let slot = match component.entity_type.as_str() {
            "user" => &mut entity.user,
            "client-id" => &mut entity.client_id,
            "ip" => &mut entity.ip,
            _ => return None,
        };
        *slot = Some(
            component
                .entity_name
                .map_or(EntityName::Default, EntityName::Named),
        );
    }
    let values = entry.values.iter();
    let values = values.filter_map(|it| Some((it.key.parse().ok()?, it.value.try_into().ok()?)));
    Some((entity, values.collect()))
}
