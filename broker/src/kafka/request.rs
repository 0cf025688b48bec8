//! `Request`: a request's body and the header that all APIs share.

use bytes::Bytes;
use trimaran_data_plane::partition::AppendOrder;

use super::apis::{API_VERSIONS, Api, find_api};
use super::wire::{DecodeError, Reader, Writer};

/// The first eight bytes of a request, whose layout is the same in every API and version.
#[derive(Debug)]
pub(super) struct RequestHeader {
    pub(super) key: i16,
    pub(super) version: i16,
    pub(super) correlation_id: i32,
}

/// A request whose API key and version this broker supports.
#[derive(Debug)]
pub(super) struct Request {
    /// The API version.
    pub(super) version: i16,
    /// The `client.id` from the header.
    pub(super) client_id: Option<String>,
    /// The request body.
    pub(super) body: Reader,
    /// Orders pipelined produce requests. The connection's next request starts when this is
    /// dropped.
    pub(super) turn: AppendOrder,
}

/// The result of parsing a request header.
#[derive(Debug)]
pub(super) enum ParsedRequest {
    /// A request that has a handler.
    Supported(&'static Api, RequestHeader, Request),
    /// A request whose API key or version this broker does not support.
    Unsupported(RequestHeader),
}

/// Parses the request header.
pub(super) fn parse(frame: Bytes) -> Result<ParsedRequest, DecodeError> {
    let mut body = Reader::new(frame, false);
    let header = RequestHeader {
        key: body.i16()?,
        version: body.i16()?,
        correlation_id: body.i32()?,
    };
    let Some(api) = find_api(header.key).filter(|api| api.supports(header.version)) else {
        return Ok(ParsedRequest::Unsupported(header));
    };
    // The client id never uses the compact encoding, so that brokers can read it in versions that
    // they do not know.
    let client_id = body.nullable_string()?;
    body.set_flexible(api.is_flexible(header.version));
    body.tags()?;
    let request = Request {
        version: header.version,
        client_id,
        body,
        turn: AppendOrder::default(),
    };
    Ok(ParsedRequest::Supported(api, header, request))
}

impl Request {
    /// Decodes the body with `read`, and skips its trailing tagged fields.
    pub(super) fn read<T>(
        &mut self,
        read: impl FnOnce(&mut Reader, i16) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        let message = read(&mut self.body, self.version)?;
        self.body.tags()?;
        Ok(message)
    }
}

impl RequestHeader {
    /// Returns a writer that already holds the response header for this request.
    pub(super) fn response_writer(&self, api: &Api) -> Writer {
        let is_flexible = api.is_flexible(self.version);
        // The ApiVersions header has no tagged fields, because the client does not know the
        // broker's versions yet (KIP-511).
        let has_tags = is_flexible && api.key != API_VERSIONS;
        Writer::response(self.correlation_id, has_tags, is_flexible)
    }
}
