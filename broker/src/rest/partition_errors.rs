//! TRANSITION: converts partition and routing errors for handlers that do not call `ops` yet.

use trimaran_api::ApiError;

use crate::ops::OpError;
use crate::peer::routing::RoutingError;

impl From<RoutingError> for ApiError {
    fn from(error: RoutingError) -> Self {
        OpError::from(error).into()
    }
}
