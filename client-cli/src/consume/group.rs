//! [`Membership`]: what `trimaran consume --group` adds to the reader: joining, committing, and the group's progress.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use tokio::time::{Instant, timeout};
use trimaran_api::replica::Isolation;
use trimaran_api::rest::{GroupOffsetData, ResourceList};
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicId};

use super::marks::Marks;
use super::positions::Position;
use super::{CONCURRENT_OFFSET_REQUESTS, ConsumeArguments, StartPosition};
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::group::group_path;
use crate::group_member::{GroupMember, end_offsets};
use crate::output::{notice, write_in_background};
use crate::partition_reader::{ReadRecord, offsets};

/// The wait of one poll.
pub(super) const POLL_WAIT: Duration = Duration::from_secs(1);
/// The session timeout of this member, which is much longer than the interval between its polls.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval of the requests that keep this member alive while its output is blocked.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// How long to wait for a partition without `--follow`. A killed instance of this command expires before that.
pub(super) const ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the committed offsets are compared with the logs before the first poll.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// The REST error code for a consumer that has expired.
const UNKNOWN_CONSUMER: u32 = 40403;

type Offsets = BTreeMap<PartitionIndex, Offset>;

/// This process as a member of a group. It commits only records that were printed.
#[derive(Debug)]
pub(super) struct Membership<'a> {
    connection: &'a Connection,
    arguments: &'a ConsumeArguments,
    group: &'a str,
    member: Option<GroupMember<'a>>,
    /// The offsets to commit next.
    uncommitted: Offsets,
    /// The ends of printed records whose commit was rejected. They are not printed again if they return to this member.
    rejected: Offsets,
    /// The topic's id before the running poll, before that of the printed records, and before those in `rejected`.
    pub(super) polled_topic: Option<TopicId>,
    printed_topic: Option<TopicId>,
    rejected_topic: Option<TopicId>,
    /// With `--from latest`, the number of partitions at the command's start, until the group has an offset in each.
    partitions_to_skip: Option<usize>,
    /// Whether the member may have passed offsets without records, such as transaction markers, since its last commit.
    may_have_passed_offsets: bool,
    /// Whether the last poll returned no records.
    is_idle: bool,
    /// The assigned partitions. Only a command without `--follow` learns these and the committed offsets.
    pub(super) assigned: BTreeSet<PartitionIndex>,
    committed: Offsets,
    assigned_at: Instant,
    /// The offset after the last polled record of each partition.
    polled: Offsets,
    /// The log start offsets below which deleted records were reported.
    reported_starts: Offsets,
    marks: Marks<'a>,
}

impl<'a> Membership<'a> {
    pub(super) fn new(
        connection: &'a Connection,
        arguments: &'a ConsumeArguments,
        group: &'a str,
        partition_count: usize,
    ) -> Self {
        Self {
            connection,
            arguments,
            group,
            member: None,
            uncommitted: Offsets::new(),
            rejected: Offsets::new(),
            polled_topic: None,
            printed_topic: None,
            rejected_topic: None,
            partitions_to_skip: (arguments.from == StartPosition::Latest)
                .then_some(partition_count),
            may_have_passed_offsets: false,
            is_idle: false,
            assigned: BTreeSet::new(),
            committed: Offsets::new(),
            assigned_at: Instant::now(),
            polled: Offsets::new(),
            reported_starts: Offsets::new(),
            marks: Marks::new(connection, group, &arguments.topic),
        }
    }

    /// Joins if necessary, commits the printed records and learns the group's progress. Returns the member for the next poll.
    pub(super) async fn prepare_poll(&mut self) -> Result<GroupMember<'a>> {
        self.join().await?;
        self.commit().await?;
        self.finish_skipping().await?;
        let member = self.join().await?;
        if self.is_idle && (self.may_have_passed_offsets || !self.arguments.follow) {
            self.commit_positions(&member).await?;
            self.may_have_passed_offsets = false;
        }
        if !self.arguments.follow {
            let committed = member.committed().await?.into_values();
            self.committed = committed
                .map(|entry| (entry.partition, entry.offset))
                .collect();
            self.assigned = member.partitions().await?.into_iter().collect();
            self.check_assignment()?;
        }
        Ok(member)
    }

    /// Leaves once `--from latest` has taken effect. The next member resets to the earliest offset, so that it skips
    /// neither the records of an added partition nor those that follow deleted ones.
    async fn finish_skipping(&mut self) -> Result {
        let (Some(count), Some(member)) = (self.partitions_to_skip, &self.member) else {
            return Ok(());
        };
        let committed = member.committed().await?;
        if (0..)
            .take(count)
            .all(|index| committed.contains_key(&PartitionIndex(index)))
        {
            member.clone().leave().await?;
            (self.member, self.partitions_to_skip, self.is_idle) = (None, None, false);
        }
        Ok(())
    }

    /// Commits the positions, which may have passed transaction markers, and restores the marks that this erases.
    async fn commit_positions(&mut self, member: &GroupMember<'a>) -> Result {
        for (partition, entry) in member.committed().await? {
            if self.marks.metadata(partition).is_empty() {
                self.marks
                    .adopt(partition, Some((entry.offset, &entry.metadata)));
            }
        }
        member.commit_all().await?;
        let metadata = |partition| self.marks.metadata(partition);
        for (partition, entry) in member.committed().await? {
            if entry.metadata.is_empty() && !metadata(partition).is_empty() {
                let offsets = [(partition, entry.offset)].into();
                // The group rejects this if the partition belongs to another member.
                drop(member.commit_with_metadata(offsets, metadata).await);
            }
        }
        Ok(())
    }

    async fn join(&mut self) -> Result<GroupMember<'a>> {
        if let Some(member) = &self.member {
            return Ok(member.clone());
        }
        let reset = match self.partitions_to_skip {
            Some(_) => "latest",
            None => "earliest",
        };
        let (topic, isolation) = (&self.arguments.topic, self.arguments.isolation.into());
        let joining = GroupMember::join(
            self.connection,
            self.group,
            topic,
            reset,
            isolation,
            SESSION_TIMEOUT,
        );
        let member = self.member.insert(joining.await?);
        self.assigned_at = Instant::now();
        Ok(member.clone())
    }

    fn check_assignment(&mut self) -> Result {
        if !self.assigned.is_empty() {
            self.assigned_at = Instant::now();
        } else if self.assigned_at.elapsed() >= ASSIGNMENT_TIMEOUT {
            let (group, amount) = (
                self.group,
                if self.polled.is_empty() {
                    "nothing"
                } else {
                    "nothing more"
                },
            );
            let message = format!(
                "{amount} was read, because other members of group '{group}' have all partitions"
            );
            let next =
                format!("trimaran group members {group}; to wait for a partition, add --follow");
            return Err(Failure::failed(message).try_next(next));
        }
        Ok(())
    }

    /// Commits the printed records. A commit that the group rejects is not an error yet, because the partition may return.
    pub(super) async fn commit(&mut self) -> Result {
        let Some(member) = self
            .member
            .as_ref()
            .filter(|_| !self.uncommitted.is_empty())
        else {
            return Ok(());
        };
        let metadata = |partition| self.marks.metadata(partition);
        match member
            .commit_with_metadata(self.uncommitted.clone(), metadata)
            .await
        {
            Ok(()) => {
                let committed = std::mem::take(&mut self.uncommitted);
                self.rejected
                    .retain(|partition, end| committed.get(partition) < Some(end));
            }
            Err(failure) if is_lost_partition(&failure) => {
                notice(&format!(
                    "warning: the group may get the last records again: {}",
                    failure.message()
                ));
                self.reject_uncommitted();
            }
            Err(failure) => return Err(failure),
        }
        Ok(())
    }

    fn reject_uncommitted(&mut self) {
        if self.has_uncommitted() && self.rejected_topic != self.printed_topic {
            self.rejected.clear();
            self.rejected_topic = self.printed_topic;
        }
        for (partition, end) in std::mem::take(&mut self.uncommitted) {
            let known = self.rejected.entry(partition).or_insert(end);
            *known = end.max(*known);
        }
    }

    /// Returns whether some of a poll's records would be omitted, because their offsets were printed before.
    pub(super) fn has_printed_any(&self, records: &[ReadRecord]) -> bool {
        records
            .iter()
            .any(|record| Some(&record.offset) < self.rejected.get(&record.partition))
    }

    /// Forgets the printed offsets unless they are known to belong to `topic`. A new topic has other records there.
    pub(super) fn retain_rejected_in(&mut self, topic: Option<TopicId>) {
        if topic.is_none() || self.rejected_topic != topic {
            self.rejected.clear();
        }
    }

    pub(super) fn has_uncommitted(&self) -> bool {
        !self.uncommitted.is_empty()
    }

    /// Prepares to join again if `failure` shows that the member has expired.
    pub(super) fn classify(&mut self, failure: Failure) -> Failure {
        if failure.error_code() != Some(UNKNOWN_CONSUMER) {
            return failure;
        }
        self.member = None;
        self.assigned.clear();
        self.reject_uncommitted();
        failure.transient()
    }

    /// Fails if the group has skipped replaced records to reach those of a poll, and warns about deleted ones.
    pub(super) async fn check_continuity(
        &mut self,
        member: &GroupMember<'a>,
        records: &[ReadRecord],
    ) -> Result {
        self.check_jumps(member, records).await;
        self.marks.advance(records).await
    }

    /// Compares the records that do not continue the previous poll with the group's offsets.
    async fn check_jumps(&mut self, member: &GroupMember<'a>, records: &[ReadRecord]) {
        let mut firsts = Offsets::new();
        for record in records {
            firsts.entry(record.partition).or_insert(record.offset);
        }
        firsts.retain(|partition, first| self.polled.get(partition) != Some(&*first));
        if firsts.is_empty() {
            return;
        }
        // The records must be printed even if these requests fail. `health` then still reports the gap.
        let Ok(committed) = member.committed().await else {
            return;
        };
        let (topic, isolation) = (&self.arguments.topic, self.arguments.isolation.into());
        for (partition, first) in firsts {
            let entry = committed.get(&partition);
            // The own mark also covers the printed records that the group has not accepted.
            if !self.rejected.contains_key(&partition) {
                self.marks.adopt(
                    partition,
                    entry.map(|entry| (entry.offset, entry.metadata.as_str())),
                );
            }
            if let Some(next) = entry.map(|entry| entry.offset).filter(|next| *next < first)
                && let Ok(log) = offsets(self.connection, topic, partition, isolation).await
            {
                let start = log.beginning_offset;
                self.report_deleted(partition, next, start.min(first));
                if next < start && start < first && self.partitions_to_skip.is_some() {
                    notice(&format!(
                        "warning: because of --from latest, the group continues in {topic}-{partition} at offset {first}, not {start}"
                    ));
                }
            }
        }
    }

    /// Warns if the group's committed offset lies before the start of a partition's log.
    pub(super) fn check_log_start(&mut self, partition: PartitionIndex, log_start: Offset) {
        if let Some(&next) = self.committed.get(&partition) {
            self.report_deleted(partition, next, log_start);
        }
    }

    fn report_deleted(&mut self, partition: PartitionIndex, next: Offset, log_start: Offset) {
        let next = next.max(
            self.reported_starts
                .get(&partition)
                .copied()
                .unwrap_or(next),
        );
        if next < log_start {
            self.reported_starts.insert(partition, log_start);
            let (topic, last) = (&self.arguments.topic, log_start.0 - 1);
            notice(&format!(
                "warning: offsets {next} to {last} of {topic}-{partition} were deleted before the group read them"
            ));
        }
    }

    /// Takes the result of a poll, and removes the records that were printed before. Returns whether offsets without
    /// records precede any of them.
    pub(super) fn receive(
        &mut self,
        member: GroupMember<'a>,
        records: &mut Vec<ReadRecord>,
    ) -> bool {
        self.member = Some(member);
        self.printed_topic = self.polled_topic;
        self.is_idle = records.is_empty();
        self.may_have_passed_offsets |= !records.is_empty();
        let mut has_gaps = false;
        records.retain(|record| {
            let previous = self.polled.insert(record.partition, record.offset.next());
            has_gaps |= previous.is_some_and(|next| next < record.offset);
            let is_printed = Some(&record.offset) < self.rejected.get(&record.partition);
            if is_printed {
                self.uncommitted
                    .insert(record.partition, record.offset.next());
            }
            !is_printed
        });
        has_gaps
    }

    /// Writes the `output` for `records`, and keeps the member alive for as long as that takes.
    pub(super) async fn print(&mut self, records: &[ReadRecord], output: Vec<u8>) -> Result {
        let mut writing = std::pin::pin!(write_in_background(output));
        loop {
            if let Ok(result) = timeout(KEEP_ALIVE_INTERVAL, &mut writing).await {
                result?;
                break;
            }
            // The commit reports it if the member has expired. Until then, the record must be written whole.
            if let Some(member) = &self.member {
                drop(member.partitions().await);
            }
        }
        self.uncommitted.extend(end_offsets(records));
        Ok(())
    }

    /// Returns the offset at which the group continues in a partition, whose log has the offsets of `log`.
    pub(super) fn next_offset(&self, partition: PartitionIndex, log: &Position) -> Offset {
        let committed = self.committed.get(&partition).copied();
        match (
            committed.filter(|offset| *offset >= log.start),
            self.partitions_to_skip,
        ) {
            (Some(offset), _) => offset,
            (None, Some(_)) => log.end.unwrap_or(log.start),
            (None, None) => log.start,
        }
    }

    /// Returns whether one of the topic's `count` partitions has another member, and is not known to be finished.
    pub(super) async fn others_have_unread_records(&self, count: usize) -> bool {
        let (topic, isolation) = (&self.arguments.topic, self.arguments.isolation.into());
        let is_unread = async |partition| {
            let Ok(log) = offsets(self.connection, topic, partition, isolation).await else {
                return true;
            };
            let position = Position::new(log.beginning_offset, Some(log.end_offset));
            self.next_offset(partition, &position) < log.end_offset
        };
        let partitions = (0..).take(count).map(PartitionIndex);
        let checks =
            stream::iter(partitions.filter(|partition| !self.assigned.contains(partition)))
                .map(is_unread)
                .buffer_unordered(CONCURRENT_OFFSET_REQUESTS);
        checks.any(std::future::ready).await
    }

    /// Returns whether the group has passed offsets after the last polled record of a partition.
    pub(super) fn has_passed_offsets(&self) -> bool {
        self.polled
            .iter()
            .any(|(partition, next)| self.committed.get(partition) > Some(next))
    }

    /// Fails if printed records remain uncommitted.
    pub(super) fn require_committed(&self) -> Result {
        let is_open = |(partition, end): &(&PartitionIndex, &Offset)| {
            self.committed.get(partition) < Some(end)
        };
        let Some((partition, end)) = self.rejected.iter().find(is_open) else {
            return Ok(());
        };
        let (group, topic) = (self.group, &self.arguments.topic);
        let message = format!(
            "the records of {topic}-{partition} before offset {end} were printed, but not committed, \
             because this member lost the partition"
        );
        Err(Failure::failed(message).try_next(format!("trimaran group describe {group}")))
    }

    /// Leaves the group. A member that cannot leave expires soon, so that is no failure.
    pub(super) async fn leave(self) {
        if let Some(member) = self.member {
            drop(timeout(SESSION_TIMEOUT, member.leave()).await);
        }
    }
}

/// Fails if the group has an offset outside the log or after replaced records, from which this command would skip existing records.
/// Whatever cannot be checked in time is left to the reader, which waits for it.
pub(super) async fn check_offsets(
    connection: &Connection,
    arguments: &ConsumeArguments,
    group: &str,
) -> Result {
    let topic = &arguments.topic;
    let check = async |entry: GroupOffsetData| {
        let (partition, next) = (entry.partition_id, entry.next_offset);
        let mut marks = Marks::new(connection, group, topic);
        marks.adopt_listed(&entry);
        if let Err(failure) = marks.check(partition).await {
            return Some(failure);
        }
        let log = offsets(connection, topic, partition, Isolation::ReadUncommitted)
            .await
            .ok()?;
        let (start, end) = (log.beginning_offset, log.end_offset);
        let resets_to_end = arguments.from == StartPosition::Latest;
        let cause = if next < start && start < end && resets_to_end {
            format!(
                "was deleted, and --from latest would skip the remaining records from offset {start}"
            )
        } else if next > end && start < end && (resets_to_end || !arguments.follow) {
            format!("is beyond the end offset {end}")
        } else {
            return None;
        };
        Some(
            Failure::failed(format!(
                "the offset {next} of group '{group}' in {topic}-{partition} {cause}"
            ))
            .try_next(format!(
                "trimaran group seek {group} --topic {topic} --partition {partition} --to earliest"
            )),
        )
    };
    let first_failure = async {
        let path = format!("{}/offsets", group_path(connection, group).await.ok()?);
        let list: ResourceList<GroupOffsetData> = connection.get(&path, &[]).await.ok()?;
        let entries = list
            .data
            .into_iter()
            .filter(|entry| entry.topic_name == *topic);
        let checks = stream::iter(entries)
            .map(check)
            .buffer_unordered(CONCURRENT_OFFSET_REQUESTS);
        std::pin::pin!(checks.filter_map(std::future::ready))
            .next()
            .await
    };
    timeout(CHECK_TIMEOUT, first_failure)
        .await
        .ok()
        .flatten()
        .map_or(Ok(()), Err)
}

/// Returns whether a commit was rejected because the partition has moved, or its topic was deleted.
fn is_lost_partition(failure: &Failure) -> bool {
    let is_conflict = failure.error_code().is_some_and(|code| code / 100 == 409);
    !failure.is_transient()
        && (is_conflict || failure.has_kafka_error(KafkaError::IllegalGeneration))
}
