//! `trimaran group`: inspects and manages consumer groups.

mod describe;
mod lag;
mod list;
mod members;
mod reset;

use clap::Subcommand;
use reqwest::Method;

use lag::LagArguments;
use reset::ResetArguments;

use crate::connection::{Connection, escape_segment};
use crate::failure::Result;
use crate::output::Printer;

/// What to do with consumer groups.
#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// List all consumer groups.
    #[command(visible_alias = "ls")]
    List,
    /// Show how far a group is behind in each partition, and which member reads it.
    Describe {
        /// The group.
        group: String,
    },
    /// Show how far a group is behind: in records, and by the age of the next one.
    Lag(LagArguments),
    /// Show the members of a group, and what each reads.
    Members {
        /// The group.
        group: String,
    },
    /// Set the offsets of a group without members.
    #[command(visible_alias = "seek")]
    ResetOffsets(ResetArguments),
    /// Delete a group without members, and its offsets.
    #[command(visible_alias = "rm")]
    Delete {
        /// The group.
        group: String,
    },
}

impl GroupCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        match self {
            Self::List => printer.result(&list::all(connection).await?, |all| list::text(all)),
            Self::Describe { group } => printer.result(
                &describe::describe(connection, &group).await?,
                describe::text,
            ),
            Self::Lag(arguments) => arguments.run(connection, &mut printer).await,
            Self::Members { group } => printer
                .result(&members::all(connection, &group).await?, |all| {
                    members::text(all)
                }),
            Self::ResetOffsets(arguments) => {
                printer.result(&arguments.reset(connection).await?, reset::text)
            }
            Self::Delete { group } => {
                let path = path(connection, &group).await?;
                connection
                    .send_mutation::<(), ()>(Method::DELETE, &path, None)
                    .await?;
                printer.result(&serde_json::json!({ "deleted": group }), |_| {
                    format!("group '{group}' is deleted")
                })
            }
        }
    }
}

/// Returns the REST path of a group.
async fn path(connection: &Connection, group: &str) -> Result<String> {
    let cluster_id = connection.cluster_id().await?;
    Ok(format!(
        "v3/clusters/{cluster_id}/consumer-groups/{}",
        escape_segment(group)
    ))
}
