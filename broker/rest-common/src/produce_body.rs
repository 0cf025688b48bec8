//! Limits and reads the body of a produce request, in every API.

use axum::body::Body;
use axum::http::HeaderMap;
use trimaran_api::ApiError;
use trimaran_broker_ops::{App, OpResult};
use trimaran_types::TopicName;
use trimaran_types::limits::REQUEST_BODY_BYTES_MAX;

use crate::Caller;
use crate::request_body::{self, BufferedBody};

impl Caller {
    /// Returns the size limit of a produce body, whose size may be known.
    pub async fn produce_body_limit(
        &self,
        topic: &TopicName,
        bytes: Option<u64>,
    ) -> OpResult<usize> {
        match bytes {
            Some(bytes) if bytes <= REQUEST_BODY_BYTES_MAX as u64 => {
                self.ops.records.produce_body_limit(&self.context, topic)
            }
            _ => {
                self.ops
                    .records
                    .latest_produce_body_limit(&self.context, topic)
                    .await
            }
        }
    }

    /// Buffers the body of a produce request, whose size limit follows the topic's settings. The body
    /// is discarded if the caller may not write to the topic.
    pub async fn read_produce_body(
        &self,
        app: &App,
        topic: &TopicName,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<BufferedBody, ApiError> {
        match self
            .produce_body_limit(topic, request_body::declared_bytes(headers))
            .await
        {
            Ok(bytes_max) => {
                request_body::read_up_to(
                    bytes_max,
                    &app.memory.for_bodies(&self.context.principal),
                    headers,
                    body,
                )
                .await
            }
            Err(denial) => {
                request_body::discard(body);
                Err(denial.into())
            }
        }
    }
}
