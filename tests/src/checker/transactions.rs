//! P-WHOLE: aborted and open transactions are invisible, every transaction ends, and zombies are
//! fenced.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use super::Check;
use super::decisions::Decisions;
use super::log::{Log, Logs};
use super::report::Report;
use super::timeline::Timeline;
use crate::history::{History, ProducerInit, Transaction};

pub(super) fn aborted_reads(log: &Log<'_>, decisions: &Decisions<'_>, report: &mut Report) {
    for record in &log.records {
        let (Some(write), Some(read)) = (record.write, record.committed_read) else {
            continue;
        };
        let Some(entry) = decisions.deciding(write).and_then(|id| decisions.entry(id)) else {
            continue;
        };
        let state = if decisions.is_aborted(write) {
            "aborted"
        } else if read.time() < entry.invoked {
            "open"
        } else {
            continue;
        };
        report.add(
            Check::AbortedRead,
            log,
            format_args!(
                "offset {} of the {state} transaction {} was read",
                record.offset, entry.id
            ),
            &[&write.first, &entry, &read],
        );
    }
}

pub(super) fn hanging(log: &Log<'_>, report: &mut Report) {
    for &read in &log.final_reads {
        if let Some(stable_end) = read.stable_end.filter(|it| *it < read.end) {
            let blocker = log.range(stable_end, stable_end.next()).first();
            report.add(
                Check::HangingTransaction,
                log,
                format_args!(
                    "the last stable offset stays at {stable_end} of {}",
                    read.end
                ),
                &[&blocker.map(|record| record.first), &read],
            );
        }
    }
}

/// The producer instances of a run.
struct Takeovers<'a> {
    inits: HashMap<u32, &'a ProducerInit>,
    /// For each transactional id, the latest start of an `InitProducerId` that has completed.
    latest: BTreeMap<&'a str, Timeline<Duration, &'a ProducerInit>>,
}

impl<'a> Takeovers<'a> {
    fn new(history: &'a History) -> Self {
        let mut by_id: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for init in &history.producer_inits {
            let points = by_id.entry(init.transactional_id.as_str()).or_default();
            points.push((init.completed, init.invoked, init));
        }
        let timelines = by_id
            .into_iter()
            .map(|(id, it)| (id, Timeline::from_iter(it)));
        Self {
            inits: history
                .producer_inits
                .iter()
                .map(|it| (it.instance, it))
                .collect(),
            latest: timelines.collect(),
        }
    }

    /// Returns an instance that had certainly fenced the producer of `transaction` before `time`.
    fn fenced_by(&self, transaction: &Transaction, time: Duration) -> Option<&'a ProducerInit> {
        let own = self.inits.get(&transaction.instance)?;
        let timeline = self.latest.get(own.transactional_id.as_str())?;
        let (invoked, successor) = timeline.highest_before(time)?;
        (invoked > own.completed).then_some(successor)
    }
}

pub(super) fn zombies(
    history: &History,
    logs: &Logs<'_>,
    decisions: &Decisions<'_>,
    report: &mut Report,
) {
    let takeovers = Takeovers::new(history);
    for log in logs.values().filter(|log| !log.settings.lossy) {
        for record in &log.records {
            if let Some(write) = record.write
                && let Some(entry) = record.transaction().and_then(|id| decisions.entry(id))
                && let Some(successor) = takeovers.fenced_by(entry, write.first.invoked)
            {
                report.add(
                    Check::ZombieProducer,
                    log,
                    format_args!(
                        "the fenced instance {} wrote {}",
                        entry.instance, record.content
                    ),
                    &[&successor, &record.first],
                );
            }
        }
    }
    // A client library commits an empty transaction without a request.
    let with_records = history.attempts.iter().filter_map(|it| it.transaction);
    let with_offsets = history
        .offset_commits
        .iter()
        .filter_map(|it| it.transaction);
    let used: BTreeSet<u64> = with_records.chain(with_offsets).collect();
    for entry in used.into_iter().filter_map(|id| decisions.entry(id)) {
        if let Some(decision) = decisions.get(entry.id).filter(|it| it.is_commit)
            && let Some(successor) = takeovers.fenced_by(entry, entry.invoked)
        {
            report.add(
                Check::ZombieProducer,
                &successor.transactional_id,
                format_args!(
                    "the fenced instance {} committed {}",
                    entry.instance, entry.id
                ),
                &[&successor, &decision.proof],
            );
        }
    }
}
