//! `trimaran restore`: shows what a backup holds, and repeats the broker's bounded step until it is restored.

use std::collections::BTreeSet;

use clap::Args;
use indicatif::ProgressBar;
use reqwest::Url;
use trimaran_api::paths;
use trimaran_api::rest::backup::{
    BackupStatus, BackupTopic, BackupTopicState, Restoration, RestoreRequest,
};
use trimaran_types::TopicName;

use super::status::{
    add_topics, format_status, metadata_line, offsets_line, topics_without_records, transactions,
};
use super::{CONFLICT, fetch_status};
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

Stop the old cluster first: this cluster takes its objects over. Repeating an interrupted restore \
continues it. The guide is docs/operate/tiered-storage.md.")]
pub(crate) struct RestoreArguments {
    /// The backup's location, which must also be the remote.log.storage.url of this cluster's brokers.
    #[arg(long, value_name = "URL")]
    from: String,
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
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

impl RestoreArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let plan = self.plan(connection).await?;
        if let Some(plan) = &plan {
            if printer.format() == OutputFormat::Table || !self.yes {
                notice(&format!("{}\n", format_status(plan, false)));
            }
            self.confirm(plan)?;
        }
        let bar = progress_bar();
        let total = self.restore(connection, &bar).await;
        bar.finish_and_clear();
        let mut total = total?;
        total
            .warnings
            .extend(plan.and_then(|it| unreported_topics(&it.topics, &total.topics)));
        printer.result(&total, |it| format_restoration(it, self.topics.is_empty()))
    }

    /// Returns the part of the backup that will be restored. With `--yes`, returns `None` instead of a
    /// conflict, because the broker decides whether a restore is possible.
    async fn plan(&self, connection: &Connection) -> Result<Option<BackupStatus>> {
        let mut status = fetch_status(connection, None, self.cluster.as_deref()).await;
        // After an earlier restore, the broker continues with the same source.
        if let Ok(own) = &status
            && let (true, None, Some(source)) = (own.is_own, &self.cluster, &own.restored_from)
        {
            status = fetch_status(connection, None, Some(source)).await;
        }
        match status {
            Err(failure) if failure.error_code() != Some(CONFLICT) => Err(failure),
            status if self.yes => Ok(status.and_then(|it| self.select(it)).ok()),
            status => self.select(status?).map(Some),
        }
    }

    /// Keeps the topics that the broker will select.
    fn select(&self, mut status: BackupStatus) -> Result<BackupStatus> {
        if location(&self.from).as_ref() != Some(&status.url) {
            return Err(Failure::failed(format!(
                "this cluster uses {}, and can restore only from there",
                status.url
            ))
            .try_next("start its brokers with the backup's URL as remote.log.storage.url"));
        }
        let is_live = |it: &BackupTopic| it.state == BackupTopicState::Live;
        if self.topics.is_empty() {
            if status.is_own {
                return Err(Failure::failed(
                    "the backup is this cluster's own; a whole restore needs a new cluster",
                ));
            }
            status.topics.retain(is_live);
            return Ok(status);
        }
        let mut selected = Vec::new();
        for name in &self.topics {
            let named = status.topics.iter().filter(|it| it.name == *name);
            let topic = named.max_by_key(|it| is_live(it)).ok_or_else(|| {
                Failure::failed(format!("the backup has no topic '{name}'"))
                    .try_next("trimaran backup status")
            })?;
            selected.push(topic.topic_id);
        }
        status.topics.retain(|it| selected.contains(&it.topic_id));
        Ok(status)
    }

    fn confirm(&self, plan: &BackupStatus) -> Result {
        let topics = counted(plan.topics.len() as u64, "topic");
        let action = match self.topics.is_empty() {
            true => format!("restore {topics}, the metadata and the offsets"),
            false => format!("restore only {topics} and the offsets there"),
        };
        let effect = match plan.is_own {
            true => "open transactions are aborted".to_owned(),
            false => format!(
                "this cluster takes the prefix over, and cluster {} can no longer use it",
                printable(&plan.contents.cluster)
            ),
        };
        require_confirmation(self.yes, &action, &effect)
    }

    /// Returns the sum of all steps.
    async fn restore(&self, connection: &Connection, bar: &ProgressBar) -> Result<Restoration> {
        let request = RestoreRequest {
            from: self.from.clone(),
            topics: self.topics.iter().map(ToString::to_string).collect(),
            cluster: self.cluster.clone(),
            force: self.force,
        };
        let mut total: Option<Restoration> = None;
        loop {
            let mut has_lost_response = false;
            let step = post_step(connection, paths::RESTORE, &request, |error| {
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
            bar.set_message(format!("topics, {groups}"));
            total = Some(sum);
        }
    }
}

/// Returns the URL as a broker reports it: without options and without a final slash.
fn location(text: &str) -> Option<String> {
    let mut url = Url::parse(text.trim()).ok()?;
    url.set_query(None);
    url.set_fragment(None);
    Some(url.as_str().trim_end_matches('/').to_owned())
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
    total.lowered_offsets += step.lowered_offsets;
    // Every step tries a failing group again, and repeats its warning.
    for warning in step.warnings {
        if !total.warnings.contains(&warning) {
            total.warnings.push(warning);
        }
    }
    Restoration {
        remaining_topics: step.remaining_topics,
        is_complete: step.is_complete,
        ..total
    }
}

/// Returns a warning if no step has reported some of the planned topics.
fn unreported_topics(planned: &[BackupTopic], restored: &[BackupTopic]) -> Option<String> {
    let restored: BTreeSet<_> = restored.iter().map(|it| it.topic_id).collect();
    let others = planned.iter().filter(|it| !restored.contains(&it.topic_id));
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
    let cluster = printable(&contents.cluster);
    let mut lines = vec![format!("restored  the backup of cluster {cluster}")];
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
    if total.lowered_offsets > 0 {
        report.paragraph(format!(
            "Offsets that lay beyond the restored records, and were lowered to their end: {}",
            total.lowered_offsets
        ));
    }
    report.section("Warnings", &total.warnings);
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

    fn selected(from: &str, topics: &[&str]) -> Result<Vec<String>> {
        let arguments = RestoreArguments {
            from: from.to_owned(),
            topics: topics.iter().map(|it| it.parse().unwrap()).collect(),
            cluster: None,
            force: false,
            yes: false,
        };
        let topics = arguments.select(example())?.topics;
        Ok(topics.iter().map(|it| it.name.to_string()).collect())
    }

    #[test]
    fn plan_has_a_deleted_topic_only_if_it_is_named() {
        assert_eq!(selected("file:///b/", &[]).unwrap(), ["orders", "scratch"]);
        assert_eq!(selected("file:///b?a=b", &["old"]).unwrap(), ["old"]);
        let error = |from, topics| selected(from, topics).unwrap_err().text();
        assert!(error("file:///b", &["new"]).contains("no topic 'new'"));
        assert!(error("file:///c", &[]).contains("this cluster uses file:///b"));
    }

    #[test]
    fn report_sums_the_steps_and_names_each_warning_once() {
        let backup = example();
        let step = |topics: &[BackupTopic], groups, is_complete| Restoration {
            contents: backup.contents.clone(),
            topics: topics.to_vec(),
            remaining_topics: 0,
            restored_groups: groups,
            lowered_offsets: groups,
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
            "Warnings:\n  group 'g' has members\n\nRestored 2 topics and the offsets of 3 groups",
        ] {
            assert!(text.contains(expected), "{expected}\n{text}");
        }
        let warning = unreported_topics(&backup.topics, &total.topics).unwrap();
        assert!(warning.ends_with("this report: old"), "{warning}");
        assert_eq!(unreported_topics(&backup.topics[1..], &total.topics), None);
    }
}
