//! [`Reader`]: runs every form of `trimaran consume`.
//!
//! It starts the requests that its state calls for, and applies each result. A failure that may end by itself is
//! retried. Without `--follow` or `--count`, it succeeds only when each partition has reached an end offset that its
//! leader has reported.

mod group_polls;
mod topic_changes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::time::{Instant, sleep, timeout};
use trimaran_api::controller::TopicStatus;
use trimaran_api::rest::search::SearchRange;
use trimaran_api::rest::{OffsetsOfEpochV2, TopicV2};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, PartitionIndex, TopicId};

use super::group::{self, Membership};
use super::outage::{Outage, RETRY_PAUSE, is_unknown_topic};
use super::positions::{Gap, Position};
use super::requests::{self, Limitation, Page, Resolved, Start, no_progress, offset_out_of_range};
use super::search::{self, SearchReport};
use super::sink::Sink;
use super::{CONCURRENT_OFFSET_REQUESTS, ConsumeArguments, StartPosition, reject_time_as_offset};
use crate::connection::Connection;
use crate::dev::Signals;
use crate::failure::{Failure, Result};
use crate::group_member::GroupMember;
use crate::output::{OutputFormat, Printer, notice};
use crate::partition_reader::{ReadRecord, offsets, offsets_of_epoch};

/// The default of `--timeout-s` without `--follow`.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long one poll waits for a record with `--follow`.
const POLL_WAIT: Duration = Duration::from_secs(10);
/// Each polled partition holds a connection, so more partitions are followed with searches.
const POLLED_PARTITIONS_MAX: usize = 256;
/// The pause after a search that has found no new offsets.
const SEARCH_PAUSE: Duration = Duration::from_millis(250);
/// The interval at which the topic is described, and what each of its partitions adds to it.
const WATCH_INTERVAL: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(2));

/// Why a position is compared with its partition's log.
#[derive(Debug, Clone, Copy)]
enum Doubt {
    /// The leader has rejected the offset.
    Rejected,
    /// A page began elsewhere, or came from this new leader.
    Page(Option<LeaderEpoch>),
}

/// The result of a request.
enum Event<'a> {
    Resolved(PartitionIndex, Start, Result<Resolved>),
    Polled(PartitionIndex, Result<Page>),
    Searched(Vec<PartitionIndex>, Result<Page>),
    Checked(PartitionIndex, Doubt, Result<OffsetsOfEpochV2>),
    Described(Result<TopicStatus>),
    GroupPolled(GroupMember<'a>, Result<Vec<ReadRecord>>),
}

/// Prints the records that `arguments` select.
pub(super) async fn run(
    connection: &Connection,
    arguments: &ConsumeArguments,
    sink: Sink<'_>,
) -> Result {
    let partitions = initial_partitions(connection, arguments).await?;
    if let Some(group) = &arguments.group {
        group::check_offsets(connection, arguments, group).await?;
    }
    let mut reader = Reader::new(connection, arguments, sink, &partitions);
    let mut signals = reader
        .group
        .as_ref()
        .map(|_| Signals::install())
        .transpose()?;
    let interrupt = async {
        match &mut signals {
            Some(signals) => signals.next().await,
            None if arguments.filters.is_empty() => std::future::pending().await,
            None => drop(tokio::signal::ctrl_c().await),
        }
    };
    let result = tokio::select! {
        result = reader.read() => result,
        () = interrupt => Err(Failure::interrupted("interrupted")),
    };
    reader.close().await;
    result
}

/// Returns the partitions to read. It fails at once if the server, the topic or the partition is wrong.
async fn initial_partitions(
    connection: &Connection,
    arguments: &ConsumeArguments,
) -> Result<Vec<PartitionIndex>> {
    let topic = match connection
        .get::<TopicV2>(&format!("topics/{}", arguments.topic), &[])
        .await
    {
        // A subscription waits for its topic.
        Err(failure)
            if arguments.group.is_some() && arguments.follow && is_unknown_topic(&failure) =>
        {
            return Ok(Vec::new());
        }
        result => result?,
    };
    let all: Vec<_> = topic
        .partitions
        .iter()
        .map(|entry| entry.partition)
        .collect();
    let Some(partition) = arguments.partition.map(PartitionIndex) else {
        return Ok(all);
    };
    if !all.contains(&partition) {
        offsets(
            connection,
            &arguments.topic,
            partition,
            arguments.isolation.into(),
        )
        .await?;
    }
    Ok(vec![partition])
}

/// Each selected partition is in one of `pending`, `reading` and `finished`. With a group, only assigned partitions are.
struct Reader<'a> {
    connection: &'a Connection,
    arguments: &'a ConsumeArguments,
    sink: Sink<'a>,
    group: Option<Membership<'a>>,
    report: Option<SearchReport>,
    outage: Outage<'a>,
    requests: FuturesUnordered<LocalBoxFuture<'a, Event<'a>>>,
    /// The partitions whose offsets are unknown.
    pending: BTreeMap<PartitionIndex, Start>,
    reading: BTreeMap<PartitionIndex, Position>,
    finished: BTreeMap<PartitionIndex, Position>,
    /// The partitions with a request for offsets, and those with any other.
    resolving: BTreeSet<PartitionIndex>,
    busy: BTreeSet<PartitionIndex>,
    /// The partitions that a leader has served, so that a long poll would reveal its successor.
    served: BTreeSet<PartitionIndex>,
    /// The partitions that end before `--from`, and the error for the first.
    too_short: BTreeSet<PartitionIndex>,
    start_error: Option<Failure>,
    reported: BTreeSet<Limitation>,
    /// The offset of the last printed record of each partition.
    printed: BTreeMap<PartitionIndex, Offset>,
    /// Whether a search or the group's poll is running.
    has_shared_request: bool,
    is_search_idle: bool,
    partition_count: usize,
    topic_id: Option<TopicId>,
    started_at: Instant,
}

impl<'a> Reader<'a> {
    fn new(
        connection: &'a Connection,
        arguments: &'a ConsumeArguments,
        sink: Sink<'a>,
        partitions: &[PartitionIndex],
    ) -> Self {
        let group = arguments
            .group
            .as_deref()
            .map(|group| Membership::new(connection, arguments, group, partitions.len()));
        let selected = partitions.iter().filter(|_| group.is_none());
        let timeout = arguments.timeout_s.map(Duration::from_secs);
        Self {
            connection,
            arguments,
            sink,
            pending: selected
                .map(|partition| (*partition, arguments.start().into()))
                .collect(),
            group,
            report: (!arguments.filters.is_empty()).then(SearchReport::new),
            outage: Outage::new(
                &arguments.topic,
                timeout.or((!arguments.follow).then_some(OUTAGE_TIMEOUT)),
            ),
            requests: FuturesUnordered::new(),
            reading: BTreeMap::new(),
            finished: BTreeMap::new(),
            resolving: BTreeSet::new(),
            busy: BTreeSet::new(),
            served: BTreeSet::new(),
            too_short: BTreeSet::new(),
            start_error: None,
            reported: BTreeSet::new(),
            printed: BTreeMap::new(),
            has_shared_request: false,
            is_search_idle: false,
            partition_count: partitions.len(),
            topic_id: None,
            started_at: Instant::now(),
        }
    }

    async fn read(&mut self) -> Result {
        if self.group.is_some() {
            self.confirm_topic().await?;
        }
        self.watch_topic(Duration::ZERO);
        loop {
            self.serve_group().await?;
            if self.is_done() && !self.awaits_other_members().await {
                return self.conclude().await;
            }
            self.outage.check()?;
            self.start_resolving();
            if self.uses_search() {
                self.start_search();
            } else if self.group.is_none() {
                self.start_polls();
            }
            match timeout(RETRY_PAUSE, self.requests.next()).await {
                Ok(Some(event)) => self.apply(event).await?,
                Ok(None) => sleep(RETRY_PAUSE).await,
                Err(_) => {}
            }
        }
    }

    fn is_done(&self) -> bool {
        if self.group.as_ref().is_some_and(Membership::has_uncommitted) {
            return false;
        }
        let is_unassigned = self
            .group
            .as_ref()
            .is_some_and(|group| group.assigned.is_empty());
        let is_at_end = self.pending.is_empty() && self.reading.is_empty() && !is_unassigned;
        self.sink.remaining() == 0 || (is_at_end && !self.arguments.follow)
    }

    async fn conclude(&mut self) -> Result {
        if let Some(group) = &self.group {
            let others = self.partition_count.saturating_sub(group.assigned.len());
            if others > 0 && self.sink.remaining() > 0 {
                notice(&format!(
                    "other members of the group have {others} of the {} partitions",
                    self.partition_count
                ));
            }
            if group.has_passed_offsets() {
                self.sink.note_possible_transaction();
            }
            group.require_committed()?;
        }
        // An export that stops early may not have reached the marker of its last transaction.
        let stops_early = self.sink.remaining() == 0 || self.arguments.end().is_some();
        if stops_early
            && self.arguments.is_uncommitted_export()
            && !requests::are_committed(self.connection, &self.arguments.topic, &self.printed).await
        {
            self.sink.note_possible_transaction();
        }
        // The output may have been blocked for long enough to replace the topic.
        if !self.arguments.follow && self.started_at.elapsed() > WATCH_INTERVAL.0 {
            self.check_topic().await?;
        }
        Ok(())
    }

    async fn close(mut self) {
        self.requests.clear();
        if let Some(report) = self.report {
            self.reading.append(&mut self.finished);
            report.finish(&self.reading);
        }
        if let Some(group) = self.group {
            group.leave().await;
        }
    }

    async fn apply(&mut self, event: Event<'a>) -> Result {
        match event {
            Event::Resolved(partition, start, result) => {
                self.resolving.remove(&partition);
                match result {
                    _ if self.pending.get(&partition) != Some(&start) => Ok(()),
                    Ok(resolved) => self.begin(partition, &resolved),
                    Err(failure) => self.outage.add(Some(partition), failure),
                }
            }
            Event::Polled(partition, result) => self.apply_read(&[partition], result).await,
            Event::Searched(partitions, result) => {
                self.has_shared_request = false;
                self.apply_read(&partitions, result).await
            }
            Event::Checked(partition, doubt, result) => {
                self.busy.remove(&partition);
                match result {
                    Ok(log) => self.apply_check(partition, doubt, &log).await,
                    Err(failure) => self.outage.add(Some(partition), failure),
                }
            }
            Event::Described(result) => {
                let partitions = u32::try_from(self.partition_count).unwrap_or(u32::MAX);
                self.watch_topic(WATCH_INTERVAL.0 + WATCH_INTERVAL.1 * partitions);
                // Only the controllers describe a topic, and reading works without them.
                result.map_or(Ok(()), |topic| self.follow_topic(&topic).map(drop))
            }
            Event::GroupPolled(member, result) => self.apply_group_poll(member, result).await,
        }
    }

    fn uses_search(&self) -> bool {
        let is_wide = self.arguments.follow && self.partition_count > POLLED_PARTITIONS_MAX;
        self.group.is_none() && (self.report.is_some() || is_wide)
    }

    /// Returns whether partitions are printed one after another, so that only the next few need their offsets.
    fn is_sequential(&self) -> bool {
        !self.arguments.follow && self.group.is_none() && self.report.is_none()
    }

    /// Returns those of `partitions` that may get a request now. Those that have been failing come last.
    fn available<'b>(
        &'b self,
        partitions: impl Iterator<Item = &'b PartitionIndex> + Clone + 'b,
    ) -> impl Iterator<Item = PartitionIndex> + 'b {
        let is_failing = |partition: &&PartitionIndex| self.outage.is_failing(Some(**partition));
        let working = partitions
            .clone()
            .filter(move |partition| !is_failing(partition));
        working
            .chain(partitions.filter(is_failing))
            .copied()
            .filter(|partition| {
                !self.busy.contains(partition)
                    && !self.resolving.contains(partition)
                    && !self.outage.is_paused(Some(*partition))
            })
    }

    /// Returns the first partition whose offsets should arrive soon.
    fn first_awaited(&self) -> Option<PartitionIndex> {
        self.pending
            .keys()
            .copied()
            .find(|partition| !self.outage.is_failing(Some(*partition)))
    }

    fn start_resolving(&mut self) {
        let is_working = |partition: &&PartitionIndex| !self.outage.is_failing(Some(**partition));
        let waiting = if self.is_sequential() {
            self.reading.keys().filter(is_working).count()
        } else {
            0
        };
        // The partition that is printed next needs a request even if many later ones have their offsets.
        let count = CONCURRENT_OFFSET_REQUESTS
            .saturating_sub(waiting)
            .max(1)
            .saturating_sub(self.resolving.len());
        for partition in self
            .available(self.pending.keys())
            .take(count)
            .collect::<Vec<_>>()
        {
            let start = self.pending[&partition];
            let request = requests::resolve(self.connection, self.arguments, partition, start);
            self.requests.push(Box::pin(
                request.map(move |result| Event::Resolved(partition, start, result)),
            ));
            self.resolving.insert(partition);
        }
    }

    /// Starts reading a partition whose offsets have arrived.
    fn begin(&mut self, partition: PartitionIndex, resolved: &Resolved) -> Result {
        let (topic, bounds) = (&self.arguments.topic, &resolved.bounds);
        let out_of_range = || offset_out_of_range(topic, partition, resolved.first, bounds);
        if let Some(StartPosition::At(end)) = self.arguments.end() {
            reject_time_as_offset(end, bounds.end_offset)?;
        }
        if resolved.first < bounds.beginning_offset && self.report.is_none() {
            return Err(out_of_range());
        }
        if resolved.first > bounds.end_offset
            && matches!(self.arguments.start(), StartPosition::At(_))
        {
            self.too_short.insert(partition);
            self.start_error.get_or_insert_with(out_of_range);
        }
        for (cause, warning) in resolved.warnings(self.arguments, partition) {
            if self.reported.insert(cause) {
                notice(&format!("warning: {warning}"));
            }
        }
        if let Some(group) = &mut self.group {
            group.check_log_start(partition, bounds.beginning_offset);
        }
        if resolved.open_transaction.is_some() {
            self.sink.note_possible_transaction();
        }
        let first = resolved
            .first
            .min(bounds.end_offset.max(bounds.beginning_offset));
        let end =
            (!self.arguments.follow).then_some(resolved.end.min(bounds.end_offset).max(first));
        self.pending.remove(&partition);
        self.outage.remove(Some(partition));
        self.reading.insert(partition, Position::new(first, end));
        self.settle(partition);
        match self.start_error.take_if(|_| self.pending.is_empty()) {
            // Empty output would look like success.
            Some(failure) if self.too_short.len() == self.partition_count => return Err(failure),
            Some(failure) => notice(&format!(
                "warning: {} of the partitions end before that offset; {}",
                self.too_short.len(),
                failure.message()
            )),
            None => {}
        }
        Ok(())
    }

    /// Moves a partition to `finished` if it has reached its end.
    fn settle(&mut self, partition: PartitionIndex) {
        let Some(position) = self.reading.get_mut(&partition) else {
            return;
        };
        if let Some(group) = &self.group {
            position.next = group.next_offset(partition, position);
        }
        if position.is_finished() {
            self.finished.extend(self.reading.remove_entry(&partition));
            self.outage.remove(Some(partition));
        }
    }

    fn start_polls(&mut self) {
        let available = self.available(self.reading.keys());
        let partitions: Vec<_> = if self.is_sequential() {
            let is_next = |partition: &PartitionIndex| {
                self.first_awaited()
                    .is_none_or(|awaited| *partition < awaited)
            };
            available
                .take(usize::from(self.busy.is_empty()))
                .filter(is_next)
                .collect()
        } else {
            available.collect()
        };
        for partition in partitions {
            let waits = self.arguments.follow
                && self.served.contains(&partition)
                && !self.outage.is_failing(Some(partition));
            let (next, wait) = (
                self.reading[&partition].next,
                if waits { POLL_WAIT } else { Duration::ZERO },
            );
            let request = requests::poll(self.connection, self.arguments, partition, next, wait);
            self.requests.push(Box::pin(
                request.map(move |result| Event::Polled(partition, result)),
            ));
            self.busy.insert(partition);
        }
    }

    fn start_search(&mut self) {
        // A search merges its partitions by time, so it waits for all that respond.
        if self.has_shared_request || self.first_awaited().is_some() {
            return;
        }
        let partitions: Vec<_> = self.available(self.reading.keys()).collect();
        if partitions.is_empty() {
            return;
        }
        let ranges = partitions.iter().map(|partition| {
            let position = &self.reading[partition];
            SearchRange {
                partition: *partition,
                start: Some(position.next),
                end: position.end,
            }
        });
        let request = search::scan(
            self.connection,
            self.arguments,
            ranges.collect(),
            self.sink.remaining(),
        );
        let pause = if self.is_search_idle {
            SEARCH_PAUSE
        } else {
            Duration::ZERO
        };
        self.busy.extend(&partitions);
        self.has_shared_request = true;
        self.requests.push(Box::pin(async move {
            sleep(pause).await;
            Event::Searched(partitions, request.await)
        }));
    }

    async fn apply_read(&mut self, partitions: &[PartitionIndex], result: Result<Page>) -> Result {
        for partition in partitions {
            self.busy.remove(partition);
        }
        let mut page = match (result, partitions) {
            (Ok(page), _) => page,
            (Err(failure), [partition])
                if failure.has_kafka_error(KafkaError::OffsetOutOfRange) =>
            {
                self.start_check(*partition, Doubt::Rejected);
                return Ok(());
            }
            (Err(failure), _) => {
                return partitions
                    .iter()
                    .try_for_each(|partition| self.outage.add(Some(*partition), failure.clone()));
            }
        };
        if page
            .topic_id
            .is_some_and(|id| *self.topic_id.get_or_insert(id) != id)
        {
            return self.discard_page_of_other_topic(partitions).await;
        }
        let advanced = self.advance(&mut page)?;
        // The records of a discarded span are examined again.
        page.examined_records = page.examined_records.min(advanced);
        if let Some(report) = &mut self.report {
            report.add(&page, self.reading.values().chain(self.finished.values()));
        }
        self.is_search_idle = advanced == 0;
        // The markers of transactions leave gaps in the offsets, and so does compaction.
        if advanced > page.examined_records {
            self.sink.note_possible_transaction();
        }
        self.print(page.records).await?;
        if advanced > 0 {
            self.outage.note_progress();
        }
        Ok(())
    }

    /// Moves the positions past a page, and removes the records that must not be printed. Returns the number of offsets passed.
    fn advance(&mut self, page: &mut Page) -> Result<u64> {
        let failed: BTreeSet<_> = page
            .failures
            .iter()
            .map(|(partition, _)| *partition)
            .collect();
        for (partition, failure) in page.failures.drain(..) {
            self.outage.add(Some(partition), failure)?;
        }
        let (mut advanced, mut printable) = (0, BTreeMap::new());
        for (&partition, span) in &page.spans {
            let Some(position) = self.reading.get_mut(&partition) else {
                continue;
            };
            if !position.is_continued_by(span) {
                self.start_check(partition, Doubt::Page(span.leader_epoch));
                continue;
            }
            position.advance(span);
            advanced += span.offsets.end.0.abs_diff(span.offsets.start.0);
            let first = match self.arguments.start() {
                StartPosition::At(offset) if self.too_short.contains(&partition) => offset,
                _ => Offset::ZERO,
            };
            printable.insert(partition, first..position.next);
            self.served.insert(partition);
            if span.offsets.is_empty() && self.is_sequential() {
                self.outage.add(
                    Some(partition),
                    no_progress(&self.arguments.topic, partition, span.offsets.start),
                )?;
            } else if !failed.contains(&partition) {
                self.outage.remove(Some(partition));
            }
            self.settle(partition);
        }
        page.records.retain(|record| {
            printable
                .get(&record.partition)
                .is_some_and(|offsets| offsets.contains(&record.offset))
        });
        Ok(advanced)
    }

    fn start_check(&mut self, partition: PartitionIndex, doubt: Doubt) {
        let epoch = self.reading[&partition].leader_epoch;
        let request = offsets_of_epoch(self.connection, &self.arguments.topic, partition, epoch);
        self.requests.push(Box::pin(
            request.map(move |result| Event::Checked(partition, doubt, result)),
        ));
        self.busy.insert(partition);
    }

    async fn apply_check(
        &mut self,
        partition: PartitionIndex,
        doubt: Doubt,
        log: &OffsetsOfEpochV2,
    ) -> Result {
        let gap = self.reading[&partition].find_gap(log, matches!(doubt, Doubt::Rejected));
        if gap.is_some() && self.check_topic().await? {
            return Ok(());
        }
        let position = self
            .reading
            .get_mut(&partition)
            .expect("a partition with a request is being read");
        match (gap, doubt) {
            (Some(gap), _) => {
                report_gap(self.arguments, partition, position, &gap)?;
                position.pass(gap);
                self.served.remove(&partition);
                self.settle(partition);
            }
            (None, Doubt::Page(epoch)) if epoch > position.leader_epoch => {
                position.leader_epoch = epoch
            }
            (None, _) => self.outage.add(
                Some(partition),
                no_progress(&self.arguments.topic, partition, position.next),
            )?,
        }
        Ok(())
    }

    async fn print(&mut self, mut records: Vec<ReadRecord>) -> Result {
        records.truncate(self.sink.remaining());
        if records.is_empty() {
            return Ok(());
        }
        while let Err(failure) = self.sink.decode(&mut records).await {
            self.outage.add(None, failure)?;
            self.outage.check()?;
            sleep(RETRY_PAUSE).await;
        }
        self.outage.remove(None);
        self.printed.extend(
            records
                .iter()
                .map(|record| (record.partition, record.offset)),
        );
        let output = self.sink.format(&records)?;
        let write = || {
            let mut printer = Printer::to_stdout(OutputFormat::Table);
            printer.raw(&output).and_then(|()| printer.flush())
        };
        match (&mut self.group, &self.report) {
            (Some(group), _) => group.print(&records, output).await,
            (None, Some(report)) => report.bar.suspend(write),
            (None, None) => write(),
        }
    }
}

/// Warns about a gap, or fails if the output would otherwise pass for a complete copy.
fn report_gap(
    arguments: &ConsumeArguments,
    partition: PartitionIndex,
    position: &Position,
    gap: &Gap,
) -> Result {
    let (Gap::Deleted(offsets) | Gap::Truncated(offsets)) = gap;
    let subject = format!(
        "offsets {} to {} of {}-{partition}",
        offsets.start,
        offsets.end.0 - 1,
        arguments.topic
    );
    let is_unread = position.next == position.start && arguments.start() == StartPosition::Earliest;
    let (message, is_tolerated) = match gap {
        Gap::Deleted(_) => (
            format!("{subject} were deleted before they were read"),
            is_unread || !arguments.filters.is_empty(),
        ),
        Gap::Truncated(_) => (
            format!(
                "{subject} were lost in an unclean election, and other records may replace them"
            ),
            false,
        ),
    };
    if !arguments.follow && !is_tolerated {
        let next = format!(
            "trimaran consume {} --partition {partition} --from earliest",
            arguments.topic
        );
        return Err(Failure::failed(message).try_next(next));
    }
    notice(&format!("warning: {message}"));
    Ok(())
}
