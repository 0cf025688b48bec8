//! [`LeaderLoop`]: fetches everything that this broker follows at one leader.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use trimaran_metadata::MetadataImage;
use trimaran_types::replica::{FetchQuestion, ReplicaFetchResponse};
use trimaran_types::{BrokerEpoch, BrokerId};

use super::backoff::Backoff;
use super::followed::FollowedPartitions;
use super::positions::Positions;
use super::throttle::Throttle;
use crate::context::BrokerContext;
use crate::failures::FailureKind;
use crate::network::{FetchStream, NoAnswer};

/// An empty answer that comes sooner than this is no long poll: the loop slows down by itself.
const ANSWER_SOONEST: Duration = Duration::from_millis(5);
const SLOW_DOWN: Duration = Duration::from_millis(20);

/// How much longer than the long poll an answer may take before the leader counts as hanging.
const GRACE: Duration = Duration::from_secs(3);

/// One loop; see the module.
#[derive(Debug)]
pub(super) struct LeaderLoop {
    context: BrokerContext,
    throttle: Arc<Throttle>,
    leader: BrokerId,
    followed: Arc<FollowedPartitions>,
    fetch_failed: Arc<Notify>,
    positions: Positions,
    backoff: Backoff,
    /// The connection of the last exchange, for the next one.
    stream: Option<Kept>,
}

/// A connection to a leader on which nothing is owed, and where it leads.
type Kept = (String, Box<dyn FetchStream>);

/// Where a leader is, and in which run.
type Location = (String, BrokerEpoch);

impl LeaderLoop {
    pub(super) fn new(
        (context, throttle): (BrokerContext, Arc<Throttle>),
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
            let changes = self.followed.take();
            self.positions.follow(changes, &self.throttle).await;
            if self.positions.is_empty() {
                self.followed.additions().await;
                continue;
            }
            let place = location_of(&image.borrow_and_update(), self.leader);
            match (&place, self.context.current_broker_epoch()) {
                (Some(place), Some(epoch)) => self.fetch(&mut image, place, epoch).await,
                _ => {
                    let pause = self.backoff.failed();
                    pause_until_moved(&mut image, self.leader, place.as_ref(), pause).await;
                }
            }
        }
    }

    /// One exchange with the leader, or one wait for a reason to have one.
    async fn fetch(
        &mut self,
        image: &mut watch::Receiver<Arc<MetadataImage>>,
        place: &Location,
        broker_epoch: BrokerEpoch,
    ) {
        self.positions.hear(&self.throttle).await;
        self.stream.take_if(|(to, _)| *to != place.0);
        let is_kept = self.stream.is_some();
        if !is_kept {
            self.positions.begin_stream();
        }
        let wait = self.context.replication.fetch_wait_max;
        let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        let (begun, own) = (Instant::now(), (self.context.broker_id, broker_epoch));
        let Some(question) = self.positions.question(begun, own, wait_ms) else {
            // What is followed no more makes no noise, and owners may have to be heard.
            if self.followed.is_settled() {
                let until = self.positions.next_turn();
                tokio::select! {
                    () = self.followed.additions() => {}
                    () = sleep_until(until) => {}
                }
            }
            return;
        };
        match self.exchange(&place.0, &question).await {
            Ok(response) => {
                self.backoff.succeeded();
                let failures = &self.context.failures;
                failures.resolve(FailureKind::FetchFailing, self.leader);
                self.followed.leader_responded();
                let is_empty = response.partitions.is_empty();
                self.positions.deliver(response, &self.throttle).await;
                let is_early = question.wait_ms > 10 && begun.elapsed() < ANSWER_SOONEST;
                if is_empty && is_early && self.followed.is_settled() {
                    tokio::time::sleep(SLOW_DOWN).await;
                }
            }
            // A stream that has ended since the last fetch says nothing about the leader: a new one is tried at once.
            Err(_) if is_kept => self.fetch_failed.notify_one(),
            Err(error) => {
                self.fetch_failed.notify_one();
                let pause = self.backoff.failed();
                let failures = &self.context.failures;
                failures.record(FailureKind::FetchFailing, self.leader, &error);
                if self.backoff.is_first() {
                    tracing::warn!(
                        leader = %self.leader,
                        address = place.0,
                        %error,
                        "cannot copy from a leader; trying again"
                    );
                }
                pause_until_moved(image, self.leader, Some(place), pause).await;
            }
        }
    }

    /// Asks the leader at `address`, on the stream of the last exchange where there is one. It is left for the next
    /// one only when nothing is owed on it.
    async fn exchange(
        &mut self,
        address: &str,
        question: &FetchQuestion,
    ) -> Result<ReplicaFetchResponse, NoAnswer> {
        let wait_ms = question.wait_ms;
        let progress = crate::transfer_progress::TransferProgress::default();
        let asking = async {
            let mut stream = match self.stream.take() {
                Some((_, stream)) => stream,
                None => {
                    let network = &self.context.network;
                    network.connect(self.leader, address).await?
                }
            };
            stream.report_progress_to(&progress);
            // New partitions must not wait for the long poll to end.
            let hurry = self.followed.additions().boxed();
            let response = stream.ask(question, hurry).await?;
            self.stream = Some((address.to_owned(), stream));
            Ok(response)
        };
        let limit = Duration::from_millis(wait_ms) + GRACE;
        match progress.unless_stalled(limit, asking).await {
            Ok(answer) => answer,
            Err(_) => Err(NoAnswer(format!(
                "no answer within {wait_ms} ms and {} s more",
                GRACE.as_secs()
            ))),
        }
    }
}

/// Pauses after a failure, but no longer than until the leader is somewhere else.
async fn pause_until_moved(
    image: &mut watch::Receiver<Arc<MetadataImage>>,
    leader: BrokerId,
    failed_at: Option<&Location>,
    pause: Duration,
) {
    let moved = image.wait_for(|image| location_of(image, leader).as_ref() != failed_at);
    tokio::select! {
        _ = moved => {}
        () = tokio::time::sleep(pause) => {}
    }
}

fn location_of(image: &MetadataImage, broker: BrokerId) -> Option<Location> {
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
