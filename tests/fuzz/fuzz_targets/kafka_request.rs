//! Decodes arbitrary Kafka requests of every API and version, and the formats that consumers embed
//! in them. A decoded value must encode and decode to itself.
//!
//! One input byte can become an array element, so the memory bound has an allowance for each byte,
//! up to the decoder's limit on the number of elements.

#![no_main]

use std::fmt::Debug;

use bytes::{Buf as _, Bytes};
use libfuzzer_sys::fuzz_target;
use trimaran_fuzz::memory::with_peak_memory;
use trimaran_kafka_wire::groups::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription,
};
use trimaran_kafka_wire::{ApiKey, DecodeError, decode_request};

/// The decoder's limit on the number of array elements in one request.
const ELEMENTS_MAX: usize = 500_000;
/// Maximum memory of array elements per input byte, including the reallocation of a growing array.
const ELEMENT_BYTES: usize = 128;
const FIXED_BYTES: usize = 4 * 1024;

fuzz_target!(|data: &[u8]| {
    let bytes = Bytes::copy_from_slice(data);
    check_request(&bytes);
    if let Some(frame) = with_declared_api(data) {
        check_request(&frame);
    }
    check_embedded(
        &bytes,
        ConsumerProtocolSubscription::from_bytes,
        ConsumerProtocolSubscription::to_bytes,
    );
    check_embedded(
        &bytes,
        ConsumerProtocolAssignment::from_bytes,
        ConsumerProtocolAssignment::to_bytes,
    );
});

/// Builds a request with a valid header. The first two bytes select the API and the version, and
/// the others are the body.
fn with_declared_api(data: &[u8]) -> Option<Bytes> {
    let ([api, version], body) = data.split_first_chunk()?;
    let api = ApiKey::ALL[usize::from(*api) % ApiKey::ALL.len()];
    let version = api.versions().cycle().nth(usize::from(*version))?;
    let mut frame = [api.code().to_be_bytes(), version.to_be_bytes()].concat();
    // The correlation id, and a null client id.
    frame.extend([0, 0, 0, 1, 0xff, 0xff]);
    if api.is_flexible(version) {
        // The header has no tagged fields.
        frame.push(0);
    }
    frame.extend(body);
    Some(frame.into())
}

fn decode_bounded<T>(bytes: &Bytes, decode: impl FnOnce(Bytes) -> T) -> T {
    let elements_bytes = bytes.len().min(ELEMENTS_MAX) * ELEMENT_BYTES;
    with_peak_memory(bytes.len(), FIXED_BYTES + elements_bytes, || {
        decode(bytes.clone())
    })
}

fn check_request(frame: &Bytes) {
    let Ok((header, request)) = decode_bounded(frame, decode_request) else {
        return;
    };
    let mut encoded = request.encode(&header);
    let length = encoded.get_u32() as usize;
    assert_eq!(length, encoded.remaining(), "the length prefix is wrong");
    let decoded = decode_request(encoded.copy_to_bytes(length));
    let expected = Ok((header, request));
    // A quota may be NaN, which is not equal to itself but has the same text.
    if decoded != expected {
        assert_eq!(format!("{decoded:?}"), format!("{expected:?}"));
    }
}

fn check_embedded<T: Debug + PartialEq>(
    bytes: &Bytes,
    decode: fn(Bytes) -> Result<T, DecodeError>,
    encode: fn(&T, i16) -> Bytes,
) {
    let Ok(value) = decode_bounded(bytes, decode) else {
        return;
    };
    let version = bytes.clone().get_i16();
    assert_eq!(decode(encode(&value, version)), Ok(value));
}
