//! `trimaran mirror promote` and `failover`: make mirrored topics writable.

use std::time::Duration;

use clap::Args;
use indicatif::ProgressBar;
use tokio::time::Instant;
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    FailOverMirrorRequest, MirrorState, MirroredPartitionStatus, MirroredTopicStatus,
    PromoteMirrorRequest, Promotion,
};

use super::status::{count, or_unknown, seconds};
use super::{Change, POLL_INTERVAL, SOURCE_TIMEOUT};
use crate::confirmation::require_confirmation;
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, Report, counted, notice, printable, progress_bar, timestamp};
use crate::queue::parse_milliseconds;
use crate::rebalance::with_retries;

/// The default and the limit of the time for which a broker waits for missing records.
const TIMEOUT_MS_DEFAULT: u32 = 60_000;
const TIMEOUT_MS_MAX: u32 = 600_000;
/// The broker waits for a lag of up to this many records itself.
const SMALL_LAG: u64 = 1_000;
/// A lag that reaches no new minimum for this long is not shrinking.
const STALL_TIMEOUT: Duration = Duration::from_secs(15);

/// Arguments of `trimaran mirror promote`.
#[derive(Debug, Args)]
#[command(
    after_help = "Stop the source's producers and consumers first. A promotion is rejected, and \
    changes nothing, while the source is written to or has open transactions."
)]
pub(crate) struct PromoteArguments {
    #[command(flatten)]
    change: Change,
    /// Create ACLs in the source that deny writing to the topics. Super users ignore them.
    #[arg(long)]
    fence_source: bool,
    /// Let groups that have consumed further here keep their offsets. By default they get the source's.
    #[arg(long)]
    keep_local_offsets: bool,
    /// How long the source's topics must stay unchanged. Default: 2s.
    #[arg(long = "quiet-period", value_name = "DURATION", value_parser = |it: &str| parse_milliseconds(it, 0..=TIMEOUT_MS_MAX))]
    quiet_ms: Option<u32>,
    /// How long to wait for missing records and open transactions. Default: as long as a large lag
    /// shrinks, and then 1m.
    #[arg(long = "wait", value_name = "DURATION", value_parser = |it: &str| parse_milliseconds(it, 0..=86_400_000))]
    wait_ms: Option<u32>,
    /// Check that the promotion is possible now, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

impl PromoteArguments {
    pub(super) async fn run(&self, connection: &Connection, printer: &mut Printer) -> Result {
        let Change {
            mirror,
            filter,
            yes,
        } = &self.change;
        let topics = select_and_show_conflicts(&self.change, connection).await?;
        let fence = if self.fence_source {
            ", and ACLs deny writing to them in the source"
        } else {
            ""
        };
        let effect = format!("the topics become writable and stop following the source{fence}");
        require_confirmation(
            *yes || self.dry_run,
            &describe("promote", &self.change, &topics),
            &effect,
        )?;
        let (started, bar) = (Instant::now(), progress_bar());
        let caught_up = self.wait_for_backlog(topics, connection, &bar).await;
        bar.finish_and_clear();
        caught_up?;
        let waited_ms = u32::try_from(started.elapsed().as_millis()).unwrap_or(u32::MAX);
        let timeout_ms = self
            .wait_ms
            .map_or(TIMEOUT_MS_DEFAULT, |it| it.saturating_sub(waited_ms));
        let timeout_ms = timeout_ms.min(TIMEOUT_MS_MAX);
        let request = PromoteMirrorRequest {
            topics: filter.patterns(),
            fence_source: self.fence_source,
            quiet_ms: self.quiet_ms,
            timeout_ms: Some(timeout_ms),
            keep_local_offsets: self.keep_local_offsets,
            dry_run: self.dry_run,
        };
        let wait = Duration::from_millis((timeout_ms + self.quiet_ms.unwrap_or(0)).into());
        let path = mirror.path(paths::MIRROR_PROMOTE);
        let promotion = connection
            .post_at_most_once(&path, &request, SOURCE_TIMEOUT + wait)
            .await;
        let promotion = promotion.map_err(|error| match Failure::from(error) {
            failure if matches!(failure.error_code(), Some(409 | 502)) => self.rejection(failure),
            failure => failure,
        })?;
        if self.dry_run {
            return printer.result(&promotion, format_dry_run);
        }
        let promotion = wait_until_writable(promotion, &self.change, connection).await?;
        printer.result(&promotion, |it| format_promotion(it, &mirror.name))
    }

    /// Waits while the lag is large and shrinking, so that neither the broker's timeout nor a fence
    /// has to cover the backlog.
    async fn wait_for_backlog(
        &self,
        mut topics: Vec<MirroredTopicStatus>,
        connection: &Connection,
        bar: &ProgressBar,
    ) -> Result {
        let Change { mirror, filter, .. } = &self.change;
        let started = Instant::now();
        let (mut smallest, mut largest, mut progressed_at) = (u64::MAX, 0, started);
        // Once there has been a backlog, an unknown lag may be only a leader change.
        while let Some(lag) = backlog(&topics, (largest > 0).then_some(smallest)) {
            if lag < smallest {
                (smallest, progressed_at) = (lag, Instant::now());
            } else if progressed_at.elapsed() >= STALL_TIMEOUT {
                break;
            }
            if self
                .wait_ms
                .is_some_and(|ms| started.elapsed().as_millis() >= ms.into())
            {
                let missing = counted(lag, "record");
                return Err(self.rejection(Failure::failed(format!(
                    "the mirror still lacks {missing} at the end of --wait"
                ))));
            }
            largest = largest.max(lag);
            bar.set_length(largest);
            bar.set_position(largest - lag);
            bar.set_message("missing records copied");
            tokio::time::sleep(POLL_INTERVAL).await;
            topics = filter.select(with_retries(|| mirror.fetch(connection)).await?)?;
        }
        Ok(())
    }

    fn rejection(&self, failure: Failure) -> Failure {
        let name = &self.change.mirror.name;
        failure
            .try_next(format!("trimaran mirror status {name}"))
            .with_note(format!(
                "Remove the cause, and repeat the command. If the source is lost: \
             trimaran mirror failover {name}"
            ))
    }
}

/// Returns the lag of the topics that are still copied, or else `last_known`, if it is worth waiting for.
fn backlog(topics: &[MirroredTopicStatus], last_known: Option<u64>) -> Option<u64> {
    let mut lag = Some(0);
    for topic in topics {
        match topic.state {
            MirrorState::Stopped | MirrorState::Paused => return None,
            MirrorState::Promoting | MirrorState::FailedOver | MirrorState::Promoted => {}
            _ => lag = lag.zip(topic.lag_records).map(|(sum, lag)| sum + lag),
        }
    }
    lag.or(last_known).filter(|it| *it > SMALL_LAG)
}

/// Arguments of `trimaran mirror failover`.
#[derive(Debug, Args)]
pub(crate) struct FailoverArguments {
    #[command(flatten)]
    change: Change,
    /// Return a standby's topics and groups to the source's last complete cut, so that no transaction is torn. Later
    /// records are saved to the topic TOPIC.diverged-TIME.
    #[arg(long, conflicts_with = "keep_local_offsets")]
    consistent: bool,
    /// Accept a cut that is more than a minute older than the last copied record.
    #[arg(long, requires = "consistent")]
    accept_old_cut: bool,
    /// Let groups that have consumed further here keep their offsets. By default they get the source's.
    #[arg(long)]
    keep_local_offsets: bool,
    /// Show what the failover would lose, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

impl FailoverArguments {
    pub(super) async fn run(&self, connection: &Connection, printer: &mut Printer) -> Result {
        let Change {
            mirror,
            filter,
            yes,
        } = &self.change;
        let topics = select_and_show_conflicts(&self.change, connection).await?;
        let effect = match self.consistent {
            true => {
                "the topics and groups return to the source's last complete cut, and become writable"
            }
            false => {
                "the topics become writable without the records that are not copied yet, and open transactions are aborted"
            }
        };
        require_confirmation(
            *yes || self.dry_run,
            &describe("fail over", &self.change, &topics),
            effect,
        )?;
        let request = FailOverMirrorRequest {
            topics: filter.patterns(),
            consistent: self.consistent,
            accept_old_cut: self.accept_old_cut,
            keep_local_offsets: self.keep_local_offsets,
            dry_run: self.dry_run,
        };
        let path = mirror.path(paths::MIRROR_FAILOVER);
        let promotion = connection
            .post_at_most_once(&path, &request, SOURCE_TIMEOUT)
            .await?;
        if self.dry_run {
            return printer.result(&promotion, format_dry_run);
        }
        let promotion = wait_until_writable(promotion, &self.change, connection).await?;
        printer.result(&promotion, |promotion| {
            format_failover(promotion, &mirror.name)
        })
    }
}

/// Returns the selected topics, and warns of their conflicting offsets before the operator confirms.
async fn select_and_show_conflicts(
    change: &Change,
    connection: &Connection,
) -> Result<Vec<MirroredTopicStatus>> {
    let mut status = change.mirror.fetch(connection).await?;
    let mut conflicts = std::mem::take(&mut status.conflicts);
    let topics = change.filter.select(status)?;
    conflicts.retain(|conflict| topics.iter().any(|topic| topic.name == conflict.topic));
    for conflict in &conflicts {
        notice(&printable(&format!("warning: {conflict}")));
    }
    if !conflicts.is_empty() {
        notice(
            "a group gets the source's offsets if it has no members or this is a standby, unless you pass --keep-local-offsets",
        );
    }
    Ok(topics)
}

fn describe(verb: &str, change: &Change, topics: &[MirroredTopicStatus]) -> String {
    let count = topics.iter().filter(|it| !it.state.is_writable()).count();
    format!(
        "{verb} {} of mirror '{}'",
        counted(count as u64, "topic"),
        change.mirror.name
    )
}

/// Waits for the topics that are still promoting, so that success means that clients can write.
async fn wait_until_writable(
    mut promotion: Promotion,
    change: &Change,
    connection: &Connection,
) -> Result<Promotion> {
    if promotion.topics.iter().all(|it| it.state.is_writable()) {
        return Ok(promotion);
    }
    let status = change
        .mirror
        .wait_while(MirrorState::Promoting, &promotion.topics, connection)
        .await?;
    for topic in &mut promotion.topics {
        match status.topics.iter().find(|it| it.name == topic.name) {
            Some(current) if current.state.is_writable() => topic.clone_from(current),
            _ => {
                let failure =
                    Failure::failed(format!("topic '{}' did not become writable", topic.name));
                return Err(failure.try_next(format!("trimaran mirror status {}", status.name)));
            }
        }
    }
    Ok(promotion)
}

fn format_dry_run(promotion: &Promotion) -> String {
    let mut report = Report::default();
    let row = |it: &MirroredTopicStatus| {
        let missing = it.partitions.iter().map(known_missing).sum();
        vec![
            it.name.to_string(),
            it.state.name().to_owned(),
            it.partition_count.to_string(),
            count(missing),
        ]
    };
    report.table(
        &["TOPIC", "STATE", "PARTITIONS", "MISSING"],
        promotion.topics.iter().map(row).collect(),
    );
    report.section("Warnings", &promotion.warnings);
    report.paragraph("This was a dry run, and nothing has changed. Without --dry-run, these topics become writable.".to_owned());
    report.finish()
}

fn format_promotion(promotion: &Promotion, name: &str) -> String {
    let mut report = Report::default();
    let row = |it: &MirroredTopicStatus| {
        vec![
            it.name.to_string(),
            it.state.name().to_owned(),
            it.partition_count.to_string(),
        ]
    };
    report.table(
        &["TOPIC", "STATE", "PARTITIONS"],
        promotion.topics.iter().map(row).collect(),
    );
    report.section("Groups whose final offsets were copied", &promotion.groups);
    report.section("Warnings", &promotion.warnings);
    let steps = [
        RESTART_CLIENTS.to_owned(),
        format!("look for forgotten producers in the source: trimaran mirror status {name}"),
        format!(
            "when all topics have moved and you need no way back: trimaran mirror delete {name}"
        ),
    ];
    report.section("The topics are writable. Next", &steps);
    report.finish()
}

const RESTART_CLIENTS: &str = "restart the producers and consumers with this cluster's address";

fn format_failover(promotion: &Promotion, name: &str) -> String {
    let (mut report, mut rows, mut aborted) = (Report::default(), Vec::new(), Vec::new());
    // The selection may include topics that were promoted earlier.
    for topic in promotion
        .topics
        .iter()
        .filter(|it| it.state != MirrorState::Promoted)
    {
        for it in &topic.partitions {
            let partition = format!("{}-{}", topic.name, it.partition);
            aborted.extend(it.aborted_transactions.iter().map(|it| {
                format!(
                    "{partition}: producer {}, from offset {}",
                    it.producer_id, it.first_offset
                )
            }));
            let seen = or_unknown(it.source_seen_at.map(|it| timestamp(Some(it))));
            let (end, source_end) = (or_unknown(it.mirrored_end), or_unknown(it.source_end));
            rows.push(vec![
                partition,
                end,
                source_end,
                count(known_missing(it)),
                seen,
                seconds(it.lag_ms),
            ]);
        }
    }
    let header = [
        "PARTITION",
        "MIRRORED-END",
        "SOURCE-END",
        "MISSING",
        "SOURCE-SEEN",
        "LAG-TIME",
    ];
    report.table(&header, rows);
    report.paragraph(explain_failover(promotion));
    report.section("Open transactions that were aborted", &aborted);
    if promotion.consistent_at.is_some() {
        report.topic_notes(&promotion.topics);
    }
    report.section("Warnings", &promotion.warnings);
    let steps = [
        RESTART_CLIENTS.to_owned(),
        format!(
            "if the source is a Trimaran cluster and returns, run against it: trimaran mirror reverse {name}"
        ),
        format!(
            "after a drill or a false alarm, follow the source again instead: trimaran mirror resume {name} --rejoin"
        ),
    ];
    report.section("The topics are writable. Next", &steps);
    report.finish()
}

fn explain_failover(promotion: &Promotion) -> String {
    if promotion.consistent_at.is_some() {
        return format!(
            "The topics and groups are at the cut of {}. MISSING includes the diverged records.",
            timestamp(promotion.consistent_at)
        );
    }
    format!(
        "MISSING counts only what the source had at SOURCE-SEEN.\nConsumers repeat what they \
         processed after group offsets were last copied: {}",
        or_unknown(promotion.offsets_copied_at.map(|it| timestamp(Some(it))))
    )
}

/// Returns how many offsets the source had beyond the copy when it was last seen.
fn known_missing(partition: &MirroredPartitionStatus) -> Option<u64> {
    let missing = partition.source_end?.0 - partition.mirrored_end?.0;
    Some(missing.try_into().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::status::example;
    use super::*;

    #[test]
    fn promotion_waits_only_for_a_large_lag_that_can_shrink() {
        for (state, lag, last_known, expected) in [
            ("mirroring", Some(5_000), None, Some(5_000)),
            ("mirroring", Some(SMALL_LAG), Some(5_000), None),
            ("retrying", None, None, None),
            ("retrying", None, Some(5_000), Some(5_000)),
            ("paused", Some(5_000), Some(5_000), None),
            ("stopped", Some(5_000), None, None),
            ("promoted", Some(5_000), None, None),
        ] {
            let mut topics = example(state, &[]).topics;
            topics[0].lag_records = lag;
            assert_eq!(backlog(&topics, last_known), expected, "{state} {lag:?}");
        }
    }

    #[test]
    fn failover_reports_missing_records_and_aborted_transactions() {
        let aborted = json!([{ "producer_id": 7, "first_offset": 8 }]);
        let partitions = [
            json!({ "mirrored_end": 10, "source_end": 13, "aborted_transactions": aborted }),
            json!({ "mirrored_end": 4 }),
        ];
        let promotion = Promotion {
            topics: example("failed-over", &partitions).topics,
            groups: Vec::new(),
            offsets_copied_at: None,
            consistent_at: None,
            warnings: Vec::new(),
        };
        let text = format_failover(&promotion, "old");
        let rows = text.lines().skip(1).take(2);
        let rows: Vec<Vec<_>> = rows
            .map(|it| it.split_whitespace().take(4).collect())
            .collect();
        assert_eq!(
            rows,
            [
                ["orders-0", "10", "13", "3"],
                ["orders-1", "4", "unknown", "unknown"]
            ]
        );
        assert!(
            text.contains("orders-0: producer 7, from offset 8"),
            "{text}"
        );
    }
}
