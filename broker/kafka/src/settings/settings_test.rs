//! Tests the config APIs in every version. No controller is running, so metadata changes fail.

use kafka_protocol::messages::alter_configs_request::{
    AlterConfigsResource as OldResource, AlterableConfig as OldConfig,
};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    AlterConfigsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest,
    ListConfigResourcesRequest,
};
use trimaran_metadata::record::{Config, ConfigResourceType};
use trimaran_test_broker::TestBroker;
use trimaran_types::KafkaError;

use crate::test_client::{Client, NO_CONTROLLER, text, versions};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;

#[tokio::test]
async fn describe_configs_returns_each_setting_with_its_source() {
    let mut client = Client::connected().await;
    let resource = |kind, name: &str| {
        DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configuration_keys(None)
    };
    let single_setting = vec![text("retention.ms")];
    let single_setting = resource(TOPIC, "t").with_configuration_keys(Some(single_setting));
    let resources = vec![
        resource(TOPIC, "t"),
        single_setting,
        resource(BROKER, "1"),
        resource(BROKER, ""),
        resource(TOPIC, "u"),
        resource(BROKER, "9"),
        resource(99, "t"),
    ];
    for version in versions::<DescribeConfigsRequest>() {
        let request = DescribeConfigsRequest::default()
            .with_resources(resources.clone())
            .with_include_synonyms(true)
            .with_include_documentation(version >= 3);
        let response = client.call(version, &request).await;
        let errors = response.results.iter().map(|result| result.error_code);
        let invalid = KafkaError::InvalidRequest.code();
        let unknown = KafkaError::UnknownTopicOrPartition.code();
        let expected = [0, 0, 0, 0, unknown, invalid, invalid];
        assert_eq!(errors.collect::<Vec<_>>(), expected, "version {version}");
        assert!(response.results[0].configs.len() > 20);
        let [retention] = &response.results[1].configs[..] else {
            panic!(
                "expected only the requested setting: {:?}",
                response.results[1]
            );
        };
        let value = retention.value.as_deref();
        assert_eq!((value, retention.config_source), (Some("604800000"), 5));
        assert_eq!(&*retention.synonyms[0].name, "log.retention.ms");
        assert_eq!(retention.config_type, if version >= 3 { 5 } else { 0 });
        // In versions without this field, the decoder returns an empty string.
        let documentation = retention.documentation.as_deref().unwrap_or_default();
        assert_eq!(!documentation.is_empty(), version >= 3);
        let broker_configs = &response.results[2].configs;
        let node = broker_configs
            .iter()
            .find(|it| &*it.name == "node.id")
            .unwrap();
        assert_eq!((node.config_source, node.read_only), (4, true));
        let partitions = broker_configs
            .iter()
            .find(|it| &*it.name == "num.partitions");
        let partitions = partitions.unwrap();
        assert_eq!((partitions.config_source, partitions.read_only), (5, false));
    }
}

#[tokio::test]
async fn config_changes_are_validated_and_forwarded() {
    let mut client = Client::impatient().await;
    let change = |name: &str, operation, value: Option<&str>| {
        AlterableConfig::default()
            .with_name(text(name))
            .with_config_operation(operation)
            .with_value(value.map(text))
    };
    let append_compact = change("cleanup.policy", 2, Some("compact"));
    let table = [
        (vec![change("retention.ms", 0, Some("5"))], NO_CONTROLLER),
        (vec![change("retention.ms", 1, None)], NO_CONTROLLER),
        (vec![append_compact], NO_CONTROLLER),
        (vec![change("nobody.has.this", 0, Some("5"))], NO_CONTROLLER),
        (
            vec![change("retention.ms", 2, Some("5"))],
            KafkaError::InvalidConfig,
        ),
        (
            vec![change("retention.ms", 0, None)],
            KafkaError::InvalidRequest,
        ),
        (
            vec![change("retention.ms", 9, Some("5"))],
            KafkaError::InvalidRequest,
        ),
        (
            vec![change("a", 1, None), change("a", 1, None)],
            KafkaError::InvalidRequest,
        ),
    ];
    for version in versions::<IncrementalAlterConfigsRequest>() {
        for (changes, expected) in &table {
            let resource = AlterConfigsResource::default()
                .with_resource_type(TOPIC)
                .with_resource_name(text("t"))
                .with_configs(changes.clone());
            let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
            let response = client.call(version, &request).await;
            assert_eq!(
                response.responses[0].error_code,
                expected.code(),
                "{changes:?}"
            );
        }
        let resource = AlterConfigsResource::default().with_resource_type(BROKER);
        let disk_throttle = "replica.alter.log.dirs.io.max.bytes.per.second";
        let resource = resource.with_configs(vec![change(disk_throttle, 1, None)]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let response = client.call(version, &request).await;
        assert_eq!(response.responses[0].error_code, NO_CONTROLLER.code());
    }
    for version in versions::<AlterConfigsRequest>() {
        let config = OldConfig::default().with_name(text("retention.ms"));
        let config = config.with_value(Some(text("5")));
        let resource = OldResource::default()
            .with_resource_type(BROKER)
            .with_configs(vec![config]);
        let request = AlterConfigsRequest::default();
        let once = request.clone().with_resources(vec![resource.clone()]);
        let response = client.call(version, &once).await;
        assert_eq!(response.responses[0].error_code, NO_CONTROLLER.code());
        let twice = request.with_resources(vec![resource.clone(), resource]);
        let response = client.call(version, &twice).await;
        let invalid_request = KafkaError::InvalidRequest.code();
        assert_eq!(response.responses[1].error_code, invalid_request);
    }
}

#[tokio::test]
async fn config_resources_include_topics_and_brokers_but_no_groups_without_settings() {
    let mut client = Client::connected().await;
    for (version, types, count) in [
        (0, vec![], 0),
        (1, vec![], 7),
        (1, vec![4], 3),
        (1, vec![GROUP], 0),
    ] {
        let request = ListConfigResourcesRequest::default().with_resource_types(types.clone());
        let response = client.call(version, &request).await;
        let actual = (response.error_code, response.config_resources.len());
        assert_eq!(actual, (0, count), "{version} {types:?}");
    }
}

#[tokio::test]
async fn group_with_settings_is_listed_and_described() {
    let limit = "share.delivery.count.limit";
    let records = [Config {
        resource_type: ConfigResourceType::Group,
        resource_name: "g".to_owned(),
        name: limit.to_owned(),
        value: Some("3".to_owned()),
    }
    .into()];
    let broker = TestBroker::serving().await;
    broker.edit_image(|image| *image = image.replay_pending(&records).unwrap());
    let mut client = Client::with_broker(broker).await;

    let request = ListConfigResourcesRequest::default().with_resource_types(vec![GROUP]);
    let listed = client.call(1, &request).await.config_resources;
    let names: Vec<&str> = listed.iter().map(|it| &*it.resource_name).collect();
    assert_eq!(names, ["g"]);

    let resources = ["g", "other", ""].map(|group| {
        DescribeConfigsResource::default()
            .with_resource_type(GROUP)
            .with_resource_name(text(group))
            .with_configuration_keys(Some(vec![text(limit)]))
    });
    let request = DescribeConfigsRequest::default().with_resources(resources.into());
    let results = client.call(4, &request).await.results;
    for (result, value, source) in [(&results[0], "3", 8), (&results[1], "5", 5)] {
        let config = &result.configs[0];
        assert_eq!(config.value.as_deref(), Some(value));
        assert_eq!((config.config_source, config.config_type), (source, 3));
    }
    assert_eq!(results[2].error_code, KafkaError::InvalidRequest.code());
}

#[tokio::test]
async fn throttles_are_described_only_while_they_are_set() {
    let rate = "leader.replication.throttled.rate";
    let records = [Config {
        resource_type: ConfigResourceType::Broker,
        resource_name: "1".to_owned(),
        name: rate.to_owned(),
        value: Some("1".to_owned()),
    }
    .into()];
    let broker = TestBroker::serving().await;
    broker.edit_image(|image| *image = image.replay_pending(&records).unwrap());
    let mut client = Client::with_broker(broker).await;
    let keys = [
        rate,
        "follower.replication.throttled.rate",
        "replica.alter.log.dirs.io.max.bytes.per.second",
    ];
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER)
        .with_resource_name(text("1"))
        .with_configuration_keys(Some(keys.map(text).into()));
    let request = DescribeConfigsRequest::default()
        .with_resources(vec![resource])
        .with_include_synonyms(true);
    let results = client.call(4, &request).await.results;
    let described = results[0]
        .configs
        .iter()
        .map(|it| (&*it.name, it.synonyms.len()));
    assert_eq!(described.collect::<Vec<_>>(), [(rate, 1)]);
}
