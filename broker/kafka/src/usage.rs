//! [`Usage`]: counts a connection's requests against its client's quotas, and lists the client.
//!
//! As in Kafka, the response to a request that exceeds a quota is sent at once with a throttle time,
//! and the connection is not read for that time.

use std::pin::Pin;
use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use trimaran_broker_ops::security::{Allowance, ListedConnection};
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::ApiKey;
use trimaran_security::quota::QuotaKind;

/// The usage of one connection.
#[derive(Debug, Default)]
pub(super) struct Usage {
    listed: OnceLock<Option<ListedConnection>>,
    throttled_until: Mutex<Option<Instant>>,
}

impl Usage {
    /// Starts counting a request of `request_bytes` bytes.
    pub(super) fn start(
        &self,
        ops: &Ops,
        caller: &RequestContext,
        key: ApiKey,
        request_bytes: usize,
    ) -> Meter<'_> {
        let client_id = caller.client_id.as_deref().unwrap_or_default();
        self.listed
            .get_or_init(|| ops.security.list_connection(caller, client_id));
        let mut meter = Meter {
            usage: self,
            time: None,
            bytes: None,
        };
        if ops.security.has_quotas() {
            let allowance = |kind, bytes| Some((ops.security.allowance(caller, kind)?, bytes));
            meter.time = ops.security.allowance(caller, QuotaKind::RequestPercentage);
            meter.bytes = match key {
                ApiKey::Produce => allowance(QuotaKind::ProducerByteRate, request_bytes),
                // The operation counts the records that it returns.
                ApiKey::Fetch | ApiKey::ShareFetch => allowance(QuotaKind::ConsumerByteRate, 0),
                // The operations count the partitions.
                ApiKey::CreateTopics | ApiKey::CreatePartitions | ApiKey::DeleteTopics => {
                    allowance(QuotaKind::ControllerMutationRate, 0)
                }
                _ => None,
            };
        }
        meter
    }

    /// Waits until the connection may be read again. This method is cancel safe.
    pub(super) async fn wait_while_throttled(&self) {
        let throttled_until = *self.throttled_until.lock();
        if let Some(until) = throttled_until {
            tokio::time::sleep_until(until).await;
            *self.throttled_until.lock() = None;
        }
    }
}

/// The quotas that apply to one request.
#[derive(Debug)]
pub(super) struct Meter<'a> {
    usage: &'a Usage,
    time: Option<Allowance>,
    bytes: Option<(Allowance, usize)>,
}

impl Meter<'_> {
    /// Runs the request's handler, and returns its output and the throttle time.
    pub(super) async fn run<F: Future>(self, handler: Pin<&mut F>) -> (F::Output, Duration) {
        let (output, wait) = match &self.time {
            Some(time) => time.spend_time(handler).await,
            None => (handler.await, Duration::ZERO),
        };
        (output, self.finish(wait))
    }

    fn finish(self, wait_for_time: Duration) -> Duration {
        let wait_for_bytes = self
            .bytes
            .map(|(allowance, bytes)| allowance.spend_bytes(bytes));
        let wait = wait_for_time.max(wait_for_bytes.unwrap_or_default());
        if !wait.is_zero() {
            let mut until = self.usage.throttled_until.lock();
            *until = (*until).max(Some(Instant::now() + wait));
        }
        wait
    }
}
