//! Checks that the final reads are complete, and indexes their records.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{Offset, PartitionIndex};

use super::Anomaly;
use crate::history::{FinalRead, History, ObservedRecord, ValueId};

/// Returns an anomaly for each used partition whose final read is missing or incomplete.
pub(super) fn incomplete(history: &History) -> Vec<Anomaly> {
    let mut anomalies = Vec::new();
    for partition in used_partitions(history) {
        let mut reads = history
            .final_reads
            .iter()
            .filter(|read| read.partition == partition);
        let why = match reads.clone().next() {
            None => Some("the partition has no final read".to_owned()),
            Some(_) => reads.find_map(incomplete_reason),
        };
        anomalies.extend(why.map(|why| Anomaly::Unproven {
            partition,
            reason: why,
        }));
    }
    anomalies
}

/// Returns every partition that a client wrote to or read from.
fn used_partitions(history: &History) -> BTreeSet<PartitionIndex> {
    let written = history.attempts.iter().map(|attempt| attempt.partition);
    let read = history.reads.iter().map(|read| read.partition);
    written.chain(read).collect()
}

/// Returns why a final read does not cover the whole log, if it does not.
fn incomplete_reason(read: &FinalRead) -> Option<String> {
    let through = &read.through;
    if read.start != Offset::ZERO {
        return Some(format!(
            "the final read through {through} starts at offset {}",
            read.start
        ));
    }
    let mut expected = read.start;
    for ObservedRecord { offset, .. } in &read.records {
        if *offset != expected {
            return Some(format!(
                "the final read through {through} returned offset {offset} instead of {expected}"
            ));
        }
        expected = expected.next();
    }
    let end = read.end;
    (expected != end)
        .then(|| format!("the final read through {through} stopped at offset {expected} of {end}"))
}

/// Returns the offsets of each value in the first final read of its partition. Another rule
/// compares the final reads.
pub(super) fn offsets_by_value(
    history: &History,
) -> BTreeMap<(PartitionIndex, ValueId), Vec<Offset>> {
    let mut offsets: BTreeMap<_, Vec<Offset>> = BTreeMap::new();
    for (partition, records) in final_records(history) {
        for record in records {
            if let Some(value) = record.value {
                offsets
                    .entry((partition, value))
                    .or_default()
                    .push(record.offset);
            }
        }
    }
    offsets
}

/// Returns the records of the first final read of each partition.
pub(super) fn final_records(history: &History) -> BTreeMap<PartitionIndex, &[ObservedRecord]> {
    let mut first = BTreeMap::new();
    for read in &history.final_reads {
        first
            .entry(read.partition)
            .or_insert(read.records.as_slice());
    }
    first
}
