//! `SaslHandshake` (17) and `SaslAuthenticate` (36): logs a client in as one of the users that may
//! act as a node. The HTTP routes accept the same credentials.

use bytes::Bytes;
use trimaran_kafka_wire::connection::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use trimaran_kafka_wire::connection::sasl_handshake::{
    SaslHandshakeRequest, SaslHandshakeResponse,
};
use trimaran_security::sasl::SaslMechanism;
use trimaran_transport::LoginStep;
use trimaran_types::KafkaError;

use super::context::Context;

/// The progress of a connection's only login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SaslState {
    Initial,
    Authenticating(SaslMechanism),
    Complete,
    /// The connection closes after the response.
    Failed,
}

impl SaslState {
    pub(super) fn handshake(
        &mut self,
        context: &Context,
        request: &SaslHandshakeRequest,
    ) -> SaslHandshakeResponse {
        let (Self::Initial, Some(login)) = (*self, &context.app.access().nodes().login) else {
            return SaslHandshakeResponse {
                error_code: KafkaError::IllegalSaslState.into(),
                mechanisms: Vec::new(),
            };
        };
        let enabled = login.mechanisms().iter().copied();
        let mechanism = enabled.clone().find(|it| it.name() == request.mechanism);
        *self = mechanism.map_or(Self::Failed, Self::Authenticating);
        SaslHandshakeResponse {
            error_code: (&mechanism.ok_or(KafkaError::UnsupportedSaslMechanism)).into(),
            mechanisms: enabled.map(|it| it.name().to_owned()).collect(),
        }
    }

    pub(super) async fn authenticate(
        &mut self,
        context: &Context,
        request: &SaslAuthenticateRequest,
    ) -> SaslAuthenticateResponse {
        let access = context.app.access();
        let (Self::Authenticating(mechanism), Some(login)) = (*self, &access.nodes().login) else {
            return error_response(KafkaError::IllegalSaslState, "no login is in progress");
        };
        let audit =
            |address, cause: &str| access.audit_failed_login(mechanism.name(), address, cause);
        let step = login.authenticate(&context.peer, mechanism, &request.auth_bytes, audit);
        let message = match step.await {
            Some(LoginStep::Challenge(message)) => message,
            Some(LoginStep::Complete(message)) => {
                *self = Self::Complete;
                message
            }
            None => {
                *self = Self::Failed;
                let message = "Authentication failed: invalid credentials; a controller accepts \
                               only the nodes and super users whose passwords its configuration has, \
                               or who have a Kerberos ticket";
                return error_response(KafkaError::SaslAuthenticationFailed, message);
            }
        };
        SaslAuthenticateResponse {
            auth_bytes: Bytes::from(message).into(),
            ..Default::default()
        }
    }
}

fn error_response(error: KafkaError, message: &str) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse {
        error_code: error.into(),
        error_message: Some(message.to_owned()),
        ..Default::default()
    }
}
