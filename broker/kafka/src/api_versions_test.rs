//! Tests the negotiation of API versions.

use bytes::Buf as _;
use kafka_protocol::messages::ApiVersionsRequest;
use kafka_protocol::protocol::StrBytes;
use tokio::io::AsyncWriteExt as _;
use trimaran_kafka_wire::connection::api_versions;
use trimaran_types::KafkaError;

use crate::fields::wire_broker_id;
use crate::test_client::{Client, versions};

#[tokio::test]
async fn api_versions_responds_to_supported_and_newer_versions() {
    let mut client = Client::connected().await;
    let request = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("test"))
        .with_client_software_version(StrBytes::from_static_str("1"));
    for version in versions::<ApiVersionsRequest>() {
        let response = client.call(version, &request).await;
        assert_eq!(response.error_code, 0);
        let range = |key| {
            let api = response
                .api_keys
                .iter()
                .find(|api| api.api_key == key)
                .unwrap();
            (api.min_version, api.max_version)
        };
        assert_eq!((range(18), range(0)), ((0, 5), (0, 13)));
    }
    // An ApiVersions request of version 9, whose format the broker does not know.
    let newer = b"\0\0\0\x0c\0\x12\0\x09\0\0\0\x07\xff\xff\xff\xff";
    client.stream.write_all(newer).await.unwrap();
    let mut response_frame = client.read_frame().await;
    assert_eq!(response_frame.get_i32(), 7);
    assert_eq!(
        response_frame.get_i16(),
        KafkaError::UnsupportedVersion.code()
    );
    assert!(response_frame.get_i32() > 0);
}

#[tokio::test]
async fn api_versions_5_checks_the_expected_cluster_and_broker() {
    let mut client = Client::connected().await;
    let ops = client.broker.app.ops().unwrap();
    let (own_cluster, own_id) = (
        ops.metadata.cluster_id().to_string(),
        wire_broker_id(ops.metadata.broker_id()),
    );
    let (invalid, rebootstrap) = (KafkaError::InvalidRequest, KafkaError::RebootstrapRequired);
    for (cluster_id, node_id, expected) in [
        (None, -1, None),
        (Some(&*own_cluster), own_id, None),
        (Some(&*own_cluster), -1, Some(invalid)),
        (None, own_id, Some(invalid)),
        (Some(&*own_cluster), own_id + 1, Some(rebootstrap)),
        (Some("other"), own_id, Some(rebootstrap)),
    ] {
        let request = api_versions::ApiVersionsRequest {
            client_software_name: "test".to_owned(),
            client_software_version: "1".to_owned(),
            cluster_id: cluster_id.map(str::to_owned),
            node_id,
        };
        let response = client.call_declared(5, &request).await;
        assert_eq!(response.error_code, expected.into(), "{request:?}");
        assert_eq!(response.api_keys.is_empty(), expected.is_some());
    }
}
