//! [`BufferedResponse`]: a successful response with its whole body, and its decoders.

use bytes::Bytes;
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use serde::de::DeserializeOwned;

use super::CallError;
use crate::controller::{MetadataLogPage, MetadataSnapshot, RelayedViews};
use crate::{body, headers};

/// A successful response with its whole body. Code that sends and retries requests returns this
/// type, so that it is not compiled once for every message.
///
/// Each decoder returns [`CallError::Unreadable`] if the body is not the expected message.
#[derive(Debug)]
pub struct BufferedResponse {
    /// The response headers.
    pub headers: HeaderMap,
    /// The undecoded body.
    pub body: Bytes,
    /// The server's address, as `host:port`.
    pub address: String,
}

impl BufferedResponse {
    /// Decodes the body as JSON.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, CallError> {
        // An empty response (204) is decoded as null, so that the caller can expect `()`.
        let json: &[u8] = if self.body.is_empty() {
            b"null"
        } else {
            &self.body
        };
        serde_json::from_slice(json).map_err(|error| self.unreadable(&error))
    }

    /// Decodes the body as MessagePack.
    pub fn msgpack<T: DeserializeOwned>(&self) -> Result<T, CallError> {
        body::from_msgpack(&self.body).map_err(|error| self.unreadable(&error))
    }

    /// Decodes the body according to its content type. This compiles two decoders for `T`, so a
    /// caller that knows the format should name it.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, CallError> {
        let content_type = self.headers.get(CONTENT_TYPE);
        if content_type.is_some_and(|it| it.as_bytes().starts_with(headers::MSGPACK.as_bytes())) {
            self.msgpack()
        } else {
            self.json()
        }
    }

    fn unreadable(&self, cause: &dyn std::error::Error) -> CallError {
        CallError::Unreadable {
            address: self.address.clone(),
            cause: cause.to_string(),
        }
    }
}

/// These messages contain metadata records, whose decoders are large. Functions that are neither
/// generic nor inlined compile them in this crate only.
impl BufferedResponse {
    /// Decodes a page of the metadata log.
    #[inline(never)]
    pub fn metadata_log_page(&self) -> Result<MetadataLogPage, CallError> {
        self.decode()
    }

    /// Decodes a snapshot of the metadata.
    #[inline(never)]
    pub fn metadata_snapshot(&self) -> Result<MetadataSnapshot, CallError> {
        self.decode()
    }

    /// Decodes the controllers' views that another broker has relayed.
    #[inline(never)]
    pub fn relayed_views(&self) -> Result<RelayedViews, CallError> {
        self.msgpack()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode<T: DeserializeOwned>(
        content_type: &str,
        body: &'static [u8],
    ) -> Result<T, CallError> {
        let response = BufferedResponse {
            headers: HeaderMap::from_iter([(CONTENT_TYPE, content_type.parse().unwrap())]),
            body: Bytes::from_static(body),
            address: "a:1".to_owned(),
        };
        response.decode()
    }

    #[test]
    fn body_is_decoded_according_to_its_content_type() {
        assert_eq!(decode("", b"7"), Ok(7));
        assert_eq!(decode("", b""), Ok(()));
        assert!(matches!(
            decode::<u8>("", &[7]),
            Err(CallError::Unreadable { .. })
        ));
        assert_eq!(decode(headers::MSGPACK, &[7]), Ok(7));
    }
}
