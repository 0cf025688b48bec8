//! [`LeaderLoop`]: runs one stream to a leader, and reconnects when it fails.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use trimaran_metadata::MetadataImage;
use trimaran_types::limits::REPLICA_FETCH_BYTES_MAX;
use trimaran_types::replica::IncrementalFetchRequest;
use trimaran_types::{Backoff, BrokerEpoch, BrokerId};

use super::FETCH_BACKOFF;
use super::lanes::{Lane, LaneKind};
use super::positions::Positions;
use super::throttle::Throttle;
use crate::context::BrokerContext;
use crate::failures::FailureKind;
use crate::network::{FetchStream, RpcError};
use crate::scheduling::run_queued_tasks;

/// How long a response may take beyond the long poll before the stream times out.
const RESPONSE_GRACE: Duration = Duration::from_secs(3);
/// How long a request that the follower owes waits for an acknowledgement to carry.
const REQUEST_DELAY_MAX: Duration = Duration::from_millis(100);
/// The longest poll during a sync. The frequent requests show the leader that this broker is not silent.
const SYNCING_WAIT: Duration = Duration::from_millis(250);
/// The same for a leader of an earlier release, which may miss the interrupt at the end of the sync.
const ALTERNATING_SYNCING_WAIT: Duration = Duration::from_millis(5);

/// The fetch loop of one lane.
pub(super) struct LeaderLoop {
    context: BrokerContext,
    leader: BrokerId,
    lane: Lane,
    fetch_failed: Arc<Notify>,
    positions: Positions,
    backoff: Backoff,
}

/// A leader's inter-broker address and broker epoch. A leader with a new epoch needs a new
/// connection, because its name may resolve to another IP address now.
type LeaderEndpoint = (String, BrokerEpoch);

struct OpenStream {
    stream: Box<dyn FetchStream>,
    requests_sent: u64,
    /// Since when the leader has had no unanswered request.
    answered_at: Option<Instant>,
    /// The value in the last request.
    serves_consumers: bool,
}

impl LeaderLoop {
    pub(super) fn new(
        context: BrokerContext,
        throttle: Arc<Throttle>,
        leader: BrokerId,
        lane: Lane,
        fetch_failed: Arc<Notify>,
    ) -> Self {
        Self {
            context,
            leader,
            positions: Positions::new(lane.clone(), throttle),
            lane,
            fetch_failed,
            backoff: FETCH_BACKOFF,
        }
    }

    /// Runs until it is aborted.
    pub(super) async fn run(mut self) {
        let mut image = self.context.image.clone();
        loop {
            self.positions.update().await;
            if self.positions.is_empty() {
                self.lane.wait_for_addition().await;
            }
            let endpoint = endpoint_of(&image.borrow_and_update(), self.leader);
            let started = Some(Instant::now());
            let error = match &endpoint {
                Some(endpoint) => Some(self.run_stream(endpoint).await),
                None => None,
            };
            self.lane.set_connected(false);
            self.positions.update().await;
            if self.lane.kind == LaneKind::Bulk {
                self.positions.evacuate();
            }
            let error = error.filter(|_| !self.positions.is_empty());
            if error.is_some() {
                self.fetch_failed.notify_one();
            }
            if self.backoff.failures() == 0 && self.lane.progress().last_advance() > started {
                // The stream has worked, so another one may too.
                continue;
            }
            let pause = self.backoff.next_delay();
            if let (Some(error), Some((address, _))) = (error, &endpoint) {
                self.context
                    .failures
                    .record(FailureKind::FetchFailing, self.leader, &error);
                if self.backoff.failures() == 1 {
                    tracing::warn!(leader = %self.leader, address, %error, "cannot fetch from the leader; retrying");
                }
            }
            back_off(&mut image, self.leader, endpoint.as_ref(), pause).await;
        }
    }

    /// Connects and replicates, and returns why the stream has ended.
    async fn run_stream(&mut self, endpoint: &LeaderEndpoint) -> RpcError {
        let (mut image, leader) = (self.context.image.clone(), self.leader);
        let (progress, wait) = (
            self.lane.progress().clone(),
            self.context.replication.fetch_wait_max,
        );
        let replicating =
            progress.unless_stalled(wait + RESPONSE_GRACE, self.replicate(&endpoint.0));
        let endpoint_changed = async {
            image
                .wait_for(|it| endpoint_of(it, leader).as_ref() != Some(endpoint))
                .await
                .is_ok()
        };
        tokio::select! {
            biased;
            result = replicating => match result {
                Ok(Err(error)) => error,
                Err(_) => RpcError(format!(
                    "no response within {} ms plus a grace period of {} s",
                    wait.as_millis(),
                    RESPONSE_GRACE.as_secs()
                )),
            },
            true = endpoint_changed => RpcError("the leader has registered again".to_owned()),
        }
    }

    async fn replicate(&mut self, address: &str) -> Result<Infallible, RpcError> {
        let mut stream = self.context.network.connect(self.leader, address).await?;
        stream.report_progress_to(self.lane.progress());
        self.positions.reset_session(stream.is_pipelined());
        self.lane.set_connected(stream.is_pipelined());
        let mut open = OpenStream {
            stream,
            requests_sent: 0,
            answered_at: Some(Instant::now()),
            serves_consumers: false,
        };
        loop {
            // The owners that one sync has released reply meanwhile, and share a request.
            run_queued_tasks().await;
            self.positions.update().await;
            let serves_consumers = self.context.follower_reads.has_consumers(self.leader);
            self.send_if_due(&mut open, serves_consumers)?;
            let request_due = open.answered_at.map(|at| at + REQUEST_DELAY_MAX);
            let wake_at = request_due
                .into_iter()
                .chain(self.positions.next_resume_at())
                .min();
            let reads = &self.context.follower_reads;
            let streamed = tokio::select! {
                biased;
                streamed = open.stream.receive() => streamed?,
                () = self.positions.next_reply() => continue,
                () = self.lane.wait_for_addition() => continue,
                () = reads.wait_for_consumers(self.leader), if !serves_consumers => continue,
                () = sleep_until(wake_at) => continue,
            };
            self.lane.progress().advance();
            self.backoff.reset();
            // A bulk lane must not hide the failure of another.
            if self.lane.kind == LaneKind::Small {
                self.context
                    .failures
                    .resolve(FailureKind::FetchFailing, self.leader);
            }
            if streamed.requests_applied == open.requests_sent {
                open.answered_at.get_or_insert_with(Instant::now);
            }
            self.positions.deliver(streamed).await;
        }
    }

    /// Sends a request if there is something to report, or if the leader expects one.
    fn send_if_due(
        &mut self,
        open: &mut OpenStream,
        serves_consumers: bool,
    ) -> Result<(), RpcError> {
        let (is_pipelined, is_syncing) =
            (open.stream.is_pipelined(), self.positions.awaits_owners());
        let has_first_consumer = serves_consumers && !open.serves_consumers;
        if !is_pipelined && open.answered_at.is_none() {
            if has_first_consumer || self.positions.has_changes() {
                open.stream.interrupt();
            }
            return Ok(());
        }
        let wait = self
            .context
            .replication
            .fetch_wait_max
            .min(match (is_syncing, is_pipelined) {
                (false, _) => Duration::MAX,
                (true, true) => SYNCING_WAIT,
                (true, false) => ALTERNATING_SYNCING_WAIT,
            });
        let broker_epoch = self.context.current_broker_epoch();
        let mut request = IncrementalFetchRequest {
            replica_id: self.context.broker_id,
            broker_epoch: broker_epoch
                .ok_or_else(|| RpcError("this broker is not registered".to_owned()))?,
            wait_ms: u64::try_from(wait.as_millis()).unwrap_or(u64::MAX),
            bytes_max: REPLICA_FETCH_BYTES_MAX,
            first_partition: None,
            changed: Vec::new(),
            removed: Vec::new(),
            serves_consumers,
        };
        self.positions
            .fill_request(&mut request, open.requests_sent + 1);
        let is_owed = open
            .answered_at
            .is_some_and(|at| !(is_pipelined && is_syncing) || at.elapsed() >= REQUEST_DELAY_MAX);
        if is_owed
            || has_first_consumer
            || !request.changed.is_empty()
            || !request.removed.is_empty()
        {
            open.requests_sent += 1;
            (open.answered_at, open.serves_consumers) = (None, serves_consumers);
            open.stream.send(request)?;
        }
        Ok(())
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
