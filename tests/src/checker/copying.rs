//! P-WHOLE for a consume-transform-produce loop: the committed copies are exactly the input records
//! below the group's committed offset, once each.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{Offset, PartitionIndex};

use super::Check;
use super::decisions::Decisions;
use super::log::{Log, Logs};
use super::record::KnownRecord;
use super::report::Report;
use crate::history::CopySource;

/// The copies that one group made of one input partition.
#[derive(Default)]
struct Copies<'a> {
    /// The copies that are known to be committed, with their input offsets.
    committed: Vec<(Offset, &'a KnownRecord<'a>)>,
    /// The input offsets that may have a committed copy.
    possible: BTreeSet<Offset>,
    /// Whether a documented limit allows a copy or an offset to be committed without the other.
    is_exempt: bool,
}

fn key(source: &CopySource) -> (&str, &str, PartitionIndex) {
    (&source.group, &source.topic, source.partition)
}

pub(super) fn exactly_once<'a>(logs: &'a Logs<'a>, decisions: &Decisions<'_>, report: &mut Report) {
    let mut by_input: BTreeMap<(&str, &str, PartitionIndex), Copies<'a>> = BTreeMap::new();
    for log in logs.values() {
        for write in log.writes.values() {
            let Some(source) = &write.first.source else {
                continue;
            };
            let copies = by_input.entry(key(source)).or_default();
            let entry = write.first.transaction.and_then(|id| decisions.entry(id));
            copies.is_exempt |= log.settings.lossy || entry.is_some_and(|it| it.after_delayed_end);
            if !decisions.is_aborted(*write) {
                copies.possible.insert(source.offset);
            }
        }
        for record in log.records.iter().filter(|record| record.is_visible) {
            if let Some(write) = record.write
                && let Some(source) = &write.first.source
                && decisions.deciding(write).is_some()
            {
                let copies = by_input.entry(key(source)).or_default();
                copies.committed.push((source.offset, record));
            }
        }
    }
    for ((group, topic, partition), mut copies) in by_input {
        let Some(input) = logs.get(&(topic, partition)) else {
            continue;
        };
        if !copies.is_exempt && !input.settings.lossy && !input.settings.deleted {
            copies.committed.sort_by_key(|(offset, _)| *offset);
            copied_twice(input, group, &copies, report);
            mismatched(input, group, &copies, report);
        }
    }
}

fn copied_twice(input: &Log<'_>, group: &str, copies: &Copies<'_>, report: &mut Report) {
    for same in copies.committed.chunk_by(|a, b| a.0 == b.0) {
        if let [(offset, one), (_, other), ..] = same {
            report.add(
                Check::CopiedTwice,
                input,
                format_args!(
                    "group {group} committed {} copies of offset {offset}",
                    same.len()
                ),
                &[&one.first, &other.first],
            );
        }
    }
}

fn mismatched(input: &Log<'_>, group: &str, copies: &Copies<'_>, report: &mut Report) {
    let Some(fetch) = input
        .fetches
        .iter()
        .find(|it| it.is_final && it.group == group)
    else {
        report.add(
            Check::Unproven,
            input,
            format_args!("the copying group {group} has no final offset fetch"),
            &[],
        );
        return;
    };
    let position = fetch.offset.unwrap_or(Offset::ZERO);
    for record in input.range(input.retained_from(), position) {
        if record.is_required && !copies.possible.contains(&record.offset) {
            report.add(
                Check::CopyMismatch,
                input,
                format_args!(
                    "group {group} is at {position}, but did not copy {}",
                    record.offset
                ),
                &[&record.first, fetch],
            );
        }
    }
    for (offset, copy) in copies.committed.iter().filter(|it| it.0 >= position) {
        report.add(
            Check::CopyMismatch,
            input,
            format_args!("group {group} is at {position}, but committed a copy of {offset}"),
            &[&copy.first, fetch],
        );
    }
}
