//! Reads the requests of one Kafka connection, and passes each to its handler.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use bytes::Bytes;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_util::sync::CancellationToken;
use trimaran_api::limits::Limit;
use trimaran_kafka_admin::acls::UnknownAclElement;
use trimaran_kafka_admin::api_versions::{all_versions, check_request, unsupported_version_frame};
use trimaran_kafka_wire::connection::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use trimaran_kafka_wire::{
    ApiKey, ApiRequest, DecodeError, Frame, Reader, RequestHeader, encode_response,
};
use trimaran_transport::{ClientStream, FrameHandler, Limits};

use super::context::Context;
use super::login::SaslState;
use super::{acls, cluster, quorum};
use crate::http::{App, REQUEST_BYTES_MAX};

/// The APIs that `dispatch` serves.
const APIS: [ApiKey; 12] = [
    ApiKey::SaslHandshake,
    ApiKey::ApiVersions,
    ApiKey::DescribeAcls,
    ApiKey::CreateAcls,
    ApiKey::DeleteAcls,
    ApiKey::SaslAuthenticate,
    ApiKey::DescribeQuorum,
    ApiKey::UpdateFeatures,
    ApiKey::DescribeCluster,
    ApiKey::UnregisterBroker,
    ApiKey::AddRaftVoter,
    ApiKey::RemoveRaftVoter,
];

/// The largest request of a caller that may only log in. HTTP does not read such a caller's bodies.
const UNAUTHORIZED_BYTES_MAX: usize = 16 * 1024;

/// Why the controller closes a connection. The protocol has no response for any of these.
#[derive(Debug, thiserror::Error)]
enum CloseCause {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error("the request has {0} bytes, and the limit is {1}")]
    TooLarge(usize, usize),
    #[error("controllers do not serve {0} version {1}; use the address of a broker")]
    Unsupported(ApiKey, i16),
    #[error("an ACL in the request has the code for an unknown value")]
    UnknownAclElement,
}

impl From<UnknownAclElement> for CloseCause {
    fn from(_: UnknownAclElement) -> Self {
        Self::UnknownAclElement
    }
}

/// Returns the handler of Kafka connections. Each request must arrive within the time that `limits`
/// allows for the head of an HTTP request.
pub(crate) fn handler(app: Arc<App>, routes: Router, limits: &Limits) -> FrameHandler {
    let timeout = limits.header_timeout;
    Box::new(move |stream, stop| {
        let (address, peer) = (stream.address().ip(), stream.peer());
        let (app, routes) = (Arc::clone(&app), routes.clone());
        Box::pin(async move {
            let context = Context { app, routes, peer };
            match serve(&context, stream, timeout, stop).await {
                Ok(()) | Err(CloseCause::Io(_)) => {}
                Err(cause) => {
                    if let CloseCause::TooLarge(..)
                    | CloseCause::Decode(
                        DecodeError::TooLarge | DecodeError::TooManyElements,
                    ) = cause
                    {
                        Limit::RequestSize.report(format_args!("{address}: {cause}"));
                    }
                    tracing::info!(%address, %cause, "closed a Kafka connection");
                }
            }
        })
    })
}

async fn serve(
    context: &Context,
    mut stream: ClientStream,
    timeout: Duration,
    stop: CancellationToken,
) -> Result<(), CloseCause> {
    let mut sasl = SaslState::Initial;
    while sasl != SaslState::Failed {
        let bytes_max = match context.app.access().is_node_or_super_user(&context.peer) {
            true => REQUEST_BYTES_MAX,
            false => UNAUTHORIZED_BYTES_MAX,
        };
        let request = tokio::time::timeout(timeout, read_frame(&mut stream, bytes_max));
        let Some(Ok(request)) = stop.run_until_cancelled(request).await else {
            break;
        };
        let mut response = match RequestHeader::decode(request?) {
            Ok((header, body)) => Box::pin(dispatch(context, &mut sasl, &header, body)).await?,
            Err(DecodeError::Unsupported {
                key,
                correlation_id,
                ..
            }) if key == ApiKey::ApiVersions.code() => unsupported_version_frame(correlation_id),
            Err(error) => return Err(error.into()),
        };
        stream.write_all_buf(&mut response).await?;
    }
    Ok(())
}

/// Returns a request without its length. The buffer grows only with the bytes that arrive.
async fn read_frame(stream: &mut ClientStream, bytes_max: usize) -> Result<Bytes, CloseCause> {
    let length = stream.read_u32().await?;
    if length as usize > bytes_max {
        return Err(CloseCause::TooLarge(length as usize, bytes_max));
    }
    let mut frame = Vec::new();
    if stream.take(length.into()).read_to_end(&mut frame).await? < length as usize {
        return Err(CloseCause::Io(io::ErrorKind::UnexpectedEof.into()));
    }
    Ok(frame.into())
}

async fn dispatch(
    context: &Context,
    sasl: &mut SaslState,
    header: &RequestHeader,
    body: Reader,
) -> Result<Frame, CloseCause> {
    /// Decodes the request as `$request`, and encodes the response that `$response` evaluates to.
    macro_rules! respond {
        ($request:ident => $response:expr) => {{
            let $request = header.decode_body(body)?;
            encoder(&$request)(header, &$response)
        }};
    }
    let version = header.api_version;
    Ok(match header.api_key {
        ApiKey::ApiVersions => respond!(it => api_versions(context, &it, version)),
        ApiKey::SaslHandshake if version > 0 => respond!(it => sasl.handshake(context, &it)),
        ApiKey::SaslAuthenticate => respond!(it => sasl.authenticate(context, &it).await),
        ApiKey::DescribeAcls => respond!(it => acls::describe(context, it).await?),
        ApiKey::CreateAcls => respond!(it => acls::create(context, it).await?),
        ApiKey::DeleteAcls => respond!(it => acls::delete(context, it).await?),
        ApiKey::DescribeQuorum => respond!(it => quorum::describe(context, &it).await),
        ApiKey::UpdateFeatures => respond!(it => cluster::update_features(context, it).await),
        ApiKey::DescribeCluster => respond!(it => cluster::describe(context, &it).await),
        ApiKey::UnregisterBroker => respond!(it => cluster::unregister_broker(context, &it).await),
        ApiKey::AddRaftVoter => respond!(it => quorum::add_voter(context, &it).await),
        ApiKey::RemoveRaftVoter => respond!(it => quorum::remove_voter(context, &it).await),
        api => return Err(CloseCause::Unsupported(api, version)),
    })
}

/// Returns the encoder of the response to a request, which the handler may then consume.
fn encoder<R: ApiRequest>(_: &R) -> fn(&RequestHeader, &R::Response) -> Frame {
    |header, response| encode_response::<R>(header.response_header(), response)
}

fn api_versions(
    context: &Context,
    request: &ApiVersionsRequest,
    version: i16,
) -> ApiVersionsResponse {
    if let Err(error) = check_request(request, version) {
        return ApiVersionsResponse {
            error_code: error.into(),
            ..Default::default()
        };
    }
    let mut api_keys = APIS.map(all_versions).to_vec();
    // After version 0 of SaslHandshake, the SASL messages would have no headers.
    api_keys[0].min_version = 1;
    ApiVersionsResponse {
        api_keys,
        ..cluster::features(context).unwrap_or_default()
    }
}
