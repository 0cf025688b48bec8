//! [`Marks`]: lets `trimaran consume --group` notice that an unclean election has replaced records that it has read.
//!
//! The consumers of the REST Proxy API commit no leader epoch, so the command stores one as the metadata of its offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use tokio::time::timeout;
use trimaran_api::rest::{GroupOffsetData, OffsetsOfEpochV2};
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, TopicName};

use super::CONCURRENT_OFFSET_REQUESTS;
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::group_member::end_offsets;
use crate::partition_reader::{ReadRecord, offsets_of_epoch};

const METADATA_PREFIX: &str = "trimaran-consume ";
/// How long the records of a poll wait for their leader's epoch.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// States that the leader of `epoch` had the records that were read up to `end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Mark {
    epoch: LeaderEpoch,
    end: Offset,
}

impl Mark {
    /// Parses the metadata of a committed `offset`. A mirror or a restore can lower an offset and keep its metadata.
    fn parse(offset: Offset, metadata: &str) -> Option<Self> {
        let (epoch, end) = metadata.strip_prefix(METADATA_PREFIX)?.split_once(' ')?;
        let mark = Self {
            epoch: LeaderEpoch(epoch.parse().ok()?),
            end: Offset(end.parse().ok()?),
        };
        (mark.end <= offset).then_some(mark)
    }

    /// Returns the first offset that was read, but that the log has lost, if there is one.
    fn first_lost(self, log: &OffsetsOfEpochV2) -> Option<Offset> {
        let common_end = log.epoch_end_offset?.max(log.bounds.beginning_offset);
        (common_end < self.end).then_some(common_end)
    }
}

/// The latest mark of each partition of a group's topic.
#[derive(Debug)]
pub(super) struct Marks<'a> {
    connection: &'a Connection,
    group: &'a str,
    topic: &'a TopicName,
    marks: BTreeMap<PartitionIndex, Mark>,
}

impl<'a> Marks<'a> {
    pub(super) const fn new(
        connection: &'a Connection,
        group: &'a str,
        topic: &'a TopicName,
    ) -> Self {
        Self {
            connection,
            group,
            topic,
            marks: BTreeMap::new(),
        }
    }

    /// Replaces the mark of a partition with that of the group's committed offset.
    pub(super) fn adopt(&mut self, partition: PartitionIndex, committed: Option<(Offset, &str)>) {
        match committed.and_then(|(offset, metadata)| Mark::parse(offset, metadata)) {
            Some(mark) => self.marks.insert(partition, mark),
            None => self.marks.remove(&partition),
        };
    }

    /// Like [`Self::adopt`], but also accepts the epoch that a worker of `/v1/groups` has committed.
    pub(super) fn adopt_listed(&mut self, entry: &GroupOffsetData) {
        let (partition, end) = (entry.partition_id, entry.next_offset);
        self.adopt(partition, Some((end, &entry.metadata)));
        self.marks.extend(
            entry
                .record_epoch
                .map(|epoch| (partition, Mark { epoch, end })),
        );
    }

    /// Returns the metadata for a commit in a partition, which is empty if that has no mark.
    pub(super) fn metadata(&self, partition: PartitionIndex) -> String {
        let mark = self.marks.get(&partition);
        mark.map(|mark| format!("{METADATA_PREFIX}{} {}", mark.epoch, mark.end))
            .unwrap_or_default()
    }

    /// Moves the marks past the records of a poll, unless it has skipped replaced records.
    pub(super) async fn advance(&mut self, records: &[ReadRecord]) -> Result {
        let check = async |(partition, end)| (partition, end, self.check(partition).await);
        let checks = stream::iter(end_offsets(records)).map(check);
        let results: Vec<_> = checks
            .buffer_unordered(CONCURRENT_OFFSET_REQUESTS)
            .collect()
            .await;
        for (partition, end, epoch) in results {
            self.marks
                .extend(epoch?.map(|epoch| (partition, Mark { epoch, end })));
        }
        Ok(())
    }

    /// Fails if the log has lost records before the partition's mark. Returns its leader's epoch, if that responds.
    pub(super) async fn check(&self, partition: PartitionIndex) -> Result<Option<LeaderEpoch>> {
        let (group, topic) = (self.group, self.topic);
        let mark = self.marks.get(&partition);
        let epoch = mark.map_or(LeaderEpoch(0), |mark| mark.epoch);
        let query = offsets_of_epoch(self.connection, topic, partition, Some(epoch));
        let Ok(Ok(log)) = timeout(QUERY_TIMEOUT, query).await else {
            return Ok(None);
        };
        let Some(lost) = mark.and_then(|mark| mark.first_lost(&log)) else {
            return Ok(log.leader_epoch);
        };
        let message = format!(
            "group '{group}' has read records of {topic}-{partition} that were lost in an unclean election, \
             and would skip those that replace them from offset {lost}"
        );
        Err(Failure::failed(message).try_next(format!(
            "trimaran group seek {group} --topic {topic} --partition {partition} --to {lost}"
        )))
    }
}
