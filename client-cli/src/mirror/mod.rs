//! `trimaran mirror`: copies topics from another cluster with their offsets, and switches over to them.

mod check;
mod cutover;
pub(crate) mod options;
mod resume;
mod reverse;
mod status;
pub(crate) mod verify;

use std::time::Duration;

use clap::{Args, Subcommand};
use reqwest::Method;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    CheckMirrorRequest, CreateMirrorRequest, MirrorOptions, MirrorState, MirrorStatus,
    MirroredTopicStatus, UpdateMirrorRequest,
};
use trimaran_types::TopicName;

use crate::confirmation::require_confirmation;
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, Report, notice, progress_bar};
use crate::rebalance::with_retries;
use cutover::{FailoverArguments, PromoteArguments};
use options::{CopyOptions, SourceOptions, TopicFilter};
use resume::ResumeArguments;
use reverse::ReverseArguments;

/// The examples in `trimaran mirror --help`.
pub(crate) const EXAMPLES: &str = "Examples:
  trimaran mirror check --source kafka:9092            see what would be copied
  trimaran mirror create old --source kafka:9092 --source-config client.properties
  trimaran mirror status old                           watch the lag
  trimaran mirror verify old                           compare both clusters
  trimaran mirror promote old                          after the source's clients have stopped

The guide is docs/operate/mirroring.md.";

/// Interval between polls of a mirror's status.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout of a request for which a broker talks to the source, in addition to any wait that it specifies.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(60);

/// The `mirror` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum MirrorCommand {
    /// Report what a mirror would copy, what it would not, and the space that it needs. Changes nothing.
    Check(Definition),
    /// Start copying topics, their settings and group offsets. The copies are read-only.
    Create {
        #[command(flatten)]
        mirror: Mirror,
        #[command(flatten)]
        definition: Definition,
    },
    /// Change a mirror's connection or what it copies. Omitted options keep their values.
    Update {
        #[command(flatten)]
        mirror: Mirror,
        #[command(flatten)]
        definition: Definition,
    },
    /// List all mirrors.
    #[command(visible_alias = "ls")]
    List,
    /// Show a mirror's lag, what a failover would lose, and any problems with their remedies.
    #[command(visible_alias = "describe")]
    Status {
        #[command(flatten)]
        mirror: Mirror,
        /// Show every partition.
        #[arg(long)]
        partitions: bool,
    },
    /// Stop copying until the mirror is resumed.
    Pause(Mirror),
    /// Continue a paused mirror, and retry its stopped partitions.
    Resume(ResumeArguments),
    /// Compare the records, topics, settings, offsets, schemas and ACLs of both clusters. Exits with 1 if any differ.
    Verify {
        #[command(flatten)]
        mirror: Mirror,
        #[command(flatten)]
        filter: TopicFilter,
    },
    /// Make topics writable once they have every record and group offset of the source.
    Promote(PromoteArguments),
    /// Make topics writable without the source, and report what may be missing.
    Failover(FailoverArguments),
    /// Make this cluster, the former source, a mirror of the Trimaran cluster that replaced it.
    Reverse(ReverseArguments),
    /// Delete a mirror whose topics are all writable. The topics remain.
    #[command(visible_alias = "rm")]
    Delete {
        #[command(flatten)]
        mirror: Mirror,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

/// The source of a mirror, and what is copied from it.
#[derive(Debug, Args)]
pub(crate) struct Definition {
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    copy: CopyOptions,
}

/// The mirror that a command refers to.
#[derive(Debug, Args)]
pub(crate) struct Mirror {
    /// The mirror's name.
    #[arg(value_parser = parse_name)]
    name: String,
}

/// The arguments of a command that changes which cluster accepts writes.
#[derive(Debug, Args)]
pub(crate) struct Change {
    #[command(flatten)]
    mirror: Mirror,
    #[command(flatten)]
    filter: TopicFilter,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    let name = TopicName::new(text).map(|_| text.to_owned());
    name.map_err(
        |_| "a mirror's name follows the rules for a topic's: letters, digits, '.', '_' and '-'",
    )
}

impl MirrorCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let printer = &mut printer;
        match self {
            Self::Check(definition) => {
                let request = definition.to_request(connection)?;
                let check =
                    connection.post_at_most_once(paths::MIRROR_CHECK, &request, SOURCE_TIMEOUT);
                let check = check.await.map_err(|it| Failure::from_read_error(&it))?;
                printer.result(&check, |it| check::format_check(it, &request.options))
            }
            Self::Create { mirror, definition } => {
                mirror.create(&definition, connection, printer).await
            }
            Self::Update { mirror, definition } => {
                mirror.update(&definition, connection, printer).await
            }
            Self::List => printer.result(
                &connection.get(paths::MIRRORS, &[]).await?,
                status::format_list,
            ),
            Self::Status { mirror, partitions } => {
                let status = mirror.fetch(connection).await?;
                printer.result(&status, |it| status::format_status(it, partitions))
            }
            Self::Pause(mirror) => {
                let path = mirror.path(paths::MIRROR_PAUSE);
                let status = connection
                    .send_mutation(Method::POST, &path, None::<&()>)
                    .await?;
                printer.result(&status, |MirrorStatus { name, .. }| {
                    format!(
                        "mirror '{name}' is paused; continue with: trimaran mirror resume {name}"
                    )
                })
            }
            Self::Resume(resume) => resume.run(connection, printer).await,
            Self::Verify { mirror, filter } => {
                verify::run(&mirror, &filter, connection, printer).await
            }
            Self::Promote(promote) => promote.run(connection, printer).await,
            Self::Failover(failover) => failover.run(connection, printer).await,
            Self::Reverse(reverse) => reverse.run(connection, printer).await,
            Self::Delete { mirror, yes } => {
                let name = mirror.fetch(connection).await?.name;
                let effect =
                    "it then no longer reports writes to the source, and cannot be reversed";
                require_confirmation(yes, &format!("delete mirror '{name}'"), effect)?;
                mirror.delete(connection).await?;
                printer.result(&json!({ "deleted": name }), |_| {
                    format!("mirror '{name}' was deleted; its topics remain")
                })
            }
        }
    }
}

impl Definition {
    fn to_request(&self, connection: &Connection) -> Result<CheckMirrorRequest> {
        let (source, source_config) = self.source.read_required(connection)?;
        let options = self.copy.apply_to(MirrorOptions::default())?;
        Ok(CheckMirrorRequest {
            source,
            source_config,
            options,
        })
    }
}

impl Mirror {
    fn path(&self, template: &str) -> String {
        paths::fill(template, &[&self.name])
    }

    async fn fetch(&self, connection: &Connection) -> Result<MirrorStatus> {
        let status: Result<MirrorStatus> = connection.get(&self.path(paths::MIRROR), &[]).await;
        status.map_err(|failure| match failure.error_code() {
            Some(404) => failure.try_next("trimaran mirror list"),
            _ => failure,
        })
    }

    async fn delete(&self, connection: &Connection) -> Result {
        let path = self.path(paths::MIRROR);
        connection
            .send_mutation(Method::DELETE, &path, None::<&()>)
            .await
    }

    async fn create(
        &self,
        definition: &Definition,
        connection: &Connection,
        printer: &mut Printer,
    ) -> Result {
        let CheckMirrorRequest {
            source,
            source_config,
            options,
        } = definition.to_request(connection)?;
        let name = self.name.clone();
        let request = CreateMirrorRequest {
            name,
            source,
            source_config,
            options,
        };
        let status = connection.post_at_most_once(paths::MIRRORS, &request, SOURCE_TIMEOUT);
        printer.result(&status.await?, |status| {
            let mut report = Report::default();
            report.paragraph(format_outcome(status, "created"));
            report.section("Warning: these are not copied", &status.omissions);
            report.skipped_topics(&status.skipped_topics);
            report.section("Errors of the first sync, which is retried", &status.errors);
            report.finish()
        })
    }

    async fn update(
        &self,
        definition: &Definition,
        connection: &Connection,
        printer: &mut Printer,
    ) -> Result {
        let (source, source_config) = definition.source.read(connection)?;
        let options = match definition.copy == CopyOptions::default() {
            true => None,
            false => Some(
                definition
                    .copy
                    .apply_to(self.fetch(connection).await?.options)?,
            ),
        };
        let request = UpdateMirrorRequest {
            source,
            source_config,
            options,
        };
        if request == UpdateMirrorRequest::default() {
            return Err(Failure::usage("no option names a change")
                .try_next("trimaran mirror update --help"));
        }
        let path = self.path(paths::MIRROR);
        let status = connection
            .send_mutation(Method::PATCH, &path, Some(&request))
            .await?;
        printer.result(&status, |it| format_outcome(it, "updated"))
    }

    /// Polls until none of `topics` has a partition in the transitional `state`, and reports what delays them.
    async fn wait_while(
        &self,
        state: MirrorState,
        topics: &[MirroredTopicStatus],
        connection: &Connection,
    ) -> Result<MirrorStatus> {
        /// The number of polls between two reports.
        const REPORT_INTERVAL: u32 = 40;
        let (mut polls, bar) = (0_u32, progress_bar());
        bar.set_length(topics.len() as u64);
        bar.set_message("topics done");
        loop {
            let status = with_retries(|| self.fetch(connection)).await?;
            let mut remaining = status.topics.iter().filter(|topic| {
                topics.iter().any(|it| it.name == topic.name)
                    && (topic.state == state || topic.partitions.iter().any(|it| it.state == state))
            });
            let Some(pending) = remaining.next() else {
                bar.finish_and_clear();
                return Ok(status);
            };
            bar.set_position(topics.len().saturating_sub(remaining.count() + 1) as u64);
            polls = polls.wrapping_add(1);
            if polls.is_multiple_of(REPORT_INTERVAL) {
                let problem = pending
                    .partitions
                    .iter()
                    .find_map(|it| it.problem.as_deref());
                notice(&format!(
                    "topic '{}' is still {}, which continues if you interrupt this command: {}",
                    pending.name,
                    state.name(),
                    problem.unwrap_or("see 'trimaran health'")
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn format_outcome(status: &MirrorStatus, participle: &str) -> String {
    let name = &status.name;
    format!("mirror '{name}' was {participle}; see: trimaran mirror status {name}")
}
