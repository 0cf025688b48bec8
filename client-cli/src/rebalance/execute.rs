//! Starts the reassignments of a plan and waits for them to complete.

use std::time::Duration;

use indicatif::{HumanBytes, ProgressBar, ProgressDrawTarget, ProgressStyle};
use reqwest::Method;
use serde_json::Value;
use tokio::time::Instant;
use trimaran_api::rest::{ReassignmentData, ReassignmentPlan};

use crate::connection::Connection;
use crate::failure::Result;
use crate::reassign;

/// Interval between polls of the ongoing reassignments.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long failed polls are retried. Reassignments can take hours and continue while a broker
/// restarts, so a brief outage must not end the wait.
const POLL_RETRY_TIMEOUT: Duration = Duration::from_secs(120);

/// Starts all reassignments of a plan atomically and waits for them to complete. Returns their
/// number.
pub(crate) async fn execute_plan(
    connection: &Connection,
    plan: &ReassignmentPlan,
) -> Result<usize> {
    let cluster_id = connection.cluster_id().await?;
    let path = format!("v3/clusters/{cluster_id}/topics/-/partitions/-/reassignment");
    let _: Value = connection
        .send_mutation(Method::POST, &path, Some(plan))
        .await?;
    let is_planned = |it: &ReassignmentData| {
        let same = |planned: &trimaran_api::rest::PlannedReassignment| {
            planned.topic_name == it.topic_name && planned.partition_id == it.partition_id
        };
        plan.data.iter().any(same)
    };
    wait_for_reassignments(connection, plan.data.len(), is_planned).await?;
    Ok(plan.data.len())
}

/// Waits for the `count` reassignments that match `is_tracked` to complete, and shows their
/// progress.
pub(crate) async fn wait_for_reassignments(
    connection: &Connection,
    count: usize,
    is_tracked: impl Fn(&ReassignmentData) -> bool,
) -> Result {
    let bar = progress_bar(count);
    loop {
        let mut moving = with_retries(|| reassign::fetch_reassignments(connection)).await?;
        moving.retain(&is_tracked);
        let completed = count.saturating_sub(moving.len());
        bar.set_position(u64::try_from(completed).unwrap_or(u64::MAX));
        if moving.is_empty() {
            bar.finish_and_clear();
            return Ok(());
        }
        let left: u64 = moving.iter().filter_map(|it| it.bytes_left).sum();
        bar.set_message(format!("{} left to copy", HumanBytes(left)));
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Retries `request` until it succeeds or `POLL_RETRY_TIMEOUT` elapses.
pub(crate) async fn with_retries<T, F: Future<Output = Result<T>>>(
    request: impl Fn() -> F,
) -> Result<T> {
    let deadline = Instant::now() + POLL_RETRY_TIMEOUT;
    loop {
        match request().await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}

fn progress_bar(moves: usize) -> ProgressBar {
    let length = u64::try_from(moves).ok();
    let bar = ProgressBar::with_draw_target(length, ProgressDrawTarget::stderr());
    let template = "{spinner} {pos} of {len} partitions moved, {msg}  {elapsed}";
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    if !bar.is_hidden() {
        bar.enable_steady_tick(Duration::from_millis(100));
    }
    bar
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::failure::Failure;

    #[tokio::test]
    async fn failed_poll_is_retried() {
        let attempts = Cell::new(0);
        let request = || async {
            attempts.set(attempts.get() + 1);
            match attempts.get() {
                1 => Err(Failure::failed("cannot reach h:1")),
                _ => Ok(()),
            }
        };
        assert_eq!(with_retries(request).await, Ok(()));
    }
}
