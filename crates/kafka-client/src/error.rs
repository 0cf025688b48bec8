//! The errors of the client. None of them repeats a password or a token.

use trimaran_kafka_wire::{ApiKey, ErrorCode};
use trimaran_types::KafkaError;

use crate::Endpoint;

/// Why a client's settings cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot use {subject}: {cause}")]
pub struct ConfigError {
    /// The setting or the file.
    pub subject: String,
    /// The cause and the remedy.
    pub cause: String,
}

impl ConfigError {
    pub(crate) fn new(subject: &str, cause: impl ToString) -> Self {
        let (subject, cause) = (subject.to_owned(), cause.to_string());
        Self { subject, cause }
    }
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// The connection failed or timed out. The broker may have processed the request.
    #[error("no response from {0}: {1}")]
    Network(Endpoint, String),
    /// One side has rejected the other's certificate or TLS parameters.
    #[error("the TLS handshake with {0} failed: {1}")]
    Tls(Endpoint, String),
    /// The broker or the token endpoint has rejected the login.
    #[error("cannot log in: {0}")]
    Login(String),
    /// The token endpoint cannot be reached, or has a temporary fault.
    #[error("the token endpoint is unavailable: {0}")]
    TokenEndpoint(String),
    /// The response violates the protocol.
    #[error("invalid response from {0}: {1}")]
    Protocol(Endpoint, String),
    /// The broker and the client have no common version of the API.
    #[error("the node does not support {0}")]
    Unsupported(ApiKey),
    /// The response has an error code, and possibly a message.
    #[error("{}", describe(*.0, .1.as_deref()))]
    Broker(ErrorCode, Option<String>),
}

impl ClientError {
    /// Returns the error that the broker reported, if Trimaran knows its code.
    pub fn kafka_error(&self) -> Option<KafkaError> {
        match self {
            Self::Broker(code, _) => known(*code),
            _ => None,
        }
    }

    /// Returns whether another attempt may succeed.
    pub fn is_retriable(&self) -> bool {
        matches!(self, Self::Network(..) | Self::TokenEndpoint(_))
            || self.kafka_error().is_some_and(KafkaError::is_retriable)
    }
}

impl From<KafkaError> for ClientError {
    fn from(error: KafkaError) -> Self {
        Self::Broker(error.into(), None)
    }
}

/// Converts the error fields of a response into a result.
///
/// # Errors
/// Returns [`ClientError::Broker`] unless `code` means success.
pub fn check(code: ErrorCode, message: &Option<String>) -> Result<(), ClientError> {
    match code {
        ErrorCode::NONE => Ok(()),
        _ => Err(ClientError::Broker(code, message.clone())),
    }
}

fn known(code: ErrorCode) -> Option<KafkaError> {
    let mut errors = KafkaError::ALL.iter().copied();
    errors.find(|it| it.code() == code.0)
}

fn describe(code: ErrorCode, message: Option<&str>) -> String {
    match (message.filter(|it| !it.is_empty()), known(code)) {
        (Some(message), _) => message.to_owned(),
        (None, Some(error)) => format!("the broker responded with {error}"),
        (None, None) => format!("the broker responded with error {}", code.0),
    }
}
