//! A request's body, read whole within its bounds: a size limit, a share of the memory budget, and time.
//! It is text, and comes out as UTF-8 without a mark, whatever it was sent in.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::http::{HeaderMap, HeaderValue, header};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use trimaran_api::ApiError;
use trimaran_data_plane::byte_budget::{ByteBudget, ByteShare};
use trimaran_types::TopicName;
use trimaran_types::limits::REQUEST_BODY_BYTES_MAX;

use super::text_body::TextBody;
use super::{Service, topic_lookup};
use crate::produce::produce_body_bytes_max;

/// How long a body may take to arrive.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// How much of a refused body is still taken off the connection, and for how long.
const DISCARDED_BYTES_MAX: usize = 4 * REQUEST_BODY_BYTES_MAX;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(5);

/// A whole body. Its share of the memory budget is held as long as this is.
#[derive(Debug)]
pub(super) struct WholeBody {
    pub(super) bytes: Bytes,
    share: ByteShare,
}

impl WholeBody {
    /// The bytes, and the share, which may stand for what is made of them.
    pub(super) fn into_parts(self) -> (Bytes, ByteShare) {
        (self.bytes, self.share)
    }
}

/// Reads the body of a request that carries no records.
pub(super) async fn read(
    budget: &Arc<ByteBudget>,
    headers: &HeaderMap,
    body: Body,
) -> Result<WholeBody, ApiError> {
    read_up_to(REQUEST_BODY_BYTES_MAX, budget, headers, body).await
}

/// Reads a body of at most `bytes_max`. A body that declares a greater length is rejected without being read.
pub(super) async fn read_up_to(
    bytes_max: usize,
    budget: &Arc<ByteBudget>,
    headers: &HeaderMap,
    body: Body,
) -> Result<WholeBody, ApiError> {
    // A retry could never succeed for a body that exceeds the whole budget.
    let bytes_max = bytes_max.min(budget.bytes_max().max(REQUEST_BODY_BYTES_MAX));
    if let Err(refusal) = check_coding(headers) {
        discard(body);
        return Err(refusal);
    }
    if declared_bytes(headers).is_some_and(|bytes| bytes > bytes_max as u64) {
        discard(body);
        return Err(too_large(bytes_max));
    }
    let mut share = budget.share();
    let mut text = TextBody::new(headers, body)?;
    let reading = collect(&mut share, &mut text, bytes_max);
    match tokio::time::timeout(READ_TIMEOUT, reading).await {
        Ok(Ok(bytes)) => Ok(WholeBody { bytes, share }),
        Ok(Err(refusal)) => {
            discard(text.into_inner());
            Err(refusal)
        }
        Err(_) => {
            let seconds = READ_TIMEOUT.as_secs();
            let message = format!("the body did not arrive within {seconds} s");
            Err(ApiError::new(408, message))
        }
    }
}

async fn collect(
    share: &mut ByteShare,
    text: &mut TextBody,
    bytes_max: usize,
) -> Result<Bytes, ApiError> {
    // Room for the declared length is taken as it arrives, not before: a length is only a claim.
    let Some(first) = next_piece(text).await? else {
        return Ok(Bytes::new());
    };
    account(share, 0, first.len(), bytes_max)?;
    if text.is_end_stream() {
        return Ok(first);
    }
    let mut whole = BytesMut::with_capacity(first.len().saturating_mul(2));
    whole.extend_from_slice(&first);
    drop(first);
    while let Some(piece) = next_piece(text).await? {
        account(share, whole.len(), piece.len(), bytes_max)?;
        whole.extend_from_slice(&piece);
    }
    Ok(whole.freeze())
}

async fn next_piece(text: &mut TextBody) -> Result<Option<Bytes>, ApiError> {
    let frame = text.frame().await.transpose()?;
    Ok(frame.and_then(|frame| frame.into_data().ok()))
}

/// Takes a body that was refused off its connection, within bounds, while the refusal goes out.
///
/// A client that is still sending when the connection closes may never see the answer: the system
/// throws it away together with what was not read.
pub(super) fn discard(body: Body) {
    if body.is_end_stream() {
        return;
    }
    let reading = async move {
        let (mut body, mut taken) = (body, 0_usize);
        while let Some(Ok(frame)) = body.frame().await {
            taken = taken.saturating_add(frame.data_ref().map_or(0, Bytes::len));
            if taken > DISCARDED_BYTES_MAX {
                return;
            }
        }
    };
    tokio::spawn(tokio::time::timeout(DISCARD_TIMEOUT, reading));
}

fn account(
    share: &mut ByteShare,
    have: usize,
    more: usize,
    bytes_max: usize,
) -> Result<(), ApiError> {
    if have.saturating_add(more) > bytes_max {
        return Err(too_large(bytes_max));
    }
    if share.grow(more) {
        return Ok(());
    }
    Err(ApiError::throttled(
        "the bodies of other requests fill queued.max.request.bytes; try again in a moment",
    ))
}

/// Bodies are taken as they are: one that says it is compressed would be read as what it is not.
///
/// # Errors
/// 415.
pub(super) fn check_coding(headers: &HeaderMap) -> Result<(), ApiError> {
    let codings = headers.get_all(header::CONTENT_ENCODING);
    let is_identity = |coding: &HeaderValue| coding.as_bytes().eq_ignore_ascii_case(b"identity");
    match codings.iter().find(|coding| !is_identity(coding)) {
        None => Ok(()),
        Some(coding) => {
            let shown: String = String::from_utf8_lossy(coding.as_bytes())
                .chars()
                .take(64)
                .collect();
            let message = format!(
                "Content-Encoding '{shown}' is not supported: send the body without it (the topic's \
                 compression.type compresses what is stored)"
            );
            Err(ApiError::new(415, message))
        }
    }
}

/// The length in the head, where it is a number.
pub(super) fn declared_bytes(headers: &HeaderMap) -> Option<u64> {
    headers
        .get(header::CONTENT_LENGTH)?
        .to_str()
        .ok()?
        .trim()
        .parse()
        .ok()
}

fn too_large(bytes_max: usize) -> ApiError {
    let message = format!(
        "the body is larger than {bytes_max} bytes; for a produce request, the limit follows the topic's \
         max.message.bytes, up to the broker's queued.max.request.bytes"
    );
    ApiError::new(413, message)
}

/// The body limit of a produce request. An unknown topic may have been created a moment ago with a higher limit, so
/// the controllers are asked if the body might exceed the default limit.
pub(super) async fn produce_limit(
    service: &Service,
    topic: &TopicName,
    headers: &HeaderMap,
) -> usize {
    if declared_bytes(headers).is_none_or(|bytes| bytes > REQUEST_BODY_BYTES_MAX as u64) {
        topic_lookup::is_topic(service, topic).await;
    }
    produce_body_bytes_max(&service.image(), topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_that_says_it_is_compressed_is_not_taken_for_plain() {
        let coded = |coding: &[u8]| {
            let mut headers = HeaderMap::new();
            let coding = HeaderValue::from_bytes(coding).unwrap();
            headers.append(header::CONTENT_ENCODING, coding);
            headers
        };
        assert!(check_coding(&HeaderMap::new()).is_ok());
        assert!(check_coding(&coded(b"Identity")).is_ok());
        for coding in [&b"gzip"[..], b"br", b"identity, gzip", b"\xff", b""] {
            assert_eq!(
                check_coding(&coded(coding)).unwrap_err().body.error_code,
                415
            );
        }
        let mut two = coded(b"identity");
        two.append(header::CONTENT_ENCODING, HeaderValue::from_static("zstd"));
        assert!(check_coding(&two).is_err());
    }
}
