//! Tests the response to a SASL handshake on a listener without SASL.

use kafka_protocol::messages::SaslHandshakeRequest;
use kafka_protocol::protocol::StrBytes;
use trimaran_types::KafkaError;

use crate::kafka::test_client::{Client, versions};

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
