//! Derives the problems of queues, for their descriptions and for `trimaran health`.

use std::collections::BTreeSet;
use std::time::Duration;

use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_api::rest::queues::{QueueDescription, QueueProblem};
use trimaran_broker_cluster::wall_clock;
use trimaran_coordinator::SharePartitionDescription;
use trimaran_types::{Offset, Timestamp};

use super::QueueOps;
use super::describe::Detail;

/// How long a loss degrades the cluster's health, unless an operator moves the queue.
const LOSS_REPORT_MS: i64 = 60 * 60 * 1_000;
/// Timeout for the queries to the coordinators, and again for those to the leaders.
const TIMEOUT: Duration = Duration::from_millis(500);
/// The most problems that a broker lists. One more counts the others.
const LISTED_MAX: usize = 20;

/// Returns the problems of a partition. `log` has its start and end, if the leader responded.
pub(super) fn of_partition(
    state: &SharePartitionDescription,
    log: Option<(Offset, Offset)>,
    has_dead_letter_error: bool,
) -> BTreeSet<QueueProblem> {
    let is_recent = |time: Timestamp| wall_clock::now().0.saturating_sub(time.0) < LOSS_REPORT_MS;
    let (log_start, end) = log.unwrap_or((Offset::ZERO, Offset(i64::MAX)));
    let losses = state.losses;
    let is_discarding = losses.discarded_at.is_some_and(is_recent);
    let conditions = [
        (
            QueueProblem::Stalled,
            state.is_full && state.next_offset < end,
        ),
        (
            QueueProblem::Blocked,
            has_dead_letter_error && state.dead > 0,
        ),
        (QueueProblem::Discarding, is_discarding),
        (
            QueueProblem::Expiring,
            losses.expired_at.is_some_and(is_recent) || state.start_offset < log_start,
        ),
        (
            QueueProblem::Recoverable,
            !is_discarding && losses.discarded.is_some_and(|it| it.end > log_start),
        ),
    ];
    conditions
        .into_iter()
        .filter_map(|(problem, holds)| holds.then_some(problem))
        .collect()
}

/// Returns the problems of all partitions of a queue.
pub(super) fn of_queue(queue: &QueueDescription) -> BTreeSet<QueueProblem> {
    queue
        .partitions
        .iter()
        .flat_map(|it| &it.problems)
        .copied()
        .collect()
}

impl QueueOps {
    /// Returns the problems of the queues that this broker coordinates. It checks no permission.
    pub(crate) async fn queue_problems(&self) -> Vec<Problem> {
        let snapshots = self.snapshot_responsive_queues(TIMEOUT).await;
        let mut problems = Vec::new();
        for queue in self.measure_all(snapshots, TIMEOUT, Detail::Offsets).await {
            problems.extend(of_queue(&queue).into_iter().map(|it| explain(&queue, it)));
        }
        problems.sort_by_key(|it| std::cmp::Reverse(it.severity));
        let unlisted = problems.len().saturating_sub(LISTED_MAX + 1);
        problems.truncate(LISTED_MAX + 1);
        if let Some(last) = problems.last_mut().filter(|_| unlisted > 0) {
            last.summary += &format!("; `trimaran queue list` shows {unlisted} more problems");
        }
        problems
    }
}

fn explain(queue: &QueueDescription, problem: QueueProblem) -> Problem {
    let totals = &queue.totals;
    let (summary, cause, remedy) = match problem {
        QueueProblem::Stalled => (
            "delivers no new records".to_owned(),
            format!(
                "too many are unfinished: {} are delayed, and {} wait for their dead letters",
                totals.delayed, totals.dead_letters_pending
            ),
            "repair the workers or the dead-letter topic; see `trimaran queue describe GROUP`",
        ),
        QueueProblem::Blocked => (
            format!("cannot store {} dead letters", totals.dead_letters_pending),
            queue
                .dead_letters
                .as_ref()
                .and_then(|it| it.error.clone())
                .unwrap_or_default(),
            "remove the cause; the records are kept, and the broker retries by itself",
        ),
        QueueProblem::Discarding | QueueProblem::Recoverable => (
            format!("has discarded records, {} in total", totals.discarded),
            "they were rejected or reached the delivery limit, and there was no dead-letter topic"
                .to_owned(),
            "`trimaran queue seek GROUP --to discarded` delivers them again; set \
             errors.deadletterqueue.topic.name and share.retry.backoff.ms",
        ),
        QueueProblem::Expiring => (
            "has lost unfinished records".to_owned(),
            "retention, a deletion of records or an unclean election removed them first".to_owned(),
            "add workers or raise the topic's retention; delete the queue if it is no longer used",
        ),
    };
    let name: String = queue.group.chars().take(200).collect();
    Problem {
        kind: kinds::QUEUE.to_owned(),
        severity: if problem == QueueProblem::Recoverable {
            Severity::Note
        } else {
            Severity::Degraded
        },
        summary: format!("the queue {name:?} {summary}"),
        cause,
        remedy: remedy.to_owned(),
        partitions: queue
            .partitions
            .iter()
            .filter(|it| it.problems.contains(&problem))
            .count(),
    }
}
