//! SASL logins.

use trimaran_kafka_wire::connection::sasl_handshake::{
    SaslHandshakeRequest, SaslHandshakeResponse,
};
use trimaran_types::KafkaError;

use super::{Context, Request};

/// Client ids and mechanism names are truncated to this length in the log.
const NAME_BYTES_MAX: usize = 100;

pub(super) async fn sasl_handshake(
    context: &Context,
    request: Request<SaslHandshakeRequest>,
) -> SaslHandshakeResponse {
    let mechanism = &request.body.mechanism;
    let client = request.context.client_id.as_deref().unwrap_or_default();
    tracing::warn!(
        address = %context.address,
        client = &client[..client.floor_char_boundary(NAME_BYTES_MAX)],
        mechanism = &mechanism[..mechanism.floor_char_boundary(NAME_BYTES_MAX)],
        "rejected a SASL handshake because this listener does not support SASL: set the client's \
         `security.protocol` to PLAINTEXT"
    );
    SaslHandshakeResponse {
        error_code: KafkaError::IllegalSaslState.into(),
        mechanisms: Vec::new(),
    }
}
