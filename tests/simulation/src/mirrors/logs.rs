//! [`Cutover`]: the offsets at which a mirror's topics became writable, and the checks that compare the
//! segment files of both clusters. Every check that reads files needs recovered clusters.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde_json::Value;
use trimaran_api::rest::mirrors::MirroredTopicStatus;
use trimaran_records::{DecompressLimits, Record, RecordBatch, decompress};
use trimaran_tests::history::{Attempt, History, TransactionOutcome, ValueId};
use trimaran_types::{Offset, PartitionIndex};

use super::{Outcome, Site};
use crate::checks::replicas::{Batch, Batches, read_batches};
use crate::runtime::Violation;
use crate::workloads::{COMPACTED_TOPIC, PARTITIONS};

/// The header of a saved record that names the offset which the record had.
const ORIGINAL_OFFSET: &[u8] = b"trimaran.original.offset";

/// An offset for each topic and partition.
pub(super) type Ends = BTreeMap<(String, PartitionIndex), Offset>;

pub(super) struct Cutover {
    /// The status of the writable topics.
    pub(super) topics: Vec<MirroredTopicStatus>,
    /// The offset after the last copied record.
    ends: Ends,
    /// The positions of the records whose transactions were open there, once the copy is checked.
    open: BTreeSet<(String, PartitionIndex, Offset)>,
}

impl Cutover {
    /// Fails if the status lacks the end of a partition's copy.
    pub(super) fn new(topics: Vec<MirroredTopicStatus>) -> Outcome<Self> {
        let mut ends = Ends::new();
        for topic in topics.iter().filter(|topic| is_of_workloads(topic)) {
            for partition in &topic.partitions {
                let end = partition.mirrored_end.ok_or_else(|| {
                    Violation::new("valid-responses", format!("a copy has no end: {topic:?}"))
                })?;
                ends.insert((topic.name.to_string(), partition.partition), end);
            }
        }
        tracing::info!(target: "simulation", ?ends, "the topics are writable");
        Ok(Self {
            topics,
            ends,
            open: BTreeSet::new(),
        })
    }

    pub(super) fn end(&self, topic: &str, partition: PartitionIndex) -> Offset {
        self.ends[&(topic.to_owned(), partition)]
    }

    /// Returns whether the source acknowledged `attempt` after the end of the copy.
    pub(super) fn omits(&self, attempt: &Attempt) -> bool {
        attempt.acked_offset() >= Some(self.end(&attempt.topic, attempt.partition))
    }

    /// Returns whether `attempt` was copied without the marker of its transaction.
    pub(super) fn aborts(&self, attempt: &Attempt) -> bool {
        let position = |offset| (attempt.topic.clone(), attempt.partition, offset);
        attempt
            .acked_offset()
            .is_some_and(|it| self.open.contains(&position(it)))
    }

    /// Checks that the copy covers every write that the source has acknowledged.
    pub(super) fn check_complete(&self, history: &History) -> Outcome {
        let Some(attempt) = history.attempts.iter().find(|it| self.omits(it)) else {
            return Ok(());
        };
        let end = self.end(&attempt.topic, attempt.partition);
        let detail = format!("the copy ends at {end}, and lacks {attempt:?}");
        Err(Violation::new("P-MIRROR complete-promotion", detail))
    }

    /// Compares the copy with its source, and its open transactions with the reported ones.
    pub(super) fn check_copy(&mut self, source: &Site, mirror: &Site) -> Outcome {
        compare(source, mirror, &self.ends)?;
        let mut offsets = BTreeSet::new();
        for topic in self
            .topics
            .iter()
            .filter(|topic| is_of_workloads(topic) && topic.name.as_str() != COMPACTED_TOPIC)
        {
            for status in &topic.partitions {
                let (name, index) = (topic.name.as_str(), status.partition);
                let log = read_leader(source, name, index);
                let open = open_transactions(&log, self.end(name, index));
                let expected: BTreeSet<_> = open.iter().map(|(id, it)| (*id, it[0])).collect();
                let reported = status.aborted_transactions.iter();
                let reported: BTreeSet<_> = reported
                    .map(|it| (it.producer_id, it.first_offset))
                    .collect();
                if reported != expected {
                    let detail =
                        format!("{name}-{index} had {expected:?} open, but reports {status:?}");
                    return Err(Violation::new("P-MIRROR aborted-transactions", detail));
                }
                offsets.extend(
                    open.into_values()
                        .flatten()
                        .map(|it| (name.to_owned(), index, it)),
                );
            }
        }
        self.open = offsets;
        Ok(())
    }

    /// Returns the copied batches as `site` stores them, except those of the compacted topic.
    pub(super) fn read_common_batches(&self, site: &Site) -> BTreeMap<String, Batches> {
        let partitions = self
            .ends
            .iter()
            .filter(|((topic, _), _)| topic != COMPACTED_TOPIC);
        let logs = partitions.map(|((topic, index), end)| {
            let mut log = read_leader(site, topic, *index);
            log.retain(|offset, _| *offset < end.0);
            (format!("{topic}-{index}"), log)
        });
        logs.collect()
    }

    /// Checks that `site` still has the batches from `before` its reversal. A second copy of a batch
    /// would have a later leader epoch.
    pub(super) fn check_kept(&self, site: &Site, before: &BTreeMap<String, Batches>) -> Outcome {
        let after = self.read_common_batches(site);
        match before.iter().find(|(name, log)| after[*name] != **log) {
            None => Ok(()),
            Some((name, _)) => {
                let detail = format!("the reversal has replaced common batches of {name}");
                Err(Violation::new("P-MIRROR no-second-copy", detail))
            }
        }
    }

    /// Checks that the reversed `topics` of `site` have saved the committed writes that the copy omits
    /// or aborts.
    pub(super) fn check_saved(
        &self,
        (former, standby): (&Site, &Site),
        topics: &[MirroredTopicStatus],
        history: &History,
    ) -> Outcome {
        let mut saved = BTreeMap::new();
        // A consistent failover has saved the first of them.
        let has_tail = |topic: &&MirroredTopicStatus| {
            topic.partitions.iter().any(|it| it.saved_tail.is_some())
        };
        let in_standby = self
            .topics
            .iter()
            .filter(has_tail)
            .map(|topic| (standby, topic));
        for (site, topic) in in_standby.chain(topics.iter().map(|topic| (former, topic))) {
            let Some(diverged) = &topic.diverged_topic else {
                continue;
            };
            for index in (0..PARTITIONS).map(PartitionIndex) {
                for record in read_leader(site, diverged, index)
                    .values()
                    .flat_map(records)
                {
                    let position = (topic.name.as_str(), index, original_offset(&record));
                    saved.insert(position, value_id(&record));
                }
            }
        }
        let commits = history
            .transactions
            .iter()
            .filter(|it| it.outcome == TransactionOutcome::Committed);
        let commits: BTreeSet<u64> = commits.map(|it| it.id).collect();
        let lost = history
            .attempts
            .iter()
            .filter(|it| self.omits(it) || self.aborts(it));
        for attempt in lost.filter(|it| it.transaction.is_none_or(|id| commits.contains(&id))) {
            let found = saved.get(&(
                attempt.topic.as_str(),
                attempt.partition,
                attempt.acked_offset(),
            ));
            let expected = (!attempt.tombstone).then_some(attempt.value);
            // Compaction may have removed a record before the reversal.
            let is_replaced = attempt.key.is_some()
                && history.attempts.iter().any(|it| {
                    it.key == attempt.key
                        && it.value != attempt.value
                        && it.completed >= attempt.invoked
                });
            if found != Some(&expected) && !(found.is_none() && is_replaced) {
                let detail = format!("the diverged topic has {found:?} for {attempt:?}");
                return Err(Violation::new("P-MIRROR diverged-records", detail));
            }
        }
        Ok(())
    }
}

fn is_of_workloads(topic: &MirroredTopicStatus) -> bool {
    !super::state::TOPICS.contains(&topic.name.as_str())
}

/// Returns the log end offsets of the workloads' topics.
pub(super) fn read_ends(site: &Site) -> Ends {
    let mut ends = Ends::new();
    for topic in site.inspector.topics() {
        for index in (0..PARTITIONS).map(PartitionIndex) {
            let log = read_leader(site, topic, index);
            let end = log
                .values()
                .next_back()
                .map(|it| parse(it).header().next_offset());
            ends.insert((topic.to_owned(), index), end.unwrap_or(Offset::ZERO));
        }
    }
    ends
}

/// Compares every in-sync replica of `mirror` with the leader of `source`, before `ends`.
pub(super) fn compare(source: &Site, mirror: &Site, ends: &Ends) -> Outcome {
    for ((topic, index), end) in ends {
        let original = read_leader(source, topic, *index);
        for (broker, copy) in read_replicas(mirror, topic, *index) {
            let difference = if topic == COMPACTED_TOPIC {
                first_different_record(&original, &copy, *end)
            } else {
                first_different_batch(&original, &copy, *end)
            };
            if let Some(offset) = difference {
                let detail =
                    format!("{topic}-{index} on {broker} differs from its source at {offset}");
                return Err(Violation::new("P-MIRROR equal-records", detail));
            }
        }
    }
    Ok(())
}

fn first_different_batch(original: &Batches, copy: &Batches, end: Offset) -> Option<Offset> {
    // The leader epoch precedes these bytes, and is the only part that a mirror may change.
    let bytes = |log: &Batches, offset: &i64| log.get(offset).map(|it| it.bytes[16..].to_vec());
    let offsets = original
        .range(..end.0)
        .chain(copy.range(..end.0))
        .map(|(offset, _)| offset);
    let differences = offsets.filter(|it| bytes(original, it) != bytes(copy, it));
    differences.min().map(|it| Offset(*it))
}

/// Compares only the offsets that both logs have, because each compacts at its own pace.
fn first_different_record(original: &Batches, copy: &Batches, end: Offset) -> Option<Offset> {
    let originals = original.values().flat_map(records);
    let originals: BTreeMap<Offset, Record> = originals.map(|it| (it.offset, it)).collect();
    let mut copies = copy.values().flat_map(records).filter(|it| it.offset < end);
    let different = copies.find(|copy| originals.get(&copy.offset).is_some_and(|it| it != copy));
    different.map(|it| it.offset)
}

/// Returns the offsets of each producer's transaction that has no marker before `end`.
fn open_transactions(log: &Batches, end: Offset) -> BTreeMap<i64, Vec<Offset>> {
    let mut open: BTreeMap<i64, Vec<Offset>> = BTreeMap::new();
    for (_, batch) in log.range(..end.0) {
        let parsed = parse(batch);
        let header = parsed.header();
        match header.producer {
            Some(producer) if header.attributes.is_control() => drop(open.remove(&producer.id.0)),
            Some(producer) if header.attributes.is_transactional() => {
                let offsets = (header.base_offset.0..header.next_offset().0).map(Offset);
                open.entry(producer.id.0).or_default().extend(offsets);
            }
            _ => {}
        }
    }
    open
}

/// Returns the logs of the in-sync replicas with their brokers' names, the leader first.
pub(super) fn read_replicas(
    site: &Site,
    topic: &str,
    index: PartitionIndex,
) -> Vec<(&'static str, Batches)> {
    let image = site.cluster.metadata.image();
    let entry = image.topics.iter().find(|it| it.name.as_str() == topic);
    let Some(state) = entry.and_then(|it| it.partition(index)) else {
        return Vec::new();
    };
    let mut brokers: Vec<_> = site.cluster.brokers.iter().collect();
    brokers.retain(|broker| state.isr.iter().any(|id| id.0 == broker.id));
    brokers.sort_by_key(|broker| state.leader.is_none_or(|id| id.0 != broker.id));
    let name = format!("{topic}-{index}");
    let logs = brokers
        .iter()
        .filter_map(|it| Some((it.name(), read_batches(it.log_disk()?, &name))));
    logs.collect()
}

fn read_leader(site: &Site, topic: &str, index: PartitionIndex) -> Batches {
    let leader = read_replicas(site, topic, index).into_iter().next();
    leader.map(|(_, log)| log).unwrap_or_default()
}

fn parse(batch: &Batch) -> RecordBatch {
    let parsed = RecordBatch::parse(Bytes::copy_from_slice(&batch.bytes));
    parsed.expect("a recovered replica has only valid batches")
}

pub(super) fn records(batch: &Batch) -> Vec<Record> {
    let plain = decompress(&parse(batch), &DecompressLimits::default());
    let records = plain
        .ok()
        .and_then(|it| it.records().collect::<Result<_, _>>().ok());
    records.expect("a recovered replica has only valid records")
}

fn original_offset(record: &Record) -> Option<Offset> {
    let header = record.headers.iter().find(|it| it.key == ORIGINAL_OFFSET)?;
    str::from_utf8(header.value.as_ref()?)
        .ok()?
        .parse()
        .ok()
        .map(Offset)
}

fn value_id(record: &Record) -> Option<ValueId> {
    ValueId::from_json(&serde_json::from_slice::<Value>(record.value.as_ref()?).ok()?)
}
