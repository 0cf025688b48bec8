//! Sends dead letters back to their queue.
//!
//! The group itself leases the records of its dead-letter topic, and accepts each after sending it back.
//! That remembers which letters are done, and lets redrives run concurrently or be interrupted. A letter
//! whose acceptance is lost is sent back again. One that cannot be sent back stays leased until the
//! request ends, and is then returned for the next redrive.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;
use trimaran_api::rest::queues::{
    QUEUE_RECORDS_MAX, QueueDescription, RedriveBody, RedriveOutcome,
};
use trimaran_coordinator::{Acknowledgement, Disposition, GroupId, Holder, OffsetRange};
use trimaran_data_plane::partition::batch_bytes_max;
use trimaran_records::Record;
use trimaran_security::acl::Operation;
use trimaran_types::limits::READ_BYTES_MAX;
use trimaran_types::{KafkaError, Offset, TopicIdPartition};

use super::dead_letters::{BatchWriter, too_large};
use super::leases::require_read;
use super::letters::{Origin, is_written_by_broker, origin_of};
use super::reading::{DECODED_BYTES_MAX, LeasedBatches};
use super::receive::Receive;
use super::{QueueOps, Requeue};
use crate::security::AuthorizerMode;
use crate::{OpError, OpResult, RequestContext};

/// The most dead letters that are leased together.
const LETTERS_PER_STEP: u64 = 500;
/// How long a step waits for dead letters that are known to exist.
const WAIT: Duration = Duration::from_secs(2);
const LEASE_MS: u32 = 60_000;

/// A dead letter of the group.
struct Letter {
    /// The partition of the dead-letter topic that has `record`.
    partition: TopicIdPartition,
    record: Record,
    /// The offset of the original.
    original: Offset,
    is_written_by_broker: bool,
}

impl Letter {
    const fn has_copy(&self) -> bool {
        self.record.key.is_some() || self.record.value.is_some()
    }

    fn has_content_of(&self, other: &Record) -> bool {
        (&self.record.key, &self.record.value) == (&other.key, &other.value)
    }

    /// Returns whether this letter is a second copy of `other`, as a failover can store.
    fn repeats(&self, other: &Self) -> bool {
        self.original == other.original
            && self.is_written_by_broker == other.is_written_by_broker
            && self.has_content_of(&other.record)
    }
}

/// The state of one redrive.
struct Redrive<'a> {
    ops: &'a QueueOps,
    context: &'a RequestContext,
    group: &'a GroupId,
    queue: QueueDescription,
    outcome: RedriveOutcome,
    holder: Holder,
    /// Whether a letter that a client may have written is sent back to the topic that it names.
    trusts_headers: bool,
    /// The letters that cannot be sent back.
    kept: BTreeSet<(TopicIdPartition, Offset)>,
}

impl QueueOps {
    /// Sends dead letters back. It needs Read on the group, its dead-letter topic and
    /// the records' topics, and Write on a topic to which it must append copies.
    ///
    /// # Errors
    /// Fails if the group has no dead-letter topic, or a step fails. Earlier steps stay in effect.
    pub async fn redrive(
        &self,
        context: &RequestContext,
        group: &GroupId,
        request: RedriveBody,
    ) -> OpResult<RedriveOutcome> {
        require_read(&self.authorizer.access(context), group)?;
        let result = Box::pin(self.redrive_letters(context, group, request)).await;
        let details = json!(result.as_ref().ok());
        self.authorizer.audit_group_change(
            context,
            "redrive_queue",
            group.as_str(),
            details,
            &result,
        );
        result
    }

    async fn redrive_letters(
        &self,
        context: &RequestContext,
        group: &GroupId,
        request: RedriveBody,
    ) -> OpResult<RedriveOutcome> {
        let queue = self.measure_queue(context, group).await?;
        let Some(status) = queue.dead_letters.clone() else {
            let message = format!(
                "queue '{group}' has no dead-letter topic; set errors.deadletterqueue.topic.name"
            );
            return Err(OpError::new(KafkaError::InvalidRequest, message));
        };
        self.authorizer
            .require_on_topic(context, Operation::Read, status.topic.as_str())?;
        let partitions = self.partitions_of(&status.topic).await?;
        // Records that fail again during the redrive must not prolong it.
        let total = status.awaiting_redrive.ok_or_else(|| {
            let message = format!("a leader of the topic {} did not respond", status.topic);
            OpError::new(KafkaError::LeaderNotAvailable, message)
        })? + status.unrelated;
        let mut redrive = Redrive {
            ops: self,
            context,
            group,
            queue,
            outcome: RedriveOutcome::default(),
            holder: Holder(rand::random()),
            trusts_headers: request.trust_headers
                || self.authorizer.security.mode() != AuthorizerMode::Enforce,
            kept: BTreeSet::new(),
        };
        let records_max = request.max_records.unwrap_or(QUEUE_RECORDS_MAX).into();
        let result = Box::pin(redrive.run(&partitions, total, records_max)).await;
        let everything = OffsetRange::new(Offset::ZERO, Offset(i64::MAX));
        let leased = partitions
            .iter()
            .map(|it| (*it, vec![(everything, Disposition::Unsent)]));
        self.send_corrections(group, redrive.holder, leased.collect())
            .await;
        result.map(|()| redrive.outcome)
    }
}

impl Redrive<'_> {
    /// Processes up to `total` offsets of the dead-letter topic. Kept letters do not count towards
    /// `records_max`, because every redrive meets them first.
    async fn run(
        &mut self,
        partitions: &[TopicIdPartition],
        total: u64,
        records_max: u64,
    ) -> OpResult<()> {
        let mut done = 0;
        loop {
            self.outcome.kept = self.kept.len() as u64;
            self.outcome.remaining = total.saturating_sub(done + self.outcome.kept);
            let count = self
                .outcome
                .remaining
                .min(records_max - done)
                .min(LETTERS_PER_STEP);
            if count == 0 || Instant::now() >= self.context.deadline {
                return Ok(());
            }
            let receive = Receive {
                group: self.group.clone(),
                holder: self.holder,
                partitions: partitions.to_vec(),
                records_max: u32::try_from(count).unwrap_or(u32::MAX),
                bytes_max: READ_BYTES_MAX,
                wait: WAIT,
                lease_ms: Some(LEASE_MS),
                is_http: true,
                acknowledgements: Vec::new(),
            };
            let received = Box::pin(self.ops.receive_batches(self.context, receive)).await?;
            if received.partitions.is_empty() {
                return Ok(());
            }
            for read in received.partitions {
                done += Box::pin(self.step(read)).await?;
            }
        }
    }

    /// Sends back and accepts leased dead letters, and returns the number of accepted offsets.
    async fn step(&mut self, mut read: LeasedBatches) -> OpResult<u64> {
        if let Some(error) = read.error {
            return Err(error);
        }
        let (ops, partition, holder) = (self.ops, read.partition, self.holder);
        let headers: Vec<_> = read.batches.iter().map(|it| *it.header()).collect();
        let decode = move || {
            let mut bytes_left = DECODED_BYTES_MAX;
            (read.decode(&mut bytes_left), read)
        };
        let (records, read) = ops.codecs.run(usize::MAX, decode).await?;
        ops.send_corrections(self.group, holder, vec![(partition, read.corrections)])
            .await;

        let mut by_origin: BTreeMap<Origin, Vec<Letter>> = BTreeMap::new();
        for record in records {
            let Some((origin, original)) = origin_of(&record, self.group) else {
                self.outcome.skipped += 1;
                continue;
            };
            let batch = headers.iter().rfind(|it| it.base_offset <= record.offset);
            let letter = Letter {
                partition,
                record,
                original,
                is_written_by_broker: batch.is_some_and(is_written_by_broker),
            };
            let letters = by_origin.entry(origin).or_default();
            if letters.iter().any(|it| letter.repeats(it)) {
                self.outcome.skipped += 1;
            } else {
                letters.push(letter);
            }
        }
        for (origin, letters) in by_origin {
            self.send_back(&origin, letters).await?;
        }

        let offsets = read.leases.iter().flat_map(|it| it.range.offsets());
        let done = offsets.filter(|it| !self.kept.contains(&(partition, *it)));
        let ranges: Vec<_> = done
            .map(|it| (OffsetRange::single(it), Disposition::Accept))
            .collect();
        let count = ranges.len() as u64;
        let accepted = Acknowledgement {
            partition,
            holder,
            ranges,
            ignores_finished_prefix: true,
            is_repeatable: false,
        };
        ops.acknowledge(self.context, self.group, vec![accepted])
            .await?;
        Ok(count)
    }

    async fn send_back(&mut self, origin: &Origin, mut letters: Vec<Letter>) -> OpResult<()> {
        if !self
            .queue
            .partitions
            .iter()
            .any(|it| it.topic == origin.topic)
        {
            let unproven = letters.extract_if(.., |it| !it.is_written_by_broker);
            self.keep(
                unproven,
                format!("the queue does not read the topic {}", origin.topic),
            );
        }
        if letters.is_empty() {
            return Ok(());
        }
        self.ops.authorizer.require_on_topic(
            self.context,
            Operation::Read,
            origin.topic.as_str(),
        )?;
        if let Some(partition) = self.original_partition(origin) {
            self.requeue_originals(partition, &mut letters).await?;
        }
        if !self.trusts_headers {
            let cause = "a client or an earlier release wrote the letter; inspect it, then redrive with \
                         --trust-headers";
            self.keep(
                letters.extract_if(.., |it| !it.is_written_by_broker),
                cause.to_owned(),
            );
        }
        self.outcome.skipped += letters.extract_if(.., |it| !it.has_copy()).count() as u64;
        if letters.is_empty() {
            return Ok(());
        }
        self.append_copies(origin, letters).await
    }

    fn keep(&mut self, letters: impl IntoIterator<Item = Letter>, cause: String) {
        self.kept.extend(
            letters
                .into_iter()
                .map(|it| (it.partition, it.record.offset)),
        );
        if !self.kept.is_empty() {
            self.outcome.kept_cause.get_or_insert(cause);
        }
    }

    /// Returns the partition that the letters came from, if it still exists and the group still reads it.
    fn original_partition(&self, origin: &Origin) -> Option<TopicIdPartition> {
        let mut partitions = self.queue.partitions.iter();
        partitions.find(|it| it.topic == origin.topic && it.partition == origin.partition)?;
        let image = self.ops.metadata.image();
        let topic = image.topics.by_name(&origin.topic)?;
        let topic_id = topic.topic_id;
        // A mirrored letter names the topic's id in the source, where the record has the same offset.
        let link = image
            .mirrors
            .topic(topic_id)
            .and_then(|topic| topic.link.source_topic_id);
        let source_id = link.or(topic.origin.as_ref().map(|it| it.origin_id));
        let is_same = source_id
            .into_iter()
            .chain([topic_id])
            .any(|id| origin.topic_id == Some(id.to_string()));
        is_same.then_some(TopicIdPartition {
            topic_id,
            partition: origin.partition,
        })
    }

    /// Requeues the records that the log still has, and removes their letters from `letters`.
    async fn requeue_originals(
        &mut self,
        partition: TopicIdPartition,
        letters: &mut Vec<Letter>,
    ) -> OpResult<()> {
        // An unclean election may have removed the end of the log.
        let end = self.ops.router.offsets(partition, None).await?.log_end;
        let (mut records, mut from) = (Vec::new(), Some(Offset::ZERO));
        while let Some(first) = from {
            let offsets: BTreeSet<_> = letters
                .iter()
                .map(|it| it.original)
                .filter(|it| (first..end).contains(it))
                .collect();
            let found;
            (found, from) = self
                .ops
                .read_records(
                    partition,
                    offsets.into_iter().map(OffsetRange::single).collect(),
                )
                .await?;
            // The offset of a removed record may now have another one.
            let has_original = |letter: &mut Letter| {
                found
                    .get(&letter.original)
                    .is_some_and(|original| match letter.has_copy() {
                        true => letter.has_content_of(original),
                        false => letter.is_written_by_broker || self.trusts_headers,
                    })
            };
            records.extend(
                letters
                    .extract_if(.., has_original)
                    .map(|it| (partition, it.original)),
            );
        }
        let group = self.group.clone();
        let requeue = Requeue { group, records };
        let results = self
            .ops
            .forwarder
            .run_at_coordinator(self.ops, self.context, &requeue)
            .await?;
        if results.contains(&false) {
            let message = "a partition of the queue has too many unfinished records; redrive again \
                           when its workers have caught up";
            return Err(OpError::new(KafkaError::ThrottlingQuotaExceeded, message));
        }
        self.outcome.requeued += results.len() as u64;
        Ok(())
    }

    /// Appends the copies that the topic would accept from the caller, and keeps the other letters.
    async fn append_copies(&mut self, origin: &Origin, letters: Vec<Letter>) -> OpResult<()> {
        let (ops, topic) = (self.ops, &origin.topic);
        ops.authorizer
            .require_on_topic(self.context, Operation::Write, topic.as_str())?;
        let target = match ops.corresponding_partition(topic, origin.partition) {
            Ok(_) if ops.is_compacted(topic) => Err(format!(
                "the topic {topic} is compacted, so a copy could replace a newer value of its key"
            )),
            target => target.map_err(|error| error.message),
        };
        let target = match target {
            Ok(target) => target,
            Err(cause) => {
                self.keep(letters, cause);
                return Ok(());
            }
        };
        let causes = ops
            .check_copies(topic, letters.iter().map(|it| &it.record).collect())
            .await?;
        let mut writer = BatchWriter::new(
            batch_bytes_max(&ops.metadata.image(), topic),
            ops.metadata.now(),
            || None,
        );
        for (letter, cause) in letters.into_iter().zip(causes) {
            match cause {
                None if writer.push_copy(&letter.record, &[]) => self.outcome.appended += 1,
                cause => self.keep([letter], cause.unwrap_or_else(|| too_large(topic).message)),
            }
        }
        ops.append_batches_of(target, writer).await
    }
}
