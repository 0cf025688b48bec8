//! Decodes arbitrary frames of the append and fetch streams between brokers. The frames must not
//! depend on how the connection splits the bytes, and a decoded message must encode and decode to
//! itself.
//!
//! The first input byte selects the kind of message, and the second the chunk boundaries. The rest
//! is used twice: as a stream, and as the content of one frame with a valid length.

#![no_main]

use std::fmt::Debug;

use bytes::{Bytes, BytesMut};
use libfuzzer_sys::fuzz_target;
use trimaran_api::body::{from_msgpack, to_msgpack};
use trimaran_api::replica::append_stream::{AppendFrame, AppendResponseFrame};
use trimaran_api::replica::fetch_stream::{
    decode_request, decode_response, encode_request, encode_response_header,
};
use trimaran_api::replica::frame::{STEP_BYTES, split_frame};
use trimaran_api::replica::{ReplicaFetchRequest, ReplicaFetchResponse};
use trimaran_fuzz::memory::with_peak_memory;
use trimaran_fuzz::split_into_chunks;

const FIXED_BYTES: usize = 4 * 1024;
/// The reader's limit. It exceeds the memory bound, so that reserving a whole frame is detected.
const FRAME_BYTES_MAX: usize = 256 * 1024 * 1024;
/// The buffer for an incomplete frame: one step, and its reallocation to twice that size.
const BUFFER_BYTES: usize = 4 * STEP_BYTES;
/// Maximum memory per input byte of the details of an error, which are an arbitrary JSON value.
const JSON_VALUE_BYTES: usize = 256;
/// Serde preallocates up to 1 MiB for a list whose length it is told.
const PREALLOCATED_BYTES: usize = 2 * 1024 * 1024;

fuzz_target!(|data: &[u8]| {
    let Some((&[kind, seed], data)) = data.split_first_chunk() else {
        return;
    };
    let length = u32::try_from(data.len()).expect("a small input");
    let framed = [&length.to_be_bytes(), data].concat();
    for stream in [data, &framed] {
        let fetch_frames = || {
            read_frames(stream, seed, BUFFER_BYTES, |input| {
                split_frame(input, FRAME_BYTES_MAX)
            })
        };
        match kind % 6 {
            0 => check_append_requests(stream, seed),
            1 => check_append_responses(stream, seed),
            2 => fetch_frames().iter().for_each(check_fetch_request),
            3 => fetch_frames().iter().for_each(check_fetch_response),
            4 => fetch_frames().iter().for_each(check_legacy_request),
            _ => fetch_frames().iter().for_each(check_legacy_response),
        }
    }
});

/// Decodes frames as the chunks arrive, until the first error.
fn feed<T, E>(
    chunks: &[&[u8]],
    decode: impl Fn(&mut BytesMut) -> Result<Option<T>, E>,
    mut on_frame: impl FnMut(T),
) -> Result<(), E> {
    let mut input = BytesMut::new();
    for chunk in chunks {
        input.extend_from_slice(chunk);
        while let Some(frame) = decode(&mut input)? {
            on_frame(frame);
        }
    }
    Ok(())
}

/// Returns the frames of `stream`, after checking that reading it in chunks gives the same frames
/// and the same error within the memory bound.
fn read_frames<T: Debug + PartialEq, E: Debug + PartialEq>(
    stream: &[u8],
    seed: u8,
    fixed_bytes: usize,
    decode: impl Fn(&mut BytesMut) -> Result<Option<T>, E>,
) -> Vec<T> {
    let mut frames = Vec::new();
    let outcome = feed(&[stream], &decode, |frame| frames.push(frame));
    let chunks = split_into_chunks(stream, seed);
    let mut expected = frames.iter();
    let chunked_outcome = with_peak_memory(stream.len(), fixed_bytes, || {
        feed(&chunks, &decode, |frame| {
            assert_eq!(Some(&frame), expected.next());
        })
    });
    assert_eq!((chunked_outcome, expected.next()), (outcome, None));
    frames
}

fn check_append_requests(stream: &[u8], seed: u8) {
    for request in read_frames(stream, seed, FIXED_BYTES, AppendFrame::decode) {
        let mut encoded = BytesMut::new();
        request.encode(&mut encoded).expect("a decoded frame fits");
        assert_eq!(AppendFrame::decode(&mut encoded), Ok(Some(request)));
        assert!(encoded.is_empty(), "the length prefix is too small");
    }
}

fn check_append_responses(stream: &[u8], seed: u8) {
    let fixed_bytes = FIXED_BYTES + stream.len() * JSON_VALUE_BYTES;
    for mut response in read_frames(stream, seed, fixed_bytes, AppendResponseFrame::decode) {
        if let Err(error) = &mut response.result {
            // JSON does not preserve every floating-point number.
            error.body.details = None;
        }
        let mut encoded = BytesMut::new();
        response.encode(&mut encoded).expect("a decoded frame fits");
        let decoded = AppendResponseFrame::decode(&mut encoded);
        assert_eq!(decoded, Ok(Some(response)));
        assert!(encoded.is_empty(), "the length prefix is too small");
    }
}

/// Returns the content of `encoded`, which must be exactly one frame.
fn only_frame(mut encoded: BytesMut) -> Bytes {
    let frame = split_frame(&mut encoded, FRAME_BYTES_MAX).expect("a frame within the limit");
    assert!(encoded.is_empty(), "the length prefix is wrong");
    frame.expect("a complete frame")
}

fn check_fetch_request(frame: &Bytes) {
    let decode = || decode_request(frame.clone(), 0);
    let Ok(request) = with_peak_memory(frame.len(), FIXED_BYTES, decode) else {
        return;
    };
    let mut encoded = BytesMut::new();
    encode_request(&request, &mut encoded);
    assert_eq!(decode_request(only_frame(encoded), 0), Ok(request));
}

fn check_fetch_response(frame: &Bytes) {
    let decode = || decode_response(frame.clone());
    let Ok(response) = with_peak_memory(frame.len(), FIXED_BYTES, decode) else {
        return;
    };
    let mut encoded = BytesMut::new();
    encode_response_header(&response, &mut encoded);
    for result in &response.partitions {
        encoded.extend_from_slice(&result.records);
    }
    assert_eq!(decode_response(only_frame(encoded)), Ok(response));
}

/// Checks a request of the first release's fetch protocol, which is MessagePack.
fn check_legacy_request(frame: &Bytes) {
    let decode = from_msgpack::<ReplicaFetchRequest>;
    if let Ok(request) = with_peak_memory(frame.len(), PREALLOCATED_BYTES, || decode(frame)) {
        let encoded = to_msgpack(&request).expect("an encodable request");
        assert_eq!(decode(&encoded).ok(), Some(request));
    }
}

/// Checks a response of the first release's fetch protocol, which is MessagePack.
fn check_legacy_response(frame: &Bytes) {
    let decode = from_msgpack::<ReplicaFetchResponse>;
    if let Ok(response) = with_peak_memory(frame.len(), PREALLOCATED_BYTES, || decode(frame)) {
        let encoded = to_msgpack(&response).expect("an encodable response");
        assert_eq!(decode(&encoded).ok(), Some(response));
    }
}
