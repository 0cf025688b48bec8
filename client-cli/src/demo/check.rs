//! Compares the produced rows and their outcomes with the contents of the log. Performs no I/O.

use std::collections::{BTreeMap, HashMap};

use trimaran_types::{Offset, PartitionIndex};

use crate::partition_reader::ReadRecord;
use crate::produce::{Outcome, ProduceRecord};

/// The records of a topic by partition, in read order.
pub(super) type Log = BTreeMap<PartitionIndex, Vec<ReadRecord>>;

/// Maximum number of example violations to keep.
const EXAMPLES_MAX: usize = 5;

/// The result of the comparison.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Findings {
    /// Rows that were acknowledged.
    pub(super) acknowledged: usize,
    /// Acknowledged rows whose offset is not in the log.
    pub(super) lost: usize,
    /// Acknowledged rows with a different key or value at their offset.
    pub(super) differing: usize,
    /// Acknowledged rows that precede an earlier row with the same key.
    pub(super) reordered: usize,
    /// Extra copies of rows in the log.
    pub(super) duplicated: usize,
    /// Records in the log that match no produced row.
    pub(super) unexpected: usize,
    /// The number of offsets missing between consecutive records.
    pub(super) gaps: usize,
    /// Rows that were not acknowledged and are in the log.
    pub(super) unacknowledged_written: usize,
    /// Indexes of the rows that are not in the log.
    pub(super) absent: Vec<usize>,
    /// Descriptions of the first violations.
    pub(super) examples: Vec<String>,
}

impl Findings {
    /// Returns whether no guarantee was violated.
    pub(super) fn is_clean(&self) -> bool {
        self.lost + self.differing + self.reordered + self.unexpected + self.gaps == 0
    }

    fn add_example(&mut self, describe: impl FnOnce() -> String) {
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(describe());
        }
    }
}

/// Runs all checks. Duplicates are legitimate for rows with an unknown outcome, so the caller
/// evaluates them.
pub(super) fn check(rows: &[ProduceRecord], outcomes: &[Outcome], log: &Log) -> Findings {
    let mut findings = check_unordered(rows, outcomes, log);
    check_order(rows, outcomes, &mut findings);
    findings
}

/// Runs all checks except ordering, because resent rows legitimately follow later rows with the
/// same key.
pub(super) fn check_unordered(rows: &[ProduceRecord], outcomes: &[Outcome], log: &Log) -> Findings {
    let mut findings = Findings::default();
    let by_offset: HashMap<(PartitionIndex, Offset), &ReadRecord> = log
        .values()
        .flatten()
        .map(|record| ((record.partition, record.offset), record))
        .collect();
    check_acknowledged(rows, outcomes, &by_offset, &mut findings);
    check_content(rows, outcomes, log, &mut findings);
    check_gaps(log, &mut findings);
    findings
}

fn check_acknowledged(
    rows: &[ProduceRecord],
    outcomes: &[Outcome],
    by_offset: &HashMap<(PartitionIndex, Offset), &ReadRecord>,
    findings: &mut Findings,
) {
    for (index, (row, outcome)) in rows.iter().zip(outcomes).enumerate() {
        let Outcome::Acknowledged { partition, offset } = outcome else {
            continue;
        };
        findings.acknowledged += 1;
        match by_offset.get(&(*partition, *offset)) {
            None => {
                findings.lost += 1;
                findings.add_example(|| {
                    format!("row {index}: offset {offset} of partition {partition} is lost")
                });
            }
            Some(record)
                if key(row) != record.key.as_deref() || value(row) != record.value.as_deref() =>
            {
                findings.differing += 1;
                findings.add_example(|| {
                    format!(
                        "row {index}: offset {offset} of partition {partition} holds another record"
                    )
                });
            }
            Some(_) => {}
        }
    }
}

fn check_order(rows: &[ProduceRecord], outcomes: &[Outcome], findings: &mut Findings) {
    let mut last_offset_by_key: HashMap<&str, Offset> = HashMap::new();
    for (index, (row, outcome)) in rows.iter().zip(outcomes).enumerate() {
        let (Outcome::Acknowledged { offset, .. }, Some(key)) = (outcome, row.key.as_deref())
        else {
            continue;
        };
        if last_offset_by_key
            .insert(key.get(), *offset)
            .is_some_and(|last| last >= *offset)
        {
            findings.reordered += 1;
            findings.add_example(|| {
                format!("row {index}: offset {offset} comes before an earlier row of its key")
            });
        }
    }
}

fn check_content(rows: &[ProduceRecord], outcomes: &[Outcome], log: &Log, findings: &mut Findings) {
    let mut in_log: HashMap<Option<&[u8]>, usize> = HashMap::new();
    for record in log.values().flatten() {
        *in_log.entry(record.value.as_deref()).or_default() += 1;
    }
    // Rows with equal content are interchangeable, so match the acknowledged ones first.
    let is_acknowledged =
        |index: usize| matches!(outcomes.get(index), Some(Outcome::Acknowledged { .. }));
    for acknowledged_pass in [true, false] {
        for (index, row) in rows.iter().enumerate() {
            if is_acknowledged(index) != acknowledged_pass {
                continue;
            }
            match in_log.get_mut(&value(row)) {
                Some(count) if *count > 0 => {
                    *count -= 1;
                    findings.unacknowledged_written += usize::from(!acknowledged_pass);
                }
                _ => findings.absent.push(index),
            }
        }
    }
    for row in rows {
        if let Some(count) = in_log.get_mut(&value(row)) {
            findings.duplicated += std::mem::take(count);
        }
    }
    let unexpected_count: usize = in_log.values().sum();
    findings.unexpected = unexpected_count;
    if unexpected_count > 0 {
        findings.add_example(|| format!("{unexpected_count} records in the log were never sent"));
    }
}

fn check_gaps(log: &Log, findings: &mut Findings) {
    for (partition, records) in log {
        for pair in records.windows(2) {
            let [before, after] = pair else { continue };
            let missing = after.offset.distance_from(before.offset.next());
            if missing > 0 {
                findings.gaps += usize::try_from(missing).unwrap_or(usize::MAX);
                findings.add_example(|| {
                    format!(
                        "partition {partition} has a gap between offsets {} and {}",
                        before.offset, after.offset
                    )
                });
            }
        }
    }
}

fn key(row: &ProduceRecord) -> Option<&[u8]> {
    row.key.as_deref().map(|key| key.get().as_bytes())
}

fn value(row: &ProduceRecord) -> Option<&[u8]> {
    Some(row.value.get().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::produce::keyed_values;
    use trimaran_types::Timestamp;

    fn rows(lines: &[&str]) -> Vec<ProduceRecord> {
        keyed_values(lines.join("\n").as_bytes(), "k").unwrap()
    }

    fn acked(offset: i64) -> Outcome {
        Outcome::Acknowledged {
            partition: PartitionIndex(0),
            offset: Offset(offset),
        }
    }

    fn unknown() -> Outcome {
        Outcome::Unknown {
            reason: "x".to_owned(),
        }
    }

    fn log(records: &[(i64, &str)]) -> Log {
        let records = records
            .iter()
            .map(|(offset, line)| {
                let row = &rows(&[line])[0];
                ReadRecord {
                    partition: PartitionIndex(0),
                    offset: Offset(*offset),
                    timestamp: Timestamp(0),
                    key: key(row).map(<[u8]>::to_vec),
                    value: value(row).map(<[u8]>::to_vec),
                    headers: Vec::new(),
                }
            })
            .collect();
        Log::from([(PartitionIndex(0), records)])
    }

    const A: &str = r#"{"k":"a","n":1}"#;
    const B: &str = r#"{"k":"a","n":2}"#;
    const C: &str = r#"{"k":"c"}"#;

    #[test]
    fn complete_log_is_clean() {
        let findings = check(
            &rows(&[A, B]),
            &[acked(0), acked(1)],
            &log(&[(0, A), (1, B)]),
        );
        assert_eq!(
            findings,
            Findings {
                acknowledged: 2,
                ..Findings::default()
            }
        );
        assert!(findings.is_clean());
    }

    #[test]
    fn each_kind_of_violation_is_detected() {
        let both = rows(&[A, B]);
        let deliveries = [acked(0), acked(1)];
        let lost = check(&both, &deliveries, &log(&[(0, A)]));
        assert_eq!(
            (lost.lost, lost.absent.as_slice(), lost.is_clean()),
            (1, &[1][..], false)
        );
        let differing = check(&both, &deliveries, &log(&[(0, A), (1, C)]));
        assert_eq!((differing.differing, differing.unexpected), (1, 1));
        let duplicated = check(&both, &deliveries, &log(&[(0, A), (1, B), (2, A)]));
        assert_eq!((duplicated.duplicated, duplicated.is_clean()), (1, true));
        let foreign = check(&both, &deliveries, &log(&[(0, A), (1, B), (2, C)]));
        assert_eq!((foreign.unexpected, foreign.is_clean()), (1, false));
        let reordered = check(&both, &[acked(1), acked(0)], &log(&[(0, B), (1, A)]));
        assert_eq!((reordered.reordered, reordered.is_clean()), (1, false));
        let gap = check(&both, &[acked(0), acked(5)], &log(&[(0, A), (5, B)]));
        assert_eq!((gap.gaps, gap.is_clean()), (4, false));
    }

    #[test]
    fn unknown_outcomes_are_resolved_from_the_log() {
        let all = rows(&[A, B, C]);
        let findings = check(
            &all,
            &[acked(0), unknown(), unknown()],
            &log(&[(0, A), (1, B)]),
        );
        assert_eq!(
            (findings.unacknowledged_written, findings.absent.as_slice()),
            (1, &[2][..])
        );
        assert!(findings.is_clean());
    }

    #[test]
    fn acknowledged_row_is_matched_first_among_equal_rows() {
        let twice = rows(&[A, A]);
        let findings = check(&twice, &[unknown(), acked(0)], &log(&[(0, A)]));
        assert_eq!(
            (findings.duplicated, findings.absent.as_slice()),
            (0, &[0][..])
        );
    }
}
