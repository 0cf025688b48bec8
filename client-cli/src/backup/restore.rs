//! `trimaran restore`: shows what a backup holds, and repeats the broker's bounded step until it is restored.

use std::collections::BTreeSet;

use clap::Args;
use indicatif::{HumanBytes, ProgressBar};
use reqwest::Method;
use trimaran_api::paths;
use trimaran_api::rest::backup::{BackupTopic, EndedRestores, Restoration, RestoreRequest};
use trimaran_types::TopicName;

use super::status::{
    add_topics, checkpoint_line, format_status, metadata_line, offsets_line,
    topics_without_records, transactions,
};
use super::{CONFLICT, PointInTime, checkpoints};
use crate::confirmation::require_confirmation;
use crate::connection::{Connection, RequestError};
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer, Report, counted, notice, printable, progress_bar};
use crate::steps::post_step;

/// Arguments of `trimaran restore`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  trimaran restore --from s3://BUCKET/PREFIX                   everything, into an empty cluster
  trimaran restore --from s3://BUCKET/PREFIX --topic orders    one topic, and the offsets in it
  trimaran restore --topic orders --at -10m --as orders-old    a topic of this cluster, as it was

A cluster with another prefix copies the objects, and only reads the backup. A cluster with the same \
prefix takes it over, so stop the old one first. Repeating an interrupted restore continues it. The \
guide is docs/operate/backup.md.")]
pub(crate) struct RestoreArguments {
    /// The backup's location. With --topic, the default is this cluster's own.
    #[arg(long, value_name = "URL", required_unless_present_any = ["topics", "give_up"])]
    from: Option<String>,
    /// Restore only this topic, and the offsets in it. Can be repeated.
    #[arg(short, long = "topic", value_name = "TOPIC")]
    topics: Vec<TopicName>,
    /// The cluster that wrote the backup, as 'trimaran backup status' names it. Default: the
    /// previous owner of the prefix.
    #[arg(long)]
    cluster: Option<String>,
    /// Restore even though the old cluster wrote a backup moments ago, and may still be running.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    point: PointInTime,
    /// Give the topic this name. The offsets of groups are then not restored.
    #[arg(long = "as", value_name = "NAME", requires = "topics")]
    new_name: Option<TopicName>,
    /// Restore the intact rest of a damaged backup, and accept an inconsistent checkpoint.
    #[arg(long)]
    partial: bool,
    /// Also restore the users, passwords, tokens and ACLs that were revoked after the checkpoint.
    #[arg(long, conflicts_with = "topics")]
    undo_revocations: bool,
    /// Check that the objects exist, and show what would be restored.
    #[arg(long)]
    dry_run: bool,
    /// End the unfinished restores instead: delete their incomplete copies, and open their topics as they are.
    #[arg(long, conflicts_with_all = ["from", "topics", "cluster", "force", "at", "latest", "partial", "undo_revocations", "dry_run"])]
    give_up: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

impl RestoreArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        if self.give_up {
            return self.give_up(connection, printer).await;
        }
        let request = self.request(connection).await?;
        let needs_preview = self.dry_run || !self.yes;
        let dry_run = RestoreRequest {
            dry_run: true,
            ..request.clone()
        };
        let mut planned = Vec::new();
        match post_step::<_, Restoration>(connection, paths::RESTORE, &dry_run, |_| needs_preview)
            .await
        {
            Ok(plan) if self.dry_run => return printer.result(&plan, format_preview),
            Ok(plan) => {
                if printer.format() == OutputFormat::Table || !self.yes {
                    notice(&format!("{}\n", format_preview(&plan)));
                }
                self.confirm(&plan)?;
                planned.extend(
                    plan.preview
                        .into_iter()
                        .flat_map(|preview| preview.backup.topics),
                );
            }
            Err(error) if needs_preview => return Err(Failure::from_read_error(&error)),
            // Earlier releases have no preview, and the restore itself reports any conflict.
            Err(_) => {}
        }
        let bar = progress_bar();
        let total = Self::restore(connection, &request, &bar).await;
        bar.finish_and_clear();
        let mut total = total?;
        if self.from.is_none()
            && self.new_name.is_none()
            && total.topics.is_empty()
            && total.restored_groups == 0
        {
            return Err(Failure::failed("the topic exists, so nothing was restored")
                .with_note(total.warnings.join("\n"))
                .try_next("the same command with --as NAME"));
        }
        if self.new_name.is_none() {
            total
                .warnings
                .extend(unreported_topics(&planned, &total.topics));
        }
        printer.result(&total, |total| {
            format_restoration(total, self.topics.is_empty())
        })
    }

    async fn give_up(&self, connection: &Connection, mut printer: Printer) -> Result {
        let effect = "groups may lack their offsets in the topics that were created, and then skip or repeat records";
        require_confirmation(self.yes, "give up the unfinished restores", effect)?;
        let ended: EndedRestores = connection
            .send_idempotent(Method::DELETE, paths::RESTORE, &())
            .await?;
        printer.result(&ended, |ended| {
            let mut report = Report::default();
            let names: Vec<_> = ended
                .opened_topics
                .iter()
                .map(ToString::to_string)
                .collect();
            report.section(
                "Topics that are open now, perhaps without the offsets of their groups",
                &names,
            );
            report.section("Warnings", &ended.warnings);
            report.paragraph(format!(
                "Ended {}.",
                counted(ended.restores as u64, "unfinished restore")
            ));
            report.finish()
        })
    }

    async fn request(&self, connection: &Connection) -> Result<RestoreRequest> {
        let from = match &self.from {
            Some(from) => from.clone(),
            None => {
                checkpoints::fetch(connection, None, self.cluster.clone())
                    .await?
                    .url
            }
        };
        Ok(RestoreRequest {
            from,
            topics: self.topics.iter().map(ToString::to_string).collect(),
            cluster: self.cluster.clone(),
            force: self.force,
            at: self.point.at,
            latest: self.point.latest,
            new_name: self.new_name.clone(),
            partial: self.partial,
            undo_revocations: self.undo_revocations,
            dry_run: false,
        })
    }

    fn confirm(&self, plan: &Restoration) -> Result {
        let preview = plan.preview.as_ref();
        let topics = counted(
            preview.map_or(0, |preview| preview.backup.topics.len() as u64),
            "topic",
        );
        let action = match &self.new_name {
            _ if plan.is_reclaim => "undo the other cluster's takeover".to_owned(),
            Some(name) => format!("restore the topic as '{name}'"),
            None if self.topics.is_empty() => {
                format!("restore {topics}, the metadata and the offsets")
            }
            None => format!("restore only {topics} and the offsets there"),
        };
        let effect = match preview.and_then(|preview| preview.displaced_cluster.as_ref()) {
            Some(cluster) => format!(
                "this cluster takes the prefix over, and cluster {} can no longer use it",
                printable(cluster)
            ),
            None => "no other cluster is affected".to_owned(),
        };
        require_confirmation(self.yes, &action, &effect)
    }

    /// Returns the sum of all steps.
    async fn restore(
        connection: &Connection,
        request: &RestoreRequest,
        bar: &ProgressBar,
    ) -> Result<Restoration> {
        let mut total: Option<Restoration> = None;
        loop {
            let mut has_lost_response = false;
            let step = post_step(connection, paths::RESTORE, request, |error| {
                has_lost_response |= !error.cause.is_surely_without_effect();
                bar.set_message(format!("retrying: {}", printable(&error.cause.to_string())));
                true
            });
            let step = step.await;
            let step = step.map_err(|it| step_failure(it, total.is_some(), has_lost_response))?;
            let sum = accumulate(total.take(), step);
            if sum.is_complete {
                return Ok(sum);
            }
            bar.set_length((sum.topics.len() + sum.remaining_topics) as u64);
            bar.set_position(sum.topics.len() as u64);
            let groups = counted(sum.restored_groups as u64, "group");
            let mut message = format!("topics, {groups}, {} copied", HumanBytes(sum.copied_bytes));
            if sum.loading_partitions > 0 {
                let loading = counted(sum.loading_partitions as u64, "partition");
                message +=
                    &format!("; the brokers are downloading {loading}, see 'trimaran health'");
            }
            bar.set_message(message);
            total = Some(sum);
        }
    }
}

fn format_preview(plan: &Restoration) -> String {
    let mut report = Report::default();
    match plan.preview.as_ref().filter(|_| !plan.is_reclaim) {
        Some(preview) => report.paragraph(format_status(&preview.backup, false)),
        None => report.paragraph("The prefix was this cluster's. It gets its own records back, and none of the other cluster's."),
    }
    add_notes(&mut report, plan);
    report.finish()
}

fn add_notes(report: &mut Report, restoration: &Restoration) {
    report.section("Differences from the checkpoint", &restoration.differences);
    report.section("Effects on what this cluster has", &restoration.effects);
    report.section("Warnings", &restoration.warnings);
}

fn step_failure(error: RequestError, has_begun: bool, has_lost_response: bool) -> Failure {
    let is_transient = error.is_transient();
    let failure = Failure::from(error);
    if has_lost_response && failure.error_code() == Some(CONFLICT) {
        failure.with_note(
            "The previous request got no response, and may have completed the restore. \
             'trimaran health' reports a restore that is unfinished.",
        )
    } else if has_begun || is_transient {
        failure.with_note("The restore is unfinished. The same command continues it.")
    } else {
        failure
    }
}

fn accumulate(earlier: Option<Restoration>, step: Restoration) -> Restoration {
    let Some(mut total) = earlier else {
        return step;
    };
    total.topics.extend(step.topics);
    total.restored_groups += step.restored_groups;
    total.copied_bytes += step.copied_bytes;
    total.lowered_offsets += step.lowered_offsets;
    // Every step repeats the warnings so far.
    for warning in step.warnings {
        if !total.warnings.contains(&warning) {
            total.warnings.push(warning);
        }
    }
    Restoration {
        remaining_topics: step.remaining_topics,
        loading_partitions: step.loading_partitions,
        is_complete: step.is_complete,
        ..total
    }
}

/// Returns a warning if no step has reported some of the planned topics.
fn unreported_topics(planned: &[BackupTopic], restored: &[BackupTopic]) -> Option<String> {
    let restored: BTreeSet<_> = restored.iter().map(|topic| &topic.name).collect();
    let others = planned
        .iter()
        .filter(|topic| !restored.contains(&topic.name));
    let names: Vec<_> = others.map(|it| it.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "these topics existed already or were restored by an earlier request, and are not part \
             of this report: {}",
            names.join(", ")
        )
    })
}

fn format_restoration(total: &Restoration, is_whole: bool) -> String {
    let (mut report, contents) = (Report::default(), &total.contents);
    if total.is_reclaim {
        report.section("Warnings", &total.warnings);
        report.paragraph(
            "The prefix belongs to this cluster again. Check it with: trimaran health --wait 5m",
        );
        return report.finish();
    }
    let cluster = printable(&contents.cluster);
    let mut lines = vec![
        format!("restored  the backup of cluster {cluster}"),
        checkpoint_line(contents),
    ];
    lines.extend(is_whole.then(|| metadata_line(contents)));
    lines.push(offsets_line(contents));
    report.paragraph(lines.join("\n"));
    add_topics(&mut report, &total.topics, false);
    report.section(
        "Topics that were restored without records",
        &topics_without_records(&total.topics),
    );
    report.section(
        "Open transactions that were aborted",
        &transactions(&total.topics),
    );
    if total.copied_bytes > 0 {
        report.paragraph(format!(
            "Copied and verified {}. The restored topics do not depend on their source.",
            HumanBytes(total.copied_bytes)
        ));
    }
    if total.lowered_offsets > 0 {
        report.paragraph(format!(
            "Offsets that lay beyond the restored records, and were lowered to their end: {}",
            total.lowered_offsets
        ));
    }
    add_notes(&mut report, total);
    report.paragraph(format!(
        "Restored {} and the offsets of {}. Before you start the clients: trimaran health --wait 5m",
        counted(total.topics.len() as u64, "topic"),
        match total.restored_groups {
            1 => "1 group or queue".to_owned(),
            count => format!("{count} groups and queues"),
        }
    ));
    report.finish()
}

#[cfg(test)]
mod tests {
    use super::super::status::example;
    use super::*;

    #[test]
    fn report_sums_the_steps_and_names_each_warning_once() {
        let backup = example();
        let step = |topics: &[BackupTopic], groups, is_complete| Restoration {
            contents: backup.contents.clone(),
            topics: topics.to_vec(),
            remaining_topics: 0,
            restored_groups: groups,
            lowered_offsets: groups,
            copied_bytes: 0,
            is_reclaim: false,
            preview: None,
            differences: vec!["a new topic id: orders".to_owned()],
            effects: Vec::new(),
            loading_partitions: 0,
            warnings: vec!["group 'g' has members".to_owned()],
            is_complete,
        };
        let first = accumulate(None, step(&backup.topics[1..2], 1, false));
        let total = accumulate(Some(first), step(&backup.topics[2..], 2, true));
        assert!(total.is_complete);
        let text = format_restoration(&total, true);
        for expected in [
            "without records:\n  scratch\n",
            "aborted:\n  orders-0: producer 7, from offset 8\n",
            "lowered to their end: 3\n",
            "Differences from the checkpoint:\n  a new topic id: orders\n",
            "Warnings:\n  group 'g' has members\n\nRestored 2 topics and the offsets of 3 groups",
        ] {
            assert!(text.contains(expected), "{expected}\n{text}");
        }
        let warning = unreported_topics(&backup.topics, &total.topics).unwrap();
        assert!(warning.ends_with("this report: old"), "{warning}");
        assert_eq!(unreported_topics(&backup.topics[1..], &total.topics), None);
    }
}
