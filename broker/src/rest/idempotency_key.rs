//! `Idempotency-Key`: the header that makes a produce request safe to retry.

use axum::http::{HeaderMap, HeaderValue};
use trimaran_api::ApiError;
use trimaran_api::headers::{IDEMPOTENCY_KEY, IDEMPOTENT_REPLAYED};

/// Maximum length of a key, in bytes.
const KEY_BYTES_MAX: usize = 255;

/// Returns the request's idempotency key, without the quotes of a structured field.
///
/// # Errors
/// Returns 400 if the key is empty or too long, or if the header is repeated.
pub(super) fn idempotency_key(headers: &HeaderMap) -> Result<Option<&[u8]>, ApiError> {
    let mut values = headers.get_all(IDEMPOTENCY_KEY).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };
    let key = value.as_bytes().trim_ascii();
    let unquoted = key
        .strip_prefix(b"\"")
        .and_then(|key| key.strip_suffix(b"\""));
    let key = unquoted.unwrap_or(key);
    if key.is_empty() || key.len() > KEY_BYTES_MAX || values.next().is_some() {
        let message = format!(
            "the Idempotency-Key header must appear once and have 1 to {KEY_BYTES_MAX} bytes; \
             this one has {}",
            key.len()
        );
        return Err(ApiError::new(400, message));
    }
    Ok(Some(key))
}

/// Returns the header that marks a response as replayed, or `None` if `is_replayed` is false.
pub(super) fn replayed_header(is_replayed: bool) -> Option<[(&'static str, HeaderValue); 1]> {
    is_replayed.then_some([(IDEMPOTENT_REPLAYED, HeaderValue::from_static("true"))])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_unquoted_and_validated() {
        let read = |values: &[&str]| {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append(IDEMPOTENCY_KEY, value.parse().unwrap());
            }
            idempotency_key(&headers).map(|key| key.map(<[u8]>::to_vec))
        };
        let some = |key: &str| Some(key.as_bytes().to_vec());
        assert_eq!(read(&[]).unwrap(), None);
        assert_eq!(read(&["a b"]).unwrap(), some("a b"));
        assert_eq!(read(&[" \"a b\" "]).unwrap(), some("a b"));
        assert_eq!(read(&["\""]).unwrap(), some("\""));
        let long = "x".repeat(256);
        for bad in [&[""][..], &["\"\""], &[&long], &["a", "a"]] {
            assert_eq!(read(bad).unwrap_err().status, 400, "{bad:?}");
        }
        assert!(read(&[&long[1..]]).is_ok());
    }
}
