//! Decompresses a request body, up to a limit.

use std::io::Read as _;

use flate2::bufread::MultiGzDecoder;
use http::{HeaderMap, header};
use trimaran_api::ApiError;

/// Returns whether the request declares a body in gzip.
///
/// # Errors
/// Returns 415 for any other encoding.
pub fn is_gzip(headers: &HeaderMap) -> Result<bool, ApiError> {
    let mut is_gzip = false;
    for coding in headers.get_all(header::CONTENT_ENCODING) {
        match coding
            .as_bytes()
            .trim_ascii()
            .to_ascii_lowercase()
            .as_slice()
        {
            b"" | b"identity" => {}
            b"gzip" | b"x-gzip" if !is_gzip => is_gzip = true,
            other => {
                let message = format!(
                    "Content-Encoding '{:.40}' is not supported; use gzip once, or none",
                    String::from_utf8_lossy(other)
                );
                return Err(ApiError::new(415, message));
            }
        }
    }
    Ok(is_gzip)
}

/// Decompresses all members of a body.
///
/// # Errors
/// Returns 400 if the body is damaged, and 413 if its content exceeds `bytes_max`.
pub fn gunzip(body: &[u8], bytes_max: usize) -> Result<Vec<u8>, ApiError> {
    let mut plain = Vec::new();
    let read = MultiGzDecoder::new(body)
        .take(bytes_max as u64 + 1)
        .read_to_end(&mut plain);
    read.map_err(|error| ApiError::new(400, format!("the body is not valid gzip: {error}")))?;
    if plain.len() > bytes_max {
        return Err(ApiError::new(
            413,
            format!("the body is larger than {bytes_max} bytes after decompression"),
        ));
    }
    Ok(plain)
}
