//! [`Context`] and [`Request`]: what a handler receives, and the parsing that precedes it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use trimaran_broker_ops::queues::ShareConnection;
use trimaran_broker_ops::records::produce::BatchPipeline;
use trimaran_broker_ops::security::ListenerSecurity;
use trimaran_broker_ops::security::telemetry::ClientSoftware;
use trimaran_broker_ops::{App, AppendOrder, ByteShare, ClientListener, Ops, RequestContext};
use trimaran_kafka_wire::{ApiRequest, DecodeError, Reader, RequestHeader};
use trimaran_security::Principal;
use trimaran_transport::Peer;

use super::apis::{Api, find_api};
use super::memory::{self, Reservation};
use super::records::FetchSession;
use super::response::NoResponse;
use super::usage::Usage;

/// The state that is available to every handler on one connection.
#[derive(Debug)]
pub(super) struct Context {
    /// The broker's shared state, memory budgets and metrics.
    pub(super) app: Arc<App>,
    /// The broker's operations.
    pub(super) ops: Arc<Ops>,
    /// The listener that the client connected to.
    pub(super) listener: Arc<ListenerSecurity>,
    /// The client's identity. It is anonymous until the login is complete.
    pub(super) principal: Principal,
    /// The library that the client named in `ApiVersions`.
    pub(super) software: Mutex<ClientSoftware>,
    /// Whether the latest login used a delegation token. A renewal of the session can change that.
    pub(super) uses_delegation_token: AtomicBool,
    /// The client's end of the connection. Long polls end when the client disconnects.
    pub(super) peer: Peer,
    /// The client's address.
    pub(super) address: SocketAddr,
    /// The connection's fetch session. A running fetch takes it out and puts it back afterwards.
    pub(super) fetch_session: Mutex<Option<FetchSession>>,
    /// The connection's pending and failed batches.
    pub(super) batch_pipeline: BatchPipeline,
    /// Identifies the share sessions that end when this connection closes.
    pub(super) share_connection: ShareConnection,
    /// When the client last requested metadata, or else connected.
    pub(super) last_metadata_at: Mutex<Instant>,
    /// What the connection has used of its client's quotas.
    pub(super) usage: Usage,
}

/// A decoded request.
#[derive(Debug)]
pub(super) struct Request<B> {
    /// The API version.
    pub(super) version: i16,
    /// The request message.
    pub(super) body: B,
    /// The caller, to pass to operations.
    pub(super) context: RequestContext,
    /// Orders pipelined produce requests. The connection's next produce request starts when this
    /// and its clones are dropped. It has no effect in other requests.
    pub(super) append_order: AppendOrder,
}

/// A request of a supported API and version, whose body has not been decoded yet.
#[derive(Debug)]
pub(super) struct EncodedRequest {
    pub(super) header: RequestHeader,
    pub(super) body: Reader,
    /// The size of the whole request.
    pub(super) bytes: usize,
    pub(super) append_order: AppendOrder,
}

/// The result of parsing a request header.
#[derive(Debug)]
pub(super) enum ParsedRequest {
    /// A request that has a handler.
    Supported(&'static Api, EncodedRequest),
    /// A request whose API key or version this broker does not support.
    Unsupported {
        key: i16,
        version: i16,
        correlation_id: i32,
    },
}

/// Parses the request header.
pub(super) fn parse(frame: Bytes) -> Result<ParsedRequest, DecodeError> {
    let bytes = frame.len();
    let (header, body) = match RequestHeader::decode(frame) {
        Err(DecodeError::Unsupported {
            key,
            version,
            correlation_id,
        }) => {
            return Ok(ParsedRequest::Unsupported {
                key,
                version,
                correlation_id,
            });
        }
        decoded => decoded?,
    };
    let (key, version) = (header.api_key.code(), header.api_version);
    let Some(api) = find_api(key).filter(|api| api.versions.contains(&version)) else {
        let correlation_id = header.correlation_id;
        return Ok(ParsedRequest::Unsupported {
            key,
            version,
            correlation_id,
        });
    };
    let request = EncodedRequest {
        header,
        body,
        bytes,
        append_order: AppendOrder::default(),
    };
    Ok(ParsedRequest::Supported(api, request))
}

impl EncodedRequest {
    /// Decodes the body within the principal's memory, and starts the request's timeout.
    pub(super) async fn admit<R: ApiRequest + 'static>(
        mut self,
        context: &Context,
    ) -> Result<(Request<R>, Option<ByteShare>), NoResponse> {
        let (version, mut reader) = (self.header.api_version, self.body.clone());
        let mut body = R::decode(&mut reader, version)?;
        let bytes = reader.decoded_bytes() + memory::check_descriptions(&body)?;
        let share = match memory::try_reserve(context, bytes) {
            Reservation::Granted(share) => share,
            Reservation::Unavailable => {
                // Only the encoded form is charged while the request waits.
                drop(body);
                let share = Box::pin(memory::reserve(context, bytes)).await?;
                body = R::decode(&mut self.body, version)?;
                Some(share)
            }
        };
        Ok((self.with_body(body, context), share))
    }

    /// Decodes the body of a request in a login, which has its own limits.
    pub(super) fn decode<R: ApiRequest>(
        mut self,
        context: &Context,
    ) -> Result<Request<R>, DecodeError> {
        let body = R::decode(&mut self.body, self.header.api_version)?;
        Ok(self.with_body(body, context))
    }

    fn with_body<R>(self, body: R, context: &Context) -> Request<R> {
        Request {
            version: self.header.api_version,
            body,
            context: request_context(context, self.header),
            append_order: self.append_order,
        }
    }
}

/// Describes the caller of a request that has just started.
pub(super) fn request_context(context: &Context, header: RequestHeader) -> RequestContext {
    let timeout = context.ops.request_timeout;
    RequestContext {
        principal: context.principal.clone(),
        uses_delegation_token: context.uses_delegation_token.load(Ordering::Relaxed),
        listener_name: Some(Arc::clone(&context.listener.name)),
        client_id: header.client_id,
        ..RequestContext::new(ClientListener::Kafka, context.peer.clone(), timeout)
    }
}
