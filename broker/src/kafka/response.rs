//! The results of handlers, and their conversion to encoded responses.

use std::ops::RangeInclusive;
use std::time::Duration;

use trimaran_kafka_wire::{ApiRequest, DecodeError, Frame, ResponseHeader, encode_response};
use trimaran_types::KafkaError;

use crate::ops::ByteShare;

/// An encoded response that is ready to be sent.
#[derive(Debug)]
pub(super) struct Response {
    pub(super) frame: Frame,
    /// The response's share of the memory budget, released on drop.
    _share: Option<ByteShare>,
}

impl Response {
    pub(super) const fn new(frame: Frame, share: Option<ByteShare>) -> Self {
        Self {
            frame,
            _share: share,
        }
    }

    /// Encodes the result of a handler for requests of type `R`.
    pub(super) fn encode<R: ApiRequest>(
        header: ResponseHeader,
        output: impl HandlerOutput<R::Response>,
        throttle_time: Duration,
    ) -> Result<Self, NoResponse> {
        let WithMemoryShare {
            mut response,
            share,
        } = output.into_response()?;
        R::set_throttle_time(
            &mut response,
            throttle_time.as_millis().try_into().unwrap_or(i32::MAX),
        );
        Ok(Self::new(encode_response::<R>(header, &response), share))
    }
}

/// A response message, and the share of the memory budget that is held until it has been sent.
#[derive(Debug)]
pub(super) struct WithMemoryShare<M> {
    pub(super) response: M,
    pub(super) share: Option<ByteShare>,
}

impl<M> From<M> for WithMemoryShare<M> {
    fn from(response: M) -> Self {
        Self {
            response,
            share: None,
        }
    }
}

/// What a handler whose response message is `M` may return: the message, with or without a memory
/// share, or a `Result` if the handler does not always respond.
pub(super) trait HandlerOutput<M> {
    fn into_response(self) -> Result<WithMemoryShare<M>, NoResponse>;
}

impl<M> HandlerOutput<M> for M {
    fn into_response(self) -> Result<WithMemoryShare<M>, NoResponse> {
        Ok(self.into())
    }
}

impl<M> HandlerOutput<M> for WithMemoryShare<M> {
    fn into_response(self) -> Result<Self, NoResponse> {
        Ok(self)
    }
}

impl<M> HandlerOutput<M> for Result<M, NoResponse> {
    fn into_response(self) -> Result<WithMemoryShare<M>, NoResponse> {
        self.map(WithMemoryShare::from)
    }
}

/// The reason why a request receives no response.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoResponse {
    /// The request cannot be parsed, so the broker closes the connection.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// The broker does not support the request's API key or version.
    #[error(
        "unsupported request: API key {key}, version {version}; supported versions: {supported:?}"
    )]
    Unsupported {
        /// The request's API key.
        key: i16,
        /// The request's API version.
        version: i16,
        /// The versions that the broker supports, or `None` if the API key is unknown.
        supported: Option<RangeInclusive<i16>>,
    },
    /// An enumeration in an ACL or ACL filter has the value 0, which the protocol reserves for "unknown".
    #[error(
        "the request has an ACL with an unknown resource type, pattern type, operation or permission"
    )]
    UnknownAclElement,
    /// A produce request with `acks=0` succeeded.
    #[error("the client requested no response")]
    NotRequested,
    /// A produce request with `acks=0` failed. Closing the connection is the only way to notify the
    /// client.
    #[error("a produce request with acks=0 failed: {0}")]
    UnacknowledgedProduceFailed(KafkaError),
}
