//! [`MemoryBudgets`]: the limits on the memory of requests and responses.

use std::sync::Arc;

use trimaran_data_plane::byte_budget::ByteBudget;
use trimaran_security::Principal;

use crate::RequestsConfig;
use crate::security::AuthorizerMode;

/// The budgets that all connections share.
#[derive(Debug)]
pub struct MemoryBudgets {
    /// The budget for request bodies.
    pub bodies: Arc<ByteBudget>,
    /// The budget for responses that contain records.
    pub responses: Arc<ByteBudget>,
    /// The budget for decoded requests, and for responses without records.
    work: Arc<ByteBudget>,
    /// The budget for the fetch sessions of Kafka clients.
    pub fetch_sessions: Arc<ByteBudget>,
    mode: AuthorizerMode,
}

impl MemoryBudgets {
    /// A request or response up to this size is not charged to [`Self::for_work`], so that heartbeats
    /// never wait for memory. The limit on connections bounds their total.
    pub const UNCHARGED_BYTES_MAX: usize = 32 * 1024;

    pub(crate) fn new(config: &RequestsConfig, mode: AuthorizerMode) -> Self {
        Self {
            bodies: ByteBudget::new(config.body_bytes_max),
            responses: ByteBudget::new(config.response_bytes_max),
            work: ByteBudget::new(config.work_bytes_max),
            fetch_sessions: ByteBudget::new(config.fetch_session_bytes_max),
            mode,
        }
    }

    /// Returns each budget with its name in the metrics.
    pub(crate) fn named(&self) -> [(&'static str, &ByteBudget); 4] {
        [
            ("requests", &self.bodies),
            ("responses", &self.responses),
            ("work", &self.work),
            ("fetch_sessions", &self.fetch_sessions),
        ]
    }

    /// Returns a principal's part of the memory for request bodies.
    pub fn for_bodies(&self, principal: &Principal) -> Arc<ByteBudget> {
        self.account(&self.bodies, principal)
    }

    /// Returns a principal's part of the memory for responses with records.
    pub fn for_responses(&self, principal: &Principal) -> Arc<ByteBudget> {
        self.account(&self.responses, principal)
    }

    /// Returns a principal's part of the memory for decoded requests and for other responses.
    pub fn for_work(&self, principal: &Principal) -> Arc<ByteBudget> {
        self.account(&self.work, principal)
    }

    /// Returns a principal's part of the memory for fetch sessions.
    pub(crate) fn for_fetch_sessions(&self, principal: &Principal) -> Arc<ByteBudget> {
        self.account(&self.fetch_sessions, principal)
    }

    /// Returns a principal's part of a budget. Without logins and ACLs, all clients share all of it.
    fn account(&self, budget: &Arc<ByteBudget>, principal: &Principal) -> Arc<ByteBudget> {
        if self.mode == AuthorizerMode::Off && *principal == Principal::anonymous() {
            return Arc::clone(budget);
        }
        budget.account(principal.as_str())
    }
}
