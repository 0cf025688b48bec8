//! [`LeaderLoop`]: fetches all partitions that this broker follows on one leader.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use trimaran_metadata::MetadataImage;
use trimaran_types::replica::{IncrementalFetchRequest, ReplicaFetchResponse};
use trimaran_types::{BrokerEpoch, BrokerId};

use super::positions::{Backoff, FollowedPartitions, Positions};
use super::throttle::Throttle;
use crate::context::BrokerContext;
use crate::failures::FailureKind;
use crate::network::{FetchStream, RpcError};

/// An empty response that arrives sooner than this was not long-polled, so the loop sleeps to avoid
/// spinning.
const LONG_POLL_MIN: Duration = Duration::from_millis(5);
const EMPTY_RESPONSE_DELAY: Duration = Duration::from_millis(20);

/// How long a response may take beyond the long poll before the request times out.
const RESPONSE_GRACE: Duration = Duration::from_secs(3);

/// The fetch loop for one leader.
#[derive(Debug)]
pub(super) struct LeaderLoop {
    context: BrokerContext,
    throttle: Arc<Throttle>,
    leader: BrokerId,
    followed: Arc<FollowedPartitions>,
    fetch_failed: Arc<Notify>,
    positions: Positions,
    backoff: Backoff,
    /// The connection to reuse for the next request.
    stream: Option<IdleConnection>,
}

/// A leader's endpoint and a connection to it with no request in flight. A leader with a new epoch
/// needs a new connection, because its name may resolve to another IP address now.
type IdleConnection = (LeaderEndpoint, Box<dyn FetchStream>);

/// A leader's inter-broker address and broker epoch.
type LeaderEndpoint = (String, BrokerEpoch);

impl LeaderLoop {
    pub(super) fn new(
        context: BrokerContext,
        throttle: Arc<Throttle>,
        leader: BrokerId,
        followed: Arc<FollowedPartitions>,
        fetch_failed: Arc<Notify>,
    ) -> Self {
        Self {
            context,
            throttle,
            leader,
            positions: Positions::new(Arc::clone(&followed)),
            followed,
            fetch_failed,
            backoff: Backoff::default(),
            stream: None,
        }
    }

    /// Runs until it is aborted.
    pub(super) async fn run(mut self) {
        let mut image = self.context.image.clone();
        loop {
            let changes = self.followed.take_changes();
            self.positions.apply_changes(changes, &self.throttle).await;
            if self.positions.is_empty() {
                self.followed.wait_for_addition().await;
                continue;
            }
            let endpoint = endpoint_of(&image.borrow_and_update(), self.leader);
            match (&endpoint, self.context.current_broker_epoch()) {
                (Some(endpoint), Some(epoch)) => self.fetch(&mut image, endpoint, epoch).await,
                _ => {
                    let pause = self.backoff.next_delay();
                    back_off(&mut image, self.leader, endpoint.as_ref(), pause).await;
                }
            }
        }
    }

    /// Sends one fetch and delivers its response, or waits until there is something to fetch.
    async fn fetch(
        &mut self,
        image: &mut watch::Receiver<Arc<MetadataImage>>,
        endpoint: &LeaderEndpoint,
        broker_epoch: BrokerEpoch,
    ) {
        self.positions.collect_replies(&self.throttle).await;
        self.stream.take_if(|(to, _)| to != endpoint);
        let is_reused = self.stream.is_some();
        if !is_reused {
            self.positions.reset_session();
        }
        let wait = self.context.replication.fetch_wait_max;
        let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        let started = Instant::now();
        let serves_consumers = self.serves_consumers();
        let request = self.positions.build_request(
            started,
            self.context.broker_id,
            broker_epoch,
            wait_ms,
            serves_consumers,
        );
        let Some(request) = request else {
            // Do not sleep while changes are pending: removals send no notification, and owners'
            // replies may be outstanding.
            if self.followed.has_no_changes() {
                let until = self.positions.next_resume_at();
                tokio::select! {
                    () = self.followed.wait_for_addition() => {}
                    () = sleep_until(until) => {}
                }
            }
            return;
        };
        match self.send_request(endpoint, &request).await {
            Ok(response) => {
                self.backoff.reset();
                let failures = &self.context.failures;
                failures.resolve(FailureKind::FetchFailing, self.leader);
                self.followed.leader_responded();
                let is_empty = response.partitions.is_empty();
                self.positions.deliver(response, &self.throttle).await;
                let is_early = request.wait_ms > 10 && started.elapsed() < LONG_POLL_MIN;
                if is_empty
                    && is_early
                    && self.followed.has_no_changes()
                    && serves_consumers == self.serves_consumers()
                {
                    tokio::time::sleep(EMPTY_RESPONSE_DELAY).await;
                }
            }
            // A reused connection may have closed while idle, so reconnect without backing off.
            Err(_) if is_reused => self.fetch_failed.notify_one(),
            Err(error) => {
                self.fetch_failed.notify_one();
                let pause = self.backoff.next_delay();
                let failures = &self.context.failures;
                failures.record(FailureKind::FetchFailing, self.leader, &error);
                if self.backoff.is_first_failure() {
                    tracing::warn!(
                        leader = %self.leader,
                        address = endpoint.0,
                        %error,
                        "cannot fetch from the leader; retrying"
                    );
                }
                back_off(image, self.leader, Some(endpoint), pause).await;
            }
        }
    }

    fn serves_consumers(&self) -> bool {
        self.context.follower_reads.has_consumers(self.leader)
    }

    /// Sends `request` to the leader at `endpoint`, reusing the idle connection if there is one. The
    /// connection is retained only after a complete response.
    async fn send_request(
        &mut self,
        endpoint: &LeaderEndpoint,
        request: &IncrementalFetchRequest,
    ) -> Result<ReplicaFetchResponse, RpcError> {
        let wait_ms = request.wait_ms;
        let progress = crate::transfer_progress::TransferProgress::default();
        let round_trip = async {
            let mut stream = match self.stream.take() {
                Some((_, stream)) => stream,
                None => {
                    let network = &self.context.network;
                    network.connect(self.leader, &endpoint.0).await?
                }
            };
            stream.report_progress_to(&progress);
            // New partitions, finished syncs and the first consumer must not wait for the long poll
            // to end.
            let (followed, reads) = (&self.followed, &self.context.follower_reads);
            let (leader, positions) = (self.leader, &mut self.positions);
            let interrupt = async move {
                tokio::select! {
                    biased;
                    () = followed.wait_for_addition() => {}
                    () = positions.wait_for_late_reply() => {}
                    () = reads.wait_for_consumers(leader), if !request.serves_consumers => {}
                }
            };
            let response = stream.fetch(request, interrupt.boxed()).await?;
            self.stream = Some((endpoint.clone(), stream));
            Ok(response)
        };
        let limit = Duration::from_millis(wait_ms) + RESPONSE_GRACE;
        match progress.unless_stalled(limit, round_trip).await {
            Ok(result) => result,
            Err(_) => Err(RpcError(format!(
                "no response within {wait_ms} ms plus a grace period of {} s",
                RESPONSE_GRACE.as_secs()
            ))),
        }
    }
}

/// Sleeps for `pause` after a failure, or until the leader's endpoint changes.
async fn back_off(
    image: &mut watch::Receiver<Arc<MetadataImage>>,
    leader: BrokerId,
    failed_endpoint: Option<&LeaderEndpoint>,
    pause: Duration,
) {
    let endpoint_changed =
        image.wait_for(|image| endpoint_of(image, leader).as_ref() != failed_endpoint);
    tokio::select! {
        _ = endpoint_changed => {}
        () = tokio::time::sleep(pause) => {}
    }
}

fn endpoint_of(image: &MetadataImage, broker: BrokerId) -> Option<LeaderEndpoint> {
    let registration = image.brokers.get(broker)?;
    Some((
        registration.inter_node_address.clone(),
        registration.broker_epoch,
    ))
}

async fn sleep_until(until: Option<Instant>) {
    match until {
        Some(until) => tokio::time::sleep_until(until).await,
        None => std::future::pending().await,
    }
}
