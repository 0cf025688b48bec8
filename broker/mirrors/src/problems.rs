//! What `health` reports about mirrors. Each broker reports on the partitions that it leads and the
//! mirrors that it syncs.

use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_api::rest::mirrors::{MirrorState, MirrorStatus};
use trimaran_broker_cluster::wall_clock;
use trimaran_types::TopicIdPartition;

use super::MirrorOps;
use super::readiness::CUT_OVERDUE_MS;
use super::status::{StatusFacts, SyncReport};

/// A failure that lasts less, such as a leader change, is not reported.
const PATIENCE_MS: u64 = 10_000;

impl MirrorOps {
    /// Returns this broker's problems with mirrors.
    pub(crate) fn mirror_problems(&self) -> Vec<Problem> {
        let facts = self.local_facts();
        let mut problems = Vec::new();
        for mirror in facts.image.mirrors.iter() {
            let status = facts.mirror_status(mirror);
            problems.extend(partition_problems(&facts, &status));
            if let Some(sync) = facts.syncs.get(&mirror.name) {
                problems.extend(sync_problems(&status, sync));
                problems.extend(cut_problem(&status, sync));
            }
        }
        problems
    }
}

fn problem(
    severity: Severity,
    summary: String,
    cause: String,
    remedy: String,
    partitions: usize,
) -> Problem {
    let kind = kinds::MIRROR.to_owned();
    Problem {
        kind,
        severity,
        summary,
        cause,
        remedy,
        partitions,
    }
}

fn partition_problems(facts: &StatusFacts, mirror: &MirrorStatus) -> Vec<Problem> {
    let name = &mirror.name;
    let states = [
        (MirrorState::Stopped, Severity::Degraded, "have stopped"),
        (
            MirrorState::Retrying,
            Severity::Degraded,
            "make no progress",
        ),
        (
            MirrorState::Promoting,
            Severity::Critical,
            "do not become writable",
        ),
        (
            MirrorState::Reversing,
            Severity::Degraded,
            "do not finish their reversal",
        ),
        (MirrorState::Paused, Severity::Note, "are paused"),
    ];
    let problems = states.into_iter().filter_map(|(state, severity, verb)| {
        let partitions = mirror.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(move |partition| (topic, partition))
        });
        let mut affected = partitions.filter(|(topic, partition)| {
            let id = TopicIdPartition {
                topic_id: topic.topic_id,
                partition: partition.partition,
            };
            let is_lasting = |idle_ms| {
                idle_ms > PATIENCE_MS || matches!(state, MirrorState::Stopped | MirrorState::Paused)
            };
            partition.state == state
                && facts
                    .fetch_report(id)
                    .is_some_and(|report| is_lasting(report.idle_ms))
        });
        let (topic, first) = affected.next()?;
        let count = affected.count() + 1;
        let cause = first
            .problem
            .as_deref()
            .unwrap_or("an operator has paused the mirror");
        let command = if state == MirrorState::Paused {
            "resume"
        } else {
            "status"
        };
        Some(problem(
            severity,
            format!("{count} partitions of mirror {name} {verb}"),
            format!("{}-{}: {cause}", topic.name, first.partition),
            format!("run `trimaran mirror {command} {name}`"),
            count,
        ))
    });
    problems.collect()
}

/// Reports a standby whose source responds, but whose failover points do not advance.
fn cut_problem(mirror: &MirrorStatus, sync: &SyncReport) -> Option<Problem> {
    let since = sync
        .cut_at
        .or(sync.first_synced_at)
        .filter(|_| mirror.options.standby && mirror.failover.is_some())?;
    let name = &mirror.name;
    (sync.synced_at?.0.abs_diff(since.0) > CUT_OVERDUE_MS).then(|| problem(Severity::Degraded,
format!("standby {name} has no recent consistent cut, and delays deletions and compaction by up to an hour"),
"a partition is behind or has stopped, or the source cannot hold its transactions".to_owned(),
format!("run `trimaran mirror status {name}` here, and `trimaran health` against the source"), 0))
}

fn sync_problems(mirror: &MirrorStatus, sync: &SyncReport) -> Vec<Problem> {
    let name = &mirror.name;
    let mut problems = Vec::new();
    let is_lasting = sync
        .failing_since
        .is_some_and(|since| wall_clock::now().0.abs_diff(since.0) > PATIENCE_MS);
    if let Some(error) = sync.errors.first().filter(|_| is_lasting) {
        let (severity, summary, remedy) = match mirror.state.is_writable() {
            true => (
                Severity::Note,
                "cannot watch its source for forgotten producers",
                format!("once the source is retired, run `trimaran mirror delete {name}`"),
            ),
            false => (
                Severity::Degraded,
                "cannot copy topics, settings or offsets",
                format!(
                    "correct the cause, or change the connection with `trimaran mirror update {name}`"
                ),
            ),
        };
        problems.push(problem(
            severity,
            format!("mirror {name} {summary}"),
            error.clone(),
            remedy,
            0,
        ));
    }
    if let Some(first) = sync.skipped_topics.first() {
        problems.push(problem(
            Severity::Degraded,
            format!("mirror {name} cannot copy {} of its selected topics", sync.skipped_topics.len()),
            format!("{}: {}", first.name, first.reason),
            format!("correct the cause, or leave the topics out with `trimaran mirror update {name} --exclude-topics`"),
            0,
        ));
    }
    let writable = mirror
        .topics
        .iter()
        .filter(|topic| topic.state.is_writable());
    let partitions = writable.flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(move |partition| (&topic.name, partition.lag_records.unwrap_or(0)))
    });
    let uncopied: Vec<_> = partitions.filter(|(_, records)| *records > 0).collect();
    if let Some((topic, _)) = uncopied.first() {
        let records: u64 = uncopied.iter().map(|(_, records)| records).sum();
        problems.push(problem(
            Severity::Degraded,
            format!("the source of mirror {name} has {records} records that were never copied"),
            format!("a producer wrote to the source's topic {topic} after the copy had ended"),
            format!("move the producer and recover its records, for example with `trimaran mirror reverse`; then run `trimaran mirror delete {name}`"),
            uncopied.len(),
        ));
    }
    problems
}
