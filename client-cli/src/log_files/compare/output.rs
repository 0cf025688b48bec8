//! [`Outcome`]: the result of `trimaran log compare`, as JSON and as a table.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use serde::Serialize;
use trimaran_commit_log::{LossReport, SetAsideDir, describe_offsets};
use trimaran_types::{Offset, PartitionIndex, TopicName};

use super::comparison::{OffsetRun, State};
use super::source_log::SourceLog;
use super::{CompareArguments, Target};
use crate::output::{Report, counted, grouped};

/// How the partition relates to the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum TopicMatch {
    Same,
    /// The topic has another id than the log.
    Other,
    /// The partition does not exist.
    Absent,
}

/// What a salvage has lost, as pairs of a first and a last offset.
#[derive(Debug, Serialize)]
struct Salvage {
    lost: Vec<[Offset; 2]>,
    aborted: Vec<[Offset; 2]>,
    #[serde(skip)]
    description: String,
}

#[derive(Debug, Serialize)]
pub(super) struct Outcome {
    directory: PathBuf,
    topic: TopicName,
    partition: PartitionIndex,
    topic_match: TopicMatch,
    ranges: Vec<OffsetRun>,
    pub(super) missing_records: u64,
    /// The number of records that this run has restored.
    restored_records: u64,
    unreadable_bytes: u64,
    salvage: Option<Salvage>,
    /// Whether the directory only reports a saved tail whose records were deleted.
    is_emptied: bool,
    pub(super) is_discarded: bool,
    #[serde(skip)]
    is_set_aside: bool,
}

impl Salvage {
    fn new(loss: &LossReport) -> Self {
        let pairs = |ranges: &[Range<Offset>]| {
            let ranges = ranges.iter();
            ranges.map(|it| [it.start, it.end.plus(-1)]).collect()
        };
        Self {
            lost: pairs(&loss.lost),
            aborted: pairs(&loss.aborted),
            description: loss.to_string(),
        }
    }
}

const fn describe(state: State) -> (&'static str, &'static str) {
    match state {
        State::Present => ("present", "the partition has them"),
        State::Restored => ("restored", "the partition has them at new offsets"),
        State::Missing => ("missing", "the partition lacks them"),
        State::Aborted => ("aborted", "their transactions were aborted"),
        State::Undecided => ("undecided", "the outcome of their transactions is unknown"),
        State::Superseded => ("superseded", "their keys may have newer values"),
        State::Deleted => ("deleted", "they precede the partition's start"),
    }
}

fn count(runs: &[OffsetRun], states: &[State]) -> u64 {
    let matching = runs.iter().filter(|run| states.contains(&run.state));
    matching.map(|run| run.records).sum()
}

impl Outcome {
    pub(super) fn new(
        source: &SourceLog,
        target: &Target,
        ranges: Vec<OffsetRun>,
        dir: Option<&SetAsideDir>,
        restored_records: u64,
    ) -> Self {
        Self {
            directory: source.path.clone(),
            topic: target.partition.topic.clone(),
            partition: target.partition.partition,
            topic_match: match target.topic_id {
                None => TopicMatch::Absent,
                id if id == source.topic_id => TopicMatch::Same,
                Some(_) => TopicMatch::Other,
            },
            missing_records: count(&ranges, &[State::Missing]),
            ranges,
            restored_records,
            unreadable_bytes: source.unreadable_bytes(),
            salvage: dir.and_then(|dir| dir.loss.as_ref()).map(Salvage::new),
            is_emptied: dir
                .and_then(SetAsideDir::saved_tail)
                .is_some_and(|tail| tail.is_emptied),
            is_discarded: false,
            is_set_aside: dir.is_some(),
        }
    }

    /// Describes what discarding the log would destroy, or returns `None` if that is nothing.
    pub(super) fn effect_of_discarding(&self) -> Option<String> {
        let states = [
            State::Missing,
            State::Undecided,
            State::Superseded,
            State::Deleted,
        ];
        let mut effects = Vec::new();
        if let records @ 1.. = count(&self.ranges, &states) {
            effects.push(format!(
                "{} that the partition lacks",
                counted(records, "record")
            ));
        }
        if self.unreadable_bytes > 0 {
            effects.push(counted(self.unreadable_bytes, "unreadable byte"));
        }
        if self.salvage.is_some() {
            effects.push("the report of a salvage".to_owned());
        }
        if self.is_emptied {
            effects.push("the report of a deleted tail".to_owned());
        }
        (!effects.is_empty()).then(|| format!("that deletes {}", effects.join(" and ")))
    }

    pub(super) fn text(&self, arguments: &CompareArguments) -> String {
        let name = format!("{}-{}", self.topic, self.partition);
        let mut report = Report::default();
        report.paragraph(match self.topic_match {
            TopicMatch::Same => format!("compared with {name}"),
            TopicMatch::Other => format!("compared with {name}, whose topic has another id"),
            TopicMatch::Absent => format!("{name} does not exist"),
        });
        report.table(&["STATE", "RECORDS", "OFFSETS", "MEANING"], self.rows());
        if let Some(salvage) = &self.salvage {
            report.paragraph(format!("the log was salvaged; {}", salvage.description));
        }
        if self.is_emptied {
            report.paragraph(
                "the saved records were deleted, because the partition starts after their offsets",
            );
        }
        if self.unreadable_bytes > 0 {
            let bytes = counted(self.unreadable_bytes, "unreadable byte");
            report.paragraph(format!("not compared: {bytes}"));
        }
        if self.restored_records > 0 {
            let records = counted(self.restored_records, "record");
            report.paragraph(format!("restored {records} to {name}"));
        }
        if self.missing_records > 0 && !arguments.restore {
            let records = counted(self.missing_records, "record");
            let advice = match self.topic.is_internal() {
                true => "only coordinators write to it, so they cannot be restored",
                false => "--restore appends them",
            };
            report.paragraph(format!("{name} lacks {records}; {advice}"));
        } else if self.missing_records == 0 && self.is_set_aside && !arguments.discard {
            report.paragraph(match self.effect_of_discarding() {
                Some(effect) => format!(
                    "--restore would append nothing; --discard asks first, because {effect}"
                ),
                None => {
                    "the partition has all committed records; --discard deletes the log".to_owned()
                }
            });
        }
        report.finish()
    }

    fn rows(&self) -> Vec<Vec<String>> {
        let mut by_state: BTreeMap<State, Vec<Range<Offset>>> = BTreeMap::new();
        for run in &self.ranges {
            let offsets = run.first_offset..run.last_offset.next();
            by_state.entry(run.state).or_default().push(offsets);
        }
        let row = |(state, offsets): (State, Vec<Range<Offset>>)| {
            let (name, meaning) = describe(state);
            let records = grouped(count(&self.ranges, &[state]) as usize);
            vec![
                name.to_owned(),
                records,
                describe_offsets(&offsets),
                meaning.to_owned(),
            ]
        };
        by_state.into_iter().map(row).collect()
    }
}
