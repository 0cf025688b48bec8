//! [`Summary`] counts the records of a produce run by outcome.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use trimaran_types::{PartitionIndex, TopicName};

use super::Outcome;
use crate::failure::{Failure, Result};
use crate::output::{grouped, milliseconds};

/// Number of failed records after which the run aborts if none was acknowledged. Ten times as many
/// rejections abort it regardless.
const MAX_FAILED_RECORDS: u64 = 500;

/// Maximum number of failed lines reported as examples.
const EXAMPLES_MAX: usize = 5;

/// The record counts of one `trimaran produce` run.
#[derive(Debug, Serialize)]
pub(super) struct Summary {
    topic: TopicName,
    sent: u64,
    acknowledged: u64,
    rejected: u64,
    /// Deprecated name of `rejected`.
    refused: u64,
    unknown: u64,
    seconds: f64,
    /// Acknowledged records by partition.
    partitions: BTreeMap<PartitionIndex, u64>,
    /// The first lines that were not acknowledged.
    examples: Vec<Example>,
    /// Whether the run aborted without sending the remaining input.
    #[serde(skip)]
    aborted: bool,
}

#[derive(Debug, Serialize)]
struct Example {
    line: u64,
    /// `rejected` or `unknown`.
    delivery: &'static str,
    /// Deprecated form of `delivery`, which spells `rejected` as `refused`.
    fate: &'static str,
    reason: String,
}

impl Summary {
    pub(super) fn new(topic: TopicName) -> Self {
        Self {
            topic,
            sent: 0,
            acknowledged: 0,
            rejected: 0,
            refused: 0,
            unknown: 0,
            seconds: 0.0,
            partitions: BTreeMap::new(),
            examples: Vec::new(),
            aborted: false,
        }
    }

    /// Counts the outcome of the record read from input line `line`.
    pub(super) fn count(&mut self, line: u64, outcome: &Outcome) {
        self.sent += 1;
        let (delivery, fate, reason) = match outcome {
            Outcome::Acknowledged { partition, .. } => {
                self.acknowledged += 1;
                *self.partitions.entry(*partition).or_default() += 1;
                return;
            }
            Outcome::Rejected { reason } => {
                self.rejected += 1;
                self.refused += 1;
                ("rejected", "refused", reason)
            }
            Outcome::Unknown { reason } => {
                self.unknown += 1;
                ("unknown", "unknown", reason)
            }
        };
        // The requests of a batch interleave its lines, so outcomes are not counted in line order.
        let position = self.examples.partition_point(|it| it.line <= line);
        if position < EXAMPLES_MAX {
            let example = Example {
                line,
                delivery,
                fate,
                reason: reason.clone(),
            };
            self.examples.insert(position, example);
            self.examples.truncate(EXAMPLES_MAX);
        }
    }

    /// Returns the highest partition that acknowledged a record.
    pub(super) fn highest_partition(&self) -> Option<PartitionIndex> {
        self.partitions.keys().next_back().copied()
    }

    pub(super) fn set_elapsed(&mut self, time: Duration) {
        self.seconds = time.as_secs_f64();
    }

    pub(super) fn sent(&self) -> u64 {
        self.sent
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// Decides and records whether to abort: either many records failed and none was acknowledged,
    /// or so many were rejected that the rest would probably fail too.
    pub(super) fn check_abort(&mut self) -> bool {
        self.aborted = self.acknowledged == 0 && self.rejected + self.unknown >= MAX_FAILED_RECORDS
            || self.rejected >= 10 * MAX_FAILED_RECORDS;
        self.aborted
    }

    pub(super) fn text(&self) -> String {
        let count = |n: u64| grouped(usize::try_from(n).unwrap_or(usize::MAX));
        let s = if self.sent == 1 { "" } else { "s" };
        let mut text = format!(
            "{} record{s} sent to '{}', {} acknowledged on {} partition{} in {}",
            count(self.sent),
            self.topic,
            count(self.acknowledged),
            self.partitions.len(),
            if self.partitions.len() == 1 { "" } else { "s" },
            milliseconds(Duration::try_from_secs_f64(self.seconds).unwrap_or_default()),
        );
        if self.rejected > 0 {
            text.push_str(&format!(
                ", {} rejected (not written)",
                count(self.rejected)
            ));
        }
        if self.unknown > 0 {
            text.push_str(&format!(
                ", {} UNKNOWN (may have been written)",
                count(self.unknown)
            ));
        }
        for example in &self.examples {
            text.push_str(&format!(
                "\n  line {} {}: {}",
                example.line, example.delivery, example.reason
            ));
        }
        text
    }

    /// Returns `Ok` only if every record was acknowledged.
    pub(super) fn to_result(&self) -> Result {
        let rest = match self.aborted {
            true => "; aborted, and the remaining input was not sent",
            false => "",
        };
        match (self.rejected, self.unknown) {
            (0, 0) => Ok(()),
            (rejected, 0) => Err(Failure::failed(format!(
                "not written: {rejected} of {}{rest}",
                self.sent
            ))
            .try_next(match self.acknowledged {
                0 => format!(
                    "trimaran topic describe {0}   (if it does not exist: trimaran topic create {0})",
                    self.topic
                ),
                _ => format!("trimaran topic describe {}", self.topic),
            })),
            (_, unknown) => Err(Failure::failed(format!(
                "no response was received for {unknown} records, so it is unknown whether they \
                 were written: sending them again may write them twice{rest}"
            ))
            .try_next(format!(
                "trimaran consume {} --format json   (to see which records were written)",
                self.topic
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trimaran_types::Offset;

    #[test]
    fn succeeds_only_if_all_records_are_acknowledged() {
        let mut summary = Summary::new(TopicName::new("t").unwrap());
        let acknowledged = Outcome::Acknowledged {
            partition: PartitionIndex(1),
            offset: Offset(0),
        };
        summary.count(1, &acknowledged);
        summary.set_elapsed(Duration::from_millis(3));
        assert_eq!(
            summary.text(),
            "1 record sent to 't', 1 acknowledged on 1 partition in 3 ms"
        );
        assert_eq!(summary.to_result(), Ok(()));
        summary.count(
            2,
            &Outcome::Unknown {
                reason: "broke".to_owned(),
            },
        );
        assert!(
            summary
                .text()
                .ends_with("1 UNKNOWN (may have been written)\n  line 2 unknown: broke")
        );
        assert!(
            summary
                .to_result()
                .unwrap_err()
                .message()
                .contains("unknown whether they were written")
        );
    }

    #[test]
    fn examples_are_the_first_failed_lines_in_any_order_of_outcomes() {
        let mut summary = Summary::new(TopicName::new("t").unwrap());
        let reason = "no".to_owned();
        let rejected = Outcome::Rejected { reason };
        for line in [2, 4, 6, 8, 10, 12, 1, 3, 11] {
            summary.count(line, &rejected);
        }
        let lines: Vec<u64> = summary.examples.iter().map(|it| it.line).collect();
        assert_eq!(lines, [1, 2, 3, 4, 6]);
    }

    #[test]
    fn aborts_when_cluster_rejects_every_record() {
        let mut summary = Summary::new(TopicName::new("t").unwrap());
        for line in 1..=MAX_FAILED_RECORDS {
            assert!(!summary.check_abort());
            summary.count(
                line,
                &Outcome::Rejected {
                    reason: "no".to_owned(),
                },
            );
        }
        assert!(
            !summary
                .to_result()
                .unwrap_err()
                .message()
                .contains("aborted, and")
        );
        assert!(summary.check_abort());
        assert!(
            summary
                .to_result()
                .unwrap_err()
                .message()
                .ends_with("was not sent")
        );
    }
}
