//! Request and response headers, and the functions that encode and decode whole frames.
//!
//! The encoding functions return a frame with its length prefix. The decoding functions take the
//! bytes after that prefix, and ignore any bytes after the message.

use std::sync::Arc;

use bytes::Bytes;

use crate::{AnyRequest, ApiKey, ApiRequest, Codec, DecodeError, Frame, Reader, Writer};

/// The header of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestHeader {
    /// The API.
    pub api_key: ApiKey,
    /// The version of the request, which its response has too.
    pub api_version: i16,
    /// The id that the response repeats.
    pub correlation_id: i32,
    /// The client's `client.id`.
    pub client_id: Option<Arc<str>>,
}

/// The header of a response, with the properties of the request that determine its format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResponseHeader {
    /// The request's API, which is not sent.
    pub api_key: ApiKey,
    /// The request's version, which is not sent.
    pub api_version: i16,
    /// The id from the request.
    pub correlation_id: i32,
}

impl RequestHeader {
    /// Decodes the header of a request, and returns it with the undecoded body.
    ///
    /// # Errors
    /// Returns [`DecodeError::Unsupported`] if the API or its version is not declared, and another
    /// error if the header is malformed.
    pub fn decode(frame: Bytes) -> Result<(Self, Reader), DecodeError> {
        let mut reader = Reader::new(frame, false);
        let (key, version, correlation_id) = (reader.i16()?, reader.i16()?, reader.i32()?);
        let api_key = ApiKey::from_code(key).filter(|api| api.versions().contains(&version));
        let api_key = api_key.ok_or(DecodeError::Unsupported {
            key,
            version,
            correlation_id,
        })?;
        // The client id never uses the compact encoding, so that brokers can read it in versions that
        // they do not know.
        let client_id = reader.nullable_text()?;
        reader.set_flexible(api_key.is_flexible(version));
        reader.tags()?;
        let header = Self {
            api_key,
            api_version: version,
            correlation_id,
            client_id,
        };
        Ok((header, reader))
    }

    /// Decodes the body that follows this header. Records and byte fields share the frame's buffer.
    ///
    /// # Errors
    /// Fails if the body is malformed or exceeds the decoder's bounds.
    pub fn decode_body<R: ApiRequest>(&self, mut body: Reader) -> Result<R, DecodeError> {
        debug_assert_eq!(self.api_key, R::KEY);
        R::decode(&mut body, self.api_version)
    }

    /// Returns the header of the response to this request.
    pub const fn response_header(&self) -> ResponseHeader {
        ResponseHeader {
            api_key: self.api_key,
            api_version: self.api_version,
            correlation_id: self.correlation_id,
        }
    }
}

impl ResponseHeader {
    /// Starts a response frame with this header.
    fn writer(self) -> Writer {
        let mut writer = Writer::framed();
        writer.i32(self.correlation_id);
        writer.set_flexible(response_header_has_tags(self.api_key, self.api_version));
        writer.tag_count(0);
        writer.set_flexible(self.api_key.is_flexible(self.api_version));
        writer
    }
}

/// The `ApiVersions` header never has tagged fields, because the client does not know the broker's
/// versions yet (KIP-511).
fn response_header_has_tags(api_key: ApiKey, version: i16) -> bool {
    api_key.is_flexible(version) && api_key != ApiKey::ApiVersions
}

/// Decodes a request of any declared API and version.
///
/// # Errors
/// Fails if the request is unsupported or malformed, or exceeds the decoder's bounds.
pub fn decode_request(frame: Bytes) -> Result<(RequestHeader, AnyRequest), DecodeError> {
    let (header, mut body) = RequestHeader::decode(frame)?;
    let request = AnyRequest::decode(&header, &mut body)?;
    Ok((header, request))
}

/// Encodes a request in the version of `header`, which must name the request's API.
pub fn encode_request<R: ApiRequest>(header: &RequestHeader, request: &R) -> Frame {
    debug_assert_eq!(header.api_key, R::KEY);
    let mut writer = Writer::framed();
    writer.i16(header.api_key.code());
    writer.i16(header.api_version);
    writer.i32(header.correlation_id);
    writer.nullable_string(header.client_id.as_deref());
    writer.set_flexible(header.api_key.is_flexible(header.api_version));
    writer.tag_count(0);
    request.encode(&mut writer, header.api_version);
    writer.finish()
}

/// Encodes the response to a request of type `R`. The frame shares large record buffers.
pub fn encode_response<R: ApiRequest>(header: ResponseHeader, response: &R::Response) -> Frame {
    debug_assert_eq!(header.api_key, R::KEY);
    let mut writer = header.writer();
    response.encode(&mut writer, header.api_version);
    writer.finish()
}

/// Decodes the response to a request of type `R` and this `version`.
///
/// # Errors
/// Fails if the response is malformed or exceeds the decoder's bounds.
pub fn decode_response<R: ApiRequest>(
    frame: Bytes,
    version: i16,
) -> Result<(ResponseHeader, R::Response), DecodeError> {
    let mut reader = Reader::new(frame, response_header_has_tags(R::KEY, version));
    let header = ResponseHeader {
        api_key: R::KEY,
        api_version: version,
        correlation_id: reader.i32()?,
    };
    reader.tags()?;
    reader.set_flexible(R::KEY.is_flexible(version));
    Ok((header, Codec::decode(&mut reader, version)?))
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;

    use bytes::Buf as _;

    use super::*;
    use crate::connection::api_versions::ApiVersionsRequest;
    use crate::records::fetch::{self, FetchRequest, FetchResponse};
    use crate::records::produce::{self, ProduceRequest};
    use crate::reference_test::{request_header, without_length};
    use crate::topics::delete_topics::{self, DeleteTopicsRequest, DeleteTopicsResponse};

    #[test]
    fn undeclared_keys_and_versions_are_reported_with_the_correlation_id() {
        for (key, version) in [(4_i16, 0_i16), (-1, 0), (0, 2), (18, 99)] {
            let frame = [
                &key.to_be_bytes()[..],
                &version.to_be_bytes(),
                &[0, 0, 0, 7],
            ]
            .concat();
            let correlation_id = 7;
            let expected = DecodeError::Unsupported {
                key,
                version,
                correlation_id,
            };
            assert_eq!(decode_request(frame.into()), Err(expected));
        }
    }

    #[test]
    fn decoded_records_are_the_only_owner_of_the_request_buffer() {
        let partition = produce::RequestPartition {
            index: 0,
            records: Bytes::from(vec![7; 100]).into(),
        };
        let topic = produce::RequestTopic {
            partition_data: vec![partition],
            ..Default::default()
        };
        let request = ProduceRequest {
            topic_data: vec![topic],
            ..Default::default()
        };
        let frame = without_length(encode_request(
            &request_header(ApiKey::Produce, 9),
            &request,
        ));
        let buffer = frame.as_ptr_range();
        let (header, body) = RequestHeader::decode(frame).unwrap();
        let mut decoded: ProduceRequest = header.decode_body(body).unwrap();
        let records = decoded.topic_data[0]
            .partition_data
            .remove(0)
            .records
            .into_bytes();
        assert!(buffer.contains(&records.as_ptr()));
        assert!(records.is_unique());
    }

    #[test]
    fn response_shares_large_record_buffers_and_copies_small_ones() {
        let buffers = [10, 5_000, 6_000].map(|length| Bytes::from(vec![7; length]));
        let partition = fetch::ResponsePartition {
            records: buffers.to_vec().into(),
            ..Default::default()
        };
        let topic = fetch::ResponseTopic {
            partitions: vec![partition],
            ..Default::default()
        };
        let response = FetchResponse {
            responses: vec![topic],
            ..Default::default()
        };
        let header = request_header(ApiKey::Fetch, 12).response_header();
        let frame = encode_response::<FetchRequest>(header, &response);
        let mut slices = [IoSlice::new(&[]); 16];
        frame.chunks_vectored(&mut slices);
        let is_shared = |buffer: Bytes| slices.iter().any(|it| it.as_ptr() == buffer.as_ptr());
        assert_eq!(buffers.map(is_shared), [false, true, true]);
        let decoded = decode_response::<FetchRequest>(without_length(frame), 12);
        assert_eq!(decoded, Ok((header, response)));
    }

    #[test]
    fn null_is_neither_sent_nor_accepted_before_a_field_is_nullable() {
        let responses = vec![delete_topics::ResponseTopic::default()];
        let response = DeleteTopicsResponse {
            responses,
            ..Default::default()
        };
        for (version, expected) in [(5, Some(String::new())), (6, None)] {
            let header = request_header(ApiKey::DeleteTopics, version).response_header();
            let frame = without_length(encode_response::<DeleteTopicsRequest>(header, &response));
            let (_, decoded) = decode_response::<DeleteTopicsRequest>(frame, version).unwrap();
            assert_eq!(decoded.responses[0].name, expected);
        }
        // Metadata requests with a null topic list.
        let decode = |version| {
            let frame = [&[0, 3, 0, version, 0, 0, 0, 7][..], &[0xff; 6]].concat();
            decode_request(frame.into()).err()
        };
        assert_eq!(
            [0, 1].map(decode),
            [Some(DecodeError::UnexpectedNull), None]
        );
    }

    #[test]
    fn fields_outside_their_versions_are_not_encoded() {
        let request = ApiVersionsRequest {
            node_id: 3,
            ..Default::default()
        };
        let frame = encode_request(&request_header(ApiKey::ApiVersions, 4), &request);
        let expected = encode_request(
            &request_header(ApiKey::ApiVersions, 4),
            &ApiVersionsRequest::default(),
        );
        assert_eq!(without_length(frame), without_length(expected));
    }

    #[test]
    fn unknown_tags_and_tags_of_later_versions_are_skipped() {
        let frame = encode_request(&request_header(ApiKey::Fetch, 12), &FetchRequest::default());
        let mut frame = without_length(frame).to_vec();
        assert_eq!(frame.pop(), Some(0));
        // Tag 0 is the cluster id, tag 1 exists from version 15, and tag 9 is unknown.
        frame.extend(b"\x03\x00\x02\x02c\x01\x01x\x09\x02yz");
        let expected = FetchRequest {
            cluster_id: Some("c".to_owned()),
            ..Default::default()
        };
        assert_eq!(
            decode_request(frame.into()).unwrap().1,
            AnyRequest::Fetch(expected)
        );
    }

    #[test]
    fn elements_of_tagged_fields_count_towards_the_limit() {
        // An array of 300,000 booleans.
        let array = Bytes::from([vec![0xe1, 0xa7, 0x12], vec![0; 300_000]].concat());
        let mut reader = Reader::new(Bytes::new(), true);
        let mut decode = || {
            reader
                .decode_tagged::<Vec<bool>>(&array, 0)
                .map(|it| it.len())
        };
        assert_eq!(decode(), Ok(300_000));
        assert_eq!(decode(), Err(DecodeError::TooManyElements));
    }
}
