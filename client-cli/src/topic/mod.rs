//! `trimaran topic`, with one module per subcommand.

mod alter;
mod create;
mod delete;
mod delete_records;
mod describe;
mod list;
mod undelete;

use clap::Subcommand;
use trimaran_types::{KafkaError, TopicName};

pub(crate) use alter::AlterArguments;
pub(crate) use create::CreateArguments;
use delete::check_not_internal;
pub(crate) use delete::delete;
pub(crate) use delete_records::DeleteRecordsArguments;
pub(crate) use describe::{DescribeArguments, describe, describe_created, text as description};

use crate::backup::{remains_of_purge, warn_about_remains};
use crate::config::{ConfigResource, warning as setting_warning};
use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{OutputFormat, Printer, notice};

/// Subcommands of `trimaran topic`.
#[derive(Debug, Subcommand)]
pub(crate) enum TopicCommand {
    /// Create a topic and wait until its partitions have leaders.
    Create {
        #[command(flatten)]
        arguments: CreateArguments,
        /// Succeed if the topic exists. It is not changed, and a warning lists each difference from the options.
        #[arg(long)]
        if_not_exists: bool,
    },
    /// List all topics.
    #[command(visible_alias = "ls")]
    List {
        /// List the deleted topics that can be restored.
        #[arg(long)]
        deleted: bool,
    },
    /// Show a topic's partitions: leaders, in-sync replicas, epochs, and the last change.
    Describe(DescribeArguments),
    /// Change a topic's settings, or add partitions.
    Alter(AlterArguments),
    /// Delete a topic. It can be restored during a grace period, by default 15 minutes.
    #[command(visible_alias = "rm")]
    Delete {
        /// The topic.
        topic: TopicName,
        /// Confirm deletion of an internal topic that stores consumer group or transaction state, or
        /// the purge of a topic that shares its name with a deleted one.
        #[arg(long)]
        yes: bool,
        /// Delete permanently and release the space at once, also of a topic that is already deleted.
        #[arg(long)]
        purge: bool,
        /// Purge only the deleted topics of this name, and keep the one that has it now.
        #[arg(long, requires = "purge")]
        deleted: bool,
    },
    /// Restore a deleted topic with its records, settings and committed offsets.
    Undelete(undelete::UndeleteArguments),
    /// Permanently delete the oldest records of a partition on every replica.
    // The alias keeps the command name from the first release working.
    #[command(alias = "trim")]
    DeleteRecords(DeleteRecordsArguments),
}

impl TopicCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        match self {
            Self::Create {
                arguments,
                if_not_exists,
            } => create_and_describe(&arguments, if_not_exists, connection, &mut printer).await,
            Self::List { deleted: true } => printer.result(
                &undelete::fetch_deleted(connection).await?,
                undelete::format_deleted,
            ),
            Self::Undelete(arguments) => arguments.run(connection, printer).await,
            Self::List { .. } => {
                let topics = match printer.format() {
                    OutputFormat::Json => list::fetch_all(connection).await?,
                    OutputFormat::Table => list::fetch_counted(connection).await?,
                };
                printer.result(&topics, list::format_topics)
            }
            Self::Describe(arguments) => arguments.run(connection, &mut printer).await,
            Self::Alter(arguments) => {
                let altered = Box::pin(arguments.alter(connection)).await?;
                printer.result(&altered, alter::format_result)
            }
            Self::Delete {
                topic,
                deleted: true,
                ..
            } => {
                delete::purge_deleted(connection, &topic).await?;
                let remains = remains_of_purge(connection, &topic).await;
                let result = serde_json::json!({ "purged": topic, "remains": remains });
                printer.result(&result, |_| {
                    format!("the deleted topics named '{topic}' were purged")
                })?;
                warn_about_remains(&remains, &printer);
                Ok(())
            }
            Self::Delete {
                topic, yes, purge, ..
            } => {
                if !yes {
                    check_not_internal(&topic)?;
                }
                if purge && !yes {
                    delete::check_unambiguous(connection, &topic).await?;
                }
                delete::run(connection, &topic, purge, printer).await
            }
            Self::DeleteRecords(arguments) => printer.result(
                &arguments.delete(connection).await?,
                delete_records::format_result,
            ),
        }
    }
}

/// Creates a topic, and describes it as far as the caller's permissions allow.
async fn create_and_describe(
    arguments: &CreateArguments,
    if_not_exists: bool,
    connection: &Connection,
    printer: &mut Printer,
) -> Result {
    let topic = &arguments.topic;
    let data = match arguments.create(connection).await {
        Err(failure)
            if if_not_exists && failure.has_kafka_error(KafkaError::TopicAlreadyExists) =>
        {
            for difference in arguments.differences(connection).await? {
                notice(&format!(
                    "warning: topic '{topic}' exists with {difference}; nothing was changed"
                ));
            }
            let existing = describe_created(connection, topic).await?;
            return describe::print(
                connection,
                &existing,
                describe::shows_all_by_default(&existing),
                printer,
            )
            .await;
        }
        data => data?,
    };
    if let Some(warning) = create::min_isr_warning(&arguments.configs, &data) {
        notice(&warning);
    }
    if let Some(warning) = arguments.replication_warning(connection, &data).await {
        notice(&warning);
    }
    let created = match describe_created(connection, topic).await {
        Err(failure) if failure.is_not_authorized() => {
            let created = serde_json::json!({ "name": topic });
            return printer.result(&created, |_| format!("topic '{topic}' was created"));
        }
        created => created?,
    };
    if !arguments.configs.is_empty() {
        let settings = match ConfigResource::Topic(topic.clone())
            .settings(connection)
            .await
        {
            Err(failure) if failure.is_not_authorized() => Vec::new(),
            settings => settings?,
        };
        let warnings = settings.iter().filter_map(setting_warning);
        warnings.for_each(|warning| notice(&warning));
    }
    let shows_all = describe::shows_all_by_default(&created);
    describe::print(connection, &created, shows_all, printer).await
}
