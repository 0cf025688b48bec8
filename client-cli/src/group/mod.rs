//! `trimaran group`: inspects and manages consumer groups.

mod describe;
mod lag;
mod list;
mod members;
mod reset;

use clap::Subcommand;
use reqwest::Method;

pub(crate) use list::fetch_groups;

use lag::LagArguments;
use reset::ResetArguments;

use crate::connection::{Connection, escape_segment};
use crate::failure::Result;
use crate::output::Printer;

/// The `group` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// List all consumer groups.
    #[command(visible_alias = "ls")]
    List,
    /// Show a group's lag and the assigned member for each partition.
    Describe {
        /// The group.
        group: String,
    },
    /// Show a group's lag, in records and as the age of the next record.
    Lag(LagArguments),
    /// Show the members of a group and their assigned partitions.
    Members {
        /// The group.
        group: String,
    },
    /// Remove a dead member, so that the others get its partitions and uncommitted records at once.
    RemoveMember {
        /// The group.
        group: String,
        /// The member, as `trimaran group members` lists it.
        member: String,
    },
    /// Set the committed offsets of a group that has no members.
    #[command(visible_alias = "seek")]
    ResetOffsets(ResetArguments),
    /// Delete a group that has no members, including its offsets.
    #[command(visible_alias = "rm")]
    Delete {
        /// The group.
        group: String,
    },
}

impl GroupCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        match self {
            Self::List => printer.result(&list::fetch_groups(connection).await?, |all| {
                list::format_groups(all)
            }),
            Self::Describe { group } => printer.result(
                &describe::describe(connection, &group).await?,
                describe::format_description,
            ),
            Self::Lag(arguments) => arguments.run(connection, &mut printer).await,
            Self::Members { group } => printer
                .result(&members::fetch_members(connection, &group).await?, |all| {
                    members::format_members(all)
                }),
            Self::RemoveMember { group, member } => {
                members::remove_member(connection, &group, &member).await?;
                printer.result(
                    &serde_json::json!({ "group": group, "removed": member }),
                    |_| format!("member '{member}' was removed from group '{group}'"),
                )
            }
            Self::ResetOffsets(arguments) => {
                printer.result(&arguments.reset(connection).await?, reset::format_result)
            }
            Self::Delete { group } => {
                let path = group_path(connection, &group).await?;
                connection
                    .send_mutation::<(), ()>(Method::DELETE, &path, None)
                    .await?;
                printer.result(&serde_json::json!({ "deleted": group }), |_| {
                    format!("group '{group}' was deleted")
                })
            }
        }
    }
}

/// Returns the REST path of a group.
pub(crate) async fn group_path(connection: &Connection, group: &str) -> Result<String> {
    let cluster_id = connection.cluster_id().await?;
    Ok(format!(
        "v3/clusters/{cluster_id}/consumer-groups/{}",
        escape_segment(group)
    ))
}
