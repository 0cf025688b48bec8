//! [`App`]: the state shared by both listeners, which open before the broker is ready to serve.

use std::sync::{Arc, OnceLock};

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use tokio::sync::Semaphore;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, with_outcome};
use trimaran_data_plane::byte_budget::ByteBudget;
use trimaran_types::KafkaError;

use super::origin::origin;
use super::{HttpError, RestCompat, Service};
use crate::config::RequestsConfig;
use crate::metrics::Metrics;
use crate::problems::Problems;
use crate::readiness::Readiness;

/// Maximum number of concurrent streams from other brokers. Each broker opens one for appends and
/// one for fetches.
const NODE_STREAMS_MAX: usize = 1_024;

/// Memory limit for all fetch sessions, enough for about 500,000 partitions. Above it, clients
/// fetch without a session.
const FETCH_SESSION_BYTES_MAX: usize = 64 * 1024 * 1024;

/// State shared by all request handlers.
#[derive(Debug)]
pub struct App {
    /// Whether the broker is ready to serve requests.
    pub readiness: Arc<Readiness>,
    /// The broker's current problems.
    pub problems: Problems,
    /// The broker's metrics.
    pub metrics: Arc<Metrics>,
    /// Memory budget for request bodies.
    pub body_budget: Arc<ByteBudget>,
    /// Memory budget for responses that contain records.
    pub response_budget: Arc<ByteBudget>,
    /// Memory budget for the fetch sessions of Kafka clients.
    pub fetch_session_budget: Arc<ByteBudget>,
    /// The REST proxy to emulate for requests that do not name one.
    pub(super) rest_compat: RestCompat,
    /// One permit for each open stream from another broker.
    pub(super) node_streams: Arc<Semaphore>,
    service: OnceLock<Arc<Service>>,
}

impl App {
    /// Creates the state without a service. Until the service is set, all requests except health
    /// checks are rejected.
    pub fn new(readiness: Arc<Readiness>, metrics: Arc<Metrics>, config: &RequestsConfig) -> Self {
        Self {
            readiness,
            problems: Problems::default(),
            metrics,
            body_budget: ByteBudget::new(config.body_bytes_max),
            response_budget: ByteBudget::new(config.response_bytes_max),
            fetch_session_budget: ByteBudget::new(FETCH_SESSION_BYTES_MAX),
            rest_compat: config.rest_compat,
            node_streams: Arc::new(Semaphore::new(NODE_STREAMS_MAX)),
            service: OnceLock::new(),
        }
    }

    /// Sets the service, once the broker knows its cluster and has opened its logs. Only the first
    /// call takes effect.
    pub fn set_service(&self, service: Service) {
        if self.service.set(Arc::new(service)).is_err() {
            tracing::error!("the service was started twice; keeping the first instance");
        }
    }

    /// Returns the service, or `None` while the broker is starting.
    pub fn service(&self) -> Option<&Arc<Service>> {
        self.service.get()
    }

    fn not_ready_error(&self) -> HttpError {
        let reasons = self.readiness.reasons().join("; ");
        let message = format!("the broker is not ready to serve yet: {reasons}");
        let error = ApiError::kafka(KafkaError::BrokerNotAvailable, message);
        HttpError(with_outcome(error, WriteOutcome::NothingWritten))
    }
}

/// Extracts the service for a client request, once the broker accepts requests. Links in the
/// response use the address that the client connected to.
#[derive(Debug)]
pub(super) struct ClientService(pub(super) Arc<Service>);

impl FromRequestParts<Arc<App>> for ClientService {
    type Rejection = HttpError;

    async fn from_request_parts(request: &mut Parts, app: &Arc<App>) -> Result<Self, HttpError> {
        match app.service() {
            Some(service) if app.readiness.accepts_requests() => {
                Ok(Self(service.with_origin(origin(request))))
            }
            _ => Err(app.not_ready_error()),
        }
    }
}

/// Extracts the service for a client request whose response contains no links, once the broker
/// accepts requests.
#[derive(Debug)]
pub(super) struct ProduceService(pub(super) Arc<Service>);

impl FromRequestParts<Arc<App>> for ProduceService {
    type Rejection = HttpError;

    async fn from_request_parts(_: &mut Parts, app: &Arc<App>) -> Result<Self, HttpError> {
        match app.service() {
            Some(service) if app.readiness.accepts_requests() => Ok(Self(Arc::clone(service))),
            _ => Err(app.not_ready_error()),
        }
    }
}

/// Extracts the service for a request from another broker. It is available as soon as the logs are
/// open.
#[derive(Debug)]
pub(super) struct InterNodeService(pub(super) Arc<Service>);

impl FromRequestParts<Arc<App>> for InterNodeService {
    type Rejection = HttpError;

    async fn from_request_parts(_: &mut Parts, app: &Arc<App>) -> Result<Self, HttpError> {
        match app.service() {
            Some(service) => Ok(Self(Arc::clone(service))),
            None => Err(app.not_ready_error()),
        }
    }
}
