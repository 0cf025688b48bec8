//! What is not kept here, and how those who ask are told.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::{
    CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeClientQuotasRequest,
    ListConfigResourcesRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::StrBytes;
use trimaran_types::KafkaError;

use crate::kafka::kafka_test::{Client, versions};

#[tokio::test]
async fn there_are_no_access_control_lists() {
    let mut client = Client::connected().await;
    let disabled = KafkaError::SecurityDisabled.code();
    for version in versions::<DescribeAclsRequest>() {
        let all = DescribeAclsRequest::default()
            .with_resource_type_filter(1)
            .with_pattern_type_filter(1)
            .with_operation(1)
            .with_permission_type(1);
        let told = client.ask(version, &all).await;
        assert_eq!((told.error_code, told.resources.len()), (disabled, 0));
        let creation = AclCreation::default()
            .with_resource_type(2)
            .with_resource_pattern_type(3)
            .with_operation(3)
            .with_permission_type(3);
        let request = CreateAclsRequest::default().with_creations(vec![creation]);
        let told = client.ask(version, &request).await;
        assert_eq!(told.results[0].error_code, disabled);
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(1)
            .with_pattern_type_filter(3)
            .with_operation(1)
            .with_permission_type(1);
        let filters = vec![filter; 2];
        let request = DeleteAclsRequest::default().with_filters(filters);
        let told = client.ask(version, &request).await;
        assert_eq!(told.filter_results[1].error_code, disabled);
    }
}

#[tokio::test]
async fn nobody_has_quotas() {
    let mut client = Client::connected().await;
    for version in versions::<DescribeClientQuotasRequest>() {
        let users = StrBytes::from_static_str("user");
        let of_users = ComponentData::default().with_entity_type(users);
        let request = DescribeClientQuotasRequest::default().with_components(vec![of_users]);
        let told = client.ask(version, &request).await;
        assert_eq!((told.error_code, told.entries), (0, Some(Vec::new())));
    }
}

#[tokio::test]
async fn nobody_logs_in_with_sasl() {
    let mut client = Client::connected().await;
    for version in versions::<SaslHandshakeRequest>() {
        let mechanism = StrBytes::from_static_str("PLAIN");
        let request = SaslHandshakeRequest::default().with_mechanism(mechanism);
        let told = client.ask(version, &request).await;
        let refused = KafkaError::IllegalSaslState.code();
        assert_eq!((told.error_code, told.mechanisms.len()), (refused, 0));
    }
}

#[tokio::test]
async fn topics_and_brokers_have_settings_and_groups_have_none() {
    let mut client = Client::connected().await;
    for (version, types, count) in [
        (0, vec![], 0),
        (1, vec![], 4),
        (1, vec![4], 3),
        // Groups.
        (1, vec![32], 0),
    ] {
        let request = ListConfigResourcesRequest::default().with_resource_types(types.clone());
        let told = client.ask(version, &request).await;
        let found = (told.error_code, told.config_resources.len());
        assert_eq!(found, (0, count), "{version} {types:?}");
    }
}
