//! Describes the data plane's failures as problems, each with its cause and remedy.

use std::collections::BTreeMap;
use std::time::Duration;

use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_commit_log::PRODUCERS_MAX;
use trimaran_data_plane::failures::{Failure, FailureKind, FailureSubject};
use trimaran_data_plane::partition::PartitionHandle;
use trimaran_data_plane::producer_budget::DeduplicationWindow;
use trimaran_data_plane::replicas::{DataDirStatus, Replicas};
use trimaran_metadata::MetadataImage;
use trimaran_types::TopicIdPartition;

/// The number of partitions that a summary lists by name.
const NAMES_MAX: usize = 5;
/// The number of partitions in a suggested command.
const COMMAND_NAMES_MAX: usize = 200;
/// A shorter window is reported. Kafka's producers retry for two minutes, and librdkafka's for five.
const DEDUPLICATION_WINDOW_MIN: Duration = Duration::from_secs(5 * 60);

pub(super) fn problems(replicas: &Replicas) -> Vec<Problem> {
    let context = replicas.context();
    let mut problems = of_failures(&context.current_image(), context.failures.current());
    problems.extend(replicas.dir_statuses().iter().filter_map(of_directory));
    problems.extend(of_disks(replicas));
    problems.extend(of_stragglers(replicas));
    problems.extend(super::space::problems(replicas));
    problems.extend(of_offline_replicas(replicas));
    problems.extend(of_kept_records(replicas));
    problems.extend(super::saved_tails::problems(replicas));
    problems.extend(of_lost_starts(replicas));
    problems.extend(super::set_aside::problems(
        &replicas.dirs().set_aside_dirs(),
    ));
    problems.extend(of_missing_logs(replicas));
    problems.extend(
        replicas
            .producer_budget()
            .shortest_window()
            .and_then(of_short_window),
    );
    problems
}

fn of_short_window(window: DeduplicationWindow) -> Option<Problem> {
    (window.length < DEDUPLICATION_WINDOW_MIN).then(|| Problem {
        kind: kinds::DEDUPLICATION_WINDOW.to_owned(),
        severity: Severity::Degraded,
        summary: format!(
            "{} has forgotten a producer id or idempotency key after only {} s, so a later retry is stored twice",
            window.partition,
            window.length.as_secs()
        ),
        cause: format!(
            "clients create them faster than the broker can remember them: producer.state.max.bytes limits \
             them in all partitions, and one partition holds {PRODUCERS_MAX}"
        ),
        remedy: "raise producer.state.max.bytes, reuse producers, put more records of fewer partitions into \
                 each request, or spread the requests over more partitions"
            .to_owned(),
        partitions: 1,
    })
}

fn of_directory(dir: &DataDirStatus) -> Option<Problem> {
    let path = dir.path.display();
    let (summary, cause, remedy) = match &dir.failure {
        Some(failure) => (
            format!("the log directory {path} has failed"),
            failure.clone(),
            if dir.has_panicked() {
                "report the bug, then restart the broker"
            } else {
                "check the disk, then restart the broker"
            },
        ),
        None => (
            format!("the log directory {path} rejects writes"),
            dir.warning()?,
            "free disk space or file descriptors; writes then resume",
        ),
    };
    Some(Problem {
        kind: kinds::LOG_DIRECTORY.to_owned(),
        severity: Severity::Degraded,
        summary,
        cause,
        remedy: remedy.to_owned(),
        partitions: dir.lacking_space + dir.unopened,
    })
}

/// Returns the faults of the directories that are still in service.
fn of_disks(replicas: &Replicas) -> impl Iterator<Item = Problem> {
    let context = replicas.context();
    let bypassed = context.disks.bypassed();
    let statuses = context.disks.statuses().into_iter();
    statuses.filter_map(move |(id, status)| {
        replicas.dirs().get(id).filter(|dir| !dir.has_failed())?;
        let problem = Problem::of_disk("the log directory", &status, bypassed.contains_key(&id))?;
        let image = context.current_image();
        let partitions = image.replicas_in_directory(context.broker_id, id);
        Some(Problem {
            partitions,
            ..problem
        })
    })
}

/// One problem for each broker that delays partitions which this broker leads.
fn of_stragglers(replicas: &Replicas) -> impl Iterator<Item = Problem> {
    let image = replicas.context().current_image();
    let mut by_broker = BTreeMap::<_, Vec<String>>::new();
    for report in replicas.stragglers() {
        let (id, straggler) = (report.partition, report.straggler);
        let name = image
            .topics
            .get(id.topic_id)
            .map(|it| format!("{}-{}", it.name, id.partition));
        by_broker
            .entry((straggler.replica, straggler.is_silent))
            .or_default()
            .extend(name);
    }
    for follower in replicas.slow_followers() {
        let names = image
            .partitions_led_by(replicas.context().broker_id)
            .filter(|led| led.state.replicas.contains(&follower))
            .map(|led| format!("{}-{}", led.topic.name, led.partition));
        by_broker.insert((follower, false), names.collect());
    }
    by_broker.retain(|_, names| !names.is_empty());
    by_broker
        .into_iter()
        .map(|((broker, is_silent), names)| Problem {
            kind: kinds::STRAGGLER.to_owned(),
            severity: Severity::Degraded,
            summary: format!("broker {broker} has delayed the writes to {}", list(&names)),
            cause: if is_silent {
                "it stopped responding"
            } else {
                "it is far slower than the other replicas"
            }
            .to_owned(),
            remedy: format!(
                "check the disks and the network of broker {broker}; it returns by itself"
            ),
            partitions: names.len(),
        })
}

fn of_offline_replicas(replicas: &Replicas) -> Option<Problem> {
    let cause = replicas.out_of_service_reasons().into_iter().next()?;
    let names = replicas.out_of_service();
    Some(Problem {
        kind: kinds::REPLICAS_OFFLINE.to_owned(),
        severity: Severity::Degraded,
        summary: format!("replicas are out of service: {}", list(&names)),
        cause,
        remedy: "remove the cause; /readyz of this broker lists it for each replica".to_owned(),
        partitions: names.len(),
    })
}

/// One problem for the partitions that can be recovered, and one for those that have been.
fn of_kept_records(replicas: &Replicas) -> impl Iterator<Item = Problem> {
    let image = replicas.context().current_image();
    let is_recovering = |handle: &PartitionHandle| {
        let state = image.partition(handle.id());
        state.is_some_and(|state| state.history.is_recovering)
    };
    let handles = replicas.keeping_committed_records();
    let (recovered, others) = handles.into_iter().partition(is_recovering);
    let discard = "a recovery has already elected another log; if this one is the better, recover \
                   again; otherwise save its records with `trimaran log dump --records --json` on this broker, then: trimaran elect --discard";
    let recoverable = describe_kept_records(others, "trimaran elect --recover");
    recoverable
        .into_iter()
        .chain(describe_kept_records(recovered, discard))
}

fn of_lost_starts(replicas: &Replicas) -> Option<Problem> {
    let mut handles = replicas.serving_without_start();
    handles.sort_by(|left, right| left.topic().cmp(right.topic()));
    let names: Vec<String> = handles.iter().map(|it| it.topic().to_string()).collect();
    let (first, status) = (names.first()?, handles.first()?.status());
    Some(Problem {
        kind: kinds::DAMAGED_LOG.to_owned(),
        severity: Severity::Critical,
        summary: format!(
            "the only replica of {} has lost its oldest segments",
            list(&names)
        ),
        cause: format!(
            "neither retention nor a client has deleted them, so no new replica may copy the log; in {first}, they had the offsets {} to {}",
            status.lost_from?,
            status.local_start.plus(-1)
        ),
        remedy: format!(
            "put the segment files back into logs/{first}, or create the file accept-data-loss there; then restart this broker"
        ),
        partitions: names.len(),
    })
}

/// The remedy is `command`, followed by the names of the partitions.
fn describe_kept_records(mut handles: Vec<PartitionHandle>, command: &str) -> Option<Problem> {
    handles.sort_by(|left, right| left.topic().cmp(right.topic()));
    let names: Vec<String> = handles
        .iter()
        .map(|handle| handle.topic().to_string())
        .collect();
    let first = names.first()?;
    let status = handles.first()?.status();
    Some(Problem {
        kind: kinds::COMMITTED_RECORDS.to_owned(),
        severity: Severity::Critical,
        summary: format!(
            "committed records of {} are missing on the leader",
            list(&names)
        ),
        cause: format!(
            "no unclean election explains that, so this broker keeps them and has stopped \
             replicating; in {first}, they lie between the offsets {} and {}",
            status.kept_from?.max(status.local_start),
            status.log_end
        ),
        remedy: format!(
            "{command} {}",
            names[..names.len().min(COMMAND_NAMES_MAX)].join(" ")
        ),
        partitions: names.len(),
    })
}

fn of_missing_logs(replicas: &Replicas) -> Option<Problem> {
    let names = replicas.started_empty();
    (!names.is_empty()).then(|| Problem {
        kind: kinds::MISSING_LOGS.to_owned(),
        severity: Severity::Note,
        summary: format!("these in-sync replicas started empty: {}", list(&names)),
        cause:
            "this disk has never had their logs; either the broker stopped while it was creating \
                them, or the disk is a copy from before their creation"
                .to_owned(),
        remedy: "if the disk is an old copy, their records remain only on other replicas or on a \
                 newer copy; otherwise no action is needed"
            .to_owned(),
        partitions: names.len(),
    })
}

/// One problem for each kind of failure, and one for each leader that cannot be fetched from.
fn of_failures(image: &MetadataImage, failures: Vec<Failure>) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut by_kind: BTreeMap<FailureKind, BTreeMap<String, Failure>> = BTreeMap::new();
    for failure in failures {
        let id = match failure.subject {
            FailureSubject::Replica(id) => id,
            FailureSubject::Leader(leader) => {
                problems.push(describe(&failure, &format!("broker {leader}"), 0));
                continue;
            }
        };
        // Report `CommitStalled` and `AppendsTimingOut` as one problem. The stall sorts first, so its more
        // precise cause is used.
        let kind = match failure.kind {
            FailureKind::CommitStalled => FailureKind::AppendsTimingOut,
            kind => kind,
        };
        if let Some(name) = reportable_name(image, kind, id) {
            let of_kind = by_kind.entry(kind).or_default();
            of_kind.entry(name).or_insert(failure);
        }
    }
    for of_kind in by_kind.into_values() {
        let names: Vec<String> = of_kind.keys().cloned().collect();
        let first = of_kind.values().next();
        problems.extend(first.map(|first| describe(first, &list(&names), names.len())));
    }
    problems
}

/// The partition's name, or `None` if the failure is not reported: the partition was deleted, or writes fail
/// because the ISR is below its minimum, which the metadata already shows.
fn reportable_name(
    image: &MetadataImage,
    kind: FailureKind,
    id: TopicIdPartition,
) -> Option<String> {
    let (topic, state) = (image.topics.get(id.topic_id)?, image.partition(id)?);
    let is_under_min_isr = state.isr.len() < image.min_insync_replicas(&topic.name, state);
    let is_explained = kind == FailureKind::AppendsTimingOut && is_under_min_isr;
    (!is_explained).then(|| format!("{}-{}", topic.name, id.partition))
}

fn describe(failure: &Failure, subjects: &str, partitions: usize) -> Problem {
    let seconds = failure.duration.as_secs();
    let (kind, severity, summary, remedy) = match failure.kind {
        FailureKind::CommitStalled | FailureKind::AppendsTimingOut => (
            kinds::WRITES_TIMING_OUT,
            Severity::Critical,
            format!("writes to {subjects} have been timing out for {seconds} s"),
            "check the disks of the leader and its followers, the network between them, and \
             `trimaran quorum`; stopping the faulty broker lets the other replicas continue",
        ),
        FailureKind::CompactionFailing => (
            kinds::COMPACTION,
            Severity::Degraded,
            format!("the log cleaner has been failing to compact {subjects} for {seconds} s"),
            "remove the cause; the cleaner retries by itself",
        ),
        FailureKind::CompactionAbandoned => (
            kinds::COMPACTION,
            Severity::Degraded,
            format!(
                "the log cleaner has given up on {subjects}, so the log grows without compaction"
            ),
            "inspect the log with `trimaran log verify`, remove the cause, and restart the broker",
        ),
        FailureKind::LastReplicaDamaged => (
            kinds::DAMAGED_LOG,
            Severity::Critical,
            format!(
                "the only in-sync replica of {subjects} is damaged; some records cannot be read"
            ),
            "check the disk; restore the partition's directory from a copy, or create the file \
             accept-data-loss in it to give up only the damaged records; then restart the broker; see \
             \"A damaged log\" in docs/operate/recovery.md",
        ),
        FailureKind::FollowerStalled => (
            kinds::REPLICATION,
            Severity::Degraded,
            format!("replication of {subjects} has made no progress for {seconds} s"),
            "check this broker's disk, and the leader's log with `trimaran log verify`",
        ),
        FailureKind::FetchFailing => (
            kinds::REPLICATION,
            Severity::Degraded,
            format!("replication from {subjects} has been failing for {seconds} s"),
            "check the network between the two brokers, and the leader's advertised.listeners.inter_node",
        ),
    };
    Problem {
        kind: kind.to_owned(),
        severity,
        summary,
        cause: failure.cause.clone(),
        remedy: remedy.to_owned(),
        partitions,
    }
}

/// The first few names, and the number of the others.
pub(super) fn list(names: &[String]) -> String {
    let (shown, rest) = names.split_at(names.len().min(NAMES_MAX));
    match rest.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use trimaran_test_replicas::image;

    use super::*;

    #[test]
    fn failures_of_one_kind_are_one_problem_that_counts_each_partition_once() {
        let image = image("orders", &[Some(1); 7]);
        let ids: Vec<TopicIdPartition> = image.partitions().map(|it| it.id()).collect();
        let failure = |kind, id: &TopicIdPartition, cause: &str| Failure {
            kind,
            subject: FailureSubject::Replica(*id),
            cause: cause.to_owned(),
            duration: Duration::from_secs(12),
        };
        let mut failures = vec![failure(FailureKind::CommitStalled, &ids[0], "disk")];
        let timeouts = ids.iter();
        failures.extend(timeouts.map(|id| failure(FailureKind::AppendsTimingOut, id, "timeout")));
        let [problem] = &of_failures(&image, failures)[..] else {
            panic!("expected one problem");
        };
        assert_eq!(
            problem.summary,
            "writes to orders-0, orders-1, orders-2, orders-3, orders-4 and 2 more have been timing \
             out for 12 s"
        );
        assert_eq!((problem.partitions, problem.cause.as_str()), (7, "disk"));
    }
}
