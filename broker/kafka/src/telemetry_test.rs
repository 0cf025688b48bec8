//! Tests the subscriptions and pushes of client telemetry.

use bytes::Bytes;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    ApiVersionsRequest, DescribeConfigsRequest, GetTelemetrySubscriptionsRequest,
    GetTelemetrySubscriptionsResponse, ListConfigResourcesRequest, PushTelemetryRequest,
};
use trimaran_metadata::record::{Config, ConfigResourceType};
use trimaran_records::Codec;
use trimaran_types::{ClientInstanceId, KafkaError};

use crate::test_client::{Client, text};

/// Encodes one gauge as OpenTelemetry's `MetricsData`.
fn gauge(name: &str, value: f64) -> Vec<u8> {
    let field = |tag: u8, bytes: &[u8]| [&[(tag << 3) | 2, bytes.len() as u8], bytes].concat();
    let point = [&[0x21][..], &value.to_le_bytes()].concat();
    let metric = [field(1, name.as_bytes()), field(5, &field(1, &point))].concat();
    field(1, &field(2, &field(2, &metric)))
}

fn gzip(plain: &[u8]) -> Vec<u8> {
    Codec::Gzip { level: 1 }.compress_bytes(plain).unwrap()
}

async fn subscribe(client: &mut Client) -> GetTelemetrySubscriptionsResponse {
    let request = GetTelemetrySubscriptionsRequest::default();
    let response = client.call(0, &request).await;
    assert_eq!(response.error_code, 0);
    response
}

async fn push(
    client: &mut Client,
    subscription: &GetTelemetrySubscriptionsResponse,
    codec: i8,
    payload: Vec<u8>,
) -> i16 {
    let request = PushTelemetryRequest::default()
        .with_client_instance_id(subscription.client_instance_id)
        .with_subscription_id(subscription.subscription_id)
        .with_compression_type(codec)
        .with_metrics(Bytes::from(payload));
    client.call(0, &request).await.error_code
}

fn configure(client: &Client, settings: &[(&str, &str)]) {
    let records = settings.iter().map(|(name, value)| {
        let config = Config {
            resource_type: ConfigResourceType::ClientMetrics,
            resource_name: "s".to_owned(),
            name: (*name).to_owned(),
            value: Some((*value).to_owned()),
        };
        config.into()
    });
    let records: Vec<_> = records.collect();
    let broker = &client.broker;
    broker.edit_image(|image| *image = image.replay_pending(&records).unwrap());
}

#[tokio::test]
async fn pushed_latency_is_listed_and_the_series_only_on_request() {
    let mut client = Client::connected().await;
    let name = "org.apache.kafka.producer.request.latency.avg";
    let subscription = subscribe(&mut client).await;
    let mut prefixes = subscription.requested_metrics.iter();
    assert!(prefixes.any(|prefix| name.starts_with(prefix.as_str())));
    let payload = gzip(&gauge(name, 2.5));
    assert_eq!(
        push(&mut client, &subscription, 1, payload.clone()).await,
        0
    );
    let early = push(&mut client, &subscription, 1, payload).await;
    assert_eq!(early, KafkaError::ThrottlingQuotaExceeded.code());

    let security = &client.broker.app.ops().unwrap().security;
    let id = ClientInstanceId::from_uuid(subscription.client_instance_id);
    for (selected, series) in [(None, 0), (Some(id), 1)] {
        let instances = security.local_clients(selected).instances;
        assert_eq!(instances.len(), 1);
        assert_eq!(instances[0].client_id, "a test");
        assert_eq!(instances[0].summary.latency_avg_ms, Some(2.5));
        assert_eq!(instances[0].metrics.len(), series);
    }
}

#[tokio::test]
async fn oversized_or_malformed_push_is_rejected() {
    let mut client = Client::connected().await;
    let mut subscription = subscribe(&mut client).await;
    let oversized = vec![0; subscription.telemetry_max_bytes as usize + 1];
    for (codec, payload, expected) in [
        (1, gzip(&oversized), KafkaError::TelemetryTooLarge),
        (0, oversized, KafkaError::TelemetryTooLarge),
        (1, gauge("m", 1.0), KafkaError::InvalidRecord),
        (0, b"\x0a\x05".to_vec(), KafkaError::InvalidRecord),
        (5, Vec::new(), KafkaError::UnsupportedCompressionType),
    ] {
        subscription = subscribe(&mut client).await;
        let code = push(&mut client, &subscription, codec, payload).await;
        assert_eq!(code, expected.code());
    }
    subscription.client_instance_id = uuid::Uuid::nil();
    let code = push(&mut client, &subscription, 0, Vec::new()).await;
    assert_eq!(code, KafkaError::InvalidRequest.code());
    let security = &client.broker.app.ops().unwrap().security;
    assert_eq!(security.local_clients(None).instances, []);
}

#[tokio::test]
async fn changed_subscription_reaches_the_clients_whose_software_matches() {
    let mut client = Client::connected().await;
    let mut other = client.connect_again().await;
    let software = ApiVersionsRequest::default()
        .with_client_software_name(text("kgo"))
        .with_client_software_version(text("1.20"));
    client.call(3, &software).await;
    let subscription = subscribe(&mut client).await;
    let unaffected = subscribe(&mut other).await;
    let settings = [("metrics", "*"), ("match", "client_software_name=kgo")];
    configure(&client, &settings);

    assert_eq!(push(&mut other, &unaffected, 0, Vec::new()).await, 0);
    let stale = push(&mut client, &subscription, 0, Vec::new()).await;
    assert_eq!(stale, KafkaError::UnknownSubscriptionId.code());
    let request = GetTelemetrySubscriptionsRequest::default()
        .with_client_instance_id(subscription.client_instance_id);
    let renewed = client.call(0, &request).await;
    assert_eq!(renewed.requested_metrics, [text("*")]);
    assert_eq!(renewed.client_instance_id, subscription.client_instance_id);
    assert_eq!(push(&mut client, &renewed, 0, Vec::new()).await, 0);
}

#[tokio::test]
async fn release_with_a_defect_learns_of_telemetry_only_if_a_subscription_exists() {
    let mut client = Client::connected().await;
    let count_apis = async |client: &mut Client, version: &str| {
        let request = ApiVersionsRequest::default()
            .with_client_software_name(text("apache-kafka-java"))
            .with_client_software_version(text(version));
        let apis = client.call(3, &request).await.api_keys;
        apis.iter()
            .filter(|api| matches!(api.api_key, 71 | 72))
            .count()
    };
    assert_eq!(count_apis(&mut client, "3.9.0").await, 2);
    assert_eq!(count_apis(&mut client, "3.8.0").await, 0);
    configure(&client, &[("metrics", "a")]);
    assert_eq!(count_apis(&mut client, "3.8.0").await, 2);
}

#[tokio::test]
async fn subscription_is_listed_and_described_as_a_config_resource() {
    let mut client = Client::connected().await;
    configure(&client, &[("metrics", "a,b")]);
    let listed = client.call(0, &ListConfigResourcesRequest::default()).await;
    let resources = listed.config_resources.iter();
    assert!(resources.map(|resource| &*resource.resource_name).eq(["s"]));

    let resource = DescribeConfigsResource::default()
        .with_resource_type(16)
        .with_resource_name(text("s"))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let results = client.call(4, &request).await.results;
    let described = results[0].configs.iter().map(|config| {
        let value = config.value.as_deref().unwrap();
        (
            &*config.name,
            value,
            config.config_source,
            config.config_type,
        )
    });
    let expected = [
        ("interval.ms", "300000", 5, 3),
        ("match", "", 5, 7),
        ("metrics", "a,b", 7, 7),
    ];
    assert_eq!(described.collect::<Vec<_>>(), expected);
}
