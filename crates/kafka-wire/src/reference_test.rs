//! Compares the codecs with the `kafka-protocol` crate, which is generated from Kafka's message
//! definitions. The table in `api_key.rs` calls [`check_api`] for every API.
//!
//! The reference decodes our bytes, and must see the same field names and values. It then encodes
//! the same bytes again, and our decoder must restore the original message from them. Versions that
//! the reference does not know get only the round trip.

use std::fmt::Debug;

use bytes::{Buf as _, Bytes, BytesMut};
use kafka_protocol::messages as reference;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, Request};

use crate::codec::sample::{Sample, sample};
use crate::groups::consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use crate::{
    ApiKey, ApiRequest, DecodeError, Frame, RequestHeader, decode_request, decode_response,
    encode_request, encode_response,
};

/// The number of samples of each message in each version.
const SEEDS: u64 = 12;

/// The fields that only one side has, because they belong to a version that the other lacks.
const UNSHARED_FIELDS: &[(&str, &[&str])] = &[
    ("AddRaftVoterRequest", &["ack_when_committed"]),
    ("ApiVersionsRequest", &["cluster_id", "node_id"]),
    ("DeleteGroupsResponse", &["error_message"]),
    ("DescribeLogDirsResponse", &["is_cordoned"]),
    ("DescribeShareGroupOffsetsResponse", &["lag"]),
    (
        "InitProducerIdRequest",
        &["enable_2_pc", "keep_prepared_txn"],
    ),
    (
        "InitProducerIdResponse",
        &["ongoing_txn_producer_id", "ongoing_txn_producer_epoch"],
    ),
    ("OffsetCommitRequest", &["topic_id"]),
    ("OffsetFetchRequest", &["topic_id"]),
    // The reference has separate structs for the versions before 8, which have no topic id.
    ("OffsetFetchResponse", &["topic_id"]),
    ("ShareAcknowledgeRequest", &["is_renew_ack"]),
    ("ShareAcknowledgeResponse", &["acquisition_lock_timeout_ms"]),
    (
        "ShareFetchRequest",
        &["share_acquire_mode", "is_renew_ack", "partition_max_bytes"],
    ),
    ("TxnOffsetCommitRequest", &["topic_id"]),
    ("TxnOffsetCommitResponse", &["topic_id"]),
    ("WriteTxnMarkersRequest", &["transaction_version"]),
];

/// The fields whose values our `Debug` output hides. Only their names and encodings are compared.
const SECRET_FIELDS: &[&str] = &["auth_bytes", "hmac", "salt", "salted_password"];

pub(crate) fn request_header(api_key: ApiKey, api_version: i16) -> RequestHeader {
    RequestHeader {
        api_key,
        api_version,
        correlation_id: 77,
        client_id: Some("client".into()),
    }
}

/// Checks and removes the length prefix.
pub(crate) fn without_length(mut frame: Frame) -> Bytes {
    let length = frame.get_u32() as usize;
    assert_eq!(length, frame.remaining());
    frame.copy_to_bytes(length)
}

/// Checks the request `R` and its response in every version against the reference's `K`.
pub(crate) fn check_api<R, K>()
where
    R: ApiRequest<Response: Sample + Debug + PartialEq> + Sample + Debug + PartialEq,
    K: Request<Response: Debug + Default> + Debug + Default,
{
    assert_eq!(R::KEY.code(), K::KEY);
    assert_eq!(*R::VERSIONS.start(), K::VERSIONS.min);
    assert!(*R::VERSIONS.end() >= K::VERSIONS.max);
    assert_same_fields(&R::default(), &K::default());
    assert_same_fields(&R::Response::default(), &K::Response::default());
    check_throttle_time::<R>();
    for version in R::VERSIONS {
        let header = request_header(R::KEY, version);
        for seed in 0..SEEDS {
            let request: R = sample(version, seed);
            let frame = without_length(encode_request(&header, &request));
            if version <= K::VERSIONS.max {
                let body = check_request_header(&frame, &header, K::header_version(version));
                check_body::<K>(body, version, &request);
            }
            let (decoded_header, body) = RequestHeader::decode(frame.clone()).unwrap();
            assert_eq!(decoded_header, header);
            assert_eq!(header.decode_body(body), Ok(request));
            let (_, any_request) = decode_request(frame.clone()).unwrap();
            assert_eq!(without_length(any_request.encode(&header)), frame);
            if seed == 0 {
                check_truncations(&frame, &|bytes| decode_request(bytes).err());
            }

            let response: R::Response = sample(version, seed);
            let frame = without_length(encode_response::<R>(header.response_header(), &response));
            if version <= K::Response::VERSIONS.max {
                let header_version = K::Response::header_version(version);
                let body = check_response_header(&frame, &header, header_version);
                check_body::<K::Response>(body, version, &response);
            }
            let decoded = decode_response::<R>(frame.clone(), version);
            assert_eq!(decoded, Ok((header.response_header(), response)));
            if seed == 0 {
                check_truncations(&frame, &|bytes| decode_response::<R>(bytes, version).err());
            }
        }
    }
}

/// Checks that setting the throttle time changes that field, if the response has it, and no other.
fn check_throttle_time<R: ApiRequest<Response: Default + Debug>>() {
    let mut response = R::Response::default();
    let expected = format!("{response:?}").replace("throttle_time_ms: 0", "throttle_time_ms: 250");
    R::set_throttle_time(&mut response, 250);
    assert_eq!(format!("{response:?}"), expected);
}

/// Decodes a request header with the reference, and returns the body.
fn check_request_header(frame: &Bytes, expected: &RequestHeader, header_version: i16) -> Bytes {
    let mut body = frame.clone();
    let header = reference::RequestHeader::decode(&mut body, header_version).unwrap();
    assert_eq!(header.request_api_key, expected.api_key.code());
    assert_eq!(header.request_api_version, expected.api_version);
    assert_eq!(header.correlation_id, expected.correlation_id);
    assert_eq!(header.client_id.as_deref(), expected.client_id.as_deref());
    body
}

/// Decodes a response header with the reference, and returns the body.
fn check_response_header(frame: &Bytes, request: &RequestHeader, header_version: i16) -> Bytes {
    let mut body = frame.clone();
    let header = reference::ResponseHeader::decode(&mut body, header_version).unwrap();
    assert_eq!(header.correlation_id, request.correlation_id);
    body
}

fn check_body<K: Decodable + Encodable + Debug>(body: Bytes, version: i16, ours: &dyn Debug) {
    let mut unread = body.clone();
    let decoded = K::decode(&mut unread, version);
    let theirs = decoded.unwrap_or_else(|error| panic!("{error} in version {version} of {ours:?}"));
    assert!(unread.is_empty(), "version {version} of {ours:?}");
    assert_same_fields(ours, &theirs);
    let mut encoded = BytesMut::new();
    theirs.encode(&mut encoded, version).unwrap();
    assert_eq!(encoded, body, "version {version} of {ours:?}");
}

fn check_truncations(bytes: &Bytes, decode: &dyn Fn(Bytes) -> Option<DecodeError>) {
    for length in 0..bytes.len() {
        let error = decode(bytes.slice(..length));
        assert_eq!(error, Some(DecodeError::Truncated), "{length} of {bytes:?}");
    }
}

fn assert_same_fields(ours: &dyn Debug, theirs: &dyn Debug) {
    let (ours, theirs) = (format!("{ours:?}"), format!("{theirs:?}"));
    assert_eq!(names_and_values(&ours), names_and_values(&theirs));
}

/// Reduces a message's `Debug` output to its field names and values, in order. Type names are
/// dropped. So are nulls and empty values, because the reference's nullable fields default to empty
/// values; the comparison of the bytes distinguishes the two.
fn names_and_values(debug: &str) -> Vec<&str> {
    let words = debug.split([' ', ',', '(', ')', '{', '}', '[', ']']);
    let unshared = UNSHARED_FIELDS.iter().find(|it| debug.starts_with(it.0));
    let unshared = unshared.map_or(&[][..], |it| it.1);
    let (mut result, mut compares_value) = (Vec::new(), true);
    for word in words {
        if let Some(name) = word.strip_suffix(':') {
            let is_shared = !unshared.contains(&name) && name != "unknown_tagged_fields";
            compares_value = is_shared && !SECRET_FIELDS.contains(&name);
            result.extend(is_shared.then_some(match name {
                "_match" => "match",
                // Kafka renamed this field of `TxnOffsetCommit` after the reference was generated.
                "generation_id_or_member_epoch" => "generation_id",
                name => name,
            }));
        } else if compares_value
            && !word.starts_with(char::is_uppercase)
            && !["", "\"\"", "b\"\""].contains(&word)
        {
            result.push(word);
        }
    }
    result
}

fn check_embedded<T, K>(encode: fn(&T, i16) -> Bytes, decode: fn(Bytes) -> Result<T, DecodeError>)
where
    T: Sample + Debug + PartialEq,
    K: Message + Decodable + Encodable + Debug + Default,
{
    assert_same_fields(&T::default(), &K::default());
    for version in K::VERSIONS.min..=K::VERSIONS.max {
        for seed in 0..SEEDS {
            let value: T = sample(version, seed);
            let bytes = encode(&value, version);
            assert_eq!(bytes[..2], version.to_be_bytes());
            check_body::<K>(bytes.slice(2..), version, &value);
            check_truncations(&bytes, &|bytes| decode(bytes).err());
            assert_eq!(decode(bytes), Ok(value));
        }
    }
}

#[test]
fn consumer_protocol_matches_the_reference_codec() {
    check_embedded::<_, reference::ConsumerProtocolSubscription>(
        ConsumerProtocolSubscription::to_bytes,
        ConsumerProtocolSubscription::from_bytes,
    );
    check_embedded::<_, reference::ConsumerProtocolAssignment>(
        ConsumerProtocolAssignment::to_bytes,
        ConsumerProtocolAssignment::from_bytes,
    );
}

#[test]
fn comparison_detects_swapped_fields_of_one_type() {
    let ours = names_and_values("Request { min: 1, max: 2, name: None, ids: [Id(3)] }");
    assert_eq!(ours, ["min", "1", "max", "2", "name", "ids", "3"]);
    let swapped = r#"Request { max: 1, min: 2, name: Some(""), ids: [3] }"#;
    assert_ne!(ours, names_and_values(swapped));
}

#[test]
fn api_keys_are_sorted_and_found_by_their_codes() {
    assert!(ApiKey::ALL.is_sorted());
    for key in ApiKey::ALL {
        assert_eq!(ApiKey::from_code(key.code()), Some(*key));
    }
    assert_eq!(ApiKey::Fetch.to_string(), "Fetch");
}
