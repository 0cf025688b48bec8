//! [`InternalPartition`]: checks the records of the coordinators, and removes those that Trimaran does not use.

use std::collections::BTreeSet;
use std::error::Error;

use trimaran_coordinator::{
    Coordinator, CoordinatorSettings, SkippedRecord, TransactionSettings, Transactions,
};
use trimaran_records::{DecompressLimits, FilteredBatch, RecordBatch, decompress};
use trimaran_types::{TopicName, TopicPartition};

use crate::report::ImportReport;

/// The topic of Kafka's share coordinator. Trimaran stores queues in a format of its own.
pub(crate) const SHARE_STATE_TOPIC: &str = "__share_group_state";
/// The key version of `ConsumerGroupRegularExpressionKey`, a cache that Trimaran rebuilds.
const RESOLVED_PATTERN: i16 = 16;
/// The key version of the record without which a share group does not exist.
const SHARE_GROUP: i16 = 11;

#[derive(Debug)]
enum State {
    Groups(Box<Coordinator>),
    Transactions(Transactions),
}

/// The replayed state of one partition of `__consumer_offsets` or `__transaction_state`.
#[derive(Debug)]
pub(crate) struct InternalPartition {
    state: State,
    /// The share groups.
    removed_groups: BTreeSet<String>,
    /// The reasons why other records are not understood.
    problems: BTreeSet<String>,
}

impl InternalPartition {
    /// Returns `None` unless a coordinator owns `topic`.
    pub(crate) fn for_topic(topic: &TopicName) -> Option<Self> {
        let state = match topic.as_str() {
            "__consumer_offsets" => {
                State::Groups(Box::new(Coordinator::new(CoordinatorSettings::default())))
            }
            "__transaction_state" => {
                State::Transactions(Transactions::new(TransactionSettings::default()))
            }
            _ => return None,
        };
        Some(Self {
            state,
            removed_groups: BTreeSet::new(),
            problems: BTreeSet::new(),
        })
    }

    /// Returns `batch` without the records that a coordinator would skip at every start.
    pub(crate) fn filter(&mut self, batch: RecordBatch) -> Result<RecordBatch, Box<dyn Error>> {
        let header = *batch.header();
        if header.attributes.is_control() {
            return Ok(batch);
        }
        let mut filtered = FilteredBatch::new(&header);
        for record in decompress(&batch, &DecompressLimits::default())?.views() {
            let record = record?;
            if self.replay(record.key.unwrap_or_default(), record.value) {
                filtered.push(&record);
            }
        }
        match filtered.len() == header.record_count as usize {
            true => Ok(batch),
            false => Ok(filtered.build()?),
        }
    }

    /// Returns whether the coordinator understands a record. Transactional offsets are replayed like
    /// others, because the state is used only to count groups.
    fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> bool {
        let replayed = match &mut self.state {
            State::Groups(groups) => groups.replay(key, value),
            State::Transactions(transactions) => transactions.replay(key, value),
        };
        match &replayed {
            Err(SkippedRecord::UnknownKind {
                version: SHARE_GROUP,
            }) => {
                // The key is its version, and the group as a string with a 16-bit length.
                let name = String::from_utf8_lossy(key.get(4..).unwrap_or_default());
                let group = name.into_owned();
                match value {
                    Some(_) => self.removed_groups.insert(group),
                    None => self.removed_groups.remove(&group),
                };
            }
            // The members and assignments of such groups.
            Ok(())
            | Err(SkippedRecord::UnknownKind {
                version: 10..=15 | RESOLVED_PATTERN,
            }) => {}
            Err(error) => drop(self.problems.insert(error.to_string())),
        }
        replayed.is_ok()
    }

    pub(crate) fn add_to(self, report: &mut ImportReport, partition: &TopicPartition) {
        match &self.state {
            State::Groups(groups) => report.groups += groups.groups().count(),
            State::Transactions(ids) => report.transactional_ids += ids.iter().count(),
        }
        for group in self.removed_groups {
            report.skipped.push(format!(
                "the share group {group:?} and its positions: set them with 'trimaran queue seek'"
            ));
        }
        let problems = self.problems.into_iter();
        report
            .skipped
            .extend(problems.map(|it| format!("records of {partition}: {it}")));
    }
}
