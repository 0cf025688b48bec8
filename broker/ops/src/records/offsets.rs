//! Offset queries: the start and end of a log, the offset at a timestamp, and the end of a leader
//! epoch.

use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::replica::{Isolation, OffsetAndTimestamp, PartitionOffsets, TimestampQuery};
use trimaran_data_plane::partition::EpochEnd;
use trimaran_metadata::MetadataVersion;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{
    KafkaError, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicIdPartition, TopicName,
};

use super::errors::local_error;
use super::{ReadStart, RecordOps};
use crate::leaders::Route;
use crate::topics::TopicRef;
use crate::{OpError, OpResult, RequestContext};

/// How long a query waits for a replica that is about to lead; longer than it takes to create its
/// log.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// A query that this broker routes to the partition's leader.
#[derive(Debug, Clone)]
pub struct OffsetQuery {
    pub topic: TopicName,
    pub partition: PartitionIndex,
    /// The record to search for, if any.
    pub timestamp: Option<TimestampQuery>,
    pub isolation: Isolation,
}

/// The part of a log that a consumer sees at one isolation level.
#[derive(Debug, Clone, Copy)]
pub struct VisibleOffsets {
    pub log_start: Offset,
    /// The high watermark, or the last stable offset for `read_committed`.
    pub end: Offset,
    /// The record that matches the timestamp, unless it is not visible yet.
    pub found: Option<OffsetAndTimestamp>,
}

/// A topic whose offsets the caller may query. A request checks this once for all its partitions.
#[derive(Debug)]
pub struct AuthorizedTopic(TopicRef);

/// A replica on this broker, as a client addresses it.
#[derive(Debug, Clone, Copy)]
pub struct ReplicaAddress<'a> {
    pub topic: &'a AuthorizedTopic,
    /// The partition index, which may be invalid.
    pub partition: i32,
    /// The leader epoch that the client knows, if it wants it checked.
    pub current_epoch: Option<LeaderEpoch>,
}

/// The offset that a client asks a local replica for.
#[derive(Debug, Clone, Copy)]
pub enum OffsetSpec {
    Earliest,
    Latest,
    /// The first offset on the broker's disk.
    EarliestLocal,
    /// The last offset in the bucket.
    LatestTiered,
    /// The first offset that awaits its upload.
    EarliestPendingUpload,
    Search(TimestampQuery),
}

/// The kind of client, which determines how much of the log it sees and which replicas serve it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetReader {
    /// Sees the committed records of the leader.
    Consumer(Isolation),
    /// Sees the whole log of the leader.
    Replica,
    /// Sees the whole log of any replica.
    Debugger,
}

/// The offset that a local replica found.
#[derive(Debug, Clone, Copy)]
pub struct ListedOffset {
    pub offset: Offset,
    /// Only a search returns a timestamp.
    pub timestamp: Option<Timestamp>,
    /// The epoch of the record at the offset; at the end of the log, the current epoch.
    pub leader_epoch: Option<LeaderEpoch>,
}

impl RecordOps {
    /// Queries a partition's leader, on this broker or another.
    ///
    /// # Errors
    /// Fails without Describe on the topic, if the partition is unknown, or if no leader can confirm
    /// its offsets.
    pub async fn query_offsets(
        &self,
        context: &RequestContext,
        query: OffsetQuery,
    ) -> OpResult<VisibleOffsets> {
        self.authorizer
            .require_on_topic(context, Operation::Describe, query.topic.as_str())?;
        let topic = self.topics.resolve_topic(&query.topic).await?;
        let id = topic.partition(query.partition)?;
        visible_offsets(self, id, query.timestamp, query.isolation, Route::AnyLeader).await
    }

    /// Returns the offset at which the epochs after `epoch` begin in a partition, and its leader's epoch, or `None` if some
    /// leaders cannot tell. A reader that was further in that epoch has read records that the log has lost.
    ///
    /// # Errors
    /// Fails like [`RecordOps::query_offsets`].
    pub async fn query_epoch_end(
        &self,
        context: &RequestContext,
        topic: &TopicName,
        partition: PartitionIndex,
        epoch: LeaderEpoch,
    ) -> OpResult<Option<(Offset, LeaderEpoch)>> {
        self.authorizer
            .require_on_topic(context, Operation::Describe, topic.as_str())?;
        let id = self
            .topics
            .resolve_topic(topic)
            .await?
            .partition(partition)?;
        if self.metadata.image().metadata_version() < MetadataVersion::V11 {
            return Ok(None);
        }
        let history = self.router.history(id).await?;
        let later = history.epochs.iter().find(|(known, _)| *known > epoch);
        let end = later.map_or(history.offsets.log_end, |(_, start)| *start);
        Ok(Some((end, history.offsets.leader_epoch)))
    }

    /// Authorises calls of [`RecordOps::list_offset`] for a topic, which need not exist.
    ///
    /// # Errors
    /// Fails without Describe on the topic.
    pub fn authorize_offset_queries(
        &self,
        context: &RequestContext,
        topic: &str,
    ) -> OpResult<AuthorizedTopic> {
        self.authorizer
            .require_on_topic(context, Operation::Describe, topic)?;
        Ok(AuthorizedTopic(TopicRef::Name(topic.to_owned())))
    }

    /// Authorises calls of [`RecordOps::leader_epoch_end`] for a topic, which need not exist.
    ///
    /// # Errors
    /// Fails without either ClusterAction on the cluster or Describe on the topic.
    pub fn authorize_epoch_queries(
        &self,
        context: &RequestContext,
        topic: &str,
    ) -> OpResult<AuthorizedTopic> {
        let access = self.authorizer.access(context);
        if !access.is_granted(Operation::ClusterAction, Resource::CLUSTER) {
            access.require(Operation::Describe, Resource::topic(topic))?;
        }
        Ok(AuthorizedTopic(TopicRef::Name(topic.to_owned())))
    }

    /// Looks up one offset in a local replica. Returns `None` if no record matches. The address
    /// proves the permission.
    ///
    /// # Errors
    /// Fails if the partition is unknown, or the replica has another epoch or the wrong role.
    pub async fn list_offset(
        &self,
        _context: &RequestContext,
        address: ReplicaAddress<'_>,
        spec: OffsetSpec,
        reader: OffsetReader,
    ) -> OpResult<Option<ListedOffset>> {
        let id = address.resolve(self)?;
        // Some clients do not retry when the leader of a new partition has not opened its log yet.
        self.leaders
            .wait_for_leadership(id, Instant::now() + LEADER_TIMEOUT)
            .await;
        let replica = self
            .leaders
            .replica_in_epoch(id, address.current_epoch)
            .map_err(rejected)?;
        if !replica.is_leader && reader != OffsetReader::Debugger {
            return Err(rejected(KafkaError::NotLeaderOrFollower));
        }
        let local = &self.replicas;
        let visible = |timestamp, isolation| {
            visible_offsets(self, id, timestamp, isolation, Route::LocalLeader)
        };
        let (offset, timestamp) = match spec {
            // The log start needs no proof of leadership, so it is available without controllers.
            OffsetSpec::Earliest => (local.log_start(id).await.map_err(local_error)?, None),
            OffsetSpec::EarliestLocal => {
                let local_start = local.get(id).map(|it| it.status().local_start);
                (local_start.unwrap_or(replica.offsets.log_start), None)
            }
            OffsetSpec::LatestTiered | OffsetSpec::EarliestPendingUpload => {
                let log_start = local.log_start(id).await.map_err(local_error)?;
                let Some(handle) = local.get(id).filter(|it| it.status().is_tiered) else {
                    return Ok(None);
                };
                let manifest = handle.tiered_manifest();
                match (manifest.filter(|it| !it.segments.is_empty()), spec) {
                    (None, OffsetSpec::LatestTiered) => return Ok(None),
                    (Some(it), OffsetSpec::LatestTiered) => (Offset(it.end.0 - 1), None),
                    (None, _) => (log_start, None),
                    (Some(it), _) => (it.end.max(log_start), None),
                }
            }
            OffsetSpec::Latest => {
                let offset = match reader {
                    OffsetReader::Consumer(isolation) => visible(None, isolation).await?.end,
                    _ => replica.offsets.log_end,
                };
                return Ok(Some(ListedOffset {
                    offset,
                    timestamp: None,
                    leader_epoch: Some(replica.offsets.leader_epoch),
                }));
            }
            OffsetSpec::Search(query) => {
                let found = match reader {
                    OffsetReader::Consumer(isolation) => {
                        visible(Some(query), isolation).await?.found
                    }
                    _ => local.search_replica(id, query).await.map_err(local_error)?,
                };
                let Some(found) = found else {
                    return Ok(None);
                };
                (found.offset, Some(found.timestamp))
            }
        };
        let epochs = local.leader_epochs(id).map_err(local_error)?;
        Ok(Some(ListedOffset {
            offset,
            timestamp,
            leader_epoch: epochs.epoch_at(offset),
        }))
    }

    /// Returns the largest epoch of the local leader that is at most `epoch`, and its end offset.
    /// Consumers use it to detect that an unclean election truncated records that they have read.
    /// The address proves the permission.
    ///
    /// # Errors
    /// Fails if the partition is unknown, or the replica has another epoch or does not lead.
    pub async fn leader_epoch_end(
        &self,
        _context: &RequestContext,
        address: ReplicaAddress<'_>,
        epoch: LeaderEpoch,
    ) -> OpResult<EpochEnd> {
        let id = address.resolve(self)?;
        self.leaders
            .replica_in_epoch(id, address.current_epoch)
            .map_err(rejected)?;
        let end = self.replicas.end_of_epoch(id, epoch);
        end.await.map_err(local_error)
    }

    /// Returns the offset at which a read starts. The caller checks the client's permission.
    pub(crate) async fn resolve_start(
        &self,
        id: TopicIdPartition,
        start: ReadStart,
        isolation: Isolation,
    ) -> OpResult<Offset> {
        let timestamp = match start {
            ReadStart::At(offset) => return Ok(offset),
            ReadStart::Earliest => return Ok(self.router.log_start(id).await?),
            ReadStart::Latest => None,
            ReadStart::Time(timestamp) => Some(timestamp),
        };
        let visible = visible_offsets(self, id, timestamp, isolation, Route::AnyLeader).await?;
        Ok(visible.found.map_or(visible.end, |found| found.offset))
    }

    /// Returns the offsets of a leader that has confirmed its leadership.
    pub(super) async fn offsets_at_leader(
        &self,
        id: TopicIdPartition,
        timestamp: Option<TimestampQuery>,
        route: Route,
    ) -> OpResult<PartitionOffsets> {
        match route {
            Route::LocalLeader => {
                let offsets = self.replicas.query_offsets(id, timestamp);
                offsets.await.map_err(local_error)
            }
            Route::AnyLeader => Ok(self.router.offsets(id, timestamp).await?),
        }
    }
}

impl ReplicaAddress<'_> {
    fn resolve(&self, ops: &RecordOps) -> OpResult<TopicIdPartition> {
        let id = self
            .topic
            .0
            .partition(&ops.metadata.image(), self.partition);
        id.map_err(rejected)
    }
}

async fn visible_offsets(
    ops: &RecordOps,
    id: TopicIdPartition,
    timestamp: Option<TimestampQuery>,
    isolation: Isolation,
    route: Route,
) -> OpResult<VisibleOffsets> {
    let offsets = ops.offsets_at_leader(id, timestamp, route).await?;
    let end = offsets.end_for(isolation);
    Ok(VisibleOffsets {
        log_start: offsets.log_start,
        end,
        found: offsets.found.filter(|found| found.offset < end),
    })
}

/// Creates an error that its code describes fully.
fn rejected(code: KafkaError) -> OpError {
    OpError::new(code, code.to_string())
}
