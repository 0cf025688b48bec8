//! `trimaran queue list` and `describe`: show the state of queues.

use std::collections::BTreeSet;
use std::time::Duration;

use trimaran_api::paths;
use trimaran_api::rest::queues::{
    DeadLetterStatus, QueueCounts, QueueDescription, QueueMember, QueuePartition, QueueProblem,
    QueueSummary,
};

use super::values::Group;
use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{list, printable, table};

/// The titles of the cells that [`count_cells`] returns.
const COUNTS: [&str; 4] = ["BACKLOG", "IN-FLIGHT", "DELAYED", "OLDEST"];

/// Fetches the description of a queue.
pub(super) async fn fetch(connection: &Connection, group: &Group) -> Result<QueueDescription> {
    connection.get(&group.path(paths::QUEUE), &[]).await
}

/// Formats the queues as a table.
pub(super) fn format_queues(queues: &[QueueSummary]) -> String {
    if queues.is_empty() {
        return "no queues yet; try: trimaran queue receive GROUP TOPIC".to_owned();
    }
    let row = |queue: &QueueSummary| {
        let mut row = vec![
            queue.group.clone(),
            list(&queue.topics),
            queue.members.to_string(),
        ];
        row.extend(count_cells(&queue.totals));
        let letters = queue.dead_letters.as_ref();
        row.push(or_dash(letters.and_then(|it| it.awaiting_redrive)));
        row.push(format_problems(&queue.problems));
        row
    };
    let mut header = vec!["GROUP", "TOPICS", "MEMBERS"];
    header.extend(COUNTS);
    header.extend(["DEAD-LETTERS", "PROBLEMS"]);
    table(&header, queues.iter().map(row).collect())
}

/// Formats the description of a queue as text.
pub(super) fn format_description(queue: &QueueDescription) -> String {
    let totals = &queue.totals;
    let [backlog, in_flight, delayed, oldest] = count_cells(totals);
    let mut sections = vec![format!(
        "Queue: {}  Coordinator: broker {}  Kafka members: {}\n\
         Backlog: {backlog}  In flight: {in_flight}  Delayed: {delayed}  Oldest: {oldest}\n\
         Acknowledged: {}  Redelivered: {}  Dead-lettered: {}  Discarded: {}  Expired: {}\n\
         Skipped: {}  Purged: {}  Requeued: {}\n{}",
        printable(&queue.group),
        queue.coordinator,
        queue.members.len(),
        totals.acknowledged,
        totals.redelivered,
        totals.dead_lettered,
        totals.discarded,
        totals.expired,
        totals.skipped,
        totals.purged,
        totals.requeued,
        format_dead_letters(queue.dead_letters.as_ref(), totals.dead_letters_pending),
    )];
    if !queue.members.is_empty() {
        let rows = queue.members.iter().map(member_row).collect();
        sections.push(table(&["MEMBER", "CLIENT", "HOST", "TOPICS"], rows));
    }
    if !queue.partitions.is_empty() {
        let mut header = vec!["TOPIC", "PARTITION", "START", "NEXT"];
        header.extend(COUNTS);
        header.push("PROBLEMS");
        let rows = queue.partitions.iter().map(partition_row).collect();
        sections.push(table(&header, rows));
    }
    sections.join("\n\n")
}

fn format_dead_letters(status: Option<&DeadLetterStatus>, pending: u64) -> String {
    let Some(status) = status else {
        return "Dead-letter topic: none (rejected and exhausted records are discarded)".to_owned();
    };
    let line = format!(
        "Dead-letter topic: {}  Awaiting redrive: {}  Not stored yet: {pending}",
        status.topic,
        or_dash(status.awaiting_redrive),
    );
    match &status.error {
        Some(error) => format!("{line}\nCannot store dead letters: {}", printable(error)),
        None => line,
    }
}

fn member_row(member: &QueueMember) -> Vec<String> {
    vec![
        member.member_id.clone(),
        member.client_id.clone(),
        member.host.clone(),
        list(&member.topics),
    ]
}

fn partition_row(partition: &QueuePartition) -> Vec<String> {
    let mut row = vec![
        partition.topic.to_string(),
        partition.partition.to_string(),
        partition.start_offset.to_string(),
        partition.next_offset.to_string(),
    ];
    row.extend(count_cells(&partition.counts));
    row.push(format_problems(&partition.problems));
    row
}

fn format_problems(problems: &BTreeSet<QueueProblem>) -> String {
    let names: Vec<_> = problems.iter().map(|it| it.name()).collect();
    or_dash((!names.is_empty()).then(|| names.join(",")))
}

fn count_cells(counts: &QueueCounts) -> [String; 4] {
    let oldest = counts.oldest_age_seconds.map(|seconds| {
        let age = Duration::try_from_secs_f64(seconds).unwrap_or_default();
        humantime::format_duration(Duration::from_secs(age.as_secs()))
    });
    [
        or_dash(counts.backlog),
        counts.in_flight.to_string(),
        counts.delayed.to_string(),
        or_dash(oldest),
    ]
}

/// Formats a value, or `-` if it is absent.
pub(super) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}
