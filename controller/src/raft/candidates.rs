//! Checks that a candidate's or a leader's request comes from the process at its voter's address (ADR 0075).
//!
//! A copy of a controller's machine has the voter's id and directory. If it won an election, the others would
//! forward their requests to the original, which is a follower. Nothing sends it heartbeats, so it campaigns all the
//! time, and every voter knows it long before an election.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use parking_lot::Mutex;
use tokio::sync::watch;
use trimaran_api::ApiError;
use trimaran_types::{ControllerId, IncarnationId, KafkaError, MonotonicTime};

use super::addresses::find_member;
use super::envelope::{incarnation_in, source_address};
use super::node::{RaftNode, VOTER_PROBE_TIMEOUT};

/// The timeout for querying a voter's address. It allows for a TLS handshake between distant sites.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of strangers that are remembered. The one that has been silent for longest is dropped first.
const STRANGERS_MAX: usize = 64;
/// A stranger is reported after this many requests. Fewer may be the last ones of a process that has restarted.
const REPORTED_REQUESTS_MIN: u32 = 3;
/// How long a silent stranger is still reported.
const REPORTED_SILENCE_MS_MAX: u64 = 10_000;
/// How long a copy is reported after it has stopped.
pub(crate) const COPY_REPORT_MS: u64 = 15 * 60_000;
/// A controller accepts that it is a copy after this many rejections by one voter.
const REJECTIONS_MAX: u32 = 2 * REPORTED_REQUESTS_MIN;

/// A process that campaigns under a voter's id, but was not found at that voter's address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stranger {
    pub controller_id: ControllerId,
    /// Whether another process has responded at that address.
    pub is_copy: bool,
    /// The host from which it has connected.
    pub host: Option<IpAddr>,
    /// The address in its own configuration.
    pub address: Option<String>,
    requests: u32,
    seen_at: MonotonicTime,
}

/// The processes that have requested this controller's vote.
#[derive(Debug, Default)]
pub(super) struct Candidates {
    /// The last process that has responded at each voter's address.
    confirmed: Mutex<BTreeMap<u64, IncarnationId>>,
    strangers: Mutex<BTreeMap<IncarnationId, Stranger>>,
    /// The last process that was probed because of a leader's request.
    last_probed_leader: tokio::sync::Mutex<Option<IncarnationId>>,
}

impl Candidates {
    fn is_copy(&self, sender: IncarnationId) -> bool {
        let strangers = self.strangers.lock();
        strangers.get(&sender).is_some_and(|it| it.is_copy)
    }

    /// Records a request of `sender`, and the process that was `found` at its voter's address.
    fn record(&self, sender: IncarnationId, mut stranger: Stranger, found: Option<IncarnationId>) {
        let id = stranger.controller_id.0;
        self.confirmed.lock().extend(found.map(|it| (id, it)));
        let mut strangers = self.strangers.lock();
        let earlier = strangers.remove(&sender);
        if found == Some(sender) {
            return;
        }
        let oldest = strangers.iter().min_by_key(|(_, it)| it.seen_at);
        if let Some((&oldest, _)) = oldest.filter(|_| strangers.len() >= STRANGERS_MAX) {
            strangers.remove(&oldest);
        }
        stranger.is_copy = found.is_some() || earlier.as_ref().is_some_and(|it| it.is_copy);
        stranger.requests = earlier.map_or(1, |it| it.requests.saturating_add(1));
        strangers.insert(sender, stranger);
    }
}

/// How often each voter has rejected this process as a copy, with the last message.
#[derive(Debug, Default)]
pub(super) struct CopyRejections(watch::Sender<BTreeMap<u64, (u32, String)>>);

impl CopyRejections {
    /// Counts the response of `voter`, if it is such a rejection.
    pub(super) fn record(&self, voter: u64, response: &ApiError) {
        if response.body.kafka_error == Some(KafkaError::DuplicateVoter) {
            self.0.send_modify(|rejections| {
                let count = rejections.get(&voter).map_or(0, |it| it.0);
                rejections.insert(
                    voter,
                    (count.saturating_add(1), response.body.message.clone()),
                );
            });
        }
    }

    /// Waits until a voter has rejected this process often enough for every voter to report it, and returns its message.
    pub(super) async fn wait_for_verdict(&self) -> String {
        let verdict = |rejections: &BTreeMap<u64, (u32, String)>| {
            let mut rejections = rejections.values();
            rejections
                .find(|it| it.0 >= REJECTIONS_MAX)
                .map(|it| it.1.clone())
        };
        let mut changes = self.0.subscribe();
        let rejections = changes.wait_for(|it| verdict(it).is_some()).await;
        rejections
            .ok()
            .and_then(|it| verdict(&it))
            .unwrap_or_default()
    }
}

/// Checks the sender of a vote request, or of a pre-vote request, for controller `id`.
///
/// A sender passes if nothing responds at the voter's address, because a link may work in one direction only.
///
/// # Errors
/// Fails if another process responds at that address, or did so at an earlier request of this sender.
pub(crate) async fn check_candidate(
    node: &Arc<RaftNode>,
    id: u64,
    headers: &HeaderMap,
    host: Option<IpAddr>,
) -> Result<(), ApiError> {
    let candidates = node.candidates();
    let (Some(sender), Some(directory), Some(address)) = (
        incarnation_in(headers),
        node.directory_of(id),
        node.address_of(id),
    ) else {
        return Ok(());
    };
    if candidates.confirmed.lock().get(&id) == Some(&sender) {
        return Ok(());
    }
    let stranger = Stranger {
        controller_id: ControllerId(id),
        is_copy: false,
        host,
        address: source_address(headers).filter(|own| *own != address),
        requests: 1,
        seen_at: node.clock().now(),
    };
    let message = format!("this process is a copy of controller {id}, which runs at {address}");
    // A vote must not wait long. If the response is late, it decides about the sender's next request.
    let probing = Arc::clone(node);
    let probe = tokio::spawn(async move {
        let found = find_member(&probing, (id, directory), &address, PROBE_TIMEOUT).await;
        let found = found.and_then(|responder| responder.incarnation);
        probing.candidates().record(sender, stranger, found);
    });
    drop(tokio::time::timeout(VOTER_PROBE_TIMEOUT, probe).await);
    if !candidates.is_copy(sender) {
        return Ok(());
    }
    Err(ApiError::kafka(KafkaError::DuplicateVoter, message).with_code(409))
}

/// Checks the sender of an append or a snapshot for controller `id`. The leader of a cloned quorum needs no vote from here.
///
/// # Errors
/// Fails as [`check_candidate`] does. If nothing responds at the leader's address, only its first request waits for that.
pub(crate) async fn check_leader(
    node: &Arc<RaftNode>,
    id: u64,
    headers: &HeaderMap,
    host: Option<IpAddr>,
) -> Result<(), ApiError> {
    let candidates = node.candidates();
    let is_unconfirmed = |sender: &_| candidates.confirmed.lock().get(&id) != Some(sender);
    let Some(sender) = incarnation_in(headers).filter(is_unconfirmed) else {
        return Ok(());
    };
    // The sender's other requests wait for the result of the probe.
    let mut last_probed = candidates.last_probed_leader.lock().await;
    if last_probed.replace(sender) == Some(sender) && !candidates.is_copy(sender) {
        return Ok(());
    }
    check_candidate(node, id, headers, host).await
}

/// Returns the strangers that are campaigning now, and the copies that have done so recently.
pub(crate) fn active_strangers(node: &RaftNode) -> Vec<Stranger> {
    let (now, strangers) = (node.clock().now(), node.candidates().strangers.lock());
    let is_active = |it: &&Stranger| {
        let silence_ms_max = if it.is_copy {
            COPY_REPORT_MS
        } else {
            REPORTED_SILENCE_MS_MAX
        };
        it.requests >= REPORTED_REQUESTS_MIN && now.ms_since(it.seen_at) <= silence_ms_max
    };
    strangers.values().filter(is_active).cloned().collect()
}
