//! Tests the responses for features that Trimaran does not have: ACLs, quotas and SASL.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::{
    CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeClientQuotasRequest,
    SaslHandshakeRequest,
};
use kafka_protocol::protocol::StrBytes;
use tokio::io::AsyncReadExt as _;
use trimaran_types::KafkaError;

use crate::kafka::test_client::{Client, versions};

#[tokio::test]
async fn acl_requests_return_security_disabled() {
    let mut client = Client::connected().await;
    let disabled = KafkaError::SecurityDisabled.code();
    for version in versions::<DescribeAclsRequest>() {
        let all = DescribeAclsRequest::default()
            .with_resource_type_filter(1)
            .with_pattern_type_filter(1)
            .with_operation(1)
            .with_permission_type(1);
        let response = client.call(version, &all).await;
        assert_eq!(
            (response.error_code, response.resources.len()),
            (disabled, 0)
        );
        let creation = AclCreation::default()
            .with_resource_type(2)
            .with_resource_pattern_type(3)
            .with_operation(3)
            .with_permission_type(3);
        let request = CreateAclsRequest::default().with_creations(vec![creation]);
        let response = client.call(version, &request).await;
        assert_eq!(response.results[0].error_code, disabled);
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(1)
            .with_pattern_type_filter(3)
            .with_operation(1)
            .with_permission_type(1);
        let filters = vec![filter; 2];
        let request = DeleteAclsRequest::default().with_filters(filters);
        let response = client.call(version, &request).await;
        assert_eq!(response.filter_results[1].error_code, disabled);
    }
}

#[tokio::test]
async fn acl_with_an_unknown_element_closes_the_connection() {
    let mut client = Client::connected().await;
    let request = CreateAclsRequest::default().with_creations(vec![AclCreation::default()]);
    client.send(3, &request).await;
    assert_eq!(client.stream.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn describe_client_quotas_returns_no_entries() {
    let mut client = Client::connected().await;
    for version in versions::<DescribeClientQuotasRequest>() {
        let users = StrBytes::from_static_str("user");
        let user_component = ComponentData::default().with_entity_type(users);
        let request = DescribeClientQuotasRequest::default().with_components(vec![user_component]);
        let response = client.call(version, &request).await;
        assert_eq!(
            (response.error_code, response.entries),
            (0, Some(Vec::new()))
        );
    }
}

#[tokio::test]
async fn sasl_handshake_returns_illegal_sasl_state() {
    let mut client = Client::connected().await;
    for version in versions::<SaslHandshakeRequest>() {
        let mechanism = StrBytes::from_static_str("PLAIN");
        let request = SaslHandshakeRequest::default().with_mechanism(mechanism);
        let response = client.call(version, &request).await;
        let illegal_state = KafkaError::IllegalSaslState.code();
        assert_eq!(
            (response.error_code, response.mechanisms.len()),
            (illegal_state, 0)
        );
    }
}
