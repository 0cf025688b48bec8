//! The transitions of [`ConsumerProgress`]: reads, confirmations, seeks and commits.

use std::collections::BTreeMap;

use trimaran_types::{Offset, Timestamp, TopicIdPartition};

use super::events::StreamHistory;
use super::numbers::{Continuation, PollNumbers};
use super::{
    Checkpoint, CheckpointDue, DeliveryId, DeliveryRanges, DeliveryVerdict, OffsetsByPartition,
    ReadAttempt, ReadError, ReadKind, UnknownDeliveries,
};
use crate::OffsetRange;

/// The most unconfirmed deliveries. A client with tokens has one for each copy of its request.
const DELIVERIES_MAX: usize = 8;
/// The reader of a consumer that has not started to read, or has stopped.
const NO_READ: ReadAttempt = ReadAttempt {
    id: DeliveryId::START,
    kind: ReadKind::Plain,
};

/// The progress in an assigned partition. Each offset names the next record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Position {
    /// The end of the confirmed deliveries. `None` until `auto.offset.reset` has been resolved.
    pub(super) received: Option<Offset>,
    /// The end of the records that the client has acknowledged by polling again, committing or seeking.
    pub(super) processed: Option<Offset>,
    /// Where a restarted client continues: the latest commit, seek or initial position.
    pub(super) restart_at: Option<Offset>,
    /// The group's last known offset. It only suppresses redundant automatic commits.
    pub(super) committed: Option<Offset>,
    /// Whether the client has received records that its last commit does not cover.
    pub(super) has_uncommitted_records: bool,
    /// Whether an earlier coordinator may have delivered more without storing that.
    pub(super) is_uncertain: bool,
    /// The latest run of skipped offsets. A client cannot name them in a commit, because they have no record.
    pub(super) skipped: Option<OffsetRange>,
}

impl Position {
    /// Returns the end of the received records, even while an out-of-range position is being reset.
    fn end(&self) -> Option<Offset> {
        self.received.or(self.processed)
    }

    /// Returns whether the committed offset alone describes the position.
    pub(super) fn is_at_commit(&self) -> bool {
        [self.received, self.processed, self.restart_at] == [self.committed; 3]
            && !self.has_uncommitted_records
            && !self.is_uncertain
    }

    /// Returns where a read starts. A repeated poll returns to the unacknowledged records.
    fn read_start(&self, is_repeating: bool) -> Option<Offset> {
        if is_repeating {
            self.processed.min(self.received)
        } else {
            self.received
        }
    }

    /// Returns the offset that the group must commit to cover what the client has received.
    pub(super) fn uncommitted_end(&self) -> Option<Offset> {
        if self.is_uncertain {
            return Some(Offset(i64::MAX));
        }
        self.end().filter(|_| self.has_uncommitted_records)
    }
}

/// A response that may or may not have reached the client.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Delivery {
    pub(super) id: DeliveryId,
    pub(super) ranges: DeliveryRanges,
    pub(super) needs_verdict: bool,
    pub(super) is_overdue: bool,
    /// Whether a seek or a change of the assignment has removed a partition from `ranges`.
    pub(super) is_trimmed: bool,
}

/// The positions and deliveries of one HTTP consumer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct ConsumerProgress {
    pub(super) positions: BTreeMap<TopicIdPartition, Position>,
    /// The unconfirmed deliveries, oldest first. They are alternatives: the client continues from at most one.
    pub(super) deliveries: Vec<Delivery>,
    /// The last confirmed delivery.
    pub(super) token: DeliveryId,
    /// The ranges of that delivery, until another response has its token. They are not stored.
    pub(super) token_ranges: DeliveryRanges,
    /// The deliveries that were alternatives to a confirmed one. If a poll names one of them, two processes
    /// have used the consumer, and the confirmation came from the other one.
    pub(super) discarded: Vec<DeliveryId>,
    /// The latest read; `None` between a load and the first read after it.
    pub(super) reader: Option<ReadAttempt>,
    pub(super) numbers: PollNumbers,
    pub(super) history: StreamHistory,
    /// The ends of records that the client may have, but that no position covers any more. The next
    /// commit without offsets fails unless the group has committed them.
    pub(super) uncovered: OffsetsByPartition,
    /// The id of the last commit that failed for that reason, and the partition. Its retries fail too.
    pub(super) reported: Option<(u64, TopicIdPartition)>,
    /// Whether automatic commits are off, or the client has sent a commit without offsets.
    pub(super) commits_manually: bool,
    /// Whether a topic was deleted while the client was processing its records.
    pub(super) has_lost_topic: bool,
    /// The loaded checkpoint and its time, until the first assignment restores the positions.
    pub(super) restored: Option<(Checkpoint, Timestamp)>,
    pub(super) due: CheckpointDue,
}

impl ConsumerProgress {
    /// Creates the state of a consumer without partitions.
    pub fn new(commits_manually: bool) -> Self {
        Self {
            commits_manually,
            reader: Some(NO_READ),
            ..Self::default()
        }
    }

    /// Returns the assigned partitions.
    pub fn partitions(&self) -> impl Iterator<Item = TopicIdPartition> {
        self.positions.keys().copied()
    }

    /// Returns whether a partition is assigned.
    pub fn holds(&self, id: TopicIdPartition) -> bool {
        self.positions.contains_key(&id)
    }

    /// Returns whether the client may have records of a partition that a new owner would receive again: it
    /// has not committed them or, with automatic commits, not acknowledged them.
    pub fn is_processing(&self, id: TopicIdPartition) -> bool {
        let Some(position) = self.positions.get(&id) else {
            return false;
        };
        let unconfirmed = self
            .deliveries
            .iter()
            .filter_map(|delivery| delivery.ranges.get(&id));
        let received = position.end().filter(|_| position.has_uncommitted_records);
        let finished = match self.commits_manually {
            true => position.restart_at,
            false => position.processed,
        };
        position.is_uncertain || unconfirmed.map(|range| range.end).max().max(received) > finished
    }

    /// Returns the partitions without a committed offset, if the consumer has not read yet.
    pub fn partitions_without_history(&self) -> impl Iterator<Item = &TopicIdPartition> {
        let is_new = self.reader == Some(NO_READ);
        self.positions
            .iter()
            .filter(move |(_, position)| is_new && position.committed.is_none())
            .map(|(id, _)| id)
    }

    /// Returns whether the latest read is a stream.
    pub fn is_streaming(&self) -> bool {
        self.reader.is_some_and(|it| it.kind == ReadKind::Stream)
    }

    /// Returns the delivery whose verdict a commit or a new read should wait for.
    pub fn pending_verdict(&self) -> Option<DeliveryId> {
        self.deliveries
            .iter()
            .find(|it| it.needs_verdict && !it.is_overdue)
            .map(|it| it.id)
    }

    /// Starts a read. It acknowledges the records that the client has shown to have, and rewinds over the others.
    ///
    /// # Errors
    /// A verdict is pending, or the poll's number is outdated. Nothing has changed then.
    pub fn start(&mut self, attempt: ReadAttempt) -> Result<(), ReadError> {
        let follows_poll = self.reader.is_some() && !self.is_streaming();
        if follows_poll && attempt.kind.needs_verdict() && self.pending_verdict().is_some() {
            return Err(ReadError::VerdictPending);
        }
        let number = match attempt.kind {
            ReadKind::Numbered(number) => Some(number),
            _ => None,
        };
        let mut continuation = self.numbers.start(number)?;
        if matches!(attempt.kind, ReadKind::Token(token) if token == DeliveryId::START || self.discarded.contains(&token))
        {
            self.restart();
        }
        if let ReadKind::Token(token) = attempt.kind {
            let is_proven = self.confirm(token) && token != DeliveryId::START;
            continuation = if is_proven {
                Continuation::Acknowledge
            } else {
                Continuation::Rewind
            };
        } else if !follows_poll {
            continuation = Continuation::Rewind;
        }
        // Only a token can tell apart the responses to several copies of a request.
        self.abandon_deliveries(|it| it.needs_verdict || attempt.kind.needs_verdict());
        match continuation {
            Continuation::Acknowledge => self.acknowledge(),
            Continuation::Repeat => {}
            Continuation::Rewind => self.rewind(),
        }
        let stored_deliveries = self.stores_deliveries();
        let starts = self
            .positions
            .iter()
            .filter_map(|(id, position)| Some((*id, position.received?)));
        self.history.begin(starts);
        self.reader = Some(attempt);
        if stored_deliveries != self.stores_deliveries() {
            self.due = CheckpointDue::Now;
        }
        Ok(())
    }

    /// Acknowledges the last poll of a client that stops reading.
    pub fn stop(&mut self) {
        if let Some(id) = self.pending_verdict() {
            self.judge(id, DeliveryVerdict::Overdue);
        }
        // A plain poll cannot fail without a pending verdict.
        let _ = self.start(NO_READ);
    }

    /// Supersedes a waiting poll without a token, which would count records as received by a process that has died.
    pub fn end_poll(&mut self) {
        if let Some(reader) = self
            .reader
            .as_mut()
            .filter(|reader| reader.kind.needs_verdict())
        {
            reader.id = DeliveryId::START;
        }
    }

    /// Checks that a read may continue. Polls with tokens do not supersede each other, because any of them
    /// may be the one that the client waits for.
    ///
    /// # Errors
    /// The read was superseded, or started before the state was loaded.
    pub fn check_reader(&self, attempt: ReadAttempt) -> Result<(), ReadError> {
        // The start of a read confirms its token, so only a load can have undone that.
        let is_undone = self
            .deliveries
            .iter()
            .any(|it| attempt.kind == ReadKind::Token(it.id));
        let reader = self
            .reader
            .filter(|_| !is_undone)
            .ok_or(ReadError::Reloaded)?;
        let is_current =
            reader == attempt || !(reader.kind.needs_verdict() || attempt.kind.needs_verdict());
        is_current.then_some(()).ok_or(ReadError::Superseded)
    }

    /// Returns whether a stream must wait for the verdict on its last delivery.
    pub fn is_blocked(&self) -> bool {
        self.deliveries.iter().any(|it| it.needs_verdict)
    }

    /// Returns where a read starts in each partition, if that is resolved, and where it must stop.
    pub fn read_bounds(
        &self,
    ) -> impl Iterator<Item = (TopicIdPartition, Option<Offset>, Option<Offset>)> {
        let is_repeating = self.is_repeating();
        self.positions.iter().map(move |(id, position)| {
            let end = position.received.filter(|_| is_repeating);
            (*id, position.read_start(is_repeating), end)
        })
    }

    fn is_repeating(&self) -> bool {
        self.numbers.is_repeated() && self.positions.values().any(|it| it.processed < it.received)
    }

    /// Records that a read is about to respond, perhaps without records, and returns the response's token. It is
    /// `id` if the response needs a confirmation. `None` means that the positions have moved during the read,
    /// and that the response must not be sent.
    ///
    /// # Errors
    /// Those of [`Self::check_reader`].
    pub fn deliver(
        &mut self,
        attempt: ReadAttempt,
        id: DeliveryId,
        ranges: DeliveryRanges,
    ) -> Result<Option<DeliveryId>, ReadError> {
        self.check_reader(attempt)?;
        if id == self.token || self.deliveries.iter().any(|it| it.id == id) {
            return Err(ReadError::Superseded);
        }
        let is_repeating = self.is_repeating();
        let start = |id| self.positions.get(id)?.read_start(is_repeating);
        if ranges
            .iter()
            .any(|(id, range)| start(id) != Some(range.first))
        {
            return Ok(None);
        }
        if is_repeating || ranges.is_empty() {
            self.token_ranges.clear();
        }
        if is_repeating {
            // The client has this response or the earlier one, so only what is in both counts.
            for (id, position) in &mut self.positions {
                position.received = position
                    .received
                    .min(ranges.get(id).map(|it| it.end).or(position.processed));
            }
            self.deliveries_changed(CheckpointDue::Now);
            return Ok(Some(self.token));
        }
        if ranges.is_empty() {
            self.numbers.record_response(false);
            return Ok(Some(self.token));
        }
        if self.deliveries.len() == DELIVERIES_MAX {
            let oldest = self.deliveries[0].id;
            self.abandon_deliveries(|it| it.id == oldest);
        }
        if attempt.kind == ReadKind::Stream {
            self.history.record(id, &ranges, self.positions.len());
        }
        self.deliveries.push(Delivery {
            id,
            ranges,
            needs_verdict: attempt.kind.needs_verdict(),
            is_overdue: false,
            is_trimmed: false,
        });
        self.deliveries_changed(CheckpointDue::Now);
        Ok(Some(id))
    }

    /// Passes offsets that have no record for the client, such as transaction markers.
    pub fn skip(&mut self, ranges: &DeliveryRanges) {
        for (id, range) in ranges {
            let Some(position) = self.positions.get_mut(id) else {
                continue;
            };
            let adjacent = position
                .skipped
                .filter(|skipped| skipped.end == range.first);
            let first = adjacent.map_or(range.first, |skipped| skipped.first);
            position.skipped = Some(OffsetRange::new(first, range.end));
            let offsets = [
                &mut position.restart_at,
                &mut position.processed,
                &mut position.received,
            ];
            for offset in offsets.into_iter().flatten() {
                if (range.first..range.end).contains(offset) {
                    *offset = range.end;
                }
            }
        }
        self.deliveries_changed(CheckpointDue::Soon);
    }

    /// Applies a verdict. One that is repeated, or arrives after the next read, has no effect.
    pub fn judge(&mut self, id: DeliveryId, verdict: DeliveryVerdict) {
        let index = self
            .deliveries
            .iter()
            .position(|it| it.id == id && it.needs_verdict);
        if verdict == DeliveryVerdict::Lost
            && let Some(reader) = self
                .reader
                .as_mut()
                .filter(|it| it.id == id || index.is_some())
        {
            reader.id = DeliveryId::START;
        }
        let Some(index) = index else { return };
        match verdict {
            DeliveryVerdict::Written => {
                self.confirm(id);
            }
            DeliveryVerdict::Lost => {
                self.deliveries.remove(index);
            }
            DeliveryVerdict::Overdue => {
                self.deliveries[index].is_overdue = true;
                for (id, range) in &self.deliveries[index].ranges {
                    raise(&mut self.uncovered, *id, range.end);
                }
            }
        }
        if verdict != DeliveryVerdict::Lost {
            self.numbers.record_response(true);
        }
        self.deliveries_changed(CheckpointDue::Soon);
    }

    /// Advances over a delivery, and returns whether it is now the last confirmed one.
    fn confirm(&mut self, token: DeliveryId) -> bool {
        if let Some(index) = self.deliveries.iter().position(|it| it.id == token) {
            let mut alternatives = std::mem::take(&mut self.deliveries);
            let confirmed = alternatives.swap_remove(index);
            alternatives.retain(|delivery| self.commits_manually && !delivery.needs_verdict);
            if !alternatives.is_empty() {
                self.discarded = alternatives.iter().map(|delivery| delivery.id).collect();
            }
            self.token_ranges.clear();
            if self.commits_manually && !confirmed.is_trimmed {
                self.token_ranges.clone_from(&confirmed.ranges);
            }
            for (id, range) in confirmed.ranges {
                match self
                    .positions
                    .get_mut(&id)
                    .filter(|it| it.received >= Some(range.first))
                {
                    Some(position) => {
                        position.has_uncommitted_records |= position.received < Some(range.end);
                        position.received = position.received.max(Some(range.end));
                    }
                    None => raise(&mut self.uncovered, id, range.end),
                }
            }
            self.token = token;
        }
        self.token == token
    }

    fn abandon_deliveries(&mut self, is_selected: impl Fn(&Delivery) -> bool) {
        let abandoned: Vec<_> = self
            .deliveries
            .extract_if(.., |it| is_selected(it))
            .collect();
        for delivery in abandoned {
            // A client knows that a stream's uncommitted records come again.
            if !delivery.is_overdue && !self.is_streaming() {
                for (id, range) in delivery.ranges {
                    raise(&mut self.uncovered, id, range.end);
                }
            }
            self.deliveries_changed(CheckpointDue::Soon);
        }
    }

    fn acknowledge(&mut self) {
        for position in self.positions.values_mut() {
            position.is_uncertain = false;
            if position.processed != position.end() {
                position.processed = position.end();
                self.due = self.due.max(CheckpointDue::Eventually);
            }
        }
    }

    /// Returns to the uncommitted records for a client that has received nothing. With manual commits,
    /// the polls and event ids of its earlier process do not show that those records were processed.
    pub fn restart(&mut self) {
        if !self.commits_manually {
            return;
        }
        for (id, position) in &mut self.positions {
            if position.restart_at.is_none() || position.restart_at >= position.end() {
                continue;
            }
            // The request may be a delayed copy, and its client then still expects to commit these records.
            if let Some(end) = position.end().filter(|_| position.has_uncommitted_records) {
                raise(&mut self.uncovered, *id, end);
            }
            position.processed = position.restart_at;
            position.received = position.restart_at;
            self.due = CheckpointDue::Now;
        }
    }

    /// Returns to the records that the client has not acknowledged.
    pub fn rewind(&mut self) {
        let mut has_changed = false;
        for (id, position) in &mut self.positions {
            has_changed |= std::mem::take(&mut position.is_uncertain)
                || position.received != position.processed;
            // The client cannot see the rewind after a failover, and still expects to commit these records.
            if let Some(end) = position
                .uncommitted_end()
                .filter(|end| self.reader.is_none() && Some(*end) > position.processed)
            {
                raise(&mut self.uncovered, *id, end);
            }
            position.received = position.processed;
        }
        if has_changed {
            self.deliveries_changed(CheckpointDue::Now);
        }
    }

    /// Moves the position in an assigned partition. Earlier deliveries no longer affect it.
    pub fn seek(&mut self, id: TopicIdPartition, offset: Offset) {
        self.history.invalidate(|sent| *sent == id);
        if let Some(position) = self.positions.get_mut(&id) {
            (position.received, position.processed) = (Some(offset), Some(offset));
            position.restart_at = Some(offset);
            position.is_uncertain = false;
            for delivery in &mut self.deliveries {
                if let Some(range) = delivery.ranges.remove(&id) {
                    delivery.is_trimmed = true;
                    position.has_uncommitted_records |= range.first < offset;
                }
            }
            self.due = CheckpointDue::Now;
        }
    }

    /// Leaves the records after the `ends` of truncated logs, and returns whether any position has moved.
    pub fn leave_truncated(&mut self, ends: &BTreeMap<TopicIdPartition, Offset>) -> bool {
        let passed = self.positions.iter().filter_map(|(id, position)| {
            let end = *ends.get(id).filter(|end| position.received > Some(**end))?;
            Some((
                *id,
                position
                    .processed
                    .map_or(end, |processed| processed.min(end)),
            ))
        });
        let passed: Vec<_> = passed.collect();
        passed
            .iter()
            .for_each(|(id, offset)| self.seek(*id, *offset));
        !passed.is_empty()
    }

    /// Sets a position that `auto.offset.reset` has resolved, and returns whether it was still unknown.
    pub fn resolve_start(&mut self, id: TopicIdPartition, offset: Offset) -> bool {
        let Some(position) = self
            .positions
            .get_mut(&id)
            .filter(|it| it.received.is_none())
        else {
            return false;
        };
        (position.received, position.processed) = (Some(offset), Some(offset));
        position.restart_at = Some(offset);
        self.due = CheckpointDue::Now;
        true
    }

    /// Clears a position that the log no longer contains, so that `auto.offset.reset` applies again.
    pub fn reset(&mut self, id: TopicIdPartition, start: Offset) {
        if self
            .read_bounds()
            .any(|it| (it.0, it.1) == (id, Some(start)))
            && let Some(position) = self.positions.get_mut(&id)
        {
            position.received = None;
            self.history.invalidate(|sent| *sent == id);
        }
    }

    /// Takes away a partition without the client's knowledge.
    pub fn revoke(&mut self, id: TopicIdPartition) {
        self.history.invalidate(|sent| *sent == id);
        if let Some(end) = self
            .positions
            .remove(&id)
            .and_then(|it| it.uncommitted_end())
        {
            raise(&mut self.uncovered, id, end);
        }
        // An older checkpoint would restore a stale position if the partition came back.
        self.due = CheckpointDue::Now;
    }

    /// Forgets all other partitions, which the client has given up or which no longer exist.
    pub fn retain(&mut self, is_kept: impl Fn(&TopicIdPartition) -> bool) {
        self.positions.retain(|id, _| is_kept(id));
        self.uncovered.retain(|id, _| is_kept(id));
        self.history.invalidate(|id| !is_kept(id));
        for delivery in &mut self.deliveries {
            delivery.is_trimmed |= !delivery.ranges.keys().all(&is_kept);
            delivery.ranges.retain(|id, _| is_kept(id));
        }
        (self.restored, self.due) = (None, CheckpointDue::Now);
    }

    /// Forgets the partitions of deleted topics.
    pub fn retain_existing(&mut self, exists: impl Fn(&TopicIdPartition) -> bool) {
        let is_affected = self
            .partitions()
            .any(|id| !exists(&id) && self.is_processing(id));
        self.has_lost_topic |= is_affected;
        // The stream would go on with a new topic of that name, while its client still commits the old one's offsets.
        if is_affected && self.commits_manually && self.is_streaming() {
            self.end_poll();
        }
        self.retain(exists);
    }

    /// Returns whether the client may commit `offset`. A commit names its topic, so after a deletion, an offset
    /// that the consumer has not reached may belong to an earlier topic of that name.
    pub fn may_commit(&self, id: TopicIdPartition, offset: Offset) -> bool {
        let unconfirmed = self
            .deliveries
            .iter()
            .filter_map(|delivery| delivery.ranges.get(&id));
        let sent = unconfirmed.map(|range| range.end).max();
        let received = self.positions.get(&id).and_then(Position::end);
        !self.has_lost_topic || Some(offset) <= sent.max(received)
    }

    /// Makes the next automatic commit repeat the offsets that the group no longer has.
    pub fn forget_commits(&mut self, is_gone: impl Fn(&TopicIdPartition) -> bool) {
        for (_, position) in self.positions.iter_mut().filter(|(id, _)| is_gone(id)) {
            position.committed = None;
        }
    }

    /// Returns the partitions in which nothing has happened since the last commit, with their offsets.
    pub fn idle_partitions(&self) -> impl Iterator<Item = (TopicIdPartition, Offset)> {
        let idle = self
            .positions
            .iter()
            .filter(|(_, position)| position.is_at_commit());
        idle.filter_map(|(id, position)| Some((*id, position.committed?)))
    }

    /// Returns the offsets for an automatic commit.
    pub fn uncommitted_processed(&self) -> OffsetsByPartition {
        let changed = self
            .positions
            .iter()
            .filter(|(_, it)| it.processed != it.committed);
        changed
            .filter_map(|(id, it)| Some((*id, it.processed?)))
            .collect()
    }

    /// Returns the offsets for a commit of everything that the client has received. The caller waits for
    /// [`Self::pending_verdict`] before, and calls [`Self::record_commit`] and [`Self::finish_commit`] after.
    ///
    /// # Errors
    /// The received records are unknown.
    pub fn begin_commit(
        &mut self,
        token: Option<DeliveryId>,
    ) -> Result<OffsetsByPartition, UnknownDeliveries> {
        (self.commits_manually, self.due) = (true, CheckpointDue::Now);
        match token {
            Some(token) if !self.confirm(token) => Err(UnknownDeliveries::UnknownToken),
            None if self.deliveries.iter().any(|it| !it.needs_verdict) => {
                Err(UnknownDeliveries::MissingToken)
            }
            _ if self.positions.values().any(|it| it.is_uncertain) => {
                Err(UnknownDeliveries::NotStored)
            }
            _ => Ok(self
                .positions
                .iter()
                .filter_map(|(id, it)| Some((*id, it.end()?)))
                .collect()),
        }
    }

    /// Records that the group accepted an offset. As in Kafka, that is not a seek, but it proves that the
    /// client has the records of a delivery up to there.
    pub fn record_commit(&mut self, id: TopicIdPartition, offset: Offset) {
        let Some(position) = self.positions.get_mut(&id) else {
            return;
        };
        let markers = position
            .skipped
            .filter(|skipped| (skipped.first..skipped.end).contains(&offset));
        let finished = markers.map_or(offset, |skipped| skipped.end);
        let received = position.received.get_or_insert(offset);
        let mut ranges = self.deliveries.iter().filter_map(|it| it.ranges.get(&id));
        if ranges.any(|it| it.first <= *received && offset <= it.end) {
            *received = finished.max(*received);
        }
        position.has_uncommitted_records = finished < *received;
        position.committed = Some(offset);
        position.processed = Some(finished);
        position.restart_at = Some(finished);
        self.due = CheckpointDue::Now;
    }

    /// Returns a partition in which the client may have records that the group has not committed. Only one
    /// commit is told, but all attempts with its `id` are, because a response can be lost.
    pub fn finish_commit(
        &mut self,
        id: Option<u64>,
        is_covered: impl Fn(TopicIdPartition, Offset) -> bool,
    ) -> Option<TopicIdPartition> {
        let mut uncovered = self.uncovered.clone().into_iter();
        // If a later token exists, this may be a delayed copy of a commit, whose error nobody reads.
        if self.deliveries.iter().all(|it| it.needs_verdict) {
            self.uncovered.clear();
        }
        let partition = uncovered
            .find(|(partition, end)| !is_covered(*partition, *end))
            .map(|it| it.0);
        let partition = partition.or(self.reported.filter(|it| Some(it.0) == id).map(|it| it.1))?;
        (self.reported, self.due) = (id.map(|id| (id, partition)), CheckpointDue::Now);
        Some(partition)
    }
}

pub(super) fn raise(offsets: &mut OffsetsByPartition, id: TopicIdPartition, end: Offset) {
    let known = offsets.entry(id).or_insert(end);
    *known = end.max(*known);
}
