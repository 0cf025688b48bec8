//! TRANSITION: converts partition and routing errors for handlers that do not call `ops` yet.

use trimaran_api::ApiError;
use trimaran_data_plane::blocking::BlockingTaskError;

use crate::ops::OpError;
use crate::ops::records::errors;
use crate::peer::routing::RoutingError;

pub(super) fn work_failed(error: BlockingTaskError) -> ApiError {
    OpError::from(error).into()
}

impl From<RoutingError> for ApiError {
    fn from(error: RoutingError) -> Self {
        OpError::from(error).into()
    }
}

pub(super) fn append_error(error: RoutingError) -> ApiError {
    errors::append_error(error).into()
}
