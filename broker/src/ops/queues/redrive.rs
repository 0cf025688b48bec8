//! Sends dead letters back to their queue.
//!
//! The group itself leases the records of its dead-letter topic, and accepts each after sending it back.
//! That remembers which letters are done, and lets redrives run concurrently or be interrupted. A letter
//! whose acceptance is lost is sent back again.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;
use trimaran_api::rest::queues::{QueueDescription, RedriveOutcome};
use trimaran_coordinator::{Acknowledgement, Disposition, GroupId, Holder, OffsetRange};
use trimaran_data_plane::partition::batch_bytes_max;
use trimaran_records::Record;
use trimaran_security::acl::Operation;
use trimaran_types::limits::READ_BYTES_MAX;
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicIdPartition, TopicName};

use super::Requeue;
use super::dead_letters::{BatchWriter, HEADER_PREFIX, too_large};
use super::leases::require_read;
use super::reading::{DECODED_BYTES_MAX, LeasedBatches};
use super::receive::Receive;
use crate::ops::{App, OpError, OpResult, Ops, RequestContext};

/// The most dead letters that are leased together.
const LETTERS_PER_STEP: u64 = 500;
/// How long a step waits for dead letters that are known to exist.
const WAIT: Duration = Duration::from_secs(2);
const LEASE_MS: u32 = 60_000;

/// Where a dead letter came from.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Origin {
    topic: TopicName,
    topic_id: Option<String>,
    partition: PartitionIndex,
}

/// The state of one redrive.
struct Redrive<'a> {
    ops: &'a Ops,
    context: &'a RequestContext,
    group: &'a GroupId,
    queue: QueueDescription,
    outcome: RedriveOutcome,
}

impl Ops {
    /// Sends up to `records_max` dead letters back. It needs Read on the group, its dead-letter topic and
    /// the records' topics, and Write on a topic to which it must append copies.
    ///
    /// # Errors
    /// Fails if the group has no dead-letter topic, or a step fails. Earlier steps stay in effect.
    pub(crate) async fn redrive(
        &self,
        context: &RequestContext,
        app: &App,
        group: &GroupId,
        records_max: u32,
    ) -> OpResult<RedriveOutcome> {
        require_read(&self.access(context), group)?;
        let result = Box::pin(self.redrive_letters(context, app, group, records_max)).await;
        let details = json!(result.as_ref().ok());
        self.audit_group_change(context, "redrive_queue", group.as_str(), details, &result);
        result
    }

    async fn redrive_letters(
        &self,
        context: &RequestContext,
        app: &App,
        group: &GroupId,
        records_max: u32,
    ) -> OpResult<RedriveOutcome> {
        let queue = self.measure_queue(context, group).await?;
        let Some(status) = queue.dead_letters.clone() else {
            let message = format!(
                "queue '{group}' has no dead-letter topic; set errors.deadletterqueue.topic.name"
            );
            return Err(OpError::new(KafkaError::InvalidRequest, message));
        };
        self.require_on_topic(context, Operation::Read, status.topic.as_str())?;
        let partitions = self.partitions_of(&status.topic).await?;
        // Records that fail again during the redrive must not prolong it.
        let total = status.awaiting_redrive.ok_or_else(|| {
            let message = format!("a leader of the topic {} did not respond", status.topic);
            OpError::new(KafkaError::LeaderNotAvailable, message)
        })?;
        let mut redrive = Redrive {
            ops: self,
            context,
            group,
            queue,
            outcome: RedriveOutcome::default(),
        };
        let mut done = 0;
        while done < total.min(records_max.into()) && Instant::now() < context.deadline {
            let count = (total.min(records_max.into()) - done).min(LETTERS_PER_STEP);
            let holder = Holder(rand::random());
            let receive = Receive {
                group: group.clone(),
                holder,
                partitions: partitions.clone(),
                records_max: u32::try_from(count).unwrap_or(u32::MAX),
                bytes_max: READ_BYTES_MAX,
                wait: WAIT,
                lease_ms: Some(LEASE_MS),
                starts_at_earliest: true,
                acknowledgements: Vec::new(),
            };
            let received = Box::pin(self.receive_batches(context, app, receive)).await?;
            if received.partitions.is_empty() {
                break;
            }
            done += Box::pin(redrive.step(holder, received.partitions)).await?;
        }
        redrive.outcome.remaining = total.saturating_sub(done);
        Ok(redrive.outcome)
    }
}

impl Redrive<'_> {
    /// Sends back and accepts leased dead letters, and returns the number of their offsets.
    async fn step(&mut self, holder: Holder, mut partitions: Vec<LeasedBatches>) -> OpResult<u64> {
        let decode = move || {
            let mut bytes_left = DECODED_BYTES_MAX;
            let letters = partitions
                .iter_mut()
                .flat_map(|it| it.decode(&mut bytes_left));
            (letters.collect(), partitions)
        };
        let (letters, partitions) = self.ops.codecs().run(usize::MAX, decode).await?;
        let undecoded = partitions
            .iter()
            .map(|it| (it.partition, it.corrections.clone()));
        self.ops
            .send_corrections(self.group, holder, undecoded.collect())
            .await;
        let unsent: Vec<_> = partitions.iter().map(LeasedBatches::all_unsent).collect();
        let result = match partitions.iter().find_map(|it| it.error.clone()) {
            Some(error) => Err(error),
            None => self.send_back(letters).await,
        };
        if let Err(error) = result {
            self.ops.send_corrections(self.group, holder, unsent).await;
            return Err(error);
        }
        let ranges = unsent.iter().flat_map(|(_, ranges)| ranges);
        let count = ranges.map(|(range, _)| range.count()).sum();
        let accepted = unsent
            .into_iter()
            .map(|(partition, ranges)| Acknowledgement {
                partition,
                holder,
                ranges: ranges
                    .into_iter()
                    .map(|(it, _)| (it, Disposition::Accept))
                    .collect(),
                ignores_finished_prefix: true,
            });
        let accepted = accepted.collect();
        self.ops
            .acknowledge(self.context, self.group, accepted)
            .await?;
        Ok(count)
    }

    async fn send_back(&mut self, letters: Vec<Record>) -> OpResult<()> {
        let mut by_origin: BTreeMap<Origin, BTreeMap<Offset, Record>> = BTreeMap::new();
        for letter in letters {
            let is_first = origin_of(&letter, self.group).is_some_and(|(origin, offset)| {
                by_origin
                    .entry(origin)
                    .or_default()
                    .insert(offset, letter)
                    .is_none()
            });
            self.outcome.skipped += u64::from(!is_first);
        }
        for (origin, mut letters) in by_origin {
            let topic = origin.topic.as_str();
            self.ops
                .require_on_topic(self.context, Operation::Read, topic)?;
            if let Some(partition) = self.original_partition(&origin) {
                self.requeue_originals(partition, &mut letters).await?;
            }
            self.append_copies(&origin, letters).await?;
        }
        Ok(())
    }

    /// Returns the partition that the letters came from, if it still exists and the group still reads it.
    fn original_partition(&self, origin: &Origin) -> Option<TopicIdPartition> {
        let mut partitions = self.queue.partitions.iter();
        partitions.find(|it| it.topic == origin.topic && it.partition == origin.partition)?;
        let topic_id = self.ops.image().topics.by_name(&origin.topic)?.topic_id;
        (origin.topic_id == Some(topic_id.to_string())).then_some(TopicIdPartition {
            topic_id,
            partition: origin.partition,
        })
    }

    /// Requeues the records that the log still has, and removes their letters from `letters`.
    async fn requeue_originals(
        &mut self,
        partition: TopicIdPartition,
        letters: &mut BTreeMap<Offset, Record>,
    ) -> OpResult<()> {
        // An unclean election may have removed the end of the log.
        let end = self.ops.router().offsets(partition, None).await?.log_end;
        let (mut records, mut from) = (Vec::new(), Some(Offset::ZERO));
        while let Some(first) = from {
            let offsets = letters
                .range(first..end)
                .map(|(it, _)| OffsetRange::single(*it));
            let found;
            (found, from) = self.ops.read_records(partition, offsets.collect()).await?;
            records.extend(found.into_keys().map(|offset| (partition, offset)));
        }
        letters.retain(|offset, _| records.binary_search(&(partition, *offset)).is_err());
        let group = self.group.clone();
        let requeue = Requeue { group, records };
        let results = self.ops.run_at_coordinator(self.context, &requeue).await?;
        if results.contains(&false) {
            let message = "a partition of the queue has too many unfinished records; redrive again \
                           when its workers have caught up";
            return Err(OpError::new(KafkaError::ThrottlingQuotaExceeded, message));
        }
        self.outcome.requeued += results.len() as u64;
        Ok(())
    }

    async fn append_copies(
        &mut self,
        origin: &Origin,
        letters: BTreeMap<Offset, Record>,
    ) -> OpResult<()> {
        let (ops, topic, count) = (self.ops, &origin.topic, letters.len());
        let has_topic = ops.image().topics.by_name(topic).is_some();
        let is_copy =
            |letter: &Record| has_topic && (letter.key.is_some() || letter.value.is_some());
        let copies: Vec<_> = letters.into_values().filter(is_copy).collect();
        self.outcome.skipped += (count - copies.len()) as u64;
        if copies.is_empty() {
            return Ok(());
        }
        ops.require_on_topic(self.context, Operation::Write, topic.as_str())?;
        let target = ops.corresponding_partition(topic, origin.partition)?;
        let mut writer = BatchWriter::new(batch_bytes_max(&ops.image(), topic));
        if !copies.iter().all(|copy| writer.push_copy(copy, &[])) {
            return Err(too_large(topic));
        }
        ops.append_batches_of(target, writer).await?;
        self.outcome.appended += copies.len() as u64;
        Ok(())
    }
}

/// Returns the source of a dead letter, unless the record is not a dead letter of `group`.
fn origin_of(letter: &Record, group: &GroupId) -> Option<(Origin, Offset)> {
    if header::<String>(letter, "group")? != group.as_str() {
        return None;
    }
    let origin = Origin {
        topic: TopicName::new(&header::<String>(letter, "topic")?).ok()?,
        topic_id: header(letter, "topic.id"),
        partition: PartitionIndex(header(letter, "partition")?),
    };
    let offset = header(letter, "offset").filter(|it| (0..i64::MAX).contains(it))?;
    Some((origin, Offset(offset)))
}

fn header<T: FromStr>(letter: &Record, name: &str) -> Option<T> {
    let mut headers = letter.headers.iter();
    let found = headers
        .rfind(|it| it.key.strip_prefix(HEADER_PREFIX.as_bytes()) == Some(name.as_bytes()))?;
    std::str::from_utf8(found.value.as_ref()?)
        .ok()?
        .parse()
        .ok()
}
