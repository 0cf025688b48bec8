//! [`TextBody`]: a request body converted from its character set to UTF-8 without a byte-order mark.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::{Body, HttpBody};
use axum::http::HeaderMap;
use bytes::Bytes;
use hyper::body::Frame;
use trimaran_api::ApiError;
use trimaran_rest_body::TextDecoder;

use super::request_body::discard;

/// A body and the decoder that converts it to UTF-8.
pub(super) struct TextBody {
    body: Body,
    decoder: TextDecoder,
    is_finished: bool,
}

impl TextBody {
    /// Wraps a body, using the character set declared in `headers`.
    ///
    /// # Errors
    /// Returns 400 if the character set is not supported.
    pub(super) fn new(headers: &HeaderMap, body: Body) -> Result<Self, ApiError> {
        match TextDecoder::from_headers(headers) {
            Ok(decoder) => Ok(Self {
                body,
                decoder,
                is_finished: false,
            }),
            Err(api_error) => {
                discard(body);
                Err(api_error)
            }
        }
    }

    /// Returns the unread remainder of the original body.
    pub(super) fn into_inner(self) -> Body {
        self.body
    }
}

/// Recovers the API error from the error of a [`TextBody`] that was wrapped in a [`Body`].
pub(super) fn into_api_error(error: axum::Error) -> ApiError {
    match error.into_inner().downcast::<ApiError>() {
        Ok(api_error) => *api_error,
        Err(error) => ApiError::new(400, format!("failed to read the request body: {error}")),
    }
}

impl HttpBody for TextBody {
    type Data = Bytes;
    type Error = ApiError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, ApiError>>> {
        let text = self.get_mut();
        while !text.is_finished {
            let chunk = match ready!(Pin::new(&mut text.body).poll_frame(cx)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(chunk) => text.decoder.push(chunk),
                    // Ignore trailers.
                    Err(_) => continue,
                },
                Some(Err(error)) => Err(ApiError::new(
                    400,
                    format!("failed to read the request body: {error}"),
                )),
                None => {
                    text.is_finished = true;
                    text.decoder.finish()
                }
            };
            if !chunk.as_ref().is_ok_and(Bytes::is_empty) {
                return Poll::Ready(Some(chunk.map(Frame::data)));
            }
        }
        Poll::Ready(None)
    }

    fn is_end_stream(&self) -> bool {
        self.is_finished || (self.body.is_end_stream() && self.decoder.is_drained())
    }
}
