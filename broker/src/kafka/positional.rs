//! Dispatch to handlers that read and write fields by position.

// TRANSITION: remove this file when no handler uses fields by position, and make
// `request::request_context` private.

use trimaran_kafka_wire::{DecodeError, Reader};

use super::request::{EncodedRequest, request_context};
use super::{Context, NoResponse, Request};

/// The result of a handler: either it wrote a complete response, or the client receives none.
pub(super) type HandlerResult = Result<(), NoResponse>;

/// Builds an `Api` from a request type, a positional handler and the versions that it serves.
macro_rules! positional_api {
    ($request:ty, $handler:path, $versions:expr) => {
        $crate::kafka::apis::Api {
            key: <$request as trimaran_kafka_wire::ApiRequest>::KEY,
            versions: $versions,
            handler: |context, request| {
                Box::pin(async move {
                    use $crate::kafka::response::{HandlerOutput, Response};
                    let mut reply = request.header.response_header().writer();
                    let output =
                        $handler(context, request.into_positional(context), &mut reply).await;
                    let share = HandlerOutput::<()>::into_response(output)?.share;
                    Ok(Response::new(reply.finish(), share))
                })
            },
        }
    };
}
pub(super) use positional_api;

impl EncodedRequest {
    pub(super) fn into_positional(self, context: &Context) -> Request<Reader> {
        Request {
            version: self.header.api_version,
            body: self.body,
            context: request_context(context, self.header),
            append_order: self.append_order,
        }
    }
}

impl Request<Reader> {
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
