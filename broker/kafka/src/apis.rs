//! The table of supported APIs, which joins the tables of the handler folders.

use std::ops::RangeInclusive;
use std::pin::pin;
use std::sync::LazyLock;

use futures_util::future::BoxFuture;
use trimaran_kafka_wire::connection::api_versions::ApiVersionsRequest;
use trimaran_kafka_wire::connection::sasl_authenticate::SaslAuthenticateRequest;
use trimaran_kafka_wire::connection::sasl_handshake::SaslHandshakeRequest;
use trimaran_kafka_wire::{ApiKey, ApiRequest};

use super::request::{EncodedRequest, Request};
use super::response::{HandlerOutput, Response};
use super::{
    Context, NoResponse, api_versions, cluster, groups, records, sasl, security, settings,
    telemetry, topics, transactions,
};

/// A function that decodes a request, calls its API's handler and encodes the result.
type Handler =
    for<'a> fn(&'a Context, EncodedRequest) -> BoxFuture<'a, Result<Response, NoResponse>>;

/// A supported Kafka API.
#[derive(Debug)]
pub(super) struct Api {
    /// The API key.
    pub(super) key: ApiKey,
    /// The supported versions.
    pub(super) versions: RangeInclusive<i16>,
    /// The function that handles its requests.
    pub(super) handler: Handler,
}

/// Builds an [`Api`] from a request type and its handler. It serves every declared version, unless
/// a third argument gives a narrower range.
///
/// The handler is an `async fn(&Context, Request<R>)` that returns a `HandlerOutput`.
macro_rules! api {
    ($request:ty, $handler:path) => {
        $crate::apis::api!(
            $request,
            $handler,
            <$request as trimaran_kafka_wire::ApiRequest>::VERSIONS
        )
    };
    ($request:ty, $handler:path, $versions:expr) => {
        $crate::apis::Api {
            key: <$request as trimaran_kafka_wire::ApiRequest>::KEY,
            versions: $versions,
            handler: |context, request| {
                $crate::apis::dispatch::<$request, _>(context, request, $handler)
            },
        }
    };
}
pub(super) use api;

/// Decodes a request of type `R`, runs its handler within the client's quotas, and encodes the result.
pub(super) fn dispatch<'a, R, F>(
    context: &'a Context,
    request: EncodedRequest,
    handler: impl FnOnce(&'a Context, Request<R>) -> F + Send + 'a,
) -> BoxFuture<'a, Result<Response, NoResponse>>
where
    R: ApiRequest + Send + 'static,
    F: Future<Output: HandlerOutput<R::Response> + Send> + Send + 'a,
{
    let (header, bytes) = (request.header.response_header(), request.bytes);

    Box::pin(async move {
        let (request, share) = request.admit::<R>(context).await?;
        let meter = context
            .usage
            .start(&context.ops, &request.context, R::KEY, bytes);
        let (output, throttle_time) = meter.run(pin!(handler(context, request))).await;
        Response::encode::<R>(header, output, throttle_time)?.charge(context, share)
    })
}

/// The APIs that set up a connection.
static GENERAL_APIS: &[Api] = &[
    api!(ApiVersionsRequest, api_versions::handle),
    api!(SaslHandshakeRequest, sasl::sasl_handshake),
    api!(SaslAuthenticateRequest, sasl::sasl_authenticate),
];

/// All supported APIs, sorted by key.
pub(super) static APIS: LazyLock<Vec<&'static Api>> = LazyLock::new(|| {
    let tables = [
        GENERAL_APIS,
        records::APIS,
        topics::APIS,
        settings::APIS,
        telemetry::APIS,
        cluster::APIS,
        groups::APIS,
        transactions::APIS,
        security::APIS,
    ];
    let mut apis: Vec<_> = tables.into_iter().flatten().collect();
    apis.sort_by_key(|api| api.key);
    apis
});

/// Returns the API with this numeric key, if the broker supports it.
pub(super) fn find_api(key: i16) -> Option<&'static Api> {
    APIS.iter().copied().find(|api| api.key.code() == key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_keys_are_unique_and_sorted() {
        assert!(APIS.is_sorted_by(|previous, next| previous.key < next.key));
    }

    #[test]
    fn served_versions_are_declared() {
        for api in APIS.iter() {
            let declared = api.key.versions();
            assert!(!api.versions.is_empty(), "{}", api.key);
            assert!(
                api.versions
                    .clone()
                    .all(|version| declared.contains(&version)),
                "{}",
                api.key
            );
        }
    }
}
