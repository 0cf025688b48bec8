//! `SaslHandshake` (17) and `SaslAuthenticate` (36) outside a login, which `login` handles.
//!
//! As in Kafka, both fail with `ILLEGAL_SASL_STATE` and leave the connection open.

use trimaran_kafka_wire::connection::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use trimaran_kafka_wire::connection::sasl_handshake::{
    SaslHandshakeRequest, SaslHandshakeResponse,
};
use trimaran_security::sasl::quoted;
use trimaran_types::KafkaError;

use super::{Context, Request};

pub(super) async fn sasl_handshake(
    context: &Context,
    request: Request<SaslHandshakeRequest>,
) -> SaslHandshakeResponse {
    tracing::warn!(
        address = %context.address,
        client = %quoted(request.context.client_id.as_deref().unwrap_or_default()),
        mechanism = %quoted(&request.body.mechanism),
        "rejected a SASL handshake because {}",
        illegal_state_cause(context)
    );
    SaslHandshakeResponse {
        error_code: KafkaError::IllegalSaslState.into(),
        mechanisms: Vec::new(),
    }
}

pub(super) async fn sasl_authenticate(
    context: &Context,
    _: Request<SaslAuthenticateRequest>,
) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse {
        error_code: KafkaError::IllegalSaslState.into(),
        error_message: Some(illegal_state_cause(context)),
        ..Default::default()
    }
}

fn illegal_state_cause(context: &Context) -> String {
    let listener = &context.listener;
    let cause = if !listener.protocol.uses_sasl() {
        "this listener does not support SASL"
    } else if listener.is_exempt(&context.peer) {
        "this listener supports SASL only over TLS"
    } else {
        return "the client has already logged in: only a session that expires can be renewed, at \
                most once a second"
            .to_owned();
    };
    let protocol = listener.protocol;
    format!("{cause}: set the client's `security.protocol` to {protocol}")
}
