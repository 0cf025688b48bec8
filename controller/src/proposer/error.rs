//! [`ProposeError`] and its conversion to an API error.

use trimaran_api::ApiError;
use trimaran_types::KafkaError;

use crate::decide::DecisionError;

/// The reason why a change failed, or why its outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The decision rejected the request.
    #[error("{}: {}", .0.error, .0.message)]
    Rejected(DecisionError),
    /// This controller is not active, or stopped being so before the change was written.
    #[error("this controller is not the active one")]
    NotController,
    /// The commit timed out or leadership was lost; the change may still take effect.
    #[error("the change was not confirmed in time; it may still take effect")]
    Unknown,
    /// The queue of pending changes is full.
    #[error("too many changes are queued on the active controller; try again in a moment")]
    Busy,
    /// The change cannot be written because it is too large or contradicts the metadata image.
    #[error("the change cannot be written: {0}")]
    Unwritable(String),
}

impl From<ProposeError> for ApiError {
    fn from(error: ProposeError) -> Self {
        let message = error.to_string();
        match error {
            ProposeError::Rejected(rejection) => Self::kafka(rejection.error, rejection.message),
            ProposeError::NotController => Self::kafka(KafkaError::NotController, message),
            ProposeError::Unknown => Self::kafka(KafkaError::RequestTimedOut, message),
            ProposeError::Busy => Self::kafka(KafkaError::BrokerNotAvailable, message),
            ProposeError::Unwritable(_) => Self::kafka(KafkaError::PolicyViolation, message),
        }
    }
}
