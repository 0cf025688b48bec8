//! [`QueryArgs`]: the query parameters of a URL, looked up by name.
//!
//! An invalid number is rejected with status 400 and error code 40002, as in other REST proxies.
//! Unknown parameters are ignored.

use axum::extract::{FromRequestParts, Query};
use axum::http::request::Parts;
use trimaran_api::ApiError;

use super::HttpError;

/// The decoded query parameters.
#[derive(Debug, Default)]
pub(super) struct QueryArgs(Vec<(String, String)>);

impl<S: Send + Sync> FromRequestParts<S> for QueryArgs {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, HttpError> {
        let parsed = Query::<Vec<(String, String)>>::from_request_parts(parts, state).await;
        let Query(args) =
            parsed.map_err(|error| bad_request(format!("invalid query string: {error}")))?;
        Ok(Self(args))
    }
}

impl QueryArgs {
    /// Returns the parameter's value, if it is present and not empty.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        let (_, value) = self.0.iter().find(|(key, _)| key == name)?;
        (!value.is_empty()).then_some(value.as_str())
    }

    /// Parses the parameter as a non-negative integer, if it is present.
    pub(super) fn number(&self, name: &str) -> Result<Option<u64>, ApiError> {
        let Some(text) = self.text(name) else {
            return Ok(None);
        };
        text.parse().map(Some).map_err(|_| {
            let truncated: String = text.chars().take(64).collect();
            bad_request(format!(
                "invalid value '{truncated}' for '{name}': expected a non-negative integer"
            ))
        })
    }
}

/// Creates an error with status 400 and error code 40002.
pub(super) fn bad_request(message: String) -> ApiError {
    ApiError::new(40002, message)
}
