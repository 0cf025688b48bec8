//! P-VISIBLE: reads have no gaps, continue where they stopped, and return only records that remain
//! in the log.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{Offset, PartitionIndex};

use super::Anomaly;
use crate::history::{History, Read};

pub(super) fn unseen_or_vanished(history: &History) -> Vec<Anomaly> {
    let mut anomalies: Vec<Anomaly> = history.reads.iter().filter_map(skipped).collect();
    anomalies.extend(vanished(history));
    anomalies.extend(history.rejected_positions.iter().map(|rejection| {
        Anomaly::PositionRejected {
            consumer: rejection.consumer,
            partition: rejection.partition,
            position: rejection.position,
            message: rejection.message.clone(),
        }
    }));
    anomalies
}

/// Returns the first break in consecutive offsets, starting at the requested offset.
fn skipped(read: &Read) -> Option<Anomaly> {
    let mut expected = read.from;
    for record in &read.records {
        if record.offset != expected {
            return Some(Anomaly::Skipped {
                consumer: read.consumer,
                partition: read.partition,
                expected,
                found: record.offset,
            });
        }
        expected = expected.next();
    }
    None
}

/// Finds consumed records beyond the end of a final read. Another rule compares the values.
fn vanished(history: &History) -> BTreeSet<Anomaly> {
    let mut ends: BTreeMap<PartitionIndex, Offset> = BTreeMap::new();
    for read in &history.final_reads {
        let end = read
            .records
            .last()
            .map_or(read.start, |record| record.offset.next());
        let known = ends.entry(read.partition).or_insert(end);
        *known = end.min(*known);
    }
    let mut gone = BTreeSet::new();
    for read in &history.reads {
        let Some(end) = ends.get(&read.partition) else {
            continue;
        };
        if let Some(record) = read.records.iter().find(|record| record.offset >= *end) {
            gone.insert(Anomaly::Vanished {
                consumer: read.consumer,
                partition: read.partition,
                offset: record.offset,
            });
        }
    }
    gone
}
