//! [`App`]: the state shared by all listeners, which open before the broker is ready to serve.

use std::sync::{Arc, OnceLock};

use trimaran_api::rest::WriteOutcome;
use trimaran_data_plane::byte_budget::ByteBudget;
use trimaran_security::Principal;
use trimaran_types::KafkaError;

use super::{OpError, OpResult, Ops, RequestsConfig};
use crate::ops::security::{AuthorizerMode, Security};
use crate::ops::status::metrics::Metrics;
use crate::ops::status::problems::Problems;
use crate::ops::status::readiness::Readiness;

/// State shared by all request handlers.
#[derive(Debug)]
pub(crate) struct App {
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
    /// Memory budget for decoded requests, and for responses without records.
    work_budget: Arc<ByteBudget>,
    /// Memory budget for the fetch sessions of Kafka clients.
    pub fetch_session_budget: Arc<ByteBudget>,
    /// The authoriser settings and the audit log.
    pub security: Arc<Security>,
    ops: OnceLock<Arc<Ops>>,
}

impl App {
    /// A request or response up to this size is not charged to [`App::work_memory`], so that heartbeats
    /// never wait for memory. The limit on connections bounds their total.
    pub(crate) const UNCHARGED_BYTES_MAX: usize = 32 * 1024;

    /// Creates the state without the operations. Until they are set, all requests except health
    /// checks are rejected.
    pub(crate) fn new(
        readiness: Arc<Readiness>,
        metrics: Arc<Metrics>,
        config: &RequestsConfig,
        security: Security,
    ) -> Self {
        Self {
            readiness,
            problems: Problems::default(),
            metrics,
            body_budget: ByteBudget::new(config.body_bytes_max),
            response_budget: ByteBudget::new(config.response_bytes_max),
            work_budget: ByteBudget::new(config.work_bytes_max),
            fetch_session_budget: ByteBudget::new(config.fetch_session_bytes_max),
            security: Arc::new(security),
            ops: OnceLock::new(),
        }
    }

    /// Returns a principal's part of the memory for request bodies.
    pub(crate) fn body_memory(&self, principal: &Principal) -> Arc<ByteBudget> {
        self.account(&self.body_budget, principal)
    }

    /// Returns a principal's part of the memory for responses with records.
    pub(crate) fn response_memory(&self, principal: &Principal) -> Arc<ByteBudget> {
        self.account(&self.response_budget, principal)
    }

    /// Returns a principal's part of the memory for decoded requests and for other responses.
    pub(crate) fn work_memory(&self, principal: &Principal) -> Arc<ByteBudget> {
        self.account(&self.work_budget, principal)
    }

    /// Returns a principal's part of a budget. Without logins and ACLs, all clients share all of it.
    pub(super) fn account(
        &self,
        budget: &Arc<ByteBudget>,
        principal: &Principal,
    ) -> Arc<ByteBudget> {
        if self.security.mode == AuthorizerMode::Off && *principal == Principal::anonymous() {
            return Arc::clone(budget);
        }
        budget.account(principal.as_str())
    }

    /// Sets the operations, once the broker knows its cluster and has opened its logs. Only the first
    /// call takes effect.
    pub(crate) fn set_ops(&self, ops: Ops) {
        if self.ops.set(Arc::new(ops)).is_err() {
            tracing::error!("the operations were started twice; keeping the first instance");
        }
    }

    /// Returns the operations, or `None` while the broker is starting.
    pub(crate) fn ops(&self) -> Option<&Arc<Ops>> {
        self.ops.get()
    }

    /// Returns the operations for a client's request.
    ///
    /// # Errors
    /// Fails unless the broker accepts requests.
    pub(crate) fn ready_ops(&self) -> OpResult<&Arc<Ops>> {
        let ops = self.ops().filter(|_| self.accepts_requests());
        ops.ok_or_else(|| self.not_ready_error())
    }

    /// Returns the operations for another node's request.
    ///
    /// # Errors
    /// Fails until the logs are open.
    pub(crate) fn started_ops(&self) -> OpResult<&Arc<Ops>> {
        self.ops().ok_or_else(|| self.not_ready_error())
    }

    /// Returns the error for a request that arrives too early, with the reasons. A broker that
    /// enforces ACLs omits their details, because even the error for a node may reach any client.
    pub(crate) fn not_ready_error(&self) -> OpError {
        match self.security.mode {
            AuthorizerMode::Enforce => self.not_ready_error_without_details(),
            AuthorizerMode::Off | AuthorizerMode::Report => not_ready(&self.readiness.reasons()),
        }
    }

    /// Returns that error without paths and addresses, as a client gets it before it has logged in.
    pub(crate) fn not_ready_error_without_details(&self) -> OpError {
        not_ready(&self.readiness.reasons_without_details())
    }
}

fn not_ready(reasons: &[String]) -> OpError {
    let reasons = reasons.join("; ");
    let message = format!("the broker is not ready to serve yet: {reasons}");
    OpError::new(KafkaError::BrokerNotAvailable, message).with_outcome(WriteOutcome::NothingWritten)
}
