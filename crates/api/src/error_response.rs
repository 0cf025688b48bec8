//! Encodes an [`ApiError`] as an HTTP response.

use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, Response, StatusCode};

use crate::ApiError;

impl ApiError {
    /// Returns the response with this error's status and JSON body. A transient status asks the
    /// caller to retry after a second.
    pub fn to_response<B: From<Vec<u8>>>(&self) -> Response<B> {
        let bytes = serde_json::to_vec(&self.body).expect("an error body has only string keys");
        let mut response = Response::new(B::from(bytes));
        *response.status_mut() = self.status;
        // The broker reads the extension to record the request.
        response.extensions_mut().insert(self.body.clone());
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if let StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS = self.status {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_transient_errors_have_retry_after() {
        for (error_code, is_transient) in [(50302, true), (42901, true), (40403, false)] {
            let response = ApiError::new(error_code, "x").to_response::<Vec<u8>>();
            assert_eq!(u32::from(response.status().as_u16()), error_code / 100);
            assert_eq!(response.headers().contains_key(RETRY_AFTER), is_transient);
        }
    }
}
