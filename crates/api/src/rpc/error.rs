//! [`CallError`]: the ways in which an HTTP request can fail.

use trimaran_transport::TransportError;

use crate::ApiError;

/// The reason why a request failed. The variant shows whether the server may have executed the
/// request anyway.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum CallError {
    /// The connection failed, so the server has not seen the request.
    #[error("cannot reach {address}: {cause}")]
    Unreachable {
        /// The server's address, as `host:port`.
        address: String,
        /// The operating system's error message.
        cause: String,
    },
    /// The request timed out. The server may have executed it, or may still do so.
    #[error("no response from {address} in time")]
    TimedOut {
        /// The server's address, as `host:port`.
        address: String,
    },
    /// The connection broke after the request was sent. The server may have executed it.
    #[error("the connection to {address} broke before the response arrived: {cause}")]
    Broken {
        /// The server's address, as `host:port`.
        address: String,
        /// The operating system's error message.
        cause: String,
    },
    /// The server returned an error response.
    #[error(transparent)]
    Refused(#[from] ApiError),
    /// The response is not the expected message.
    #[error("invalid response from {address}: {cause}")]
    Unreadable {
        /// The server's address, as `host:port`.
        address: String,
        /// What is wrong with the response.
        cause: String,
    },
}

impl CallError {
    /// Returns whether a retry may succeed, later or at another address.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::TimedOut { .. } | Self::Broken { .. } => true,
            Self::Refused(api_error) => api_error.body.retriable,
            Self::Unreadable { .. } => false,
        }
    }

    /// Returns whether it is certain that the server did not execute the request.
    pub fn is_surely_without_effect(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::Refused(_))
    }

    pub(super) fn from_transport(error: TransportError, address: &str) -> Self {
        let address = address.to_owned();
        match error {
            TransportError::Unreachable(cause) => Self::Unreachable { address, cause },
            TransportError::TimedOut => Self::TimedOut { address },
            TransportError::Broken(cause) => Self::Broken { address, cause },
        }
    }
}
