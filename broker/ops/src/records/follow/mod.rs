//! Follows a topic from a cursor, which the client stores (ADR 0066).
//!
//! This module resolves where a [`Follower`] starts. `follower` waits and reads, `gaps` checks its positions
//! against new leaders, and `lines` encodes the records. `last` finds the start of the last records.
//! `shared` holds what all followers have in common.

mod follower;
mod gaps;
mod last;
mod lines;
mod shared;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use sha2::{Digest as _, Sha256};
use trimaran_api::limits::Limit;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::native::FieldFormat;
use trimaran_api::rest::search::SearchFilter;
use trimaran_metadata::{MetadataImage, MetadataVersion, TopicImage};
use trimaran_rest_body::native::{Cursor, Position};
use trimaran_security::acl::Operation;
use trimaran_types::{KafkaError, PartitionIndex, TopicId, TopicIdPartition, TopicName};

use super::search::filter::Filter;
use super::{ReadStart, RecordOps};
use crate::topics::ResolvedTopic;
use crate::{OpError, OpResult, RequestContext};

pub use follower::{BatchLimits, FollowedBatch, Follower};
pub(crate) use gaps::{Gap, confirm, gap_error_with};
pub use lines::escape_line_separators;
pub(crate) use lines::{LineWriter, View};
pub(crate) use shared::Followers;

/// The most partitions with which a follower starts. Its cursor must fit twice into the head of a request.
const PARTITIONS_MAX: usize = 2_000;
/// The number of partitions whose start a request resolves concurrently.
const CONCURRENT_QUERIES: usize = 64;

/// A request to follow a topic.
#[derive(Debug)]
pub struct Follow {
    pub topic: TopicName,
    /// The position after an earlier response. It overrides `start`.
    pub cursor: Option<Cursor>,
    pub start: ReadStart,
    /// The number of the topic's last records with which to start. It overrides `start`.
    pub last: Option<u32>,
    /// The partitions, unless they are all.
    pub partitions: Option<BTreeSet<PartitionIndex>>,
    pub filters: Vec<SearchFilter>,
    /// The preferred formats of keys and of values.
    pub key_format: Option<FieldFormat>,
    pub format: Option<FieldFormat>,
}

fn incarnation(cluster_id: impl std::fmt::Display, topic_id: TopicId) -> u64 {
    let hash = Sha256::digest(format!("{cluster_id}{topic_id}"));
    u64::from_be_bytes(*hash.first_chunk().expect("SHA-256 is longer")) >> 8
}

impl RecordOps {
    /// Starts following the committed records of a topic. It needs Read on the topic for as long as it runs.
    ///
    /// # Errors
    /// Fails if the topic or a partition is unknown, the cursor belongs to an earlier topic, or a leader that
    /// must resolve the start is unavailable.
    pub fn follow<'a>(
        self: &'a Arc<Self>,
        context: &'a RequestContext,
        mut request: Follow,
    ) -> BoxFuture<'a, OpResult<Follower>> {
        Box::pin(async move {
            self.authorizer
                .check_scope(context, Operation::Read, &request.topic)?;
            self.authorizer
                .require_on_topic(context, Operation::Read, request.topic.as_str())?;
            self.metadata
                .require_version(MetadataVersion::V11, "reading by cursor")?;
            let view = View {
                filters: Filter::all(&request.filters).map_err(invalid_request)?,
                fixed_key: context.fixed_key().map(str::to_owned),
                key_format: request.key_format,
                format: request.format,
            };
            let mut topic = self.topics.resolve_topic(&request.topic).await?;
            let cursor = match request.cursor.take() {
                Some(mut cursor) => {
                    let own = cursor.positions.iter().map(|position| position.partition);
                    if request
                        .partitions
                        .is_some_and(|partitions| !own.eq(partitions))
                    {
                        return Err(invalid_request(
                            "the cursor has other partitions than 'partition' selects",
                        ));
                    }
                    self.adopt_cursor(topic.topic(), &mut cursor)?;
                    topic = Box::pin(self.topic_of_cursor(topic, &cursor)).await?;
                    cursor
                }
                None => {
                    let last = request.partitions.as_ref().and_then(BTreeSet::last);
                    if last.is_some_and(|last| topic.partition(*last).is_err())
                        && Box::pin(self.topics.catch_up_on_partitions(topic.topic())).await?
                    {
                        topic = self.topics.resolve_topic(&request.topic).await?;
                    }
                    Box::pin(self.start_cursor(context, &topic, &request)).await?
                }
            };
            Ok(Follower::new(
                Arc::clone(self),
                context.clone(),
                topic.topic(),
                cursor,
                view,
            ))
        })
    }

    /// Starts following at positions that a group has stored, of which the first has the first turn. Returns `None`
    /// if there are none.
    pub(crate) fn follow_positions(
        self: &Arc<Self>,
        context: &RequestContext,
        topic: &TopicImage,
        mut positions: Vec<Position>,
        view: View,
    ) -> Option<Follower> {
        let first = positions.first()?.partition;
        positions.sort_unstable_by_key(|position| position.partition);
        let cursor = Cursor {
            incarnation: self.incarnation(topic),
            is_whole_topic: false,
            turn: positions.partition_point(|position| position.partition < first),
            positions,
        };
        let follower = Follower::new(Arc::clone(self), context.clone(), topic, cursor, view);
        Some(follower.with_optional_refresh())
    }

    /// Makes a cursor of the origin of a mirrored topic one of `topic`.
    ///
    /// # Errors
    /// Reports a gap if the reader has passed records that this cluster lacks.
    fn adopt_cursor(&self, topic: &TopicImage, cursor: &mut Cursor) -> OpResult<()> {
        let origin = self.metadata.with_image(|image| image.origin_of(topic));
        let Some(origin) =
            origin.filter(|it| incarnation(&it.cluster_id, it.origin_id) == cursor.incarnation)
        else {
            return Ok(());
        };
        // Only the origin knows where its epochs end.
        if (cursor.positions.iter()).any(|it| it.offset.is_none() && it.record_epoch.is_some()) {
            return Ok(());
        }
        cursor.incarnation = self.incarnation(topic);
        let gaps = gaps::leave_origin(&origin, &mut cursor.positions);
        match gaps.is_empty() {
            true => Ok(()),
            false => Err(gaps::gap_error(&topic.name, cursor.clone(), gaps)),
        }
    }

    /// Returns the topic to which a cursor belongs. The cursor may come from a broker with newer metadata.
    pub(super) async fn topic_of_cursor(
        &self,
        mut topic: ResolvedTopic,
        cursor: &Cursor,
    ) -> OpResult<ResolvedTopic> {
        if cursor.incarnation != self.incarnation(topic.topic()) {
            let name = topic.topic().name.clone();
            self.topics.catch_up_on_name(&name).await?;
            topic = self.topics.resolve_topic(&name).await?;
            if cursor.incarnation != self.incarnation(topic.topic()) {
                return Err(self.recreated_error(&topic, cursor));
            }
        }
        let last = cursor.positions.last().expect("a cursor has a position");
        let last = TopicIdPartition {
            topic_id: topic.topic().topic_id,
            partition: last.partition,
        };
        let has_last = |image: &MetadataImage| image.partition(last).is_some();
        if !self.metadata.with_image(has_last) {
            self.schemas.catch_up_with_registry().await?;
            if !self.metadata.with_image(has_last) {
                return Err(invalid_request(
                    "the cursor has a partition that the topic lacks",
                ));
            }
        }
        Ok(topic)
    }

    /// Returns the error for a cursor of an earlier topic, with one for the start of the current topic.
    fn recreated_error(&self, topic: &ResolvedTopic, earlier: &Cursor) -> OpError {
        let kept = earlier.positions.iter().map(|position| position.partition);
        let kept: BTreeSet<_> = kept
            .filter(|partition| topic.partition(*partition).is_ok())
            .collect();
        let selection = Some(kept).filter(|kept| !earlier.is_whole_topic && !kept.is_empty());
        gaps::gap_error(
            &topic.topic().name,
            self.earliest_cursor(topic, selection),
            Vec::new(),
        )
    }

    pub(super) fn incarnation(&self, topic: &TopicImage) -> u64 {
        incarnation(self.metadata.cluster_id(), topic.topic_id)
    }

    fn earliest_cursor(
        &self,
        topic: &ResolvedTopic,
        selection: Option<BTreeSet<PartitionIndex>>,
    ) -> Cursor {
        let is_whole_topic = selection.is_none();
        let partitions = selection
            .unwrap_or_else(|| topic.topic().partitions().map(|(index, _)| index).collect());
        let positions = partitions
            .into_iter()
            .map(|partition| Position::unconfirmed(partition, None));
        Cursor {
            incarnation: self.incarnation(topic.topic()),
            is_whole_topic,
            turn: 0,
            positions: positions.collect(),
        }
    }

    async fn start_cursor(
        &self,
        context: &RequestContext,
        topic: &ResolvedTopic,
        request: &Follow,
    ) -> OpResult<Cursor> {
        let start = request.start;
        let mut cursor = self.earliest_cursor(topic, request.partitions.clone());
        let count = cursor.positions.len();
        if count > PARTITIONS_MAX {
            let message = format!(
                "one reader can follow {PARTITIONS_MAX} partitions, not {count}; divide them with 'partition', as in partition=0-499"
            );
            Limit::RequestItems.report(&message);
            return Err(invalid_request(message));
        }
        if count > 1 && matches!(start, ReadStart::At(_)) {
            return Err(invalid_request(
                "'offset' applies to one partition; select it with 'partition'",
            ));
        }
        let ids = cursor
            .positions
            .iter()
            .map(|position| topic.partition(position.partition));
        let ids = ids.collect::<OpResult<Vec<_>>>()?;
        let mut starts = BTreeMap::new();
        if let Some(count) = request.last {
            let partitions: Vec<_> = ids.iter().map(|id| id.partition).collect();
            starts = Box::pin(self.starts_of_last(context, request, partitions, count)).await?;
        }
        // The start of a log can be resolved later, so an offline partition does not stop such a reader.
        if request.last.is_some() || !matches!(start, ReadStart::Earliest) {
            let start_of = |id: TopicIdPartition| {
                starts
                    .get(&id.partition)
                    .copied()
                    .map_or(start, ReadStart::At)
            };
            let positions = stream::iter(ids).map(|id| self.start_position(id, start_of(id)));
            cursor.positions = positions.buffered(CONCURRENT_QUERIES).try_collect().await?;
        }
        Ok(cursor)
    }

    /// Returns the end of a partition that has no leader: every later record has a later epoch.
    fn end_of_offline(&self, id: TopicIdPartition) -> Option<Position> {
        self.metadata.with_image(|image| {
            let state = image.partition(id).filter(|state| state.leader.is_none())?;
            Some(Position {
                record_epoch: Some(state.leader_epoch),
                ..Position::unconfirmed(id.partition, None)
            })
        })
    }

    async fn start_position(&self, id: TopicIdPartition, start: ReadStart) -> OpResult<Position> {
        let requested = match start {
            ReadStart::Latest => None,
            // A time can lie after the start of an open transaction.
            _ => Some(Box::pin(self.resolve_start(id, start, Isolation::ReadUncommitted)).await?),
        };
        let while_offline = || self.end_of_offline(id).filter(|_| requested.is_none());
        if let Some(position) = while_offline() {
            return Ok(position);
        }
        let history = match self.router.history(id).await {
            Ok(history) => history,
            Err(error) => return while_offline().ok_or_else(|| error.into()),
        };
        let log = &history.offsets;
        let offset = requested.unwrap_or(log.end_for(Isolation::ReadCommitted).max(log.log_start));
        if offset > log.high_watermark {
            return Err(invalid_request(format!(
                "partition {} ends at offset {}, before {offset}",
                id.partition, log.high_watermark
            )));
        }
        // The follower reports a gap, together with a cursor that continues after it.
        let position = Position::unconfirmed(id.partition, Some(offset));
        Ok(gaps::confirm(position, &history, false).unwrap_or(position))
    }
}

fn invalid_request(message: impl Into<String>) -> OpError {
    OpError::new(KafkaError::InvalidRequest, message)
}
