//! [`App`]: the state of both listeners, which are open before the broker can serve.

use std::sync::{Arc, OnceLock};

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use tokio::sync::Semaphore;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, with_outcome};
use trimaran_data_plane::byte_budget::ByteBudget;
use trimaran_types::KafkaError;

use super::origin::origin;
use super::{Refusal, RestCompat, Service};
use crate::config::RequestsConfig;
use crate::metrics::Metrics;
use crate::problems::Problems;
use crate::readiness::Readiness;

/// Streams of other brokers at one time; each broker has one for appends and one for fetches.
const NODE_STREAMS_MAX: usize = 1_024;

/// Memory of all fetch sessions: some 500,000 partitions. Beyond it, clients fetch without a session.
const FETCH_SESSION_BYTES_MAX: usize = 64 * 1024 * 1024;

/// What handlers share.
#[derive(Debug)]
pub struct App {
    /// Whether the broker serves.
    pub readiness: Arc<Readiness>,
    /// The broker's current problems.
    pub problems: Problems,
    /// What is counted.
    pub metrics: Arc<Metrics>,
    /// The bound on request bodies in memory.
    pub body_budget: Arc<ByteBudget>,
    /// The bound on answers with records in memory.
    pub answer_budget: Arc<ByteBudget>,
    /// The bound on what fetch sessions of Kafka's clients remember.
    pub fetch_session_budget: Arc<ByteBudget>,
    /// Whose clients ask where they do not say.
    pub(super) rest_compat: RestCompat,
    /// One permit for each stream of another broker.
    pub(super) node_streams: Arc<Semaphore>,
    service: OnceLock<Arc<Service>>,
}

impl App {
    /// Without a service yet: every request but those about health is refused.
    pub fn new(readiness: Arc<Readiness>, metrics: Arc<Metrics>, bounds: &RequestsConfig) -> Self {
        Self {
            readiness,
            problems: Problems::default(),
            metrics,
            body_budget: ByteBudget::new(bounds.body_bytes_max),
            answer_budget: ByteBudget::new(bounds.answer_bytes_max),
            fetch_session_budget: ByteBudget::new(FETCH_SESSION_BYTES_MAX),
            rest_compat: bounds.rest_compat,
            node_streams: Arc::new(Semaphore::new(NODE_STREAMS_MAX)),
            service: OnceLock::new(),
        }
    }

    /// The broker can work now: its cluster is known and its logs are open. Counts once.
    pub fn serve(&self, service: Service) {
        if self.service.set(Arc::new(service)).is_err() {
            tracing::error!("the service was started twice; the first one stays");
        }
    }

    /// The service, once there is one.
    pub fn service(&self) -> Option<&Arc<Service>> {
        self.service.get()
    }

    fn not_yet(&self) -> Refusal {
        let reasons = self.readiness.reasons().join("; ");
        let message = format!("the broker does not serve yet: {reasons}");
        let refusal = ApiError::kafka(KafkaError::BrokerNotAvailable, message);
        Refusal(with_outcome(refusal, WriteOutcome::NothingWritten))
    }
}

/// The service for a client's request, whose links lead where the client came from: there once the
/// broker has been put into service.
#[derive(Debug)]
pub(super) struct ForClients(pub(super) Arc<Service>);

impl FromRequestParts<Arc<App>> for ForClients {
    type Rejection = Refusal;

    async fn from_request_parts(request: &mut Parts, app: &Arc<App>) -> Result<Self, Refusal> {
        match app.service() {
            Some(service) if app.readiness.takes_requests() => {
                Ok(Self(service.reached_by(origin(request))))
            }
            _ => Err(app.not_yet()),
        }
    }
}

/// The same for a request whose answer has no links.
#[derive(Debug)]
pub(super) struct ForProducers(pub(super) Arc<Service>);

impl FromRequestParts<Arc<App>> for ForProducers {
    type Rejection = Refusal;

    async fn from_request_parts(_: &mut Parts, app: &Arc<App>) -> Result<Self, Refusal> {
        match app.service() {
            Some(service) if app.readiness.takes_requests() => Ok(Self(Arc::clone(service))),
            _ => Err(app.not_yet()),
        }
    }
}

/// The service for another broker's request: there as soon as the logs are open.
#[derive(Debug)]
pub(super) struct ForBrokers(pub(super) Arc<Service>);

impl FromRequestParts<Arc<App>> for ForBrokers {
    type Rejection = Refusal;

    async fn from_request_parts(_: &mut Parts, app: &Arc<App>) -> Result<Self, Refusal> {
        match app.service() {
            Some(service) => Ok(Self(Arc::clone(service))),
            None => Err(app.not_yet()),
        }
    }
}
