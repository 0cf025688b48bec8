//! `trimaran backup list` and `trimaran backup checkpoint`.

use std::time::{Duration, Instant};

use indicatif::HumanBytes;
use trimaran_api::paths;
use trimaran_api::rest::backup::{BackupCheckpoint, CheckpointList, RequestedCheckpoint};

use super::CONFLICT;
use super::status::verdict_line;
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Report, counted, notice, printable, timestamp};
use crate::steps::{STEP_TIMEOUT, post_step};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time after which the command explains what it is waiting for.
const USUAL_DURATION: Duration = Duration::from_secs(30);

pub(super) async fn fetch(
    connection: &Connection,
    from: Option<String>,
    cluster: Option<String>,
) -> Result<CheckpointList> {
    let parameters = [("from", from), ("cluster", cluster)];
    let query: Vec<_> = parameters
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect();
    connection
        .long_poll(paths::BACKUP_CHECKPOINTS, &query, STEP_TIMEOUT)
        .await
}

pub(super) async fn request(connection: &Connection) -> Result<RequestedCheckpoint> {
    Ok(post_step(connection, paths::BACKUP_CHECKPOINTS, &(), |_| true).await?)
}

/// Returns a consistent checkpoint with everything that was committed before the call.
pub(super) async fn write(connection: &Connection, wait: Duration) -> Result<BackupCheckpoint> {
    let started = Instant::now();
    let RequestedCheckpoint { requested_at } = request(connection).await?;
    let mut has_explained_wait = false;
    while started.elapsed() < wait {
        tokio::time::sleep(POLL_INTERVAL).await;
        if !has_explained_wait && started.elapsed() > USUAL_DURATION {
            notice(
                "still waiting: a checkpoint needs every partition's leader, and the bucket; see 'trimaran health'",
            );
            has_explained_wait = true;
        }
        let newest = match fetch(connection, None, None).await {
            // A new cluster has no backup yet.
            Err(failure) if failure.error_code() == Some(CONFLICT) => None,
            result => result?.checkpoints.pop(),
        };
        if let Some(checkpoint) = newest.filter(|checkpoint| checkpoint.complete_at >= requested_at)
        {
            return match &checkpoint.inconsistency {
                None => Ok(checkpoint),
                Some(cause) => Err(Failure::failed(format!(
                    "the checkpoint is inconsistent: {cause}"
                ))
                .try_next("trimaran health")),
            };
        }
    }
    Err(
        Failure::failed("the checkpoint is not written yet; the brokers keep trying")
            .try_next("trimaran health"),
    )
}

pub(super) fn format_written(checkpoint: &BackupCheckpoint) -> String {
    let caveat = checkpoint.caveat.as_ref();
    let caveat = caveat.map(|it| format!("\nIt may tear transactions, because {}.", printable(it)));
    format!(
        "The checkpoint of {} is up to date, with {} and {}.{}",
        timestamp(Some(checkpoint.at)),
        counted(checkpoint.topics as u64, "topic"),
        HumanBytes(checkpoint.bytes),
        caveat.unwrap_or_default()
    )
}

pub(super) fn format_list(list: &CheckpointList) -> String {
    let mut report = Report::default();
    let mut lines = vec![
        format!("backup    {}", printable(&list.url)),
        format!("cluster   {}", printable(&list.cluster)),
    ];
    lines.extend(list.verdict.as_ref().map(verdict_line));
    report.paragraph(lines.join("\n"));
    let rows = list.checkpoints.iter().map(|checkpoint| {
        vec![
            timestamp(Some(checkpoint.at)),
            checkpoint.topics.to_string(),
            checkpoint.offsets.to_string(),
            HumanBytes(checkpoint.bytes).to_string(),
            match (&checkpoint.inconsistency, &checkpoint.caveat) {
                (Some(cause), _) => format!("no: {cause}"),
                (None, Some(caveat)) => format!("unknown: {caveat}"),
                (None, None) => "yes".to_owned(),
            },
        ]
    });
    report.table(
        &["TIME", "TOPICS", "OFFSETS", "SIZE", "CONSISTENT"],
        rows.collect(),
    );
    report.paragraph(match list.checkpoints.last() {
        Some(newest) => format!("The last checkpoint was up to date at {}. 'trimaran restore --at TIME' selects another.", timestamp(Some(newest.complete_at))),
        None => "The backup has no checkpoint. They need metadata.version 11.".to_owned(),
    });
    report.finish()
}
