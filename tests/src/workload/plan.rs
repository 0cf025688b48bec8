//! [`WorkloadPlan`]: the topic and clients of a workload.

use std::time::Duration;

use crate::client::OnUnknown;

/// A topic and its clients.
#[derive(Debug, Clone)]
pub struct WorkloadPlan {
    pub(super) topic: String,
    pub(super) partitions: u32,
    pub(super) producers: u32,
    pub(super) consumers: u32,
    pub(super) replication_factor: u32,
    pub(super) configs: Vec<(String, String)>,
    pub(super) on_unknown: OnUnknown,
    pub(super) timeout: Duration,
}

impl WorkloadPlan {
    /// Creates a plan with four partitions, replication factor 3, two consumers per partition, and
    /// three producers that send 1, 2 and 3 records per request.
    pub fn new(topic: &str) -> Self {
        Self {
            topic: topic.to_owned(),
            partitions: 4,
            producers: 3,
            consumers: 2,
            replication_factor: 3,
            configs: Vec::new(),
            on_unknown: OnUnknown::Skip,
            timeout: Duration::from_secs(4),
        }
    }

    /// Sets the partition count.
    #[must_use]
    pub const fn partitions(mut self, partitions: u32) -> Self {
        self.partitions = partitions;
        self
    }

    /// Adds a topic setting.
    #[must_use]
    pub fn config(mut self, name: &str, value: impl ToString) -> Self {
        self.configs.push((name.to_owned(), value.to_string()));
        self
    }

    /// Sets the produce request timeout.
    #[must_use]
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Makes producers retry values with an unknown outcome.
    #[must_use]
    pub const fn at_least_once(mut self) -> Self {
        self.on_unknown = OnUnknown::Retry;
        self
    }

    /// Makes producers retry with an idempotency key, so that each value is written exactly once.
    #[must_use]
    pub const fn exactly_once(mut self) -> Self {
        self.on_unknown = OnUnknown::RetryWithKey;
        self
    }
}
