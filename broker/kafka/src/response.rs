//! The results of handlers, and their conversion to encoded responses.

use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Buf as _;
use tokio::io::AsyncWriteExt as _;
use trimaran_api::limits::Limit;
use trimaran_broker_ops::ByteShare;
use trimaran_broker_ops::records::FileRange;
use trimaran_kafka_wire::{
    ApiRequest, DecodeError, ErrorCode, Frame, ResponseHeader, encode_response,
};
use trimaran_transport::ClientStream;
use trimaran_types::KafkaError;

use super::memory::{self, Reservation};
use super::request::Context;

/// An encoded response that is ready to be sent.
#[derive(Debug)]
pub(super) struct Response {
    frame: Frame,
    /// The records that fill the gaps of `frame`, in order.
    file_ranges: Vec<FileRange>,
    /// The response's share of the memory budget, released on drop.
    share: Option<ByteShare>,
    /// The share for everything but records.
    work_share: Option<ByteShare>,
}

impl Response {
    pub(super) const fn new(frame: Frame, share: Option<ByteShare>) -> Self {
        Self {
            frame,
            file_ranges: Vec::new(),
            share,
            work_share: None,
        }
    }

    /// Returns the distinct error codes in the response.
    pub(super) fn errors(&self) -> &[ErrorCode] {
        self.frame.errors()
    }

    /// Charges the response to its principal until the client has read it, in place of the request.
    pub(super) fn charge(
        mut self,
        context: &Context,
        mut request_share: Option<ByteShare>,
    ) -> Result<Self, NoResponse> {
        let bytes = self.frame.remaining();
        // Records have their own share, and the request's covers the fields around them.
        if self.share.is_some() || request_share.as_mut().is_some_and(|it| it.resize(bytes)) {
            self.work_share = request_share;
            return Ok(self);
        }
        drop(request_share);
        let Reservation::Granted(work_share) = memory::try_reserve(context, bytes) else {
            return Err(NoResponse::MemoryExhausted(bytes));
        };
        Ok(Self { work_share, ..self })
    }

    /// Writes the response. After an error the connection is unusable.
    pub(super) async fn send(mut self, stream: &mut ClientStream) -> io::Result<()> {
        let mut position = 0;
        for (gap, mut range) in self.frame.take_gaps().into_iter().zip(self.file_ranges) {
            debug_assert_eq!(gap.bytes, range.bytes());
            let mut before_gap = (&mut self.frame).take(gap.position - position);
            stream.write_all_buf(&mut before_gap).await?;
            stream
                .write_directly(move |socket| range.send_to(socket))
                .await?;
            position = gap.position;
        }
        stream.write_all_buf(&mut self.frame).await
    }

    /// Encodes the result of a handler for requests of type `R`.
    pub(super) fn encode<R: ApiRequest>(
        header: ResponseHeader,
        output: impl HandlerOutput<R::Response>,
        throttle_time: Duration,
    ) -> Result<Self, NoResponse> {
        let WithRecords {
            mut response,
            file_ranges,
            share,
        } = output.into_response()?;
        R::set_throttle_time(
            &mut response,
            throttle_time.as_millis().try_into().unwrap_or(i32::MAX),
        );
        let frame = encode_response::<R>(header, &response);
        Ok(Self {
            file_ranges,
            ..Self::new(frame, share)
        })
    }
}

/// A response message, and what its records need until they have been sent.
#[derive(Debug)]
pub(super) struct WithRecords<M> {
    pub(super) response: M,
    /// The external records of `response`, in the order in which they are encoded.
    pub(super) file_ranges: Vec<FileRange>,
    /// The records' share of the memory budget.
    pub(super) share: Option<ByteShare>,
}

impl<M> From<M> for WithRecords<M> {
    fn from(response: M) -> Self {
        Self {
            response,
            file_ranges: Vec::new(),
            share: None,
        }
    }
}

/// What a handler whose response message is `M` may return: the message, with or without
/// records, or a `Result` if the handler does not always respond.
pub(super) trait HandlerOutput<M> {
    fn into_response(self) -> Result<WithRecords<M>, NoResponse>;
}

impl<M> HandlerOutput<M> for M {
    fn into_response(self) -> Result<WithRecords<M>, NoResponse> {
        Ok(self.into())
    }
}

impl<M> HandlerOutput<M> for WithRecords<M> {
    fn into_response(self) -> Result<Self, NoResponse> {
        Ok(self)
    }
}

impl<M> HandlerOutput<M> for Result<M, NoResponse> {
    fn into_response(self) -> Result<WithRecords<M>, NoResponse> {
        self.map(WithRecords::from)
    }
}

/// The reason why a request receives no response.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoResponse {
    /// The request cannot be parsed, so the broker closes the connection.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// The request exceeds a limit for which its response has no error code.
    #[error("the request has more than {limit} {items}")]
    TooMany { items: &'static str, limit: usize },
    /// The principal's other requests and unread responses leave no memory for this one.
    #[error(
        "no {0} bytes of memory: the user's other requests and unread responses fill its share"
    )]
    MemoryExhausted(usize),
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

impl NoResponse {
    /// Returns the limit that the request exceeds, if any.
    pub(super) const fn limit(&self) -> Option<Limit> {
        match self {
            Self::Malformed(DecodeError::TooLarge) => Some(Limit::RequestSize),
            Self::Malformed(DecodeError::TooManyElements) | Self::TooMany { .. } => {
                Some(Limit::RequestItems)
            }
            Self::MemoryExhausted(_) => Some(Limit::UserMemory),
            _ => None,
        }
    }
}
