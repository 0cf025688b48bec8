//! The fetches and acknowledgements of Kafka workers, which belong to share sessions.
//!
//! A broker fetches only the partitions that it leads. It applies acknowledgements for any
//! partition, because the leases are at the coordinator and survive a change of the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::Instant;
use trimaran_coordinator::{Acknowledgement, Disposition, GroupId, Holder, Lease, OffsetRange};
use trimaran_records::RecordBatch;
use trimaran_security::acl::{Operation, Resource};
use trimaran_security::quota::QuotaKind;
use trimaran_types::limits::LONG_POLL_MS_MAX;
use trimaran_types::{KafkaError, PartitionIndex, TopicIdPartition};

use super::leases::Acknowledged;
use super::letters::OWN_DEAD_LETTERS;
use super::reading::LeasedBatches;
use super::receive::{Receive, Received};
use super::share_groups::check_member_id;
use super::share_sessions::{
    CLOSE_EPOCH, OPEN_EPOCH, PartitionKey, SESSION_PARTITIONS_MAX, SessionKey, SessionSnapshot,
    ShareConnection,
};
use super::{QueueOps, ReleaseAll};
use crate::groups::parse_group_id;
use crate::leaders::PartitionLeader;
use crate::security::is_denial;
use crate::topics::TopicRef;
use crate::{ByteShare, OpError, OpResult, RequestContext};

/// How long a fetch waits if one of its partitions fails or none can be fetched. The client soon
/// learns of the error, but cannot repeat the request in a tight loop.
const ERROR_WAIT: Duration = Duration::from_millis(100);
/// How long the end of a session waits for its leases to be released. The release then continues in
/// the background.
const RELEASE_WAIT: Duration = Duration::from_secs(1);

/// The acknowledgements for one partition, in offset order and without overlaps.
pub type Dispositions = Vec<(OffsetRange, Disposition)>;

/// The result of looking up and authorising each partition of a request and its session.
type Resolved = BTreeMap<PartitionKey, OpResult<TopicIdPartition>>;

/// A request in a share session.
#[derive(Debug)]
pub struct ShareRequest {
    /// The group id, which is required.
    pub group: Option<String>,
    /// The member id.
    pub member: String,
    /// The request's number in its session: 0 opens the session, and -1 closes it.
    pub epoch: i32,
    /// The listed partitions, each with its acknowledgements or the reason why they are malformed.
    pub partitions: BTreeMap<PartitionKey, OpResult<Dispositions>>,
}

/// What a fetch adds to a [`ShareRequest`].
#[derive(Debug)]
pub struct ShareFetch {
    /// The partitions to remove from the session.
    pub forgotten: Vec<PartitionKey>,
    /// How long to wait for the first record.
    pub wait: Duration,
    /// The most records to lease. With 0, the request only acknowledges and updates the session.
    pub records_max: u32,
    /// A soft limit on the stored size of the batches, in bytes.
    pub bytes_max: usize,
}

/// The response to a [`ShareRequest`].
#[derive(Debug)]
pub struct ShareOutcome {
    /// The listed partitions, and the others of the session that have records or an error.
    pub partitions: BTreeMap<PartitionKey, SharePartitionOutcome>,
    /// The duration of the group's leases, in milliseconds.
    pub lease_ms: u32,
    /// The batches' share of the response budget, to hold until they have been sent.
    pub share: Option<ByteShare>,
}

/// The result of a [`ShareRequest`] for one partition.
#[derive(Debug, Default)]
pub struct SharePartitionOutcome {
    /// Why the acknowledgements failed. After a retriable error they may have been applied.
    pub acknowledge_error: Option<OpError>,
    /// Why the partition cannot be fetched. It then has no leases.
    pub fetch_error: Option<OpError>,
    /// The leader to fetch from, if that is not this broker.
    pub leader: Option<Box<PartitionLeader>>,
    /// Whole batches, which may also contain records outside `leases`.
    pub batches: Vec<Bytes>,
    /// The new leases, in offset order.
    pub leases: Vec<Lease>,
}

impl QueueOps {
    /// Opens, continues or closes a share session, applies the acknowledgements, and leases and reads
    /// records. It needs Read on the group and on each topic. Each partition succeeds or fails by
    /// itself.
    ///
    /// # Errors
    /// Fails if the request is invalid, the caller lacks the permission on the group, or the session
    /// cannot be opened or continued.
    pub async fn share_fetch(
        &self,
        context: &RequestContext,
        connection: &ShareConnection,
        mut request: ShareRequest,
        fetch: ShareFetch,
    ) -> OpResult<ShareOutcome> {
        let started = Instant::now();
        let key = self.authorize_session(context, &request)?;
        let listed: BTreeSet<_> = request.partitions.keys().copied().collect();
        request
            .partitions
            .retain(|_, it| !it.as_ref().is_ok_and(Vec::is_empty));
        let session = self.enter_session(
            &key,
            connection,
            &request,
            &listed,
            fetch.forgotten.as_slice(),
        );
        if session
            .as_ref()
            .is_err_and(|it| it.code == KafkaError::ShareSessionLimitReached)
        {
            // Clients repeat the request at once, so Kafka delays this error too.
            let wait = fetch.wait.min(Duration::from_millis(LONG_POLL_MS_MAX));
            context
                .connection
                .while_open(tokio::time::sleep(wait))
                .await;
        }
        let SessionSnapshot { holder, partitions } = session?;
        let fetched = if fetch.records_max > 0 {
            partitions
        } else {
            Vec::new()
        };
        let resolved =
            self.resolve_share_partitions(context, &key.0, listed.iter().chain(&fetched));
        let mut outcome = self.empty_outcome(&key.0, listed);
        let is_pure_fetch =
            request.partitions.is_empty() && fetch.records_max > 0 && request.epoch != CLOSE_EPOCH;
        let acknowledgements =
            outcome.accept_acknowledgements(&resolved, holder, request.partitions);
        let partitions = self.led_partitions(&mut outcome, &resolved, &fetched);
        let error_wait = fetch.wait.min(ERROR_WAIT);
        let receive = Receive {
            group: key.0.clone(),
            holder,
            wait: if partitions.len() < fetched.len() {
                error_wait
            } else {
                fetch.wait
            },
            partitions,
            records_max: fetch.records_max,
            bytes_max: fetch.bytes_max.min(self.records.fetch_bytes_max),
            lease_ms: None,
            is_http: false,
            acknowledgements,
        };
        Box::pin(self.receive_in_session(&mut outcome, context, &key, receive)).await;
        if request.epoch == CLOSE_EPOCH {
            self.release_leases(vec![(key.0, holder)]).await;
        }
        if is_pure_fetch && outcome.partitions.values().all(|it| it.leases.is_empty()) {
            let pause = tokio::time::sleep_until(started + error_wait);
            context.connection.while_open(pause).await;
        }
        Ok(outcome)
    }

    /// Continues or closes a share session, and applies the acknowledgements. It needs the same
    /// permissions as [`QueueOps::share_fetch`].
    ///
    /// # Errors
    /// Fails if the request is invalid, the caller lacks the permission on the group, or the session
    /// cannot be continued.
    pub async fn share_acknowledge(
        &self,
        context: &RequestContext,
        request: ShareRequest,
    ) -> OpResult<ShareOutcome> {
        let key = self.authorize_session(context, &request)?;
        if request.epoch == OPEN_EPOCH {
            let message = "only a fetch can open a share session";
            return Err(OpError::new(KafkaError::InvalidShareSessionEpoch, message));
        }
        let session =
            self.share_sessions
                .lock()
                .advance(&key, request.epoch, &BTreeSet::new(), &[]);
        let (group, holder) = (key.0, session?.holder);
        let resolved = self.resolve_share_partitions(context, &group, request.partitions.keys());
        let mut outcome = self.empty_outcome(&group, request.partitions.keys().copied());
        let acknowledgements =
            outcome.accept_acknowledgements(&resolved, holder, request.partitions);
        self.acknowledge_in_session(&mut outcome, context, &group, acknowledgements)
            .await;
        if request.epoch == CLOSE_EPOCH {
            self.release_leases(vec![(group, holder)]).await;
        }
        Ok(outcome)
    }

    /// Ends the sessions that belong to a closed connection, and releases their leases.
    pub async fn end_share_sessions(&self, connection: &ShareConnection) {
        if connection.has_sessions() {
            let holders = self.share_sessions.lock().remove_all_of(connection);
            self.release_leases(holders).await;
        }
    }

    fn authorize_session(
        &self,
        context: &RequestContext,
        request: &ShareRequest,
    ) -> OpResult<SessionKey> {
        self.require_queues()?;
        let Some(group) = &request.group else {
            return Err(OpError::new(
                KafkaError::InvalidRequest,
                "the group id is null",
            ));
        };
        self.authorizer
            .access(context)
            .require(Operation::Read, Resource::group(group))?;
        check_member_id(&request.member)?;
        if request.partitions.len() > SESSION_PARTITIONS_MAX {
            let message = format!("a request may list at most {SESSION_PARTITIONS_MAX} partitions");
            return Err(OpError::new(KafkaError::InvalidRequest, message));
        }
        Ok((parse_group_id(group)?, request.member.clone()))
    }

    /// Applies a fetch to its session. `request` lists only the partitions with acknowledgements.
    fn enter_session(
        &self,
        key: &SessionKey,
        connection: &ShareConnection,
        request: &ShareRequest,
        added: &BTreeSet<PartitionKey>,
        forgotten: &[PartitionKey],
    ) -> OpResult<SessionSnapshot> {
        let mut sessions = self.share_sessions.lock();
        match request.epoch {
            OPEN_EPOCH if request.partitions.is_empty() => {
                sessions.open(key, connection, added.clone())
            }
            OPEN_EPOCH => {
                let message = "a request that opens a share session cannot acknowledge records";
                Err(OpError::new(KafkaError::InvalidRequest, message))
            }
            epoch => sessions.advance(key, epoch, added, forgotten),
        }
    }

    fn empty_outcome(
        &self,
        group: &GroupId,
        listed: impl IntoIterator<Item = PartitionKey>,
    ) -> ShareOutcome {
        let partitions = listed
            .into_iter()
            .map(|key| (key, SharePartitionOutcome::default()));
        ShareOutcome {
            partitions: partitions.collect(),
            lease_ms: self.share_settings(group).lease_ms,
            share: None,
        }
    }

    /// Looks up the partitions, and checks Read once on each of their topics.
    fn resolve_share_partitions<'a>(
        &self,
        context: &RequestContext,
        group: &GroupId,
        keys: impl Iterator<Item = &'a PartitionKey>,
    ) -> Resolved {
        let (access, image) = (self.authorizer.access(context), self.metadata.image());
        let (mut topics, mut resolved) = (BTreeMap::new(), Resolved::new());
        let dead_letter_topic = self.share_settings(group).dead_letter_topic;
        for &(topic_id, index) in keys {
            let topic = topics.entry(topic_id).or_insert_with(|| {
                let authorized = TopicRef::Id(topic_id).authorize(&access, &image, Operation::Read);
                authorized.and_then(|()| {
                    image.topics.get(topic_id).ok_or_else(|| {
                        let message = format!("there is no topic with the id {topic_id}");
                        OpError::new(KafkaError::UnknownTopicId, message)
                    })
                })
            });
            let id = topic.clone().and_then(|topic| {
                if dead_letter_topic.as_ref() == Some(&topic.name) {
                    // Clients report this code to the application, and neither retry nor fail the consumer.
                    return Err(OpError::new(
                        KafkaError::TopicAuthorizationFailed,
                        OWN_DEAD_LETTERS,
                    ));
                }
                let partition = u32::try_from(index).ok().map(PartitionIndex);
                let partition = partition.filter(|it| topic.partition(*it).is_some());
                let id = partition.map(|partition| TopicIdPartition {
                    topic_id,
                    partition,
                });
                id.ok_or_else(|| {
                    let message = format!("the topic has no partition {index}");
                    OpError::new(KafkaError::UnknownTopicOrPartition, message)
                })
            });
            resolved.insert((topic_id, index), id);
        }
        resolved
    }

    /// Returns the partitions of `keys` that this broker leads, and records an error for the others.
    fn led_partitions(
        &self,
        outcome: &mut ShareOutcome,
        resolved: &Resolved,
        keys: &[PartitionKey],
    ) -> Vec<TopicIdPartition> {
        let (image, mut led) = (self.metadata.image(), Vec::new());
        for (key, id) in keys.iter().filter_map(|key| resolved.get_key_value(key)) {
            let state = id.as_ref().ok().and_then(|id| image.partition(*id));
            match id {
                Ok(id) if state.is_some_and(|it| it.leader == Some(self.metadata.broker_id())) => {
                    led.push(*id)
                }
                Ok(_) => {
                    let message = "this broker does not lead the partition";
                    let result = outcome.partitions.entry(*key).or_default();
                    result.fetch_error =
                        Some(OpError::new(KafkaError::NotLeaderOrFollower, message));
                    result.leader = state.map(|state| {
                        let registration = state.leader.and_then(|it| image.brokers.get(it));
                        Box::new(PartitionLeader {
                            broker_id: state.leader,
                            epoch: state.leader_epoch,
                            registration: registration.cloned(),
                        })
                    });
                }
                Err(error) => {
                    outcome.partitions.entry(*key).or_default().fetch_error = Some(error.clone());
                }
            }
        }
        led
    }

    async fn acknowledge_in_session(
        &self,
        outcome: &mut ShareOutcome,
        context: &RequestContext,
        group: &GroupId,
        acknowledgements: Vec<Acknowledgement>,
    ) {
        let acknowledged: Vec<_> = acknowledgements.iter().map(|it| it.partition).collect();
        if !acknowledged.is_empty() {
            let results = Box::pin(self.acknowledge(context, group, acknowledgements)).await;
            outcome.record_acknowledged(&acknowledged, results.as_ref());
        }
    }

    /// Applies the acknowledgements of `receive`, and leases records within the client's quota.
    async fn receive_in_session(
        &self,
        outcome: &mut ShareOutcome,
        context: &RequestContext,
        key: &SessionKey,
        mut receive: Receive,
    ) {
        let (group, holder) = (&key.0, receive.holder);
        let allowance = self
            .security
            .allowance(context, QuotaKind::ConsumerByteRate);
        if let Some(allowance) = &allowance {
            receive.bytes_max = receive.bytes_max.min(allowance.burst_bytes());
        }
        // As with other fetches, a client that is over its quota gets no records.
        if receive.partitions.is_empty()
            || allowance.as_ref().is_some_and(|it| !it.wait().is_zero())
        {
            return self
                .acknowledge_in_session(outcome, context, group, receive.acknowledgements)
                .await;
        }
        let acknowledged: Vec<_> = receive
            .acknowledgements
            .iter()
            .map(|it| it.partition)
            .collect();
        let partitions = receive.partitions.clone();
        let result = Box::pin(self.receive_batches(context, receive)).await;
        outcome.record_acknowledged(&acknowledged, result.as_ref().map(|it| &it.acknowledged));
        let mut received = match result {
            Ok(received) => received,
            // The next fetch tries again, and reports a permission that was revoked during this one.
            Err(error) if error.is_retriable || is_denial(&error) => {
                tracing::debug!(%group, %error, "cannot lease records for a share session");
                return;
            }
            Err(error) => {
                for id in partitions {
                    outcome.partition(id).fetch_error = Some(error.clone());
                }
                return;
            }
        };
        let is_open = self.share_sessions.lock().is_open(key, holder);
        if !is_open {
            // Another connection has ended the session, so the worker could not acknowledge the records.
            let unsent = received
                .partitions
                .iter()
                .map(LeasedBatches::all_unsent)
                .collect();
            return self.send_corrections(group, holder, unsent).await;
        }
        for read in &mut received.partitions {
            self.trim_batches(read).await;
            self.traffic
                .fetched(context, read.partition, read.leased_count(), read.bytes());
        }
        let bytes = received.partitions.iter().map(LeasedBatches::bytes).sum();

        if let Some(allowance) = allowance {
            allowance.spend_bytes(bytes);
        }
        outcome.record_received(received);
    }

    /// Releases the leases of sessions that have ended. If that fails, they expire.
    async fn release_leases(&self, holders: Vec<(GroupId, Holder)>) {
        let release = |(group, holder)| {
            let ops = self.clone();
            tokio::spawn(async move {
                let context = RequestContext::internal(ops.request_timeout);
                let request = ReleaseAll { group, holder };
                if let Err(error) =
                    Box::pin(ops.forwarder.run_at_coordinator(&ops, &context, &request)).await
                {
                    let group = &request.group;
                    tracing::debug!(%group, %error, "cannot release the leases of a share session");
                }
            })
        };
        let tasks: Vec<_> = holders.into_iter().map(release).collect();
        let _ = tokio::time::timeout(RELEASE_WAIT, join_all(tasks)).await;
    }
}

impl ShareOutcome {
    fn partition(&mut self, id: TopicIdPartition) -> &mut SharePartitionOutcome {
        let key = (id.topic_id, id.partition.0.cast_signed());
        self.partitions.entry(key).or_default()
    }

    /// Returns the acknowledgements to send to the coordinator, and records an error for those that
    /// are malformed or whose partition is unknown or denied.
    fn accept_acknowledgements(
        &mut self,
        resolved: &Resolved,
        holder: Holder,
        requested: BTreeMap<PartitionKey, OpResult<Dispositions>>,
    ) -> Vec<Acknowledgement> {
        let mut accepted = Vec::new();
        for (key, ranges) in requested {
            let Some(partition) = resolved.get(&key).cloned() else {
                continue;
            };
            match (partition, ranges) {
                (Ok(_), Ok(ranges)) if ranges.is_empty() => {}
                (Ok(partition), Ok(ranges)) => accepted.push(Acknowledgement {
                    partition,
                    holder,
                    ranges,
                    ignores_finished_prefix: true,
                    is_repeatable: false,
                }),
                (Err(error), _) | (_, Err(error)) => {
                    self.partitions.entry(key).or_default().acknowledge_error = Some(error);
                }
            }
        }
        accepted
    }

    fn record_received(&mut self, received: Received) {
        (self.lease_ms, self.share) = (received.lease_ms, Some(received.share));
        for read in received.partitions {
            let result = self.partition(read.partition);
            // Clients discard the records of a partition with an error. The next fetch repeats it.
            result.fetch_error = read.error.filter(|_| read.leases.is_empty());
            result.batches = read
                .batches
                .into_iter()
                .map(RecordBatch::into_bytes)
                .collect();
            result.leases = read.leases;
        }
    }

    /// Records the coordinator's results for the acknowledgements of `partitions`.
    fn record_acknowledged(
        &mut self,
        partitions: &[TopicIdPartition],
        results: Result<&Acknowledged, &OpError>,
    ) {
        for (index, id) in partitions.iter().enumerate() {
            self.partition(*id).acknowledge_error = match results {
                Ok(results) => {
                    let error = results.get(index).and_then(|it| it.err());
                    error.map(|it| OpError::new(it.kafka_error(), it.to_string()))
                }
                Err(error) => Some(error.clone()),
            };
        }
    }
}
