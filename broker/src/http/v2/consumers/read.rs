//! [`Reading`]: gathers a consumer's next records from the leaders of its partitions.
//!
//! First everything that is there is taken, partition after partition; when that is nothing, all
//! partitions are waited for together. The consumer moves on over what is given out and nothing else.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::stream::{self, FuturesUnordered};
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::time::Instant;
use trimaran_api::ApiError;
use trimaran_api::replica::Isolation;
use trimaran_data_plane::byte_budget::ByteShare;
use trimaran_types::limits::READ_BYTES_MAX;
use trimaran_types::{KafkaError, Offset, TopicIdPartition};

use super::starts;
use crate::groups::{
    ConsumerName, CoordinationError, CoordinatorHandle, Moved, ReadPlan, ReadPosition, ReaderId,
};
use crate::http::Service;
use crate::http::answer_body::reserve_answer;
use crate::http::app::App;
use crate::http::content_type::EmbeddedFormat;
use crate::http::coordinated::GroupRefusal;
use crate::http::v2::records::{Bounds, Page, Reader, join};

/// Partitions that are read at a time while there may be records in each.
const AT_ONCE: usize = 8;
/// What is read of a partition at least.
const PARTITION_BYTES_MIN: usize = 256 * 1024;
/// Pause before partitions that cannot be read now are tried again.
const PAUSE: Duration = Duration::from_millis(100);
/// How long a partition that does not respond, for example on a hung disk, may delay the records of the others.
const STALL_TIMEOUT: Duration = Duration::from_millis(500);
/// How long after its deadline a request that has no records yet still waits for such a partition.
const DEADLINE_GRACE: Duration = Duration::from_secs(5);

/// One request for records.
pub(super) struct Reading<'a> {
    pub(super) app: &'a App,
    pub(super) service: &'a Service,
    pub(super) coordinator: &'a CoordinatorHandle,
    pub(super) name: ConsumerName,
    pub(super) reader: ReaderId,
    pub(super) format: EmbeddedFormat,
    /// Whether its client wants them in v1's form.
    pub(super) is_v1: bool,
    /// Which records of transactions it wants.
    pub(super) isolation: Isolation,
    /// Soft bound of the answer.
    pub(super) bytes_max: usize,
    /// What is waited for until the deadline.
    pub(super) bytes_min: u64,
    pub(super) deadline: Instant,
}

/// What was read so far.
#[derive(Default)]
struct Gathered {
    /// Arrays, each of one partition, in the order in which they were read.
    pages: Vec<(TopicIdPartition, Vec<u8>)>,
    moved: BTreeMap<TopicIdPartition, Moved>,
    bytes: usize,
    /// Why a partition gives nothing, where asking again does not help.
    refusal: Option<ApiError>,
}

/// A partition that was read.
type Answered = (TopicIdPartition, Offset, Result<Page, ApiError>);

impl Reading<'_> {
    /// An array of records, with its share of the memory for answers; empty when none came in time.
    pub(super) async fn next_records(
        &self,
        mut plan: ReadPlan,
    ) -> Result<(Vec<u8>, ByteShare), GroupRefusal> {
        let turn = std::sync::Arc::clone(&plan.turn);
        let free = turn.try_lock();
        let is_first = free.is_ok();
        let _turn = match free {
            Ok(turn) => turn,
            Err(_) => match tokio::time::timeout_at(self.deadline, turn.lock()).await {
                Ok(turn) => turn,
                Err(_) => return Ok((b"[]".to_vec(), self.app.answer_budget.share())),
            },
        };
        if !is_first {
            // The request that held the turn may have moved the positions.
            plan = self.plan().await?;
        }
        loop {
            if plan
                .positions
                .iter()
                .any(|position| position.next.is_none())
            {
                starts::find(self.service, self.coordinator, &self.name).await?;
                plan = self.plan().await?;
            }
            let gathered = self.gather(&mut plan).await;
            let is_late = Instant::now() >= self.deadline;
            let refusal = gathered.refusal.clone();
            let (json, share) = self.give_out(gathered).await?;
            if json.len() > b"[]".len() {
                return Ok((json, share));
            }
            if is_late && refusal.is_none() {
                let name = self.name.clone();
                let seen = self
                    .coordinator
                    .call(move |shard| shard.is_waited_for(&name));
                seen.await?;
                return Ok((json, share));
            }
            if let Some(refusal) = refusal {
                self.recover(refusal).await?;
            }
            plan = self.plan().await?;
        }
    }

    /// What it may read next.
    pub(super) async fn plan(&self) -> Result<ReadPlan, GroupRefusal> {
        let (name, reader) = (self.name.clone(), self.reader.clone());
        Ok(self
            .coordinator
            .call(move |shard| shard.plan_on(&name, &reader))
            .await?)
    }

    /// Reads until there is enough, there is no time left, or another plan is due.
    async fn gather(&self, plan: &mut ReadPlan) -> Gathered {
        let mut gathered = Gathered::default();
        let image = self.service.image();
        // One without a leader would only be waited for, and the others with it.
        let has_leader = |position: &&ReadPosition| {
            image
                .partition(position.id)
                .is_some_and(|state| state.leader.is_some())
        };
        let readable = plan.positions.iter().filter(has_leader);
        let mut positions: Vec<(ReadPosition, Offset)> = readable
            .filter_map(|position| Some((position.clone(), position.next?)))
            .collect();
        // Each partition comes first now and then.
        let first = rand::random_range(0..positions.len().max(1));
        positions.rotate_left(first);
        self.take_present(&positions, &mut gathered).await;
        while !gathered.is_enough(self) && Instant::now() < self.deadline {
            for (position, next) in &mut positions {
                if let Some(moved) = gathered.moved.get(&position.id) {
                    *next = moved.next;
                }
            }
            let changed = plan.changes.changed();
            tokio::select! {
                () = self.take_next(&positions, &mut gathered) => {}
                _ = changed => break,
            }
        }
        gathered
    }

    /// Takes the records that are already there, until there are enough or the remaining reads stall.
    async fn take_present(&self, positions: &[(ReadPosition, Offset)], gathered: &mut Gathered) {
        let reads = self.pages(positions, Duration::ZERO);
        let mut reads = stream::iter(reads).buffer_unordered(AT_ONCE);
        loop {
            // Until the deadline, `take_next` takes over stalled reads. After it, this is their only chance.
            let mut give_up_at = Instant::now() + STALL_TIMEOUT;
            if gathered.bytes == 0 && give_up_at >= self.deadline {
                give_up_at = give_up_at.max(self.deadline + DEADLINE_GRACE);
            }
            let Ok(Some(answered)) = tokio::time::timeout_at(give_up_at, reads.next()).await else {
                return;
            };
            gathered.take(answered, self.bytes_max);
            if gathered.bytes >= self.bytes_max {
                return;
            }
        }
    }

    /// Waits for the next record of any partition, and takes what has come together with it.
    async fn take_next(&self, positions: &[(ReadPosition, Offset)], gathered: &mut Gathered) {
        let wait = self.deadline.saturating_duration_since(Instant::now());
        let mut reads: FuturesUnordered<_> = self.pages(positions, wait).into_iter().collect();
        let before = gathered.moved.clone();
        let give_up_at = self.deadline + DEADLINE_GRACE;
        while let Ok(Some(answered)) = tokio::time::timeout_at(give_up_at, reads.next()).await {
            gathered.take(answered, self.bytes_max);
            if gathered.moved != before {
                break;
            }
        }
        while let Some(Some(answered)) = reads.next().now_or_never() {
            gathered.take(answered, self.bytes_max);
        }
        if gathered.moved == before {
            // Nothing to read, or nobody to read from: not asked again at once.
            tokio::time::sleep_until(self.deadline.min(Instant::now() + PAUSE)).await;
        }
    }

    /// One read for each partition, not begun yet.
    fn pages(
        &self,
        positions: &[(ReadPosition, Offset)],
        wait: Duration,
    ) -> Vec<impl Future<Output = Answered>> {
        let read = |(position, next): &(ReadPosition, Offset)| {
            self.page(position.clone(), *next, positions.len(), wait)
        };
        positions.iter().map(read).collect()
    }

    async fn page(
        &self,
        position: ReadPosition,
        from: Offset,
        shared_by: usize,
        wait: Duration,
    ) -> Answered {
        let mut reader = Reader::of(
            self.app,
            self.service,
            position.topic,
            position.id,
            self.format,
        )
        .with_isolation(self.isolation);
        reader.is_v1 = self.is_v1;
        let share = self.bytes_max / shared_by.clamp(1, AT_ONCE);
        let bounds = Bounds {
            read_bytes_max: share.clamp(PARTITION_BYTES_MIN, READ_BYTES_MAX),
            bytes_max: self.bytes_max,
            records_max: usize::MAX,
            wait,
        };
        (position.id, from, reader.page(from, &bounds).await)
    }

    /// Moves the consumer on, and gives out what it may have.
    ///
    /// # Errors
    /// Also when there is no room for the answer. The consumer stays where it is then: it comes again, and that says
    /// that it has dealt with all it was given.
    async fn give_out(&self, gathered: Gathered) -> Result<(Vec<u8>, ByteShare), GroupRefusal> {
        let mut json = b"[]".to_vec();
        let bytes = gathered.pages.iter().map(|(_, page)| page.len()).sum();
        let share = reserve_answer(&self.app.answer_budget, bytes)?;
        if gathered.moved.is_empty() {
            return Ok((json, share));
        }
        let moved: Vec<Moved> = gathered.moved.into_values().collect();
        let ids: Vec<_> = moved.iter().map(|moved| moved.id).collect();
        let may: BTreeMap<_, _> = ids.into_iter().zip(self.advance(moved).await?).collect();
        for (id, page) in gathered.pages {
            if may.get(&id) == Some(&true) {
                join(&mut json, &page);
            }
        }
        Ok((json, share))
    }

    /// Advances the positions. After a timeout the coordinator may still do so, although the client receives an
    /// error instead of the records, so the read is then undone.
    async fn advance(&self, moved: Vec<Moved>) -> Result<Vec<bool>, CoordinationError> {
        let (name, reader) = (self.name.clone(), self.reader.clone());
        let advanced = self
            .coordinator
            .call_while_wanted(move |shard| shard.advance(&name, &reader, &moved))
            .await;
        if matches!(advanced, Err(CoordinationError::Slow { .. })) {
            let (name, reader) = (self.name.clone(), self.reader.clone());
            let abandoned = self
                .coordinator
                .call(move |shard| shard.abandon_read(&name, &reader));
            // A queued job runs before the client's next request, even if this call times out as well.
            let _ = abandoned.await;
        }
        advanced
    }

    /// Begins anew in a partition whose log has no such offset any more; everything else is for the
    /// client to know.
    async fn recover(&self, refusal: ApiError) -> Result<(), GroupRefusal> {
        if refusal.body.kafka_error != Some(KafkaError::OffsetOutOfRange) {
            return Err(refusal.into());
        }
        let name = self.name.clone();
        let plan = self.plan().await?;
        let positions = plan
            .positions
            .into_iter()
            .filter_map(|position| Some((position.id, position.next?)));
        for (id, next) in positions {
            let bounds = self.service.router().offsets(id, None).await?;
            if next < bounds.log_start || next > bounds.high_watermark {
                tracing::info!(partition = %id, offset = %next, "a consumer's offset is not in the log");
                let name = name.clone();
                let lost = self
                    .coordinator
                    .call(move |shard| shard.reset_out_of_range_position(&name, id, next));
                lost.await?;
            }
        }
        Ok(())
    }
}

impl Gathered {
    fn is_enough(&self, reading: &Reading<'_>) -> bool {
        let bytes = u64::try_from(self.bytes).unwrap_or(u64::MAX);
        self.refusal.is_some() || bytes >= reading.bytes_min || self.bytes >= reading.bytes_max
    }

    /// Keeps what was read of a partition, unless the answer becomes too large by it.
    fn take(&mut self, (id, from, page): Answered, bytes_max: usize) {
        let page = match page {
            Ok(page) => page,
            Err(refusal) if refusal.body.retriable => {
                tracing::debug!(partition = %id, %refusal, "a consumer's partition cannot be read now");
                return;
            }
            Err(refusal) => {
                self.refusal.get_or_insert(refusal);
                return;
            }
        };
        if page.count == 0 {
            // Markers, and what compaction leaves of batches, have nothing to show.
            if let Some(end) = page.end.filter(|end| *end > from) {
                self.go_on(id, from, end);
            }
            return;
        }
        if self.bytes > 0 && self.bytes + page.json.len() > bytes_max {
            return;
        }
        self.bytes += page.json.len();
        self.go_on(id, from, page.next);
        self.pages.push((id, page.json));
    }

    fn go_on(&mut self, id: TopicIdPartition, from: Offset, next: Offset) {
        let moved = self.moved.entry(id).or_insert(Moved { id, from, next });
        moved.next = next;
    }
}
