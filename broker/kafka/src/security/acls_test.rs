//! Tests the ACL APIs, as far as they work without controllers.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use tokio::io::AsyncReadExt as _;
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_broker::TestBroker;
use trimaran_types::KafkaError;

use crate::test_client::{Client, NO_CONTROLLER, text, versions};

const INVALID: i16 = KafkaError::InvalidRequest.code();

fn describe_all() -> DescribeAclsRequest {
    DescribeAclsRequest::default()
        .with_resource_type_filter(1)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(1)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(1)
        .with_permission_type(1)
}

fn creation() -> AclCreation {
    AclCreation::default()
        .with_resource_type(2)
        .with_resource_name(text("t"))
        .with_resource_pattern_type(3)
        .with_principal(text("User:alice"))
        .with_host(text("*"))
        .with_operation(3)
        .with_permission_type(3)
}

fn filter() -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(1)
        .with_pattern_type_filter(3)
        .with_operation(1)
        .with_permission_type(1)
}

async fn create(client: &mut Client, version: i16, creations: Vec<AclCreation>) -> Vec<i16> {
    let request = CreateAclsRequest::default().with_creations(creations);
    let results = client.call(version, &request).await.results;
    results.iter().map(|result| result.error_code).collect()
}

async fn delete(client: &mut Client, version: i16, filters: Vec<DeleteAclsFilter>) -> Vec<i16> {
    let request = DeleteAclsRequest::default().with_filters(filters);
    let results = client.call(version, &request).await.filter_results;
    results.iter().map(|result| result.error_code).collect()
}

/// Connects to an enforcing broker that allows the client one operation on the cluster.
async fn client_allowed(operation: Operation) -> Client {
    let broker = TestBroker::enforcing().await;
    broker.allow("ANONYMOUS", operation, Resource::CLUSTER);
    Client::with_broker(broker).await
}

#[tokio::test]
async fn disabled_authoriser_and_missing_permission_fail_every_item() {
    for (broker, error) in [
        (TestBroker::serving().await, KafkaError::SecurityDisabled),
        (
            TestBroker::enforcing().await,
            KafkaError::ClusterAuthorizationFailed,
        ),
    ] {
        let (mut client, code) = (Client::with_broker(broker).await, error.code());
        for version in versions::<DescribeAclsRequest>() {
            let response = client.call(version, &describe_all()).await;
            assert_eq!((response.error_code, response.resources.len()), (code, 0));
            let creations = vec![creation(), creation().with_operation(1)];
            assert_eq!(create(&mut client, version, creations).await, [code; 2]);
            let filters = vec![filter(), filter().with_operation(99)];
            assert_eq!(delete(&mut client, version, filters).await, [code; 2]);
        }
    }
}

#[tokio::test]
async fn describe_permission_does_not_allow_changes() {
    let mut client = client_allowed(Operation::Describe).await;
    let denied = KafkaError::ClusterAuthorizationFailed.code();
    assert_eq!(create(&mut client, 3, vec![creation()]).await, [denied]);
    assert_eq!(delete(&mut client, 3, vec![filter()]).await, [denied]);
}

#[tokio::test]
async fn acl_with_an_unknown_element_closes_the_connection() {
    let mut client = Client::connected().await;
    let request = CreateAclsRequest::default().with_creations(vec![AclCreation::default()]);
    client.send(3, &request).await;
    assert_eq!(client.stream.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn describe_acls_groups_the_matches_by_pattern() {
    let mut client = client_allowed(Operation::Describe).await;
    client
        .broker
        .allow("bob", Operation::Write, Resource::topic("t"));
    client
        .broker
        .deny("alice", Operation::Read, Resource::topic("t"));
    client
        .broker
        .allow("bob", Operation::Read, Resource::topic("*"));
    client
        .broker
        .allow("bob", Operation::Read, Resource::topic("u"));
    let request = describe_all()
        .with_resource_name_filter(Some(text("t")))
        .with_pattern_type_filter(2);
    let resources = client.call(3, &request).await.resources;
    let described = resources.iter().map(|resource| {
        let acls = resource.acls.iter();
        let acls = acls.map(|acl| (acl.principal.as_str(), acl.operation, acl.permission_type));
        (resource.resource_name.as_str(), acls.collect::<Vec<_>>())
    });
    assert_eq!(
        described.collect::<Vec<_>>(),
        [
            ("*", vec![("User:bob", 3, 3)]),
            ("t", vec![("User:alice", 3, 2), ("User:bob", 4, 3)]),
        ]
    );
    let response = client.call(3, &describe_all().with_operation(99)).await;
    assert_eq!((response.error_code, response.resources.len()), (0, 0));
}

#[tokio::test]
async fn invalid_items_fail_alone_and_valid_ones_go_to_the_controllers() {
    let mut client = client_allowed(Operation::Alter).await;
    let sent = NO_CONTROLLER.code();
    let creations = vec![
        creation().with_resource_type(4),
        creation(),
        creation().with_resource_name(text("")),
        creation().with_principal(text("alice")),
        creation().with_host(text("10.0.0.0/33")),
        creation().with_operation(99),
    ];
    assert_eq!(
        create(&mut client, 3, creations).await,
        [INVALID, sent, INVALID, INVALID, INVALID, INVALID]
    );
    let filters = vec![filter().with_resource_type_filter(99), filter()];
    assert_eq!(delete(&mut client, 3, filters).await, [INVALID, sent]);
}

#[tokio::test]
async fn filter_value_in_one_creation_fails_all_creations() {
    let mut client = client_allowed(Operation::Alter).await;
    let unknown = KafkaError::UnknownServerError.code();
    for invalid in [
        creation().with_operation(1),
        creation().with_resource_pattern_type(2),
    ] {
        let creations = vec![creation(), invalid];
        assert_eq!(create(&mut client, 3, creations).await, [unknown; 2]);
    }
}
