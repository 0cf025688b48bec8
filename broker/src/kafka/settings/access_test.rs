//! Tests of the ACL checks of the APIs that change settings.

use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::KafkaError;

use crate::kafka::test_client::{Client, text};
use crate::rest::test_client::TestBroker;

#[tokio::test]
async fn each_resource_type_has_its_own_denial_which_precedes_the_name() {
    let broker = TestBroker::enforcing();
    broker.allow("ANONYMOUS", Operation::AlterConfigs, Resource::topic("t"));
    let mut client = Client::with_broker(broker).await;
    for (resource_type, name, expected) in [
        (2, "t", None),
        (2, "unknown", Some(KafkaError::TopicAuthorizationFailed)),
        (2, "not a name", Some(KafkaError::TopicAuthorizationFailed)),
        (4, "", Some(KafkaError::ClusterAuthorizationFailed)),
        (16, "metrics", Some(KafkaError::ClusterAuthorizationFailed)),
        (32, "t", Some(KafkaError::GroupAuthorizationFailed)),
        (3, "t", Some(KafkaError::InvalidRequest)),
    ] {
        let resource = AlterConfigsResource::default()
            .with_resource_type(resource_type)
            .with_resource_name(text(name));
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let error = client.call(1, &request).await.responses[0].error_code;
        assert_eq!(
            error,
            expected.map_or(0, KafkaError::code),
            "{resource_type} {name}"
        );
    }
}
