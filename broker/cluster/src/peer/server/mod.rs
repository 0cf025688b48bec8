//! [`PeerServer`]: serves other nodes' requests for this broker's partitions.
//!
//! Requests are never forwarded from here. If this broker is not the leader, the caller must look
//! up the leader again.

mod append;
mod caller;
mod error;
mod fetch;
mod partitions;
mod read_stream;
mod watch_stream;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{DefaultBodyLimit, RawPathParams, Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use serde::Serialize;
use tokio::sync::{Semaphore, watch};
use trimaran_api::{ApiError, body, headers, paths};
use trimaran_data_plane::byte_budget::ByteBudget;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::MetadataImage;
use trimaran_transport::routing::{get, post};
use trimaran_types::limits::REQUEST_BODY_BYTES_MAX;
use trimaran_types::{BrokerId, ClusterId, KafkaError, PartitionIndex, TopicIdPartition};

pub use self::error::partition_error;
pub(super) use self::partitions::log_history;
pub(super) use self::watch_stream::serve_watches;
use trimaran_data_plane::replicas::Replicas;

use self::error::{PeerResult, nothing_written};

/// Maximum number of concurrent streams from other brokers. Each broker opens one each for appends,
/// reads and watches, and a few for fetches.
const STREAMS_MAX: usize = 4_096;
/// Upper limit on the timeout that a caller may request.
const TIMEOUT_MAX: Duration = Duration::from_secs(600);

/// The state of the partition routes. The listener opens before the logs do, so the routes reject
/// all requests until [`PeerServer::start`] is called.
pub struct PeerServer {
    broker: OnceLock<LocalBroker>,
    not_ready_error: Box<dyn Fn() -> ApiError + Send + Sync>,
    body_budget: Arc<ByteBudget>,
    response_budget: Arc<ByteBudget>,
    /// One permit for each open stream.
    streams: Arc<Semaphore>,
}

impl std::fmt::Debug for PeerServer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("PeerServer").finish_non_exhaustive()
    }
}

/// The parts of a broker that exist once it knows its cluster and has opened its logs.
#[derive(Debug)]
pub struct LocalBroker {
    pub broker_id: BrokerId,
    pub cluster_id: ClusterId,
    pub images: watch::Receiver<Arc<MetadataImage>>,
    pub partitions: Arc<Replicas>,
    /// Validates large forwarded batches.
    pub codecs: CodecWork,
}

impl PeerServer {
    /// Creates a server that charges request and response bodies to these budgets, and responds with
    /// `not_ready_error` until it is started.
    pub fn new(
        body_budget: Arc<ByteBudget>,
        response_budget: Arc<ByteBudget>,
        not_ready_error: impl Fn() -> ApiError + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self {
            broker: OnceLock::new(),
            not_ready_error: Box::new(not_ready_error),
            body_budget,
            response_budget,
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
        })
    }

    /// Starts serving requests. Only the first call takes effect.
    pub fn start(&self, broker: LocalBroker) {
        self.broker.get_or_init(|| broker);
    }

    /// Returns the partition routes, merged with `other_routes`. All of them reject a request from
    /// another cluster or for another broker, so that a wrong address or a reused port cannot move
    /// data between clusters. `other_routes` must reject every request until the server is started.
    pub fn routes_with<S>(self: &Arc<Self>, other_routes: Router<S>) -> Router<S>
    where
        S: Clone + Send + Sync + 'static,
    {
        let body_limit = DefaultBodyLimit::max(REQUEST_BODY_BYTES_MAX);
        Router::new()
            .route(paths::REPLICA_FETCH, get(fetch::open))
            .route(
                paths::REPLICA_ENDS,
                post(partitions::replica_ends).layer(body_limit),
            )
            .route(paths::REPLICA_LEADERSHIPS, get(partitions::leaderships))
            .route(paths::PARTITION_APPEND, post(append::append))
            .route(paths::APPEND_STREAM, get(append::open_stream))
            .route(paths::READ_STREAM, get(read_stream::open))
            .route(paths::WATCH_STREAM, get(watch_stream::open))
            .route(paths::PARTITION_READ, get(partitions::read))
            .route(paths::PARTITION_OFFSETS, get(partitions::offsets))
            .route(
                paths::PARTITION_DELETE_RECORDS,
                post(partitions::delete_records),
            )
            .with_state(Arc::clone(self))
            .merge(other_routes)
            .route_layer(middleware::from_fn_with_state(
                Arc::clone(self),
                check_identity,
            ))
    }

    fn broker(&self) -> Result<&LocalBroker, ApiError> {
        self.broker.get().ok_or_else(&self.not_ready_error)
    }
}

async fn check_identity(
    State(server): State<Arc<PeerServer>>,
    request: Request,
    next: Next,
) -> Response {
    // Until the server is started, the handler rejects the request itself.
    if let Some(broker) = server.broker.get()
        && let Err(error) = check_identity_headers(broker, &request)
    {
        tracing::warn!(
            error = %error,
            "rejected a request from another cluster or for another broker: check the addresses \
             in the caller's configuration"
        );
        return nothing_written(error).to_response();
    }
    next.run(request).await
}

fn check_identity_headers(broker: &LocalBroker, request: &Request) -> Result<(), ApiError> {
    let header = |name: &str| {
        let value = request.headers().get(name)?;
        value.to_str().ok()
    };
    let reject = |message| Err(ApiError::kafka(KafkaError::InconsistentClusterId, message));
    let cluster_id = broker.cluster_id.to_string();
    match header(headers::CLUSTER_ID) {
        Some(cluster) if cluster == cluster_id => {}
        Some(cluster) => {
            let cluster: String = cluster.chars().take(64).collect();
            return reject(format!(
                "this broker belongs to cluster {cluster_id}, the caller to {cluster}"
            ));
        }
        None => {
            return reject(format!(
                "the request has no cluster id; this broker belongs to cluster {cluster_id}"
            ));
        }
    }
    let node_name = format!("broker-{}", broker.broker_id);
    match header(headers::TARGET_NODE) {
        Some(target) if target != node_name => {
            let target: String = target.chars().take(64).collect();
            reject(format!(
                "this is {node_name}, but the request is meant for {target}"
            ))
        }
        _ => Ok(()),
    }
}

/// The parameters of a path that names a topic id and a partition index.
type PartitionPath = Result<RawPathParams, RawPathParamsRejection>;

fn parse_partition(path: PartitionPath) -> Result<TopicIdPartition, ApiError> {
    let path = path.map_err(|_| ApiError::new(400, "the path is not valid UTF-8 once decoded"))?;
    let mut values = path.iter().map(|(_, value)| value);
    let topic_id = values.next().unwrap_or_default().parse();
    let index = values
        .next()
        .unwrap_or_default()
        .parse()
        .map(PartitionIndex);
    match (topic_id, index) {
        (Ok(topic_id), Ok(partition)) => Ok(TopicIdPartition {
            topic_id,
            partition,
        }),
        _ => Err(ApiError::kafka(
            KafkaError::InvalidRequest,
            "the path must contain a valid topic id and partition index",
        )),
    }
}

fn msgpack_response(value: &impl Serialize) -> PeerResult {
    let bytes = body::to_msgpack(value).map_err(|error| ApiError::new(500, error.to_string()))?;
    Ok(([(CONTENT_TYPE, headers::MSGPACK)], bytes).into_response())
}

#[cfg(test)]
mod read_streams_test;
#[cfg(test)]
mod server_test;
