//! Tests of the ACL checks of the APIs that change settings.

use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_broker::TestBroker;
use trimaran_types::KafkaError;

use crate::test_client::{Client, text};

#[tokio::test]
async fn each_resource_type_has_its_own_denial_which_precedes_the_name() {
    let broker = TestBroker::enforcing().await;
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

#[tokio::test]
async fn dead_letter_topic_needs_write_on_that_topic() {
    let broker = TestBroker::enforcing().await;
    broker.allow("ANONYMOUS", Operation::AlterConfigs, Resource::group("g"));
    broker.allow("ANONYMOUS", Operation::Write, Resource::topic("allowed"));
    let mut client = Client::with_broker(broker).await;
    for (topic, is_denied) in [
        ("other", true),
        (" other ", true),
        ("allowed", false),
        ("", false),
    ] {
        let config = AlterableConfig::default()
            .with_name(text("errors.deadletterqueue.topic.name"))
            .with_value(Some(text(topic)));
        let resource = AlterConfigsResource::default()
            .with_resource_type(32)
            .with_resource_name(text("g"))
            .with_configs(vec![config]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let error = client.call(1, &request).await.responses[0].error_code;
        let denial = KafkaError::TopicAuthorizationFailed.code();
        assert_eq!(error == denial, is_denied, "'{topic}': {error}");
    }
}
