//! Error responses for invalid JSON bodies, worded without the parser's internal terms.

use serde_json::error::Category;
use trimaran_api::{ApiError, describe_json_error};

/// Converts a parse error into a 400 response: the body is malformed or does not match the expected
/// schema.
pub fn invalid_json(error: &serde_json::Error) -> ApiError {
    let cause = describe_json_error(error);
    let message = match error.classify() {
        Category::Syntax | Category::Io => format!("the body is not valid JSON: {cause}"),
        Category::Eof => format!("the body is not valid JSON because it ends early: {cause}"),
        Category::Data => format!("invalid request body: {cause}"),
    };
    ApiError::new(400, message)
}

/// Rejects a blank body or JSON `null` with 422.
pub(crate) fn require_non_empty(body: &[u8]) -> Result<(), ApiError> {
    if !matches!(body.trim_ascii(), b"" | b"null") {
        return Ok(());
    }
    let message = "the body is empty: send an object with 'records'";
    Err(ApiError::new(422, message))
}

/// Returns the field name if `error` is serde's "unknown field" error.
pub fn unknown_field(error: &serde_json::Error) -> Option<String> {
    let text = error.to_string();
    let rest = text.strip_prefix("unknown field `")?;
    rest.split_once('`').map(|(name, _)| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct TestBody {
        #[expect(dead_code, reason = "the test uses only its deserialisation errors")]
        one: i64,
    }

    fn error(text: &str) -> serde_json::Error {
        serde_json::from_str::<TestBody>(text).unwrap_err()
    }

    #[test]
    fn each_kind_of_parse_error_has_its_own_message() {
        for (text, fragment) in [
            ("{", "ends early"),
            ("{]", "not valid JSON"),
            (r#"{"one":"x"}"#, "invalid request body"),
            ("1", "expected an object"),
        ] {
            let api_error = invalid_json(&error(text));
            assert_eq!(api_error.body.error_code, 400);
            assert!(api_error.body.message.contains(fragment), "{api_error}");
        }
        assert_eq!(
            unknown_field(&error(r#"{"two":1}"#)).as_deref(),
            Some("two")
        );
        assert_eq!(unknown_field(&error("{")), None);
    }

    #[test]
    fn empty_body_is_distinguished_from_a_malformed_body() {
        for body in ["", " \r\n", "null"] {
            let api_error = require_non_empty(body.as_bytes()).unwrap_err();
            assert_eq!(api_error.status.as_u16(), 422);
            assert!(api_error.body.message.contains("empty"), "{api_error}");
        }
        for body in ["{", "{}", "0"] {
            assert!(require_non_empty(body.as_bytes()).is_ok(), "{body}");
        }
    }
}
